"""A scan that is focused on its foil gets its rotation from its lines, and fair estimates."""

import numpy as np
import pytest

from benchmarks.scans.line_scores import line_scores
from benchmarks.scans.proving_ground import Kind, as_signal, simulated_scan
from hyperspy_stereo.engines.light_field.record.quality import Quality, allow_for_rotation
from hyperspy_stereo.engines.light_field.rotation import Azimuth, LineEvidence, combine_azimuths
from hyperspy_stereo.engines.light_field.rotation_choice import settle_rotation
from hyperspy_stereo.runtime.doubt_records import doubt_codes_of
from hyperspy_stereo.runtime.doubts import DoubtCode, collect_doubts
from hyperspy_stereo.scan.rotation import RotationFit

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")


def evidence_for(azimuth, lead):
    return LineEvidence(lead, 3.0).rotated(azimuth)


def test_the_parallax_sharpens_the_lines_unless_it_is_far_from_them():
    lines = evidence_for(200, 10)
    assert combine_azimuths(lines, Azimuth(30, 5)).angle == pytest.approx(210, abs=2)
    assert combine_azimuths(lines, Azimuth(100, 12)).angle == pytest.approx(200, abs=2)
    assert lines.allows(25) and not lines.allows(110)


@pytest.mark.parametrize(
    ("lead", "sign", "angle", "is_open"),
    [
        (10, None, 30, False),
        (2, None, 30, True),
        (2, 1, 30, False),
        (2, -1, -150, True),
        (10, -1, 30, True),
    ],
)
def test_the_mirror_image_is_settled_by_sure_lines_or_an_agreeing_side(lead, sign, angle, is_open):
    fit = RotationFit(30.0, 9.0, 60.0, 0.1, 100, 0)
    with collect_doubts() as doubts:
        rotation = settle_rotation(evidence_for(30, lead), fit, True, sign)
    assert rotation.angle == pytest.approx(angle)
    assert (DoubtCode.FOCUS_SIDE_UNKNOWN in [each.code for each in doubts]) == is_open
    assert all("calibrate_like()" in doubt.text for doubt in doubts)


@pytest.fixture(scope="module")
def recording():
    return simulated_scan(0, Kind(thickness=(150, 150), focus_above=(-75, -75)), (64, 64))


@pytest.mark.long
@pytest.mark.parametrize("is_turned", [False, True])
def test_a_scan_in_focus_needs_no_side_and_gives_its_lines(recording, is_turned):
    counts, truth = recording
    scan = as_signal(counts[..., ::-1, ::-1] if is_turned else counts, truth)
    scan.set_microscope_parameters(convergence_angle=truth["alpha_mrad"])
    lines = scan.virtual_stereo().detect_dislocations().reconstruct()
    stereo = lines.metadata.Stereo
    error = stereo.scan_rotation - truth["rotation_deg"] - 180 * is_turned
    assert stereo.scan_rotation_by == "lines" and np.cos(np.radians(error)) > 0.85

    scan.calibrate_rotation(truth["rotation_deg"] + 180 * is_turned)
    assert DoubtCode.ROTATION_CONTRADICTED not in doubt_codes_of(scan)
    with_rotation = line_scores(scan.reconstruct(), truth)["depth"]
    assert line_scores(lines, truth)["depth"] > with_rotation - 0.15


def test_estimates_fall_only_without_a_rotation():
    quality = Quality(0.7, 0.8, 0.01)
    assert allow_for_rotation(quality, 12) == quality
    assert allow_for_rotation(quality, 40).recall < 0.4
