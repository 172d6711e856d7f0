"""A line that was detected in one view only belongs to all of them."""

import numpy as np
import pytest

from hyperspy_stereo.lines import match_views
from hyperspy_stereo.lines.matches import CurveMatch, MatchStatus
from hyperspy_stereo.lines.matching.shared_lines import share_lines

OFFSETS = np.array([[-0.5, 0], [0.5, 0]])
DISPARITY = 6.0
SHAPE = (160, 200)
Y, X = np.mgrid[: SHAPE[0], : SHAPE[1]].astype(float)


def two_lines(side):
    """px from a bent line, and from a straight one beside it, in the view to one side."""
    x = X - side * DISPARITY / 2
    return np.abs(x - 60 - 15 * np.sin(Y / 40)), np.abs(x - 130)


@pytest.fixture(scope="module")
def views():
    rng = np.random.default_rng(1)
    away = np.stack([np.min(two_lines(side), axis=0) for side in (-1, 1)])
    images = 100 - 30 * np.exp(-((away / 2) ** 2) / 2) + rng.normal(0, 2, away.shape)
    return images, away < 1.5


def rows_shown(match, column):
    """Rows in which a line near a column has matched points."""
    near = match.matched & (np.abs(match.points[:, 0] - column) < 30)
    return np.unique(np.rint(match.points[near, 1]).astype(int))


def test_a_line_missing_in_one_mask_is_found_from_the_other(views):
    images, masks = views
    strict = masks.copy()
    strict[0, :, 110:] = False
    left, right = match_views(images, strict, masks)
    for match, side in ((left, -1), (right, 1)):
        assert len(rows_shown(match, 130)) > 0.9 * SHAPE[0]
        straight = match.matched & (match.points[:, 0] > 110)
        assert np.allclose(match.points[straight, 0], 130 + side * DISPARITY / 2, atol=0.7)
        assert np.allclose(match.disparity[straight], DISPARITY, atol=0.7)


def test_a_gap_is_filled_and_the_line_stays_one(views):
    images, masks = views
    strict = masks.copy()
    strict[0, 20:140] = False  # more than the ridges in one view bridge
    left, _ = match_views(images, strict, masks)
    assert len(np.unique(left.line)) == 2
    assert len(rows_shown(left, 60)) > 0.9 * SHAPE[0]
    for line in np.unique(left.line):
        steps = np.hypot(*np.diff(left.points[left.line == line], axis=0).T)
        assert steps.max() < 6  # in order along the line, without a jump across the gap


def match_of(view, x, y, disparity=DISPARITY, line=0):
    n = len(y)
    points = np.column_stack([np.broadcast_to(x, n), y]).astype(float)
    status = np.full(n, MatchStatus.MATCHED, np.uint8)
    same = (np.full(n, value) for value in (disparity, 0.2, 0.9))
    return CurveMatch(view, points, *same, np.full(n, line), status)


def test_nothing_is_added_where_views_agree():
    left, right = match_of(0, 20, np.arange(50)), match_of(1, 26, np.arange(50))
    for given, found in zip((left, right), share_lines([left, right], OFFSETS, SHAPE), strict=True):
        np.testing.assert_array_equal(found.points, given.points)


def test_a_line_that_was_matched_otherwise_is_no_second_line():
    """The right view's line is the same one, but for a disparity that is 5 px off."""
    left, right = match_of(0, 20, np.arange(50)), match_of(1, 26, np.arange(50), DISPARITY + 5)
    assert len(share_lines([left, right], OFFSETS, SHAPE)[0].points) == 50


def test_unmatched_points_are_not_shared():
    right = match_of(1, 26, np.arange(50))
    right.status[:] = MatchStatus.UNMATCHED
    assert len(share_lines([CurveMatch.empty(0), right], OFFSETS, SHAPE)[0].points) == 0


def test_a_line_that_ends_at_a_ring_does_not_open_it():
    turn = np.linspace(0, 2 * np.pi, 126)
    circle = np.column_stack([60 + 20 * np.cos(turn), 40 + 20 * np.sin(turn)])
    ring = match_of(0, circle[:, 0], circle[:, 1])
    out = np.arange(80.0, 120)  # from where the ring begins
    spoke = match_of(1, out + DISPARITY, np.full(40, 40.0))
    left, _ = share_lines([ring, spoke], OFFSETS, SHAPE)
    first = left.points[left.line == 0]
    assert len(np.unique(left.line)) == 2
    np.testing.assert_array_equal(first, circle)


def test_three_views_share_a_line_once():
    offsets = np.array([[-0.5, 0], [0.0, 0], [0.5, 0]])
    y = np.arange(50)
    matches = [CurveMatch.empty(0), match_of(1, 23, y), match_of(2, 26, y)]
    first = share_lines(matches, offsets, SHAPE)[0]
    assert len(first.points) == 50
    np.testing.assert_allclose(first.points[:, 0], 20)


@pytest.mark.parametrize("turn", [0.0, 0.6])  # rad; a steeper crossing hides less
def test_a_line_stays_whole_where_it_passes_over_others(turn):
    x = np.arange(20.0, 160)
    y = np.arange(100)
    others = [match_of(0, column + np.tan(turn) * (y - 50), y) for column in (60, 90)]
    own = others[0]
    for number, other in enumerate(others[1:], 1):
        names = ("points", "disparity", "sigma", "confidence", "status")
        values = {n: np.concatenate([getattr(own, n), getattr(other, n)]) for n in names}
        line = np.concatenate([own.line, other.line + number])
        own = CurveMatch(0, line=line, **values)
    left, _ = share_lines([own, match_of(1, x + DISPARITY, np.full(len(x), 50.0))], OFFSETS, SHAPE)
    assert np.bincount(left.line).tolist() == [100, 100, len(x)]
    np.testing.assert_array_equal(left.points[left.line == 2, 0], x)


def test_what_lies_beyond_a_view_is_not_added_to_it():
    x = np.arange(60.0)
    right = match_of(1, x, np.full(60, 30.0), disparity=20.0)
    left, _ = share_lines([CurveMatch.empty(0), right], OFFSETS, SHAPE)
    np.testing.assert_array_equal(left.points[:, 0], x[20:] - 20)


def test_scraps_do_not_make_a_line_in_a_view_without_any():
    scrap = match_of(1, [24, 24, 24], [30, 31, 32])
    empty = match_of(0, [], [])
    left, right = share_lines([empty, scrap], OFFSETS, SHAPE)
    assert len(left.points) == 0
    assert len(right.points) == 3
