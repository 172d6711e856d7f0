"""Brings images to the scale at which the detector sees their lines best, and detects the lines."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.multiview.recorded import RecordedImage
from hyperspy_stereo.engines.multiview.views.line_view import MIN_SIDE_PX, LineView
from hyperspy_stereo.image.modes import has_dark_lines
from hyperspy_stereo.lines.detection.line_width import line_width
from hyperspy_stereo.lines.detection.neural_detector import detector_info, unet_probability
from hyperspy_stereo.lines.detection.polarity import DARK
from hyperspy_stereo.runtime.threads import in_threads

LINE_WIDTH_PX = 5.5  # at half of the contrast, in working pixels
TRIAL_PIXELS_NM = (3.5, 7.0)  # at which the width is measured; the second if the first shows none
TRIAL_SIDE_PX = 320
MAX_TRIAL_IMAGES = 6
MIN_TRIAL_PROBABILITY = 0.7
MIN_PIXEL_NM = 1.7  # a finer one resolves partials and beads, and breaks their line
MIN_LOOP_PIXEL_NM = 1.2  # the same where the lines need not be matched in depth
MIN_REFINEMENT = 1.4  # of the pixel; widths differ by less where both trials resolve the lines
COARSENING = 1.3
MIN_COARSE_GAIN = 1.25  # of the detected length, for which the coarser pixel is taken
MAX_ENLARGEMENT = 2.0
LARGE_SIDE_PX = 900  # of a view
MAX_SIDE_PX = 2048  # of a view
MIN_FIELD_PX = 96  # to which the smallest image is enlarged, if its pixels allow
ANTIALIAS_SIGMA_PX = 0.4


def whole_box(image: RecordedImage) -> np.ndarray:
    """Return x and y (2, 2) of the first and the last binned pixel, in nm of the given image."""
    first = image.step * (1 - 1 / image.binning) / 2
    return first + image.step * np.outer([0, 1], np.array(image.intensity.shape[::-1]) - 1)


def choose_pixel_size(
    images: Sequence[RecordedImage],
    boxes: np.ndarray,
    device: str | None = None,
    resolves_loops: bool = False,
) -> float:
    """Return the working pixel in nm that suits the lines within boxes (S, 2, 2) of the images.

    A pixel that `resolves_loops` bins a small image only as far as its narrow lines allow.
    """
    detector_info()  # the weights are read once, before any thread asks for them
    sides = np.ptp(boxes, axis=1)
    finest = float(np.median([image.step for image in images])) / MAX_ENLARGEMENT
    chosen = np.unique(np.linspace(0, len(images) - 1, MAX_TRIAL_IMAGES).round().astype(int))

    def middle_of(index: int, pixel_size: float) -> np.ndarray:
        half_side = np.minimum(sides[index], TRIAL_SIDE_PX * pixel_size) / 2
        return boxes[index].mean(axis=0) + np.outer([-1, 1], half_side)

    def measure_width(index: int, pixel_size: float) -> float:
        middle = middle_of(index, pixel_size)
        image, probability, _ = _detect(images[index], middle, pixel_size, device)
        return pixel_size * (line_width(image, probability, MIN_TRIAL_PROBABILITY) or np.nan)

    wanted = TRIAL_PIXELS_NM[0]
    for trial in TRIAL_PIXELS_NM:
        widths = in_threads(partial(measure_width, pixel_size=max(trial, finest)), chosen)
        if np.isfinite(widths).any():
            wanted = max(float(np.nanmedian(widths)) / LINE_WIDTH_PX, MIN_PIXEL_NM)
            break

    # Where a trial is too coarse for the lines, the detector joins small loops to wide chains, and
    # the width is that of the chains. It is measured again in the given pixels.
    unbinned = max(MAX_ENLARGEMENT * finest, MIN_LOOP_PIXEL_NM, sides.max() / LARGE_SIDE_PX)
    if resolves_loops and wanted > MIN_REFINEMENT * unbinned:
        widths = in_threads(partial(measure_width, pixel_size=unbinned), chosen)
        if np.isfinite(widths).any():
            refined = max(float(np.nanmedian(widths)) / LINE_WIDTH_PX, unbinned)
            wanted = refined if wanted > MIN_REFINEMENT * refined else wanted

    def measure_length(index: int, pixel_size: float) -> float:
        _, probability, _ = _detect(images[index], middle_of(index, wanted), pixel_size, device)
        return pixel_size * np.count_nonzero(probability > MIN_TRIAL_PROBABILITY)

    # In wide lines, and in a large image that is enlarged further, the detector may see only grain.
    recorded_pixel = MAX_ENLARGEMENT * finest
    if wanted > recorded_pixel or sides.max() > LARGE_SIDE_PX * wanted:
        fine, coarse = (
            sum(in_threads(partial(measure_length, pixel_size=factor * wanted), chosen))
            for factor in (1, COARSENING)
        )
        if coarse > MIN_COARSE_GAIN * fine:
            wanted = np.clip(recorded_pixel, COARSENING * wanted, COARSENING**2 * wanted)
    return float(max(min(wanted, sides.min() / MIN_FIELD_PX), finest, sides.max() / MAX_SIDE_PX))


def detect_views(
    images: Sequence[RecordedImage], boxes: np.ndarray, pixel_size: float, device: str | None = None
) -> list[LineView]:
    """Return the views of boxes (S, 2, 2) of some images; lengths are in nm."""
    detector_info()

    def detect_view(index: int) -> LineView:
        image, probability, is_valid = _detect(images[index], boxes[index], pixel_size, device)
        return LineView(-image, probability, is_valid, boxes[index, 0] / pixel_size)

    return in_threads(detect_view, range(len(images)))


def _detect(
    recorded: RecordedImage, box: np.ndarray, pixel_size: float, device: str | None
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Return a box of an image with dark lines, its probability of a line, and its valid pixels."""
    ratio = pixel_size / recorded.step
    first, last = (box - whole_box(recorded)[0]).clip(0)[:, ::-1] / recorded.step
    top, left = first.astype(int)
    window = np.s_[top : int(last[0]) + 2, left : int(last[1]) + 2]
    shape = np.maximum((last - first) // ratio + 1, MIN_SIDE_PX).astype(int)
    grid = {
        "matrix": ratio * np.eye(2),
        "offset": first - (top, left),
        "output_shape": tuple(shape),
    }

    intensity = recorded.intensity[window].astype(np.float32)
    if ratio > 1:
        intensity = ndimage.gaussian_filter(intensity, ANTIALIAS_SIGMA_PX * np.sqrt(ratio**2 - 1))
    image = ndimage.affine_transform(intensity, order=2, mode="nearest", **grid)
    if not has_dark_lines(recorded.mode):
        image = -image
    is_valid = ndimage.affine_transform(recorded.is_valid[window], order=0, **grid)
    probability, _ = unet_probability(
        image, scales=1.0, valid=is_valid, device=device, straight_boundaries=False, polarity=DARK
    )
    return image, probability, is_valid
