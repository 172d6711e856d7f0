"""Painters of all that is no dislocation: boundaries, traces, fringes, particles and damage."""

from __future__ import annotations

from functools import partial

import numpy as np
from scipy import ndimage

from benchmarks.detection.scenes.foil import (
    BOUNDARY,
    FRINGE,
    PARTICLE,
    SIDE_PX,
    TRACE,
    Foil,
    X,
    Y,
    bump,
    sometimes,
    step,
)
from benchmarks.training.recipe import look_alikes, surroundings
from benchmarks.training.recipe.canvas import Canvas
from hyperspy_stereo.simulation.specimens.deformed import log_uniform

Contrast = tuple[np.ndarray, np.ndarray]  # a change of the foil, and the mask of its area


def paint_background(foil: Foil) -> None:
    """Paint slow changes of brightness, a texture that is weaker than the lines, and dirt."""
    canvas = Canvas(SIDE_PX, foil.rng, 0.0)
    surroundings.paint_background(canvas)
    logarithm = np.log(canvas.image[0])
    texture = np.std(logarithm - ndimage.uniform_filter(logarithm, 13)) + 1e-6
    foil.log += logarithm * min(foil.rng.uniform(0.05, 0.35) * foil.contrast / texture, 1)
    if foil.rng.random() < 0.4:
        foil.add_from_canvas(lambda dirty, _: surroundings.paint_distractors(dirty), PARTICLE)


def _inclined_wall(foil: Foil, distance: np.ndarray) -> Contrast:
    rng = foil.rng
    half_width = log_uniform(rng, 4, 30) * foil.patches(0.35, 1, 4)
    n_fringes = float(np.clip(2 * half_width.mean() / log_uniform(rng, 4.5, 13), 1.5, 10))
    depth = (distance + rng.uniform(0, 0.8) * foil.field(20, 70)) / half_width
    inside = step(1.5 * (half_width - np.abs(distance)))
    wave = np.cos(0.5 * np.pi * n_fringes * depth + rng.uniform(0, 3)) ** 2
    absorption = 1 - rng.uniform(0, 0.8) * (1 - depth.clip(-1, 1) ** 2)
    return -inside * (wave * absorption + rng.uniform(-0.3, 0.6)), inside > 0.3


def _edge_on_wall(foil: Foil, distance: np.ndarray) -> Contrast:
    rng = foil.rng
    sigma = log_uniform(rng, 0.8, 4.5) * foil.patches(0.4, 4, 14)
    distance = distance + sometimes(rng, 0.45, 0, 2) * foil.field(20, 60)
    flank = sometimes(rng, 0.55, 0.1, 0.8) * bump(distance - 2.2 * sigma, sigma)
    spots = foil.patches(0.9 if rng.random() < 0.55 else 0.2, 30, 90)
    return spots * (flank - bump(distance, sigma)), np.abs(distance) < 2 * sigma + 1


def _wall(foil: Foil, distance: np.ndarray) -> Contrast:
    """Return a boundary at some distance in px, inclined or edge-on."""
    draw = _inclined_wall if foil.rng.random() < 0.33 else _edge_on_wall
    change, area = draw(foil, distance)
    return log_uniform(foil.rng, 0.6, 2.2) * foil.patches(0.5, 3, 12) * change, area


def _rocking_curve(foil: Foil) -> np.ndarray:
    """Return the bend contours of a crumpled foil."""
    rng = foil.rng
    tilt = foil.field(1, 5) + rng.uniform(0, 0.3) * foil.field(6, 16)
    tilt += rng.uniform(0, 0.06) * foil.field(25, 60) + rng.normal(0, 0.6)
    slope = float(np.hypot(*np.gradient(tilt[::4, ::4])).mean()) / 4
    squared = 1 + (tilt / (log_uniform(rng, 6, 40) * slope)) ** 2
    return -rng.uniform(1, 3.5) * np.sin(rng.uniform(1, 5) * np.sqrt(squared)) ** 2 / squared


