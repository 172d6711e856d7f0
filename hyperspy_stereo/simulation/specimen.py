"""A specimen: everything the electrons meet in one field of view."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

import numpy as np
from numpy.polynomial.polynomial import polyval2d
from numpy.typing import ArrayLike

from hyperspy_stereo.simulation.beam import TwoBeam
from hyperspy_stereo.simulation.checks import check_type, finite, number, poissons_ratio, require
from hyperspy_stereo.simulation.dislocation import Dislocation, StackingFault


@dataclass(frozen=True, eq=False)
class Boundary:
    """A plane between two grains or lamellae.

    Parameters
    ----------
    point : array_like of shape (3,)
        A point on the plane, nm.
    normal : array_like of shape (3,)
        Its normal, of any length; kept as a unit vector. The grain of the positive side comes next.

    Raises
    ------
    ValueError
        If one of them is not three finite numbers, or the normal is zero.

    Examples
    --------
    >>> Boundary([50, 0, 0], [3, 0, 4]).normal.tolist()
    [0.6, 0.0, 0.8]
    """

    point: np.ndarray
    normal: np.ndarray

    def __init__(self, point: ArrayLike, normal: ArrayLike) -> None:
        position = finite(point, "point", "x, y, z in nm", (3,))
        direction = finite(normal, "normal", "a direction, such as (1, 0, 0)", (3,))
        require(direction.any(), "normal", "a direction, such as (1, 0, 0)", normal)
        direction = direction / np.linalg.norm(direction)
        direction.flags.writeable = False
        vars(self).update(point=position, normal=direction)


@dataclass(frozen=True, eq=False)
class SurfaceSpot:
    """A blob or patch of contamination on one of the faces.

    Attributes
    ----------
    centre, radii : (2,) ndarray
        x, y and the semi-axes, nm.
    azimuth : float
        Direction of the first semi-axis in degrees.
    absorption : float
        Share of the electrons lost at its middle, 0..1; below zero for a bright hole.
    on_exit : bool
        On the exit face rather than the entrance face.
    """

    centre: np.ndarray
    radii: np.ndarray
    azimuth: float
    absorption: float
    on_exit: bool


@dataclass(frozen=True, eq=False)
class Specimen:
    """A foil with its defects and the two-beam condition under which it is imaged.

    Lengths are nm; the frame is that of the image with its origin at the upper left corner of the
    field of view: x right, y down, z along the beam from the entrance surface, which is flat.

    Attributes
    ----------
    size : tuple of float
        Width and height of the field of view, nm.
    thickness : float
        Thickness of the foil at the middle of the field of view, nm.
    beam : TwoBeam
        Condition at the middle of the field of view in the first grain.
    dislocations : tuple of Dislocation
        Lines; partials are lines of their own.
    kinds : tuple of str
        What each dislocation belongs to: "line", "loop", "helix", "pile-up", ...; all are "line"
        where none is given.
    faults : tuple of StackingFault
        Stacking faults between partials.
    boundaries : tuple of Boundary
        Planes that do not cross inside the field of view, in the order in which their normals
        point.
    grain_deviations : tuple of float
        Excitation error of each grain minus that of `beam`, 1/nm; one more than `boundaries`.
    spots : tuple of SurfaceSpot
        Blobs and contamination.
    wedge, bend : (3, 3) ndarray
        Polynomials added to the thickness (nm) and to the excitation error (1/nm): the sum of
        terms[i, j] u**i v**j, u and v from -1 to 1 over the width and the height of the field of
        view.
    crystal, seed : str, int or None
        Name of the crystal and the seed it was drawn from, for the record.
    voltage : float or None
        Accelerating voltage in kV that `beam` was computed for, where that is known.
    poisson_ratio : float
        Of the elastically isotropic medium that stands for the crystal; 0.3 is near that of most
        metals.
    orientation : (3, 3) ndarray or None
        Rotation from the Cartesian frame of the crystal to that of the specimen, as
        `FoilOrientation.matrix`. Scans with many beams find the other reflections by it.

    Raises
    ------
    TypeError
        If a part has the wrong type.
    ValueError
        If a number is invalid, the foil is not thicker than 0 nm everywhere in the field of view,
        or parts that belong together differ in number.

    Examples
    --------
    >>> line = Dislocation([[20, 8, 20], [40, 56, 80]], burgers=[0, 0.2, 0])
    >>> Specimen((64, 64), 100, TwoBeam([0, 5, 0], 0.0, 40), (line,)).kinds
    ('line',)
    """

    size: tuple[float, float]
    thickness: float
    beam: TwoBeam
    dislocations: tuple[Dislocation, ...] = ()
    kinds: tuple[str, ...] = ()
    faults: tuple[StackingFault, ...] = ()
    boundaries: tuple[Boundary, ...] = ()
    grain_deviations: tuple[float, ...] = (0.0,)
    spots: tuple[SurfaceSpot, ...] = ()
    wedge: np.ndarray = field(default_factory=lambda: np.zeros((3, 3)))
    bend: np.ndarray = field(default_factory=lambda: np.zeros((3, 3)))
    crystal: str = ""
    seed: int | None = None
    voltage: float | None = None
    poisson_ratio: float = 0.3
    orientation: np.ndarray | None = None

    def __post_init__(self) -> None:
        check_type(self.beam, TwoBeam, "beam", "TwoBeam(g, s, xi_g)")
        size = finite(self.size, "size", "width and height of the field of view in nm", (2,))
        require((size > 0).all(), "size", "a width and a height above 0 nm", self.size)
        lines = _tuple_of(Dislocation, self.dislocations, "dislocations")
        if isinstance(self.kinds, str):
            raise TypeError(
                f"kinds must be a tuple of names, one per dislocation: ({self.kinds!r},) * "
                f"{len(lines)}."
            )
        kinds = _tuple_of(str, self.kinds, "kinds") or ("line",) * len(lines)
        if len(kinds) != len(lines):
            raise ValueError(
                f"kinds must name what each dislocation is: there are {len(lines)} dislocations "
                f"and {len(kinds)} kinds. Leave kinds empty to call all of them 'line'."
            )
        planes = _tuple_of(Boundary, self.boundaries, "boundaries")
        grains = (0.0,) * (len(planes) + 1)
        wanted = (
            f"one number in 1/nm for each grain, that is {len(grains)} for {len(planes)} "
            f"boundaries, such as {grains}"
        )
        deviations = finite(self.grain_deviations, "grain_deviations", wanted, (len(grains),))
        terms = "3 x 3 numbers, terms [i, j] of u**i v**j"
        voltage = 1.0 if self.voltage is None else number(self.voltage, "voltage")
        require(0 < voltage < np.inf, "voltage", "above 0 kV, or None", self.voltage)
        poissons_ratio(self.poisson_ratio)
        vars(self).update(
            size=tuple(size.tolist()),
            dislocations=lines,
            kinds=kinds,
            faults=_tuple_of(StackingFault, self.faults, "faults"),
            boundaries=planes,
            grain_deviations=tuple(deviations.tolist()),
            spots=_tuple_of(SurfaceSpot, self.spots, "spots"),
            wedge=finite(self.wedge, "wedge", terms, (3, 3)),
            bend=finite(self.bend, "bend", terms, (3, 3)),
        )
        if self.orientation is not None:
            wanted = "a rotation matrix, such as FoilOrientation(...).matrix"
            vars(self).update(orientation=finite(self.orientation, "orientation", wanted, (3, 3)))
        if not 0 < number(self.thickness, "thickness") < np.inf:
            raise ValueError(
                f"thickness must be above 0 nm, and finite; got {self.thickness!r}. Take a thicker "
                "foil, of 50 to 300 nm for example."
            )
        x, y = np.meshgrid(*(np.linspace(0, side, 17) for side in size))
        thickness = self.thickness_at(x, y)
        least = np.argmin(thickness)
        if thickness.flat[least] <= 0:
            raise ValueError(
                "the foil must be thicker than 0 nm everywhere in the field of view, but the wedge "
                f"leaves {thickness.flat[least]:.4g} nm at x = {x.flat[least]:.4g}, y = "
                f"{y.flat[least]:.4g} nm: take a thicker foil or a weaker wedge. Views that rotate "
                "the field of view see up to 1.4 times as far."
            )

    def thickness_at(self, x: ArrayLike, y: ArrayLike) -> np.ndarray:
        """Thickness in nm at positions x, y (nm, any shapes that broadcast)."""
        return self.thickness + polyval2d(*self._normalised(x, y), self.wedge)

    def deviation_at(self, x: ArrayLike, y: ArrayLike) -> np.ndarray:
        """Excitation error minus ``beam.s`` in 1/nm at positions x, y (nm), in the first grain."""
        return polyval2d(*self._normalised(x, y), self.bend)

    def _normalised(self, x: ArrayLike, y: ArrayLike) -> tuple[np.ndarray, np.ndarray]:
        x, y = np.broadcast_arrays(np.asarray(x, float), np.asarray(y, float))
        return 2 * x / self.size[0] - 1, 2 * y / self.size[1] - 1


def _tuple_of(cls: type, values: Any, name: str) -> tuple:
    if isinstance(values, cls):
        raise TypeError(
            f"{name} must be a tuple, of one {cls.__name__} as well: write ({name[:-1]},) "
            "with the comma."
        )
    if not isinstance(values, Iterable):
        raise TypeError(f"{name} must be a tuple of {cls.__name__}; got {values!r}.")
    values = tuple(values)
    for value in values:
        if not isinstance(value, cls):
            raise TypeError(
                f"{name} must contain nothing but {cls.__name__}; got a {type(value).__name__}."
            )
    return values
