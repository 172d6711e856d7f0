"""A lazy scan is read once for the whole main job, and gives what it would give otherwise."""

import gc
import os

import dask
import dask.array as da
import numpy as np
import pytest

from hyperspy_stereo import Diffraction4DStereo, load
from hyperspy_stereo.datasets.demo_scan import ORIENTATION, load_demo_scan
from hyperspy_stereo.scan import project
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.scan.cleaning import frame_reader, kept_disc
from hyperspy_stereo.scan.cleaning.detector_views import detector_views
from hyperspy_stereo.scan.cleaning.survey import middle_of_scan
from hyperspy_stereo.simulation.files import write_mib

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

SHAPE, ZOOM = (40, 44), 3
N_PATTERNS = SHAPE[0] * SHAPE[1]
SPIKES = [3, 18, 30], [5, 20, 7], [40, 50, 61], [45, 30, 52]
NOTHING_KEPT = {kept_disc.LIMIT_SETTING: 0}


@pytest.fixture(scope="module")
def counts():
    """A part of the demo on a finer detector, with spikes, stuck pixels and a dark level."""
    coarse = load_demo_scan()[0].data[20 : 20 + SHAPE[0], 66 : 66 + SHAPE[1]]
    expected = coarse.repeat(ZOOM, axis=2).repeat(ZOOM, axis=3) / 2
    counts = np.random.default_rng(0).poisson(expected).astype(np.uint16) + 20
    counts[SPIKES] = 4000
    counts[..., 50:52, 70:72], counts[..., 33, 41] = 4095, 0
    return counts


@pytest.fixture
def path(counts, tmp_path):
    return write_mib(tmp_path / "scan.mib", counts, SHAPE)


@pytest.fixture
def frames_read(monkeypatch):
    """A list that gets the number of frames of each reading of a file."""
    numbers, read = [], frame_reader.frame_batches

    def counted(file, *arguments):
        numbers.append(np.prod(file.shape[:2]))
        return read(file, *arguments)

    monkeypatch.setattr(frame_reader, "frame_batches", counted)
    return numbers


def calibrated(scan):
    scan.metadata.set_item("Acquisition_instrument.TEM.beam_energy", 200)
    for axis in scan.axes_manager.navigation_axes:
        axis.scale, axis.units = 3.0, "nm"
    return scan.calibrate_disc(60).calibrate_kikuchi(20.0).calibrate_rotation(-18.0, False)


def light_field(scan):
    return np.asarray(scan.virtual_stereo("light field").data)


@pytest.mark.slow
def test_the_main_job_reads_a_file_once(path, frames_read):
    scan = calibrated(load(path, lazy=True))
    lines = scan.reconstruct()
    scan.refocus()
    scan.inspect(lines).widget.close()
    part = scan.inav[:24, :24]
    part.refine(part.reconstruct(), ORIENTATION)
    assert lines.n_lines > 0
    assert scan.virtual_stereo("light field")._lazy
    assert sum(frames_read) < 1.2 * N_PATTERNS


@pytest.mark.slow
def test_pixels_that_only_the_whole_scan_shows_to_be_weak_need_no_second_pass(
    counts, tmp_path, frames_read
):
    weak = counts.copy()
    is_outer = np.ones(SHAPE, bool)
    is_outer[middle_of_scan(counts.shape)] = False
    weak[is_outer, 40, 36:60:5] = 20 + (weak[is_outer, 40, 36:60:5] - 20) // 8
    scan = calibrated(load(write_mib(tmp_path / "weak.mib", weak, SHAPE), lazy=True))
    views = light_field(scan)
    assert scan.metadata.Stereo.dead_pixels[40, 36:60:5].all()
    assert sum(frames_read) < 1.2 * N_PATTERNS
    expected = light_field(calibrated(Diffraction4DStereo(counts)))
    np.testing.assert_allclose(views.mean(axis=(-2, -1)), expected.mean(axis=(-2, -1)), rtol=0.01)


@pytest.mark.slow
def test_results_do_not_depend_on_what_is_kept(counts, path, frames_read):
    scan = calibrated(load(path, lazy=True))
    views, images = light_field(scan), [scan.refocus().data, scan.refocus().data]
    with dask.config.set(NOTHING_KEPT):
        frames_read.clear()
        np.testing.assert_array_equal(light_field(scan), views)
        assert sum(frames_read) >= N_PATTERNS
        np.testing.assert_array_equal(images, [scan.refocus().data] * 2)
    np.testing.assert_allclose(light_field(calibrated(Diffraction4DStereo(counts))), views, 1e-4)


@pytest.mark.slow
def test_a_remembered_image_follows_the_calibration(path):
    scan = calibrated(load(path, lazy=True))
    before = scan.refocus(150).data
    after = scan.calibrate_rotation(40.0).refocus(150).data
    with dask.config.set(NOTHING_KEPT):
        np.testing.assert_array_equal(scan.refocus(150).data, after)
    assert not np.allclose(before, after, rtol=1e-3)


@pytest.mark.slow
def test_the_disc_follows_crops(path, frames_read):
    part = calibrated(load(path, lazy=True)).inav[5:30, 2::2].isig[3:, 5:]
    part.axes_manager.navigation_axes[1].scale = 3.0
    frames_read.clear()
    views = light_field(part)
    assert sum(frames_read) < 0.02 * N_PATTERNS
    with dask.config.set(NOTHING_KEPT):
        np.testing.assert_array_equal(light_field(part), views)


@pytest.mark.slow
def test_the_disc_is_dropped_with_its_data(counts, path):
    scan = calibrated(load(path, lazy=True))
    assert kept_disc.kept_disc(scan.data) is not None
    os.utime(path, (1, 1))
    assert kept_disc.kept_disc(scan.data) is None

    scan = calibrated(Diffraction4DStereo(counts).as_lazy())
    before = light_field(scan)
    scan.data[:10] = da.from_array(counts[10:20])
    assert not np.allclose(light_field(scan), before)

    scan.refocus()
    key = id(scan.data)
    assert key in kept_disc._kept
    del scan
    gc.collect()
    assert key not in kept_disc._kept


@pytest.mark.slow
def test_scans_share_the_limit_of_memory(path):
    first = calibrated(load(path, lazy=True))
    size = kept_disc.kept_disc(first.data).patterns.nbytes
    with dask.config.set({kept_disc.LIMIT_SETTING: int(1.5 * size)}):
        second = calibrated(load(path, lazy=True))
        assert kept_disc.kept_disc(first.data) is None
        assert kept_disc.kept_disc(second.data) is not None


@pytest.mark.slow
@pytest.mark.parametrize("source", ["file", "chunks", "memory"])
def test_detectors_are_corrected_in_their_sums(counts, path, source):
    scans = {"file": load(path, lazy=True), "memory": Diffraction4DStereo(counts)}
    scans["chunks"] = scans["memory"].as_lazy()
    scan = scans[source]
    scan.calibrate_disc(60, descan=False)
    y, x = np.indices(counts.shape[2:])
    masks = np.array([(np.abs(y - 47) < 18) & (np.abs(x - centre) < 15) for centre in (60, 35)])
    masks &= ~scan.metadata.Stereo.dead_pixels
    repaired = counts.copy()
    repaired[SPIKES] = counts[(*SPIKES[:3], np.subtract(SPIKES[3], 1))]
    dark_level = scan.metadata.Stereo.Cleaning.dark_level
    views = detector_views(scan.data, scan_state.clean_scan(scan), masks)
    np.testing.assert_allclose(views, project(repaired - dark_level, masks), rtol=1e-5)
