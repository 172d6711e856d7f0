"""A second, crude renderer: it monitors training and tests the transfer, and never trains."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import ndimage as ndi

from hyperspy_stereo.training.recipe.scene import (
    AMBIGUOUS,
    BOUNDARY,
    DISTRACTOR,
    IGNORE,
    LINE,
    Scene,
    near_points,
)

#: deviation of the noise over the root of the signal at level 0, and how much more it is at 1
LEAST_NOISE, NOISE_RANGE = 0.012, 15.0
STEP = 0.35  #: px between the points of a line
THIN = 2.0  #: px, half width of the label of something thin
SIGNS = np.array([-1.0, 1.0])[:, None, None]  #: what is above moves to opposite sides in the views


def crude_scene(seed: int, side: int = 384) -> Scene:
    """A scene from the crude renderer.

    Curves are placed in a slab and viewed from two sides; their disparity is exact. They are drawn
    as blurred points on a background of noise at several scales, among boundaries, lamellae, steps,
    fringes, traces and dirt.

    Parameters
    ----------
    seed : int
        Seed, 0 or more; those of validation are `config.CRUDE`.
    side : int
        Height and width, px, at least 64.

    Returns
    -------
    Scene
        Its info holds seed, renderer, angle in degrees, pixel_size, the kinds of boundaries, the
        sigma and optical depth of the lines, and `most_noise`: the level of `crude_noise` at which
        its faintest lines are still visible.

    Raises
    ------
    ValueError
        If the side is too small.

    Examples
    --------
    >>> crude_scene(4_000_000, side=96).clean.shape
    (2, 96, 96)
    """
    if side < 64:
        raise ValueError(f"side={side}: crude scenes need at least 64 px a side.")
    for attempt in range(20):
        scene = _scene(int(seed), int(side), np.random.default_rng([int(seed), 77, attempt]))
        if ((scene.label & LINE) > 0).mean(axis=(1, 2)).min() >= 0.004:
            break  # enough lines in both views
    return scene


def _scene(seed: int, side: int, rng: np.random.Generator) -> Scene:
    angle, thickness = float(rng.uniform(2, 12)), float(rng.uniform(40, 220))
    reach = thickness * np.tan(np.radians(angle) / 2)
    lines = random_lines(side, reach, rng)
    label = np.zeros((2, side, side), np.uint8)
    depth = np.zeros((2, side, side))
    kinds = draw_extended(depth, label, reach, rng)
    draw_dirt(depth, label, reach, rng)
    disparity = np.empty((2, side, side), np.float32)
    index = np.empty((2, side, side), np.int16)
    for view in range(2):
        depth[view] += draw_lines(lines, view, side)
        bits, disparity[view], index[view] = label_lines(lines, view, side)
        label[view] |= bits
    clean = background(side, rng) * np.exp(-np.clip(depth, -0.9, 3.0))
    styles = {id(line.style): line.style for line in lines}.values()
    # a line is visible if its contrast over 20 px is 12 times the noise of the dark background
    dark = float(np.percentile(clean, 10))
    signal = [
        np.sqrt(dark) * (1 - np.exp(-style["depth"])) * np.sqrt(20 * style["sigma"]) / 12
        for style in styles
    ]
    levels = np.log(np.array(signal) / LEAST_NOISE) / np.log(NOISE_RANGE)
    info = {
        "renderer": "crude",
        "seed": seed,
        "angle": angle,
        "geometry": "tiltless",
        "pixel_size": 1.0,
        "thickness": thickness,
        "boundaries": kinds,
        "line_sigma": [style["sigma"] for style in styles],
        "line_depth": [style["depth"] for style in styles],
        "most_noise": float(np.clip(levels.min(initial=1.0), 0.0, 1.0)),
    }
    return Scene(clean.astype(np.float32), label, disparity, index, info)


def crude_pair(seed: int, side: int) -> tuple[np.ndarray, Scene]:
    """Noisy views of a scene, and the scene."""
    scene, rng = crude_scene(seed, side), np.random.default_rng([int(seed), 78])
    return crude_noise(scene.clean, rng, float(rng.uniform(0, scene.info["most_noise"]))), scene


def crude_noise(clean: np.ndarray, rng: np.random.Generator, level: float) -> np.ndarray:
    """Record views (V, H, W) with simple noise of a level from 0 to 1."""
    clean = np.asarray(clean, float)
    if not 0 <= level <= 1:
        raise ValueError(f"level={level}: give a number from 0 to 1.")
    _, height, width = clean.shape
    # each row of all views is moved by a shift of its own
    shift = (0.05 + 0.4 * level) * rng.normal(size=(height, 1))
    at = np.clip(np.arange(width) + shift, 0, width - 1)
    left = np.minimum(np.floor(at).astype(int), width - 2)
    part, rows = at - left, np.arange(height)[:, None]
    views = clean[:, rows, left] * (1 - part) + clean[:, rows, left + 1] * part
    spread = LEAST_NOISE * NOISE_RANGE**level * np.sqrt(np.maximum(views, 0.02))
    noise = rng.normal(size=clean.shape)
    blur = rng.uniform(0.0, 0.8)
    if blur > 0.35:  # as of a resampled picture
        noise = ndi.gaussian_filter(noise, (0, blur, blur))
        noise /= noise.std()
    views = views + spread * noise
    views = views * (1 + 0.02 * level * rng.normal(size=(height, 1)))
    if rng.random() < 0.3:  # pieces of rows that are too dark or too bright, in all views alike
        for _ in range(int(rng.integers(1, 6))):
            row, first = rng.integers(height), rng.integers(width)
            last = first + int(rng.uniform(0.1, 0.6) * width)
            sign = rng.choice([-1, 1])
            views[:, row, first:last] *= 1 + sign * rng.uniform(0.03, 0.06 + 0.2 * level)
    if rng.random() < 0.3:
        stray = rng.random(views.shape) < 0.0004
        views = views + stray * rng.uniform(0.2, 0.8)
    if rng.random() < 0.3:  # few grey levels
        low, high = np.percentile(views, (0.2, 99.8))
        views = np.round(np.clip((views - low) / (high - low), 0, 1) * 255)
        return views.astype(np.float32)
    return (rng.uniform(0.5, 900) * (views + rng.uniform(0, 0.3))).astype(np.float32)


@dataclass(frozen=True, eq=False)
class CrudeLine:
    """A line as dense points."""

    # (n, 2): x, y halfway between the views, px.
    points: np.ndarray
    # (n,): x_right - x_left, px.
    disparity: np.ndarray
    # (n,): Contrast along the line relative to its greatest, 0 to 1.
    strength: np.ndarray
    # (n,) bool: Where the line is visible, oscillations bridged.
    visible: np.ndarray
    # sigma (px), depth (optical), and the parts that it is drawn of: (offset px, weight).
    style: dict

    def in_view(self, view: int) -> np.ndarray:
        """Points in a view, (n, 2) px."""
        shift = (view - 0.5) * self.disparity
        return self.points + np.column_stack([shift, np.zeros(len(shift))])


def random_lines(side: int, reach: float, rng: np.random.Generator) -> list[CrudeLine]:
    """Draw the lines of a scene."""
    makers = [_catmull_rom, _closed, _threading, _wavy]
    shares = rng.dirichlet([1.2, 0.5, 0.8, 0.6])
    sigma = float(np.exp(rng.uniform(np.log(0.75), np.log(2.4))))
    depth = float(np.exp(rng.uniform(np.log(0.14), np.log(0.9))))
    styles = [_style(sigma, depth, rng) for _ in range(int(rng.integers(1, 4)))]
    wanted = rng.uniform(0.006, 0.028) * side**2 * STEP**-1  # points in all
    lines: list[CrudeLine] = []
    while sum(len(line.points) for line in lines) < wanted and len(lines) < 90:
        course = makers[rng.choice(len(makers), p=shares)](side, reach, rng)
        copies = int(rng.integers(3, 7)) if rng.random() < 0.08 else 1
        sideways = rng.normal(size=2)
        sideways *= rng.uniform(9, 18) / np.hypot(*sideways)
        style = styles[rng.integers(len(styles))]
        for k in range(copies):
            moved = course + np.append(k * sideways + 0.8 * rng.normal(size=2), 0.0)
            line = _line(moved, style, side, rng)
            if line is not None:
                lines.append(line)
    return lines


def _style(sigma: float, depth: float, rng: np.random.Generator) -> dict:
    sigma = float(np.clip(sigma * np.exp(0.2 * rng.normal()), 0.7, 2.8))
    depth = depth * float(np.exp(0.25 * rng.normal()))
    profiles = [
        [(0.0, 1.0)],  # dark
        [(0.0, -0.8)],  # bright
        [(0.0, 1.0), (2.4 * sigma, -0.35), (-2.4 * sigma, -0.2)],  # fringed
        [(0.75 * sigma, 1.0), (-0.75 * sigma, -0.9)],  # black-white
        [(1.3 * sigma, 0.8), (-1.3 * sigma, 0.7)],  # double
    ]
    parts = profiles[rng.choice(len(profiles), p=[0.55, 0.1, 0.12, 0.11, 0.12])]
    beads = float(rng.uniform(0.3, 1.0)) if rng.random() < 0.35 else 0.0
    period = float(rng.uniform(0.15, 0.6))
    return {"sigma": sigma, "depth": depth, "parts": parts, "beads": beads, "period": period}


def _line(course, style, side, rng) -> CrudeLine | None:
    """Course (n, 3) of x, y, disparity as a line of even points, cut to the picture."""
    length = np.concatenate([[0], np.cumsum(np.hypot(*np.diff(course[:, :2], axis=0).T))])
    if length[-1] < 14:
        return None
    at = np.arange(0, length[-1], STEP)
    x, y, disparity = (np.interp(at, length, c) for c in course.T)
    margin = 30
    inside = (x > -margin) & (x < side + margin) & (y > -margin) & (y < side + margin)
    if inside.sum() * STEP < 14:
        return None
    strength = np.ones(len(at))
    if rng.random() < 0.3:  # fades over a stretch
        middle, half = rng.uniform(0, at[-1]), rng.uniform(10, 45)
        strength *= 1 - np.exp(-(((at - middle) / half) ** 4))
    if rng.random() < 0.15:  # fades towards an end
        strength *= 1 / (1 + np.exp(-(at - rng.uniform(0, 0.5) * at[-1]) / 6))
    reach = max(float(np.ptp(disparity)), 1.0)
    phase = 2 * np.pi * (disparity / (style["period"] * reach)) + rng.uniform(0, 2 * np.pi)
    strength = strength * (1 - style["beads"] * (0.5 + 0.5 * np.cos(phase)) * 0.8)
    # an oscillation is bridged, more than 20 px that are faint all along are not
    visible = ndi.maximum_filter1d(strength, int(20 / STEP)) >= 0.35
    points = np.column_stack([x, y])[inside]
    return CrudeLine(points, disparity[inside], strength[inside], visible[inside], style)


def _catmull_rom(side, reach, rng) -> np.ndarray:
    """A curve through a few random positions, walking on across the picture."""
    n = int(rng.integers(4, 8))
    heading = rng.uniform(0, 2 * np.pi)
    hop = rng.uniform(0.08, 0.3) * side
    turn = np.cumsum(rng.normal(0, rng.uniform(0.1, 0.6), n)) + heading
    walk = np.cumsum(hop * np.column_stack([np.cos(turn), np.sin(turn)]), axis=0)
    start = rng.uniform(-0.1, 1.1, 2) * side - walk[n // 2]
    first, last = rng.uniform(-1, 1, 2)
    across = np.linspace(first, last, n) + 0.15 * rng.normal(size=n)
    knots = np.column_stack([walk + start, reach * np.clip(across, -1, 1)])
    p = np.vstack([2 * knots[0] - knots[1], knots, 2 * knots[-1] - knots[-2]])
    t = np.linspace(0, 1, 60, endpoint=False)[:, None]
    pieces = []
    for a, b, c, d in zip(p, p[1:], p[2:], p[3:], strict=False):
        square, cube = 2 * a - 5 * b + 4 * c - d, 3 * b - a - 3 * c + d
        pieces.append(0.5 * (2 * b + (c - a) * t + square * t**2 + cube * t**3))
    return np.vstack(pieces)


def _closed(side, reach, rng) -> np.ndarray:
    """A closed curve of three harmonics about a tilted plane."""
    t = np.linspace(0, 2 * np.pi, 240)
    size = rng.uniform(0.03, 0.16) * side
    harmonics = [
        rng.uniform(0, 0.22 / k) * np.cos(k * t + rng.uniform(0, 2 * np.pi)) for k in (1, 2, 3)
    ]
    radius = size * (1 + sum(harmonics))
    squeeze, turn = rng.uniform(0.45, 1.0), rng.uniform(0, np.pi)
    a, b = radius * np.cos(t), squeeze * radius * np.sin(t)
    x = rng.uniform(0, side) + a * np.cos(turn) - b * np.sin(turn)
    y = rng.uniform(0, side) + a * np.sin(turn) + b * np.cos(turn)
    level, slope = rng.uniform(-0.7, 0.7), rng.uniform(0, 0.4)
    return np.column_stack([x, y, reach * np.clip(level + slope * np.cos(t - turn), -1, 1)])


def _threading(side, reach, rng) -> np.ndarray:
    """A nearly straight piece from one face to the other."""
    t = np.linspace(0, 1, 50)
    length, heading = rng.uniform(0.06, 0.35) * side, rng.uniform(0, 2 * np.pi)
    bow = rng.normal(0, 0.08) * length * np.sin(np.pi * t)
    x, y = rng.uniform(0, side, 2)
    along = length * (t - 0.5)
    x = x + along * np.cos(heading) - bow * np.sin(heading)
    y = y + along * np.sin(heading) + bow * np.cos(heading)
    return np.column_stack([x, y, reach * (2 * t - 1) * rng.choice([-1, 1])])


def _wavy(side, reach, rng) -> np.ndarray:
    """A sum of sines about a straight axis, in depth as well."""
    t = np.linspace(-0.7, 0.7, 500)
    heading = rng.uniform(0, 2 * np.pi)
    sideways = sum(
        rng.normal() * 0.05 / k * side * np.sin(2 * np.pi * k * t + rng.uniform(0, 6.3))
        for k in (1, 2, 4)
    )
    deep = rng.uniform(-0.6, 0.6) + 0.4 * np.sin(2 * np.pi * rng.uniform(0.3, 2.0) * t)
    x, y = rng.uniform(0.1, 0.9, 2) * side
    x = x + side * t * np.cos(heading) - sideways * np.sin(heading)
    y = y + side * t * np.sin(heading) + sideways * np.cos(heading)
    return np.column_stack([x, y, reach * np.clip(deep, -1, 1)])


def draw_lines(lines: list[CrudeLine], view: int, side: int) -> np.ndarray:
    """Optical depth of all lines in a view, (H, W); negative where they are bright."""
    total = np.zeros((side, side))
    for style in {id(line.style): line.style for line in lines}.values():
        splat = np.zeros((side, side))
        for line in (line for line in lines if line.style is style):
            positions = line.in_view(view)
            tangent = np.gradient(positions, axis=0)
            tangent /= np.maximum(np.hypot(*tangent.T), 1e-9)[:, None]
            normal = np.column_stack([-tangent[:, 1], tangent[:, 0]])
            for offset, weight in style["parts"]:
                _splat(splat, positions + offset * normal, weight * line.strength * STEP)
        sigma = style["sigma"]
        total += style["depth"] * np.sqrt(2 * np.pi) * sigma * ndi.gaussian_filter(splat, sigma)
    return total


def _splat(picture: np.ndarray, positions: np.ndarray, weight: np.ndarray) -> None:
    """Share each weight among the four pixels around its position."""
    side = picture.shape[0]
    corner = np.floor(positions).astype(int)
    fx, fy = (positions - corner).T
    for dx in (0, 1):
        for dy in (0, 1):
            x, y = corner[:, 0] + dx, corner[:, 1] + dy
            inside = (x >= 0) & (x < side) & (y >= 0) & (y < side)
            share = weight * (fx if dx else 1 - fx) * (fy if dy else 1 - fy)
            np.add.at(picture, (y[inside], x[inside]), share[inside])


def label_lines(
    lines: list[CrudeLine], view: int, side: int
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Label bits, disparity and number of the lines in a view, each (H, W)."""
    overlap = 2.5  # px about a pixel within which a second line makes it ambiguous, at least
    nearest = np.full((side, side), np.inf)
    disparity = np.full((side, side), np.nan, np.float32)
    index = np.full((side, side), -1, np.int16)
    taken, shared, hidden = np.zeros((3, side, side), bool)
    for number, line in enumerate(lines):
        positions = line.in_view(view)
        hidden |= near_points(positions[~line.visible], hidden.shape, 3.0)
        wide = max(abs(offset) for offset, weight in line.style["parts"] if abs(weight) >= 0.5)
        # lines nearer than 2.4 sigmas are seen as one
        reach = max(overlap, wide + 1.2 * line.style["sigma"])
        rows, columns, distance, point = _around(
            positions, np.flatnonzero(line.visible), reach, side
        )
        take = (distance <= 1.5) & (distance < nearest[rows, columns])
        nearest[rows[take], columns[take]] = distance[take]
        disparity[rows[take], columns[take]] = line.disparity[point[take]]
        index[rows[take], columns[take]] = number
        touched = np.zeros((side, side), bool)
        touched[rows, columns] = True
        # pixels that the line comes back to after more than 12 px of its length
        first, last = np.full((2, side, side), np.inf)
        np.minimum.at(first, (rows, columns), point * STEP)
        np.minimum.at(last, (rows, columns), -point * STEP)
        shared |= touched & taken | (-last - first > 12.0)
        taken |= touched
    label = LINE * (index >= 0).astype(np.uint8)
    label |= IGNORE * (hidden & (index < 0)).astype(np.uint8)
    if shared.any():
        label |= AMBIGUOUS * (ndi.distance_transform_edt(~shared) <= overlap).astype(np.uint8)
    return label, disparity, index


