"""Whether there is a line at all, from all views together."""

from __future__ import annotations

import numpy as np
from hypothesis import given
from hypothesis import strategies as st

from hyperspy_stereo.lines.matches import CurveMatch, MatchStatus
from hyperspy_stereo.lines.matching.confidence import with_existence

OFFSETS = np.array([[-0.5, 0.0], [0.5, 0.0]])
DISPARITY = 8.0
probabilities = st.floats(0.05, 0.95)


def _match(view: int, column: float, line: int = 0) -> CurveMatch:
    """A vertical line at `column` of the first view, 8 px further right in the second."""
    y, one = np.arange(5.0, 35.0), np.ones(30)
    x = column + view * DISPARITY
    points = np.column_stack([x * one, y])
    return CurveMatch(
        view, points, DISPARITY * one, one, 0.9 * one, line * one.astype(int), 0 * one
    )


def _views(columns: dict[float, tuple[float, float]]) -> np.ndarray:
    """Two maps, (2, 40, 60), that give lines at `columns` these probabilities, and else none."""
    maps = np.zeros((2, 40, 60))
    for column, values in columns.items():
        for view, value in enumerate(values):
            at = int(column + view * DISPARITY)
            maps[view, :, at - 1 : at + 2] = value
    return maps


@given(probabilities, probabilities)
def test_odds_of_views_multiply(first, second):
    maps = _views({20: (first, second)})
    for match in with_existence([_match(0, 20), _match(1, 20)], maps, OFFSETS):
        together = first * second / (first * second + (1 - first) * (1 - second))
        np.testing.assert_allclose(match.confidence, 0.9 * together, rtol=1e-9)


def test_a_lower_threshold_believes_fainter_lines():
    maps, match = _views({20: (0.35, 0.35)}), [_match(0, 20), _match(1, 20)]
    believed = [
        with_existence(match, maps, OFFSETS, level)[0].confidence.mean()
        for level in (0.5, 0.35, 0.2)
    ]
    odds = 0.35 / 0.65
    np.testing.assert_allclose(believed[0], 0.9 * odds**2 / (1 + odds**2), rtol=1e-9)
    np.testing.assert_allclose(believed[1], 0.9 * 0.35, rtol=1e-9)  # two views tell what one does
    assert believed[2] > 0.45


def test_each_line_is_believed_by_itself():
    both = _match(0, 12), _match(0, 40, line=1)
    match = CurveMatch(
        0,
        *(
            np.concatenate([getattr(m, name) for m in both])
            for name in ("points", "disparity", "sigma", "confidence", "line", "status")
        ),
    )
    maps = _views({12: (0.9, 0.9), 40: (0.4, 0.4)})
    found = with_existence([match, CurveMatch.empty(1)], maps, OFFSETS)[0].confidence
    assert found[:30].min() > 0.85
    assert found[30:].max() < 0.3


def test_points_without_a_match_say_nothing_and_keep_their_confidence():
    match = _match(0, 20)
    match.status[:10] = MatchStatus.UNMATCHED
    maps = _views({20: (0.8, 0.8)})
    maps[:, 5:13] = 0  # there, neither view shows the line
    found = with_existence([match, CurveMatch.empty(1)], maps, OFFSETS)[0]
    np.testing.assert_array_equal(found.confidence[:10], 0.9)
    assert found.confidence[10:].min() > 0.75  # one of the views alone gives 0.72
