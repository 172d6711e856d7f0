"""One recording of the joint fit, a scan or an image: its views, its model, and its pose."""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import cached_property

import numpy as np
from scipy.spatial.transform import Rotation

from hyperspy_stereo.engines.joint_fit.joint.arms import Arm
from hyperspy_stereo.engines.joint_fit.joint.faces import Faces
from hyperspy_stereo.engines.joint_fit.joint.vector_set import VectorSet
from hyperspy_stereo.engines.joint_fit.registration import Pose
from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
from hyperspy_stereo.engines.multiview.result.line_map import LineMap
from hyperspy_stereo.engines.refinement.curves import Curve
from hyperspy_stereo.engines.refinement.misfit import Measurement
from hyperspy_stereo.engines.refinement.model import Model
from hyperspy_stereo.runtime.solvers import invert_symmetric

# Finer than for one scan: lines far from the exit face, which are faint, need it.
DIRECTION_STEP_RAD = 1.2e-3
MARGIN_NM = 3.0  # of the field, in which no line shows
MAX_HIDDEN = 0.5  # probability of another core at a pixel that still tells of a line
N_GRID = 7  # positions along each side of a scan, at which it takes over the common faces
# Errors of the rotation between two scans. Their patterns give the tilt well, but its direction
# only as well as the scan rotation is known.
TILT_SIGMA_DEG, TWIST_SIGMA_DEG, SCAN_ROTATION_SIGMA_DEG = 0.25, 0.4, 1.0


@dataclass(frozen=True, eq=False)
class PlacedScan:
    """A scan of a series; lengths are in nm, and depths are those of its views.

    Attributes
    ----------
    measurement : Measurement
        Views along its Kikuchi band.
    model : Model
        Model of their contrast.
    vectors : VectorSet
        Burgers vectors in the frame of this scan.
    cores : ScanCores or None
        Volume of the light field's U-Net; a plain image has none.
    pose : Pose
        Movement from the frame of this scan to the common frame.
    indexed_rotation : (3, 3) ndarray
        Rotation of that pose, as the Kikuchi patterns or the operator's notes give it.
    tilt_sigma : float
        Error of that rotation about each axis, degrees.
    line_map : LineMap or None
        What the detector of lines sees in a plain image.
    """

    measurement: Measurement
    model: Model
    vectors: VectorSet
    cores: ScanCores | None
    pose: Pose
    indexed_rotation: np.ndarray
    tilt_sigma: float = TILT_SIGMA_DEG
    line_map: LineMap | None = None

    @property
    def beam(self) -> np.ndarray:
        """Direction of the beam in the common frame."""
        return self.pose.rotation[:, 2]

    @property
    def bragg_angle(self) -> float:
        """Bragg angle of the reflection that was set up, rad."""
        g_length = np.linalg.norm(self.vectors.orientation.g_vector())
        return float(self.model.row.wavelength * g_length / 2)

    @cached_property
    def orders(self) -> np.ndarray:
        """g.b (K,) of each vector, for the first reflection of the row."""
        return np.rint(self.vectors.vectors @ self.model.row.g).astype(int)

    @cached_property
    def grid(self) -> np.ndarray:
        """Points (n, 3) at depth 0 that cover the field, in the frame of this scan."""
        x, y = np.meshgrid(*np.linspace(0, self.model.views.size, N_GRID).T)
        return np.column_stack([x.ravel(), y.ravel(), np.zeros(x.size)])

    @cached_property
    def grid_to_terms(self) -> np.ndarray:
        """Matrix (K, n) from depths on the `grid` to the coefficients of a face of its foil."""
        return np.linalg.pinv(self.model.foil.basis(self.grid))

    @property
    def rotation_prior(self) -> tuple[np.ndarray, np.ndarray]:
        """The rotation vector from the indexed rotation to that of the pose, and its precision."""
        departure = Rotation.from_matrix(self.pose.rotation @ self.indexed_rotation.T).as_rotvec()
        beam = self.indexed_rotation[:, 2]
        of_rotation = SCAN_ROTATION_SIGMA_DEG * (beam - (0, 0, 1))
        modes = np.radians([*self.tilt_sigma * np.eye(3), TWIST_SIGMA_DEG * beam, of_rotation])
        return departure, invert_symmetric(modes.T @ modes)

    def with_faces(self, faces: Faces) -> PlacedScan:
        """Return the scan with the common faces in its model."""
        points = faces.intersect(self.pose.forward(self.grid), self.beam)
        top, bottom = self.pose.backward(points)[..., 2] @ self.grid_to_terms.T
        return replace(self, model=self.model.with_foil(top=top, bottom=bottom))

    def curve(self, arm: Arm) -> Curve:
        """Return an arm as the model of this scan takes it."""
        return self.vectors.curve(self.pose.backward(arm.path), arm.vector, arm.split)

    def margin(self, points: np.ndarray) -> np.ndarray:
        """Return how far points (n, 3) of the common frame are within the field."""
        return self.model.foil.distance_to_border(self.pose.backward(points))

    def visibility(self, points: np.ndarray, tangents: np.ndarray) -> np.ndarray:
        """Return the U-Net's probability of a core along lines; NaN outside, or behind another."""
        in_scan = self.pose.backward(points), tangents @ self.pose.rotation
        is_within = self.margin(points) > MARGIN_NM
        if self.cores is not None:
            presence, hidden, _ = self.cores.read_along(*in_scan)
            return np.where(is_within & (hidden < MAX_HIDDEN), presence, np.nan)
        if self.line_map is not None:
            return np.where(is_within, self.line_map.presence_at(in_scan[0]), np.nan)
        return np.full(len(points), np.nan)

    def core_and_other_matter(self, xy: np.ndarray) -> np.ndarray:
        """Return the probabilities (2, n) of a line at positions (n, 2), and of something else."""
        if self.cores is not None:
            return self.cores.core_and_other_matter(xy)
        probabilities = np.zeros((2, len(xy)))
        if self.line_map is not None:
            probabilities[0] = self.line_map.presence_at(xy)
        return probabilities

    def is_fitted(self, points: np.ndarray) -> np.ndarray:
        """Return which points (n, 3) lie under positions whose contrast is fitted."""
        views = self.model.views
        x, y = np.rint(self.pose.backward(points)[:, :2] / views.step).astype(int).T
        pixels = np.ravel_multi_index((y, x), views.shape, mode="clip")
        return (self.margin(points) > -views.step) & views.coverage[pixels].any(axis=1)
