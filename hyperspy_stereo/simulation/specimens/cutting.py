"""A foil cut from a network, such as one of dislocation dynamics."""

from __future__ import annotations

from itertools import pairwise

import numpy as np
from numpy.typing import ArrayLike
from scipy.spatial import cKDTree

from hyperspy_stereo.crystal.burgers import burgers_vectors
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.geometry.polyline import clip_to_box, evenly, periodic_parts
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.runtime.units import METRES
from hyperspy_stereo.simulation.checks import check_type, finite, number, require
from hyperspy_stereo.simulation.dislocation import Dislocation
from hyperspy_stereo.simulation.specimen import Specimen

# Lines are kept this far beyond the field and the faces: their strain reaches into the images.
MARGIN_NM = np.array([60.0, 60.0, 20.0])
MAX_TRIED_CENTRES = 2000


def cut_foil(
    network: LineSet,
    foil: FoilOrientation,
    size: tuple[float, float] = (512.0, 512.0),
    thickness: float = 150.0,
    centre: ArrayLike | None = None,
    s: float | None = None,
    voltage: float = 200.0,
) -> Specimen:
    """Cut a foil from a network with Burgers vectors, to simulate its images.

    The lines are left as they are: they do not relax towards the new surfaces.

    Parameters
    ----------
    network : DislocationNetwork
        Lines with Burgers vectors, such as ``load("network.data")``. A periodic box is repeated.
        The unit "b" is the length of the crystal's shortest perfect Burgers vector.
    foil : FoilOrientation
        Crystal, zone axis along which the foil is cut, and reflection.
    size : (float, float)
        Width and height of the field of view in nm.
    thickness : float
        Thickness of the foil in nm.
    centre : array-like of shape (3,), optional
        Middle of the foil, in the frame and unit of the network; by default where it is densest.
    s : float, optional
        Excitation error in 1/nm; by default one over the extinction distance.
    voltage : float
        Accelerating voltage in kV.

    Raises
    ------
    ValueError
        If the network has no Burgers vectors or no unit of length, or no line crosses the foil.

    Examples
    --------
    >>> from hyperspy_stereo import DislocationNetwork
    >>> from hyperspy_stereo.crystal.frame import CrystalFrame
    >>> foil = FoilOrientation("Cu", zone_axis=(0, 0, 1), g=(2, 0, 0))
    >>> network = DislocationNetwork([[-900, 0, -900], [900, 0, 900]], [0, 0], units="nm")
    >>> network.crystal_frame = CrystalFrame.of_foil(foil)
    >>> network.burgers = np.full((2, 3), [0.5, 0.0, 0.5])
    >>> len(cut_foil(network, foil, centre=(0, 0, 0)).dislocations)
    1
    """
    if not isinstance(network, LineSet):
        raise TypeError(
            f'network must be a DislocationNetwork, such as load("network.data"); got {network!r}.'
        )
    check_type(foil, FoilOrientation, "foil", 'FoilOrientation("Cu", (0, 1, 1), (2, 0, 0))')
    width, height = finite(size, "size", "width and height of the field of view in nm", (2,))
    extent = np.array([width, height, number(thickness, "thickness")])
    require((extent > 0).all(), "size and thickness", "above 0 nm", (size, thickness))
    to_foil, vectors = _frame_and_vectors(network, foil)
    if centre is None:
        middle = network.points[_densest_point(network.points @ to_foil, extent)]
    else:
        middle = finite(centre, "centre", f"x, y, z in {network.units}", (3,))

    box = network.provenance["Stereo"].get("periodic_box")
    radius = np.linalg.norm(extent / 2 + MARGIN_NM) / np.linalg.norm(to_foil[0])
    dislocations = []
    for points, vector in _pieces(network, vectors):
        images = [points]
        if box is not None:
            parts = periodic_parts(points, np.ptp(box, axis=0), middle - radius, middle + radius)
            images = [part for part, _ in parts]
        for image in images:
            in_foil = (image - middle) @ to_foil + extent / 2
            for part, _ in clip_to_box(in_foil, -MARGIN_NM, extent + MARGIN_NM):
                if np.ptp(part, axis=0).max() > 1e-6:
                    dislocations.append(Dislocation(evenly(part), vector, extend=False))
    if not any(clip_to_box(line.points, np.zeros(3), extent) for line in dislocations):
        raise ValueError(
            f"No line with a Burgers vector crosses a foil of {extent.tolist()} nm around "
            f"{middle.tolist()} {network.units}: give another centre, or none, or a larger size."
        )
    if s is None:
        s = 1 / foil.two_beam(0.0, voltage).xi_g
    return Specimen(
        (width, height),
        thickness,
        foil.two_beam(s, voltage),
        tuple(dislocations),
        crystal=foil.crystal.name,
        voltage=voltage,
        poisson_ratio=foil.crystal.poisson_ratio,
        orientation=foil.matrix,
    )


def _frame_and_vectors(network: LineSet, foil: FoilOrientation) -> tuple[np.ndarray, np.ndarray]:
    """Return the matrix that takes points (rows) to nm in the foil, and their vectors there."""
    frame = network.crystal_frame
    if frame is None or network.burgers is None or np.isnan(network.burgers).all():
        raise ValueError(
            "The network has no Burgers vectors, which its contrast needs: load a .data or .ca "
            "file, or take the network of reconstruct_series()."
        )
    rotation = frame.axes.T @ foil.matrix.T
    if network.units == "b":
        perfect = [b.length for b in burgers_vectors(foil.crystal) if not b.partial]
        return min(perfect) * rotation, min(perfect) * network.burgers @ frame.cell @ rotation
    if network.units not in METRES:
        raise ValueError(
            f"The network is in {network.units!r}, and a foil needs lengths: give the size of a "
            'pixel by network.rescale(pixel_size=..., units="nm").'
        )
    vectors = network.burgers @ foil.crystal.direct @ foil.matrix.T
    return METRES[network.units] / METRES["nm"] * rotation, vectors


def _densest_point(points: np.ndarray, extent: np.ndarray) -> int:
    """Return the index of the point with the most others in a box of this extent around it."""
    tried = np.arange(0, len(points), len(points) // MAX_TRIED_CENTRES + 1)
    scaled = points / extent
    counts = cKDTree(scaled).query_ball_point(scaled[tried], 0.5, p=np.inf, return_length=True)
    return int(tried[counts.argmax()])


def _pieces(network: LineSet, vectors: np.ndarray) -> list[tuple[np.ndarray, np.ndarray]]:
    """Return the stretches of lines that have one known Burgers vector, each with it."""
    pieces = []
    by_line = network.split_by_line(np.nan_to_num(vectors))
    for points, of_line in zip(network.lines, by_line, strict=True):
        changes = np.abs(np.diff(of_line[:-1], axis=0)).max(axis=1) > 1e-6
        for start, stop in pairwise([0, *(np.flatnonzero(changes) + 1), len(points) - 1]):
            if stop > start and of_line[start].any():
                pieces.append((points[start : stop + 1], of_line[start]))
    return pieces
