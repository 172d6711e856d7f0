"""Arrangements of dislocations: single lines, pile-ups, dipoles, loops, helices, networks."""

from __future__ import annotations

from functools import lru_cache

import numpy as np
from numpy.polynomial.laguerre import Laguerre

from hyperspy_stereo.crystal.burgers import dissociate
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.simulation.checks import require
from hyperspy_stereo.simulation.dislocation import Dislocation, StackingFault
from hyperspy_stereo.simulation.specimens.paths import (
    BEYOND,
    STEP,
    PlaneFrame,
    bowed,
    plane_frame,
    random_waves,
)
from hyperspy_stereo.simulation.specimens.systems import (
    Arrangement,
    Glide,
    choose_glide,
    glide_systems,
    grown_along_c,
    loop_systems,
    one_of_each_vector,
    triads,
)


def threading_lines(
    orientation: FoilOrientation,
    n: int,
    size: tuple[float, float],
    thickness: float,
    rng: np.random.Generator,
    visible: float = 0.75,
    centre: tuple[float, float] | None = None,
) -> Arrangement:
    """Dislocations that go straight from face to face, of kind "threading".

    They lie on glide planes, a little bowed. In layers of nitrides, `systems.grown_along_c`, they
    follow the c axis, with a, c and a + c Burgers vectors, and wander by some degrees.

    Parameters
    ----------
    orientation : FoilOrientation
        Crystal and how it lies in the foil.
    n : int
        Number of lines.
    size : (float, float)
        Width and height of the field, nm.
    thickness : float
        Of the foil, nm.
    rng : numpy.random.Generator
        Random generator.
    visible : float, default 0.75
        Probability of drawing only from the glide systems that are visible with this g.
    centre : (float, float), optional
        Where the first of the lines crosses the mid plane, nm; drawn by default.

    Raises
    ------
    ValueError
        If n is below 1.

    Examples
    --------
    >>> foil = FoilOrientation("Al", zone_axis=(1, 1, 0), g=(0, 0, 2))
    >>> len(threading_lines(foil, 5, (300, 300), 120, np.random.default_rng(0)).dislocations)
    5
    """
    require(n > 0, "n", "at least one line", n)
    lines = []
    for number in range(n):
        origin = random_position(size, thickness, rng, centre if number == 0 else None)
        if grown_along_c(orientation.crystal):
            lines.append(_along_c(orientation, origin, size, thickness, rng, visible))
            continue
        system = choose_glide(orientation, rng, visible)
        frame = plane_frame(system.normal, origin)
        top, bottom = frame.reach(size, thickness)
        lean = rng.uniform(-0.5, 0.5) * (bottom - top)
        length = np.hypot(lean, bottom - top)
        bow, waves = rng.normal(0, 0.03) * length, random_waves(rng, 0.004 * length)
        shape = bowed((-lean / 2, top), (lean / 2, bottom), bow, waves)
        lines.append(Dislocation(frame.points(shape), system.burgers))
    return Arrangement("threading", tuple(lines))


def bowed_lines(
    orientation: FoilOrientation,
    n: int,
    size: tuple[float, float],
    thickness: float,
    rng: np.random.Generator,
    visible: float = 0.75,
    centre: tuple[float, float] | None = None,
    waviness: float = 1.0,
) -> Arrangement:
    """Curved lines in their glide planes, across the foil or as half loops; of kind "line".

    Parameters
    ----------
    orientation, n, size, thickness, rng, visible
        As in :func:`threading_lines`.
    centre : (float, float), optional
        Middle of the first of the lines, nm; drawn by default.
    waviness : float, default 1.0
        Factor on the waves that lie on top of the arc.

    Raises
    ------
    ValueError
        If n is below 1.

    Examples
    --------
    >>> foil = FoilOrientation("Ni", zone_axis=(0, 0, 1), g=(2, 0, 0))
    >>> bowed_lines(foil, 2, (300, 300), 120, np.random.default_rng(0)).kind
    'line'
    """
    require(n > 0, "n", "at least one line", n)
    lines = []
    for number in range(n):
        origin = random_position(size, thickness, rng, centre if number == 0 else None)
        system = choose_glide(orientation, rng, visible)
        frame = plane_frame(system.normal, origin)
        path = glide_path(system, frame, size, thickness, rng, waviness)
        lines.append(Dislocation(frame.points(path), system.burgers))
    return Arrangement("line", tuple(lines))


