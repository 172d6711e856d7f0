"""The scale at which the lines of a micrograph are detected, matched and traced.

The detector sees lines best that are about five pixels wide. An image without a known pixel size
is judged by samples from coarse to fine. The images of a series share one working pixel, whose
search starts from the usual width of a line in nm.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

import numpy as np
from skimage.morphology import skeletonize

from hyperspy_stereo.image.noise.detail_limit import measure_detail_limit
from hyperspy_stereo.image.ridge_detector import SMALLEST, STRICT
from hyperspy_stereo.lines.detection.line_width import line_width
from hyperspy_stereo.lines.detection.passes import Passes
from hyperspy_stereo.neural.tiles import binned, binned_maximum, reduce_mask

MAX_SCALE = 2.0  # that is tried without being asked for
MIN_SCALE = 1 / 20

# One image. Widths are those at half of the contrast, in px of the sample that shows them.
SAMPLE_SIDE_PX = 320  # by area
# Up to this side, the three finest samples show all, so that the detection can use them too.
MAX_WHOLE_SIDE_PX = 576
MIN_SAMPLE_SIDE_PX = 56
USUAL_SIDE_PX = 832
N_PROFILES = 300  # across the lines of a sample
SCALE_STEP = 2.0
PRIOR_LENGTH_PX = 20.0  # added to both lengths of a ratio, so that a few pixels decide nothing
MIN_TYPICAL_LENGTH_FRACTION = 0.5  # of the most, that the next window must contain
# The merit of a scale is length * resolution / width**WIDTH_EXPONENT. Pixels that only resolve
# the noise add no resolution, and lines gain nothing by being narrower than a few pixels.
WIDTH_EXPONENT = 1.3
NARROWEST_USEFUL_PX = 3.5
RESOLVED_FREQUENCY = 0.3  # 1/px
MERIT_SHARPNESS = 6.0  # the power of the merit by which a scale counts in the mean of all
FIRST_LOOK_GAIN = 1.4
MIN_REDUCED_WIDTH_PX = 3.3  # no image is reduced further, whatever the merit
# The given pixels are kept if they are nearly best, or if they resolve detail and show most of the
# length as narrow lines.
MIN_KEPT_RESOLUTION = 0.7
MAX_KEPT_WIDTH_PX = 6.3
MIN_KEPT_LENGTH_FRACTION = 0.6
MIN_KEPT_SCALE = 0.7
MIN_WIDTH_PX, BEST_WIDTH_PX = 2.5, 5.0  # narrower lines are enlarged to the best width

# A series, and the tracing of a pair.
WORKING_WIDTH_PX = 5.5
TRIAL_PIXELS_NM = (3.5, 7.0)  # at which the width is measured; the second if the first shows none
MIN_TRIAL_PROBABILITY = 0.7
MIN_PIXEL_NM = 1.7  # a finer one resolves partials and beads, and breaks their line
MIN_LOOP_PIXEL_NM = 1.2  # the same where the lines need not be matched in depth
MIN_REFINEMENT = 1.4  # of the pixel; widths differ by less where both trials resolve the lines
COARSENING = 1.3
MIN_COARSE_GAIN = 1.25  # of the detected length, for which the coarser pixel is taken
LARGE_SIDE_PX = 900  # of a view
MAX_SIDE_PX = 2048  # of a view
MIN_FIELD_PX = 96  # to which the smallest image is enlarged, if its pixels allow

# The images of a contrast fit are binned so far that their lines are 1 to 5 px wide.
CONTRAST_FIT_SCALES = (1.0, 2.0)
# The matcher and the fit of depths were made for lines of 2 to 8 px. Wider ones match worse, and
# take many times the memory and time.
MIN_BINNED_WIDTH_PX = 4.0
MIN_BINNED_SIDE_PX = 64
BINNING_STEP = 2**0.5

# Takes a pixel, and the pixel at which the same field would fill a sample, both in nm. Returns a
# sample of some images, each with its probability of a line.
Trial = Callable[[float, float], Sequence[tuple[np.ndarray, np.ndarray]]]


class Scale(NamedTuple):
    """The `factor` by which an image is enlarged, and its `line_width` in px; 0 if unknown."""

    factor: float
    line_width: float = 0.0


class _Sample(NamedTuple):
    """A window of an image at a `scale`, with the centre lines (n, 2) that the detector sees.

    The `positions` are rows and columns of the given image, and the `width` is NaN without lines.
    """

    scale: float
    positions: np.ndarray
    weights: np.ndarray
    width: float

    def length_in(self, first: np.ndarray, last: np.ndarray) -> float:
        """Return the length of the lines between two corners, in px of the given image."""
        is_inside = ((self.positions >= first) & (self.positions < last)).all(axis=1)
        return float(self.weights[is_inside].sum()) / self.scale


def choose_scale(passes: Passes, is_wanted: np.ndarray) -> Scale:
    """Return the scale at which the wanted pixels of an image show the most length of narrow lines.

    The width alone cannot tell: noise makes wide lines seem narrow, and at any scale the detector
    picks out the lines that it sees well. But in noise it finds only a small part of the length.
    """
    image = passes.image
    samples, lengths = _sample_coarse_to_fine(passes, is_wanted)
    scales = np.array([sample.scale for sample in samples])
    widths = np.array([sample.width for sample in samples])
    has_lines = np.isfinite(widths)
    if not has_lines.any():
        # Too few lines to tell. Large frames are mostly sampled too finely.
        return Scale(min(USUAL_SIDE_PX / np.sqrt(image.size), 1.0))
    lengths = lengths * has_lines
    finest = measure_detail_limit(image) / RESOLVED_FREQUENCY
    resolutions = np.minimum(scales, finest)
    merits = lengths * resolutions / np.fmax(widths, NARROWEST_USEFUL_PX) ** WIDTH_EXPONENT
    weights = (merits / merits.max()) ** MERIT_SHARPNESS
    factor = float(np.exp(np.average(np.log(scales), weights=weights)))
    finest_showing = float(scales[lengths >= MIN_KEPT_LENGTH_FRACTION * lengths.max()].max())
    spared = _spare_narrow_lines(factor, scales[has_lines], widths[has_lines])
    factor = max(factor, min(spared, finest_showing))
    # The second look is coarser, so the first is rather too fine, if the detail allows that.
    factor = max(factor, min(FIRST_LOOK_GAIN * factor, finest / FIRST_LOOK_GAIN))
    factor = min(factor, FIRST_LOOK_GAIN * finest_showing)

    is_sharp = finest >= MIN_KEPT_RESOLUTION and widths[-1] <= MAX_KEPT_WIDTH_PX
    if finest_showing == 1 and (factor >= MIN_KEPT_SCALE or is_sharp):
        factor = 1.0
    # Between two samples, the detector can turn to taking all lines for slip traces.
    if finest_showing < factor < 1 and _loses_lines(passes, factor):
        factor = finest_showing
    width = float(np.interp(factor, scales[has_lines], (widths / scales)[has_lines]))
    # Lines that are narrow, and do not only seem so, stay narrow in the next coarser sample.
    if factor == 1 and widths[-1] < MIN_WIDTH_PX and not (widths[-2:] > NARROWEST_USEFUL_PX).any():
        factor = min(BEST_WIDTH_PX / width, MAX_SCALE)
    return Scale(factor, width)


def _loses_lines(passes: Passes, scale: float) -> bool:
    """Return whether the whole image shows far less length at a scale than at the next coarser."""
    fine, coarse = (
        np.count_nonzero(passes.look(each).ridge > STRICT) / each
        for each in (scale, scale / SCALE_STEP)
    )
    return bool(fine < MIN_KEPT_LENGTH_FRACTION * coarse)


def _spare_narrow_lines(factor: float, scales: np.ndarray, widths: np.ndarray) -> float:
    """Return the next scale from `factor` on at which the lines are wide enough; at most 1."""
    finer = np.geomspace(factor, 1.0)
    is_wide_enough = np.interp(finer, scales, widths) >= MIN_REDUCED_WIDTH_PX
    return float(finer[is_wide_enough.argmax()]) if is_wide_enough.any() else 1.0


def _sample_coarse_to_fine(
    passes: Passes, is_wanted: np.ndarray
) -> tuple[list[_Sample], np.ndarray]:
    """Return samples up to the given pixels, and the relative length of the lines at each scale.

    Each sample is a part of the one before that has lines, if possible its middle. Two neighbours
    are compared in the window that they share.
    """
    coarsest = max(MIN_SAMPLE_SIDE_PX / min(is_wanted.shape), MIN_SCALE)
    n_steps = max(int(np.log(1 / coarsest) / np.log(SCALE_STEP)), 0)
    first, last = np.zeros(2, int), np.array(is_wanted.shape)
    samples: list[_Sample] = []
    lengths = [1.0]
    for scale in SCALE_STEP ** -np.arange(n_steps, -1, -1.0):
        is_reused = scale >= SCALE_STEP**-2 and scale**2 * is_wanted.size <= MAX_WHOLE_SIDE_PX**2
        is_whole = (last - first == is_wanted.shape).all()
        if samples and not (is_reused and is_whole):
            side = SAMPLE_SIDE_PX / scale
            first, last = _narrow_window(first, last, side, samples[-1], is_wanted)
        samples.append(_take_sample(passes, is_wanted, first, last, float(scale)))
        if len(samples) > 1:
            prior = PRIOR_LENGTH_PX / scale
            coarse, fine = (each.length_in(first, last) + prior for each in samples[-2:])
            lengths.append(lengths[-1] * fine / coarse)
    return samples, np.array(lengths)


def _narrow_window(
    first: np.ndarray, last: np.ndarray, side: float, coarser: _Sample, is_valid: np.ndarray
) -> tuple[np.ndarray, np.ndarray]:
    """Return the corners of the part of a window that has the area of a square, and lines."""
    shape = last - first
    shorter = min(side, shape.min())
    size = np.minimum(shape, np.where(shape == shorter, shorter, side**2 / shorter)).astype(int)
    if (size == shape).all():
        return first, last
    step = max(size.min() // SMALLEST, 1)

    fractions = np.array([(y, x) for y in (0.5, 0, 1) for x in (0.5, 0, 1)])
    corners = first + (fractions * (shape - size)).astype(int)
    ratings = np.array([coarser.length_in(corner, corner + size) for corner in corners])
    if not ratings.any():
        windows = [np.s_[y : y + size[0] : step, x : x + size[1] : step] for y, x in corners]
        ratings = np.array([is_valid[window].mean() for window in windows])
    # Not the best one, in which the coarser sample would have an advantage.
    corner = corners[np.argmax(ratings >= MIN_TYPICAL_LENGTH_FRACTION * ratings.max())]
    return corner, corner + size


def _take_sample(
    passes: Passes, is_wanted: np.ndarray, first: np.ndarray, last: np.ndarray, scale: float
) -> _Sample:
    window = np.s_[first[0] : last[0], first[1] : last[1]]
    result = passes.look(scale, window)
    probability = result.ridge * reduce_mask(is_wanted[window], result.view.shape)
    is_centre = skeletonize(probability > STRICT)
    positions = first + (np.argwhere(is_centre) + 0.5) / scale
    width = line_width(result.view, probability, STRICT, N_PROFILES)
    return _Sample(scale, positions, probability[is_centre] ** 2, width or np.nan)


def check_scales(scales: str | float | Sequence[float], shape: tuple[int, ...]) -> list[float]:
    """Return the factors of the argument ``scales``; there are none for "auto"."""
    smallest = SMALLEST / min(shape)
    if isinstance(scales, str):
        if scales == "auto":
            return []
    else:
        try:
            factors = [float(each) for each in np.atleast_1d(scales).ravel()]
        except TypeError, ValueError:
            factors = []
        if factors and all(smallest <= factor <= 2 * MAX_SCALE for factor in factors):
            return factors
    raise ValueError(
        f"scales is {scales!r}; it must be 'auto', or factors by which to enlarge the view, from "
        f"{smallest:.2g} (at least {SMALLEST} px a side) to {2 * MAX_SCALE:g}."
    )


def choose_common_pixel(
    trial: Trial, recorded_pixel: float, sides: np.ndarray, resolves_loops: bool
) -> float:
    """Return the working pixel in nm for the images of a series, whose `sides` (S, 2) are in nm.

    A pixel that `resolves_loops` bins a small image only as far as its narrow lines allow.
    """
    finest = recorded_pixel / MAX_SCALE

    def pixel_for_width(pixel: float) -> float | None:
        widths = [line_width(*each, MIN_TRIAL_PROBABILITY) for each in trial(pixel, pixel)]
        measured = [pixel * width for width in widths if width]
        return float(np.median(measured)) / WORKING_WIDTH_PX if measured else None

    wanted = TRIAL_PIXELS_NM[0]
    for trial_pixel in TRIAL_PIXELS_NM:
        if pixel := pixel_for_width(max(trial_pixel, finest)):
            wanted = max(pixel, MIN_PIXEL_NM)
            break

    # Where a trial is too coarse for the lines, the detector joins small loops to wide chains, and
    # the width is that of the chains. It is measured again in the given pixels.
    unbinned = max(recorded_pixel, MIN_LOOP_PIXEL_NM, sides.max() / LARGE_SIDE_PX)
    may_refine = resolves_loops and wanted > MIN_REFINEMENT * unbinned
    if may_refine and (pixel := pixel_for_width(unbinned)):
        refined = max(pixel, unbinned)
        wanted = refined if wanted > MIN_REFINEMENT * refined else wanted

    def measure_length(pixel: float) -> float:
        maps = [probability for _, probability in trial(pixel, wanted)]
        return pixel * sum(np.count_nonzero(each > MIN_TRIAL_PROBABILITY) for each in maps)

    # In wide lines, and in a large image that is enlarged further, the detector may see only grain.
    may_see_grain = wanted > recorded_pixel or sides.max() > LARGE_SIDE_PX * wanted
    if may_see_grain and (
        measure_length(COARSENING * wanted) > MIN_COARSE_GAIN * measure_length(wanted)
    ):
        wanted = np.clip(recorded_pixel, COARSENING * wanted, COARSENING**2 * wanted)
    return float(max(min(wanted, sides.min() / MIN_FIELD_PX), finest, sides.max() / MAX_SIDE_PX))


def choose_mask_scale(mask: np.ndarray) -> float:
    """Return the scale at which a given mask is traced: 1, unless its lines are drawn wide."""
    width = int(mask.sum()) / max(int(skeletonize(mask).sum()), 1)
    return min(BEST_WIDTH_PX / width, 1.0) if width else 1.0


def choose_tracing_pixel(images: Sequence[np.ndarray], maps: Sequence[np.ndarray]) -> float:
    """Return the working pixel, in px of some images, for tracing the lines of their maps."""
    widths = [
        width for width in map(measure_line_width, images, maps, strict=True) if width is not None
    ]
    wanted = np.mean(widths) / WORKING_WIDTH_PX if widths else 1.0
    return float(max(min(wanted, min(images[0].shape) / SMALLEST), 1.0))


def binning_factor(image: np.ndarray, mask: np.ndarray) -> int:
    """Return the binning at which the lines of a mask are matched, and fitted to an image."""
    width = measure_line_width(image, mask)
    largest = max(min(np.shape(image)) // MIN_BINNED_SIDE_PX, 1)
    return 1 if width is None else int(np.clip(width / MIN_BINNED_WIDTH_PX, 1, largest))


def measure_line_width(image: np.ndarray, line: np.ndarray) -> float | None:
    """Return the width in px of the lines of a map in an image, however finely that is sampled.

    Noise cuts the profile of a wide line short, and is binned away as far as the lines allow.
    """
    binning = int(RESOLVED_FREQUENCY / measure_detail_limit(image))
    binning = min(binning, min(image.shape) // MIN_BINNED_SIDE_PX)
    while binning > 1:
        width = line_width(binned(image, binning), binned_maximum(line, binning))
        if width is not None and width >= MIN_BINNED_WIDTH_PX:
            return binning * width
        binning = min(binning - 1, round(binning / BINNING_STEP))
    return line_width(image, line)
