"""Random curved lines in a foil: the geometry of dislocation arrangements, without contrast."""

from __future__ import annotations

from collections.abc import Callable

import numpy as np
from scipy.spatial.distance import cdist


def smooth_curve(
    start: np.ndarray, end: np.ndarray, depths: tuple[float, float], bend: np.ndarray
) -> np.ndarray:
    """Curve from ``start`` to ``end`` that bows sideways by a few sines."""
    chord = np.asarray(end, float) - np.asarray(start, float)
    length = float(np.hypot(*chord))
    roam = np.abs(bend[:, 0]).sum() * np.pi
    n = max(int((length + roam) / 0.5), 8)
    t = np.linspace(0.0, 1.0, n)
    normal = np.array([-chord[1], chord[0]]) / max(length, 1e-9)
    sideways = np.zeros(n)
    for k, (amplitude, phase) in enumerate(bend, start=1):
        wave = np.sin(k * np.pi * t + phase)
        sideways += amplitude * (wave - wave[0] * (1 - t) - wave[-1] * t)
    xy = np.asarray(start, float) + t[:, None] * chord + sideways[:, None] * normal
    z = depths[0] + (depths[1] - depths[0]) * t
    return np.column_stack([xy, z])


def _bend(rng: np.random.Generator, size: float) -> np.ndarray:
    amplitude = size * rng.normal(size=3) / np.array([1.0, 2.0, 4.0])
    return np.column_stack([amplitude, rng.uniform(0, 2 * np.pi, 3)])


def _foil_depths(rng: np.random.Generator, thickness: float) -> tuple[float, float]:
    """Half of the lines cross the foil from surface to surface, the others stay inside it."""
    half = thickness / 2
    if rng.random() < 0.5:
        ends = (-half, half)
    else:
        centre = rng.uniform(-0.8, 0.8) * half
        span = rng.uniform(0.0, 0.5) * half
        ends = (max(centre - span, -half), min(centre + span, half))
    return ends if rng.random() < 0.5 else ends[::-1]


def _lines(rng, shape, thickness):
    angle = rng.uniform(0, np.pi)
    return _line(rng, shape, thickness, angle, rng.uniform(0.25, 1.1) * max(shape), 0.04)


def _row_parallel(rng, shape, thickness):
    angle = rng.normal(0, 0.07)
    return _line(rng, shape, thickness, angle, rng.uniform(0.2, 0.7) * shape[1], 0.02)


def _line(rng, shape, thickness, angle, length, waves):
    """One curve whose middle lies in the frame."""
    middle = rng.uniform(0.05, 0.95, 2) * shape[::-1]
    return [_curve(rng, middle, _half(angle, length), thickness, waves * length)]


def _half(angle: float, length: float) -> np.ndarray:
    """Vector from the middle of a chord to its end."""
    return 0.5 * length * np.array([np.cos(angle), np.sin(angle)])


def _curve(rng, middle, half, thickness, bend):
    depths = _foil_depths(rng, thickness)
    return smooth_curve(middle - half, middle + half, depths, _bend(rng, bend))


def _pile_up(rng, shape, thickness):
    """Parallel lines of one slip plane, closer towards the head, each from surface to surface."""
    angle = rng.uniform(0.15, 0.85) * np.pi
    length = rng.uniform(0.15, 0.45) * max(shape)
    middle, half = rng.uniform(0.05, 0.95, 2) * shape[::-1], _half(angle, length)
    start, end = middle - half, middle + half
    across = np.array([np.sin(angle), -np.cos(angle)])
    bend, depths = _bend(rng, 0.03 * length), _foil_depths(rng, thickness)
    tilt = rng.normal(0, 0.1)
    offset, spacing = 0.0, rng.uniform(7, 12)
    curves = []
    for _ in range(rng.integers(4, 9)):
        wiggle = bend + np.column_stack([rng.normal(0, 0.006 * length, 3), np.zeros(3)])
        ends = np.clip(np.array(depths) + tilt * offset, -thickness / 2, thickness / 2)
        jitter = rng.normal(0, 3.0, (2, 2))
        first, last = start + offset * across + jitter[0], end + offset * across + jitter[1]
        curves.append(smooth_curve(first, last, tuple(ends), wiggle))
        offset += spacing
        spacing *= rng.uniform(1.0, 1.35)
    return curves


def _crossing(rng, shape, thickness):
    angle = rng.uniform(0, np.pi)
    middle = rng.uniform(0.15, 0.85, 2) * shape[::-1]
    curves = []
    for turn in (0.0, rng.uniform(0.35, np.pi - 0.35)):
        length = rng.uniform(0.25, 0.6) * max(shape)
        half = _half(angle + turn, length)
        shift = rng.uniform(-0.3, 0.3) * half
        curves.append(_curve(rng, middle + shift, half, thickness, 0.02 * length))
    return curves


