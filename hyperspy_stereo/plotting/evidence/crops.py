"""Cut one line out of each recording of a series, such that the crops can be compared."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import product
from typing import TYPE_CHECKING, Literal

import numpy as np

from hyperspy_stereo.lines.series.record import Series, measured_image, series_of

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

MAX_STRETCH_PX = 96  # extent of the shown part of a line; a longer one would print too thin
MIN_SHOWN_FRACTION = 0.25  # of a line, even if some recordings contain less
MARGIN_PX = 12  # around that part
MIN_SIDE_PX = 64
BACKGROUND_STEP_PX = 6  # between the samples whose local median is the background
N_BACKGROUND_SAMPLES = 5  # along each side of that neighbourhood
GREY_PERCENTILES = (0.2, 99.8)  # of the contrast of a whole image, which become black and white
GREY_HEADROOM = 0.2  # fraction of that range, which is added at both ends
MAX_SAMPLES = 96  # along each side of an image, for these percentiles

# The recording as it was given, or one side of its match with the fitted contrast.
Source = Literal["recorded", "measured", "simulated"]


@dataclass(frozen=True, eq=False)
class Crop:
    """A square around one line in one recording. Lengths are in nm from its centre, with y down.

    Attributes
    ----------
    pixels : (H, W) ndarray
        The unchanged pixels that the recording has within the square.
    extent : (float, float, float, float)
        Left, right, lower and upper edge of these pixels.
    limits : (float, float)
        The values that are black and white. Their difference is that of the whole recording.
    path : (n, 2) ndarray
        The shown stretch of the line, which is the same in all recordings.
    side : float
        Side of the square, which is the same in all recordings.
    step : float
        Size of a pixel.
    """

    pixels: np.ndarray
    extent: tuple[float, float, float, float]
    limits: tuple[float, float]
    path: np.ndarray
    side: float
    step: float

    @property
    def is_empty(self) -> bool:
        """Whether the square is outside the recording."""
        return not np.isfinite(self.pixels).any()


def series_with_images(network: DislocationNetwork, method: str) -> Series:
    """Return the series of a network, or say that a `method` needs its images."""
    series = series_of(network, method)
    if not series.images:
        raise ValueError(
            "These lines keep no images of their series. They do when they come from "
            'reconstruct_series(), or from a file that was saved as ".npz".'
        )
    return series


def crop_line(
    network: DislocationNetwork,
    line: int,
    image: int,
    source: Source = "recorded",
    contrast_range: np.ndarray | None = None,
) -> Crop:
    """Return the surroundings of a line in one recording; both are given by their index.

    A caller that keeps the `contrast_range` of the recording saves most of the time.
    """
    series = series_with_images(network, "plot_evidence")
    positions = series.positions[network.line_index == line].astype(float)
    paths = _choose_stretch(positions, series.shapes) * series.steps[:, None]
    side = _choose_side(paths, series)
    path = paths[:, image]

    measured, shown = series.images[image], measured_image(series, image)
    step = float(series.steps[image])
    if source != "recorded":
        match = series.matches[image]
        strongest = match.simulated.var(axis=(1, 2)).argmax()
        measured = match.measured[strongest]
        shown = getattr(match, source)[strongest]

    size = np.array(shown.shape[::-1])
    centre = step * _place_square(path / step, side / step, size)
    first = np.floor((centre - side / 2) / step).astype(int).clip(0, size)
    stop = np.ceil((centre + side / 2) / step + 1).astype(int).clip(0, size)
    box = np.s_[first[1] : stop[1], first[0] : stop[0]]
    left, top = step * (first - 0.5) - centre
    right, bottom = step * (stop - 0.5) - centre

    background = np.nanmedian(measured[box]) if np.isfinite(measured[box]).any() else 0.0
    if contrast_range is None:
        contrast_range = measure_contrast_range(measured)
    black, white = background + contrast_range
    return Crop(shown[box], (left, right, bottom, top), (black, white), path - centre, side, step)


def measure_contrast_range(image: np.ndarray) -> np.ndarray:
    """Return how far (2,) the features of an image fall below and rise above their background."""
    stride = -(-max(image.shape) // MAX_SAMPLES)
    last_pixel = np.array(image.shape) - 1
    rows, columns = np.ogrid[: image.shape[0] : stride, : image.shape[1] : stride]
    offsets = BACKGROUND_STEP_PX * (np.arange(N_BACKGROUND_SAMPLES) - N_BACKGROUND_SAMPLES // 2)
    neighbours = [
        image[np.clip(rows + down, 0, last_pixel[0]), np.clip(columns + right, 0, last_pixel[1])]
        for down, right in product(offsets, offsets)
    ]
    # A median follows the edge of a foil or a grain, which would otherwise set the range.
    contrast = image[rows, columns] - np.median(neighbours, axis=0)
    low, high = np.nanpercentile(contrast, GREY_PERCENTILES)
    headroom = GREY_HEADROOM * (high - low)
    return np.array([low - headroom, high + headroom])


def _choose_stretch(positions: np.ndarray, shapes: np.ndarray) -> np.ndarray:
    """Return the middle of that part of a line (n, S, 2) which most recordings (S, 2) contain."""
    n_containing = ((positions >= 0) & (positions < shapes[:, ::-1] - 1)).all(axis=2).sum(axis=1)
    enough = np.quantile(n_containing, 1 - MIN_SHOWN_FRACTION, method="lower")
    shared = np.flatnonzero(n_containing >= min(max(enough, 1), n_containing.max()))
    runs = np.split(shared, np.flatnonzero(np.diff(shared) > 1) + 1)
    stretch = positions[max(runs, key=len)]

    extent = np.median(np.ptp(stretch, axis=0).max(axis=1))
    excess_fraction = 1 - MAX_STRETCH_PX / max(extent, MAX_STRETCH_PX)
    n_cut = int(excess_fraction * (len(stretch) - 1) / 2)
    return stretch[n_cut : len(stretch) - n_cut]


def _choose_side(paths: np.ndarray, series: Series) -> float:
    """Return the side of a square that contains a stretch (n, S, 2) in any recording; all in nm."""
    step = np.median(series.steps)
    extent = np.ptp(paths, axis=0).max()
    with_margin = max(extent + 2 * MARGIN_PX * step, MIN_SIDE_PX * step)
    smallest_field = np.min(series.shapes * series.steps[:, None])
    return float(max(extent, min(with_margin, smallest_field)))


def _place_square(path: np.ndarray, side: float, size: np.ndarray) -> np.ndarray:
    """Return the centre of a square around a path, as far within an image as possible, in px."""
    middle = (path.min(axis=0) + path.max(axis=0)) / 2
    half = np.minimum(side, size) / 2
    within_image = np.clip(middle, half - 0.5, size - half - 0.5)
    play = (side - np.ptp(path, axis=0)) / 2
    return np.clip(within_image, middle - play, middle + play)