def paint_contours(foil: Foil) -> None:
    foil.add(_rocking_curve(foil), FRINGE)


def paint_boundary(foil: Foil, distance: np.ndarray, is_free: np.ndarray | float = 1.0) -> None:
    """Paint a boundary, and another grain at positive distances, in the part that `is_free`."""
    rng = foil.rng
    grain = step(distance / rng.uniform(0.5, 3)) * is_free
    brightness = rng.normal(0, 0.2) if rng.random() < 0.15 else rng.normal(-0.4, 1.1)
    foil.log += foil.contrast * grain * (brightness + rng.uniform(0, 0.25) * foil.field(8, 70))
    if rng.random() < 0.25:
        foil.add(grain * _rocking_curve(foil), FRINGE)
    elif rng.random() < 0.2:  # a grain that diffracts strongly shows all damage
        foil.add(-rng.uniform(0.3, 0.9) * grain * (foil.field(25, 80) + 1).clip(0), PARTICLE)
    if rng.random() < 0.45:
        foil.matrix *= 1 - grain
    change, area = _wall(foil, distance)
    area &= is_free > 0.5
    foil.add(change * is_free, BOUNDARY, area)
    foil.matrix *= 1 - ndimage.uniform_filter(area.astype(np.float32), 3)


def paint_grains(foil: Foil) -> None:
    """Paint laths, or boundaries of which the later ones end at an earlier one."""
    rng = foil.rng
    is_free = np.ones(X.shape, np.float32)
    angle = rng.uniform(0, 6.3)
    are_laths = rng.random() < 0.3
    for _ in range(rng.integers(1, 4)):
        angle += rng.normal(0, 0.06) if are_laths else rng.uniform(0.8, 2.4)
        bend = rng.choice([0, 4, 10, 25])
        distance = foil.distance(angle, rng.uniform(-0.15, 0.45) * SIDE_PX, bend)
        paint_boundary(foil, distance, is_free)
        is_free = is_free * step(-distance)


def paint_polygons(foil: Foil) -> None:
    """Paint thin boundaries that meet in triple junctions, between grains of similar grey."""
    rng = foil.rng
    n_grains = int(log_uniform(rng, 3, 14))
    bend = rng.uniform(0, 8)
    x = X + bend * foil.field(2, 4)
    y = Y + bend * foil.field(2, 4)
    centres = rng.uniform(-0.1, 1.1, (n_grains, 2)).astype(np.float32) * SIDE_PX
    squares = (x - centres[:, :1, None]) ** 2 + (y - centres[:, 1:, None]) ** 2
    grain = squares.argmin(axis=0)
    spacings = np.linalg.norm(centres[:, None] - centres, axis=2) + np.float32(1e-6)
    to_edges = (squares - squares.min(axis=0)) / (2 * spacings[:, grain])
    np.put_along_axis(to_edges, grain[None], SIDE_PX, axis=0)
    side = np.sign(grain - to_edges.argmin(axis=0)).astype(np.float32)
    change, area = _wall(foil, side * to_edges.min(axis=0) * rng.uniform(1, 2.2))
    greys = rng.normal(0, log_uniform(rng, 0.12, 1), n_grains).astype(np.float32)
    foil.add(change + ndimage.uniform_filter(greys[grain], 3), BOUNDARY, area)
    foil.matrix *= (rng.random(n_grains) < 0.7)[grain] & ~area


def paint_vacuum(foil: Foil, height: np.ndarray) -> None:
    """Paint vacuum or glue where a height in px is negative, and the rim of the specimen."""
    rng = foil.rng
    inside = step(height / rng.uniform(0.5, 2))
    brightness = rng.uniform(0.3, 2) if rng.random() < 0.8 else -rng.uniform(1, 3)
    foil.log = inside * foil.log + (1 - inside) * (foil.log.mean() + foil.contrast * brightness)
    foil.matrix *= step(height - 2)
    foil.label[height < 1] = 0
    if rng.random() < 0.7:
        change, area = _wall(foil, (height - 2) * rng.uniform(1, 2))
        foil.add(change, BOUNDARY, area)
    foil.label[np.abs(height) < 3] |= BOUNDARY