def _around(positions, numbers, radius, side):
    """All pixels within a distance of points: rows, columns, distances, points."""
    reach = int(np.ceil(radius + 0.5))
    grid = np.stack(np.meshgrid(*[np.arange(-reach, reach + 1)] * 2), axis=-1).reshape(-1, 2)
    pixel = np.rint(positions[numbers]).astype(int)[:, None] + grid
    distance = np.linalg.norm(pixel - positions[numbers][:, None], axis=2)
    keep = (distance <= radius) & ((pixel >= 0) & (pixel < side)).all(axis=2)
    point = np.broadcast_to(numbers[:, None], keep.shape)[keep]
    # the nearest point of each pixel comes last, so that its values are those that stay
    order = np.argsort(-distance[keep], kind="stable")
    columns, rows = pixel[keep][order].T
    return rows, columns, distance[keep][order], point[order]


def octaves(side: int, coarsest: float, rng: np.random.Generator, fall: float = 0.55) -> np.ndarray:
    """Smooth noise of unit deviation, (side, side): grids of ever finer spacing, summed."""
    total, spacing, amplitude = np.zeros((side, side)), float(coarsest), 1.0
    while spacing >= 6 and amplitude > 0.05:
        cells = int(np.ceil(side / spacing)) + 3
        at = np.arange(side) / spacing + 1 + rng.uniform(0, 0.9)
        grid = rng.normal(size=(cells + 1, cells + 1))
        where = np.meshgrid(at, at, indexing="ij")
        total += amplitude * ndi.map_coordinates(grid, where, order=3, mode="nearest")
        spacing, amplitude = spacing / 2, amplitude * fall
    return (total - total.mean()) / max(float(total.std()), 1e-9)


