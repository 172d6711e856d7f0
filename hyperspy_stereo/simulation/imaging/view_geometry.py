"""Where features of a specimen appear in simulated views."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import combinations

import numpy as np
from numpy.polynomial.polynomial import polyval2d, polyvander2d
from numpy.typing import ArrayLike

from hyperspy_stereo.geometry.views import project, slopes
from hyperspy_stereo.simulation.beam import TwoBeam
from hyperspy_stereo.simulation.checks import require
from hyperspy_stereo.simulation.dislocation import Dislocation, StackingFault
from hyperspy_stereo.simulation.imaging.detectors import Samples
from hyperspy_stereo.simulation.imaging.microscope import Microscope
from hyperspy_stereo.simulation.specimen import Boundary, Specimen
from hyperspy_stereo.simulation.specimens.paths import pieces_inside


@dataclass(frozen=True, eq=False)
class ViewGeometry:
    """A set of views of one specimen: incidences, and how depth shifts their images."""

    # (V, 2): mrad, in the frame of the images; for tilted views the angles of tilt.
    incidence: np.ndarray
    # "tiltless" or "tilt".
    geometry: str
    # Depth from the entrance face of the plane of zero disparity, nm.
    zero_depth: float
    # (int, int): Rows and columns of the images.
    shape: tuple[int, int]
    # nm.
    pixel_size: float
    # (V, 2): Displacement of each view in nm that depends on neither position nor depth.
    shift: np.ndarray
    # (V, H, 2) and (V, W, 2): How far, in nm, the probe is beyond the even grid at each row and
    # column (drift, flyback); what lies there appears displaced as far back.
    rows: np.ndarray
    columns: np.ndarray

    @classmethod
    def even(
        cls,
        incidence: ArrayLike,
        geometry: str,
        zero_depth: float,
        shape: tuple[int, int],
        pixel_size: float,
        shift: ArrayLike | None = None,
    ) -> ViewGeometry:
        """Return the geometry of views without distortion of the scan."""
        theta = np.atleast_2d(np.asarray(incidence, float))
        still = np.zeros_like(theta) if shift is None else np.asarray(shift, float)
        rows, columns = (np.zeros((len(theta), n, 2)) for n in shape)
        return cls(theta, geometry, float(zero_depth), shape, pixel_size, still, rows, columns)

    @property
    def n_views(self) -> int:
        """Number of views."""
        return len(self.incidence)

    @property
    def centre(self) -> np.ndarray:
        """Middle of the images, where the axis of a tilted specimen lies, nm."""
        return (np.array(self.shape[::-1]) - 1) / 2 * self.pixel_size

    @property
    def rays(self) -> np.ndarray:
        """(V, 2) slopes of the rays in the frame of the specimen."""
        return slopes(self.incidence)

    def project(self, points: ArrayLike) -> np.ndarray:
        """Where points appear in each view."""
        placed = project(points, self.incidence, self.geometry, self.centre)
        placed = (placed + self.shift[:, None]) / self.pixel_size
        if not (self.rows.any() or self.columns.any()):
            return placed
        for view, rows, columns in zip(placed, self.rows, self.columns, strict=True):
            actual = view.copy()
            # the probe's offset is that of the pixel at which a point appears
            for _ in range(3):
                offset = [
                    np.interp(actual[:, 1], np.arange(len(rows)), rows[:, axis])
                    + np.interp(actual[:, 0], np.arange(len(columns)), columns[:, axis])
                    for axis in range(2)
                ]
                actual = view - np.stack(offset, axis=1) / self.pixel_size
            view[:] = actual
        return placed

    def entry(self, view: int, depth: float) -> tuple[np.ndarray, np.ndarray]:
        """Where the ray of each pixel of a view is at one depth."""
        x, y = (np.arange(n) * self.pixel_size for n in self.shape[::-1])
        rows, columns = self.rows[view], self.columns[view]
        x_at = x[None, :] + rows[:, None, 0] + columns[None, :, 0] - self.shift[view, 0]
        y_at = y[:, None] + rows[:, None, 1] + columns[None, :, 1] - self.shift[view, 1]
        if self.geometry == "tilt":
            tilt = self.incidence[view] / 1000.0
            x_at = self.centre[0] + (x_at - self.centre[0]) / np.cos(tilt[0])
        slope = self.rays[view]
        below = depth - self.zero_depth
        return x_at + slope[0] * below, y_at + slope[1] * below

    def disparity(self, points: ArrayLike) -> np.ndarray:
        """Disparity of points between the two views farthest apart, along the axis between them."""

        def baseline(pair: tuple[int, int]) -> np.ndarray:
            return self.incidence[pair[0]] - self.incidence[pair[1]]

        pairs = combinations(range(self.n_views), 2)
        first, last = max(pairs, key=lambda pair: np.round(np.linalg.norm(baseline(pair)), 6))
        axis = baseline((first, last))
        placed = self.project(points)
        return (placed[last] - placed[first]) @ (axis / np.linalg.norm(axis))


def tiltless_geometry(
    specimen: Specimen, detectors: Sequence[Samples], shape: tuple[int, int], microscope: Microscope
) -> ViewGeometry:
    """Geometry of the views of detectors: centroids, plane of zero disparity, aberration."""
    incidence = np.array([d.centroid for d in detectors])
    focus = microscope.focus_in(specimen.thickness)
    aberration = microscope.spherical_aberration * 1e6
    shift = np.zeros_like(incidence)
    for view, detector in enumerate(detectors):
        rays = np.tan(detector.incidence / 1000.0)
        size = (rays**2).sum(axis=1, keepdims=True)
        shift[view] = -aberration * (detector.weights @ (size * rays))
    slope = np.tan(incidence / 1000.0)
    centred = slope - slope.mean(axis=0)
    spread = float((centred**2).sum())
    nearer = float((centred * (shift - shift.mean(axis=0))).sum()) / spread if spread > 0 else 0.0
    rest = shift - slope * nearer
    return ViewGeometry.even(
        incidence, "tiltless", focus + nearer, shape, microscope.pixel_size, rest
    )


def kikuchi_azimuth(specimen: Specimen) -> float:
    """Direction of the Kikuchi line in the specimen frame, degrees in (-90, 90]."""
    gx, gy = specimen.beam.g[:2]
    if np.hypot(gx, gy) < 1e-9 * np.linalg.norm(specimen.beam.g):
        raise ValueError(
            f"g = {specimen.beam.g.tolist()} runs along the beam, so that it has no Kikuchi line "
            "in the disc: give a g with x or y, or the azimuth of the parallax yourself."
        )
    angle = float(np.rad2deg(np.arctan2(gx, -gy))) % 180.0
    return angle - 180.0 if angle > 90.0 + 1e-9 else angle


def rotated_specimen(specimen: Specimen, azimuth: float) -> Specimen:
    """Rotate a specimen about the middle of its field, so that a direction becomes +x."""
    require(np.isfinite(azimuth), "azimuth", "a finite number of degrees", azimuth)
    if abs(azimuth) < 1e-9:
        return specimen
    c, s = np.cos(np.deg2rad(azimuth)), np.sin(np.deg2rad(azimuth))
    rotation = np.array([[c, s, 0.0], [-s, c, 0.0], [0.0, 0.0, 1.0]])
    # width and height swap as the field rotates with the specimen
    width, height = specimen.size
    longer = (width**2 - height**2) * c**2
    size = float(np.sqrt(height**2 + longer)), float(np.sqrt(width**2 - longer))
    before, after = (np.array([*sides, 0.0]) / 2 for sides in (specimen.size, size))

    def moved(points):
        return (np.asarray(points, float) - before) @ rotation.T + after

    beam = specimen.beam
    return replace(
        specimen,
        size=size,
        orientation=None if specimen.orientation is None else rotation @ specimen.orientation,
        beam=TwoBeam(rotation @ beam.g, beam.s, beam.xi_g, beam.xi_g_abs, beam.xi_0_abs),
        dislocations=tuple(
            Dislocation(moved(line.points), rotation @ line.burgers, line.extend)
            for line in specimen.dislocations
        ),
        faults=tuple(
            StackingFault(moved(f.edge_a), moved(f.edge_b), rotation @ f.displacement)
            for f in specimen.faults
        ),
        boundaries=tuple(
            Boundary(moved(plane.point), rotation @ plane.normal) for plane in specimen.boundaries
        ),
        spots=tuple(
            replace(spot, centre=moved([*spot.centre, 0.0])[:2], azimuth=spot.azimuth - azimuth)
            for spot in specimen.spots
        ),
        wedge=_rotated_polynomial(specimen.wedge, specimen.size, size, rotation[:2, :2]),
        bend=_rotated_polynomial(specimen.bend, specimen.size, size, rotation[:2, :2]),
    )


def _rotated_polynomial(coefficients, size, new_size, rotation) -> np.ndarray:
    """Coefficients of the polynomial as seen from the rotated frame."""
    coefficients = np.asarray(coefficients, float)
    if not coefficients.any():
        return coefficients
    u, v = (grid.ravel() for grid in np.meshgrid(*[np.linspace(-1, 1, 9)] * 2, indexing="ij"))
    half, new_half = np.asarray(size, float) / 2, np.asarray(new_size, float) / 2
    x, y = (np.column_stack([u, v]) * new_half @ rotation / half).T
    values = polyval2d(x, y, coefficients)
    basis = polyvander2d(u, v, [2, 2])
    return np.linalg.lstsq(basis, values, rcond=None)[0].reshape(3, 3)


def lines_in_foil(
    specimen: Specimen, step: float, margin: tuple[float, float] = (0.0, 0.0)
) -> tuple[list[np.ndarray], list[int]]:
    """Pieces of the lines inside the foil, in steps of at most `step` nm, and the line of each."""
    require(step > 0, "step", "a distance above 0 nm", step)
    sides, foil = np.asarray(specimen.size), specimen.thickness

    def room(path: np.ndarray) -> np.ndarray:
        """Distance to the nearest limit of the foil and the field, nm; negative outside."""
        x, y, z = path.T
        faces = np.minimum(z, specimen.thickness_at(x, y) - z)
        # `margin` (x, y) nm beyond the field still counts as inside.
        borders = np.minimum(path[:, :2], sides - path[:, :2]) + margin
        return np.minimum(faces, borders.min(axis=1))

    lines, owners = [], []
    for number, line in enumerate(specimen.dislocations):
        points = line.points
        if line.extend and not line.closed:  # on to beyond the field and the faces
            far = np.hypot(*sides) + sum(margin) + 2 * foil
            middle = np.array([*sides, foil]) / 2
            ends = []
            for end, before in ((points[0], points[1]), (points[-1], points[-2])):
                way = (end - before) / np.linalg.norm(end - before)
                ends.append(end + way * (far + np.linalg.norm(end - middle)))
            points = np.concatenate([[ends[0]], points, [ends[1]]])
        length = np.linalg.norm(np.diff(points, axis=0), axis=1)
        parts = np.maximum(np.ceil(length / step - 1e-9), 1)
        corners = np.concatenate([[0], np.cumsum(parts)])
        fine = np.arange(corners[-1] + 1)
        path = np.column_stack([np.interp(fine, corners, column) for column in points.T])
        for piece, _, _ in pieces_inside(path, room, 0.0):
            # an end on a face may be there twice
            steps = np.linalg.norm(np.diff(piece, axis=0), axis=1)
            lines.append(piece[np.concatenate([[True], steps > 1e-9])])
            owners.append(number)
    return lines, owners
