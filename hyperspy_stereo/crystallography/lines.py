"""Dislocation lines in the frame of the crystal: directions, habit planes, Burgers vectors."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import product
from math import gcd
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.crystal.burgers import burgers_vectors
from hyperspy_stereo.crystal.indices import direction_label, is_positive, plane_label
from hyperspy_stereo.crystal.symmetry import dot
from hyperspy_stereo.geometry.line_fit import LineFit, PlaneFit, fit_line, fit_plane
from hyperspy_stereo.lines.orientation_frames import in_views
from hyperspy_stereo.lines.series.record import fitted_pixel_size

if TYPE_CHECKING:
    import pandas as pd

    from hyperspy_stereo.crystal.orientation import FoilOrientation
    from hyperspy_stereo.signals.results.network import DislocationNetwork


@dataclass(frozen=True)
class LineLimits:
    """When indices fit a line; chosen on simulated networks."""

    lateral: float = 1.0  # px, 1-sigma of a line's position: images lie next to their cores
    floor: float = 0.25  # px, least sigma of depth that is accepted
    # px of line that share one error: images wander slowly, and depths are smoothed
    shared: float = 20.0
    in_plane: float = 2.0  # sigma within which a vector lies in a plane
    likely: float = 2.45  # sigma of two angles at once, as a direction has: 95 % lie within


LIMITS = LineLimits()


UNDETERMINED = 20.0  # degrees; a direction or a plane's normal with a larger error is unknown
TWISTED = 2.0  # mean square deviation from a plane, over its error; a line beyond lies in none
COLUMNS = (
    *("line", "x", "y", "z", "length", "azimuth", "inclination", "inclination_error"),
    *("direction", "direction_off", "direction_error", "directions"),
    *("plane", "plane_off", "plane_error", "planes", "bent", "twisted", "units"),
)
BURGERS_COLUMNS = ("line", "burgers", "kind", "g.b", "visible", "angle", "angle_error", "glissile")


@dataclass(frozen=True, eq=False)
class LineShape:
    """How one line runs."""

    # Its number in the network.
    line: int
    # In the network's unit.
    length: float
    # Straight line through its points, specimen frame.
    fit: LineFit
    # Plane through them; None where the line is too straight, or its depth too uncertain, to have
    # one, and where it leaves every plane.
    plane: PlaneFit | None
    # Mean square deviation from the best plane over that of the errors, also where `plane` is
    # None.
    twisted: float


def crystal_lines(
    network: DislocationNetwork, foil: FoilOrientation, lateral: float | None = None
) -> CrystalLines:
    """Express the lines of a network in the frame of the crystal.

    Parameters
    ----------
    network : DislocationNetwork
        Lines in the specimen frame: x right, y down, z along the beam.
    foil : FoilOrientation
        Crystal, zone axis, g with its azimuth, and tilt.
    lateral : float, optional
        1-sigma of x and y in the network's unit. Default: one pixel.

    Raises
    ------
    TypeError
        If `foil` is not an orientation.

    Examples
    --------
    >>> from hyperspy_stereo import DislocationNetwork
    >>> from hyperspy_stereo.simulation import FoilOrientation
    >>> foil = FoilOrientation("TiAl", zone_axis=(1, 1, 0), g=(0, 0, 2))
    >>> points = np.linspace(0, 100, 51)[:, None] * foil.direction((1, 0, 1))
    >>> network = DislocationNetwork(points, [0] * 51, [1.0] * 51, units="nm")
    >>> crystal_lines(network, foil).to_dataframe().loc[0, "direction"]
    '[101]'
    """
    if not hasattr(foil, "matrix") or not hasattr(foil, "crystal"):
        raise TypeError(
            f"foil is a {type(foil).__name__}: give a FoilOrientation(crystal, zone_axis, g, "
            "azimuth) of hyperspy_stereo.crystal.orientation."
        )
    foil = in_views(foil, network)
    pixel_size = fitted_pixel_size(network)
    lateral = LIMITS.lateral * pixel_size if lateral is None else float(lateral)
    shapes = []
    lengths = network.line_lengths
    for number, points in enumerate(network.lines):
        if len(points) < 4 or not lengths[number] > 0:
            continue
        of_line = network.line_index == number
        sigma = np.maximum(network.sigma[of_line], LIMITS.floor * pixel_size)
        across = np.linalg.norm(np.diff(points[:, :2], axis=0), axis=1).sum()
        independent = max(across / (LIMITS.shared * pixel_size), 2.0)
        fit = fit_line(points, sigma, lateral, independent)
        plane = fit_plane(points, sigma, lateral, independent)
        known = _error(plane.covariance) < UNDETERMINED and plane.chi2 < TWISTED
        shapes.append(LineShape(number, lengths[number], fit, plane if known else None, plane.chi2))
    return CrystalLines(network, foil, shapes)


class CrystalLines:
    """Lines in the frame of the crystal; made by `DislocationNetwork.in_crystal`.

    Attributes
    ----------
    network : DislocationNetwork
    foil : FoilOrientation
    shapes : list of LineShape
        Of the lines that are long enough, in the specimen frame.
    """

    def __init__(
        self, network: DislocationNetwork, foil: FoilOrientation, shapes: list[LineShape]
    ) -> None:
        self.network, self.foil, self.shapes = network, foil, shapes

    @property
    def directions(self) -> np.ndarray:
        """(L, 3) unit vectors in the Cartesian frame of the crystal (x along a, z along c*)."""
        found = np.array([shape.fit.direction for shape in self.shapes]).reshape(-1, 3)
        return found @ self.foil.matrix

    def to_dataframe(self, largest_index: int = 2) -> pd.DataFrame:
        """Tabulate the lines.

        Parameters
        ----------
        largest_index : int, default 2
            Of directions and planes that are tried; more indices fit anything.

        Returns
        -------
        pandas.DataFrame
            One row for each line. ``line``; ``x``, ``y``, ``z`` of its middle and ``length``, in
            ``units``; ``direction``, the simplest [uvw] that fits within the error (95 %) or "" if
            there is none, ``direction_off`` in degrees, ``direction_error`` (larger of two 1-sigma
            angles, degrees) and ``directions``, how many [uvw] fit; ``azimuth`` of that direction
            in the image (0 right, 90 down) and its ``inclination`` to the foil (positive where it
            leads deeper) with ``inclination_error``, degrees; ``plane`` (hkl) as ``direction``, ""
            too where the line lies in no one plane; ``bent``, ``twisted``: the mean square
            deviation from a straight line and from a plane, over that of the errors. Lines and
            normals have the sense whose first non-zero index is positive.

            ``attrs`` holds the crystal, its zone axis and g, and the azimuth of g. Text files
            cannot store these: ``table.assign(**table.attrs).to_csv(...)`` adds them as columns.
        """
        import pandas as pd

        if not (isinstance(largest_index, int | np.integer) and 1 <= largest_index <= 5):
            raise ValueError(f"largest_index={largest_index!r}: give a whole number from 1 to 5.")
        crystal, units = self.foil.crystal, self.network.units
        directions = _IndexSet(self.foil, crystal.direct, largest_index, direction_label)
        planes = _IndexSet(self.foil, crystal.reciprocal, largest_index, plane_label)
        rows = []
        for shape in self.shapes:
            fit, plane = shape.fit, ("", np.nan, np.nan, 0)
            direction, sense = directions.match(fit.direction, fit.covariance)
            if shape.plane is not None:
                plane, _ = planes.match(shape.plane.normal, shape.plane.covariance)
            x, y, z = sense * fit.direction
            level = np.hypot(x, y)
            # where the inclination grows fastest; along the beam all directions are alike
            steepest = np.array([-x * z, -y * z, level**2]) / level if level > 1e-3 else None
            angles = np.degrees([np.arctan2(y, x), np.arcsin(np.clip(z, -1, 1))])
            error = min(_error(fit.covariance, steepest), 90.0)
            course = shape.line, *fit.centre, shape.length, *angles, error
            rows.append((*course, *direction, *plane, fit.chi2, shape.twisted, units))
        table = pd.DataFrame(rows, columns=COLUMNS)
        table.attrs.update(units=units, **_attributes(self.foil))
        return table

    def burgers(self, kind: str | Sequence[str] | None = None) -> pd.DataFrame:
        """Tabulate the Burgers vectors of the crystal for each line.

        Parameters
        ----------
        kind : str or sequence of str, optional
            Types of Burgers vectors, such as "ordinary"; all of the crystal by default.

        Returns
        -------
        pandas.DataFrame
            One row for each line and Burgers vector (only one of b and -b). ``line``, ``burgers``,
            ``kind``; ``g.b`` for the foil's g; ``visible``: a visible line has one of these;
            ``angle`` between b and the line in degrees, 0 for a screw and 90 for an edge, with
            ``angle_error``; ``glissile``: whether b lies in the line's plane within 2 sigma, None
            where the plane is not known.
        """
        import pandas as pd

        foil, rows = self.foil, []
        vectors = [b for b in burgers_vectors(foil.crystal, kind) if is_positive(b.uvw)]
        contrasts = [(round(float(dot(foil.g, b.uvw)), 4), b.visible(foil.g)) for b in vectors]
        for shape, (b, contrast) in product(self.shapes, zip(vectors, contrasts, strict=True)):
            vector = foil.matrix @ np.array(b.cartesian)
            unit = vector / np.linalg.norm(vector)
            cosine = shape.fit.direction @ unit
            angle = float(np.degrees(np.arccos(min(abs(cosine), 1))))
            across = unit - cosine * shape.fit.direction
            size = np.linalg.norm(across)  # 0 for a screw, which has the error of its direction
            error = _error(shape.fit.covariance, across / size if size >= 1e-9 else None)
            glissile = None
            if shape.plane is not None:
                sigma = max(np.radians(_error(shape.plane.covariance, unit)), 1e-4)  # rounding
                glissile = bool(abs(unit @ shape.plane.normal) <= LIMITS.in_plane * sigma)
            rows.append((shape.line, b.label, b.kind, *contrast, angle, error, glissile))
        table = pd.DataFrame(rows, columns=BURGERS_COLUMNS)
        table.attrs.update(_attributes(foil))
        return table

    def burgers_candidates(self, kind: str | Sequence[str] | None = None) -> pd.DataFrame:
        """Which Burgers vectors each line may have: `candidates.burgers_candidates`."""
        from hyperspy_stereo.crystallography.candidates import burgers_candidates

        return burgers_candidates(self, kind)

    def plot(self, colour: str | None = None, **kwargs: Any) -> Any:
        """Show the lines in 3D with the axes of the crystal.

        Parameters
        ----------
        colour : {"burgers", "depth", "sigma", "confidence", "line"}, optional
            What the colours mean. By default the Burgers vectors where any is known, else the
            depth. Lines with several possible ones are grey.
        **kwargs
            As for `DislocationNetwork.plot`.

        Returns
        -------
        hyperspy_stereo.widgets.view3d.View3D or matplotlib.figure.Figure
        """
        if colour is None:
            known = (self.burgers_candidates().left == 1).any()
            colour = "burgers" if known else "depth"
        return self.network.plot(colour, crystal=self, **kwargs)

    def plot_stereogram(self, ax: Any = None, **kwargs: Any) -> Any:
        """Draw the directions of the lines on a stereogram; see `plotting.plot_stereogram`."""
        from hyperspy_stereo.plotting.stereogram import plot_stereogram

        return plot_stereogram(self, ax, **kwargs)

    def __len__(self) -> int:
        return len(self.shapes)

    def __repr__(self) -> str:
        return f"<CrystalLines, {len(self)} lines in {self.foil.crystal.name}>"


def _error(covariance: np.ndarray, towards: np.ndarray | None = None) -> float:
    """1-sigma in degrees of a unit vector, towards another one or else where it is largest."""
    if towards is None:
        return float(np.degrees(np.sqrt(np.linalg.eigvalsh(covariance)[-1])))
    return float(np.degrees(np.sqrt(max(towards @ covariance @ towards, 0.0))))


def _attributes(foil: FoilOrientation) -> dict[str, str | float]:
    """The orientation of the foil, in plain values that the columns of a table can hold."""
    four = foil.crystal.hexagonal
    return {
        "crystal": foil.crystal.name,
        "zone_axis": direction_label(foil.zone_axis, four),
        "g": plane_label(foil.g, four),
        "g_azimuth": foil.azimuth,
        "tilt_x": foil.tilt[0],
        "tilt_y": foil.tilt[1],
    }


class _IndexSet:
    """Directions or planes with small coprime indices, one of each sign, simplest first."""

    def __init__(self, foil: FoilOrientation, basis: np.ndarray, largest: int, label: Callable):
        triples = product(range(-largest, largest + 1), repeat=3)
        indices = np.array([t for t in triples if gcd(*t) == 1 and is_positive(t)])
        lengths = np.linalg.norm(indices @ basis, axis=1)
        order = np.argsort(lengths.round(6), kind="stable")
        self.labels = [label(t, foil.crystal.hexagonal) for t in indices[order].tolist()]
        self.vectors = (indices @ basis / lengths[:, None])[order] @ foil.matrix.T

    def match(self, vector: np.ndarray, covariance: np.ndarray) -> tuple[tuple, float]:
        """The simplest within the error (label, angle, error, number that fit), and its sense."""
        signs = np.where(self.vectors @ vector < 0, -1.0, 1.0)
        off = signs[:, None] * self.vectors - vector
        # points without noise must fit in spite of rounding
        spread = covariance + (1e-4) ** 2 * np.eye(3)
        distance = np.einsum("ni,ij,nj->n", off, np.linalg.inv(spread), off)
        angle = np.degrees(2 * np.arcsin(np.clip(np.linalg.norm(off, axis=1) / 2, 0, 1)))
        # along the vector itself off is second order in the angle and not to be tested
        distance -= (off @ vector) ** 2 / (vector @ spread @ vector)
        fits = np.flatnonzero((distance <= LIMITS.likely**2) & (angle < 45))
        error = min(_error(covariance), 90.0)
        if not fits.size or error > UNDETERMINED:
            return ("", angle.min(), error, 0), signs[angle.argmin()]
        return (self.labels[fits[0]], angle[fits[0]], error, fits.size), signs[fits[0]]
