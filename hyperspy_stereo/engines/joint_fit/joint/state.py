"""What the joint fit minimises: minus the logarithm of the posterior of lines, foil and poses.

    objective = sum over the scans of (misfit / correlated positions + priors of imaging and pose)
                + sum of the priors of the lines + prior of the faces

Model and misfit are those of `refinement`. Every line is simulated in every scan, also where its
g.b is 0.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import NamedTuple

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.joint_fit.joint.arms import (
    FINE_STEP_NM,
    SPACING_NM,
    Arm,
    even_stations,
    interpolate,
)
from hyperspy_stereo.engines.joint_fit.joint.faces import Faces
from hyperspy_stereo.engines.joint_fit.joint.placed_scan import PlacedScan
from hyperspy_stereo.engines.joint_fit.joint.vector_set import VectorSet
from hyperspy_stereo.engines.joint_fit.joint.windows import ScanWindow
from hyperspy_stereo.engines.refinement.misfit import Fit, Window
from hyperspy_stereo.engines.refinement.objective import imaging_cost
from hyperspy_stereo.engines.refinement.rays import Rays
from hyperspy_stereo.runtime.threads import in_threads

WINDOW_NM = 16.0  # around a line, within which it has most of its contrast
BEND_RAD = 0.08  # from one step to the next
BEND_EXPONENT = 1.5
OFF_PLANE_RAD = 0.12  # of a step from its glide plane
OFF_PLANE_EXPONENT = 0.5
PLANE_STEPS = 7  # over which a line keeps one plane


class Simulation:
    """The `fit` of some arms to one scan."""

    def __init__(self, scan: PlacedScan, arms: Sequence[Arm]) -> None:
        self._curves = [scan.curve(arm) for arm in arms]
        self.fit = Fit(scan.measurement, scan.model, self._curves, mixes_rows=True)

    def window(self, rays: Rays, opened: Sequence[int]) -> Window:
        """Return the window of some rays, in which the arms with some numbers can be replaced."""
        return Window(self.fit, rays, [self._curves[number] for number in opened])


@dataclass(frozen=True, eq=False)
class JointState:
    """All unknowns, in the frame of the first scan. It is simulated when first asked."""

    scans: Sequence[PlacedScan]
    faces: Faces
    vectors: VectorSet
    arms: Sequence[Arm]
    split_width: float = 0.0  # nm between the partials of a dissociated line
    is_relaxed: bool = False  # whether lines have mirror images in the faces

    def with_arms(self, arms: Sequence[Arm]) -> JointState:
        """Return the state with other lines."""
        return self if list(arms) == list(self.arms) else replace(self, arms=arms)

    def with_faces(self, faces: Faces) -> JointState:
        """Return the state with other faces, which each scan sees under its pose."""
        return replace(self, faces=faces, scans=[scan.with_faces(faces) for scan in self.scans])

    @property
    def reflections(self) -> np.ndarray:
        """Indices (S, 3) of the g of each scan."""
        return np.array([scan.vectors.orientation.g for scan in self.scans])

    @property
    def correlated_positions(self) -> float:
        """How many positions of a scan count as one measurement."""
        return self.scans[0].measurement.correlated_positions

    @cached_property
    def simulations(self) -> list[Simulation]:
        """The simulation of each scan, next to its measurement."""
        return in_threads(lambda scan: Simulation(scan, self.arms), self.scans)

    @cached_property
    def shape_priors(self) -> list[ShapePrior]:
        """The prior of each arm."""
        return [self.prior_of(arm) for arm in self.arms]

    @cached_property
    def objective(self) -> float:
        """See the module's docstring."""
        total = sum(each.fit.misfit for each in self.simulations) / self.correlated_positions
        for scan in self.scans:
            departure, precision = scan.rotation_prior
            total += imaging_cost(scan.model) + departure @ precision @ departure / 2
        total += sum(prior.cost for prior in self.shape_priors)
        return float(total + np.sum(self.faces.precision * self.faces.departures**2) / 2)

    def prior_of(self, arm: Arm) -> ShapePrior:
        """Return the prior of the course of any arm."""
        return shape_prior(arm.points, self.vectors.glide_normals(arm.vector))

    def count_fitting_scans(self, points: np.ndarray) -> np.ndarray:
        """Return in how many scans the contrast at each of some points (n, 3) is fitted."""
        return np.sum([scan.is_fitted(points) for scan in self.scans], axis=0)

    def contains(self, points: np.ndarray) -> np.ndarray:
        """Return which points (n, 3) are in the field of any scan, and between the faces."""
        is_within = np.max([scan.margin(points) for scan in self.scans], axis=0) > 0
        is_beyond_face = self.faces.clearance(points) < 0
        if is_beyond_face.any():  # the faces mean nothing where no contrast is fitted
            is_within &= ~is_beyond_face | (self.count_fitting_scans(points) == 0)
        return is_within

    def windows(
        self, points: np.ndarray, opened: Sequence[int] = (), radius: float = WINDOW_NM
    ) -> list[ScanWindow]:
        """Return the windows around a polyline in the scans that contain any of it.

        The arms with the numbers `opened` can be replaced in them. The `radius` is in nm.
        """
        stations = even_stations(points, FINE_STEP_NM)
        fine = interpolate(points, stations)
        windows = []
        for number, scan in enumerate(self.scans):
            is_inside = scan.is_fitted(fine)
            if not is_inside.any():
                continue
            inside = scan.pose.backward(fine[is_inside])
            rays, nearest = Rays.around(inside, scan.model.views, radius)
            distances = np.abs(stations[is_inside][nearest, None] - np.arange(len(points)))
            pooling = np.maximum(1 - distances, 0, dtype=np.float32)
            window = self.simulations[number].window(rays, opened)
            windows.append(ScanWindow(number, scan, window, pooling))
        return windows

    def side_by_side[Item, Result](
        self, function: Callable[[JointState, Item], Result], items: Iterable[Item]
    ) -> list[Result]:
        """Apply a function to this state and each item, in threads.

        All are tried against the same state, so that no result depends on the number of threads.
        """
        _ = self.simulations, self.shape_priors  # before the threads ask for them
        return in_threads(lambda item: function(self, item), items)


