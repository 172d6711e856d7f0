"""What the calibrations see of a scan on disk is read once, and is what it would be in memory."""

import os

import hyperspy.api as hs
import numpy as np
import pytest

from hyperspy_stereo.scan import projection
from hyperspy_stereo.simulation import simulate_scan
from hyperspy_stereo.simulation.files import write_mib

STEREO = "Diffraction4D-Stereo"


@pytest.fixture(scope="module")
def written(tmp_path_factory):
    scan = simulate_scan((48, 48), (32, 32), seed=1)
    return scan, write_mib(tmp_path_factory.mktemp("mib") / "scan.mib", scan.stack, (48, 48))


@pytest.fixture
def readings(monkeypatch):
    """How many sets of masks each reading served."""
    served, read = [], projection.project_file

    def counted(file, several):
        served.append(len(several))
        return read(file, several)

    monkeypatch.setattr(projection, "project_file", counted)
    return served


def test_a_file_that_was_written_anew_is_read_anew(tmp_path):
    masks, path = np.ones((1, 16, 16), bool), tmp_path / "scan.npy"
    for value in (1, 2):
        np.save(path, np.full((4, 4, 16, 16), value, np.uint16))
        os.utime(path, (value, value))
        views = projection.read_views(hs.load(path, lazy=True).data, masks)
        assert (views == 256 * value).all()


def test_views_for_the_rotation_are_read_with_those_for_the_slit(written, readings):
    scan, path = written
    found = []
    for lazy in (True, False):
        signal = hs.load(path, lazy=lazy, signal_type=STEREO)
        signal.calibrate_disc(60, show_progressbar=False)
        signal.calibrate_kikuchi(scan.kikuchi_azimuth, show_progressbar=False)
        signal.calibrate_rotation(defocus_sign=-1, show_progressbar=False)
        found.append(signal.metadata.Stereo.as_dictionary())
    assert readings == [2]
    for name in ("kikuchi_slit_offset", "kikuchi_slit_axes", "scan_rotation", "defocus"):
        np.testing.assert_allclose(found[0][name], found[1][name], rtol=1e-6)


def test_a_rotation_that_is_known_needs_no_views(written, readings):
    scan, path = written
    signal = hs.load(path, lazy=True, signal_type=STEREO)
    signal.calibrate_disc(60, descan=False, show_progressbar=False).calibrate_rotation(-18.0)
    signal.calibrate_kikuchi(scan.kikuchi_azimuth, show_progressbar=False)
    assert readings == [1]


def test_no_more_is_remembered_than_there_is_room_for(tmp_path, monkeypatch):
    monkeypatch.setattr(projection, "CACHE_BYTES", 300)
    np.save(tmp_path / "scan.npy", np.ones((4, 4, 16, 16), np.uint16))
    stack = hs.load(tmp_path / "scan.npy", lazy=True).data
    for row in range(5):
        masks = np.zeros((1, 16, 16), bool)
        masks[0, row] = True
        assert (projection.read_views(stack, masks) == 16).all()
        assert sum(views.nbytes for views in projection._cache.values()) <= 300
