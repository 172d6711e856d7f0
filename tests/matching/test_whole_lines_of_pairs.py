"""Doubtful stretches, neighbours that vote, and boundaries that look like lines."""

import numpy as np
import pytest

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.geometry.views import incidence_pair
from hyperspy_stereo.lines.detected_views import DetectedViews
from hyperspy_stereo.lines.matches import ViewPoints
from hyperspy_stereo.lines.matching.neighbours import neighbour_costs
from hyperspy_stereo.lines.matching.reconstruction import (
    with_doubtful_stretches,
    without_boundaries,
)
from hyperspy_stereo.lines.tracing import build_chains


def doubtful_line(disparity_after):
    points = np.column_stack([np.full(100, 20.0), np.arange(100.0)])
    disparity = np.repeat([2.0, 15.0, disparity_after], [30, 40, 30])
    confidence = np.repeat([0.9, 0.1, 0.9], [30, 40, 30])
    return ViewPoints(points, disparity, np.full(100, 0.2), confidence, np.zeros(100, int))


def test_a_doubtful_stretch_gets_a_smooth_depth_and_a_larger_sigma():
    whole = with_doubtful_stretches(doubtful_line(4.0), 0.5)
    assert (whole.confidence >= 0.5).all()
    assert whole.disparity[50] == pytest.approx(3, abs=0.1)
    assert whole.sigma[50] > 3 * whole.sigma[10]


def test_lines_at_different_depths_stay_apart():
    assert with_doubtful_stretches(doubtful_line(20.0), 0.5).confidence[50] == 0.1


def test_parallel_neighbours_favour_their_own_disparity():
    mask = np.zeros((80, 80), bool)
    for column in range(15, 70, 10):
        mask[10:70, column : column + 3] = True
    chains = build_chains(mask, mask, 7, 18, 30, 24)
    marginals = np.full((len(chains), 60), 20.0, np.float32)
    is_odd = chains.line == 2
    marginals[~is_odd, 10] = marginals[is_odd, 40] = 0
    costs = neighbour_costs(chains, marginals, 0.5)
    assert (costs[is_odd, 40] > costs[is_odd, 10] + 0.3).all()


@pytest.mark.parametrize(("rows", "n_left"), [(range(256), 1), (range(100, 190), 2)])
def test_lines_all_along_a_partly_recognised_boundary_are_its_edges(rows, n_left):
    along = np.column_stack([np.full(len(rows), 100.0), rows, np.zeros(len(rows))])
    across = np.column_stack([np.arange(40.0, 160), np.full(120, 60.0), np.zeros(120)])
    network = DislocationNetwork(
        np.vstack([along, across]),
        np.repeat([0, 1], [len(along), len(across)]),
        incidence=incidence_pair(6),
        image_shape=(256, 256),
    )
    lines, boundary = np.zeros((2, 2, 256, 256))
    lines[:, rows, 96:105] = boundary[:, :60, 96:105] = 1
    views = DetectedViews(lines, None, network.view_geometry, 0.5, 0.25, True, boundary=boundary)
    result = without_boundaries(network, views)
    assert result.n_lines == n_left
    assert ("boundary" in set(result.rejected.reason)) == (n_left == 1)