# What is known of the course of a line: it is straight but for kinks, and keeps to glide planes.
# Both are Student's distributions, which least squares fit by reweighting.


class ShapePrior(NamedTuple):
    """Minus the logarithm of the prior of m points, and the quadratic form that touches it."""

    cost: float
    precision: np.ndarray  # (3 m, 3 m)


def shape_prior(points: np.ndarray, glide_normals: np.ndarray) -> ShapePrior:
    """Return the prior of points (m, 3) that are `SPACING_NM` apart."""
    identity = np.eye(len(points))
    to_bends = np.diff(identity, 2, axis=0) / (BEND_RAD * SPACING_NM)
    bends = np.square(to_bends @ points).sum(axis=1) / 2
    cost = BEND_EXPONENT * np.log1p(bends).sum()
    precision = np.kron(to_bends.T * (BEND_EXPONENT / (1 + bends)) @ to_bends, np.eye(3))
    if len(glide_normals):
        normals = nearest_planes(points, glide_normals) / (OFF_PLANE_RAD * SPACING_NM)
        to_climbs = np.diff(identity, axis=0)[:, :, None] * normals[:, None]
        to_climbs = to_climbs.reshape(len(normals), -1)
        climbs = np.square(to_climbs @ points.ravel()) / 2
        cost += OFF_PLANE_EXPONENT * np.log1p(climbs).sum()
        precision += to_climbs.T * (OFF_PLANE_EXPONENT / (1 + climbs)) @ to_climbs
    return ShapePrior(float(cost), precision)


def nearest_planes(points: np.ndarray, glide_normals: np.ndarray) -> np.ndarray:
    """Return for each step of a line the normal (m - 1, 3) of the plane that it follows best."""
    climbs = np.abs(np.diff(points, axis=0) @ glide_normals.T)
    return glide_normals[ndimage.uniform_filter1d(climbs, PLANE_STEPS, axis=0).argmin(axis=1)]
