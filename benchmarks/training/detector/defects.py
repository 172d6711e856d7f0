"""The dislocations, faults and small defects of a random specimen. Lengths are px."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise

import numpy as np
from scipy.ndimage import gaussian_filter1d
from scipy.spatial import Voronoi

from benchmarks.training.detector.specimens import START, TETRAHEDRON, Specimen, normalise
from hyperspy_stereo.simulation.specimens.deformed import log_uniform

BEAM = np.array([0, 0, 1])
N_GLIDE_POINTS = 120
MAX_LINES = 330
BOUNDARY_STEP_PX = 15  # counted for each line of a boundary, so that it ends outside the scene


def draw_specimen(seed: Sequence[int], side: int) -> Specimen:
    """Return a foil with one or two arrangements of dislocations, and perhaps small defects."""
    foil = Specimen(seed, side)
    rng = foil.rng
    subject = rng.choice(list(SUBJECTS), p=list(SUBJECTS.values()))
    if foil.is_plain:
        subject = rng.choice(list(PLAIN_SUBJECTS), p=list(PLAIN_SUBJECTS.values()))
        foil.cover(rng.uniform(0.08, 0.3))
    if subject is not None:
        subject(foil)
    if subject not in (add_mixed, None) and rng.random() < 0.5:
        foil.target_length *= rng.uniform(0.05, 0.5)
        add_others = add_loops if rng.integers(4) == 3 else add_mixed
        add_others(foil)
    if not foil.is_plain or rng.random() < 0.35:
        add_small_defects(foil)
    return foil


def add_mixed(foil: Specimen) -> None:
    """Add lines that have glided or climbed, anywhere."""
    climbed_fraction = foil.rng.random()
    median_length = log_uniform(foil.rng, 40, 350)
    added = 0.0
    while added < foil.target_length and len(foil.lines) < MAX_LINES:
        added += _add_one(foil, foil.draw_position(), climbed_fraction, median_length)


def add_tangles(foil: Specimen) -> None:
    """Add short lines that crowd along a few walls."""
    rng = foil.rng
    walls = [
        _climb(foil, foil.draw_position(), rng.uniform(0, 7), 0.5, log_uniform(rng, 30, 500))
        for _ in range(rng.integers(1, 6))
    ]
    centres = np.vstack(walls)[:, :2]
    foil.wiggle = rng.uniform(0.5, 1.2)
    sigma = log_uniform(rng, 5, 30)
    added = 0.0
    while added < 1.3 * foil.target_length and len(foil.lines) < MAX_LINES:
        middle = foil.draw_position()
        middle[:2] = centres[rng.integers(len(centres))] + rng.normal(0, sigma, 2)
        added += _add_one(foil, middle, 0.7, 60)


def add_steep(foil: Specimen) -> None:
    """Add lines that are seen nearly end-on."""
    rng = foil.rng
    mean_slope = rng.normal(0, 0.3, 2)
    z = np.arange(-0.2 * foil.thickness, 1.2 * foil.thickness, foil.step)
    for _ in range(int(log_uniform(rng, 10, 130))):
        slopes = mean_slope + rng.normal(0, 0.1, 2) + rng.normal(0, 0.12, (len(z), 2))
        xy = foil.draw_position()[:2] + foil.step * np.cumsum(slopes, axis=0)
        foil.add_line(np.column_stack([xy, z]), foil.draw_system()[0])


def add_network(foil: Specimen) -> None:
    """Add the edges of a mesh. Each cell is a loop, so that Burgers vectors are conserved."""
    rng = foil.rng
    cell = np.clip(1.8 * foil.side**2 / foil.target_length, 6 * foil.width + 8, 200)
    n = int(1.7 * foil.side / cell) + 3
    row, column = np.indices((n, n)).reshape(2, -1)
    centres = cell * np.column_stack([column + row % 2 / 2 - n / 2, 0.87 * row - 0.43 * n])
    mesh = Voronoi(centres + rng.normal(0, cell * log_uniform(rng, 0.06, 0.8), centres.shape))
    stretch = np.diag([rng.uniform(0.6, 1), rng.uniform(1, 1.6)])
    angle = rng.uniform(0, 7)
    deformation = stretch @ [[np.cos(angle), -np.sin(angle)], [np.sin(angle), np.cos(angle)]]
    xy = mesh.vertices @ deformation

    is_spatial = rng.random() < 0.65
    steepness = 0.3 if is_spatial else log_uniform(rng, 0.3, 2)
    slope = rng.normal(0, steepness * foil.thickness / foil.side, 2)
    roughness = rng.uniform(0.15, 0.6) if is_spatial else 0.02
    z = xy @ slope + foil.thickness * rng.normal(0.5, roughness, len(xy))
    nodes = np.column_stack([xy + foil.side / 2, z])
    corners = rng.integers(4, size=len(centres))
    if rng.random() < 0.3:  # a regular net
        corners = (column + 2 * (row % 2)) % 3

    foil.n_groups += 1
    for (left, right), ends in zip(mesh.ridge_points, mesh.ridge_vertices, strict=True):
        if min(ends) < 0 or corners[left] == corners[right] or np.abs(xy[ends]).max() > foil.side:
            continue
        first, last = nodes[ends]
        chord = last - first
        across = (mesh.points[left] - mesh.points[right]) @ deformation
        sense = np.sign(chord[0] * across[1] - chord[1] * across[0])
        b = sense * (TETRAHEDRON[corners[left]] - TETRAHEDRON[corners[right]]) @ foil.to_lab
        length = np.linalg.norm(chord)
        along = np.linspace(0, 1, int(length / foil.step) + 2)[:, None]
        bows = np.sin(np.pi * along * [1, 2, 3]) @ (rng.normal(0, 1, (3, 3)) / [[1], [3], [6]])
        foil.add_line(first + along * chord + 0.14 * foil.wiggle * length * bows, b, is_joined=True)


def add_pile_ups(foil: Specimen, has_faults: bool = False) -> None:
    """Add rows of lines on one slip plane each, or of partials with a fault in every other gap."""
    rng = foil.rng
    for _ in range(rng.integers(1, 5)):
        b, normal = foil.draw_system()
        normal = normalise(normal + BEAM * np.sign(normal[2]) * rng.uniform(0, 1.2))
        trace = normalise(np.cross(normal, BEAM))
        middle = np.append(foil.draw_position()[:2], foil.thickness / 2)
        along = np.linspace(-0.5, 0.5, N_GLIDE_POINTS) * N_GLIDE_POINTS * foil.step
        bow = np.clip(along / foil.thickness * rng.normal(0, 0.8), -0.8, 0.8)
        angle = np.pi / 2 + rng.uniform(-0.7, 0.7)
        gap = foil.width * (log_uniform(rng, 4, 40) if has_faults else log_uniform(rng, 1.4, 12))
        growth = rng.uniform(1, 1.12)
        splitting = np.cross(normal, b) / np.sqrt(3)
        jump = rng.choice([-1, 1, -1, 1, 0]) / 3
        middle -= 5 * gap * trace
        lines = []
        for number in range(rng.integers(3, 26)):
            angles = angle + rng.normal(0, 0.04) + bow + _wander(foil, 0.12 * foil.wiggle)
            lines.append(_glide(foil, normal, middle, angles))
            partial = (b + splitting * (-1) ** number) / 2
            foil.add_line(_trim(foil, lines[-1]), partial if has_faults else b)
            if has_faults and number % 2:
                _add_fault(foil, lines[-2][::3], lines[-1][::3], jump)
            middle = middle + trace * gap * rng.lognormal(0, 0.5 if has_faults else 0.15)
            gap *= growth


def add_faults(foil: Specimen) -> None:
    """Add wide stacking faults, or split dislocations."""
    rng = foil.rng
    if rng.random() < 0.6:
        add_pile_ups(foil, has_faults=True)
        return
    separation = foil.width * log_uniform(rng, 1.2, 5)
    added = 0.0
    while added < foil.target_length and len(foil.lines) < 60:
        b, normal = foil.draw_system()
        middle = foil.draw_position()
        angles = rng.normal(0, 0.6) + _wander(foil, 0.4 * foil.wiggle)
        leading = _trim(foil, _glide(foil, normal, middle, angles))
        trailing = leading + separation * normalise(np.cross(normal, leading[-1] - leading[0]))
        added += foil.add_line(leading, 0.6 * b) + foil.add_line(trailing, 0.6 * b)
        _add_fault(foil, leading[::2], trailing[::2], rng.choice([-1, 0, 0, 1]) / 3)


def add_parallel(foil: Specimen) -> None:
    """Add one or two families of parallel lines, or low-angle boundaries."""
    rng = foil.rng
    for _ in range(rng.choice([1, 1, 2])):
        angle = rng.uniform(0, 7)
        median_length = log_uniform(rng, 50, 700)
        scatter = log_uniform(rng, 0.01, 0.3)
        is_boundary = rng.random() < 0.3
        middle = foil.draw_position()
        b, _ = foil.draw_system()
        gap = foil.width * log_uniform(rng, 1.6, 6)
        across = np.array([-np.sin(angle + 0.4), np.cos(angle + 0.4), 0])
        added = 0.0
        while added < 0.7 * foil.target_length and len(foil.lines) < 200:
            if is_boundary:
                middle = middle + gap * rng.lognormal(0, 0.15) * across
                points = _climb(foil, middle, angle, 0.04, min(median_length, 120))
                added += BOUNDARY_STEP_PX + foil.add_line(points, b)
                continue
            middle = foil.draw_position()
            heading = angle + rng.normal(0, scatter)
            length = median_length * rng.lognormal(0, 0.5)
            points = _climb(foil, middle, heading, 0.4 * foil.wiggle**2, length)
            vector = b * rng.choice([-1, 1]) if rng.random() < 0.6 else foil.draw_system()[0]
            added += foil.add_line(points, vector)


def add_loops(foil: Specimen) -> None:
    """Add prismatic loops, of which some may be faulted."""
    rng = foil.rng
    median_radius = foil.width * log_uniform(rng, 0.9, 6)
    has_faults = rng.random() < 0.3
    added = 0.0
    while added < foil.target_length and len(foil.lines) < 220:
        b, _ = foil.draw_system()
        normal = normalise(normalise(b) + rng.normal(0, 0.25, 3))
        centre = foil.draw_position()
        radius = median_radius * rng.lognormal(0, 0.45)
        angles = np.linspace(0, 2 * np.pi, int(np.clip(6.3 * radius / foil.step, 8, 60)) + 1)
        major = normalise(np.cross(normal, rng.normal(size=3)))
        axes = radius * np.array([major * rng.uniform(1, 1.5), np.cross(normal, major)])
        points = centre + _directions(angles) @ axes
        added += foil.add_line(points, b)
        if has_faults and rng.random() < 0.6:
            jump = rng.choice([-1, 1]) / 3
            corners = points[np.linspace(0, len(points) - 1, 9).astype(int)]
            foil.triangles += [np.r_[centre, p, q, jump] for p, q in pairwise(corners)]


def add_small_defects(foil: Specimen) -> None:
    """Add damage, precipitates, particles, cavities and decorations, each to some foils."""
    rng = foil.rng

    def scatter(min_count: float, max_count: float) -> np.ndarray:
        count = int(log_uniform(rng, min_count, max_count))
        return rng.uniform(0, [foil.side, foil.side, foil.thickness], (count, 3))

    if rng.random() < 0.4:  # ion or neutron damage
        centres = scatter(8, 600)
        radius = foil.width * log_uniform(rng, 0.2, 0.6)
        strain = log_uniform(rng, 0.1, 0.8)
        _add_spheres(foil, centres, radius, strain, rng.uniform(0, 0.12), is_loop=True)
    if rng.random() < 0.15:  # coherent precipitates
        centres = scatter(3, 90)
        radius = foil.width * log_uniform(rng, 0.5, 2.2)
        _add_spheres(foil, centres, radius, log_uniform(rng, 0.15, 1.2), rng.uniform(-0.1, 0.3))
    if rng.random() < 0.28:  # particles and dirt
        radius = log_uniform(rng, 1.5, 18)
        centres = scatter(1, 500 / radius)
        strain = rng.uniform(0, 0.3)
        absorption = rng.uniform(-0.3, 1)
        max_aspect = rng.choice([1.3, 2.2])
        _add_spheres(foil, centres, radius, strain, absorption, phase=0.3, max_aspect=max_aspect)
    if rng.random() < 0.13:  # cavities
        radius = log_uniform(rng, 2, 16)
        _add_spheres(foil, scatter(3, 500 / radius), radius, 0, -rng.uniform(0, 0.25), phase=-1)
    if foil.lines and rng.random() < 0.16:  # decorated lines
        points = np.vstack(foil.lines)[:, START]
        is_decorated = rng.random(len(points)) < log_uniform(rng, 0.05, 0.7)
        points = points[is_decorated & (points[:, 2] > 0) & (points[:, 2] < foil.thickness)]
        centres = points + rng.normal(0, 0.4 * foil.width, points.shape)
        radius = foil.width * rng.uniform(0.3, 0.8)
        _add_spheres(foil, centres, radius, 0.3, rng.uniform(0, 0.6), is_loop=True)


def _add_spheres(
    foil: Specimen,
    centres: np.ndarray,
    median_radius: float,
    strain: float,
    absorption: float,
    phase: float = 0.0,
    max_aspect: float = 1.0,
    is_loop: bool = False,
) -> None:
    """Add inclusions, whose lobes lie along g, or tiny loops, whose lobes lie anyhow."""
    rng = foil.rng
    n = len(centres)
    radii = median_radius * rng.lognormal(0, 0.35, n)
    lobes = rng.normal(0, 1, (n, 3)) if is_loop else foil.g * rng.lognormal(0, 0.3, (n, 1))
    absorptions = absorption * rng.lognormal(0, 0.4, n)
    habits = rng.uniform(0, 7) + rng.choice([1.57, 1.05, 2.4]) * rng.integers(3, size=n)
    axes = _directions(habits + rng.normal(0, 0.1, n))
    aspects = rng.uniform(1, max_aspect, n)
    columns = centres, radii, strain * lobes, absorptions, np.full(n, phase), axes, aspects
    foil.spheres.append(np.column_stack(columns))


def _add_fault(foil: Specimen, first: np.ndarray, second: np.ndarray, jump: float) -> None:
    """Add triangles between two lines; the `jump` is g·R."""
    is_near = np.abs(first[:-1, 2] - foil.thickness / 2) < foil.thickness + 3 * foil.step
    for k in np.flatnonzero(is_near & (jump != 0)):
        foil.triangles.append(np.r_[first[k], first[k + 1], second[k], jump])
        foil.triangles.append(np.r_[second[k + 1], second[k], first[k + 1], jump])


def _add_one(
    foil: Specimen, middle: np.ndarray, climbed_fraction: float, median_length: float
) -> float:
    """Add a line, a close pair or a fork, and return its length."""
    rng = foil.rng

    def glide(normal: np.ndarray, through: np.ndarray, scatter: float) -> np.ndarray:
        angles = rng.normal(0, scatter) + np.pi * rng.integers(2) + _wander(foil, foil.wiggle)
        return _trim(foil, _glide(foil, normal, through, angles))

    b, normal = foil.draw_system()
    if rng.random() < climbed_fraction:
        angle = rng.uniform(0, 7)
        points = _climb(foil, middle, angle, foil.wiggle, median_length * rng.lognormal(0, 0.6))
    else:
        points = glide(normal, middle, 0.7)
    added = foil.add_line(points, b)
    kind = rng.random()
    if kind < 0.06:
        added += foil.add_line(points + rng.normal(0, 1.5 * foil.width, 3), b * rng.choice([-1, 1]))
    elif kind < 0.2 and len(points) > 6:
        node = points[rng.integers(2, len(points) - 2)]
        b, normal = foil.draw_system()
        arm = glide(normal, node, 0.8)
        first = np.linalg.norm(arm - node, axis=1).argmin()
        added += foil.add_line(arm[first:], b, is_joined=True)
    return added


def _wander(foil: Specimen, wiggle: float, n: int = N_GLIDE_POINTS) -> np.ndarray:
    """Return the angles along a line that wanders, bows out between pins, or zigzags."""
    rng = foil.rng
    index = np.arange(n)
    noise = gaussian_filter1d(rng.normal(size=n), log_uniform(rng, 1.5, 14))
    angles = wiggle * noise / noise.std()
    kind = rng.random()
    if kind < 0.5:
        pins = np.cumsum(rng.exponential(log_uniform(rng, 3, 22), n) + 2) - 20
        arc = np.searchsorted(pins, index).clip(1)
        along = (index - pins[arc - 1]) / (pins[arc] - pins[arc - 1])
        turns = rng.choice([-2.5, 2.5]) * (along - 0.5) if kind < 0.3 else rng.normal(size=n)[arc]
        angles = 0.6 * angles + wiggle * turns
    if rng.random() < 0.25:
        radius = log_uniform(rng, 25, 300) * rng.choice([-1, 1])
        angles += (index - n // 2) * foil.step / radius
    return angles


def _glide(
    foil: Specimen, normal: np.ndarray, middle: np.ndarray, angles: np.ndarray
) -> np.ndarray:
    """Return a line in a slip plane, whose `angles` count from the trace of the plane."""
    trace = normalise(np.cross(normal, BEAM))
    points = np.cumsum(foil.step * _directions(angles) @ [trace, np.cross(normal, trace)], axis=0)
    return points - points[len(points) // 2] + middle


def _climb(
    foil: Specimen, middle: np.ndarray, angle: float, wiggle: float, length: float
) -> np.ndarray:
    """Return a line that has climbed: it enters by one face, and leaves by either."""
    rng = foil.rng
    n = int(length / foil.step) + 4
    xy = np.cumsum(foil.step * _directions(angle + _wander(foil, wiggle, max(n, 30))[:n]), axis=0)
    depths = rng.uniform(0.1, 0.9, 2 + int(rng.random() * length / foil.thickness))
    faces = [-0.15, 1.15]
    depths[[0, -1]] = rng.permutation(faces) if len(depths) == 2 else rng.choice(faces, 2)
    z = foil.thickness * np.interp(np.linspace(0, 1, n), np.linspace(0, 1, len(depths)), depths)
    points = np.column_stack([xy - xy[n // 2] + middle[:2], z])
    along = np.r_[0, np.cumsum(np.linalg.norm(np.diff(points, axis=0), axis=1))]
    even = np.linspace(0, along[-1], int(along[-1] / foil.step) + 2)
    return np.column_stack([np.interp(even, along, each) for each in points.T])


def _trim(foil: Specimen, points: np.ndarray) -> np.ndarray:
    """Return the part about the middle of a line that stays near the foil."""
    middle = len(points) // 2
    outside = np.flatnonzero(~foil.is_near_foil(points))
    first = max(outside[outside < middle], default=0)
    last = min(outside[outside > middle], default=len(points))
    return points[first : last + 1]


def _directions(angles: np.ndarray) -> np.ndarray:
    return np.column_stack([np.cos(angles), np.sin(angles)])


# How often each is the subject of a scene.
SUBJECTS = {
    add_mixed: 0.32,
    add_network: 0.21,
    add_pile_ups: 0.11,
    add_parallel: 0.11,
    add_loops: 0.05,
    add_tangles: 0.07,
    add_faults: 0.06,
    add_steep: 0.04,
    None: 0.03,
}
PLAIN_SUBJECTS = {add_mixed: 0.5, add_network: 0.35, add_parallel: 0.08, add_pile_ups: 0.07}