def background(side: int, rng: np.random.Generator) -> np.ndarray:
    """Intensity of the bare foil in the two views, (2, side, side), about 0.1 to 1."""
    y, x = np.mgrid[:side, :side] / side - 0.5
    slope = rng.normal(0, 0.25, 2)
    log = slope[0] * x + slope[1] * y
    log = log + rng.uniform(0.0, 0.25) * octaves(side, rng.uniform(80, 260), rng)
    log = log + rng.uniform(0.0, 0.06) * octaves(side, rng.uniform(12, 40), rng)
    if rng.random() < 0.35:  # bend contours: bands along the levels of a smooth field
        level = octaves(side, rng.uniform(200, 420), rng, fall=0.25)
        band = np.exp(-(((level - rng.normal(0, 0.6)) / rng.uniform(0.1, 0.35)) ** 2))
        log = log - rng.uniform(0.2, 0.9) * band
    if rng.random() < 0.2:  # thickness fringes
        level = octaves(side, rng.uniform(300, 500), rng, fall=0.2) + 2 * slope[0] * x
        log = log + rng.uniform(0.05, 0.3) * np.cos(rng.uniform(4, 11) * level)
    differences = [
        rng.uniform(0, 0.05) * octaves(side, rng.uniform(100, 300), rng) for _ in range(2)
    ]
    base = rng.uniform(0.25, 0.8)
    return np.stack([np.clip(base * np.exp(log + own), 0.03, 1.2) for own in differences])


