"""The plane that contains a line and its Burgers vector, and whether the line can glide in it.

Seen along b, every such plane is a straight line, and a screw is a point. So a plane has one
unknown angle, which is known the better, the further a line extends across b.
"""

from __future__ import annotations

from dataclasses import dataclass
from itertools import product
from typing import TYPE_CHECKING, NamedTuple

import numpy as np
from scipy.linalg import null_space

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.indices import is_positive
from hyperspy_stereo.crystal.structure import PRESETS
from hyperspy_stereo.crystallography.metallurgy.dislocations import Dislocation
from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.lines.series.record import fitted_pixel_size
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

IN_PLANE, OUT_OF_PLANE, UNKNOWN = "in plane", "out of plane", "unknown"
MAX_GLIDE_DEG = 10.0  # a line that is further from every glide plane has left them
# By how much the angle must be below or above that limit; errors mostly enlarge it.
INSIDE_SIGMAS, OUTSIDE_SIGMAS = 0.5, 2.0
RIVAL_SIGMAS = 2.0  # by which a second plane must fit worse than one that is named
MAX_ERROR_DEG = 20.0  # of a plane whose error is worth stating
LATERAL_SIGMA_PX = 0.25
DEPTH_FRACTION = 0.5  # of sigma that changes along a line; the rest moves it as a whole
CORRELATION_PX = 20.0  # of line that share one error
ORIENTATION_SIGMA_DEG = 1.0  # of the crystal, which also turns b against the line
N_SAMPLES = 48
SIMPLE_PLANES = tuple(hkl for hkl in product((-1, 0, 1), repeat=3) if any(hkl) and is_positive(hkl))
# The preset whose slip a cubic crystal is taken to have, by the sorted direction of most vectors.
CUBIC_PRESETS = {(0, 1, 1): "ni", (0.5, 0.5, 1): "ni", (1, 1, 1): "fe"}
MAX_CUBIC_STRAIN = 0.03  # of the cell of a simulation


@dataclass(frozen=True, eq=False)
class Course:
    """The second moments (3, 3) of a line across its vector, and those of its errors."""

    burgers: np.ndarray
    moments: np.ndarray
    error_moments: np.ndarray
    direction: np.ndarray  # unit vector along the line, of either sense

    @classmethod
    def of(
        cls,
        network: LineSet,
        dislocation: Dislocation,
        frame: CrystalFrame,
        max_length: float = np.inf,
    ) -> Course:
        """Measure a dislocation whose vector is known, or its beginning."""
        points, pixel_size = network.points[dislocation.points], fitted_pixel_size(network)
        along = arc_length(points)
        length = min(along[-1], max_length)
        stations = np.linspace(0, length, N_SAMPLES)
        moments = np.cov([np.interp(stations, along, axis) for axis in points.T])
        burgers = dislocation.uvw @ frame.cell
        burgers /= np.linalg.norm(burgers)
        across = np.eye(3) - np.outer(burgers, burgers)

        depth_sigma = DEPTH_FRACTION * np.median(network.sigma[dislocation.points])
        variances = (LATERAL_SIGMA_PX * pixel_size) ** 2 + np.array([0, 0, depth_sigma**2])
        variances /= max(length / (CORRELATION_PX * pixel_size), 1.0)
        variances += np.radians(ORIENTATION_SIGMA_DEG) ** 2 * np.trace(moments)
        direction = np.linalg.eigh(moments)[1][:, -1]
        return cls(burgers, across @ moments @ across, np.diag(variances), direction)

    @property
    def normal(self) -> np.ndarray:
        """The unit normal of the plane through b that fits best."""
        basis = null_space(self.burgers[None])
        return basis @ np.linalg.eigh(basis.T @ self.moments @ basis)[1][:, 0]

    def angle_from(self, normal: np.ndarray) -> float:
        """Return the rms angle about b by which the line departs from a plane, in degrees."""
        return self._as_angle(normal @ self.moments @ normal)

    def error_from(self, normal: np.ndarray) -> float:
        """Return one sigma of that angle."""
        return self._as_angle(normal @ self.error_moments @ normal)

    def _as_angle(self, variance: float) -> float:
        extent = np.trace(self.moments)
        if variance >= extent or extent <= 0:
            return 90.0
        return float(np.degrees(np.arcsin(np.sqrt(max(variance, 0) / extent))))