def _length(given: float | None, drawn: float, name: str) -> float:
    """A length in nm, as given or else as drawn."""
    length = float(drawn if given is None else given)
    require(length > 0, name, "above 0 nm", given)
    return length


def random_position(
    size: tuple[float, float],
    thickness: float,
    rng: np.random.Generator,
    centre: tuple[float, float] | None = None,
) -> np.ndarray:
    """A point x, y, z in nm: at `centre` or anywhere well inside the field, near mid foil."""
    xy = rng.uniform(0.08, 0.92, 2) * size
    z = rng.uniform(0.3, 0.7) * thickness
    return np.array([*(xy if centre is None else centre), z])


def glide_path(
    system: Glide,
    frame: PlaneFrame,
    size: tuple[float, float],
    thickness: float,
    rng: np.random.Generator,
    waviness: float = 1.0,
) -> np.ndarray:
    """Path (n, 2) in nm of a bowed line in the axes of its glide plane."""
    top, bottom = frame.reach(size, thickness)
    height, way = bottom - top, rng.random()
    side = rng.choice([-1.0, 1.0])
    if way < 0.25:  # a half loop from a face into the foil and back, elliptic and a little skew
        depth = rng.uniform(0.45, 0.95) * height
        wide = rng.uniform(0.15, 0.45) * max(size)
        t = np.linspace(0.0, np.pi, 60)
        wave = random_waves(rng, 0.03 * waviness)
        swing = 1 + sum(a * np.sin(k * t + p) for k, (a, p) in enumerate(wave, start=2))
        u = -wide * np.cos(t) * swing + rng.normal(0, 0.3) * wide * np.sin(t)
        v = depth * np.sin(t) * swing
        v = top + v if rng.random() < 0.5 else bottom - v
        path = evenly(np.column_stack([u, v]))
        return path if rng.random() < 0.5 else path[::-1]
    b = np.array([system.burgers @ frame.trace, system.burgers @ frame.down])
    if way < 0.5 and abs(b[1]) > 0.3 * np.hypot(*b):
        span = np.clip(height * b[0] / b[1], -0.9 * max(size), 0.9 * max(size))
    else:
        span = side * rng.uniform(0.0, 0.9) * max(size)
    shift = rng.uniform(-0.3, 0.3) * span
    length = np.hypot(span, height)
    bow, waves = rng.normal(0, 0.12) * length, random_waves(rng, 0.012 * waviness * length)
    path = bowed((shift - span / 2, top), (shift + span / 2, bottom), bow, waves)
    return path if rng.random() < 0.5 else path[::-1]


def _along_c(orientation, origin, size, thickness, rng, visible):
    """One threading line of an epitaxial layer."""
    system = choose_glide(orientation, rng, visible, one_of_each_vector(glide_systems(orientation)))
    # layers are never perfectly parallel: lines lean by some degrees
    axis = orientation.direction((0, 0, 1)) + rng.normal(0, 0.06, 3)
    axis *= np.where(axis[2] >= 0, 1, -1) / np.linalg.norm(axis)
    limit = 0.8 * max(size) + thickness
    before, after = (
        min(way / max(axis[2], 1e-6), limit)
        for way in (origin[2] + BEYOND, thickness + BEYOND - origin[2])
    )
    side = np.cross(axis, rng.normal(size=3))
    side /= np.linalg.norm(side)
    along = np.array([axis, side])
    length = before + after
    path = bowed(
        (-before, 0), (after, 0), rng.normal(0, 0.015) * length, random_waves(rng, 0.006 * length)
    )
    points = origin + path @ along
    return Dislocation(points if rng.random() < 0.5 else points[::-1], system.burgers)


