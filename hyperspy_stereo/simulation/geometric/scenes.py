"""Stereo pairs of curved lines with exact truth, for the matcher.

Not a contrast simulation: lines are dark, a few pixels wide, with contrast that oscillates with
depth, on an uneven background with fault-like fringes, counting noise and scan-line noise. What
is exact is the geometry: a point at (x, y, z) appears at x -/+ d/2 in the left/right view with
d = 2 tan(angle/2) z.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo.simulation.geometric.curves import arrangement

#: Dose (counts per px), row gain (relative rms) and row jitter (px rms) of the four noise levels.
NOISE_LEVELS = (
    (4000.0, 0.003, 0.05),
    (800.0, 0.008, 0.15),
    (250.0, 0.015, 0.25),
    (80.0, 0.02, 0.4),
)

#: Seed, stereo angle (deg), noise level and emphasis of the 24 scenes that test the matcher.
BENCHMARK_SCENES = tuple(
    (1000 + i, angle, i % 4, kind)
    for i, (angle, kind) in enumerate(
        zip(
            (2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 2, 12, 3, 10, 4, 8, 5, 6, 12, 9, 7, 11, 6),
            ("lines", "pile-up", "crossing", "loop", "tangle", "row-parallel") * 4,
            strict=True,
        )
    )
)

#: Seeds for calibration; disjoint from those of the benchmark and of the tests.
CALIBRATION_SEEDS = range(50_000, 50_060)


@dataclass(frozen=True)
class StereoScene:
    """A stereo pair and its truth."""

    # (2, H, W) float32: Left and right view, background about 1.
    images: np.ndarray
    # (2, H, W) bool: True line pixels, about 3 px wide.
    masks: np.ndarray
    # (2, H, W) float32: x_right - x_left in px on each view's own mask, NaN elsewhere.
    disparity: np.ndarray
    # (2, H, W) bool: Pixels covered by two lines whose disparities differ by more than 1 px.
    ambiguous: np.ndarray
    # list of (n, 3): x, y, z in px of the undeviated view.
    curves: list
    # Stereo angle in degrees.
    angle: float


def stereo_scene(
    seed: int,
    angle: float = 6.0,
    noise: int = 1,
    kind: str | None = None,
    shape: tuple[int, int] = (512, 512),
    thickness: float | None = None,
    shift: float = 0.0,
) -> StereoScene:
    """Draw a stereo pair of curved lines with exact truth.

    Parameters
    ----------
    seed : int
        The same arguments give the same scene.
    angle : float
        Stereo angle in degrees.
    noise : int
        Index into ``NOISE_LEVELS``.
    kind : str, optional
        Emphasis: half of the arrangements are of this kind (see ``curves.ARRANGEMENTS``).
    shape : tuple of int
        Height and width in px.
    thickness : float, optional
        Foil thickness in px; default random between 0.3 and 0.75 of the width, so that 12 deg
        reach a disparity of +-40 px at 512 px.
    shift : float
        Constant added to every disparity in px, as from an imperfect alignment.

    Raises
    ------
    ValueError
        For an unknown noise level or kind.

    Examples
    --------
    >>> scene = stereo_scene(1, angle=8, noise=0, shape=(128, 128))
    >>> scene.images.shape, bool(scene.masks[0].any())
    ((2, 128, 128), True)
    """
    if noise not in range(len(NOISE_LEVELS)):
        raise ValueError(f"noise={noise!r}: choose one of the levels 0 to {len(NOISE_LEVELS) - 1}.")
    rng = np.random.default_rng(seed)
    if thickness is None:
        thickness = rng.uniform(0.3, 0.75) * shape[1]
    curves = _fill_frame(rng, kind, shape, thickness)
    scale = 2 * np.tan(np.radians(angle) / 2)
    discord = rng.uniform(0.0, 0.25)
    styles = [_line_style(rng, curve, discord) for curve in curves]
    fringes = _fringe_bands(rng, shape, thickness * scale)
    fields = rng.normal(size=(2, 9, 9))
    shared = rng.normal(size=(9, 9))
    views = []
    for view, side in enumerate((-0.5, 0.5)):
        # x, y in the view, and the disparity
        placed = []
        for curve in curves:
            d = scale * curve[:, 2] + shift
            placed.append(np.column_stack([curve[:, 0] + side * d, curve[:, 1], d]))
        field = 0.7 * shared + 0.5 * fields[view]
        zoom = (shape[0] / 9, shape[1] / 9)
        background = ndimage.zoom(field, zoom, order=3, mode="nearest", grid_mode=True)
        clean = np.exp(0.08 * background) * _render_fringes(fringes, side, shift, shape)
        lines = np.ones(shape[0] * shape[1])
        for curve, (sigma, profiles) in zip(placed, styles, strict=True):
            flat, nearest, distance = _pixels_near(curve, shape, 3.2 * sigma)
            lines[flat] *= 1 - profiles[view][nearest] * np.exp(-0.5 * (distance / sigma) ** 2)
        image = _acquire(rng, clean * lines.reshape(shape), *NOISE_LEVELS[noise])
        views.append((image, *_truth(placed, shape)))
    images, masks, disparity, ambiguous = map(np.stack, zip(*views, strict=True))
    return StereoScene(images, masks, disparity, ambiguous, curves, float(angle))


def benchmark_scene(index: int) -> StereoScene:
    """Scene number ``index`` (0-23) of the frozen benchmark list."""
    seed, angle, noise, kind = BENCHMARK_SCENES[index]
    return stereo_scene(seed, angle, noise, kind)


def erase_pieces(mask: np.ndarray, share: float, seed: int) -> np.ndarray:
    """Erase random discs of 6 to 16 px radius until ``share`` of the mask is gone."""
    rng = np.random.default_rng(seed)
    left = mask.copy()
    total = int(mask.sum())
    rows, columns = np.nonzero(mask)
    while total and left.sum() > (1 - share) * total:
        i, size = rng.integers(rows.size), rng.uniform(6.0, 16.0)
        near = (rows - rows[i]) ** 2 + (columns - columns[i]) ** 2 < size**2
        left[rows[near], columns[near]] = False
    return left


def _fill_frame(rng, kind, shape, thickness):
    """Add arrangements until lines cover 3-5 % of the frame."""
    goal = rng.uniform(0.03, 0.05) * shape[0] * shape[1] / 3
    others = ["lines", "lines", "lines", "pile-up", "crossing", "loop", "tangle", "row-parallel"]
    curves, length = [], 0.0
    while length < goal:
        chosen = kind if kind is not None and rng.random() < 0.5 else others[rng.integers(8)]
        for curve in arrangement(chosen, rng, shape, thickness):
            inside = np.all((curve[:, :2] >= 0) & (curve[:, :2] < shape[::-1]), axis=1)
            steps = np.hypot(*np.diff(curve[:, :2], axis=0).T)
            length += float(steps[inside[1:]].sum())
            curves.append(curve)
    return curves


def _line_style(rng, curve, discord):
    """Width, contrast, and oscillation with depth; the phase drifts a little between views."""
    n = len(curve)
    contrast = rng.uniform(0.15, 0.5)
    period, swing, phase = rng.uniform(40, 120), rng.uniform(0, 0.45), rng.uniform(0, 6.3)
    drift = rng.normal(0, 0.5)
    profiles = [
        contrast * (1 + swing * np.sin(2 * np.pi * curve[:, 2] / period + phase + side * drift))
        for side in (-0.5, 0.5)
    ]
    fade = np.minimum(1, (np.minimum(np.arange(n), np.arange(n)[::-1]) + 4) / 12)
    gains = np.exp(rng.normal(0, 0.1 + 0.5 * discord, 2))
    along = np.arange(n)
    own = [1 + discord * np.sin(along / rng.uniform(12, 40) + rng.uniform(0, 6.3)) for _ in gains]
    shown = [
        np.clip(p * fade * g * o, 0, 0.9) for p, g, o in zip(profiles, gains, own, strict=True)
    ]
    return rng.uniform(1.2, 2.2), shown


def _pixels_near(points, shape, radius):
    """Flat indices of pixels within ``radius`` of a polyline, nearest sample and distance."""
    height, width = shape
    reach = int(np.ceil(radius)) + 1
    # Candidates: all pixels of the frame in a square around any point.
    x, y = np.round(points[:, :2]).astype(int).T
    steps = np.arange(-reach, reach + 1)
    rows = np.clip(y[:, None] + steps, 0, height - 1)
    columns = np.clip(x[:, None] + steps, 0, width - 1)
    near = np.zeros(shape, bool)
    near[rows[:, :, None], columns[:, None, :]] = True
    flat = np.flatnonzero(near)
    grid = np.column_stack([flat % width, flat // width])
    distance, nearest = cKDTree(points[:, :2]).query(grid, distance_upper_bound=radius)
    keep = np.isfinite(distance)
    return flat[keep], nearest[keep], distance[keep]


def _truth(placed, shape):
    """Mask of lines 3 px wide, their disparity, and where two within 2.5 px differ in it."""
    size = shape[0] * shape[1]
    best, depth = np.full(size, np.inf), np.full(size, np.nan)
    low, high = np.full(size, np.inf), np.full(size, -np.inf)
    # Curves go in pieces, so that one that runs over itself counts as an overlap too.
    for curve in placed:
        for piece in np.array_split(curve, max(len(curve) // 80, 1)):
            flat, nearest, distance = _pixels_near(piece, shape, 2.5)
            value = piece[nearest, 2]
            low[flat] = np.minimum(low[flat], value)
            high[flat] = np.maximum(high[flat], value)
            closer = distance < best[flat]
            best[flat[closer]] = distance[closer]
            depth[flat[closer]] = value[closer]
    mask = (best <= 1.5).reshape(shape)
    depth = np.where(mask, depth.reshape(shape), np.nan).astype(np.float32)
    ambiguous = mask & ((high - low) > 1.0).reshape(shape)
    return mask, depth, ambiguous


def _fringe_bands(rng, shape, span):
    """Stacking-fault-like bands: middle, direction, width, period, contrast, disparity."""
    bands = []
    for _ in range(rng.integers(0, 3)):
        middle = rng.uniform(0.1, 0.9, 2) * shape[::-1]
        turn, width = rng.uniform(0, np.pi), rng.uniform(20, 70)
        period, contrast = rng.uniform(9, 22), rng.uniform(0.03, 0.12)
        bands.append((middle, turn, width, period, contrast, rng.uniform(-0.5, 0.5) * span))
    return bands


def _render_fringes(bands, side, shift, shape):
    y, x = np.mgrid[: shape[0], : shape[1]]
    out = np.ones(shape)
    for middle, turn, width, period, contrast, disparity in bands:
        u = (x - middle[0] - side * (disparity + shift)) * np.cos(turn)
        u += (y - middle[1]) * np.sin(turn)
        envelope = np.clip((width / 2 - np.abs(u)) / 3 + 0.5, 0, 1)
        out *= 1 + contrast * envelope * np.cos(2 * np.pi * u / period)
    return out


def _acquire(rng, clean, dose, row_gain, jitter):
    """Scan with row jitter, count, and scale by the gain of each row."""
    height, width = clean.shape
    columns = np.arange(width)
    shifts = rng.normal(0, jitter, height)
    moved = np.stack(
        [np.interp(columns + s, columns, row) for s, row in zip(shifts, clean, strict=True)]
    )
    counts = rng.poisson(moved * dose) / dose
    return (counts * (1 + rng.normal(0, row_gain, (height, 1)))).astype(np.float32)
