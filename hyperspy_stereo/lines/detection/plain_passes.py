"""The lines of a U-Net without DINOv2, from passes at their scale and at neighbouring ones."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import numpy as np
from scipy import ndimage as ndi
from skimage.morphology import skeletonize

from hyperspy_stereo.image.boundaries import through_lines
from hyperspy_stereo.image.ground import levelled
from hyperspy_stereo.image.ridge_detector import SMALLEST
from hyperspy_stereo.image.smoothing import squared_distance
from hyperspy_stereo.lines.detection.causes import Cause
from hyperspy_stereo.lines.detection.detector import Detector
from hyperspy_stereo.lines.detection.network import Maps, normalised, scale_shape
from hyperspy_stereo.lines.detection.scale import MAX_SCALE
from hyperspy_stereo.neural.tiles import in_tiles, lines_back, resized

if TYPE_CHECKING:
    from hyperspy_stereo.lines.detection.finding import UNetSettings, View

Window = tuple[slice, slice]

# No quarter turns: the noise of a scan runs along its rows, and the network knows that.
AS_IT_IS, LEFT_RIGHT, UPSIDE_DOWN = np.s_[:], np.s_[:, ::-1], np.s_[::-1]
HALF_TURN = np.s_[::-1, ::-1]
# Relative to the scale of the lines:
COARSER, FINER, AUGMENTED_FINER, BUNDLE_ENLARGEMENT = 0.75, 1.15, 1.4, 1.5


def predict_alone(
    detector: Detector, view: View, settings: UNetSettings
) -> tuple[Maps, np.ndarray]:
    """Return the probabilities of lines and boundaries, and the `Cause` of each removed pixel."""
    passes = Passes(detector, view.image)
    if view.given_scales:
        raw = passes.at_given_scales(view.given_scales, settings.augment)
    else:
        bundles = settings.bundles and settings.second_look
        raw = passes.around_scale(view.enlargement, view.is_live, settings.augment, bundles)
    line, boundary = (each * view.is_live for each in detector.calibrate(raw))
    removed = np.zeros(line.shape, np.uint8)
    if settings.straight_boundaries:  # a U-Net alone does not see that far
        is_straight = through_lines(line, boundary)
        removed[is_straight & (line > detector.threshold)] = Cause.STRAIGHT
        boundary = np.where(is_straight, np.maximum(line, boundary), boundary)
        line = np.where(is_straight, 0, line)
    return (line, boundary), removed


@dataclass(frozen=True, eq=False)
class Passes:
    """Passes of a `detector` over an `image`; all return raw probabilities on its grid."""

    detector: Detector
    image: np.ndarray

    def at_given_scales(self, scales: Sequence[float], augment: bool) -> Maps:
        """Return the mean of one pass at each of some scales."""
        passes = [self._predict(scale) for scale in scales]
        return _average(passes + (self._augment(scales[0]) if augment else []))

    def around_scale(self, scale: float, is_live: np.ndarray, augment: bool, bundles: bool) -> Maps:
        """Return the mean of passes at and beside a scale, with the lines that it misses.

        What is wrong in one pass is seldom wrong in all.
        """
        coarser = self._predict(self._limit(COARSER * scale), LEFT_RIGHT, is_levelled=True)
        finer = self._predict(self._limit(FINER * scale), UPSIDE_DOWN, is_levelled=True)
        passes = [coarser, finer, self._predict(scale)]
        if scale != 1:  # the given pixels help to tell narrow lines from mottle
            passes.append(self._predict(1.0))
        mean = _average(passes + (self._augment(scale) if augment else []))

        def predict_still_coarser(number: int) -> Maps:
            return self._predict(self._limit(scale * COARSER ** (number + 2)))

        maps = with_missed(mean, coarser, predict_still_coarser, is_live)
        if bundles:
            enlargement = BUNDLE_ENLARGEMENT * scale
            maps = with_bundles(*maps, lambda windows: self._predict_enlarged(windows, enlargement))
        return maps

    def _limit(self, scale: float, max_scale: float = MAX_SCALE) -> float:
        """Return the nearest scale that leaves enough pixels, and does not take too many."""
        return float(np.clip(scale, SMALLEST / min(self.image.shape), max_scale))

    def _predict(self, scale: float, flip: Any = AS_IT_IS, is_levelled: bool = False) -> Maps:
        shape = scale_shape(self.image.shape, 1.0)
        view = resized(np.ascontiguousarray(self.image[flip]), scale_shape(shape, scale))
        line, boundary = self.detector.predict(levelled(view) if is_levelled else view)
        if scale != 1:
            line, boundary = lines_back(line, shape, scale), resized(boundary, shape)
        return line[flip], boundary[flip]

    def _augment(self, scale: float) -> list[Maps]:
        mirrored = [self._predict(scale, flip) for flip in (LEFT_RIGHT, UPSIDE_DOWN, HALF_TURN)]
        others = {self._limit(scale * each, 2 * MAX_SCALE) for each in (COARSER, AUGMENTED_FINER)}
        return mirrored + [self._predict(other) for other in sorted(others)]

    def _predict_enlarged(self, windows: list[Window], scale: float) -> Maps:
        """Predict some windows beyond the best scale, where fringes stay fringes."""
        shape, network = scale_shape(self.image.shape, 1.0), self.detector.network
        channels = normalised(resized(self.image, scale_shape(shape, scale)))
        factors = np.divide(channels.shape[1:], shape)
        grid = network.multiple
        line, boundary = np.zeros(channels.shape, np.float32)
        for window in windows:
            # The network halves its resolution: windows start where its coarsest grid does.
            part = tuple(
                slice(int(side.start * factor) // grid * grid, int(side.stop * factor) + 1)
                for side, factor in zip(window, factors, strict=True)
            )
            line[part], boundary[part] = in_tiles(network, channels[:, *part], multiple=grid)
        return lines_back(line, shape, scale), resized(boundary, shape)


def _average(passes: Sequence[Maps]) -> Maps:
    # Resampling may round to less than nothing.
    line, boundary = (np.mean(maps, axis=0).clip(0, 1) for maps in zip(*passes, strict=True))
    return line, boundary


def with_missed(maps: Maps, last: Maps, coarser: Callable[[int], Maps], live: np.ndarray) -> Maps:
    """Add lines that passes at coarser scales agree on, where the finer ones miss a good part."""
    fewest = 40  # px of line; fewer do not count

    def length(found: np.ndarray) -> int:
        """In px; of a few pixels their number, which is no smaller."""
        area = int(found.sum())
        return area if area <= fewest else int(skeletonize(found).sum())

    line, boundary = maps
    trusted = True  # as long as each pass found much more than the finer ones, or these nothing
    for number in range(2):
        known = (line > 0.6) & live
        away = np.sqrt(squared_distance(np.ascontiguousarray(known)))
        # Noise is taken for faint lines, and what lies within 4 px of a known line is that line.
        others = (last[0] > 0.7) & live & (away > 4.0)
        seen, missed = length(known), length(others)
        if seen > fewest and missed <= fewest:
            break
        following = coarser(number)
        both = [0.5 * (a + b) for a, b in zip(last, following, strict=True)]
        new = live & (away > 2.0)  # lest known lines get thicker
        much = missed > max(0.25 * seen, fewest)
        if not (trusted and much):
            # Only pieces that are 60 px long, and certain all along.
            certain = (both[0] > 0.7) & new
            pieces, count = ndi.label(certain, np.ones((3, 3)))
            centre = skeletonize(certain)
            size = np.bincount(pieces[centre], minlength=count + 1)
            total = np.bincount(pieces[centre], both[0][centre], count + 1)
            new = ((size >= 60) & (total >= 0.97 * size))[pieces]
        trusted = trusted and (much or seen <= fewest)
        line = np.where(new, np.maximum(line, both[0]), line)
        boundary = np.where(new, both[1], boundary)
        last = following
    return line, boundary


def with_bundles(
    line: np.ndarray, boundary: np.ndarray, closer: Callable[[list[Window]], Maps]
) -> Maps:
    """Find lines in what was taken for the fringes of a fault, by a closer view of it."""
    # Connected regions of boundaries that are thick somewhere: thin ones hold no bundle. Beyond the
    # edge of the view a region goes on.
    likely = boundary > 0.15
    is_thick = squared_distance(np.ascontiguousarray(~likely)) > 6.0**2
    if not is_thick.any():
        return line, boundary
    numbers, _ = ndi.label(likely)
    regions = np.isin(numbers, np.unique(numbers[is_thick]))
    regions = ndi.binary_dilation(regions, iterations=6)
    # Rectangles around the regions and 24 px of context, joined until none overlap.
    windows = [
        tuple(slice(max(side.start - 24, 0), side.stop + 24) for side in window)
        for window in ndi.find_objects(ndi.label(regions)[0])
    ]
    while True:
        covered = np.zeros(regions.shape, bool)
        for window in windows:
            covered[window] = True
        joined = ndi.find_objects(ndi.label(covered)[0])
        if len(joined) == len(windows):
            break
        windows = joined
    means = [0.5 * (a + b) for a, b in zip((line, boundary), closer(joined), strict=True)]
    line = np.where(regions, np.maximum(line, means[0]), line)
    return line, np.where(regions, means[1], boundary)
