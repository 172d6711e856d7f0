"""The order of the moves for images: from traced lines in an empty foil to one network."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cached_property

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.engines.joint_fit.joint.arms import LOOSE, Arm, with_fine_steps
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.joint_search import JointSearch, name_vectors
from hyperspy_stereo.engines.joint_fit.moves.ends import choose_relaxation, settle_ends
from hyperspy_stereo.engines.joint_fit.moves.face_search import enclose_points
from hyperspy_stereo.engines.joint_fit.moves.geometry import fit_courses, fit_geometry
from hyperspy_stereo.engines.joint_fit.moves.imaging_search import search_imaging, with_fitted_gains
from hyperspy_stereo.engines.joint_fit.moves.indexing_choice import choose_indexing
from hyperspy_stereo.engines.joint_fit.moves.shift_search import search_shifts
from hyperspy_stereo.engines.joint_fit.moves.splitting import choose_split_width
from hyperspy_stereo.engines.joint_fit.seeking.image_seeker import ImageSeeker
from hyperspy_stereo.engines.joint_fit.seeking.vector_trials import KnownCourse

SAME_COURSE_NM = np.array([7.0, 7.0, 18.0])  # along x, y and z, from a traced line to its arm
MIN_NEW_FRACTION = 0.2  # of a traced line that is tried again
MIN_WITNESSES, END_POINTS = 3, 4  # images that show a point, and the points of an end
MIN_PRESENCE = 0.55  # mean probability of a line, in the images that should show a point


class ImageSearch(JointSearch):
    """The joint search, with the stages that find what the notes of images leave open.

    Parameters
    ----------
    state : JointState
        An empty foil.
    courses : sequence of (m, 3) ndarray
        Lines of the geometry, nm.
    has_face : (2,) bool ndarray
        Which faces of the state are measured; the others lie far beyond all lines.
    rivals : sequence of sequences of FoilOrientation
        The orientations of the images under each other indexing that the notes allow.
    thickness : float, optional
        A measured thickness along the first beam, nm.
    """

    spares_settled_arms = False

    def __init__(
        self,
        state: JointState,
        courses: Sequence[np.ndarray],
        has_face: np.ndarray,
        rivals: Sequence[Sequence[FoilOrientation]] = (),
        thickness: float | None = None,
    ) -> None:
        super().__init__(state, has_face, thickness)
        self._courses, self._rivals = courses, rivals

    @property
    def stages(self) -> list[Callable[[], None]]:
        has_foil = self._has_face.all() and self._thickness is None
        enclosing = [] if has_foil else [self.enclose_lines]
        return [
            *(self.sketch_lines, self.seek_lines, self.find_imaging),
            *(self.redraw_lines, self.seek_lines, *enclosing, self.choose_topology),
            *(self.find_imaging, self.choose_indexing, self.settle_cores),
            *(self.redraw_lines, self.seek_lines, self.choose_indexing, self.choose_topology),
        ]

    def sketch_lines(self) -> None:
        """Find a first imaging under all traced lines, and leave the foil empty."""
        sketch = self.state.with_arms(self._seeker.sketch(self.state, self._courses))
        self.state = search_imaging(sketch).with_arms([])
        self._seeker.renew_templates(self.state)

    def seek_lines(self) -> None:
        """Look for the lines that are missing, also along the traced ones."""
        seeds = [KnownCourse(course) for course in _away_from(self._courses, self.state.arms)]
        self._take_arms(self._seeker.seek(self.state, seeds))

    def redraw_lines(self) -> None:
        """Try all lines at other depths, and with other vectors."""
        self._take_arms(self._seeker.redraw(self.state))

    def find_imaging(self) -> None:
        """Search the deviation and the blur of each image, and let the geometry follow."""
        state = self.state if self._has_face.any() else search_shifts(self.state)
        self.state = fit_geometry(search_imaging(state), with_imaging=True)
        self._weighed = []
        self._seeker.renew_templates(self.state)

    def enclose_lines(self) -> None:
        """Move the faces to where the lines that the images show end."""
        state = enclose_points(self.state, *_seen_points(self.state), ~self._has_face)
        state = self._with_thickness(state)
        state = state.with_arms(settle_ends(state, state.arms))
        self.state = fit_geometry(with_fitted_gains(state))

    def settle_cores(self) -> None:
        """Find whether the faces relax the lines, and the distance of their partials."""
        self.state = choose_split_width(choose_relaxation(self.state))

    def choose_indexing(self) -> None:
        """Take the indexing that suits the lines' courses best; a new one needs new vectors."""
        chosen = choose_indexing(self.state, self._rivals)
        if chosen is not self.state:
            self.state, self._weighed = chosen, []
            self.state = name_vectors(chosen, self.weigh_arms())

    @property
    def _is_face_unsure(self) -> np.ndarray:
        return ~self._has_face | self._has_face.all()

    def _take_arms(self, arms: Sequence[Arm]) -> None:
        # Poses and faces stay: they would follow lines with a wrong sign, and keep them so.
        self.state = fit_courses(self.state.with_arms(arms))

    @cached_property
    def _seeker(self) -> ImageSeeker:
        return ImageSeeker(self.state)


def _away_from(courses: Sequence[np.ndarray], arms: Sequence[Arm]) -> list[np.ndarray]:
    """Return the courses of which a part is on none of some arms."""
    points = np.vstack([np.zeros((0, 3)), *(arm.points for arm in with_fine_steps(arms))])
    tree = cKDTree(points / SAME_COURSE_NM)
    return [
        course
        for course in courses
        if np.mean(tree.query(course / SAME_COURSE_NM)[0] > 1) > MIN_NEW_FRACTION
    ]


def _seen_points(state: JointState) -> tuple[np.ndarray, np.ndarray]:
    """Return the points (n, 3) of the arms that the detector sees, and their ends in the fields."""
    points, ends = [np.zeros((0, 3))], [np.zeros((0, 3))]
    min_images = min(MIN_WITNESSES, len(state.scans) - 1)
    for arm in with_fine_steps(state.arms):
        showing = [scan for scan in state.scans if scan.orders[arm.vector] != 0]
        presence = np.reshape(
            [scan.visibility(arm.points, arm.tangents) for scan in showing], (-1, len(arm.points))
        )
        n_images = np.isfinite(presence).sum(axis=0)
        is_seen = (n_images >= min_images) & (np.nansum(presence, axis=0) > MIN_PRESENCE * n_images)
        points.append(arm.points[is_seen])
        for side in np.flatnonzero(np.equal(arm.ends, LOOSE)):
            if is_seen[:: 1 - 2 * side][:END_POINTS].any():
                ends.append(arm.points[[-side]])
    return np.vstack(points), np.vstack(ends)
