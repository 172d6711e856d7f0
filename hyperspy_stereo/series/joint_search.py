"""The order of the moves: from the merged lines of the scans to one closed network."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import cached_property

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.series.joint.arms import LOOSE, Arm
from hyperspy_stereo.series.joint.evidence import Evidence, weigh_vectors
from hyperspy_stereo.series.joint.state import JointState
from hyperspy_stereo.series.moves.ends import choose_relaxation
from hyperspy_stereo.series.moves.face_search import search_face
from hyperspy_stereo.series.moves.geometry import fit_geometry
from hyperspy_stereo.series.moves.shift_search import search_shifts
from hyperspy_stereo.series.moves.splitting import choose_split_width
from hyperspy_stereo.series.seeking.seeker import Seeker
from hyperspy_stereo.series.topology.linking import relink
from hyperspy_stereo.series.topology.zipping import zip_arms

ENTRANCE, EXIT = 0, 1
# An arm keeps its evidence if the scans confirm this fraction of its contrast, if no point has
# moved further than the first distance, and if no other arm has changed within the second.
MIN_KEPT_SUPPORT = 0.6
MAX_KEPT_MOVE_NM, NEIGHBOUR_NM = 4.0, 12.0


def name_vectors(state: JointState, evidence: Sequence[Evidence]) -> JointState:
    """Return a state in which each arm has the gliding vector that suits it best by itself."""
    gliding, arms = state.vectors.gliding, []
    for arm, table in zip(state.arms, evidence, strict=True):
        log_odds = table.log_odds(np.ones(len(arm.points)))
        arms.append(replace(arm, vector=int(gliding[log_odds[gliding].argmax()])))
    return state.with_arms(arms)


class JointSearch:
    """Improves a `state` stage by stage."""

    def __init__(self, state: JointState) -> None:
        self.state = state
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
        state = search_face(search_shifts(self.state), EXIT)
        evidence = state.side_by_side(weigh_vectors, range(len(state.arms)))
        self.state = fit_geometry(search_shifts(choose_relaxation(name_vectors(state, evidence))))

    def fit_imaging(self) -> None:
        """Fit bending and settings of each scan together with the geometry."""
        if self.state.split_width:  # lines that were fitted with whole cores hide some of it
            self.state = choose_split_width(self.state)
        self.state = fit_geometry(self.state, with_imaging=True)
        self._weighed = []

    def settle_foil(self) -> None:
        """Find what only good lines show: the distance of the partials, and the entrance face."""
        state = search_face(choose_split_width(self.state), ENTRANCE)
        self.state = fit_geometry(state, with_imaging=True)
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
        known = [self._recall(arm) for arm in arms]
        changed = [arm.points for arm, each in zip(arms, known, strict=True) if each is None]
        tree = cKDTree(np.vstack([np.zeros((0, 3)), *changed]))

        def weigh(state: JointState, number: int) -> tuple[Arm, Evidence]:
            arm, earlier = arms[number], known[number]
            is_calm = LOOSE not in arm.ends and tree.query(arm.points)[0].min() > NEIGHBOUR_NM
            if (
                earlier is not None
                and is_calm
                and earlier[1].support(arm.vector) > MIN_KEPT_SUPPORT
            ):
                return earlier
            return arm, weigh_vectors(state, number)

        self._weighed = self.state.side_by_side(weigh, range(len(arms)))
        return [evidence for _, evidence in self._weighed]

    def _recall(self, arm: Arm) -> tuple[Arm, Evidence] | None:
        for earlier, evidence in self._weighed:
            is_alike = earlier.vector == arm.vector and earlier.points.shape == arm.points.shape
            if is_alike and np.abs(earlier.points - arm.points).max() < MAX_KEPT_MOVE_NM:
                return earlier, evidence
        return None

    @cached_property
    def _seeker(self) -> Seeker:
        """Made when it is first needed, as its templates keep the imaging of that moment."""
        return Seeker(self.state)
