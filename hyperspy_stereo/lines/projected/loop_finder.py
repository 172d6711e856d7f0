"""The loops of one micrograph, as the ellipses that a U-Net of their own sees.

Most loops are too small to be traced as lines. The U-Net also knows black dots, so that it takes
none for a loop.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
from scipy import ndimage
from scipy.spatial import KDTree
from scipy.special import expit

from hyperspy_stereo.geometry.ellipses import (
    CENTRE,
    MAJOR,
    MINOR,
    NO_ELLIPSES,
    measure_offsets,
    outline_ellipses,
    scale_ellipses,
)
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.lines.detection.area.valid_area import blur_filling
from hyperspy_stereo.lines.detection.features import decode_shapes
from hyperspy_stereo.lines.detection.network import load_shipped, normalised, scale_shape
from hyperspy_stereo.lines.detection.passes import reduce_image
from hyperspy_stereo.neural.device import checked_device
from hyperspy_stereo.neural.tiles import in_tiles, resized

WEIGHTS = "loops-1"
KIND = "loops"
# The outputs: logits of the centre of a loop and of a black dot, and those of `encode_shapes`.
HEAT, SHAPE = slice(0, 2), slice(2, 5)
MIN_SIDE_PX = 600  # by area, below which no image is reduced, however wide its lines are
PASSES = (1.0, 0.62, 0.3)  # relative scales; every second pass sees the image upside down
# A pass has a vote on the loops whose diameter is in this range, in its own px:
VOTING_DIAMETERS_PX = (6.0, 12.0, 56.0, 88.0)
MIN_PEAK = 0.2
BORDER_PX = 2  # in which an arc and its mirror image would pass for a loop
MAX_SIZE_RATIO = 1.8  # of two ellipses around one centre that are the same loop
MIN_SEPARATION = 0.6  # of two centres, where 1 is on the rim of the clearer loop
SURROUNDING_PX = 6.0  # by which the axes of the surroundings are longer at least
# `python -m benchmarks detection loops` scores the rest.
MIN_STRENGTH = 0.6
MIN_CLEAR_STRENGTH = 0.78
MIN_RELATIVE_CONTRAST = 0.3  # of the median of the clear loops; noise forms fainter rings
MIN_OPEN_ASPECT = 0.45
MIN_CLEAR_LOOPS = 3


class Candidates(NamedTuple):
    """The `ellipses` (n, 5) in px, `strengths` from 0 to 1, and the `contrasts` of their rims."""

    ellipses: np.ndarray
    strengths: np.ndarray
    contrasts: np.ndarray


class _Pass(NamedTuple):
    """The heat (2, h, w) and the encoded shapes (3, h, w) of an image, enlarged by x and y."""

    heat: np.ndarray
    shapes: np.ndarray
    factors: np.ndarray

    def list_peaks(self) -> np.ndarray:
        """Return the ellipses in px of the given image."""
        heat = self.heat[0]
        is_peak = (heat > MIN_PEAK) & (heat == ndimage.maximum_filter(heat, 5))
        inner = np.s_[BORDER_PX:-BORDER_PX, BORDER_PX:-BORDER_PX]
        rows, columns = np.add(np.nonzero(is_peak[inner]), BORDER_PX)
        axes, directions = np.linalg.eigh(decode_shapes(self.shapes[:, rows, columns].T))
        angles = np.degrees(np.arctan2(directions[:, 1, 1], directions[:, 0, 1])) % 180
        centres = (np.column_stack([columns, rows]) + 0.5) / self.factors - 0.5
        return np.column_stack([centres, 2 * axes[:, ::-1] / self.factors.mean(), angles])

    def weigh(self, ellipses: np.ndarray) -> np.ndarray:
        """Return how much this pass can say about ellipses of some sizes."""
        diameters = ellipses[:, MAJOR] * self.factors.mean()
        return np.interp(diameters, VOTING_DIAMETERS_PX, (0.01, 1, 1, 0.01))

    def read_heat(self, ellipses: np.ndarray) -> np.ndarray:
        """Return the heat (2, n) of loops and of dots at the centres."""
        centres = (ellipses[:, CENTRE] + 0.5) * self.factors - 0.5
        return np.array([nearest_values(ndimage.maximum_filter(m, 3), centres) for m in self.heat])


def find_loops(
    image: np.ndarray, is_visible: np.ndarray, line_scale: float, has_dark_lines: bool
) -> np.ndarray:
    """Return the ellipses (n, 5) in px of a finite image, whose lines show best at some scale."""
    dark = image if has_dark_lines else -image.astype(np.float32)
    return choose_loops(list_candidates(dark, is_visible, line_scale))


def choose_loops(candidates: Candidates) -> np.ndarray:
    """Return the ellipses that are loops.

    A short dash or a faint ring is a loop among loops. In an image without clear open loops, it is
    rather a steep dislocation or a mesh of lines.
    """
    ellipses, strengths, contrasts = candidates
    is_open = ellipses[:, MINOR] > MIN_OPEN_ASPECT * ellipses[:, MAJOR]
    is_clear = is_open & (strengths > MIN_CLEAR_STRENGTH)
    if is_clear.sum() < MIN_CLEAR_LOOPS:
        return ellipses[is_clear]
    min_contrast = MIN_RELATIVE_CONTRAST * np.median(contrasts[is_clear])
    return ellipses[(strengths > MIN_STRENGTH) & (contrasts > min_contrast)]


def list_candidates(image: np.ndarray, is_visible: np.ndarray, line_scale: float) -> Candidates:
    """Return all that may be a loop in the visible part of an image with dark lines."""
    if not is_visible.any():
        return Candidates(NO_ELLIPSES, np.zeros(0), np.zeros(0))
    scale = max(line_scale, min(MIN_SIDE_PX / np.sqrt(image.size), 1.0))
    view = blur_filling(*reduce_image(np.asarray(image, np.float32), is_visible, min(scale, 1.0)))
    passes = [
        _look(view, image.shape, scale * factor, is_flipped=number % 2 == 1)
        for number, factor in enumerate(PASSES)
    ]
    peaks = [each.list_peaks() for each in passes]
    ellipses = np.vstack(peaks)
    weights = np.array([each.weigh(ellipses) for each in passes])
    heats = np.array([each.read_heat(ellipses) for each in passes])
    of_loop, of_dot = np.sum(weights[:, None] * heats, axis=0) / weights.sum(axis=0)

    # Of the ellipses that several passes give for one loop, the best suited pass has the best.
    source = np.repeat(np.arange(len(passes)), [len(each) for each in peaks])
    merits = (weights * heats[:, 0])[source, np.arange(len(source))]
    is_loop = (of_loop > np.maximum(of_dot, MIN_PEAK)) & nearest_values(
        is_visible, ellipses[:, CENTRE]
    )
    order = np.argsort(-(of_loop + 0.5 * merits))
    order = order[is_loop[order]]
    kept = order[_find_distinct(ellipses[order])]
    contrasts = _measure_contrasts(view, ellipses[kept], len(view) / len(image))
    return Candidates(ellipses[kept], of_loop[kept], contrasts)


def _measure_contrasts(view: np.ndarray, ellipses: np.ndarray, scale: float) -> np.ndarray:
    """Return how much darker each rim is than its surroundings, in a view at some scale."""
    smooth = ndimage.gaussian_filter(view, 1.0)
    rims = scale_ellipses(ellipses, scale, (1, 1))
    surroundings = rims + np.outer(0.5 * rims[:, MAJOR] + SURROUNDING_PX, (0, 0, 1, 1, 0))
    on_rim, around = (
        ndimage.map_coordinates(smooth, outline_ellipses(each).T[::-1], order=1, mode="nearest")
        for each in (rims, surroundings)
    )
    return np.median(around, axis=0) - on_rim.mean(axis=0)


def _look(view: np.ndarray, shape: tuple[int, ...], scale: float, is_flipped: bool) -> _Pass:
    """Return a pass over the `view` of an image, whose own `shape` is enlarged by a `scale`."""
    network = load_shipped(WEIGHTS, KIND, checked_device(None))
    scaled = resized(view, scale_shape(shape, scale))
    turn = np.s_[..., ::-1, ::-1] if is_flipped else np.s_[...]  # which leaves an ellipse as it is
    outputs = in_tiles(network.logits, normalised(scaled[turn]), multiple=network.multiple)[turn]
    return _Pass(expit(outputs[HEAT]), outputs[SHAPE], np.divide(scaled.shape, shape)[::-1])


def _find_distinct(ellipses: np.ndarray) -> np.ndarray:
    """Return which ellipses repeat no earlier one; a small loop may lie within a large one."""
    is_kept = np.ones(len(ellipses), bool)
    diameters = ellipses[:, MAJOR]
    nearby = KDTree(ellipses[:, CENTRE]).query_ball_point(ellipses[:, CENTRE], diameters)
    for number, others in enumerate(nearby):
        earlier = [other for other in others if other < number and is_kept[other]]
        margin = 0.1 * diameters[number] + 1
        offsets = measure_offsets(ellipses[earlier], ellipses[number, CENTRE], margin)
        is_alike = np.abs(np.log(diameters[earlier] / diameters[number])) < np.log(MAX_SIZE_RATIO)
        is_kept[number] = not np.any(offsets < np.where(is_alike, 1, 0.5) * MIN_SEPARATION)
    return is_kept
