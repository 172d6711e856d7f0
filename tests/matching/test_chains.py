"""What is one line and what are two, where the lines of a mask meet."""

import numpy as np
import pytest
from skimage.draw import line

from hyperspy_stereo.lines.tracing import build_chains


def drawn(*ends):
    """A mask with straight lines of 3 px; each is given by the x and y of both ends."""
    mask = np.zeros((120, 120), bool)
    for x0, y0, x1, y1 in ends:
        rows, columns = line(y0, x0, y1, x1)
        for shift in (-1, 0, 1):
            mask[rows + shift, columns] = mask[rows, columns + shift] = True
    return mask


def reach(chains):
    """Smallest and largest x and y of each line, from the leftmost on."""
    spans = []
    for first, last in zip(chains.bounds[:-1], chains.bounds[1:], strict=True):
        points = chains.points[first:last]
        spans.append((*points.min(axis=0), *points.max(axis=0)))
    return np.array(sorted(spans))


def test_lines_that_end_on_a_third_one_are_not_joined_through_it():
    """The cross-wise pairs are as straight as at a crossing, but 10 px apart."""
    chains = build_chains(drawn((60, 5, 60, 115), (5, 55, 60, 55), (60, 65, 115, 65)))

    left, upright, right = reach(chains)
    np.testing.assert_allclose(upright, [60, 5, 60, 115], atol=3)
    np.testing.assert_allclose(left[[1, 3]], 55, atol=3)
    np.testing.assert_allclose(right[[1, 3]], 65, atol=3)


@pytest.mark.parametrize("half", [8, 20])
def test_lines_that_cross_at_a_shallow_angle_go_on_through_their_bridge(half):
    chains = build_chains(drawn((5, 60 - half, 115, 60 + half), (5, 60 + half, 115, 60 - half)))

    assert len(chains.closed) == 2
    for first, last in zip(chains.bounds[:-1], chains.bounds[1:], strict=True):
        ends = chains.points[[first, last - 1]]
        assert np.abs(np.diff(ends[:, 1])) > 1.5 * half  # from one side to the other