def draw_extended(
    depth: np.ndarray, label: np.ndarray, reach: float, rng: np.random.Generator
) -> list[str]:
    """Add boundaries, lamellae, steps, fringes and traces to both views, and label them."""
    makers = {
        "thin": _thin_boundary,
        "lamellae": _lamellae,
        "step": _step,
        "fringes": _fringes,
        "traces": _traces,
        "rough": _rough,
    }
    number = int(rng.choice([0, 1, 2, 3, 4], p=[0.22, 0.3, 0.24, 0.14, 0.1]))
    names = [str(n) for n in rng.choice(list(makers), number)]
    azimuth = rng.uniform(0, np.pi)  # most of them share a direction
    for name in names:
        direction = azimuth + 0.04 * rng.normal() if rng.random() < 0.6 else rng.uniform(0, np.pi)
        makers[name](depth, label, reach, direction, rng)
    return names


def _across(
    side: int,
    azimuth: float,
    position: np.ndarray,
    shift: np.ndarray | float = 0.0,
    wave: tuple[float, float, float] = (0.0, 1.0, 0.0),  # amplitude, period, phase
) -> np.ndarray:
    """Signed distances (px) of all pixels from a line, shifted along x in each view (2, 1, 1)."""
    y, x = np.mgrid[:side, :side]
    x, y = x - position[0] - shift, y - position[1]
    distance = -x * np.sin(azimuth) + y * np.cos(azimuth)
    along = x * np.cos(azimuth) + y * np.sin(azimuth)
    return distance - wave[0] * np.sin(2 * np.pi * along / wave[1] + wave[2])


