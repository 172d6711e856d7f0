"""What the lines lie on: uneven backgrounds, dirt, precipitates, boundaries, slip traces.

Distances and brightness are arrays (2, H, W), of both views at once.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

import numpy as np
from scipy import ndimage as ndi

from benchmarks.training.recipe.canvas import Canvas
from hyperspy_stereo.training.recipe.scene import BOUNDARY, DISTRACTOR, IGNORE, LINE

#: a plane through the foil: direction of its normal (rad), position at mid depth (px from the
#: middle of the frame), and how far it moves along the normal from z = 0 to z = 1 (px)
Wall = tuple[float, float, float]
VIEWS = np.arange(2.0)[:, None, None]  #: numbers of the views, for what differs between them


def smooth_field(side: int, knots: int, rng: np.random.Generator) -> np.ndarray:
    """Return smooth random values, mean 0 and spread about 1."""
    grid = rng.standard_normal((knots + 3, knots + 3)).astype(np.float32)
    at = np.linspace(1, knots + 1, side)
    eye = np.eye(knots + 3)
    spread = ndi.map_coordinates(eye, np.meshgrid(np.arange(knots + 3), at), order=1)
    spread = ndi.gaussian_filter1d(spread, side / (2 * knots), axis=0).astype(np.float32)
    values = spread @ grid @ spread.T
    return (values - values.mean()) / (values.std() + 1e-6)


def _soft(gap: np.ndarray, width: float) -> np.ndarray:
    """Smooth step from 0 to 1."""
    return 1 / (1 + np.exp(-np.clip(gap / width, -30, 30)))


def _dip(gap: np.ndarray, width: float) -> np.ndarray:
    return np.exp(-0.5 * (gap / width) ** 2)


def paint_background(canvas: Canvas) -> None:
    """Paint the brightness of the foil without lines."""
    rng, side = canvas.rng, canvas.side
    log = np.zeros((2, side, side), np.float32)
    if rng.random() < 0.8:
        log += rng.uniform(0, 0.3) * smooth_field(side, int(rng.integers(1, 6)), rng)
    if rng.random() < 0.3:  # the views differ slowly
        log[1] += rng.uniform(0, 0.25) * smooth_field(side, 2, rng)
    if rng.random() < 0.6:
        angle, strength = rng.uniform(0, 2 * np.pi), rng.uniform(0, 1.7) ** 1.3
        slope = np.cos(angle) * canvas.x + np.sin(angle) * canvas.y
        log += strength * (slope / side - 0.5)
    if rng.random() < 0.35:
        _add_fringes(canvas, log)
    if rng.random() < 0.35:
        _add_bend_contours(canvas, log)
    _add_textures(canvas, log)
    level = np.exp(rng.uniform(np.log(0.15), np.log(0.85), 1) + rng.normal(0, 0.08, 2))
    log -= log.mean()
    canvas.multiply(level[:, None, None] * np.exp(log))


def _add_fringes(canvas: Canvas, log: np.ndarray) -> None:
    """Thickness fringes along a wedge; the count of fringes differs little between views."""
    rng, side = canvas.rng, canvas.side
    angle = rng.uniform(0, 2 * np.pi)
    count = np.exp(rng.uniform(np.log(0.5), np.log(9)))
    warp = rng.uniform(0, 0.6) * smooth_field(side, int(rng.integers(1, 4)), rng)
    depth, decay, sharp = rng.uniform(0.05, 0.5), rng.uniform(0, 3), rng.uniform(0.6, 2)
    run = canvas.distance(angle, 0, float(rng.choice([-1, 1]))) / side + 0.5
    counts = count * (1 + 0.06 * VIEWS * rng.normal(size=(2, 1, 1)))
    wave = (0.5 + 0.5 * np.cos(2 * np.pi * (counts * run + warp))) ** sharp - 0.5
    log += depth * wave * np.exp(-decay * np.clip(run, 0, 1))


def _add_bend_contours(canvas: Canvas, log: np.ndarray) -> None:
    """Dark bands that wander, some sharp; they move between the views as the beam tilts."""
    rng, side = canvas.rng, canvas.side
    angle = rng.uniform(0, np.pi)
    for _ in range(rng.integers(1, 4)):
        direction = angle + rng.normal(0, 0.4)
        position = rng.uniform(-0.5, 0.5) * side
        warp = rng.uniform(2, 35) * smooth_field(side, int(rng.integers(1, 4)), rng)
        width = np.exp(rng.uniform(np.log(3.5), np.log(70)))
        depth = np.exp(rng.uniform(np.log(0.1), np.log(1.4))) * rng.choice([1, 1, 1, -0.5])
        move = rng.normal(0, 12)
        pair = rng.uniform(1.5, 4) * width if rng.random() < 0.3 else 0
        if rng.random() < 0.4:  # about where a bent foil has one orientation; often closed
            level = smooth_field(side, int(rng.integers(2, 6)), rng)
            slope = np.hypot(*np.gradient(level))
            gap = (level - rng.uniform(-1, 1)) / (slope + 0.5 * slope.mean())
            gap = gap + np.float32(move * VIEWS)
        else:
            gap = canvas.distance(direction, position + move * VIEWS, 0) + warp
        band = np.exp(-0.5 * (gap / width) ** 2)
        if pair:
            band += np.exp(-0.5 * ((gap - pair) / width) ** 2)
        rings = 0.25 * np.cos(2.2 * gap / width) * np.exp(-np.abs(gap) / (4 * width))
        log -= depth * (band + rings * (width > 10))
        if width < 8 and abs(depth) > 0.12:
            canvas.mark(band > 0.4, BOUNDARY)


def _add_textures(canvas: Canvas, log: np.ndarray) -> None:
    """Mottle or grain on a face or within the foil, each with a size and direction of its own."""
    rng, side, margin = canvas.rng, canvas.side, 40  # px beyond the frame, for parallax
    for _ in range(rng.integers(0, 3)):
        noise = rng.standard_normal((side, side + 2 * margin), np.float32)
        size = np.exp(rng.uniform(np.log(0.8), np.log(14)))
        stretch = np.exp(rng.uniform(-0.9, 0.9)) if rng.random() < 0.3 else 1.0
        noise = ndi.gaussian_filter(noise, (size * stretch, size / stretch), truncate=3)
        noise /= noise.std() + 1e-6
        if rng.random() < 0.25:  # dark specks rather than mottle
            noise = np.minimum(noise + rng.uniform(0.5, 1.5), 0)
            noise /= noise.std() + 1e-6
        strength = np.exp(rng.uniform(np.log(0.01), np.log(0.12)))
        z = rng.choice([-1, 1, 0])
        patches = smooth_field(side, 3, rng) if rng.random() < 0.4 else None
        for view in (0, 1):
            shift = (0.5 - view) * (canvas.offset + canvas.half_range * z)
            start = margin + int(np.clip(round(shift), -margin, margin))
            part = strength * noise[:, start : start + side]
            log[view] += part if patches is None else part * np.clip(0.6 + 0.6 * patches, 0, 2)


def paint_light(canvas: Canvas) -> None:
    """Paint what lies over everything: beam falloff, dark areas, shadows."""
    rng, side = canvas.rng, canvas.side
    if rng.random() < 0.3:
        row, column = rng.uniform(0.2, 0.8, 2) * side
        radius = np.hypot(canvas.x - column, canvas.y - row) / side
        canvas.multiply(np.exp(-rng.uniform(0, 1.8) * radius ** rng.uniform(1.5, 4)))
    if rng.random() < 0.2:  # a thick or strongly diffracting area, near black
        angle, position = rng.uniform(0, 2 * np.pi), rng.uniform(0.05, 0.5) * side
        warp = rng.uniform(0, 40) * smooth_field(side, int(rng.integers(1, 5)), rng)
        width, darkest = np.exp(rng.uniform(0.3, 4)), rng.uniform(0.04, 0.5)
        z, move = rng.uniform(-1, 1), rng.normal(0, 4)
        gap = canvas.distance(angle, position + VIEWS * move, z) + warp
        canvas.multiply(1 - (1 - darkest) * _soft(gap, width))
        if width < 6:
            canvas.mark(np.abs(gap) < np.clip(1.5 * width, 2, 6), BOUNDARY)
    if rng.random() < 0.08:
        strength = rng.uniform(0.3, 0.9)
        blot = smooth_field(side, int(rng.integers(2, 5)), rng)
        canvas.multiply(1 - strength / (1 + np.exp(-(blot - 1) * 6)))


def paint_hole(canvas: Canvas) -> np.ndarray:
    """Paint the edge of the foil and the vacuum beyond it; where there is no foil, (H, W)."""
    rng, side = canvas.rng, canvas.side
    angle, position = rng.uniform(0, 2 * np.pi), rng.uniform(0.2, 0.5) * side
    warp = rng.uniform(0, 20) * smooth_field(side, int(rng.integers(2, 8)), rng)
    count, depth = rng.uniform(0.01, 0.06), rng.uniform(0, 0.5)
    bright = rng.choice([0.95, 0.02], p=[0.8, 0.2])  # bright field or dark field
    fresnel = rng.uniform(0, 0.4)
    gap = canvas.distance(angle, position, 0) + warp
    inside = np.clip(-gap, 0, None)
    wave = np.cos(2 * np.pi * count * inside) * np.exp(-0.02 * inside)
    canvas.multiply(1 + depth * wave * (gap < 0))
    beyond = _soft(gap, 0.8)
    canvas.image[:] = canvas.image * (1 - beyond) + bright * beyond
    canvas.multiply(1 - fresnel * np.exp(-0.5 * ((gap + 2) / 1.3) ** 2))
    canvas.label[gap > 0] = 0
    canvas.mark(np.abs(gap) < 3, BOUNDARY)
    return canvas.distance(angle, position, -canvas.offset / canvas.half_range)[0] + warp > -2


def paint_distractors(canvas: Canvas) -> None:
    """Paint dirt, precipitates, dots and streaks, each present or not."""
    for share, painter in ((0.3, _blobs), (0.2, _precipitates), (0.35, _dots), (0.1, _streaks)):
        if canvas.rng.random() < share:
            painter(canvas)


def windows(canvas: Canvas, position: np.ndarray, z: float, reach: float) -> Iterator[tuple]:
    """View, window, and offsets x, y (px) from a position at depth z, in each view that has it."""
    size = int(reach) + 2
    for view in (0, 1):
        column = position[0] - (0.5 - view) * (canvas.offset + canvas.half_range * z)
        rows = slice(max(int(position[1]) - size, 0), min(int(position[1]) + size, canvas.side))
        columns = slice(max(int(column) - size, 0), min(int(column) + size, canvas.side))
        if rows.start < rows.stop and columns.start < columns.stop:
            x, y = canvas.x[rows, columns], canvas.y[rows, columns]
            yield view, (rows, columns), x - np.float32(column), y - np.float32(position[1])


def _stamp(canvas: Canvas, view: int, window, factor, covered) -> None:
    """Multiply a window; lines under what covers them are no longer scored."""
    canvas.image[view][window] *= np.asarray(factor, np.float32)
    label = canvas.label[view][window]
    label[covered] |= DISTRACTOR
    hidden = covered & (factor < 0.35) & ((label & LINE) > 0)
    label[hidden] |= IGNORE


def _blobs(canvas: Canvas) -> None:
    """Dirt and contamination: round or ragged, dark, with sharp or soft rims."""
    rng = canvas.rng
    ragged = smooth_field(canvas.side, 40, rng)
    for _ in range(rng.integers(1, 7)):
        radius = np.exp(rng.uniform(np.log(3), np.log(35)))
        depth, soft = rng.uniform(0.1, 0.97), rng.uniform(0.08, 0.6)
        z, position = float(rng.choice([-1, 1])), rng.uniform(0, canvas.side, 2)
        squash, rag = rng.uniform(0.5, 1), rng.uniform(0, 0.35)
        for view, window, dx, dy in windows(canvas, position, z, 2.2 * radius):
            shape = ragged[: dx.shape[0], : dx.shape[1]]
            r = np.hypot(dx, dy / squash) / radius * (1 + rag * shape)
            inner = 1 / (1 + np.exp(np.clip((r - 1) / soft * 4, -30, 30)))
            _stamp(canvas, view, window, 1 - depth * inner, inner > 0.25)


def _precipitates(canvas: Canvas) -> None:
    """Dark discs or plates with lobes of strain contrast."""
    rng = canvas.rng
    direction, size = rng.uniform(0, np.pi), np.exp(rng.uniform(np.log(2), np.log(12)))
    lobes, dark = rng.uniform(0, 0.7), rng.uniform(-0.3, 0.7)
    squash = rng.uniform(0.3, 1)
    for _ in range(rng.integers(2, 25)):
        radius = size * np.exp(rng.normal(0, 0.25))
        position, z = rng.uniform(0, canvas.side, 2), rng.uniform(-1, 1)
        turn = direction + rng.choice([0, np.pi / 2])
        c, s = np.cos(turn), np.sin(turn)
        for view, window, dx, dy in windows(canvas, position, z, 4 * radius):
            u, v = (c * dx + s * dy) / radius, (c * dy - s * dx) / radius
            disc = np.exp(-0.5 * (u * u + (v / squash) ** 2) ** 2)
            lobe = u * u * np.exp(1 - u * u / 1.5 - v * v) * lobes
            factor = np.clip(1 - dark * disc - lobe, 0.05, None)
            _stamp(canvas, view, window, factor, np.abs(factor - 1) > 0.08)


def _dots(canvas: Canvas) -> None:
    """Point defects and tiny loops: dark, bright or black-white dots below 8 px."""
    rng = canvas.rng
    size, depth = rng.uniform(0.8, 2.6), rng.uniform(0.08, 0.7)
    kind, stretch = rng.random(), rng.uniform(1, 1.8)
    turn = rng.uniform(0, np.pi)
    c, s = np.cos(turn), np.sin(turn)
    crowd = rng.random() < 0.4
    centre, spread = rng.uniform(0, canvas.side, 2), rng.uniform(15, 90)
    for _ in range(int(np.exp(rng.uniform(np.log(3), np.log(150))))):
        position = rng.normal(centre, spread) if crowd else rng.uniform(0, canvas.side, 2)
        own, z = depth * rng.uniform(0.3, 1.2), rng.uniform(-1, 1)
        for view, window, dx, dy in windows(canvas, position, z, 5 * size):
            u, v = (c * dx + s * dy) / size, (c * dy - s * dx) / size / stretch
            profile = np.exp(-0.5 * (u * u + v * v))
            if kind < 0.2:
                profile = profile * u * 1.6
            elif kind < 0.35:
                profile = profile * (u * u + v * v)  # a ring
            elif kind < 0.45:
                profile = -profile
            factor = np.clip(1 - own * profile, 0.04, None)
            _stamp(canvas, view, window, factor, np.abs(profile) > 0.3)


def _streaks(canvas: Canvas) -> None:
    """Charging and curtaining: broad faint bands along one direction, different in each view."""
    rng, side = canvas.rng, canvas.side
    angle = float(rng.choice([0.0, np.pi / 2, rng.uniform(0, np.pi)]))
    for view in (0, 1):
        gap = canvas.distance(angle + np.pi / 2, rng.uniform(-0.5, 0.5) * side, 0)[view]
        width = np.exp(rng.uniform(np.log(4), np.log(40)))
        along = canvas.distance(angle, rng.uniform(-0.5, 0.5) * side, 0)[view]
        fade = 1 / (1 + np.exp(-along / 40))
        factor = 1 + rng.uniform(-0.25, 0.25) * np.exp(-0.5 * (gap / width) ** 2) * fade
        canvas.image[view] *= factor.astype(np.float32)


def paint_boundaries(canvas: Canvas, count: int) -> list[Wall]:
    """Paint some boundaries of any kind."""
    rng = canvas.rng
    weights = np.array([weight for weight, _ in PAINTERS])
    angle = rng.uniform(0, np.pi)
    walls: list[Wall] = []
    for _ in range(count):
        painter = PAINTERS[int(rng.choice(len(PAINTERS), p=weights / weights.sum()))][1]
        direction = angle if rng.random() < 0.5 else rng.uniform(0, np.pi)
        walls += painter(canvas, float(direction))
    return walls


def _gaps(canvas: Canvas, wall: Wall) -> tuple[np.ndarray, np.ndarray]:
    """Signed distances from the traces of a plane on both faces."""
    angle, position, slant = wall
    lower = canvas.distance(angle, position - slant, -1.0)
    return lower, canvas.distance(angle, position + slant, 1.0)


def _trace(gap: np.ndarray, kind: str, width: float, depth: np.ndarray) -> np.ndarray:
    """Factor of a straight trace: dark, bright or black-white."""
    if kind == "bright":
        return 1 + depth * _dip(gap, width)
    if kind == "black-white":
        u = gap / width
        return 1 + depth * u * np.exp(0.5 - 0.5 * u * u)
    return np.maximum(1 - depth * _dip(gap, width), 0.04)


def _rim(rim: float, step: float) -> float:
    """Rim of a curved edge: a dark curve without a step next to it would be a line."""
    return float(np.clip(rim, -0.35 * abs(step), 0.35 * abs(step)))


def _rough(canvas: Canvas, strength: float) -> np.ndarray:
    """Displacement of a rough trace, px."""
    return strength * smooth_field(canvas.side, int(canvas.rng.integers(4, 30)), canvas.rng)


def thin_boundary(canvas: Canvas, angle: float) -> list[Wall]:
    """Dark straight boundaries as thin as lines, across the whole frame."""
    rng = canvas.rng
    walls = []
    for _ in range(rng.integers(1, 4)):
        wall = (angle + rng.normal(0, 0.02), rng.uniform(-0.5, 0.5) * canvas.side, 0.0)
        width = np.exp(rng.uniform(np.log(0.8), np.log(4)))
        depth = np.exp(rng.uniform(np.log(0.08), np.log(0.8)))
        kind = str(rng.choice(["dark", "bright", "black-white"], p=[0.7, 0.12, 0.18]))
        rough = _rough(canvas, rng.uniform(0.2, 2.5)) if rng.random() < 0.3 else 0
        step, z = rng.normal(0, 0.15) * rng.integers(0, 2), rng.uniform(-1, 1)
        mottle = 1 + rng.uniform(0, 0.5) * smooth_field(canvas.side, 12, rng)
        gap = canvas.distance(*wall[:2], z) + rough
        canvas.multiply(_trace(gap, kind, width, depth * np.clip(mottle, 0.1, 1.2)))
        canvas.multiply(np.exp(step * _soft(gap, 1.0)))
        visible = (depth * mottle > canvas.faint) | (abs(step) > canvas.faint)
        canvas.mark(visible & (np.abs(gap) < max(2.0, 1.6 * width)), BOUNDARY)
        walls.append(wall)
    return walls


def halves(canvas: Canvas, angle: float) -> list[Wall]:
    """A grain boundary between grains of different brightness, inclined in the foil."""
    rng = canvas.rng
    slant = rng.choice([0.0, rng.uniform(1, 25)]) * rng.choice([-1, 1])
    wall = (angle, rng.uniform(-0.4, 0.4) * canvas.side, float(slant))
    step = rng.uniform(-1.3, 1.3)
    count, depth = rng.uniform(0.5, 5), rng.uniform(0, 0.5)
    edge, width = rng.uniform(-0.4, 0.6), rng.uniform(0.8, 3)
    curve = _rough(canvas, rng.uniform(0, 4)) * (rng.random() < 0.4)
    if rng.random() < 0.3:
        curve = rng.uniform(5, 40) * smooth_field(canvas.side, 2, rng)
        edge = _rim(edge, step)
    low, high = (gap + curve for gap in _gaps(canvas, wall))
    part = np.clip(low / np.where(np.abs(low - high) < 1, 1.0, low - high), 0, 1)
    within = _soft(low, 0.7) * _soft(-high, 0.7) + _soft(high, 0.7) * _soft(-low, 0.7)
    canvas.multiply(np.exp(step * _soft(low + high, max(1.0, abs(slant) * 0.5))))
    slip = VIEWS * rng.normal(0, 0.6, (2, 1, 1))
    fringe = 1 + depth * np.cos(2 * np.pi * count * part + slip) * within
    canvas.multiply(np.clip(fringe, 0.1, None))
    for gap in (low, high):
        canvas.multiply(np.clip(1 - edge * _dip(gap, width), 0.1, None))
        if max(abs(edge), 0.5 * abs(step)) > canvas.faint:
            canvas.mark(np.abs(gap) < max(2, 1.6 * width), BOUNDARY)
    if depth > canvas.faint:
        canvas.mark(within > 0.5, BOUNDARY)
    return [wall]


def lamellae(canvas: Canvas, angle: float) -> list[Wall]:
    """Parallel bands of different brightness with sharp edges."""
    rng, side = canvas.rng, canvas.side
    position = rng.uniform(-0.7, 0.2) * side
    walls = []
    strength, sharp = rng.uniform(0.05, 0.7), rng.uniform(0.5, 2.5)
    edge_depth = rng.uniform(0, 0.6) * rng.integers(0, 2)
    z = rng.uniform(-1, 1)
    log = np.zeros((2, side, side), np.float32)
    rough = _rough(canvas, rng.uniform(0, 3)) * (rng.random() < 0.4)
    tilt = angle + rng.normal(0, 0.01)
    wide = np.log(rng.uniform(8, 120))
    level = 0.0
    for _ in range(rng.integers(2, 16)):
        new = rng.normal(0, strength)
        width = np.exp(rng.normal(0, 0.7)) * np.exp(wide)
        bright = rng.random() < 0.15
        gap = canvas.distance(tilt, position, z) + rough
        log += (new - level) * _soft(gap, sharp)
        dip = (-0.5 if bright else 1) * edge_depth * _dip(gap, sharp + 0.5)
        canvas.multiply(np.clip(1 - dip, 0.1, None))
        if max(abs(new - level), edge_depth) > canvas.faint:
            canvas.mark(np.abs(gap) < max(2.0, 2 * sharp), BOUNDARY)
        walls.append((tilt, position, 0.0))
        level, position = new, position + max(width, 4)
        if position > 0.75 * side:
            break
    canvas.multiply(np.exp(log))
    return walls


def rough_band(canvas: Canvas, angle: float) -> list[Wall]:
    """A thick uneven dark or bright band with texture inside."""
    rng, side = canvas.rng, canvas.side
    wall = (angle, rng.uniform(-0.5, 0.5) * side, 0.0)
    width = np.exp(rng.uniform(np.log(3), np.log(25)))
    depth = rng.uniform(0.15, 0.9) * rng.choice([1, 1, 1, -0.6])
    rough = _rough(canvas, rng.uniform(0.5, 5)) + rng.uniform(0, 12) * smooth_field(side, 3, rng)
    mottle = smooth_field(side, int(rng.integers(10, 50)), rng) * rng.uniform(0, 0.5)
    swell = np.exp(rng.uniform(0, 0.5) * smooth_field(side, 6, rng))
    z, hard = rng.uniform(-1, 1), rng.choice([2, 4, 8])
    gap = (canvas.distance(*wall[:2], z) + rough) / (width * swell)
    band = np.exp(-0.5 * np.abs(gap) ** hard)
    canvas.multiply(np.clip(1 - depth * band * (1 + mottle), 0.05, None))
    canvas.mark(np.abs(gap) < 1.6, BOUNDARY)
    return [wall]


def step_edges(canvas: Canvas, angle: float) -> list[Wall]:
    """Steps of brightness, with or without a thin dark or bright rim; surface steps."""
    rng = canvas.rng
    walls = []
    for _ in range(rng.integers(1, 5)):
        wall = (angle + rng.normal(0, 0.15), rng.uniform(-0.5, 0.5) * canvas.side, 0.0)
        step, rim = rng.normal(0, 0.25), rng.normal(0, 0.2)
        z, width = float(rng.choice([-1, 1])), rng.uniform(0.6, 3)
        curve = 0
        if rng.random() < 0.5:
            curve, rim = rng.uniform(0, 30) * smooth_field(canvas.side, 3, rng), _rim(rim, step)
        gap = canvas.distance(*wall[:2], z) + curve
        canvas.multiply(np.exp(step * _soft(gap, width)))
        canvas.multiply(np.clip(1 - rim * _dip(gap, width), 0.2, 2))
        if max(abs(step), abs(rim)) > canvas.faint:
            canvas.mark(np.abs(gap) < max(2.0, 1.8 * width), BOUNDARY)
        walls.append(wall)
    return walls


def faults(canvas: Canvas, angle: float) -> list[Wall]:
    """Inclined stacking faults: strips of parallel fringes between their traces on the faces."""
    rng, side = canvas.rng, canvas.side
    walls = []
    slant = rng.uniform(6, 45) * rng.choice([-1, 1])
    count, depth = rng.uniform(1.5, 8), rng.uniform(0.08, 0.6)
    absorb, level = rng.uniform(0, 1), rng.normal(0, 0.15)
    for _ in range(rng.integers(1, 4)):
        wall = (angle + rng.normal(0, 0.03), rng.uniform(-0.5, 0.5) * side, float(slant))
        start, end = np.sort(rng.uniform(-0.8, 0.8, 2)) * side
        if rng.random() < 0.4:
            start, end = -1e4, 1e4
        shear, slip = rng.uniform(-1, 1), rng.normal(0, 0.8)
        low, high = _gaps(canvas, wall)
        part = low / np.where(np.abs(low - high) < 1, 1.0, low - high)
        length = canvas.distance(wall[0] + np.pi / 2, 0, 0) + shear * part * 20
        within = _soft(part * 40, 0.8) * _soft((1 - part) * 40, 0.8)
        within = within * _soft(length - start, 1) * _soft(end - length, 1)
        wave = np.cos(2 * np.pi * count * part + slip * VIEWS)
        wave = wave * (1 - absorb * np.sin(np.pi * np.clip(part, 0, 1))) + level
        canvas.multiply(np.clip(1 + depth * wave * within, 0.05, None))
        canvas.mark(within > 0.5, BOUNDARY)
        walls.append(wall)
    return walls


def twins(canvas: Canvas, angle: float) -> list[Wall]:
    """Narrow twin bands: dark or bright, parallel, between two edges."""
    rng = canvas.rng
    walls = []
    position = rng.uniform(-0.5, 0.4) * canvas.side
    step = rng.uniform(0.08, 1.2) * rng.choice([-1, -1, 0.5])
    z, sharp, rim = rng.uniform(-1, 1), rng.uniform(0.5, 1.6), rng.uniform(0, 0.5)
    for _ in range(rng.integers(1, 6)):
        width = np.exp(rng.uniform(np.log(2.5), np.log(35)))
        gap = canvas.distance(angle, position, z)
        canvas.multiply(np.exp(step * (_soft(gap, sharp) * _soft(width - gap, sharp))))
        rims = _dip(gap, sharp + 0.3) + _dip(gap - width, sharp + 0.3)
        canvas.multiply(np.clip(1 - rim * rims, 0.1, None))
        near = np.minimum(np.abs(gap), np.abs(gap - width)) < 2
        canvas.mark(near | ((gap > 0) & (gap < width) & (width < 20)), BOUNDARY)
        walls += [(angle, position, 0.0), (angle, position + width, 0.0)]
        position += width + rng.uniform(5, 90)
    return walls


#: how often each kind of boundary is painted
PAINTERS: tuple[tuple[float, Callable], ...] = (
    (1.8, thin_boundary),
    (1.2, halves),
    (1.3, lamellae),
    (0.9, rough_band),
    (0.9, step_edges),
    (1.1, faults),
    (0.8, twins),
)


def paint_slip_traces(canvas: Canvas) -> None:
    """Paint slip traces and scratches: straight thin marks on the faces, often parallel sets."""
    rng, side = canvas.rng, canvas.side
    for _ in range(rng.integers(1, 3)):
        angle, kind = rng.uniform(0, np.pi), str(rng.choice(["dark", "bright", "black-white"]))
        width = np.exp(rng.uniform(np.log(0.7), np.log(2.5)))
        depth = np.exp(rng.uniform(np.log(0.05), np.log(0.5)))
        for _ in range(rng.integers(1, 9)):
            position, z = rng.uniform(-0.6, 0.6) * side, float(rng.choice([-1, 1]))
            start, end = -1e4, 1e4
            if rng.random() < 0.35:  # a scratch, or a trace that ends
                start, end = np.sort(rng.uniform(-0.7, 0.7, 2)) * side
            own = depth * rng.uniform(0.4, 1.3)
            tilt = angle + rng.normal(0, 0.01)
            along = ndi.gaussian_filter1d(rng.standard_normal(2 * side), 15) * 4
            gap = canvas.distance(tilt, position, z)
            length = canvas.distance(tilt + np.pi / 2, 0, z)
            patchy = along[np.clip(length + side, 0, 2 * side - 1).astype(int)]
            within = _soft(length - start, 2) * _soft(end - length, 2)
            strength = own * np.clip(1 + 0.5 * patchy, 0.2, 1.5) * within
            canvas.multiply(_trace(gap, kind, width, strength))
            near = np.abs(gap) < max(2.0, 1.6 * width)
            canvas.mark(near & (strength > 0.7 * canvas.faint), BOUNDARY)
