"""Grain boundaries and lamellae, and arrangements cut to fit between them."""

from __future__ import annotations

from collections.abc import Callable

import numpy as np

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.simulation.checks import require
from hyperspy_stereo.simulation.dislocation import Dislocation, StackingFault
from hyperspy_stereo.simulation.specimen import Boundary, Specimen
from hyperspy_stereo.simulation.specimens.paths import (
    BEYOND,
    STEP,
    bowed,
    pieces_inside,
    plane_frame,
    random_waves,
    runs,
)
from hyperspy_stereo.simulation.specimens.systems import (
    VISIBLE,
    Arrangement,
    choose_glide,
    close_packed_planes,
    glide_systems,
    one_of_each_vector,
)


def lamellae(
    orientation: FoilOrientation,
    n: int,
    size: tuple[float, float],
    thickness: float,
    rng: np.random.Generator,
) -> tuple[Boundary, ...]:
    """Parallel boundaries through the field: one of two grains, or those between lamellae.

    Parameters
    ----------
    orientation, size, thickness, rng
        As in :func:`threading_lines`. Lamellae are parallel to {111} or (0001) where one of these
        is steep enough.
    n : int
        Number of boundaries.

    Returns
    -------
    tuple of Boundary
        In the order of their normals. Edge-on to inclined by 55 degrees, less in thick foils; a
        single one may lie in any direction, as between grains. Lamellae are 35 nm to
        half of the field wide; in fields below 140 nm they are a quarter of it or more.

    Raises
    ------
    ValueError
        If n is below zero.

    Examples
    --------
    >>> foil = FoilOrientation("TiAl", zone_axis=(1, 1, 0), g=(0, 0, 2))
    >>> len(lamellae(foil, 3, (300, 300), 120, np.random.default_rng(0)))
    3
    """
    require(n >= 0, "n", "a number of boundaries, 0 or more", n)
    # projected along the beam, an inclined boundary takes no more than a third of the field
    most = min(np.radians(55), np.arctan(min(size) / (3 * thickness)))
    normals = [orientation.plane_normal(hkl) for hkl in close_packed_planes(orientation.crystal)]
    normals = [normal for normal in normals if abs(normal[2]) < np.sin(most)]
    if normals and not (n == 1 and rng.random() < 0.5):
        normal = normals[rng.integers(len(normals))]
    else:
        angle, rise = rng.uniform(0, 2 * np.pi), rng.uniform(-0.9, 0.9) * most
        normal = np.array(
            [np.cos(angle) * np.cos(rise), np.sin(angle) * np.cos(rise), np.sin(rise)]
        )
    if rng.random() < 0.5:
        normal = -normal
    level = normal[:2] / np.hypot(*normal[:2])
    narrowest = min(35.0, 0.25 * max(size))
    widths = np.exp(rng.uniform(np.log(narrowest), np.log(0.5 * max(size)), max(n - 1, 0)))
    # widths are those in the image; the first plane is put so that the stack is in the field
    positions = np.concatenate([[0.0], np.cumsum(widths)])[:n]
    half_field = 0.5 * (abs(level) @ np.array(size))
    span = positions[-1] if n else 0.0
    positions = positions - span / 2 + rng.uniform(-0.55, 0.55) * half_field
    middle = np.array([*size, thickness]) / 2
    return tuple(
        Boundary(middle + position * np.array([*level, 0.0]), normal) for position in positions
    )


def grain_deviations(
    boundaries: tuple[Boundary, ...],
    size: tuple[float, float],
    extinction: float,
    rng: np.random.Generator,
) -> tuple[float, ...]:
    """Draw the excitation error of each grain relative to the first, 1/nm; the first is 0.

    The largest grain is always near the condition; others may be too, or out of contrast.

    Parameters
    ----------
    boundaries : tuple of Boundary
        In order.
    size, rng
        As in :func:`threading_lines`.
    extinction : float
        Extinction distance, nm.

    Examples
    --------
    >>> grain_deviations((), (300, 300), 40.0, np.random.default_rng(0))
    (0.0,)
    """
    deviations = [0.0]
    for _ in boundaries:
        near = rng.uniform(-1.2, 1.2) / extinction
        far = rng.choice([-1, 1]) * np.exp(rng.uniform(*np.log((0.06, 0.3))))  # out of contrast
        deviations.append(float(rng.choice([0.0, near, far], p=[0.2, 0.45, 0.35])))
    # the shares of the field that the grains take at the depth of the boundaries' points
    x, y = np.meshgrid(*((np.arange(24) + 0.5) / 24 * side for side in size))
    depth = boundaries[0].point[2] if boundaries else 0.0
    grain = grain_of(boundaries, np.stack([x, y, np.full_like(x, depth)], axis=-1))
    largest = int(np.argmax(np.bincount(grain.ravel(), minlength=len(boundaries) + 1)))
    if abs(deviations[largest]) * extinction > 1.5:
        deviations[largest] = float(rng.uniform(-0.8, 0.8) / extinction)
    return tuple(deviations)


