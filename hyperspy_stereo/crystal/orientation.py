"""How a crystal lies in the foil: zone axis towards the source, g in the image, tilt."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from fractions import Fraction
from functools import cached_property
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.indices import direction_label, plane_label
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.crystal.structure import crystal as look_up

if TYPE_CHECKING:
    from pathlib import Path

    from orix.crystal_map import Phase
    from orix.quaternion import Orientation

    from hyperspy_stereo.simulation.beam import TwoBeam


# two-beam foils are tilted some degrees off the zone axis, hardly ever more than this
LARGEST_ANGLE_OFF_ZONE = 10.0


@dataclass(frozen=True)
class FoilOrientation:
    """Orientation of a crystal in the specimen frame (x right, y down, z along the beam).

    Parameters
    ----------
    crystal : Crystal, str, Path or orix Phase
        Crystal, or what `crystal.crystal` accepts, such as the name of a preset.
    zone_axis : (u, v, w) or (U, V, T, W)
        Direction that points up to the electron source, along -z.
    g : (h, k, l) or (h, k, i, l)
        Reflection; nearly perpendicular to the zone axis.
    azimuth : float, default 0.0
        Direction in degrees of g in the image, projected along the beam: 0 is to the
        right (+x), 90 down (+y).
    tilt : (float, float), default (0.0, 0.0)
        Small rotation of the specimen after that, in degrees: right-handed about image x, then
        about image y.
    frame : {"scan", "views"}, optional
        Whether `azimuth` and `tilt` are those in a scan as it was recorded, or in its views, which
        are rotated until the Kikuchi band is horizontal. If it is not stated, it is the frame in
        which g lies across the band; if both do, the scan for ``refine()`` and else the views.

    Raises
    ------
    ValueError
        If the indices are invalid, g is more than 10 degrees off the plane perpendicular to the
        zone axis, or an angle is not finite.

    Notes
    -----
    Crystal Cartesian frame and indices are those of orix (x along a, z along c*). The excitation
    error does not follow from the tilt here: `two_beam` takes it as a number, as an operator sets
    it.

    Examples
    --------
    >>> foil = FoilOrientation("TiAl", zone_axis=(1, 1, 0), g=(0, 0, 2))
    >>> foil.g_vector().round(3) + 0.0, foil.burgers((0.5, 0.5, 0)).round(3) + 0.0
    (array([4.914, 0.   , 0.   ]), array([ 0.   ,  0.   , -0.283]))
    """

    crystal: Crystal
    zone_axis: tuple[Fraction, Fraction, Fraction]
    g: tuple[int, int, int]
    azimuth: float = 0.0
    tilt: tuple[float, float] = (0.0, 0.0)
    frame: str | None = None

    def __init__(
        self,
        crystal: str | Path | Phase | Crystal,
        zone_axis: Sequence[float | Fraction],
        g: Sequence[int],
        azimuth: float = 0.0,
        tilt: Sequence[float] = (0.0, 0.0),
        *,
        frame: str | None = None,
    ) -> None:
        if frame not in (None, "scan", "views"):
            raise ValueError(f'frame must be "scan", "views" or None; got {frame!r}.')
        object.__setattr__(self, "frame", frame)
        material = look_up(crystal)
        object.__setattr__(self, "crystal", material)
        object.__setattr__(self, "zone_axis", material.direction_indices(zone_axis))
        object.__setattr__(self, "g", material.plane_indices(g))
        object.__setattr__(self, "azimuth", float(azimuth))
        object.__setattr__(self, "tilt", tuple(float(angle) for angle in tilt))
        if len(self.tilt) != 2 or not np.isfinite([self.azimuth, *self.tilt]).all():
            raise ValueError(
                "azimuth must be an angle and tilt two angles in degrees; got "
                f"{self.azimuth} and {self.tilt}."
            )
        up, vector = self._zone_and_g()
        off = np.degrees(np.arcsin(np.clip(abs(up @ vector) / np.linalg.norm(vector), 0, 1)))
        if off > LARGEST_ANGLE_OFF_ZONE:
            four = material.hexagonal
            raise ValueError(
                f"g = {plane_label(self.g, four)} is {90 - off:.1f} degrees from the zone axis "
                f"{direction_label(self.zone_axis, four)}, not nearly 90: choose a g with "
                "h u + k v + l w = 0."
            )

    @cached_property
    def matrix(self) -> np.ndarray:
        """Rotation (3, 3) that takes vectors of the crystal's Cartesian frame to the specimen."""
        up, g = self._zone_and_g()
        along = g - (g @ up) * up
        along /= np.linalg.norm(along)
        in_crystal = np.array([along, np.cross(up, along), up])
        c, s = _cos_sin(self.azimuth)
        in_specimen = np.array([[c, s, 0], [s, -c, 0], [0, 0, -1]])
        (cx, sx), (cy, sy) = (_cos_sin(angle) for angle in self.tilt)
        about_x = np.array([[1, 0, 0], [0, cx, -sx], [0, sx, cx]])
        about_y = np.array([[cy, 0, sy], [0, 1, 0], [-sy, 0, cy]])
        matrix = about_y @ about_x @ in_specimen.T @ in_crystal
        matrix.flags.writeable = False
        return matrix

    @property
    def orientation(self) -> Orientation:
        """The same as an orix ``Orientation`` (specimen to crystal) with the crystal's symmetry."""
        from orix.quaternion import Orientation

        return Orientation.from_matrix(
            self.matrix.T[None], symmetry=self.crystal.phase.point_group.proper_subgroup
        )

    def direction(self, uvw: Sequence[float | Fraction]) -> np.ndarray:
        """Unit vector (3,) of a direction uvw (or UVTW) in the specimen frame."""
        vector = self.burgers(uvw)
        return vector / np.linalg.norm(vector)

    def burgers(self, uvw: Sequence[float | Fraction]) -> np.ndarray:
        """Burgers vector (3,) in nm in the specimen frame from uvw or UVTW, such as (1/2, 1/2, 0).

        Raises ValueError as `Crystal.direction_indices` does.
        """
        components = np.array(self.crystal.direction_indices(uvw), dtype=float)
        return self.matrix @ (components @ self.crystal.direct)

    def plane_normal(self, hkl: Sequence[int]) -> np.ndarray:
        """Unit normal (3,) of a plane hkl (or hkil) in the specimen frame."""
        vector = self.g_vector(hkl)
        return vector / np.linalg.norm(vector)

    def g_vector(self, hkl: Sequence[int] | None = None) -> np.ndarray:
        """Reciprocal lattice vector (3,) in 1/nm in the specimen frame; that of g by default."""
        indices = self.g if hkl is None else self.crystal.plane_indices(hkl)
        return self.matrix @ (np.array(indices, dtype=float) @ self.crystal.reciprocal)

    def two_beam(self, s: float, voltage: float = 200.0, absorption: bool = True) -> TwoBeam:
        """Two-beam condition of this foil; its g is in the specimen frame, z component included.

        Parameters
        ----------
        s : float
            Excitation error in 1/nm at zero incidence.
        voltage : float, default 200.0
            Accelerating voltage in kV.
        absorption : bool, default True
            Whether electrons are lost by thermal diffuse scattering.

        Raises
        ------
        ValueError
            If the reflection is forbidden; the message names some that are not.

        Examples
        --------
        >>> round(FoilOrientation("TiAl", (1, 1, 0), (0, 0, 2)).two_beam(s=0.01).xi_g, 1)
        64.8
        """
        from hyperspy_stereo.crystal.extinction import extinction_parameters
        from hyperspy_stereo.simulation.beam import TwoBeam

        lengths = extinction_parameters(self.crystal, self.g, voltage)
        if not absorption:
            return TwoBeam(self.g_vector(), s, lengths.xi_g)
        return TwoBeam(self.g_vector(), s, lengths.xi_g, lengths.xi_g_abs, lengths.xi_0_abs)

    def __repr__(self) -> str:
        zone_axis = ", ".join(f"{float(index):g}" for index in self.zone_axis)
        text = f"{self.crystal.name!r}, zone_axis=({zone_axis}), g={self.g}"
        text += f", azimuth={self.azimuth:.1f}"
        if max(map(abs, self.tilt)) >= 0.05:
            text += f", tilt=({self.tilt[0]:.1f}, {self.tilt[1]:.1f})"
        if self.frame is not None:
            text += f", frame={self.frame!r}"
        return f"FoilOrientation({text})"

    def _zone_and_g(self) -> tuple[np.ndarray, np.ndarray]:
        up = np.array(self.zone_axis, dtype=float) @ self.crystal.direct
        return up / np.linalg.norm(up), np.array(self.g, dtype=float) @ self.crystal.reciprocal


def rotated_foil(
    foil: FoilOrientation, rotation: np.ndarray, frame: str | None = None
) -> FoilOrientation:
    """Return the orientation after a rotation (3, 3), by default in the same frame."""
    from scipy.spatial.transform import Rotation

    upright = FoilOrientation(foil.crystal, foil.zone_axis, foil.g)
    whole = Rotation.from_matrix(rotation @ foil.matrix @ upright.matrix.T)
    azimuth, *tilt = whole.as_euler("zxy", degrees=True)
    frame = frame or foil.frame
    return FoilOrientation(foil.crystal, foil.zone_axis, foil.g, azimuth % 360, tilt, frame=frame)


def _cos_sin(degrees: float) -> tuple[float, float]:
    return float(np.cos(np.radians(degrees))), float(np.sin(np.radians(degrees)))