def paint_fringes(foil: Foil, height: np.ndarray) -> None:
    """Paint thickness fringes that follow a height in px, and have cusps at the lines."""
    rng = foil.rng
    period = log_uniform(rng, 4.5, 30)
    height = height + rng.uniform(0, 18) * foil.field(2, 5) + rng.uniform(0, 3) * foil.field(8, 25)
    strain = ndimage.uniform_filter(foil.lines, int(rng.integers(7, 25))) / foil.contrast
    height += rng.uniform(-1.2, 1.2) * period * strain
    phase = np.pi * height / period * np.exp(rng.uniform(-0.25, 0.4) * height / SIDE_PX)
    fading = np.exp(-np.abs(height) / log_uniform(rng, 60, 1200) + 0.3 * foil.field(1, 4))
    wave = (np.cos(phase) ** 2) ** rng.uniform(0.6, 2.2)
    strength = log_uniform(rng, 0.3, 1.8) * foil.patches(0.55, 60, 140)
    foil.add(-strength * fading * wave, FRINGE, fading > 0.25)
    foil.lines *= 1 - sometimes(rng, 0.6, 0, 0.75) * (1 - wave) * fading.clip(0, 1)


def paint_wedge(foil: Foil) -> None:
    rng = foil.rng
    offset = -rng.uniform(0.2, 0.8) * SIDE_PX
    height = foil.distance(rng.uniform(0, 6.3), offset, rng.uniform(0, 30))
    paint_fringes(foil, height)
    if height.min() < 0:
        paint_vacuum(foil, height)


def paint_film(foil: Foil, growth_angle: float) -> None:
    """Paint the cross-section of a film: its surface, fringes, interfaces and substrate."""
    rng = foil.rng
    depth = foil.distance(growth_angle, -rng.uniform(0.25, 0.9) * SIDE_PX, rng.choice([0, 0, 3]))
    if rng.random() < 0.55:
        paint_fringes(foil, foil.distance(growth_angle + sometimes(rng, 0.4, -1.2, 1.2), -150))
    offsets = [*rng.uniform(-0.3, 0.3, rng.choice([0, 0, 0, 1, 2])), rng.uniform(0.15, 0.75)]
    for offset in offsets:
        distance = foil.distance(growth_angle, offset * SIDE_PX, rng.choice([0, 0, 1]))
        change, area = _wall(foil, distance * rng.uniform(1, 1.6))
        if rng.random() < 0.5:  # the spotty layer in which the film nucleated
            sigma = log_uniform(rng, 1.5, 7)
            change = -rng.uniform(0.7, 2) * bump(distance, sigma) * foil.field(35, 100).clip(-0.3)
            change -= rng.uniform(0, 0.8) * bump(distance - sigma, 1.3)
            area = np.abs(distance) < 2 * sigma
        foil.add(change + rng.normal(0.1, 0.5) * step(distance), BOUNDARY, area)
    foil.matrix *= step(-distance - 2)
    if depth.min() < 0:
        paint_vacuum(foil, depth)