def grain_of(boundaries: tuple[Boundary, ...], points: np.ndarray) -> np.ndarray:
    """Number of the grain (...) that points (..., 3) in nm lie in."""
    grain = np.zeros(np.shape(points)[:-1], dtype=int)
    for boundary in boundaries:
        grain += (points - boundary.point) @ boundary.normal > 0
    return grain


def interface_dislocations(
    orientation: FoilOrientation,
    boundary: Boundary,
    size: tuple[float, float],
    thickness: float,
    rng: np.random.Generator,
    visible: float = 0.75,
    n: int | None = None,
) -> Arrangement:
    """Lines of kind "interface" in a boundary: an array from face to face, or long ones along it.

    Parameters
    ----------
    orientation, size, thickness, rng, visible
        As in :func:`threading_lines`.
    boundary : Boundary
        Plane that holds the lines.
    n : int, optional
        Number of lines; drawn from 3 to 9 by default.

    Raises
    ------
    ValueError
        If n is below 1.

    Examples
    --------
    >>> foil = FoilOrientation("TiAl", zone_axis=(1, 1, 0), g=(0, 0, 2))
    >>> rng = np.random.default_rng(0)
    >>> plane = lamellae(foil, 1, (300, 300), 120, rng)[0]
    >>> len(interface_dislocations(foil, plane, (300, 300), 120, rng, n=4).dislocations)
    4
    """
    drawn = int(rng.integers(3, 10))
    n = drawn if n is None else int(n)
    require(n > 0, "n", "at least one line", n)
    systems = one_of_each_vector(glide_systems(orientation))
    burgers = choose_glide(orientation, rng, visible, systems).burgers
    frame = plane_frame(boundary.normal, boundary.point)
    top, bottom = frame.reach(size, thickness)
    long, height = np.hypot(*size), bottom - top
    lines = []
    if rng.random() < 0.5:
        lean, middle = rng.uniform(-1.5, 1.5) * height, rng.uniform(-0.3, 0.3) * max(size)
        spacing = rng.uniform(12, 60)
        for k in np.arange(n) - (n - 1) / 2:
            u = middle + (k + rng.normal(0, 0.12)) * spacing
            ends = (u - lean / 2, top), (u + lean / 2, bottom)
            lines.append(bowed(*ends, rng.normal(0, 0.04) * height, random_waves(rng, 1.0)))
    else:
        for _ in range(n):
            v = rng.uniform(top, bottom, 2)
            ends = (-0.6 * long, v[0]), (0.6 * long, v[1])
            waves = random_waves(rng, 0.03 * height)
            lines.append(bowed(*ends, rng.normal(0, 0.1) * height, waves))
    return Arrangement("interface", tuple(Dislocation(frame.points(p), burgers) for p in lines))


def cut_to_foil(arrangement: Arrangement, specimen: Specimen) -> Arrangement:
    """Cut lines and faults 20 nm beyond the faces and 100 nm beyond the field; loops stay whole."""

    def room(points: np.ndarray) -> np.ndarray:
        xy, z = points[:, :2], points[:, 2]
        u, v = np.clip(xy, 0, specimen.size).T
        faces = np.minimum(z, specimen.thickness_at(u, v) - z) + BEYOND
        return np.minimum(faces, np.minimum(xy, specimen.size - xy).min(axis=1) + 100.0)

    lines = []
    for line in arrangement.dislocations:
        points = line.points
        inside = room(points[[0, -1]]) > 0
        if line.extend and not line.closed and inside.any():
            # ends inside go on straight to the border, where they would by ``extend``
            for end_is_inside in inside[::-1]:
                if end_is_inside:
                    way = points[-1] - points[-2]
                    steps = STEP * np.arange(1, 251)[:, None] * way / np.linalg.norm(way)
                    ahead = points[-1] + steps
                    outside = room(ahead) <= 0
                    last = int(np.argmax(outside)) + 1 if outside.any() else 0
                    points = np.concatenate([points, ahead[:last]])
                points = points[::-1]
        line = Dislocation(points, line.burgers, line.extend)
        lines += [Dislocation(part, line.burgers, line.extend) for part, *_ in _pieces(line, room)]
    return Arrangement(arrangement.kind, tuple(lines), _strips(arrangement, room))