def _loop(rng, shape, thickness):
    """Closed ellipse on an inclined plane inside the foil."""
    long, ratio = rng.uniform(10, 45), rng.uniform(0.45, 1.0)
    turn, middle = rng.uniform(0, np.pi), rng.uniform(0.1, 0.9, 2) * shape[::-1]
    n = max(int(2 * np.pi * long / 0.5), 24)
    t = np.linspace(0, 2 * np.pi, n)
    wobble = 1 + 0.05 * np.sin(3 * t + rng.uniform(0, 6))
    u, v = long * np.cos(t) * wobble, long * ratio * np.sin(t) * wobble
    x = middle[0] + u * np.cos(turn) - v * np.sin(turn)
    y = middle[1] + u * np.sin(turn) + v * np.cos(turn)
    amplitude = min(rng.uniform(0.2, 1.2) * long, 0.45 * thickness)
    centre = rng.uniform(-1, 1) * (thickness / 2 - amplitude)
    return [np.column_stack([x, y, centre + amplitude * np.cos(t - rng.uniform(0, 6.3))])]


def _tangle(rng, shape, thickness):
    middle = rng.uniform(0.2, 0.8, 2) * shape[::-1]
    curves = []
    for _ in range(rng.integers(4, 8)):
        angle, length = rng.uniform(0, np.pi), rng.uniform(50, 140)
        centre = middle + rng.normal(0, 28, 2)
        curves.append(_curve(rng, centre, _half(angle, length), thickness, 0.12 * length))
    return curves


ARRANGEMENTS: dict[str, Callable] = {
    "lines": _lines,
    "pile-up": _pile_up,
    "crossing": _crossing,
    "loop": _loop,
    "tangle": _tangle,
    "row-parallel": _row_parallel,
}


def arrangement(
    kind: str, rng: np.random.Generator, shape: tuple[int, int], thickness: float
) -> list[np.ndarray]:
    """Draw one arrangement of lines."""
    if kind not in ARRANGEMENTS:
        raise ValueError(f"kind={kind!r} is not an arrangement; take one of {list(ARRANGEMENTS)}.")
    return ARRANGEMENTS[kind](rng, shape, thickness)


def dislocation_lines(
    n_lines: int,
    extent: tuple[float, float],
    thickness: float,
    rng: np.random.Generator,
    direction: float = 90.0,
    spread: float = 50.0,
    spacing: float = 2.0,
) -> list[np.ndarray]:
    """Draw curved lines that run from the entrance to the exit face of a foil."""
    if n_lines < 0 or thickness <= 0 or min(extent) <= 0:
        raise ValueError(
            f"dislocation_lines needs n_lines >= 0, thickness > 0 and a positive extent; got "
            f"n_lines={n_lines}, thickness={thickness}, extent={extent}."
        )
    lines: list[np.ndarray] = []

    def crowding(candidate: np.ndarray) -> float:
        """Share of a line outside the field or next to an earlier line."""
        xy = candidate[:, :2]
        cost = 0.5 * float(np.any((xy < 0) | (xy > np.array(extent)), axis=1).mean())
        for line in lines:
            near = cdist(line[::2, :2], xy, "sqeuclidean").min(axis=0) < 16.0**2
            cost += np.count_nonzero(near) / len(xy)
        return cost

    for _ in range(n_lines):
        candidates = [
            _threading_line(extent, thickness, rng, direction, spread, spacing) for _ in range(40)
        ]
        lines.append(min(candidates, key=crowding))
    return lines


def _threading_line(extent, thickness, rng, direction, spread, spacing) -> np.ndarray:
    """One random line, points about evenly spaced along its length."""
    size = min(extent)
    angle = np.deg2rad(direction + rng.uniform(-spread, spread))
    if rng.random() < 0.5:
        angle += np.pi
    length = size * rng.uniform(0.55, 1.1)
    centre = np.array(extent) * rng.uniform(0.12, 0.88, 2)
    along = np.array([np.cos(angle), np.sin(angle)])
    across = np.array([-along[1], along[0]])
    bow, wave = rng.uniform(-0.14, 0.14), rng.uniform(-0.04, 0.04)
    sag = rng.uniform(-0.1, 0.1)

    s = np.linspace(-0.5, 0.5, 2001)
    sideways = length * (bow * (1 - 4 * s**2) + wave * np.sin(2 * np.pi * s))
    x, y = centre[:, None] + np.outer(along, s * length) + np.outer(across, sideways)
    # 2 pi * 0.1 < 1 keeps the depth monotonic: the line never turns back inside the foil
    z = thickness * (s + sag * np.sin(2 * np.pi * s))
    dense = np.array([x, y, z])
    arc = np.concatenate([[0.0], np.cumsum(np.linalg.norm(np.diff(dense), axis=0))])
    n = max(int(np.ceil(arc[-1] / spacing)) + 1, 8)
    even = np.linspace(0.0, arc[-1], n)
    return np.column_stack([np.interp(even, arc, values) for values in dense])
