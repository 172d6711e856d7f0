"""Where the points of a line appear in each view, as their depth changes."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.geometry.views import projection_matrices

# mrad across the Kikuchi line between views that still show the same: a third of the width of a
# usual rocking curve.
SAME_ROW = 2.0


@dataclass(frozen=True)
class Projection:
    """Geometry of views, and the frame in which lines are fitted."""

    # {"tiltless", "tilt"}: Of the views.
    geometry: str
    # (float, float): A point of the tilt axis, px.
    centre: tuple[float, float]
    # (float, float): Incidence of the view in which x and y of the lines are given, mrad.
    reference: tuple[float, float]
    # Direction of the Kikuchi line in the image, degrees.
    parallax_azimuth: float


@dataclass(frozen=True, eq=False)
class Reprojection:
    """How points of the reference view and their depth appear in V views."""

    # (V, 2, 2): Of x, y in the reference view.
    plane: np.ndarray
    # (V, 2): px per px of depth.
    parallax: np.ndarray
    # (V, 2): px.
    offset: np.ndarray
    # (V,): Incidence across the Kikuchi line relative to the reference, mrad.
    across: np.ndarray
    # (2,): Unit vector along the parallax axis (the Kikuchi line) in the image.
    direction: np.ndarray
    # Angle from `direction` to where the Kikuchi line really is, rad.
    azimuth_error: float = 0.0

    @property
    def per_depth(self) -> float:
        """Disparity between the outermost views per depth."""
        return float(np.ptp(self.parallax @ self.direction))

    @cached_property
    def rows(self) -> np.ndarray:
        """(V,) number of the row along the Kikuchi line in which each view lies."""
        order = np.argsort(self.across, kind="stable")
        steps = np.diff(self.across[order], prepend=self.across[order[0]])
        rows = np.empty(len(order), int)
        rows[order] = np.cumsum(steps > SAME_ROW)
        along = self.parallax @ self.direction
        widest = max(np.ptp(along[rows == row]) for row in range(rows.max() + 1))
        return rows if widest > 0.5 * np.ptp(along) else np.zeros_like(rows)

    @cached_property
    def arms(self) -> np.ndarray:
        """(V,) parallax relative to the mean of the view's row, px per px of depth."""
        along = self.parallax @ self.direction
        return along - (np.bincount(self.rows, along) / np.bincount(self.rows))[self.rows]

    @cached_property
    def lever(self) -> np.ndarray:
        """(V,) `arms` over their norm."""
        return self.arms / np.linalg.norm(self.arms)

    @cached_property
    def row_incidence(self) -> np.ndarray:
        """(R,) incidence of each row across the Kikuchi line, mrad."""
        return np.bincount(self.rows, self.across) / np.bincount(self.rows)

    def drift(self, angle: float) -> np.ndarray:
        """(V,) mrad of views across a Kikuchi line that is off by `angle` rad, less the row's."""
        return 1000 * angle * self.arms


def reprojection(incidence: np.ndarray, frame: Projection) -> Reprojection:
    """Geometry of views of some incidences (V, 2), mrad, relative to a reference view."""
    reference = np.array([frame.reference], dtype=np.float64)
    base, base_shift = projection_matrices(reference, frame.geometry, frame.centre)
    matrices, shifts = projection_matrices(incidence, frame.geometry, frame.centre)
    plane = matrices[:, :, :2] @ np.linalg.inv(base[0, :, :2])
    turn = np.deg2rad(frame.parallax_azimuth)
    return Reprojection(
        plane=plane,
        parallax=matrices[:, :, 2] - plane @ base[0, :, 2],
        offset=shifts - plane @ base_shift[0],
        across=(np.asarray(incidence) - reference) @ np.array([-np.sin(turn), np.cos(turn)]),
        direction=np.array([np.cos(turn), np.sin(turn)]),
    )


def in_reference_view(points: np.ndarray, frame: Projection) -> np.ndarray:
    """x, y in the view that lines were traced in, and z, of points (n, 3) in space; px."""
    matrix, shift = projection_matrices([frame.reference], frame.geometry, frame.centre)
    return np.column_stack([points @ matrix[0].T + shift[0], points[:, 2]])


def in_space(points: np.ndarray, frame: Projection) -> np.ndarray:
    """The inverse of :func:`in_reference_view`."""
    matrix, shift = projection_matrices([frame.reference], frame.geometry, frame.centre)
    xy = points[:, :2] - points[:, 2:] * matrix[0, :, 2] - shift[0]
    return np.column_stack([xy @ np.linalg.inv(matrix[0, :, :2]).T, points[:, 2]])


def near_another(lines: list[np.ndarray], reach: float) -> list[np.ndarray]:
    """Points of lines (n, 2) with a point of another line within reach, px."""
    if not lines:
        return []
    lengths = [len(line) for line in lines]
    number = np.repeat(np.arange(len(lines)), lengths)
    pairs = cKDTree(np.concatenate(lines)).query_pairs(reach, output_type="ndarray")
    near = np.zeros(len(number), bool)
    near[pairs[number[pairs[:, 0]] != number[pairs[:, 1]]]] = True
    return np.split(near, np.cumsum(lengths)[:-1])