def pile_up(
    orientation: FoilOrientation,
    size: tuple[float, float],
    thickness: float,
    rng: np.random.Generator,
    visible: float = 0.75,
    centre: tuple[float, float] | None = None,
    n: int | None = None,
    first_spacing: float | None = None,
) -> Arrangement:
    """A "pile-up" of equal lines from face to face on one inclined glide plane, head first.

    Parameters
    ----------
    orientation, size, thickness, rng, visible
        As in :func:`threading_lines`.
    centre : (float, float), optional
        Middle of the pile-up, nm; drawn by default.
    n : int, optional
        Number of lines, at least 2; drawn from 4 to 10 by default.
    first_spacing : float, optional
        Distance of the first two at the head, nm; drawn from 8 to 18 by default, but so that the
        pile-up is not longer than 0.7 of the field.

    Raises
    ------
    ValueError
        If n is below 2 or the spacing not above zero.

    Notes
    -----
    The positions of the lines are the zeros of the derivative of the Laguerre polynomial L_n, with
    the first one locked at the obstacle: J. D. Eshelby, F. C. Frank, F. R. N. Nabarro, Phil. Mag.
    42 (1951) 351.

    Examples
    --------
    >>> foil = FoilOrientation("Al", zone_axis=(1, 1, 0), g=(0, 0, 2))
    >>> len(pile_up(foil, (300, 300), 120, np.random.default_rng(0), n=5).dislocations)
    5
    """
    drawn = int(rng.integers(4, 11))
    n = drawn if n is None else int(n)
    require(n > 1, "n", "at least two lines", n)
    positions = pile_up_positions(n)
    longest = 0.7 * max(size) / positions[-1]
    spacing = _length(first_spacing, min(rng.uniform(8, 18), longest), "first_spacing")
    # on clearly inclined planes, if there are any
    systems = glide_systems(orientation)
    inclined = tuple(s for s in systems if abs(s.normal[2]) < np.cos(np.radians(20)))
    system = choose_glide(orientation, rng, visible, inclined or systems)
    frame = plane_frame(system.normal, random_position(size, thickness, rng, centre))
    top, bottom = frame.reach(size, thickness)
    height = bottom - top
    lean = rng.uniform(-0.8, 0.8) * height
    bow, waves = rng.normal(0, 0.12) * height, random_waves(rng, 0.006 * height)
    lines = []
    for offset in spacing * (positions - positions[-1] / 2) * rng.choice([-1, 1]):
        # the lines push each other into nearly the same shape
        jitter = np.clip(rng.normal(0, 0.05, 2), -0.1, 0.1) * spacing
        start, end = (offset - lean / 2 + jitter[0], top), (offset + lean / 2 + jitter[1], bottom)
        lines.append(Dislocation(frame.points(bowed(start, end, bow, waves)), system.burgers))
    return Arrangement("pile-up", tuple(lines))


def pile_up_positions(n: int) -> np.ndarray:
    """Positions (n,) of the lines of a pile-up, the first at 0, the second at 1."""
    zeros = np.sort(Laguerre.basis(n).deriv().roots().real)
    return np.concatenate([[0.0], zeros]) / zeros[0]


