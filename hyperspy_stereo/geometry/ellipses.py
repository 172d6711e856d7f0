"""Ellipses in a plane, as rows of x, y, the major and the minor axis, and an angle.

The axes are whole lengths. The angle of the major axis is in degrees, from x towards y.
"""

from __future__ import annotations

import numpy as np

CENTRE, MAJOR, MINOR, ANGLE = slice(0, 2), 2, 3, 4
NO_ELLIPSES = np.zeros((0, 5))
N_POINTS = 65
MAX_RIM_POSITION = 0.95  # along a semi-axis; nearer to its end, a point does not tell the width


def ellipse_on_axis(start: np.ndarray, end: np.ndarray, aspect: float) -> np.ndarray:
    """Return the ellipse with an axis between two points; the other is `aspect` times as long."""
    dx, dy = end - start
    length, angle = np.hypot(dx, dy), np.degrees(np.arctan2(dy, dx)) + 90 * (aspect > 1)
    axes = sorted([length, aspect * length], reverse=True)
    return np.array([*(start + end) / 2, *axes, angle % 180])


def ellipse_through(start: np.ndarray, end: np.ndarray, rim: np.ndarray) -> np.ndarray:
    """Return the ellipse that has an axis between two points, and passes through a third."""
    centre, axis = (start + end) / 2, (end - start) / 2
    across = axis[::-1] * (-1, 1)
    along, aside = np.array([axis, across]) @ (rim - centre) / max(axis @ axis, 1e-12)
    if abs(along) > MAX_RIM_POSITION or aside == 0:
        raise ValueError(
            "A loop takes both ends of its long axis, and then a point on its rim between them."
        )
    return ellipse_on_axis(start, end, abs(aside) / np.sqrt(1 - along**2))


def outline_ellipses(ellipses: np.ndarray, n_points: int = N_POINTS) -> np.ndarray:
    """Return closed outlines (n, n_points, 2), which begin at an end of the major axis."""
    x, y, major, minor, angle = ellipses.T[..., None]
    phases = np.linspace(0, 2 * np.pi, n_points)
    upright = (major * np.cos(phases) + 1j * minor * np.sin(phases)) / 2
    points = x + 1j * y + upright * np.exp(1j * np.radians(angle))
    return np.stack([points.real, points.imag], axis=-1)


def measure_offsets(ellipses: np.ndarray, point: np.ndarray, margin: float = 0.0) -> np.ndarray:
    """Return how far a point is from each centre, where 1 is a `margin` outside the rim."""
    x, y, major, minor, angle = ellipses.T
    upright = (point[0] - x + 1j * (point[1] - y)) * np.exp(-1j * np.radians(angle))
    return np.hypot(upright.real / (major / 2 + margin), upright.imag / (minor / 2 + margin))


def scale_ellipses(ellipses: np.ndarray, factor: float, signs: tuple[float, float]) -> np.ndarray:
    """Return ellipses after an enlargement, and after mirroring the axes whose sign is -1."""
    scaled = ellipses * [factor * signs[0], factor * signs[1], factor, factor, np.prod(signs)]
    scaled[:, ANGLE] %= 180
    return scaled
