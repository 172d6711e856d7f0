"""From a micrograph to its lines: the one way for an image, a pair, a series and a film."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any, NamedTuple

import numpy as np
from scipy import ndimage
from scipy.special import expit

from hyperspy_stereo.image.burnt_in import picture_rows
from hyperspy_stereo.image.ridge_detector import (
    RIM,
    SMALLEST,
    STRICT,
    check_image,
    ridge_probability,
)
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.lines.detection.adaptation import measure_likeness, with_adapted
from hyperspy_stereo.lines.detection.area.valid_area import (
    exclude_invalid,
    exclude_outside,
    fill_missing,
    find_excluded_area,
    with_rim,
)
from hyperspy_stereo.lines.detection.causes import Cause
from hyperspy_stereo.lines.detection.context_network import (
    MIN_UNSURE_PROBABILITY,
    SECOND_SCALE,
    predict_with_context,
)
from hyperspy_stereo.lines.detection.detector import Detector, Weights, load_detector
from hyperspy_stereo.lines.detection.detector_weights import DetectorWeights
from hyperspy_stereo.lines.detection.enlarging import enlarge_labels, enlarge_lines
from hyperspy_stereo.lines.detection.network import Maps, scale_shape
from hyperspy_stereo.lines.detection.pieces import Pieces, trace_pieces
from hyperspy_stereo.lines.detection.plain_passes import predict_alone
from hyperspy_stereo.lines.detection.polarity import (
    AUTOMATIC,
    BRIGHT,
    Polarity,
    decide_polarity,
    has_dark_details,
    read_polarity,
)
from hyperspy_stereo.lines.detection.scale import Scale, check_scales, choose_scale, reduce_image
from hyperspy_stereo.neural.tiles import reduce_mask, resized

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
    expects_dark_lines : bool, optional
        The contrast that the imaging mode gives, which a negative does not have.
    """

    is_valid: np.ndarray | None = None
    other: np.ndarray | None = None
    region: np.ndarray | None = None
    holes: bool = True
    scales: str | float | Sequence[float] = "auto"
    polarity: str = AUTOMATIC
    expects_dark_lines: bool | None = None


@dataclass(frozen=True)
class UNetSettings:
    """How the U-Nets detect: the arguments of `unet_probability`."""

    weights: Weights = None
    device: str | None = None
    augment: bool = False
    straight_boundaries: bool = True
    bundles: bool = True
    second_look: bool = True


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


@dataclass(frozen=True, eq=False)
class View:
    """An `image` in working pixels as the networks read it, and where it `is_dead`.

    They see it with an `enlargement` of 1 or more, unless there are `given_scales`.
    """

    image: np.ndarray
    is_dead: np.ndarray
    enlargement: float
    given_scales: list[float]
    is_polarity_known: bool

    @cached_property
    def is_live(self) -> np.ndarray:
        """Mask of the pixels that may show a line; none runs along the edge of a dead area."""
        if not self.is_dead.any():
            return ~self.is_dead
        return ndimage.distance_transform_edt(~self.is_dead) > RIM


def find_lines(image: np.ndarray, known: Known, settings: UNetSettings) -> ImageLines:
    """Return the lines of a micrograph (H, W), and all that was decided on the way."""
    detector = load_detector(settings.weights, settings.device)

    # The valid area.
    area = _find_area(image, known, settings.device)

    # The scale. All further work is done on no more pixels than the lines need.
    given_scales = check_scales(known.scales, image.shape)
    if given_scales:
        scale = Scale(max(given_scales))
    else:
        scale = choose_scale(area.image, area.is_wanted, detector)
    reduction = min(scale.factor, 1.0)
    working, is_dead = reduce_image(area.image, area.is_visible, reduction)

    if known.is_valid is None:
        area = area.without_rim(round(RIM / reduction))

    # The polarity. With DINOv2 the lines tell it, but an image and its negative need equal passes.
    is_counted = reduce_mask(area.is_wanted, is_dead.shape) & ~is_dead
    is_open = detector.context is not None and known.polarity == AUTOMATIC
    if is_open:
        polarity = Polarity(has_dark_details(working), 0.0)
    else:
        expected = known.expects_dark_lines
        polarity = decide_polarity(working, is_counted, known.polarity, expected, detector)

    # The prediction.
    is_inverted = detector.prefers_dark_lines and not polarity.is_dark
    view = View(
        -working if is_inverted else working,
        is_dead,
        enlargement=scale.factor / reduction,
        given_scales=[each / reduction for each in given_scales],
        is_polarity_known=not is_open,
    )
    maps, removed = _predict(detector, view, settings)
    likeness = measure_likeness(area.image, area.is_visible, detector)
    if likeness > 0:
        maps = with_adapted(working, maps, view.enlargement, detector, likeness)
        removed[maps[0] > detector.threshold] = Cause.NONE
    line, boundary = (np.asarray(each * view.is_live, np.float32) for each in maps)
    removed = removed * view.is_live
    if is_open:
        polarity = read_polarity(working, is_counted * (line > detector.threshold))

    # Back to the given pixels, in which the result traces its lines and gives each piece a doubt.
    if reduction < 1:
        shape = scale_shape(area.image.shape, 1.0)
        line = enlarge_lines(line, shape, detector.threshold)
        boundary = resized(boundary, shape).clip(0, 1)
        removed = enlarge_labels(removed, shape)
    decisions = Decisions(area.fraction, *scale, *polarity, likeness)
    causes = area.excluded + area.embed(removed)
    return ImageLines(area.embed(line), area.embed(boundary), causes, decisions, detector.threshold)


def find_ridge_lines(image: np.ndarray, known: Known, settings: dict[str, Any]) -> ImageLines:
    """Return the lines that the ridge filter with its `settings` finds in the valid area."""
    area = _find_area(image, known, None)
    line, boundary = ridge_probability(area.image, valid=area.is_visible, **settings)
    decisions = Decisions(area.fraction, has_dark_lines=settings.get("polarity") != BRIGHT)
    return ImageLines(area.embed(line), area.embed(boundary), area.excluded, decisions, STRICT)


def find_clutter(image: np.ndarray, paths: Sequence[np.ndarray], device: str | None) -> np.ndarray:
    """Return which paths (n, 2) of an image with dark lines are almost surely no dislocation."""
    if not paths:
        return np.zeros(0, bool)
    network = load_detector(DetectorWeights.DEFAULT, device).context
    assert network is not None
    # The paths are given, so the coarse pass will do, at a third of the time.
    prediction = network.predict_at_scales(image, [SECOND_SCALE], is_polarity_known=True)
    probability = expit(prediction.log_odds)
    means = [nearest_values(probability, path).mean() for path in paths]
    return np.less(means, MIN_UNSURE_PROBABILITY)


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


def _predict(detector: Detector, view: View, settings: UNetSettings) -> tuple[Maps, np.ndarray]:
    """Return the probabilities of lines and boundaries, and the `Cause` of each removed pixel."""
    if view.is_dead.all():
        nothing = np.zeros(view.image.shape, np.float32)
        return (nothing, nothing), np.zeros(view.image.shape, np.uint8)
    predict = predict_alone if detector.context is None else predict_with_context
    return predict(detector, view, settings)