def dipole(
    orientation: FoilOrientation,
    size: tuple[float, float],
    thickness: float,
    rng: np.random.Generator,
    visible: float = 0.75,
    centre: tuple[float, float] | None = None,
    separation: float | None = None,
) -> Arrangement:
    """A "dipole": two lines with opposite Burgers vectors on close parallel glide planes.

    The second is offset by up to 45 degrees, where a pair of edge dislocations is at rest.

    Parameters
    ----------
    orientation, size, thickness, rng, visible, centre
        As in :func:`threading_lines`.
    separation : float, optional
        Distance of the two glide planes, nm; drawn from 4 to 20 by default.

    Raises
    ------
    ValueError
        If the separation is not above zero.

    Examples
    --------
    >>> foil = FoilOrientation("Al", zone_axis=(1, 1, 0), g=(0, 0, 2))
    >>> pair = dipole(foil, (300, 300), 120, np.random.default_rng(0)).dislocations
    >>> bool((pair[0].burgers == -pair[1].burgers).all())
    True
    """
    separation = _length(separation, rng.uniform(4, 20), "separation")
    system = choose_glide(orientation, rng, visible)
    frame = plane_frame(system.normal, random_position(size, thickness, rng, centre))
    path = glide_path(system, frame, size, thickness, rng)
    aside = rng.uniform(0, 1) * separation * rng.choice([-1, 1])
    first = frame.points(path)
    second = first + (separation * frame.normal + aside * _across(path, frame))
    lines = Dislocation(first, system.burgers), Dislocation(second, -system.burgers)
    return Arrangement("dipole", lines)


def dissociated(
    orientation: FoilOrientation,
    size: tuple[float, float],
    thickness: float,
    rng: np.random.Generator,
    visible: float = 0.75,
    centre: tuple[float, float] | None = None,
    width: float | None = None,
) -> Arrangement:
    """A "dissociated" line: trailing and leading Shockley partial, and their intrinsic fault.

    Which partial leads follows from the stacking: see `hyperspy_stereo.crystal.burgers.dissociate`.

    Parameters
    ----------
    orientation, size, thickness, rng, visible, centre
        As in :func:`threading_lines`. The crystal must be f.c.c. or similar.
    width : float, optional
        Of the ribbon, nm; drawn from 3 to 25 by default, narrow ones more often.

    Raises
    ------
    ValueError
        If the width is not above zero, or no Burgers vector of the crystal splits in this way.

    Examples
    --------
    >>> foil = FoilOrientation("Ni", zone_axis=(1, 1, 0), g=(0, 0, 2))
    >>> found = dissociated(foil, (300, 300), 120, np.random.default_rng(0), width=10)
    >>> len(found.dislocations), len(found.faults)
    (2, 1)
    """
    width = _length(width, np.exp(rng.uniform(np.log(3), np.log(25))), "width")
    crystal = orientation.crystal
    splitting = tuple(
        s
        for s in (glide_systems(orientation) if crystal.face_centred else ())
        if sorted(abs(u) for u in s.uvw) == [0, 0.5, 0.5] and set(map(abs, s.plane)) == {1}
    )
    if not splitting:
        raise ValueError(
            f"no Burgers vector of {crystal.name} splits into Shockley partials on {{111}}; take "
            "an f.c.c. crystal or another kind than 'dissociated'."
        )
    system = choose_glide(orientation, rng, visible, splitting)
    frame = plane_frame(system.normal, random_position(size, thickness, rng, centre))
    path = glide_path(system, frame, size, thickness, rng, waviness=0.3)
    leading, trailing = dissociate(crystal, system.uvw, system.plane)
    middle, half = frame.points(path), 0.5 * width * _across(path, frame)
    ahead = Dislocation(middle + half, orientation.burgers(leading))
    behind = Dislocation(middle - half, orientation.burgers(trailing))
    fault = StackingFault(middle - half, middle + half, behind.burgers)
    return Arrangement("dissociated", (behind, ahead), (fault,))


def _across(path: np.ndarray, frame) -> np.ndarray:
    """Unit vectors (n, 3) in the plane, perpendicular to the path: normal x line sense."""
    tangent = np.gradient(path, axis=0)
    tangent /= np.linalg.norm(tangent, axis=1, keepdims=True)
    return np.cross(frame.normal, tangent @ np.array([frame.trace, frame.down]))


