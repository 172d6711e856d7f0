"""The scores of scans mean what they say, and the scans of the proving ground are reproducible."""

import numpy as np
import pytest

from benchmarks.scans.line_scores import describe_kinds, lengths_by_kind, line_scores
from benchmarks.scans.proving_ground import KINDS, scan_paths, simulated_scan
from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.geometry.views import ViewGeometry

UPPER = np.linspace((0, 20, 20), (99, 20, 20), 100)
LOWER = np.linspace((0, 60, 80), (99, 60, 80), 100)
TRUTH = {
    "step_nm": 1.0,
    "xi_g": 9.0,
    "thickness_nm": 100.0,
    "lines": [
        {"points_nm": line.tolist(), "in_field": [True] * 100, "g_dot_b": 1}
        for line in (UPPER, LOWER)
    ],
}


def network_of(*lines):
    geometry = ViewGeometry(np.array([[50.0, 0.0], [-50.0, 0.0]]), image_shape=(100, 100))
    points = np.vstack(lines)
    index = np.repeat(np.arange(len(lines)), [len(line) for line in lines])
    ones = np.ones(len(points))
    return DislocationNetwork.seen_by(geometry, points, index, ones, ones)


def scores_of(*lines):
    return line_scores(network_of(*lines), TRUTH)


def test_the_truth_scores_fully_at_any_common_depth():
    offset = np.array([0, 0, 300])
    scores = scores_of(UPPER + offset, LOWER + offset)
    for name in ("found", "depth", "right", "whole", "length", "2sig"):
        assert scores[name] == pytest.approx(1, abs=0.02), name


def test_a_line_at_a_wrong_depth_is_found_but_not_right():
    scores = scores_of(UPPER, LOWER - (0, 0, 40))
    assert (scores["found"], scores["depth"], scores["right"]) == (1, 0.5, 0.5)


def test_lines_that_are_broken_or_joined_are_not_whole():
    assert scores_of(UPPER[:50], UPPER[50:], LOWER)["whole"] == 0.5
    assert scores_of(np.vstack([UPPER, LOWER[::-1]]))["whole"] == 0


def test_lines_are_plain_or_overlap_or_are_steep():
    hidden = UPPER + np.array([0, 1, 50])
    steep = np.linspace((50, 80, 0), (60, 80, 98.5), 100)
    lines = [TRUTH["lines"][0] | {"points_nm": line} for line in (UPPER, LOWER, hidden, steep)]
    lengths = lengths_by_kind(network_of(UPPER, LOWER), TRUTH | {"lines": lines})
    assert describe_kinds([lengths]) == (
        "at depth: plain 1.00 (0.25 of the length), overlapping 0.50 (0.50 of the length), "
        "steep 0.00 (0.25 of the length)"
    )


def test_a_refusal_has_found_nothing():
    assert line_scores(None, TRUTH)["depth"] == 0


@pytest.mark.slow
def test_a_seed_gives_one_scan():
    (counts, truth), (again, _) = (simulated_scan(1, KINDS["thin"], (16, 20)) for _ in range(2))
    assert counts.shape[:2] == (16, 20)
    np.testing.assert_array_equal(counts, again)
    assert 55 <= truth["thickness_nm"] <= 85


def test_an_unknown_half_is_refused(tmp_path):
    with pytest.raises(ValueError, match="development"):
        scan_paths("training", tmp_path)
