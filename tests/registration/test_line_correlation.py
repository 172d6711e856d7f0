"""Lines of two views are overlaid, but only if they belong together."""

import numpy as np

from hyperspy_stereo.registration.by_lines import overlay_lines


def wavy_lines(seed: int, count: int = 12):
    """Points and normals of curves in a frame of 300 px."""
    rng = np.random.default_rng(seed)
    points, normals = [], []
    for _ in range(count):
        angle = rng.uniform(0, np.pi) + np.linspace(0, rng.uniform(-1, 1), 120)
        way = np.c_[np.cos(angle), np.sin(angle)]
        points.append(rng.uniform(40, 260, 2) + np.cumsum(way, axis=0) - 60 * way[60])
        normals.append(np.c_[-way[:, 1], way[:, 0]])
    return np.concatenate(points), np.concatenate(normals)


def test_rotation_and_shift_come_back_in_spite_of_parallax():
    points, normals = wavy_lines(1)
    turn = np.array([[np.cos(0.07), -np.sin(0.07)], [np.sin(0.07), np.cos(0.07)]])
    parallax = 5 * np.sin(np.arange(len(points)) / 120)[:, None] * (1, 0)
    moved = (points + parallax) @ turn.T + (24, -16)
    found = overlay_lines((points, normals), (moved, normals @ turn.T), (300, 300))
    assert found.distinct > 1.5
    middle = found.matrix @ (150, 150, 1) - turn @ (150, 150) - (24, -16)
    assert np.abs(middle).max() < 5


def test_lines_of_another_area_and_no_lines_give_no_overlay():
    first, other = wavy_lines(1), wavy_lines(2)
    assert overlay_lines(first, other, (300, 300)).distinct < 1.5
    assert overlay_lines(first, (np.zeros((0, 2)), np.zeros((0, 2))), (300, 300)).distinct == 0
