"""The order of the moves: from the merged lines of the scans to one closed network."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import cached_property

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.joint_fit.joint.arms import LOOSE, Arm
from hyperspy_stereo.engines.joint_fit.joint.evidence import Evidence, weigh_vectors
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.joint.workers import on_workers
from hyperspy_stereo.engines.joint_fit.moves.ends import choose_relaxation
from hyperspy_stereo.engines.joint_fit.moves.face_search import impose_thickness, search_face
from hyperspy_stereo.engines.joint_fit.moves.geometry import fit_geometry
from hyperspy_stereo.engines.joint_fit.moves.shift_search import search_shifts
from hyperspy_stereo.engines.joint_fit.moves.splitting import choose_split_width
from hyperspy_stereo.engines.joint_fit.seeking.seeker import Seeker
from hyperspy_stereo.engines.joint_fit.topology.linking import relink
from hyperspy_stereo.engines.joint_fit.topology.zipping import zip_arms

ENTRANCE, EXIT = 0, 1
NO_FACE = np.zeros(2, bool)
# An arm keeps its evidence if the scans confirm this fraction of its contrast, if no point has
# moved further than the first distance, and if no other arm has changed within the second.
MIN_KEPT_SUPPORT = 0.6
MAX_KEPT_MOVE_NM, NEIGHBOUR_NM = 4.0, 12.0
# In scans, a doubtful arm keeps it too if its coordinates have hardly changed in the mean, and a
# fraction of the points may have a new neighbour.
SETTLED_NM, MAX_DISTURBED_FRACTION = 0.5, 0.25


def name_vectors(state: JointState, evidence: Sequence[Evidence]) -> JointState:
    """Return a state in which each arm has the gliding vector that suits it best by itself."""
    gliding, arms = state.vectors.gliding, []
    for arm, table in zip(state.arms, evidence, strict=True):
        log_odds = table.log_odds(np.ones(len(arm.points)))
        arms.append(replace(arm, vector=int(gliding[log_odds[gliding].argmax()])))
    return state.with_arms(arms)


class JointSearch:
    """Improves a `state` stage by stage.

    `has_face` (2,) says which faces their texture has shown, and `thickness` is a measured one, nm.
    """

    spares_settled_arms = True  # see `SETTLED_NM`

    def __init__(
        self, state: JointState, has_face: np.ndarray = NO_FACE, thickness: float | None = None
    ) -> None:
        self.state, self._has_face, self._thickness = state, has_face, thickness
        self._weighed: list[tuple[Arm, Evidence]] = []

    @property
    def stages(self) -> list[Callable[[], None]]:
        """The stages of a search in their order."""
        return [
            *(self.place_foil, self.fit_imaging),
            *(self.redraw_lines, self.choose_topology, self.settle_foil),
            *2 * (self.seek_lines, self.choose_topology),
            *(self.redraw_lines, self.fit_imaging),
            *2 * (self.seek_lines, self.choose_topology),
        ]

    def place_foil(self) -> None:
        """Find the exit face and the shifts of the scans, and a first vector for each line."""
        state = search_face(search_shifts(self.state), EXIT, self._has_face[EXIT])
        state = self._with_thickness(state)
        evidence = on_workers(state, weigh_vectors, range(len(state.arms)))
        self.state = fit_geometry(search_shifts(choose_relaxation(name_vectors(state, evidence))))

    def fit_imaging(self) -> None:
        """Fit bending and settings of each scan together with the geometry."""
        if self.state.split_width:  # lines that were fitted with whole cores hide some of it
            self.state = choose_split_width(self.state)
        self.state = fit_geometry(self.state, with_imaging=True)
        self._weighed = []

    def settle_foil(self) -> None:
        """Find what only good lines show: relaxation, partials, and the entrance face."""
        state = choose_split_width(choose_relaxation(self.state))
        if not self._has_face[ENTRANCE] and self._thickness is None:
            state = search_face(state, ENTRANCE)
        self.state = fit_geometry(self._with_thickness(state), with_imaging=True)
        self._weighed = []

    def redraw_lines(self) -> None:
        """Try all lines at other depths."""
        self.state = self.state.with_arms(self._seeker.redraw(self.state))

    def seek_lines(self) -> None:
        """Look for the lines that are missing."""
        self.state = self.state.with_arms(self._seeker.seek(self.state))

    def choose_topology(self) -> None:
        """Choose cuts, links, junctions and vectors, and let the geometry follow."""
        self.state = self.state.with_arms(zip_arms(self.state.arms))
        self.state = fit_geometry(self.state.with_arms(relink(self.state, self.weigh_arms())))

    def weigh_arms(self) -> list[Evidence]:
        """Return the evidence of each arm; it is simulated anew where something has changed."""
        arms = self.state.arms
        by_kind = defaultdict(list)
        for each in self._weighed:
            by_kind[each[0].vector, len(each[0].points)].append(each)
        known = [_recall(arm, by_kind[arm.vector, len(arm.points)]) for arm in arms]
        changed = [arm.points for arm, each in zip(arms, known, strict=True) if each is None]
        tree = cKDTree(np.vstack([np.zeros((0, 3)), *changed]))
        for number, (arm, earlier) in enumerate(zip(arms, known, strict=True)):
            if earlier is not None and not self._still_holds(arm, *earlier, tree):
                known[number] = None

        pending = [number for number, earlier in enumerate(known) if earlier is None]
        pending.sort(key=lambda number: -arms[number].length)  # so that all threads end together
        new = dict(zip(pending, on_workers(self.state, weigh_vectors, pending), strict=True))
        self._weighed = [earlier or (arms[n], new[n]) for n, earlier in enumerate(known)]
        return [evidence for _, evidence in self._weighed]

    def _with_thickness(self, state: JointState) -> JointState:
        if self._thickness is None:
            return state
        return impose_thickness(state, self._thickness, self._is_face_unsure)

    @property
    def _is_face_unsure(self) -> np.ndarray:
        """Which faces (2,) yield to a measured thickness; the contrast of scans holds the exit."""
        return np.array([True, False])

    def _still_holds(self, arm: Arm, earlier: Arm, evidence: Evidence, changed: cKDTree) -> bool:
        """Return whether the evidence of an arm holds, given the points of arms that are new."""
        is_disturbed = changed.query(arm.points)[0] < NEIGHBOUR_NM
        is_sure = LOOSE not in arm.ends and evidence.support(arm.vector) > MIN_KEPT_SUPPORT
        if not self.spares_settled_arms:
            return is_sure and not is_disturbed.any()
        has_settled = np.abs(earlier.points - arm.points).mean() < SETTLED_NM
        return bool((is_sure or has_settled) and is_disturbed.mean() < MAX_DISTURBED_FRACTION)

    @cached_property
    def _seeker(self) -> Seeker:
        """Made when it is first needed, as its templates keep the imaging of that moment."""
        return Seeker(self.state)


def _recall(arm: Arm, alike: Sequence[tuple[Arm, Evidence]]) -> tuple[Arm, Evidence] | None:
    """Return that one of some weighed arms with the same vector and size which an arm was."""
    near = (each for each in alike if np.abs(each[0].points - arm.points).max() < MAX_KEPT_MOVE_NM)
    return next(near, None)