def _position(side: int, rng: np.random.Generator) -> np.ndarray:
    return rng.uniform(0.08, 0.92, 2) * side


def _wave(rng: np.random.Generator) -> tuple[float, float, float]:
    """Slight waviness that a boundary may have."""
    swing, period = rng.uniform(0, 2.5) * (rng.random() < 0.5), rng.uniform(60, 300)
    return swing, period, rng.uniform(0, 2 * np.pi)


def _shifts(reach: float, rng: np.random.Generator) -> np.ndarray:
    """Where a flat thing at some depth appears in the views (2, 1, 1), px."""
    return 0.5 * reach * rng.uniform(-1, 1) * SIGNS


def _thin_boundary(depth, label, reach, azimuth, rng) -> None:
    """A thin dark or bright line right across, often with a different brightness beyond it."""
    side = len(depth[0])
    position, wave = _position(side, rng), _wave(rng)
    sigma, strength = rng.uniform(0.7, 2.6), rng.uniform(0.12, 1.0) * rng.choice([1, 1, 1, -0.6])
    beyond = rng.normal(0, 0.2) * (rng.random() < 0.6)
    twin = rng.uniform(4, 14) if rng.random() < 0.3 else None
    d = _across(side, azimuth, position, _shifts(reach, rng), wave)
    depth += strength * np.exp(-0.5 * (d / sigma) ** 2) + beyond * (d > 0)
    label[np.abs(d) <= max(THIN, 1.5 * sigma)] |= BOUNDARY
    if twin:
        depth += 0.7 * strength * np.exp(-0.5 * ((d - twin) / sigma) ** 2)
        label[np.abs(d - twin) <= max(THIN, 1.5 * sigma)] |= BOUNDARY


