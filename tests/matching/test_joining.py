"""Pieces that continue each other become one line; others stay apart."""

import numpy as np

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.lines.matching.reconstruction import with_whole_lines


def network(*lines):
    index = np.repeat(np.arange(len(lines)), [len(line) for line in lines])
    incidence = [[50.0, 0.0], [-50.0, 0.0]]
    sigma = np.full(len(index), 2.0)
    return DislocationNetwork(np.concatenate(lines), index, sigma, incidence=incidence)


def piece(start, end, depth=(0, 0)):
    t = np.linspace(0, 1, 30)[:, None]
    return np.array([*start, depth[0]]) + t * (np.array([*end, depth[1]]) - [*start, depth[0]])


def test_pieces_across_a_gap_and_a_crossing_are_one_line():
    first, second = piece((0, 0), (40, 10), (0, 20)), piece((100, 24), (52, 13), (50, 26))
    crossing = piece((46, -30), (46, 60), (-40, -40))
    whole = with_whole_lines(network(first, crossing, second))
    assert whole.n_lines == 2
    long = max(whole.lines, key=lambda line: np.ptp(line[:, 0]))
    assert np.ptp(long[:, 0]) == 100
    assert np.hypot(*np.diff(long[:, :2], axis=0).T).max() < 2.5  # the gap is filled
    assert len(long) > 60


def test_corners_and_other_depths_stay():
    corner = piece((0, 0), (40, 0)), piece((42, 2), (42, 40))
    deep = piece((0, 0), (40, 0)), piece((50, 0), (90, 0), (90, 90))
    for lines in (corner, deep):
        assert with_whole_lines(network(*lines)).n_lines == 2


def test_halves_of_a_ring_are_joined_once():
    angle = np.linspace(0, 2 * np.pi, 360)
    ring = np.column_stack([60 * np.cos(angle), 60 * np.sin(angle), 0 * angle])
    (line,) = with_whole_lines(network(ring[:178], ring[182:])).lines
    assert np.hypot(*np.diff(line[:, :2], axis=0).T).max() < 2.5