def loop(
    orientation: FoilOrientation,
    size: tuple[float, float],
    thickness: float,
    rng: np.random.Generator,
    visible: float = 0.75,
    centre: tuple[float, float] | None = None,
    radius: float | None = None,
    system: Glide | None = None,
) -> Arrangement:
    """A closed prismatic "loop" on its habit plane, with its fault if b is a partial vector.

    Parameters
    ----------
    orientation, size, thickness, rng, visible
        As in :func:`threading_lines`. The loop lies wholly inside the foil.
    centre : (x, y), optional
        Of the middle, nm; drawn by default.
    radius : float, optional
        Larger semi-axis, nm; drawn from 4 to 45 nm by default, small ones more often. It is made
        smaller where the foil has no room for it.
    system : Glide, optional
        One of `loop_systems`; drawn by default.

    Raises
    ------
    ValueError
        If the radius is not above zero.

    Notes
    -----
    P. B. Hirsch et al., Electron Microscopy of Thin Crystals (1977), section 11.4, for loops.

    Examples
    --------
    >>> foil = FoilOrientation("Al", zone_axis=(1, 1, 0), g=(0, 0, 2))
    >>> loop(foil, (300, 300), 120, np.random.default_rng(0), radius=20).dislocations[0].closed
    True
    """
    long = _length(radius, np.exp(rng.uniform(np.log(4), np.log(45))), "radius")
    if system is None:
        system = choose_glide(orientation, rng, visible, loop_systems(orientation))
    axes = _axes(system.normal, rng)
    # the loop's own half height along the beam must fit between the faces
    height = np.hypot(*axes[:, 2])
    long = min(long, 0.45 * thickness / max(height, 1e-6))
    origin = random_position(size, thickness, rng, centre)
    origin[2] = rng.uniform(height * long, thickness - height * long)
    # a slightly irregular ellipse
    ratio = rng.uniform(0.6, 1.0)
    half = max(int(np.pi * long / STEP), 10)
    t = np.linspace(0, 2 * np.pi, 2 * half + 1)
    wobble = 1 - 0.04 * (1 + np.sin(3 * t + rng.uniform(0, 2 * np.pi)))
    turn = long * wobble[:, None] * np.column_stack([np.cos(t), ratio * np.sin(t)])
    turn[-1] = turn[0]
    line = Dislocation(origin + turn @ axes, system.burgers)
    if system.kind not in {f.kind for f in orientation.crystal.burgers if f.partial}:
        return Arrangement("loop", (line,))
    # the fault inside: a strip between one half of the line and the other, run backwards
    edges = line.points[: half + 1], line.points[: half - 1 : -1]
    return Arrangement("loop", (line,), (StackingFault(*edges, line.burgers),))


def helix(
    orientation: FoilOrientation,
    size: tuple[float, float],
    thickness: float,
    rng: np.random.Generator,
    visible: float = 0.75,
    centre: tuple[float, float] | None = None,
    radius: float | None = None,
    pitch: float | None = None,
) -> Arrangement:
    """A "helix": one screw dislocation that has climbed, and winds about its Burgers vector.

    It runs from face to face, or across the field where b lies nearly in the plane of the foil.

    Parameters
    ----------
    orientation, size, thickness, rng, visible
        As in :func:`threading_lines`.
    centre : (float, float), optional
        A point of the axis, nm; drawn by default.
    radius, pitch : float, optional
        nm; drawn from 6 to 22 and 25 to 70 nm by default.

    Raises
    ------
    ValueError
        If radius or pitch is not above zero.

    Notes
    -----
    J. P. Hirth, J. Lothe, Theory of Dislocations, 2nd ed. (1982), section 16-4.

    Examples
    --------
    >>> foil = FoilOrientation("Al", zone_axis=(1, 1, 0), g=(0, 0, 2))
    >>> len(helix(foil, (300, 300), 120, np.random.default_rng(0), radius=10).dislocations)
    1
    """
    radius = min(_length(radius, rng.uniform(6, 22), "radius"), 0.4 * thickness)
    pitch = _length(pitch, rng.uniform(25, 70), "pitch")
    system = choose_glide(orientation, rng, visible, glide_systems(orientation))
    axis = system.burgers / np.linalg.norm(system.burgers)
    axis = axis if axis[2] >= 0 else -axis
    origin = random_position(size, thickness, rng, centre)
    limit = 0.7 * max(size)
    # where the axis is inclined, the windings at its ends are outside the foil as well
    ends = -BEYOND - origin[2], thickness + BEYOND - origin[2]
    first, last = (np.clip(end / max(axis[2], 1e-6), -limit, limit) for end in ends)
    per_length = np.hypot(1.0, 2 * np.pi * radius / pitch)
    along = np.linspace(first, last, max(int((last - first) * per_length / STEP), 24))
    # the radius opens from zero within one winding at both ends
    opening = np.minimum(along - first, last - along) / pitch
    wide = radius * np.sin(0.5 * np.pi * np.clip(opening, 0, 1)) ** 2
    angle = rng.choice([-1, 1]) * 2 * np.pi * along / pitch + rng.uniform(0, 2 * np.pi)
    e1, e2 = _axes(axis, rng)
    points = origin + along[:, None] * axis
    points = points + (wide * np.cos(angle))[:, None] * e1 + (wide * np.sin(angle))[:, None] * e2
    return Arrangement("helix", (Dislocation(points, system.burgers),))


