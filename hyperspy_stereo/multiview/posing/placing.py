"""Places any number of views: a core of them together, and each other one on the core's lines.

A view of the core that shares little with the others is taken out, and has to prove itself on the
lines that were found without it.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import combinations
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.multiview.adjustment import adjust_lines
from hyperspy_stereo.multiview.cameras import back_project, beam_directions, project, stereo_angles
from hyperspy_stereo.multiview.coverage import measure_coverage
from hyperspy_stereo.multiview.polylines import Polylines
from hyperspy_stereo.multiview.posing.bundle import (
    CLEAR_DISTINCTION,
    MIN_DISTINCTION,
    Bundle,
    count_sampled_curves,
    measure_distinction,
    pose_bundle,
)
from hyperspy_stereo.multiview.posing.resection import Resection, measure_support, resect
from hyperspy_stereo.multiview.sightings import sight_lines
from hyperspy_stereo.multiview.slab import Slab
from hyperspy_stereo.multiview.tracing.pruning import keep_certain
from hyperspy_stereo.multiview.views.line_view import LineView
from hyperspy_stereo.threads import in_threads

MAX_CORE_VIEWS = 8
CORE_RADIUS_RAD = 0.45  # about the middle beam; beyond it, lines look too different
OTHER_G_RAD = 0.15  # another reflection adds as much to a choice of views as this tilt
MIN_STEREO_ANGLE_RAD = 0.04
MIN_WITNESS_MATCH = 0.3
WITNESS_SIGMA_POINTS = 4.0
SUSPECT_FRACTION = 0.6  # of the coverage of the better views
MIN_PROVING_LINES = 25
SAME_SHIFT_FRACTION = 0.15  # of the field; two views alone fix the shift along the parallax poorly
MIN_EXCHANGE_FACTOR = 1.3  # by which exchanged notes must raise the support of two views


class Placement(NamedTuple):
    """Indices of the placed `views` and of the notes that fit them, their cameras, and the foil."""

    views: np.ndarray
    notes_of: np.ndarray
    cameras: np.ndarray
    faces: Slab


def place_views(
    views: Sequence[LineView],
    rotations: np.ndarray,
    groups: np.ndarray,
    thicknesses: Sequence[float],
) -> Placement | None:
    """Return the views that share lines; None if no two do. The search begins at `thicknesses`."""
    usable = np.flatnonzero([bool(view.curves) for view in views])
    if not has_parallax(rotations[usable]):
        return None

    def pose(chosen: np.ndarray) -> Bundle:
        return pose_bundle(
            [views[n] for n in chosen], rotations[chosen], groups[chosen], thicknesses
        )

    def distinguish(pair: np.ndarray) -> float:
        chosen = [views[index] for index in pair]
        return measure_distinction(chosen, rotations[pair], groups[pair], thicknesses)

    core = usable[choose_core(rotations[usable], groups[usable])]
    bundle = pose(core)
    suspects = core[_find_suspects([views[n] for n in core], bundle, rotations[core], groups[core])]
    trusted = np.setdiff1d(core, suspects)
    if len(suspects) == 1 and len(bundle.lines) < MIN_PROVING_LINES:
        # So few lines may fit nowhere clearly, while the nearest view shares further curves.
        nearest = trusted[stereo_angles(rotations)[suspects[0], trusted].argmin()]
        pair = np.append(nearest, suspects)
        in_bundle = bundle._replace(cameras=bundle.cameras[np.searchsorted(core, pair)])
        is_clear = distinguish(pair) > CLEAR_DISTINCTION
        if is_clear and _is_same_shift(pose(pair), in_bundle, views[nearest].size):
            trusted = core
    if len(trusted) < len(core) and has_parallax(rotations[trusted]):
        core = trusted
        bundle = pose(core)
    if not bundle.lines:
        return None
    if len(core) == 2 and distinguish(core) < MIN_DISTINCTION:  # any two views give some lines
        return None

    lines = Polylines(bundle.lines)
    others = np.setdiff1d(usable, core).tolist()
    fits = in_threads(lambda index: resect(views[index], lines, rotations[index]), others)
    resections = dict(zip(others, fits, strict=True))
    notes_of = np.arange(len(views))
    for one, other in combinations(np.setdiff1d(suspects, core).tolist(), 2):
        as_given = resections[one], resections[other]
        exchanged = (
            resect(views[one], lines, rotations[notes_of[other]]),
            resect(views[other], lines, rotations[notes_of[one]]),
        )
        if all(map(_is_clearly_better, exchanged, as_given)):
            resections[one], resections[other] = exchanged
            notes_of[[one, other]] = notes_of[[other, one]]

    cameras = dict(zip(core.tolist(), bundle.cameras, strict=True))
    cameras |= {index: fit.camera for index, fit in resections.items() if fit.is_unique}
    placed = np.array(sorted(cameras))
    return Placement(placed, notes_of[placed], np.array([cameras[n] for n in placed]), bundle.faces)


def _is_same_shift(one: Bundle, other: Bundle, size: np.ndarray) -> bool:
    """Return whether two bundles lay a first view of some size on the same part of a second."""
    positions = []
    for (first, second), faces, _ in (one, other):
        middle = back_project(first, size[None] / 2)
        beam = beam_directions(first)
        positions.append(project(second, middle + faces.crossings(middle, beam).mean() * beam))
    return bool(np.linalg.norm(positions[0] - positions[1]) < SAME_SHIFT_FRACTION * size.max())


def has_parallax(rotations: np.ndarray) -> bool:
    """Return whether any two of some views are tilted against each other."""
    return bool(stereo_angles(rotations).max(initial=0) > MIN_STEREO_ANGLE_RAD)


def choose_core(rotations: np.ndarray, groups: np.ndarray) -> np.ndarray:
    """Return the indices of the views that are posed together."""
    angles = stereo_angles(rotations)
    from_middle = angles[angles.sum(axis=1).argmin()]
    radius = max(CORE_RADIUS_RAD, np.sort(from_middle)[:MAX_CORE_VIEWS].max())
    near = np.flatnonzero(from_middle <= radius)
    return near[choose_distinct(rotations[near], groups[near], MAX_CORE_VIEWS)]


def choose_distinct(rotations: np.ndarray, groups: np.ndarray, count: int) -> np.ndarray:
    """Return the indices of up to `count` views that differ most in tilt and reflection."""
    distances = stereo_angles(rotations) + OTHER_G_RAD * (groups[:, None] != groups)
    np.fill_diagonal(distances, -1)
    chosen = [0]
    while len(chosen) < min(count, len(groups)):
        chosen.append(int(distances[chosen].min(axis=0).argmax()))
    return np.sort(chosen)


def _find_suspects(
    views: Sequence[LineView], bundle: Bundle, rotations: np.ndarray, groups: np.ndarray
) -> np.ndarray:
    """Return the indices of the views that have few curves on lines which many views show."""
    if len(views) < 3 or not bundle.lines:
        return np.zeros(0, int)
    lines = Polylines(bundle.lines)
    matches = lines.smooth(sight_lines(lines, views, bundle.cameras).matches, WITNESS_SIGMA_POINTS)
    is_confirmed = np.sum(matches > MIN_WITNESS_MATCH, axis=0) >= min(len(views) - 1, 3)
    confirmed = Polylines([lines.points[run] for run in lines.stretches(is_confirmed)])
    n_curves = count_sampled_curves(views)
    explained, counted = measure_coverage(views, bundle.cameras, bundle.faces, confirmed, n_curves)
    fractions = explained / (counted + 1)
    worst = np.argsort(fractions)[: (len(views) - 1) // 2]
    pairs = np.argwhere(np.triu(groups[:, None] == groups, 1))
    if len(worst) >= 2 and len(pairs):
        # Two exchanged tilts agree with each other, and with all others in the middle of the foil.
        pair = pairs[fractions[pairs].sum(axis=1).argmin()]
        if _may_be_exchanged(pair, views, bundle, rotations, groups):
            return pair
    return worst[fractions[worst] < SUSPECT_FRACTION * np.quantile(fractions, 0.75)]


def _may_be_exchanged(
    pair: np.ndarray,
    views: Sequence[LineView],
    bundle: Bundle,
    rotations: np.ndarray,
    groups: np.ndarray,
) -> bool:
    """Return whether two views fit the lines of the others better with each other's notes."""
    others = np.setdiff1d(np.arange(len(views)), pair)
    posed = [views[index] for index in others], bundle.cameras[others], groups[others]
    kept = keep_certain(adjust_lines(bundle.lines, *posed), *posed, bundle.faces)
    if not kept:
        return False
    lines = Polylines(kept)

    def measure_gain(order: np.ndarray) -> float:
        view, notes = order
        as_given = measure_support(views[view], lines, bundle.cameras[view])
        return resect(views[view], lines, rotations[notes]).support - as_given

    return sum(in_threads(measure_gain, [pair, pair[::-1]])) > 0


def _is_clearly_better(one: Resection, other: Resection) -> bool:
    return one.is_unique and one.support > MIN_EXCHANGE_FACTOR * other.support
