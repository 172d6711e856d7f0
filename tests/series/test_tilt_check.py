"""The check by tilting on exact lines, whose depths in the single scans are then spoilt."""

from dataclasses import replace
from functools import cache

import numpy as np
import pytest
from scipy.spatial.transform import Rotation

from benchmarks.scans.series_check import spoil_depths
from hyperspy_stereo import CalibrationWarning
from hyperspy_stereo.engines.joint_fit.joint.arms import Arm, resample
from hyperspy_stereo.engines.joint_fit.result.tilt_check import measure_agreement
from hyperspy_stereo.geometry.views import stereo_angle
from hyperspy_stereo.lines.series.agreement import warn_if_failed
from hyperspy_stereo.runtime.doubt_records import warnings_of
from tests.series.modelled_series import STEP, junction, lines_in_scan, network_of, number_of

SPOILERS = {
    "stretched": lambda depths: [1.3 * each for each in depths],
    "mirrored": lambda depths: [-each for each in depths],
    "shuffled": lambda depths: [
        each - each.mean() + depths[number - 1].mean() for number, each in enumerate(depths)
    ],
}


@cache
def state_of(max_depth=70):
    chords = np.random.default_rng(0).uniform((0, 0, -max_depth), (300, 300, max_depth), (8, 2, 3))
    return junction().with_arms([Arm(resample(each), number_of((1, 0, -1))) for each in chords])


def check(state, spoil=lambda depths: depths):
    own_lines, rng = [], np.random.default_rng(1)
    for scan in state.scans:
        lines = [scan.pose.backward(resample(arm.points, STEP)) for arm in state.arms]
        for line, depths in zip(lines, spoil([line[:, 2].copy() for line in lines]), strict=True):
            line[:, 2] = depths + 200
            line += rng.normal(0, (0.8, 0.8, 3.0), line.shape)
        own_lines.append(lines_in_scan(lines))
    return measure_agreement(state, own_lines)


def test_right_depths_pass():
    agreement = check(state_of())
    assert agreement.passed and agreement.within_two_sigma > 0.9
    assert agreement.slope == pytest.approx(1, abs=0.02) and agreement.slope_error < 0.05


@pytest.mark.parametrize("name", ["mirrored", "shuffled"])
def test_spoilt_scans_fail_and_leave_the_depths_by_tilt_alone(name):
    agreement = check(state_of(), SPOILERS[name])
    np.testing.assert_array_equal(agreement.by_tilt, check(state_of()).by_tilt)
    with pytest.warns(CalibrationWarning, match="check by tilting FAILED"):
        warn_if_failed(agreement)


@pytest.mark.parametrize("name", SPOILERS)
def test_a_spoilt_network_fails(name):
    assert spoil_depths(check(state_of()))[name].passed is False


def test_the_verdict_is_on_the_network_and_an_old_file_keeps_that_on_its_scans():
    agreement = check(state_of(), lambda depths: [0.8 * each for each in depths])
    assert agreement.passed and replace(agreement, by_fit=None).passed is False


@pytest.mark.parametrize(
    ("scale", "verdict"), [(0.82, "FAILED"), (0.88, "undecided"), (0.95, "passed")]
)
def test_the_verdict_respects_its_error(scale, verdict, tmp_path):
    agreement = check(state_of())
    network = network_of(junction(), 0, replace(agreement, by_fit=scale * agreement.by_fit))
    assert f"tilting: {verdict}" in repr(type(network).load(network.save(tmp_path / "lines.vtp")))


def test_the_tilt_is_that_of_the_patterns_and_not_that_of_the_fit():
    first, _, last = state_of().scans
    axis = np.cross([0, 0, 1], last.beam)
    further = Rotation.from_rotvec(0.3 * axis).as_matrix()
    last = replace(last, indexed_rotation=further @ last.indexed_rotation)
    agreement = check(replace(state_of(), scans=[first, last]))
    assert not agreement.passed and agreement.slope > 1.1 and agreement.within_two_sigma < 0.75


def test_too_few_lines_give_no_verdict():
    agreement = check(state_of().with_arms(state_of().arms[:1]))
    assert agreement.passed is None and np.isnan(agreement.slope_error)
    assert "too few" in network_of(junction(), 0, agreement).plot_agreement().texts[0].get_text()


def test_a_wrong_angle_fails_the_check_of_a_network_and_a_unit_does_not():
    network = network_of(junction(), 0, check(state_of()))
    angle, slope = stereo_angle(network.incidence), network.series.agreement.slope
    assert f"slope {slope:.2f}" in network.plot_agreement().texts[0].get_text()
    assert network.rescale(units="µm").series.agreement.slope == pytest.approx(slope)
    with pytest.warns(CalibrationWarning, match="wrong scale"):
        stretched = network.rescale(stereo_angle=angle / 1.3)
    assert "FAILED" in repr(stretched) and max(map(len, repr(stretched).splitlines())) < 90
    assert warnings_of(stretched.rescale(stereo_angle=angle)) == []


def test_an_export_doubts_the_signs_if_depth_runs_the_wrong_way(tmp_path):
    network = network_of(junction(), 0, check(state_of(), SPOILERS["mirrored"]))
    assert "Signs of b are not known" in network.save(tmp_path / "network.ca").read_text()
