"""Which pieces of paths are one line."""

import numpy as np

from hyperspy_stereo.engines.light_field.paths.linking import (
    Piece,
    cut_at_meetings,
    is_shared,
    linked,
)

CLEAR = np.ones((64, 64))


def piece(start, end, sign=0.0):
    n_points = round(np.hypot(end[0] - start[0], end[1] - start[1])) + 1
    return Piece(np.linspace(start, end, n_points), np.ones(n_points), sign)


def ends_of(paths):
    return {frozenset(map(tuple, path[[0, -1]].round().tolist())) for path in paths}


def test_pieces_are_joined_across_a_gap_in_either_sense():
    first, second = piece((2, 30, 8), (25, 30, 8)), piece((60, 30, 8), (30, 30, 8))
    (path,) = linked([first, second], CLEAR)
    assert ends_of([path]) == {frozenset({(2, 30), (60, 30)})}
    assert np.linalg.norm(np.diff(path, axis=0), axis=1).max() < 1.5


def test_pieces_at_other_depths_stay_apart():
    pieces = [piece((2, 30, 3), (25, 30, 3)), piece((30, 30, 18), (60, 30, 18))]
    assert len(linked(pieces, CLEAR)) == 2


def test_a_long_gap_is_bridged_only_where_it_shows_a_core():
    pieces = [piece((2, 30, 8), (22, 30, 8)), piece((34, 30, 8), (60, 30, 8))]
    assert len(linked(pieces, CLEAR)) == 1
    assert len(linked(pieces, 0 * CLEAR)) == 2


def test_at_a_fork_the_sign_of_the_contrast_decides():
    trunk = piece((2, 30, 8), (28, 30, 8), sign=5)
    for upper_sign, joined_end in ((5, (60, 24)), (-5, (60, 36))):
        upper = piece((32, 29, 8), (60, 24, 8), upper_sign)
        lower = piece((32, 31, 8), (60, 36, 8), -upper_sign)
        assert frozenset({(2, 30), joined_end}) in ends_of(linked([trunk, upper, lower], CLEAR))


def test_a_path_is_cut_where_another_crosses_it():
    paths = [piece((2, 30, 0), (60, 30, 0)).voxels, piece((30, 2, 0), (30, 60, 0)).voxels]
    shared, _ = is_shared([path[:, :2] for path in paths])
    before, after = (paths[0][part, 0] for _, part in cut_at_meetings(shared, np.zeros(0, int)))
    assert (before[0], after[-1]) == (2, 60)
    assert before[-1] < 28 < 32 < after[0]