def _lamellae(depth, label, reach, azimuth, rng) -> None:
    """Parallel plates of different level with thin dark or bright edges."""
    side = len(depth[0])
    position, wave = _position(side, rng), _wave(rng)
    edges = np.sort(rng.uniform(-0.6, 0.6, int(rng.integers(2, 8)))) * side
    levels = rng.normal(0, rng.uniform(0.05, 0.3), len(edges) + 1)
    strength = rng.uniform(-0.25, 0.8, len(edges))
    sigma, soft = rng.uniform(0.7, 2.0), rng.uniform(0.4, 1.5)
    d = _across(side, azimuth, position, _shifts(reach, rng), wave)
    for k, edge in enumerate(edges):
        depth += (levels[k + 1] - levels[k]) / (1 + np.exp(-(d - edge) / soft))
        depth += strength[k] * np.exp(-0.5 * ((d - edge) / sigma) ** 2)
        label[np.abs(d - edge) <= max(THIN, 1.5 * sigma)] |= BOUNDARY


def _step(depth, label, reach, azimuth, rng) -> None:
    """A change of level along a straight or bent edge."""
    side = len(depth[0])
    position, height, soft = _position(side, rng), rng.uniform(0.08, 0.6), rng.uniform(0.4, 2.5)
    bend, shift = rng.normal(0, 0.0012), _shifts(reach, rng)
    along = _across(side, azimuth + np.pi / 2, position, shift)
    d = _across(side, azimuth, position, shift) + bend * along**2
    depth += height / (1 + np.exp(-d / soft))
    label[np.abs(d) <= max(THIN, 2 * soft)] |= BOUNDARY