def _axes(normal: np.ndarray, rng: np.random.Generator) -> np.ndarray:
    """Two perpendicular unit vectors (2, 3) in the plane; the first x the second is the normal."""
    e1 = np.cross(normal, rng.normal(size=3))
    e1 /= np.linalg.norm(e1)
    return np.array([e1, np.cross(normal, e1)])


def junction(
    orientation: FoilOrientation,
    size: tuple[float, float],
    thickness: float,
    rng: np.random.Generator,
    visible: float = 0.75,
    centre: tuple[float, float] | None = None,
    length: float | None = None,
) -> Arrangement:
    """A "junction": two dislocations of different glide planes that have joined over a length.

    Four arms lead to the faces. The joined part has the sum of both Burgers vectors, whose square
    is no larger than the sum of their squares.

    Parameters
    ----------
    orientation, size, thickness, rng, visible
        As in :func:`threading_lines`. `visible` applies to the first of the two lines.
    centre : (float, float), optional
        Middle of the junction, nm; drawn by default.
    length : float, optional
        Of the junction along the line in which the planes meet, nm; drawn from 20 to 120 by
        default, and shorter where the foil has no room for it.

    Raises
    ------
    ValueError
        If the length is not above zero or no two glide systems attract each other.

    Examples
    --------
    >>> foil = FoilOrientation("Al", zone_axis=(1, 1, 0), g=(0, 0, 2))
    >>> len(junction(foil, (300, 300), 120, np.random.default_rng(0)).dislocations)
    5
    """
    length = _length(length, rng.uniform(20, 120), "length")
    systems = joining_systems(orientation)
    if not systems:
        raise ValueError(
            f"no two glide systems of {orientation.crystal.name} form a junction; take another "
            "kind than 'junction'."
        )
    first = choose_glide(orientation, rng, visible, systems)
    partners = _partners(first, glide_systems(orientation))
    number, opposite = partners[rng.integers(len(partners))]
    second = glide_systems(orientation)[number]
    second = second.reversed() if opposite else second
    axis = np.cross(first.normal, second.normal)
    axis /= np.linalg.norm(axis)
    origin = random_position(size, thickness, rng, centre)
    half = min(0.5 * length, 0.35 * thickness / max(abs(axis[2]), 1e-6))
    origin[2] = np.clip(origin[2], 0.1 * thickness + half * abs(axis[2]), None)
    origin[2] = min(origin[2], 0.9 * thickness - half * abs(axis[2]))
    nodes = origin - half * axis, origin + half * axis
    lines = []
    for system in (first, second):
        for node, side in zip(nodes, (-1, 1), strict=True):
            # out of the foil, in the glide plane, bending towards one of the faces
            frame = plane_frame(system.normal, node)
            way = side * np.array([axis @ frame.trace, axis @ frame.down])
            turn = rng.uniform(0.35, 1.1) * rng.choice([-1, 1])
            way = np.array([[np.cos(turn), -np.sin(turn)], [np.sin(turn), np.cos(turn)]]) @ way
            arm = frame.points(_leaving(np.zeros(2), way, frame, thickness, max(size), rng))
            lines.append(Dislocation(arm[::side], system.burgers, extend=False))
    joined = evenly(np.array(nodes))
    lines.append(Dislocation(joined, first.burgers + second.burgers, extend=False))
    return Arrangement("junction", tuple(lines))


