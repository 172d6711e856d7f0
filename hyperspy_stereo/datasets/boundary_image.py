"""A painted bright-field image with dislocations, an inclined grain boundary and a hole."""

from __future__ import annotations

import numpy as np
from scipy import ndimage
from scipy.spatial import KDTree
from scipy.special import expit

from hyperspy_stereo.geometry.polyline import evenly

SIDE_PX, PIXEL_NM = 512, 2.5
SEED, N_LINES = 2, 26
LINE_SIGMA_PX, LINE_CONTRAST = 1.9, 0.5
FRINGE_OFFSETS_PX = (0, 18, 34)
VACUUM_LEVEL, OTHER_GRAIN_LEVEL = 1.45, 0.72  # over the brightness of the first grain
ELECTRONS = 400  # in a pixel of the first grain


def paint_boundary_image() -> np.ndarray:
    """Return the counts (H, W); the fringes of the boundary look much like dislocations."""
    rng = np.random.default_rng(SEED)
    y, x = np.mgrid[:SIDE_PX, :SIDE_PX]

    def texture(sigma: float) -> np.ndarray:
        field = ndimage.gaussian_filter(rng.standard_normal(x.shape), sigma)
        return field / field.std()

    beyond_boundary = x - 330 - 0.22 * y - 16 * np.sin(y / 70) + 1.2 * texture(9)
    in_other_grain = expit((beyond_boundary - FRINGE_OFFSETS_PX[-1]) / 3)
    image = np.exp(0.05 * texture(50) + 0.025 * texture(2.5))
    image *= 1 - (1 - OTHER_GRAIN_LEVEL) * in_other_grain
    for offset in FRINGE_OFFSETS_PX:
        depth = 0.36 + 0.07 * texture(8)
        image *= 1 - depth * np.exp(-0.5 * ((beyond_boundary - offset) / 2.3) ** 2)

    for _ in range(N_LINES):
        profile = paint_line(draw_line(rng, (360, SIDE_PX - 20)), SIDE_PX)
        image *= 1 - LINE_CONTRAST * rng.uniform(0.8, 1.2) * profile * (beyond_boundary < -6)

    in_hole = expit(135 + 5 * texture(25) - np.hypot(x - 20, y - SIDE_PX))
    image += in_hole * (VACUUM_LEVEL - image)
    return rng.poisson(ELECTRONS * image).astype(np.uint16)


def paint_line(points: np.ndarray, side_px: int) -> np.ndarray:
    """Return a square image that is 1 on a line, and 0 away from it."""
    radius = 4 * LINE_SIGMA_PX
    left, top = (points.min(axis=0) - radius).astype(int).clip(0, side_px)
    right, bottom = (points.max(axis=0) + radius + 1).astype(int).clip(0, side_px)
    pixels = np.dstack(np.meshgrid(np.arange(left, right), np.arange(top, bottom)))
    distances = np.full((side_px, side_px), np.inf)
    distances[top:bottom, left:right] = KDTree(points).query(pixels, distance_upper_bound=radius)[0]
    return np.exp(-0.5 * (distances / LINE_SIGMA_PX) ** 2)


def draw_line(rng: np.random.Generator, limits: tuple[int, int]) -> np.ndarray:
    """Return the points (n, 2) of a wandering line, which begins within `limits` of x and y."""
    n_steps = int(rng.integers(50, 150))
    curvature = ndimage.gaussian_filter1d(rng.normal(0, 0.16, n_steps), 8)
    angles = rng.uniform(0, 2 * np.pi) + np.cumsum(curvature)
    steps = np.column_stack([np.cos(angles), np.sin(angles)])
    return evenly(rng.uniform(20, limits) + np.cumsum(steps, axis=0), 0.5)