class Glide(NamedTuple):
    """The `verdict` on a dislocation, its `plane` (hkl) if one can be named, and degrees."""

    verdict: str = UNKNOWN
    plane: tuple[int, ...] | None = None
    plane_error: float = np.nan
    off_plane: float = np.nan  # from the nearest glide plane


def judge_glide(network: LineSet, dislocation: Dislocation, frame: CrystalFrame) -> Glide:
    """Return in which plane a dislocation lies."""
    if np.isnan(dislocation.uvw).any() or not dislocation.uvw.any():
        return Glide()
    course = Course.of(network, dislocation, frame)
    error = course.error_from(course.normal)
    if error > MAX_ERROR_DEG:
        return Glide()
    gliding = _angles_from(course, frame, frame.glide_planes(dislocation.uvw))
    off_plane = min(gliding.values(), default=np.nan)
    if off_plane + INSIDE_SIGMAS * error < MAX_GLIDE_DEG:
        return Glide(IN_PLANE, _name_plane(gliding, error), error, off_plane)
    if off_plane - OUTSIDE_SIGMAS * error < MAX_GLIDE_DEG:
        return Glide(UNKNOWN, None, error, off_plane)
    # A lock lies in a simple plane in which it cannot glide.
    plane = _name_plane(_angles_from(course, frame, SIMPLE_PLANES), error)
    return Glide(OUT_OF_PLANE if frame.slip_planes else UNKNOWN, plane, error, off_plane)


def plane_normal(frame: CrystalFrame, hkl: tuple[int, ...] | np.ndarray) -> np.ndarray:
    """Return the unit normal of a plane in the frame of a network."""
    normal = np.linalg.solve(frame.cell, np.asarray(hkl, float))
    return normal / np.linalg.norm(normal)


def frame_with_planes(network: LineSet, method: str) -> CrystalFrame:
    """Return the crystal of lines with vectors, or say that a `method` needs them."""
    frame = network.crystal_frame
    if frame is None and network.series is not None:
        raise ValueError(
            f"{method}() needs the orientation of the crystal, and no image of this series has a "
            "known g. Give the reflections to reconstruct_series(), or use line_table()."
        )
    if network.burgers is None or frame is None:
        raise ValueError(
            f"{method}() needs Burgers vectors, and these lines have none. They come from "
            "reconstruct_series() or s.refine()."
        )
    return assume_planes(frame, network.burgers)


def assume_planes(frame: CrystalFrame, burgers: np.ndarray) -> CrystalFrame:
    """Take a cubic crystal without slip planes as f.c.c. or b.c.c., by its vectors (N, 3)."""
    if frame.slip_planes:
        return frame
    sizes = np.sort(np.abs(burgers), axis=1)
    sizes = sizes[sizes[:, 2] > 0]
    is_cubic = np.linalg.cond(frame.cell) < 1 + 2 * MAX_CUBIC_STRAIN
    if len(sizes) == 0 or not is_cubic:
        return frame
    directions, counts = np.unique((sizes / sizes[:, 2:]).round(3), axis=0, return_counts=True)
    preset = CUBIC_PRESETS.get(tuple(directions[counts.argmax()]))
    return frame if preset is None else frame.with_slip_of(PRESETS[preset])


def warn_of_unknown_planes(frame: CrystalFrame) -> None:
    """Warn the caller of a table if its crystal has no slip planes."""
    if not frame.slip_planes:
        report_doubt(
            "The glide planes of this crystal are not known, so that no line is judged to glide, "
            "and no junction is named by its planes. Files of simulations have glide planes only "
            "if they are f.c.c. or b.c.c.; for a crystal of your own, give them to BurgersFamily.",
            CalibrationWarning,
        )


def _angles_from(
    course: Course, frame: CrystalFrame, planes: tuple[tuple[int, ...], ...]
) -> dict[tuple[int, ...], float]:
    """Return the angles from those of some planes that contain the vector."""
    normals = np.reshape(planes, (-1, 3)) @ np.linalg.inv(frame.cell).T
    normals /= np.linalg.norm(normals, axis=1, keepdims=True)
    containing = np.flatnonzero(np.abs(normals @ course.burgers) <= 1e-3)
    return {planes[index]: course.angle_from(normals[index]) for index in containing}


def _name_plane(angles: dict[tuple[int, ...], float], error: float) -> tuple[int, ...] | None:
    best, second, *_ = *sorted(angles.values()), np.inf, np.inf
    if best + INSIDE_SIGMAS * error < MAX_GLIDE_DEG and second - best > RIVAL_SIGMAS * error:
        return min(angles, key=angles.__getitem__)
    return None
