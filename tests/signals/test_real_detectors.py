"""Views of scans from detectors with faults, and of scans that stay on disk."""

import dask.array as da
import hyperspy.api as hs
import numpy as np
import pytest

from hyperspy_stereo import Diffraction4DStereo
from hyperspy_stereo.simulation import simulate_scan


@pytest.fixture(scope="module")
def scan():
    return simulate_scan((24, 32), (48, 48), seed=3, dose=20_000)


def calibrated(stack, scan):
    signal = stack if hasattr(stack, "axes_manager") else Diffraction4DStereo(stack)
    signal.calibrate_disc(60, show_progressbar=False)
    signal.calibrate_kikuchi(scan.kikuchi_azimuth)
    return signal.calibrate_rotation(scan.scan_rotation)


def test_a_dead_pixel_is_recorded_in_the_metadata():
    pattern = 100.0 * (np.hypot(*np.indices((32, 32)) - 15.5) < 10)
    pattern[14, 18] = 0
    stereo = Diffraction4DStereo(pattern).calibrate_disc(60).metadata.Stereo
    assert np.argwhere(stereo.dead_pixels).tolist() == [[14, 18]]


@pytest.mark.slow
def test_hot_pixels_and_seams_do_not_show_in_views(scan):
    good = calibrated(scan.stack, scan).virtual_stereo("disc", show_progressbar=False)
    stack = scan.stack.astype(np.int32)
    x, y = np.rint(scan.disc_centre).astype(int)
    stack[..., y + 5, x - 3] = 2**31 - 1
    stack[..., x + 2 : x + 5] = 0
    views = calibrated(stack, scan).virtual_stereo("disc", show_progressbar=False)
    assert 2 < views.n_views < good.n_views  # detectors behind the seam see nothing
    assert len(views.metadata.Stereo.Detector.centres) == views.n_views
    assert views.data.max() < 1.5 * good.data.max()


@pytest.mark.slow
@pytest.mark.parametrize("patterns", [np.s_[:, :], np.s_[5, 6]], ids=["in all", "in one"])
def test_a_nan_pixel_is_left_out_like_a_dead_one(scan, patterns):
    y, x = 26, 22
    stack = scan.stack.astype(np.float32)
    stack[..., y, x] = 0
    dead = calibrated(stack.copy(), scan)
    stack[(*patterns, y, x)] = np.nan
    lost = calibrated(stack, scan)
    assert lost.metadata.Stereo.dead_pixels[y, x]
    assert lost.metadata.Stereo.Disc.centre == pytest.approx(dead.metadata.Stereo.Disc.centre)
    views = [signal.virtual_stereo("disc", show_progressbar=False).data for signal in (dead, lost)]
    np.testing.assert_allclose(*views)


@pytest.mark.slow
def test_a_lazy_scan_is_read_once_for_all_views(scan):
    read = []

    def block(block_info=None):
        rows = slice(*block_info[None]["array-location"][0])
        read.append(rows)
        return scan.stack[rows]

    chunks = ((12, 12), *((n,) for n in scan.stack.shape[1:]))
    data = da.map_blocks(block, chunks=chunks, dtype=scan.stack.dtype)
    lazy = hs.signals.Signal2D(data).as_lazy()
    lazy.set_signal_type("Diffraction4D-Stereo")
    views = calibrated(lazy, scan).virtual_stereo("band", show_progressbar=False)
    read.clear()
    maps = views.detect_dislocations("ridge")
    assert maps._lazy and not read
    maps.reconstruct()
    assert len(read) == 2
