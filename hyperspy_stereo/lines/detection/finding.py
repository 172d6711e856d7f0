"""From a micrograph to its lines: the one way for an image, a pair, a series and a film."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any, NamedTuple

import numpy as np
from scipy import ndimage

from hyperspy_stereo.image.burnt_in import picture_rows
from hyperspy_stereo.image.ridge_detector import (
    RIM,
    SMALLEST,
    STRICT,
    check_image,
    ridge_probability,
)
from hyperspy_stereo.lines.detection.adaptation import measure_likeness, with_adapted
from hyperspy_stereo.lines.detection.area.valid_area import (
    exclude_invalid,
    exclude_outside,
    fill_missing,
    find_excluded_area,
    with_rim,
)
from hyperspy_stereo.lines.detection.causes import Cause
from hyperspy_stereo.lines.detection.detector import Detector, Weights, load_detector
from hyperspy_stereo.lines.detection.detector_weights import calibrated
from hyperspy_stereo.lines.detection.enlarging import enlarge_labels, enlarge_lines
from hyperspy_stereo.lines.detection.network import Maps, scale_shape
from hyperspy_stereo.lines.detection.passes import Pass, Passes
from hyperspy_stereo.lines.detection.pieces import Pieces, trace_pieces
from hyperspy_stereo.lines.detection.polarity import (
    AUTOMATIC,
    BRIGHT,
    DARK,
    Polarity,
    check_polarity,
    read_polarity,
)
from hyperspy_stereo.lines.detection.scale import Scale, check_scales, choose_scale
from hyperspy_stereo.lines.detection.sorting import (
    count_straight_ridges,
    find_straight_boundaries,
    level_ridges,
    name_removed,
    shift_odds,
    trace_look_alikes,
)
from hyperspy_stereo.neural.tiles import reduce_mask, resized
from hyperspy_stereo.weights.weight_files import NETWORK

# Relative to the scale of the lines. The second look uses two of the samples that choose it.
SECOND_SCALE, OVERVIEW_SCALE = 0.5, 0.25
AUGMENTED_SCALES = 0.7, 0.85
SECOND_LOOK_WIDTHS_PX = 2.5, 4.5  # of lines, between which its weight rises from nothing
EVIDENCE_LEVEL = 2 / 3  # of the network's probability, at which a tracer gets even odds
CONTEXT_FRACTION = 0.05  # of the image, that the detector sees around a region


@dataclass(frozen=True, eq=False)
class Known:
    """What a caller knows of an image, and what is therefore not read from it.

    Attributes
    ----------
    is_valid : (H, W) bool ndarray, optional
        The valid area, as of a scan's view or of an image whose area is found already.
    other : (H, W) ndarray, optional
        Another image with the same lettering.
    region : (H, W) bool ndarray, optional
        The pixels whose lines are wanted.
    holes : bool
        Whether the image may show vacuum or opaque parts.
    scales : "auto", float or sequence of float
        Factors by which to enlarge the image, for one pass of the detector each.
    polarity : {"auto", "dark", "bright"}
        The contrast of the lines.
    """

    is_valid: np.ndarray | None = None
    other: np.ndarray | None = None
    region: np.ndarray | None = None
    holes: bool = True
    scales: str | float | Sequence[float] = "auto"
    polarity: str = AUTOMATIC


@dataclass(frozen=True)
class UNetSettings:
    """How the network detects: the arguments of `unet_probability`.

    A tracer that weighs several images takes the probabilities `as_evidence`. These then mean the
    same in all images, and nothing is sorted out.
    """

    weights: Weights = None
    device: str | None = None
    augment: bool = False
    straight_boundaries: bool = True
    second_look: bool = True
    as_evidence: bool = False


class Decisions(NamedTuple):
    """What was decided about one image. All are numbers, so that lazy maps can carry them.

    Attributes
    ----------
    area_fraction : float
        Fraction of the image that is valid area.
    scale : float
        Factor by which the image was enlarged for the detector.
    line_width : float
        Width of the lines at half of their contrast, in px of the given image; 0 if not measured.
    has_dark_lines : bool
        The polarity that the lines were taken to have.
    polarity_balance : float
        From 1 if all lines seem dark to -1 if all seem bright; 0 if not measured.
    likeness : float
        From 0 to 1, how far adapted weights applied; 0 for other weights.
    """

    area_fraction: float
    scale: float = 1.0
    line_width: float = 0.0
    has_dark_lines: bool = True
    polarity_balance: float = 0.0
    likeness: float = 0.0


@dataclass(frozen=True, eq=False)
class ImageLines:
    """The lines of one image, in its own pixels.

    Attributes
    ----------
    line, boundary : (H, W) float32 ndarray
        Probabilities of a dislocation, and of a boundary or another artefact.
    causes : (H, W) uint8 ndarray
        The `Cause` of each excluded pixel, and of each pixel of a removed line.
    decisions : Decisions
        The choices that led to these maps.
    threshold : float
        Probability above which a pixel shows a line.
    """

    line: np.ndarray
    boundary: np.ndarray
    causes: np.ndarray
    decisions: Decisions
    threshold: float

    @cached_property
    def pieces(self) -> Pieces:
        """The traced lines with their doubts. Engines that trace in space never ask for them."""
        scale = self.decisions.scale
        return trace_pieces(self.line, self.boundary, self.causes, self.threshold, scale)


def find_lines(image: np.ndarray, known: Known, settings: UNetSettings) -> ImageLines:
    """Return the lines of a micrograph (H, W), and all that was decided on the way."""
    detector = load_detector(settings.weights, settings.device)
    area = _find_area(image, known, settings.device)
    is_stated = check_polarity(known.polarity) != AUTOMATIC
    passes = Passes(
        area.image, area.is_visible, detector.network, is_stated, known.polarity == DARK
    )

    # The scale. All further work is done on no more pixels than the lines need.
    if scales := check_scales(known.scales, image.shape):
        scale = Scale(max(scales))
        result = passes.average({each: each for each in scales})
    else:
        scale = choose_scale(passes, area.is_wanted)
        result = passes.average(_weigh_passes(scale, settings))
        if settings.second_look:
            result = passes.heed_boundaries(result, OVERVIEW_SCALE * scale.factor)
    reduction = min(scale.factor, 1.0)
    if known.is_valid is None:
        area = area.without_rim(round(RIM / reduction))

    maps, removed = _sort_ridges(result, detector, settings)
    working = result.view if passes.is_dark else -result.view
    likeness = measure_likeness(area.image, area.is_visible, detector)
    if likeness > 0:
        maps = with_adapted(working, maps, scale.factor / reduction, detector, likeness)
        removed[maps[0] > detector.threshold] = Cause.NONE
    # No line runs along the edge of a dead area.
    is_live = ~ndimage.maximum_filter(result.is_dead, 2 * RIM + 1) if result.is_dead.any() else True
    line, boundary = (np.asarray(each * is_live, np.float32) for each in maps)
    removed = removed * is_live

    polarity = Polarity(passes.is_dark, 0.0)
    if not is_stated:
        polarity = read_polarity(working, line * reduce_mask(area.is_wanted, line.shape))

    # Back to the given pixels, in which the result traces its lines and gives each piece a doubt.
    if reduction < 1:
        shape = scale_shape(area.image.shape, 1.0)
        line = enlarge_lines(line, shape, detector.threshold)
        boundary = resized(boundary, shape).clip(0, 1)
        removed = enlarge_labels(removed, shape)
    decisions = Decisions(area.fraction, *scale, *polarity, likeness)
    causes = area.excluded + area.embed(removed)
    return ImageLines(area.embed(line), area.embed(boundary), causes, decisions, detector.threshold)


def _weigh_passes(scale: Scale, settings: UNetSettings) -> dict[float, float]:
    """Return the weight of the pass at each scale.

    A coarser pass supports diffuse lines, and seldom shares the mistakes of the first. But it
    cannot part close lines, and misses narrow ones.
    """
    factors = [1.0, *(AUGMENTED_SCALES if settings.augment else ())]
    weights = {factor * scale.factor: factor for factor in factors}
    width = scale.line_width * scale.factor or np.inf
    second_weight = float(np.interp(width, SECOND_LOOK_WIDTHS_PX, (0, SECOND_SCALE)))
    if settings.second_look and second_weight > 0:
        weights[SECOND_SCALE * scale.factor] = second_weight
    return weights


def _sort_ridges(
    result: Pass, detector: Detector, settings: UNetSettings
) -> tuple[Maps, np.ndarray]:
    """Return the probabilities of lines and of clutter, and the `Cause` of each removed pixel."""
    ridge, extended = result.ridge, result.prediction.extended
    if settings.as_evidence:
        return (shift_odds(ridge, EVIDENCE_LEVEL), extended), np.zeros(ridge.shape, np.uint8)
    if NETWORK in detector.info:  # the thresholds of earlier weights hold for all images
        ridge = level_ridges(ridge)
    line = calibrated(ridge, detector.calibration)
    is_look_alike = trace_look_alikes(result.view, result.prediction, line > detector.threshold)
    if not settings.straight_boundaries:
        ridge = count_straight_ridges(ridge, is_look_alike)
        line = calibrated(ridge, detector.calibration)
    is_line = line > detector.threshold
    removed = name_removed(result.prediction._replace(ridge=ridge), is_line, is_look_alike)
    doubt = 1 - ndimage.maximum_filter(ridge, 3)
    if settings.straight_boundaries:
        is_straight = is_line & find_straight_boundaries(result.view, ridge)
        removed[is_straight] = Cause.STRAIGHT
        line = np.where(is_straight, 0, line)
        doubt[is_straight] = 1
    return (line, np.where(is_line | (removed > 0), doubt, extended)), removed


def find_ridge_lines(image: np.ndarray, known: Known, settings: dict[str, Any]) -> ImageLines:
    """Return the lines that the ridge filter with its `settings` finds in the valid area."""
    area = _find_area(image, known, None)
    line, boundary = ridge_probability(area.image, valid=area.is_visible, **settings)
    decisions = Decisions(area.fraction, has_dark_lines=settings.get("polarity") != BRIGHT)
    return ImageLines(area.embed(line), area.embed(boundary), area.excluded, decisions, STRICT)


@dataclass(frozen=True, eq=False)
class _Area:
    """The causes (H, W) for which pixels are `excluded`, and the `window` that is looked at.

    The `image` and `is_visible` are those of the window. The detector also sees the specimen just
    outside a region, so that it follows the lines up to the edge.
    """

    excluded: np.ndarray
    window: tuple[slice, slice]
    image: np.ndarray
    is_visible: np.ndarray

    @cached_property
    def is_wanted(self) -> np.ndarray:
        return self.excluded[self.window] == Cause.NONE

    @property
    def fraction(self) -> float:
        return np.count_nonzero(self.is_wanted) / self.excluded.size

    def without_rim(self, width: int) -> _Area:
        """Return the area without the pixels beside an invisible part, where no line is found."""
        excluded = self.excluded.copy()
        rim = with_rim(np.where(self.is_visible, np.uint8(0), excluded[self.window]), width)
        np.copyto(excluded[self.window], rim, where=self.is_wanted)
        return replace(self, excluded=excluded)

    def embed(self, values: np.ndarray) -> np.ndarray:
        """Return a map of the window as one of the whole image, which is 0 where excluded."""
        whole = np.zeros(self.excluded.shape, values.dtype)
        np.copyto(whole[self.window], values, where=self.is_wanted)
        return whole


def _find_area(image: np.ndarray, known: Known, device: str | None) -> _Area:
    finite = check_image(fill_missing(image))
    if known.is_valid is None:
        excluded = find_excluded_area(image, known.other, holes=known.holes, device=device)
        window = picture_rows(excluded == Cause.DRAWING), slice(None)  # without data strips
    else:
        excluded = exclude_invalid(image, known.is_valid)
        window = slice(None), slice(None)
    is_visible = excluded == Cause.NONE
    if known.region is not None:
        excluded = exclude_outside(excluded, known.region)
        window = _surround(excluded == Cause.NONE)
    return _Area(excluded, window, finite[window], is_visible[window])


def _surround(mask: np.ndarray) -> tuple[slice, slice]:
    """Return the window around a mask, with some context; the whole image for an empty one."""
    margin = max(round(CONTEXT_FRACTION * max(mask.shape)), SMALLEST)

    def span(axis: int) -> slice:
        is_used = np.asarray(mask.any(axis=axis))
        first, n_after = int(is_used.argmax()), int(is_used[::-1].argmax())
        return slice(max(first - margin, 0), len(is_used) - n_after + margin)

    return span(1), span(0)
