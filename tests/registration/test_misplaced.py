"""Shifted or rotated views are distinguished from views whose lines lie deep."""

import numpy as np
import pytest
from scipy import ndimage as ndi

from hyperspy_stereo.registration.misplaced import (
    pair_warnings,
    placement,
    vertical_misfit,
    vertical_shift,
)

SIDE = 128


@pytest.mark.parametrize("shift", [-2.5, 0.0, 1.5, 4.0])
def test_vertical_shift_whatever_the_parallax(shift):
    rng = np.random.default_rng(2)
    left, right = np.zeros((2, SIDE, SIDE))
    for _ in range(12):
        row, column = rng.integers(10, 110, 2)
        length = int(rng.integers(10, 60))
        disparity = int(rng.integers(-10, 10))
        for k in range(length):
            r, c = row + int(0.4 * k), column + k
            if 0 <= r < SIDE and 12 <= c < SIDE - 12:
                left[r, c] = right[r, c + disparity] = 1
    pair = np.stack([left, ndi.shift(right, (shift, 0), order=1)])
    found, correlation = vertical_shift(pair)
    assert found == pytest.approx(shift, abs=0.3)
    assert correlation > 0.7
    assert bool(pair_warnings(pair)) == (abs(shift) > 1)


def test_unrelated_views_give_no_warning():
    rng = np.random.default_rng(0)
    pair = ndi.gaussian_filter(rng.random((2, SIDE, SIDE)), (0, 1, 1))
    assert vertical_shift(pair)[1] < 0.5
    assert pair_warnings(pair) == []


def _quarters_moved(rows):
    """Two views of wandering lines, each quarter of the second moved by its own rows."""
    rng = np.random.default_rng(1)
    course = np.cumsum(rng.normal(size=(4, 96, 1)), axis=1)
    left = [part * (rng.random((1, 40)) < 0.2) for part in course]
    right = [np.roll(part, k, axis=0) for part, k in zip(left, rows, strict=True)]
    return np.array([np.hstack(left), np.hstack(right)])


@pytest.mark.parametrize(("rows", "warned"), [((2, 2, 2, 2), True), ((5, -3, 4, -2), False)])
def test_only_a_shift_of_the_whole_view_is_reported(rows, warned):
    pair = _quarters_moved(rows)
    shift, correlation = vertical_shift(pair)
    assert bool(pair_warnings(pair)) == warned
    if not warned:  # the whole view alone suggests a shift
        assert correlation > 0.5 and abs(shift) > 0.75


@pytest.mark.parametrize(
    ("shift", "degrees", "words"),
    [
        ((0, 6), 0, []),
        ((25, 6), 0, ["below"]),
        ((0, 60), 0, ["px from those"]),
        ((0, 0), 4, ["rotated"]),
    ],
)
def test_views_that_were_never_aligned(shift, degrees, words):
    rng = np.random.default_rng(3)
    left = np.zeros((2 * SIDE, 2 * SIDE))
    for _ in range(14):
        angle = rng.uniform(0, np.pi) + np.linspace(0, 1, 90)
        way = np.c_[np.sin(angle), np.cos(angle)]
        rows, columns = np.round(rng.uniform(60, 190, 2) + np.cumsum(way, axis=0)).astype(int).T
        inside = (rows < 2 * SIDE) & (columns < 2 * SIDE) & (rows >= 0) & (columns >= 0)
        left[rows[inside], columns[inside]] = 1
    left = 1.0 * ndi.binary_dilation(left)
    right = ndi.shift(ndi.rotate(left, degrees, reshape=False, order=1), shift, order=1)
    views = np.stack([left, right])
    messages = pair_warnings(views, placement(views))
    assert len(messages) == len(words)
    assert all(word in message for word, message in zip(words, messages, strict=True))
    if "below" in words:
        assert vertical_misfit(views, placement(views)) == pytest.approx(25, abs=0.5)


def test_vertical_lines_give_no_vertical_shift():
    lines = np.zeros((2, 80, 96))
    lines[0, :, 40:44] = lines[1, :, 44:48] = 1
    assert vertical_misfit(lines) == 0


def test_wrong_shapes():
    with pytest.raises(ValueError, match="two views"):
        vertical_shift(np.zeros((3, 8, 8)))