def _fringes(depth, label, reach, azimuth, rng) -> None:
    """A strip of fringes, which narrow and fade from one face to the other."""
    side = len(depth[0])
    position, width = _position(side, rng), rng.uniform(15, 80)
    period, strength = width / rng.uniform(1.5, 5.5), rng.uniform(0.1, 0.6)
    phase, fade = rng.uniform(0, 2 * np.pi), rng.uniform(0.0, 0.8)
    length = rng.uniform(0.25, 1.6) * side
    # its upper and lower edge lie at different depth, so that the strip is not equally wide
    d0 = _across(side, azimuth, position, -0.5 * reach * SIGNS)
    d1 = _across(side, azimuth, position, 0.5 * reach * SIGNS) - width
    share = d0 / np.where(np.abs(d0 - d1) > 1, d0 - d1, width)
    along = np.abs(_across(side, azimuth + np.pi / 2, position)) < length / 2
    inside = (d0 > 0) & (d1 < 0) & along
    wave = np.cos(2 * np.pi * share * width / period + phase)
    depth += inside * strength * (wave + 0.3) * (1 - fade * np.clip(share, 0, 1))
    cross = ndi.generate_binary_structure(2, 1)[None]
    label[ndi.binary_dilation(inside, cross, iterations=2)] |= BOUNDARY