def cut_to_grain(
    arrangement: Arrangement, boundaries: tuple[Boundary, ...], grain: int
) -> Arrangement:
    """Cut lines and faults at the boundaries of one grain; lines end on the planes."""
    if not boundaries:
        return arrangement
    # the grain lies above the plane before it and below the next one
    planes = [(b.point, b.normal) for b in boundaries[max(grain - 1, 0) : grain]]
    planes += [(b.point, -b.normal) for b in boundaries[grain : grain + 1]]

    def room(points: np.ndarray) -> np.ndarray:
        return np.min([(points - p) @ n for p, n in planes], axis=0)

    lines = []
    for line in arrangement.dislocations:
        if line.closed and (room(line.points) <= 0).any():
            continue
        for piece, at_start, at_end in _pieces(line, room):
            extend = line.extend and not (at_start or at_end)
            lines.append(Dislocation(piece, line.burgers, extend))
    return Arrangement(arrangement.kind, tuple(lines), _strips(arrangement, room) if lines else ())


def _pieces(line: Dislocation, room: Callable) -> list:
    """Parts of a line inside; closed ones stay whole."""
    if line.closed:
        return [(line.points, False, False)]
    # 5 nm at the end of a line that is continued are no loss; at a node b would be unbalanced
    return pieces_inside(line.points, room, 5.0 if line.extend else 1e-6)


def _strips(arrangement: Arrangement, room: Callable) -> tuple[StackingFault, ...]:
    """Parts of the faulted strips both borders of which are inside."""
    strips = []
    for fault in arrangement.faults:
        inside = (room(fault.edge_a) > 0) & (room(fault.edge_b) > 0)
        strips += [
            StackingFault(fault.edge_a[i:j], fault.edge_b[i:j], fault.displacement)
            for i, j in runs(inside)
            if j - i >= 2
        ]
    return tuple(strips)


def visible_lengths(specimen: Specimen) -> np.ndarray:
    """Length in nm of each dislocation of a specimen, projected along the beam, that is visible.

    That is inside the field and the foil, in grains near the diffraction condition, if the
    absolute g.b is above 0.5; else 0.

    Examples
    --------
    >>> from hyperspy_stereo.simulation.beam import TwoBeam
    >>> line = Dislocation([[10, 20, 40], [30, 20, 60]], [0.2, 0, 0])
    >>> visible_lengths(Specimen((64, 64), 100, TwoBeam([5, 0, 0], 0, 40), (line,)))
    array([20.])
    """
    beam = specimen.beam
    states = beam.s + np.array(specimen.grain_deviations)
    lengths = np.zeros(len(specimen.dislocations))
    for number, line in enumerate(specimen.dislocations):
        if abs(beam.g @ line.burgers) <= VISIBLE:
            continue
        middle = 0.5 * (line.points[1:] + line.points[:-1])
        s = states[grain_of(specimen.boundaries, middle)]
        s = s + specimen.deviation_at(middle[:, 0], middle[:, 1])
        visible = _inside(line, specimen) & (abs(s) * beam.xi_g < 3.0)
        lengths[number] = np.hypot(*np.diff(line.points[:, :2], axis=0).T)[visible].sum()
    return lengths


def length_inside(arrangement: Arrangement, specimen: Specimen) -> float:
    """Length of the lines inside field and foil in nm."""
    total = 0.0
    for line in arrangement.dislocations:
        lengths = np.linalg.norm(np.diff(line.points, axis=0), axis=1)
        total += lengths[_inside(line, specimen)].sum()
    return float(total)


def _inside(line: Dislocation, specimen: Specimen) -> np.ndarray:
    """Which segments of a line have their middle inside field and foil."""
    x, y, z = (0.5 * (line.points[1:] + line.points[:-1])).T
    inside = (x > 0) & (x < specimen.size[0]) & (y > 0) & (y < specimen.size[1])
    return inside & (z > 0) & (z < specimen.thickness_at(x, y))
