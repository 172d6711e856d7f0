"""When a detection should not be trusted: statistics of the lines in a view, and warnings."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from numpy.typing import ArrayLike
from scipy import ndimage as ndi
from skimage.morphology import skeletonize

from hyperspy_stereo.image.smoothing import gaussian, squared_distance
from hyperspy_stereo.lines.detection.line_width import line_width
from hyperspy_stereo.lines.detection.pieces import MAX_SURE_CLUTTER
from hyperspy_stereo.neural.tiles import unbinned


@dataclass(frozen=True)
class TrustLimits:
    """Beyond these, scores fall in ``training/evaluation/robustness.py``."""

    least_certainty: float = 0.5  # expected F1 of the called pixels, whose edges are never sure
    # contrast over noise, averaged over a line's width and 10 px of its length
    least_visibility: float = 8.0
    widths: tuple[float, ...] = (1.5, 14.0)  # px, FWHM of the lines that the detectors know
    most_covered: float = 0.25  # share of the view within 4 px of a line: above it lines merge
    along: float = 10.0  # px
    usual_width: float = 5.0  # px, of a line of which nothing is known
    fewest: int = 40  # px of centre line below which nothing can be said


LIMITS = TrustLimits()

MERGING_PX = 4.0  # of the detector, from a line
ARRAY_SIGMA_PX = 8.0
DENSITY_CELL_PX = 3
MIN_ARRAY_DENSITY = 0.09  # 1/px: parallel lines closer than 11 px
UNCERTAIN = "the detection is uncertain"  # begins the doubts that a check by eye settles
MAX_DOUBTFUL_FRACTION = 0.3  # of the length of lines
# Lower than `least_certainty`, which the mottle of most real foils fails on its own.
MIN_MICROGRAPH_CERTAINTY = 0.4
CLUSTER_GAP_PX = 15
MAX_NOISE_ROWS = 256
MAX_JUDGED_SIDE_PX = 640  # of the part of a view in which the contrast of its lines is measured


@dataclass(frozen=True)
class LineStatistics:
    """What a view and its detection say about their quality.

    Attributes
    ----------
    length : int
        Detected centre line, px.
    certainty : float
        F1 to be expected if the probabilities are right: twice the expected number of right
        pixels over the called ones and the expected ones. NaN without lines.
    visibility : float
        Contrast (rms) of the lines over the noise of the view, averaged over their width and 10 px
        of their length. NaN without lines; inf without noise.
    width : float
        Median full width at half maximum of the lines, px; NaN where it cannot be determined.
    covered : float
        Share of the view within 4 px of a detected line.
    """

    length: int
    certainty: float
    visibility: float
    width: float
    covered: float


def line_statistics(
    image: ArrayLike, probability: ArrayLike, threshold: float = 0.5, pixel: float = 1.0
) -> LineStatistics:
    """Measure how well the detected lines of a view can be seen.

    Parameters
    ----------
    image : (H, W) array_like
        One view.
    probability : (H, W) array_like
        Of lines, calibrated, 0 to 1.
    threshold : float, default 0.5
        Above which a pixel is called a line.
    pixel : float, default 1
        Size of a pixel of the detector, in those of the view.

    Raises
    ------
    ValueError
        If the two have different shapes.

    Notes
    -----
    The noise is that of J. Immerkaer, Comput. Vis. Image Underst. 64 (1996) 300, with the median
    in place of the mean, so that lines and background hardly change it.

    Examples
    --------
    >>> rng = np.random.default_rng(0)
    >>> x = np.arange(96.0)
    >>> bell = np.exp(-((x - 48) ** 2) / 2 / 1.5**2)
    >>> found = np.tile(1.0 * (abs(x - 48) < 2), (96, 1))
    >>> clear = line_statistics(1 - 0.5 * bell + rng.normal(0, 0.1, (96, 96)), found)
    >>> faint = line_statistics(1 - 0.05 * bell + rng.normal(0, 0.1, (96, 96)), found)
    >>> bool(clear.visibility > 20 > 8 > faint.visibility)
    True
    """
    image, probability = np.asarray(image, np.float32), np.asarray(probability, np.float32)
    if image.ndim != 2 or image.shape != probability.shape:
        raise ValueError(
            f"image has the shape {image.shape} and probability {probability.shape}; give those of "
            "one view, both (H, W)."
        )
    called = probability > threshold
    centre = skeletonize(called)
    length = int(centre.sum())
    if length == 0:
        return LineStatistics(0, np.nan, np.nan, np.nan, 0.0)
    away = np.sqrt(squared_distance(np.ascontiguousarray(centre)), dtype=np.float32)
    right, expected = float(probability[called].sum()), float(probability.sum())
    part = _choose_judged_part(centre)
    measured = line_width(image[part], probability[part], threshold)
    width = np.nan if measured is None else measured
    noise = _noise(image)
    likely_width = max(np.nan_to_num(width, nan=3.0), 1.5)
    contrast = _contrast(image[part], centre[part], away[part], likely_width, noise)
    visibility = np.inf if noise == 0 else contrast / noise
    return LineStatistics(
        length=length,
        certainty=2 * right / (called.sum() + expected),
        visibility=float(visibility * np.sqrt(LIMITS.along * np.nan_to_num(width, nan=3.0))),
        width=float(width),
        covered=float((away <= MERGING_PX * pixel).mean()),
    )


def _choose_judged_part(centre: np.ndarray) -> tuple[slice, ...]:
    """Return the window around a typical point of some centre lines; all of a small view."""
    points = np.argwhere(centre)
    corner = points[len(points) // 2] - MAX_JUDGED_SIDE_PX // 2
    corner = np.minimum(corner, np.subtract(centre.shape, MAX_JUDGED_SIDE_PX)).clip(0)
    return tuple(slice(first, first + MAX_JUDGED_SIDE_PX) for first in corner)


def _parallel_density(line: np.ndarray, centre: np.ndarray, sigma: float) -> np.ndarray:
    """Return the length per area, 1/px, by which lines of one direction outweigh those across.

    The mask `centre` has the centre lines of the map `line`.
    """
    down, right = np.gradient(gaussian(line, 1.0))
    # With the doubled angle, both flanks of a line agree and lines at right angles cancel.
    doubled = [gaussian(part, 2.0)[centre] for part in (right**2 - down**2, 2 * right * down)]
    units = doubled / np.maximum(np.hypot(*doubled), 1e-12)
    # The density varies slowly, and is summed in cells of several pixels.
    rows, columns = np.array(np.nonzero(centre)) // DENSITY_CELL_PX
    sums = np.zeros((2, *(-(-side // DENSITY_CELL_PX) for side in line.shape)), np.float32)
    for total, component in zip(sums, units, strict=True):
        np.add.at(total, (rows, columns), component)
    # Not mirrored, which would make an array of one line along the edge.
    sums = ndi.gaussian_filter(sums, sigma / DENSITY_CELL_PX, mode="constant", axes=(1, 2))
    return unbinned(np.hypot(*sums) / DENSITY_CELL_PX**2, DENSITY_CELL_PX, line.shape)


def find_doubtful(
    probability: np.ndarray, boundary: np.ndarray, threshold: float
) -> tuple[np.ndarray, np.ndarray]:
    """Return the pixels of lines that are in fine arrays, and those that may be look-alikes."""
    is_line = probability > threshold
    density = _parallel_density(is_line.astype(np.float32), skeletonize(is_line), ARRAY_SIGMA_PX)
    in_array = is_line & (density > MIN_ARRAY_DENSITY)
    return in_array, is_line & ~in_array & (boundary > MAX_SURE_CLUTTER)


def warnings_for(
    image: ArrayLike,
    probability: ArrayLike,
    threshold: float = 0.5,
    boundary: ArrayLike | None = None,
    binning: int = 1,
    scale: float | None = None,
) -> list[str]:
    """Reasons not to trust the detection in a view.

    Parameters
    ----------
    image, probability, threshold
        As in `line_statistics`.
    boundary : (H, W) array_like, optional
        Probability of clutter from the default detector. With it, pile-ups and lines that may be
        slip traces or fringes are reported, with their position.
    binning : int, default 1
        By which the arrays were binned; positions and widths are given in the unbinned pixels.
    scale : float, optional
        At which the detector saw the unbinned view; by default that of the binning.

    Returns
    -------
    list of str
        One sentence for each reason, with what can be done; empty if there is none. Where hardly
        any line was found, how faint a line would have been missed.

    Examples
    --------
    >>> view = np.random.default_rng(0).normal(10, 1, size=(64, 64))
    >>> warnings_for(view, np.zeros((64, 64)))[0].split(":")[0]
    'hardly any line was found'
    """
    # A whole binning may be coarser than the scale, which must not bring the lines closer.
    pixel = min(1 / (scale * binning), 1.0) if scale else 1.0
    found = line_statistics(image, probability, threshold, pixel)
    if found.length < LIMITS.fewest:
        return _lost_lines(np.asarray(image, np.float32))
    messages = []
    if found.visibility < LIMITS.least_visibility:
        messages.append(
            f"the lines hardly stand out from the noise (contrast over noise {found.visibility:.1f}"
            f" along 10 px of line, {LIMITS.least_visibility:g} are needed): expect missed and "
            "false lines. Use a larger virtual detector, more dose, or bin the views."
        )
    if found.width < LIMITS.widths[0]:
        messages.append(
            f"the lines are {found.width:.1f} px wide, narrower than the {LIMITS.widths[0]:g} px "
            "that the detector was trained on: enlarge the views, or scan with smaller pixels."
        )
    if found.width > LIMITS.widths[1]:
        messages.append(
            f"the lines are {binning * found.width:.0f} px wide, wider than the "
            f"{binning * LIMITS.widths[1]:g} px that the detector was trained on: bin the views "
            "before the detection."
        )
    if found.covered > LIMITS.most_covered:
        messages.append(
            f"{100 * found.covered:.0f} % of the view lies within "
            f"{MERGING_PX * pixel * binning:.0f} px of a line: lines that lie so densely merge, "
            "and some of them are lost. Magnify more, or look at a part."
        )
    min_certainty = LIMITS.least_certainty
    if boundary is not None:
        min_certainty = MIN_MICROGRAPH_CERTAINTY
        maps = np.asarray(probability), np.asarray(boundary)
        messages += _doubtful_parts(*maps, threshold, binning)
    if found.certainty < min_certainty:
        messages.append(
            f"{UNCERTAIN} (expected F1 of pixels {found.certainty:.2f}, "
            f"{min_certainty:g} are needed): check the map with plot_overlay() before it "
            "is used."
        )
    return messages


def _doubtful_parts(
    probability: np.ndarray, boundary: np.ndarray, threshold: float, binning: int
) -> list[str]:
    """Say where the density cannot be trusted, if that concerns much of the length."""
    is_line = probability > threshold  # all lines are equally wide, so areas serve as lengths
    in_array, look_alike = find_doubtful(probability, boundary, threshold)
    doubtful = is_line & (in_array | look_alike)
    if doubtful.sum() <= MAX_DOUBTFUL_FRACTION * is_line.sum():
        return []
    clusters, _ = ndi.label(ndi.maximum_filter(doubtful, CLUSTER_GAP_PX))
    largest = np.bincount(clusters[doubtful]).argmax()
    y, x = binning * np.array(np.nonzero(doubtful & (clusters == largest)))
    causes = (
        (in_array[is_line].mean(), "is in fine arrays, whose faint lines are missed"),
        (look_alike[is_line].mean(), "may be slip traces or fringes"),
    )
    facts = [f"{100 * part:.0f} % of the length {cause}" for part, cause in causes if part >= 0.01]
    return [
        f"{UNCERTAIN}, above all at x {x.min()} to {x.max()} and y {y.min()} to "
        f"{y.max()} px: {', and '.join(facts)}. Check these lines in edit(); "
        "doubtful_mask() marks them."
    ]


def _lost_lines(image: np.ndarray) -> list[str]:
    """What would have been missed in a view in which hardly any line was found."""
    level, noise = float(np.median(image)), _noise(image)
    # a picture about zero has no intensity that a contrast could be a share of
    if not np.isfinite(image).all() or noise <= 0 or level <= noise / 4:
        return []
    least = LIMITS.least_visibility * noise / np.sqrt(LIMITS.along * LIMITS.usual_width) / level
    percent = f"{100 * least:.2g}" if least < 0.1 else f"{100 * least:.0f}"
    faint = f"lines that change the intensity by less than {percent} %"
    return [
        f"hardly any line was found: {faint if least < 1 else 'lines'} are lost in this noise. If "
        "there should be some, use a larger virtual detector, more dose, or bin the views."
    ]


def _contrast(image, centre, away, width: float, noise: float) -> float:
    """Root mean square difference of the lines from the nearby background, less noise."""
    background = (away > width) & (away <= 3 * width + 6)
    weight = ndi.uniform_filter(background.astype(np.float32), 31)
    level = ndi.uniform_filter(image * background, 31) / np.maximum(weight, 1e-3)
    blur = 0.3 * width
    usable = centre & (weight > 0.02)
    if not usable.any():
        return 0.0
    square = ((gaussian(image, blur) - level)[usable] ** 2).mean()
    # what noise is left after a Gaussian blur adds to the square
    return float(np.sqrt(max(square - noise**2 / (4 * np.pi * blur**2), 0.0)))


def _noise(image: np.ndarray) -> float:
    """Standard deviation of the noise of single pixels."""
    second = np.array([1.0, -2.0, 1.0], np.float32)
    rows = ndi.convolve1d(image, second, axis=0)[:: -(-len(image) // MAX_NOISE_ROWS)]
    curved = ndi.convolve1d(rows, second, axis=1) / 6
    return 1.4826 * float(np.median(np.abs(curved)))
