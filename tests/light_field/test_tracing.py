"""Lines from volumes of known tubes."""

from functools import partial

import numpy as np
import pytest
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.light_field.focal_stack import rules
from hyperspy_stereo.engines.light_field.focal_stack.converted import FocalStackVolume
from hyperspy_stereo.engines.light_field.reconstruction import lines_from_cores
from hyperspy_stereo.geometry.views import ViewGeometry
from hyperspy_stereo.lines.summary import agreement_of_halves

SHAPE = (24, 64, 64)
GEOMETRY = ViewGeometry(np.array([[50.0, 0.0], [-50.0, 0.0]]), image_shape=SHAPE[1:])


def tubes(*lines):
    z, y, x = np.indices(SHAPE).reshape(3, -1)
    distance = cKDTree(np.concatenate(lines)).query(np.column_stack([x, y, z]))[0]
    volume = np.exp(-0.5 * distance**2).reshape(SHAPE)
    return (volume * volume.max(axis=0) / (volume.sum(axis=0) + 1e-9)).astype(np.float32)


def traced(lines, in_second_half=None, reason_to_reject=None):
    halves = np.stack([tubes(*lines), tubes(*(in_second_half or lines))])
    halves = halves.reshape(2, -1, 4, *SHAPE[1:]).sum(axis=2)
    settings = {"first_depth": 0.0, "binning": 1, "electrons": 1e4}
    cores = FocalStackVolume.of(probability=tubes(*lines), halves=halves, **settings)
    rule = reason_to_reject and partial(reason_to_reject, cores)
    return lines_from_cores(cores, GEOMETRY, 60.0, reason_to_reject=rule)[0]


def straight(start, end):
    return np.linspace(start, end, 200)


def test_lines_that_cross_at_a_shallow_angle_stay_whole_and_separate():
    network = traced([straight((4, 24, 6), (60, 40, 6)), straight((4, 40, 17), (60, 24, 17))])
    assert network.n_lines == 2
    for line in network.lines:
        assert np.ptp(line[:, 0]) > 54
        assert np.ptp(line[:, 2]) < 0.1 * network.depth_extent


def test_the_arms_of_a_junction_meet():
    ends = [(5, 30, 8), (58, 8, 14), (50, 58, 12)]
    longest, *others = traced([straight((32, 32, 11), end) for end in ends]).lines
    assert len(others) in (1, 2)  # two of the arms may be one line
    for other in others:
        assert cKDTree(longest).query(other[[0, -1]])[0].min() < 1e-6


def test_a_loop_closes():
    angle = np.linspace(0, 2 * np.pi, 300)
    ring = np.column_stack(
        [32 + 12 * np.cos(angle), 32 + 9 * np.sin(angle), 12 + 3 * np.sin(angle)]
    )
    (line,) = traced([ring]).lines
    np.testing.assert_array_equal(line[0], line[-1])


def test_a_line_that_one_half_does_not_show_has_half_the_confidence():
    lines = [straight((4, 20, 6), (60, 20, 10)), straight((4, 45, 12), (60, 45, 12))]
    network = traced(lines, in_second_half=lines[:1])
    is_second = network.points[:, 1] > 32
    assert network.confidence[is_second].max() <= 0.5 < network.confidence[~is_second].min()
    assert agreement_of_halves(network) == pytest.approx(0.5, abs=0.05)


def test_the_rules_of_the_earlier_weights_leave_such_a_line_out():
    lines = [straight((4, 20, 6), (60, 20, 10)), straight((4, 45, 12), (60, 45, 12))]
    network = traced(lines, lines[:1], rules.reason_to_reject)
    assert network.n_lines == 1
    rejected = network.rejected.set_index("reason")["length"]
    assert rejected["halves disagree"] == pytest.approx(56, abs=4)
    assert agreement_of_halves(network) > 0.95
    part = network.keep(network.points[:, 0] < 30)
    assert agreement_of_halves(part) == pytest.approx(agreement_of_halves(network), abs=0.02)
