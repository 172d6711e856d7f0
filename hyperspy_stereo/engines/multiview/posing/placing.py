"""Places any number of views: a core of them together, and each other one on the core's lines.

Every view has to prove its place: on lines that the others give without it, or on points that it
shares with a placed view. So a view in which most lines vanish is kept, and a wrong place is not.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import combinations
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.engines.multiview.adjustment import adjust_lines
from hyperspy_stereo.engines.multiview.cameras import (
    back_project,
    beam_directions,
    camera_precision,
    project,
    stereo_angles,
    unshifted_cameras,
)
from hyperspy_stereo.engines.multiview.coverage import measure_coverage
from hyperspy_stereo.engines.multiview.overlay.links import Links
from hyperspy_stereo.engines.multiview.overlay.marks import Marks
from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.posing.bundle import (
    MIN_DISTINCTION,
    Bundle,
    count_sampled_curves,
    measure_distinction,
    pose_bundle,
)
from hyperspy_stereo.engines.multiview.posing.resection import (
    MIN_SUPPORT,
    RIVAL_DISTANCE_PX,
    Resection,
    fit_camera,
    measure_support,
    resect,
)
from hyperspy_stereo.engines.multiview.sightings import sight_lines
from hyperspy_stereo.engines.multiview.slab import Slab
from hyperspy_stereo.engines.multiview.tracing.pruning import keep_certain
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.runtime.threads import in_threads

MAX_CORE_VIEWS = 8
CORE_RADIUS_RAD = 0.45  # about the middle beam; beyond it, lines look too different
OTHER_G_RAD = 0.15  # another reflection adds as much to a choice of views as this tilt
MIN_STEREO_ANGLE_RAD = 0.04
MIN_WITNESS_MATCH = 0.3
WITNESS_SIGMA_POINTS = 4.0
SUSPECT_FRACTION = 0.6  # of the coverage of the better views
LINKED_ERROR_PX = 6.0  # of a camera that corresponding points have given
MIN_CONFIRMING_FRACTION = 0.25  # of the usual support, from which lines may move that camera
MIN_SURE_VIEWS = 3  # that prove each other, or the search begins again from corresponding points
MIN_EXCHANGE_FACTOR = 1.3  # by which exchanged notes must raise the support of two views
MAX_PROVING_POINTS = 1200
RIVAL_FACTOR = 1.2  # lower than for a new view, as the bundle has chosen the same place by itself
MARK_SIGMA_PX = 3.0  # of a point whose depth is taken as that of the middle of the foil
MAX_MARK_ERROR_PX = 12.0  # beyond what the parallax between the faces explains


class Placement(NamedTuple):
    """Indices of the placed `views` and of the notes that fit them, their cameras, and the foil.

    The `linked` views among them are placed by corresponding points, and not by their lines.
    """

    views: np.ndarray
    notes_of: np.ndarray
    cameras: np.ndarray
    faces: Slab
    linked: Sequence[int] = ()


def place_views(
    views: Sequence[LineView],
    rotations: np.ndarray,
    groups: np.ndarray,
    thicknesses: Sequence[float],
    marks: Mapping[int, Marks] | None = None,
) -> Placement | None:
    """Return the views that prove their places; None if no two at different tilts do.

    The search begins at some `thicknesses`. The user's `marks` overrule it.
    """
    usable = np.flatnonzero([bool(view.curves) for view in views])
    if not has_parallax(rotations[usable]):
        return None
    placer = _Placer(views, rotations, groups, thicknesses, Links(views, rotations, marks or {}))
    tried = usable[choose_core(rotations[usable], groups[usable])]
    proved = placer.prove_core(tried)
    if proved is None:
        return None
    placement = _place_around(*proved, placer, usable, tried)

    # A small core has few lines. A view that they cannot confirm may belong to a better core.
    unconfirmed = np.intersect1d(placement.linked, tried)
    if len(unconfirmed) and len(proved[0]) == MIN_SURE_VIEWS:
        farthest = proved[0][stereo_angles(rotations)[unconfirmed[0], proved[0]].argmax()]
        other_core = placer.prove_core(tried[tried != farthest])
        if other_core is not None and _supports_all(views, *other_core):
            other = _place_around(*other_core, placer, usable, tried)
            if len(other.views) == len(placement.views) and not other.linked:
                return other
    return placement


def _supports_all(views: Sequence[LineView], core: np.ndarray, bundle: Bundle) -> bool:
    """Return whether each view of a core shows its lines, and is not placed by points alone."""
    lines = Polylines(bundle.lines)
    supports = [
        measure_support(views[index], lines, camera)
        for index, camera in zip(core, bundle.cameras, strict=True)
    ]
    return bool(min(supports) > MIN_CONFIRMING_FRACTION * np.median(supports))


def _place_around(
    core: np.ndarray, bundle: Bundle, placer: _Placer, usable: np.ndarray, tried: np.ndarray
) -> Placement:
    """Place the other `usable` views on the lines of a core, which is a part of those `tried`."""
    views = placer.views
    rotations = placer.rotations
    lines = Polylines(bundle.lines)
    others = np.setdiff1d(usable, core).tolist()
    fits = in_threads(lambda index: resect(views[index], lines, rotations[index]), others)
    resections = dict(zip(others, fits, strict=True))
    notes_of = np.arange(len(views))
    for one, other in combinations(np.setdiff1d(tried, core).tolist(), 2):
        as_given = resections[one], resections[other]
        exchanged = (
            resect(views[one], lines, rotations[notes_of[other]]),
            resect(views[other], lines, rotations[notes_of[one]]),
        )
        if all(map(_is_clearly_better, exchanged, as_given, strict=True)):
            resections[one], resections[other] = exchanged
            notes_of[[one, other]] = notes_of[[other, one]]

    cameras = dict(zip(core.tolist(), bundle.cameras, strict=True))
    for index, fit in resections.items():
        if fit.is_unique and placer.obeys_user(index, fit.camera, cameras, bundle.faces):
            cameras[index] = fit.camera
    linked = placer.link_remaining(cameras, bundle)
    for index in list(linked):
        usual_support = np.median([measure_support(views[n], lines, cameras[n]) for n in core])
        cameras[index] = linked[index]
        fitted = fit_camera(views[index], lines, linked[index], rotations[index], LINKED_ERROR_PX)
        if measure_support(views[index], lines, fitted) > MIN_CONFIRMING_FRACTION * usual_support:
            cameras[index] = fitted
            del linked[index]
    placed = np.array(sorted(cameras))
    in_order = np.array([cameras[index] for index in placed])
    return Placement(placed, notes_of[placed], in_order, bundle.faces, sorted(linked))


@dataclass(frozen=True)
class _Placer:
    """The arguments of `place_views`; a *core* is the indices of views that are posed together."""

    views: Sequence[LineView]
    rotations: np.ndarray
    groups: np.ndarray
    thicknesses: Sequence[float]
    links: Links

    def prove_core(self, tried: np.ndarray) -> tuple[np.ndarray, Bundle] | None:
        """Return those of some views that prove their places together, and their bundle."""
        core = tried
        bundle = self._pose(core)
        views, rotations, groups = self._select(core)
        trusted = np.delete(core, _find_suspects(views, bundle, rotations, groups))
        if len(trusted) < len(core) and has_parallax(self.rotations[trusted]):
            core = trusted
            bundle = self._pose(core)
        proofs = self._prove(core, bundle)

        anchors = None
        n_proved = np.count_nonzero(proofs > 1)
        if n_proved < min(len(tried), MIN_SURE_VIEWS):
            found = self.links.anchor(tried.tolist())
            if len(found) > n_proved and has_parallax(self.rotations[list(found)]):
                anchors = found
                core = np.array(list(anchors))
                bundle = self._pose(core, anchors)
                proofs = self._prove(core, bundle)

        while proofs.min() <= 1:
            core = np.delete(core, proofs.argmin())
            if not has_parallax(self.rotations[core]):
                return None
            bundle = self._pose(core, anchors)
            proofs = self._prove(core, bundle)
        return core, bundle

    def obeys_user(
        self, view: int, camera: np.ndarray, cameras: Mapping[int, np.ndarray], faces: Slab
    ) -> bool:
        """Return whether the camera of a view fits what the user has marked in it, if anything."""
        links = self.links.by_hand(view, cameras)
        fits = [fits_marks(marks, cameras[other], camera, faces) for other, marks in links]
        return any(fits) or not fits

    def link_remaining(
        self, cameras: dict[int, np.ndarray], bundle: Bundle
    ) -> dict[int, np.ndarray]:
        """Return the cameras of the further views that share points with the placed ones."""
        to_placed = stereo_angles(self.rotations)[list(cameras)].min(axis=0)
        linked: dict[int, np.ndarray] = {}
        for index in [n for n in np.argsort(to_placed).tolist() if n not in cameras]:
            placed = cameras | linked
            found = list(self.links.by_hand(index, placed)) or self.links.find(index, placed)
            links = [(marks, placed[other]) for other, marks in found]
            if not links:
                continue
            camera = fit_camera_to_marks(links, self.rotations[index], bundle.faces)
            if all(fits_marks(marks, first, camera, bundle.faces) for marks, first in links):
                linked[index] = camera
        return linked

    def _select(self, core: np.ndarray) -> tuple[list[LineView], np.ndarray, np.ndarray]:
        return [self.views[index] for index in core], self.rotations[core], self.groups[core]

    def _pose(self, core: np.ndarray, anchors: Mapping[int, np.ndarray] | None = None) -> Bundle:
        positions = None if anchors is None else np.array([anchors[index] for index in core])
        return pose_bundle(*self._select(core), self.thicknesses, positions)

    def _prove(self, core: np.ndarray, bundle: Bundle) -> np.ndarray:
        """Return for each view of a core a number that exceeds 1 if its place is proved."""
        views, rotations, groups = self._select(core)
        if not bundle.lines:
            return np.zeros(len(core))
        if len(core) > 2:
            proofs = prove_on_lines(views, bundle, rotations, groups)
        else:  # any two views give some lines
            distinction = measure_distinction(views, rotations, groups, self.thicknesses)
            proofs = np.full(2, distinction / MIN_DISTINCTION)

        cameras = dict(zip(core.tolist(), bundle.cameras, strict=True))
        for slot, (index, camera) in enumerate(cameras.items()):
            if not self.obeys_user(index, camera, cameras, bundle.faces):
                proofs[slot] -= proofs.max() + 1
        # Two views of another area would vouch for each other, so that only proved ones may.
        for slot in np.argsort(-proofs)[np.count_nonzero(proofs > 1) :]:
            witnesses = core[proofs > 1] if proofs.max() > 1 else core
            link = next(self.links.find(core[slot], witnesses.tolist()), None)
            if link and fits_marks(link[1], cameras[link[0]], bundle.cameras[slot], bundle.faces):
                proofs[slot] = np.inf
        return proofs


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
    lines = refit_without(pair.tolist(), views, bundle, groups)
    if lines is None:
        return False

    def measure_gain(order: np.ndarray) -> float:
        view, notes = order
        as_given = measure_support(views[view], lines, bundle.cameras[view])
        return resect(views[view], lines, rotations[notes]).support - as_given

    return sum(in_threads(measure_gain, [pair, pair[::-1]])) > 0


def _is_clearly_better(one: Resection, other: Resection) -> bool:
    return one.is_unique and one.support > MIN_EXCHANGE_FACTOR * other.support


def prove_on_lines(
    views: Sequence[LineView], bundle: Bundle, rotations: np.ndarray, groups: np.ndarray
) -> np.ndarray:
    """Return for each of three or more views a ratio that exceeds 1 if its place is proved.

    The lines are fitted and selected without the view, and then all its shifts are searched.
    """
    sample = bundle.lines[:: sum(map(len, bundle.lines)) // MAX_PROVING_POINTS + 1]

    def prove(index: int) -> float:
        lines = refit_without([index], views, bundle._replace(lines=sample), groups)
        if lines is None:
            return 0.0
        best = resect(views[index], lines, rotations[index])
        errors = project(best.camera - bundle.cameras[index], lines.points)
        if np.linalg.norm(errors, axis=1).mean() > RIVAL_DISTANCE_PX:
            return -1.0
        return best.support / (MIN_SUPPORT + RIVAL_FACTOR * best.rival_support)

    return np.array(in_threads(prove, range(len(views))))


def refit_without(
    left_out: Sequence[int], views: Sequence[LineView], bundle: Bundle, groups: np.ndarray
) -> Polylines | None:
    """Return the lines of a bundle that are certain without some views; None if there are none."""
    others = np.setdiff1d(np.arange(len(views)), left_out)
    posed = [views[index] for index in others], bundle.cameras[others], groups[others]
    kept = keep_certain(adjust_lines(bundle.lines, *posed), *posed, bundle.faces)
    return Polylines(kept) if kept else None


def fits_marks(marks: Marks, first: np.ndarray, other: np.ndarray, faces: Slab) -> bool:
    """Return whether the cameras of two views let their marks be points in the foil."""
    top, bottom = project(other, _cross_faces(marks, first, faces))
    errors = np.linalg.norm(marks.in_other - (top + bottom) / 2, axis=1)
    by_parallax = np.linalg.norm(bottom - top, axis=1) / 2
    return bool(np.median(errors - by_parallax) < MAX_MARK_ERROR_PX)


def fit_camera_to_marks(
    links: Sequence[tuple[Marks, np.ndarray]], rotation: np.ndarray, faces: Slab
) -> np.ndarray:
    """Return the camera of a view near its noted rotation, from marks with their first cameras."""
    points = np.vstack([_cross_faces(marks, first, faces).mean(axis=0) for marks, first in links])
    positions = np.vstack([marks.in_other for marks, _ in links])
    noted = unshifted_cameras(rotation)
    design = np.kron(np.eye(2), np.column_stack([points, np.ones(len(points))])) / MARK_SIGMA_PX
    residuals = (positions - project(noted, points)).T.ravel() / MARK_SIGMA_PX
    change = np.linalg.solve(design.T @ design + camera_precision(rotation), design.T @ residuals)
    return noted + change.reshape(2, 4)


def _cross_faces(marks: Marks, camera: np.ndarray, faces: Slab) -> np.ndarray:
    """Return the points (2, n, 3) at which the rays of the first view's marks cross both faces."""
    starts = back_project(camera, marks.in_first)
    beam = beam_directions(camera)
    return starts + faces.crossings(starts, beam)[..., None] * beam