def paint_precipitates(foil: Foil) -> None:
    """Paint round or blocky particles and plates, with a rim and sometimes fringes."""
    rng = foil.rng
    size = log_uniform(rng, 4, 80)
    angle = rng.uniform(0, 6.3)
    start = complex(*rng.uniform(0, SIDE_PX, 2))
    are_in_row = rng.random() < 0.3
    are_plates = size < 9 and rng.random() < 0.6
    depth = np.full(X.shape, -99, np.float32)
    for _ in range(rng.integers(1, 3 + int(120 / size))):
        centre = complex(*rng.uniform(0, SIDE_PX, 2))
        if are_in_row:
            centre = start + rng.uniform(-200, 200) * np.exp(1j * angle)
        turn = angle + 1.3 * rng.integers(2) if are_plates else rng.uniform(0, 3.2)
        offset = (X + 1j * Y - complex(centre)) * complex(np.exp(1j * turn))
        along = np.abs(offset.real) / log_uniform(rng, 1, 4.5 if are_plates else 2.2)
        across = np.abs(offset.imag)
        is_round = not are_plates and rng.random() < 0.75
        radius = np.hypot(along, across) if is_round else np.maximum(along, across)
        depth = np.maximum(depth, size * log_uniform(rng, 0.5, 1.4) - radius)
    depth += rng.uniform(0, 0.12) * min(size, 25) * foil.field(8, 25)
    inside = step(depth / rng.uniform(0.5, 1.5))
    body = rng.normal(-1.2, 1.1) + 0.6 * foil.field(3, 10)
    body += rng.uniform(0, 0.3) * foil.field(20, 70)
    if rng.random() < 0.35:
        ripples = depth if rng.random() < 0.5 else foil.distance(angle, 0, 5)
        body -= rng.uniform(0.4, 1.2) * np.cos(np.pi * ripples / log_uniform(rng, 4, 12)) ** 2
    rim = sometimes(rng, 0.6, 0.4, 1.8) * bump(depth, rng.uniform(0.9, 3))
    foil.add(inside * body - rim * foil.patches(0.7, 6, 60), PARTICLE, depth > -3)
    foil.matrix *= 1 - inside


def paint_clusters(foil: Foil) -> None:
    """Paint dark precipitates of ragged outline, which gather in some parts of the foil."""
    rng = foil.rng
    field = foil.field(16, 70) + rng.uniform(0.3, 1.5) * foil.field(3, 8)
    is_particle = field > np.quantile(field[::4, ::4], 1 - log_uniform(rng, 0.02, 0.15))
    thickness = ndimage.gaussian_filter(is_particle.astype(np.float32), rng.uniform(0.7, 1.5))
    foil.add(-rng.uniform(1.2, 2.8) * thickness, PARTICLE, thickness > 0.1)
    foil.matrix *= 1 - thickness


def paint_damage(foil: Foil) -> None:
    """Paint black dots, or the mottle and the specks that ion milling leaves."""
    rng = foil.rng
    patches = foil.patches(0.8, 2, 6)
    if rng.random() < 0.45:
        mottle = foil.field(35, 130) + rng.uniform(0, 0.8) * foil.field(12, 35)
        specks = (mottle - rng.uniform(-1, 1.3)).clip(0)
        foil.add(-log_uniform(rng, 0.15, 0.7) * specks * np.sqrt(patches), PARTICLE)
        return
    change = np.zeros(X.shape, np.float32)
    density = log_uniform(rng, 1e-4, 5e-3)  # 1/px²
    lobes = sometimes(rng, 0.35, 0.3, 1)
    for sigma in (rng.uniform(0.9, 1.8), rng.uniform(1.8, 3), rng.uniform(2.5, 4.5)):
        is_centre = rng.random(X.shape, np.float32) < density * patches * (1.5 / sigma) ** 2
        dots = is_centre * (0.3 + 1.5 * rng.random(X.shape, np.float32)) * 6.3 * sigma**2
        stretch = log_uniform(rng, 0.75, 1.33)
        dots = ndimage.gaussian_filter(dots, (sigma * stretch, sigma / stretch), truncate=3)
        change += lobes * np.roll(dots, round(1.5 * sigma), 0) - dots
    foil.add(np.maximum(change, -2.5), PARTICLE)


