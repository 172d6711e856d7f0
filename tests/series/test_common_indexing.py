"""A sure pattern and the holder put a misindexed one right, and an unexplained scan is told."""

from dataclasses import replace

import hyperspy.api as hs
import numpy as np
import pytest
from scipy.spatial.transform import Rotation

from benchmarks.scans.proving_ground import Kind, as_signal
from benchmarks.scans.series_ground import ONE_ZONE, simulated_series
from hyperspy_stereo import CalibrationWarning
from hyperspy_stereo.crystal import crystal
from hyperspy_stereo.crystal.symmetry import nearest_setting
from hyperspy_stereo.engines.refinement.misfit import Measurement
from hyperspy_stereo.scan.indexing import in_grain
from hyperspy_stereo.scan.indexing.hints import Hints
from hyperspy_stereo.series.scans.calibrating import Member, calibrate_alone
from hyperspy_stereo.series.scans.common_indexing import (
    index_together,
    read_holder_tilts,
    with_band_of_lattice,
)
from hyperspy_stereo.series.scans.joining import JointFit, find_unexplained
from tests.series.modelled_series import junction

pytestmark = pytest.mark.filterwarnings(
    "ignore::hyperspy_stereo.runtime.warning_classes.RecordedWarning"
)
COPPER = crystal("Cu")


@pytest.fixture(scope="module")
def indexed():
    """Two scans as they are indexed alone, and the degrees between them."""
    members, beams = [], []
    recordings = simulated_series(1, Kind(crystals=("Cu",)), ONE_ZONE[:2], False, (32, 32))
    for number, (counts, truth) in enumerate(recordings):
        scan, hints = as_signal(counts, truth), Hints(truth["series"]["g"], (0, 1, 1))
        solution = calibrate_alone(scan.calibrate_disc(truth["alpha_mrad"]), COPPER, hints, 1)
        members.append(Member(number, f"scans[{number}]", scan, hints, solution, None))
        beams.append(truth["crystal_to_scan"][2])
    return members, np.degrees(np.arccos(np.dot(*beams)))


def test_tilts_are_typed_or_read_where_they_are_known():
    scans = [hs.signals.Signal2D(np.zeros((2, 2))) for _ in range(3)]
    scans[1].metadata.set_item("Acquisition_instrument.TEM.Stage.tilt_alpha", -5)
    tilts = read_holder_tilts(scans, "abc", [(7, 0), None, None])
    np.testing.assert_allclose(tilts[0, 1:], [12, np.nan])
    with pytest.raises(ValueError, match="for a: give"):
        read_holder_tilts(scans, "abc", [(1, 2, 3), None, None])


@pytest.mark.slow
def test_an_orientation_under_a_false_angle_is_sought_again(indexed):
    (first, second), tilt = indexed
    true = second.solution.best
    rotated = Rotation.from_euler("y", 25, degrees=True).as_matrix() @ true.matrix
    false = replace(true, matrix=rotated, scale=0.82, residual=1.3 * true.residual)
    misled = replace(second.solution, best=false, others=[], prominence=1.25)
    _, mended = index_together([first, replace(second, solution=misled)], np.full((2, 2), tilt))
    assert nearest_setting(COPPER, mended.solution.best.matrix, true.matrix)[1] < 1


@pytest.mark.slow
def test_the_holder_decides_between_twins_if_no_pattern_is_sure(indexed, monkeypatch):
    members, tilt = indexed
    monkeypatch.setattr(in_grain, "_search_widely", lambda *_: [])
    doubtful = []
    for member, degrees in zip(members, (40, -40), strict=True):
        true = member.solution.best
        rotated = Rotation.from_euler("z", degrees, degrees=True).as_matrix() @ true.matrix
        solution = replace(member.solution, best=replace(true, matrix=rotated), others=[(true, 0)])
        doubtful.append(replace(member, solution=solution))
    decided = index_together(doubtful, np.full((2, 2), tilt))
    assert [each.solution.best for each in decided] == [each.solution.best for each in members]


@pytest.mark.slow
def test_sure_patterns_overrule_the_holder_with_a_warning(indexed):
    members, tilt = indexed
    with pytest.warns(CalibrationWarning, match="does not fit their patterns"):
        kept = index_together(members, np.full((2, 2), tilt + 8))
    assert [each.solution for each in kept] == [each.solution for each in members]


@pytest.mark.slow
def test_a_mistaken_band_gives_way_to_that_of_the_lattice(indexed):
    member = replace(indexed[0][0], scan=indexed[0][0].scan.deepcopy())
    azimuth = member.scan.metadata.Stereo.kikuchi_azimuth
    member.scan.metadata.Stereo.kikuchi_azimuth = (azimuth + 40) % 180
    with pytest.warns(CalibrationWarning, match="indexed crystal has that of g"):
        mended = with_band_of_lattice(member)
    assert mended.scan.metadata.Stereo.kikuchi_azimuth == pytest.approx(azimuth, abs=3)


def test_a_scan_with_foreign_contrast_is_unexplained():
    *others, last = junction().scans
    noise = np.random.default_rng(0).normal(0, 0.2, last.model.views.contrast.shape)
    views = replace(last.model.views, contrast=noise.astype(np.float32))
    foreign = replace(last, measurement=Measurement(views), model=replace(last.model, views=views))
    assert find_unexplained(JointFit(junction(), [], [])) == []
    assert find_unexplained(JointFit(replace(junction(), scans=[*others, foreign]), [], [])) == [2]