def network(
    orientation: FoilOrientation,
    size: tuple[float, float],
    thickness: float,
    rng: np.random.Generator,
    visible: float = 0.75,
    centre: tuple[float, float] | None = None,
    mesh: float | None = None,
    cells: tuple[int, int] | None = None,
) -> Arrangement:
    """A hexagonal "network" in one plane, of three Burgers vectors that add up to zero.

    Lines at the rim of the patch leave the foil or the field.

    Parameters
    ----------
    orientation, size, thickness, rng
        As in :func:`threading_lines`.
    centre : (x, y), optional
        Of the middle, nm; drawn by default.
    visible : float, default 0.75
        Probability of taking a set of which at least two are visible.
    mesh : float, optional
        Length of the sides of the hexagons, nm; drawn from 25 to 60 by default.
    cells : (int, int), optional
        Nodes of one kind along two directions of the network; drawn from 2 to 4 by default.

    Raises
    ------
    ValueError
        If mesh or cells are not above zero, or the crystal has no such three Burgers vectors in
        one plane.

    Examples
    --------
    >>> foil = FoilOrientation("Al", zone_axis=(1, 1, 0), g=(0, 0, 2))
    >>> network(foil, (300, 300), 120, np.random.default_rng(0), cells=(2, 2)).kind
    'network'
    """
    mesh = _length(mesh, rng.uniform(25, 60), "mesh")
    drawn = rng.integers(2, 5, 2)
    rows, columns = map(int, drawn if cells is None else cells)
    require(min(rows, columns) > 0, "cells", "at least 1 x 1", cells)
    systems = _triad(orientation, rng, visible)
    origin = random_position(size, thickness, rng, centre)
    frame = plane_frame(systems[0].normal, origin)
    turns = rng.uniform(0, 2 * np.pi) + 2 * np.pi / 3 * np.arange(3)
    ways = mesh * np.column_stack([np.cos(turns), np.sin(turns)])
    # Nodes of two kinds by their cell: first[i, j] + ways[0] = second[i, j]; a step to the next
    # cell leads over ways[0] and back along another one.
    down, right = ways[0] - ways[1], ways[0] - ways[2]
    middle = 0.5 * ((rows - 1) * down + (columns - 1) * right + ways[0])
    first, second = {}, {}
    for i, j in np.ndindex(rows, columns):
        node = i * down + j * right - middle
        first[i, j] = node + rng.normal(0, 0.12 * mesh, 2)
        second[i, j] = node + ways[0] + rng.normal(0, 0.12 * mesh, 2)
    lines = []
    # each inner side of a hexagon runs from a node of the first kind to one of the second, so that
    # at each node the three Burgers vectors all go out or all come in
    steps = ((0, 0), (1, 0), (0, 1))
    for (i, j), start in first.items():
        for k, (di, dj) in enumerate(steps):
            if (i - di, j - dj) in second:
                path = bowed(start, second[i - di, j - dj], rng.normal(0, 0.06) * mesh)
            else:
                path = _leaving(start, ways[k], frame, thickness, max(size), rng)
            lines.append(Dislocation(frame.points(path), systems[k].burgers, extend=False))
    for (i, j), end in second.items():
        for k, (di, dj) in enumerate(steps):
            if (i + di, j + dj) not in first:
                path = _leaving(end, -ways[k], frame, thickness, max(size), rng)[::-1]
                lines.append(Dislocation(frame.points(path), systems[k].burgers, extend=False))
    return Arrangement("network", tuple(lines))