def _traces(depth, label, reach, azimuth, rng) -> None:
    """Slip traces: straight, thin, parallel; dark, bright or black and white; on a face."""
    side = len(depth[0])
    position, number = _position(side, rng), int(rng.integers(1, 9))
    offsets = np.cumsum(rng.exponential(rng.uniform(6, 30), number))
    kinds = rng.choice([1.0, -1.0, 0.0], number, p=[0.5, 0.3, 0.2])
    strength, sigma = rng.uniform(0.06, 0.4), rng.uniform(0.6, 1.8)
    lengths, starts = rng.uniform(0.1, 1.5, number) * side, rng.normal(0, 60, number)
    shift = 0.5 * reach * rng.choice([-1, 1]) * SIGNS
    along = _across(side, azimuth + np.pi / 2, position, shift)
    for offset, kind, length, start in zip(offsets, kinds, lengths, starts, strict=True):
        d = _across(side, azimuth, position, shift) - offset
        part = np.abs(along - start) < length / 2
        bell = np.exp(-0.5 * (d / sigma) ** 2)
        depth += part * strength * (kind * bell if kind else 1.6 * d / sigma * bell)
        label[part & (np.abs(d) <= max(THIN, 2 * sigma))] |= BOUNDARY


def _rough(depth, label, reach, azimuth, rng) -> None:
    """A broad band with ragged edges and a texture of its own, as of a rough boundary."""
    side = len(depth[0])
    position, width = _position(side, rng), rng.uniform(5, 22)
    ragged = rng.uniform(1, 5) * octaves(side, 24, rng)
    inner = octaves(side, 10, rng)
    bend, strength = rng.normal(0, 0.0015), rng.uniform(0.15, 0.8) * rng.choice([1, 1, -0.5])
    shift = _shifts(reach, rng)
    ragged, inner = (
        np.stack([ndi.shift(field, (0, float(s)), mode="nearest") for s in shift.flat])
        for field in (ragged, inner)
    )
    d = _across(side, azimuth, position, shift) + ragged
    d = d + bend * _across(side, azimuth + np.pi / 2, position, shift) ** 2
    band = 1 / (1 + np.exp(np.clip((np.abs(d) - width / 2) / 0.8, -30, 30)))
    depth += strength * band * (1 + 0.4 * inner)
    label[np.abs(d) <= width / 2 + 2] |= BOUNDARY


def draw_dirt(depth: np.ndarray, label: np.ndarray, reach: float, rng: np.random.Generator) -> None:
    """Add blobs and specks on the faces to both views, and label them; in place."""
    side = len(depth[0])
    y, x = np.mgrid[:side, :side]
    for _ in range(int(rng.poisson(rng.choice([0.5, 4, 14])))):
        position, face = rng.uniform(0, 1, 2) * side, 0.5 * reach * rng.choice([-1, 1])
        size = np.exp(rng.uniform(np.log(1.2), np.log(11)))
        strength = rng.uniform(0.1, 1.1) * rng.choice([1, 1, 1, -0.6])
        squeeze, turn = rng.uniform(0.5, 1), rng.uniform(0, np.pi)
        power = rng.choice([1.0, 4.0])  # soft, or with an edge
        dx, dy = x - position[0] - SIGNS * face, y - position[1]
        u = dx * np.cos(turn) + dy * np.sin(turn)
        v = (dy * np.cos(turn) - dx * np.sin(turn)) / squeeze
        rho = (u**2 + v**2) / size**2
        depth += strength * np.exp(-(rho**power))
        label[rho <= 1.5] |= DISTRACTOR
