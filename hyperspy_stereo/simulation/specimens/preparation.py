"""A foil as it is prepared and mounted: tilted, thinned to a hole, with free faces and dirt.

Free faces and damage are approximations that make a reconstruction tolerant. They are no model to
measure against.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace

import numpy as np
from numpy.polynomial.polynomial import polyval2d
from numpy.typing import ArrayLike

from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.simulation.dislocation import Dislocation, StackingFault, simplified
from hyperspy_stereo.simulation.specimen import Boundary, Specimen

GLIDING_KINDS = ("line", "threading", "pile-up", "dipole", "tangle", "junction")
POINT_SPACING_NM = 2.0
STRAIGHTNESS_NM = 0.1  # points nearer than this to the chord of their neighbours are dropped
MIN_IMAGE_SLOPE = 0.1  # a line that grazes a face goes on straight
CONTINUATION_NM = 2000.0
DIRECTION_POINTS = 10  # over which the direction of a line at a face is taken


@dataclass(frozen=True, eq=False)
class Rim:
    """The edge of the hole, from which the foil grows as a wedge. Lengths are nm.

    Attributes
    ----------
    point, inwards : (2,) ndarray
        A point of the edge, and the unit vector from there into the foil.
    gradient : float
        Thickness that the wedge gains per distance from the edge.
    entrance_fraction : float
        Fraction of the thinning that is taken from the entrance face.
    waves : (n, 3) ndarray
        Amplitude, wavelength and phase of the sine waves by which the edge is ragged.
    """

    point: np.ndarray
    inwards: np.ndarray
    gradient: float
    entrance_fraction: float = 0.5
    waves: np.ndarray = field(default_factory=lambda: np.zeros((0, 3)))

    def distance(self, x: ArrayLike, y: ArrayLike) -> np.ndarray:
        """Return how far positions are from the edge; it is negative in the hole."""
        dx, dy = np.subtract(x, self.point[0]), np.subtract(y, self.point[1])
        distance = dx * self.inwards[0] + dy * self.inwards[1]
        along_edge = dy * self.inwards[0] - dx * self.inwards[1]
        for amplitude, wavelength, phase in self.waves:
            distance = distance + amplitude * np.sin(2 * np.pi * along_edge / wavelength + phase)
        return distance


@dataclass(frozen=True, eq=False)
class Inclusion:
    """A sphere in the crystal: a coherent precipitate, or a cavity. Lengths are nm."""

    centre: np.ndarray  # (3,)
    radius: float
    misfit: float = 0.0  # the strain within it, as the matrix constrains it
    emptiness: float = 0.0  # 1 for a cavity; 0 if it scatters like the matrix


@dataclass(frozen=True, eq=False)
class PreparedFoil:
    """A specimen with what an ideal, level foil lacks. Lengths are nm.

    Attributes
    ----------
    specimen : Specimen
        Its thickness is counted along the beam, from an entrance face that is at z = 0 in the
        middle of the field.
    slope : (2,) ndarray
        dz/dx and dz/dy of the entrance face.
    split_width : float
        Distance between the partials of each gliding line; 0 for compact cores.
    is_relaxed : bool
        Whether the faces are free of shear.
    cluster_spacing, cluster_radius : float
        Of the defect clusters that ion milling leaves under both faces; a radius of 0 for none.
    roughness : float
        Standard deviation of the height of the exit face.
    dirt : float
        Standard deviation of the absorption by the amorphous layer on each face, relative.
    seed : int
        From which clusters, roughness and dirt are drawn.
    rim : Rim, optional
        Where the foil ends.
    bend_along_band : (3, 3) ndarray
        Tilt of the lattice along the Kikuchi line, rad: a polynomial like `Specimen.bend`, which
        is the tilt across it.
    inclusions : tuple of Inclusion
        Precipitates and cavities.
    boundary : Boundary, optional
        The crystal of `specimen` ends here; the normal points out of it.
    second_grain : Specimen, optional
        The crystal beyond `boundary`, with the same size and faces.
    sag : float
        Depth of both faces at the middle of each side of the field, below that at its centre.
    """

    specimen: Specimen
    slope: np.ndarray = field(default_factory=lambda: np.zeros(2))
    split_width: float = 0.0
    is_relaxed: bool = False
    cluster_spacing: float = 20.0
    cluster_radius: float = 0.0
    roughness: float = 0.0
    dirt: float = 0.0
    seed: int = 0
    rim: Rim | None = None
    bend_along_band: np.ndarray = field(default_factory=lambda: np.zeros((3, 3)))
    inclusions: tuple[Inclusion, ...] = ()
    boundary: Boundary | None = None
    second_grain: Specimen | None = None
    sag: float = 0.0

    @property
    def grains(self) -> list[Specimen]:
        """The specimen, and the second grain if there is one."""
        return [self.specimen] if self.second_grain is None else [self.specimen, self.second_grain]

    def faces_at(self, x: ArrayLike, y: ArrayLike) -> tuple[np.ndarray, np.ndarray]:
        """Return z of the entrance face and of the exit face at positions that broadcast."""
        width, height = self.specimen.size
        top = self.slope[0] * np.subtract(x, width / 2) + self.slope[1] * np.subtract(y, height / 2)
        # The polynomial of the wedge means nothing far from the field.
        near_field = np.clip(x, -width / 2, 1.5 * width), np.clip(y, -height / 2, 1.5 * height)
        thickness = np.maximum(self.specimen.thickness_at(*near_field), 0)
        if self.sag:
            u, v = 2 * near_field[0] / width - 1, 2 * near_field[1] / height - 1
            top = top + self.sag * (u**2 + v**2)
        if self.rim is None:
            return top, top + thickness
        thinned = np.clip(self.rim.gradient * self.rim.distance(x, y), 0, thickness)
        top = top + self.rim.entrance_fraction * (thickness - thinned)
        return top, top + thinned

    def bending_at(self, x: ArrayLike, y: ArrayLike) -> np.ndarray:
        """Return what bending adds to the excitation error of g in 1/nm, and the tilt along the
        Kikuchi line in rad, (2, ...) for positions that broadcast."""
        width, height = self.specimen.size
        u, v = np.broadcast_arrays(2 * np.divide(x, width) - 1, 2 * np.divide(y, height) - 1)
        return np.array([self.specimen.deviation_at(x, y), polyval2d(u, v, self.bend_along_band)])

    def beyond_boundary(self) -> PreparedFoil:
        """Return the second grain as a foil of its own."""
        if self.boundary is None or self.second_grain is None:
            raise ValueError("This foil has one grain: give it a boundary and a second_grain.")
        return replace(
            self,
            specimen=self.second_grain,
            boundary=Boundary(self.boundary.point, -self.boundary.normal),
            second_grain=None,
            bend_along_band=np.zeros((3, 3)),
        )

    def contains(self, points: np.ndarray) -> np.ndarray:
        """Return which points (n, 3) lie between the faces."""
        top, bottom = self.faces_at(points[:, 0], points[:, 1])
        return (points[:, 2] > top) & (points[:, 2] < bottom)

    def is_in_grain(self, points: np.ndarray) -> np.ndarray:
        """Return which points (n, 3) lie between the faces, and not beyond the boundary."""
        if self.boundary is None:
            return self.contains(points)
        return self.contains(points) & ((points - self.boundary.point) @ self.boundary.normal < 0)

    def inner_parts(self, line: Dislocation, spacing: float) -> list[np.ndarray]:
        """Return the stretches (n, 3) of a line within the grain, as points `spacing` apart."""
        points = evenly(line.points, spacing)
        return [points[first:last] for first, last in _stretches(self.is_in_grain(points))]

    def cut(self, line: Dislocation, is_mirrored: bool = False) -> list[Dislocation]:
        """Replace what lies beyond the faces by straight ends, or by mirror images of the line."""
        points = evenly(line.points, POINT_SPACING_NM)
        inside = self.contains(points)
        if inside.all():
            return [line]
        parts = []
        for first, last in _stretches(inside):
            # With the first point beyond a face, so that no stretch is a single point.
            core = points[max(first - 1, 0) : last + 1]
            corners = [simplified(core, STRAIGHTNESS_NM)]
            if first > 0 or (line.extend and not line.closed):
                corners.insert(0, self._continued(core, is_mirrored and first > 0))
            if last < len(points) or (line.extend and not line.closed):
                corners.append(self._continued(core[::-1], is_mirrored and last < len(points)))
            parts.append(Dislocation(np.vstack(corners), line.burgers, extend=False))
        return parts

    def sources_of_strain(self) -> tuple[list[Dislocation], list[StackingFault]]:
        """Return the lines as the electrons meet them, with partials and images, and all faults."""
        lines, faults = [], list(self.specimen.faults)
        for line, kind in zip(self.specimen.dislocations, self.specimen.kinds, strict=True):
            parts = [line]
            if self.split_width and kind in GLIDING_KINDS:
                parts, fault = split_into_partials(line, self.split_width)
                faults.append(fault)
            if self.is_relaxed:
                parts = [piece for part in parts for piece in self.cut(part, is_mirrored=True)]
            lines += parts
        return lines, faults

    def _continued(self, points: np.ndarray, is_mirrored: bool) -> np.ndarray:
        """Return the far end of the straight line that continues a line before its first point."""
        inwards = points[min(len(points) - 1, DIRECTION_POINTS)] - points[0]
        inwards /= np.linalg.norm(inwards) + 1e-12
        normal = np.append(-self.slope, 1) / np.hypot(1, np.hypot(*self.slope))
        if is_mirrored and abs(inwards @ normal) > MIN_IMAGE_SLOPE:
            outwards = inwards - 2 * (inwards @ normal) * normal
        else:
            outwards = (points[0] - points[1]) / np.linalg.norm(points[0] - points[1])
        end = points[0] + CONTINUATION_NM * outwards
        if is_mirrored and self._enters_field(points[0], end):
            # In a wedge the image would run into the thicker foil, and show there like a line.
            is_below = points[0, 2] > np.mean(self.faces_at(*points[0, :2]))
            return points[0] + CONTINUATION_NM * (normal if is_below else -normal)
        return end

    def _enters_field(self, start: np.ndarray, end: np.ndarray) -> bool:
        """Return whether a straight path from beyond a face gets into the foil within the field."""
        path = evenly(np.array([start, end]), POINT_SPACING_NM)[DIRECTION_POINTS:]
        is_in_field = ((path[:, :2] > 0) & (path[:, :2] < self.specimen.size)).all(axis=1)
        return bool(self.contains(path[is_in_field]).any())


def _stretches(chosen: np.ndarray) -> np.ndarray:
    """Return the first index of each run of True, and the one after its last, (n, 2)."""
    return np.flatnonzero(np.diff(chosen, prepend=False, append=False)).reshape(-1, 2)


def split_into_partials(
    line: Dislocation, width: float | np.ndarray
) -> tuple[list[Dislocation], StackingFault]:
    """Return two Shockley partials and their fault; `width` is in nm, or one for each point."""
    middle = line.points
    chords = np.diff(middle, axis=0)
    chords /= np.linalg.norm(chords, axis=1, keepdims=True)
    tangent = np.vstack([chords[:1], (chords[1:] + chords[:-1]) / 2, chords[-1:]])
    normal = np.linalg.svd(np.vstack([tangent, 100 * line.burgers]), full_matrices=False)[2][-1]
    normal *= np.sign(normal[np.abs(normal).argmax()])  # libraries differ in the sign
    half_width = 0.5 * np.reshape(width, (-1, 1)) * np.cross(normal, tangent)
    edge_part = np.cross(normal, line.burgers) / (2 * np.sqrt(3))
    trailing = Dislocation(middle - half_width, line.burgers / 2 - edge_part, line.extend)
    leading = Dislocation(middle + half_width, line.burgers / 2 + edge_part, line.extend)
    fault = StackingFault(middle - half_width, middle + half_width, trailing.burgers)
    return [trailing, leading], fault