def paint_trace(foil: Foil, distance: np.ndarray, is_present: np.ndarray | float = 1.0) -> None:
    """Paint a slip trace, which is seldom a plain dark line: it is bright, two-sided or double."""
    rng = foil.rng
    sigma = log_uniform(rng, 0.9, 3.5)
    across = (distance + sometimes(rng, 0.5, 0, 0.6) * foil.field(15, 50)) / sigma
    phase = rng.uniform(-2.6, 2.6)
    profile = bump(across, 1) * (float(np.cos(phase)) + 1.65 * float(np.sin(phase)) * across)
    area = np.abs(across) < 2.2
    if rng.random() < 0.4:
        second = across - rng.uniform(2, 4)
        profile += rng.uniform(-1, 0.4) * bump(second, 1)
        area |= np.abs(second) < 2
    strength = log_uniform(rng, 0.35, 2.2) * foil.patches(0.4, 8, 50) * is_present
    foil.add(strength * profile, TRACE, area & (is_present > 0.3))


def paint_traces(foil: Foil) -> None:
    """Paint the traces of one slip system or two."""
    rng = foil.rng
    for angle in rng.uniform(0, np.pi, rng.choice([1, 1, 2])):
        for offset in rng.uniform(-0.5, 0.5, rng.integers(1, 5)) * SIDE_PX:
            paint_trace(foil, foil.distance(angle + rng.normal(0, 0.008), offset, rng.random()))


def paint_slip_systems(foil: Foil) -> None:
    """Paint the many crossing traces of a foil that was strained, in pairs with a band between."""
    rng = foil.rng
    for angle in rng.uniform(0, np.pi) + np.cumsum(rng.uniform(0.5, 1.3, rng.integers(1, 4))):
        width = log_uniform(rng, 5, 60)
        centre, spread = rng.uniform(-0.3, 0.3), rng.uniform(0.1, 0.4)
        along = foil.distance(angle + np.pi / 2, 0)
        for offset in rng.normal(centre, spread, int(log_uniform(rng, 1, 8))) * SIDE_PX:
            distance = foil.distance(angle + rng.normal(0, 0.012), offset, 1.5 * rng.random())
            end = rng.uniform(-0.1, 1.2) * SIDE_PX
            is_present = step((end - rng.choice([-1, 1]) * along) / 8)
            paint_trace(foil, distance, is_present)
            paint_trace(foil, distance - width * rng.uniform(0.9, 1.1), is_present)
            band = step(distance) * step(width - distance) * is_present
            foil.log += foil.contrast * rng.normal(0.1, 0.4) * band


def _paint_twins(canvas: Canvas, contrast: float) -> None:
    painter = surroundings.twins if canvas.rng.random() < 0.5 else surroundings.lamellae
    painter(canvas, canvas.rng.uniform(0, np.pi))


# How often each painter works.
CLUTTER = (
    (7, paint_grains),
    (2.5, paint_polygons),
    (3, paint_wedge),
    (3, paint_contours),
    (4.5, paint_precipitates),
    (1.5, paint_clusters),
    (5, paint_damage),
    (2, paint_traces),
    (1.2, partial(Foil.add_from_canvas, painter=_paint_twins, bit=BOUNDARY)),
    (1.5, partial(Foil.add_from_canvas, painter=look_alikes.paint_voids, bit=PARTICLE)),
    (1.8, partial(Foil.add_from_canvas, painter=look_alikes.paint_fault_ribbons, bit=TRACE)),
    (0.6, partial(Foil.add_from_canvas, painter=look_alikes.paint_moire, bit=FRINGE)),
    (0.8, partial(Foil.add_from_canvas, painter=look_alikes.paint_curtains, bit=FRINGE)),
)


def paint_clutter(foil: Foil, n_kinds: int) -> None:
    """Paint some different kinds of clutter."""
    frequencies, painters = zip(*CLUTTER, strict=True)
    probabilities = np.divide(frequencies, sum(frequencies))
    for number in foil.rng.choice(len(painters), n_kinds, replace=False, p=probabilities):
        painters[number](foil)
