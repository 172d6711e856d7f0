"""Denoised patterns are closer to the truth than blurred ones, and gain no spots."""

import dask.array as da
import numpy as np
import pytest
from scipy import ndimage

from hyperspy_stereo import Diffraction4DStereo
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.scan.cleaning import denoising
from hyperspy_stereo.scan.cleaning.camera import Camera
from hyperspy_stereo.scan.cleaning.denoising import warn_if_slow

SPOT_A, SPOT_B = (3, 4), (12, 10)


def spot(row, column):
    y, x = np.indices((16, 16))
    return np.exp(-((y - row) ** 2 + (x - column) ** 2) / 2)


def two_grains_and_vacuum():
    """Return expected and counted electrons of 12 x 18 positions, in three bands."""
    truth = np.tile(20 * spot(8, 8), (12, 18, 1, 1))
    truth[:, :6] += 3 * spot(*SPOT_A) + 0.05
    truth[:, 6:12] += 3 * spot(*SPOT_B) + 0.05
    return truth, np.random.default_rng(0).poisson(truth)


def test_the_noise_tells_the_value_of_an_electron():
    counts = np.random.default_rng(0).poisson(3.0, (8, 8, 16, 16))
    assert Camera.of(7 * counts).noise_gain == pytest.approx(7, rel=0.1)
    assert Camera.of(0 * counts).noise_gain == 0


def test_patterns_come_out_better_than_by_any_blur_and_gain_no_spots():
    truth, counts = two_grains_and_vacuum()
    clean = Diffraction4DStereo(counts).denoise().data
    blurs = [
        ndimage.gaussian_filter(counts.astype(float), (scan, scan, detector, detector))
        for scan in (0.5, 1, 2, 4)
        for detector in (0, 0.4, 0.8)
    ]
    assert np.mean((clean - truth) ** 2) < 0.7 * min(np.mean((b - truth) ** 2) for b in blurs)
    assert clean.sum() == pytest.approx(counts.sum(), rel=0.02)
    assert clean[:, :6, *SPOT_A].mean() == pytest.approx(3, rel=0.15)
    assert clean[:, 6:, *SPOT_A].max() < 0.5
    assert clean[:, 12:, *SPOT_B].mean() < 0.05


def test_empty_patterns_stay_empty_and_do_not_darken_others():
    truth, counts = two_grains_and_vacuum()
    counts[5] = 0
    clean = Diffraction4DStereo(counts).denoise().data
    assert not clean[5].any()
    assert clean[4].sum() == pytest.approx(truth[4].sum(), rel=0.05)
    assert not Diffraction4DStereo(0 * counts).denoise().data.any()


def test_a_lazy_scan_gives_the_same_tile_by_tile_and_keeps_its_calibration(monkeypatch):
    monkeypatch.setattr(denoising, "TILE_SIDES", (6, 6))
    truth, counts = two_grains_and_vacuum()
    scan = Diffraction4DStereo(counts.astype(">u2"))
    scan.axes_manager[0].scale = 2.5
    lazy = scan.as_lazy()
    lazy.data = lazy.data.rechunk((1, -1, 8, -1))
    clean = lazy.denoise()
    assert isinstance(clean.data, da.Array)
    assert clean.data.numblocks == (1, 2, 1, 1)
    assert clean.axes_manager[0].scale == 2.5
    eager = scan.denoise()
    np.testing.assert_allclose(clean.data.compute(), eager.data, atol=1e-3)
    assert np.mean((eager.data - truth) ** 2) < 0.1 * np.mean((counts - truth) ** 2)


def test_values_that_are_not_counts_need_their_gain():
    _, counts = two_grains_and_vacuum()
    with pytest.raises(ValueError, match=r"not counts.*denoise\(gain=0\.2"):
        Diffraction4DStereo(counts / 4).denoise()
    with pytest.warns(ImageQualityWarning, match="gain="):
        Diffraction4DStereo(32 * counts).denoise()
    scaled = Diffraction4DStereo(counts / 4).denoise(gain=0.25)
    np.testing.assert_allclose(4 * scaled.data, Diffraction4DStereo(counts).denoise().data)
    with pytest.raises(ValueError, match="denoised already"):
        scaled.denoise()


def error_of(clean, truth):
    return np.mean((clean - truth) ** 2)


@pytest.mark.parametrize("dark_level", [3, 100, -20])
def test_a_dark_level_is_kept_and_changes_nothing_else(dark_level):
    _, counts = two_grains_and_vacuum()
    clean = Diffraction4DStereo(counts + dark_level).denoise()
    assert clean.metadata.Stereo.Denoising.dark_level == dark_level
    expected = Diffraction4DStereo(counts).denoise().data
    np.testing.assert_allclose(clean.data - dark_level, expected, atol=1e-3)


def test_a_camera_with_read_noise_and_a_dark_level_is_denoised():
    truth, counts = two_grains_and_vacuum()
    recorded = np.rint(12 * counts + np.random.default_rng(1).normal(300, 1.5, counts.shape))
    clean = Diffraction4DStereo(recorded).denoise(gain=12).data
    assert error_of(clean, 12 * truth + 300) < 0.1 * error_of(recorded, 12 * truth + 300)


def test_a_whole_gain_is_found():
    _, counts = two_grains_and_vacuum()
    with pytest.warns(ImageQualityWarning, match="multiples of 3"):
        clean = Diffraction4DStereo(3 * counts + 50).denoise().data
    np.testing.assert_allclose(
        clean, 3 * Diffraction4DStereo(counts).denoise().data + 50, atol=1e-2
    )


def test_a_detector_that_spreads_its_electrons_is_denoised():
    truth = 30 * two_grains_and_vacuum()[0]
    blur = (0, 0, 0.8, 0.8)
    recorded = np.rint(ndimage.gaussian_filter(1.0 * np.random.default_rng(1).poisson(truth), blur))
    clean = Diffraction4DStereo(recorded).denoise()
    assert clean.metadata.Stereo.Denoising.point_spread == pytest.approx(0.8, abs=0.25)
    truth = ndimage.gaussian_filter(truth, blur)
    assert error_of(clean.data, truth) < 0.2 * error_of(recorded, truth)


def test_spikes_do_not_spread():
    truth, counts = two_grains_and_vacuum()
    spiked = counts.copy()
    spiked[[2, 6, 9], [3, 9, 14], [1, 8, 14], [14, 8, 2]] = 60_000
    error = error_of(Diffraction4DStereo(spiked).denoise().data, truth)
    assert error < 1.1 * error_of(Diffraction4DStereo(counts).denoise().data, truth)


def test_long_work_is_announced_before_it_begins():
    with pytest.warns(UserWarning, match=r"will take about \d+ minutes"):
        warn_if_slow((2048, 2048, 256, 256))


def test_bad_input_is_refused():
    counts = two_grains_and_vacuum()[1].astype(float)
    with pytest.raises(ValueError, match="above 0"):
        Diffraction4DStereo(counts).denoise(gain=0)
    with pytest.raises(ValueError, match="16 patterns or more"):
        Diffraction4DStereo(counts[:3, :3]).denoise()
    with pytest.raises(ValueError, match="two navigation axes"):
        Diffraction4DStereo(counts[0]).denoise()
    counts[0, 0, 0, 0] = np.nan
    with pytest.raises(ValueError, match="NaN"):
        Diffraction4DStereo(counts).denoise()