def tangle(
    orientation: FoilOrientation,
    size: tuple[float, float],
    thickness: float,
    rng: np.random.Generator,
    visible: float = 0.75,
    centre: tuple[float, float] | None = None,
    n: int | None = None,
) -> Arrangement:
    """A "tangle": wavy lines of several glide systems through one small region.

    Parameters
    ----------
    orientation, size, thickness, rng, visible
        As in :func:`threading_lines`.
    centre : (x, y), optional
        Of the middle, nm; drawn by default.
    n : int, optional
        Number of lines; drawn from 4 to 9 by default.

    Raises
    ------
    ValueError
        If n is below 1.

    Examples
    --------
    >>> foil = FoilOrientation("Al", zone_axis=(1, 1, 0), g=(0, 0, 2))
    >>> len(tangle(foil, (300, 300), 120, np.random.default_rng(0), n=4).dislocations)
    4
    """
    drawn = int(rng.integers(4, 10))
    n = drawn if n is None else int(n)
    require(n > 0, "n", "at least one line", n)
    middle = random_position(size, thickness, rng, centre)[:2]
    lines: list[Dislocation] = []
    for _ in range(n):
        origin = tuple(middle + rng.normal(0, 0.06 * max(size), 2))
        part = bowed_lines(orientation, 1, size, thickness, rng, visible, origin, waviness=2.5)
        lines += part.dislocations
    return Arrangement("tangle", tuple(lines))


@lru_cache(maxsize=32)
def joining_systems(orientation: FoilOrientation) -> tuple[Glide, ...]:
    """Glide systems that form a `junction` with another one."""
    systems = glide_systems(orientation)
    return tuple(system for system in systems if len(_partners(system, systems)))


def _partners(first: Glide, systems: tuple[Glide, ...]) -> np.ndarray:
    """Number and sign (n, 2) of the systems on other planes with which a junction lowers b**2."""
    normals, burgers = (np.array([getattr(s, n) for s in systems]) for n in ("normal", "burgers"))
    other_plane = np.abs(normals @ first.normal) < np.cos(0.2)
    parts = (burgers**2).sum(axis=1) + first.burgers @ first.burgers
    total = parts[:, None] + 2 * np.outer(burgers @ first.burgers, (1, -1))
    joins = other_plane[:, None] & (total > 1e-6) & (total < 0.999 * parts[:, None])
    return np.argwhere(joins)


def _leaving(
    start: np.ndarray,
    way: np.ndarray,
    frame: PlaneFrame,
    thickness: float,
    width: float,
    rng: np.random.Generator,
) -> np.ndarray:
    """Path (n, 2) from a point in a plane along `way`, bending to a face, until it is outside."""
    way = way / np.linalg.norm(way)
    side = np.sign(way[1]) if abs(way[1]) > 1e-9 else rng.choice([-1.0, 1.0])
    radius = rng.uniform(100, 400)
    t = np.linspace(0, 1.5 * width, 400)
    path = start + t[:, None] * way
    path[:, 1] += side * t**2 / (2 * radius)
    height = frame.origin[2] + path[:, 1] * frame.down[2]
    outside = (height < -BEYOND) | (height > thickness + BEYOND)
    path = path[: np.argmax(outside) + 1] if outside.any() else path
    return evenly(path if len(path) > 1 else np.array([start, start + way]))


def _triad(orientation, rng, visible):
    found = triads(orientation)
    if not found:
        raise ValueError(
            f"no three Burgers vectors of {orientation.crystal.name} in one glide plane add up to "
            "zero; take another kind than 'network'."
        )
    g = orientation.g_vector()
    shown = [t for t in found if sum(abs(g @ s.burgers) > 0.5 for s in t) >= 2]
    if shown and rng.random() < visible:
        found = tuple(shown)
    # seen edge-on a network is only a line; lying in the foil it does not reach the faces
    weights = np.array([0.1 + abs(t[0].normal[2]) * np.hypot(*t[0].normal[:2]) for t in found])
    three = list(found[rng.choice(len(found), p=weights / weights.sum())])
    rng.shuffle(three)
    return [s.reversed() for s in three] if rng.random() < 0.5 else three
