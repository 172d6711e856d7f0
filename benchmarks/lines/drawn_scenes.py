"""Drawn lines with exact truth, for the study "joint-fit"; run alone, it prints a fit's memory."""

import numpy as np
from scipy.ndimage import gaussian_filter1d
from scipy.spatial import cKDTree

from benchmarks.sizes import peak_gigabytes
from hyperspy_stereo.geometry import incidence_pair, project
from hyperspy_stereo.simulation.geometric.curves import arrangement


def pieces(curve: np.ndarray, shape: tuple[int, int], margin: float = 3.0) -> list[np.ndarray]:
    """Parts of a curve inside the frame that are at least 12 px long."""
    inside = np.all((curve[:, :2] >= margin) & (curve[:, :2] < np.array(shape[::-1]) - margin), 1)
    cuts = np.flatnonzero(np.diff(inside.astype(int))) + 1
    parts = [p for p in np.split(np.arange(len(curve)), cuts) if inside[p[0]]]
    return [curve[p] for p in parts if np.hypot(*np.diff(curve[p, :2], axis=0).T).sum() > 12]


def rough(curve: np.ndarray, rng: np.random.Generator) -> np.ndarray:
    """A start: every second point, a smooth error of 4 px rms in depth, 0.5 px across."""
    out, n = curve[::2].copy(), len(curve[::2])
    smooth = gaussian_filter1d(rng.normal(size=n + 80), 8.0)[40 : 40 + n]
    out[:, 2] += 4 * smooth * np.sqrt(2 * np.sqrt(np.pi) * 8.0)
    jitter = gaussian_filter1d(rng.normal(size=(n, 2)), 2.0, axis=0, mode="nearest")
    out[:, :2] += 0.5 * jitter * np.sqrt(2 * np.sqrt(np.pi) * 2.0)
    return out


def band_scene(lines: int = 40, side: int = 128):
    """Views, incidences, starts and their sigma, and the true lines: 40 lines in 16 views."""
    rng = np.random.default_rng(0)
    curves: list[np.ndarray] = []
    while len(curves) < lines:
        drawn = arrangement("lines", rng, (side, side), 80.0)
        curves += [part for curve in drawn for part in pieces(curve, (side, side))]
    theta = np.column_stack([np.linspace(50, -50, 16), np.zeros(16)])
    views = []
    y, x = np.mgrid[:side, :side]
    for one in theta:
        view = np.ones(side * side)
        for curve in curves[:lines]:
            tree = cKDTree(project(curve, one))
            far = tree.query(np.column_stack([x.ravel(), y.ravel()]), distance_upper_bound=8)[0]
            view *= 1 - 0.25 * np.exp(-0.5 * (np.minimum(far, 99) / 1.5) ** 2)
        views.append(rng.poisson(500 * view).reshape(side, side))
    start = [rough(curve, rng) for curve in curves[:lines]]
    return np.array(views), theta, start, [np.full(len(s), 4.0) for s in start], curves[:lines]


def isolated_line(dose, angle, contrast, width, azimuth, n_views, seed, side=120):
    """Views of one line, their incidences, a start with its sigma, and the true points."""
    rng, turn = np.random.default_rng(seed), np.deg2rad(azimuth)
    t = np.linspace(-40, 40, 81)
    xy = side / 2 + t[:, None] * np.array([np.cos(turn), np.sin(turn)])
    depth = rng.uniform(-0.5, 0.5) * t + 4 * np.sin(t / 15 + rng.uniform(0, 6))
    curve = np.column_stack([xy, depth])
    outer = incidence_pair(angle)
    theta = outer[1] + np.linspace(1, 0, n_views)[:, None] * (outer[0] - outer[1])
    at, k = np.linspace(0, 80, 2000), np.arange(81)
    dense = np.column_stack([np.interp(at, k, curve[:, j]) for j in range(3)])
    y, x = np.mgrid[:side, :side]
    grid, views = np.column_stack([x.ravel(), y.ravel()]), []
    for shown in project(dense, theta):
        far = cKDTree(shown).query(grid)[0]
        dip = contrast * np.exp(-0.5 * (far / width) ** 2)
        views.append(rng.poisson(dose * (1 - dip)).reshape(side, side))
    slope = np.tan(theta[:, 0] / 1000)
    error = gaussian_filter1d(rng.normal(size=81), 6)
    error *= 0.5 / np.ptp(slope) / error.std()
    # The point stays where it is in the first view, as that of a matcher does.
    start = curve + np.column_stack([slope[0] * error, np.zeros(81), error])
    return np.array(views), theta, start, np.full(81, 0.6 / np.ptp(slope)), curve


def memory() -> str:
    """What the fit of 40 lines in 16 views takes, of a process that does nothing else."""
    from hyperspy_stereo.lines.fit import refine_lines

    given = band_scene()[:4]
    before = peak_gigabytes()
    refine_lines(*given)
    return f"memory of the 16 views: {peak_gigabytes():.2f} GB at most, {before:.2f} GB before"


if __name__ == "__main__":
    print(memory())
