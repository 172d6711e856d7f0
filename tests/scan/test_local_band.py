"""The band of a bent foil is followed over the scan, also beside vacuum and another grain."""

import numpy as np
import pytest

from hyperspy_stereo import Diffraction4DStereo
from hyperspy_stereo.scan.bands.over_scan import Cells, local_band
from hyperspy_stereo.scan.disc import Disc

DISC = Disc((17.5, 17.5), 15.0, 0.5)
AZIMUTH = 30.0


def patterns_with_band(offsets, azimuth=AZIMUTH):
    """Discs (..., 36, 36) with a band of 4 px at `offsets` (...) px, and its second order."""
    y, x = np.indices((36, 36)) - 17.5
    across = y * np.cos(np.radians(azimuth)) - x * np.sin(np.radians(azimuth))
    distance = np.abs(across - np.asarray(offsets)[..., None, None])
    band = 1 - 0.4 / (1 + np.exp(3 * (distance - 2))) - 0.1 * np.exp(-((distance - 4.5) ** 2))
    return band / (1 + np.exp(3 * (np.hypot(x, y) - 15)))


def cells_of(patterns):
    middles = 8 * np.arange(12) + 3.5
    counts = np.random.default_rng(0).poisson(2000 * patterns)
    return Cells(counts, middles, middles, (96, 96))


def bending(positions):
    """Offset of the band at the rows and columns of these `positions`, px."""
    y, x = np.meshgrid(positions / 48 - 1, positions / 48 - 1, indexing="ij")
    return 3 * x + 1.5 * y + x * y


def test_an_even_foil_keeps_its_mean_pattern():
    band = local_band(cells_of(patterns_with_band(np.ones((12, 12)))), DISC, None)
    assert band.pattern is None
    assert np.abs(band.shifts).max() < 0.1


@pytest.mark.parametrize("azimuth", [None, AZIMUTH])
def test_bending_is_measured_beside_vacuum_and_another_grain(azimuth):
    patterns = patterns_with_band(bending(8 * np.arange(12) + 3.5))
    patterns[:, :2] = patterns_with_band(99.0)
    patterns[9:, 2:] = patterns_with_band(3.0, azimuth=100.0)
    band = local_band(cells_of(patterns), DISC, None, azimuth)
    error = (band.shifts - bending(np.arange(96)))[4:68, 20:92]
    assert error.std() < 0.2


@pytest.mark.slow
@pytest.mark.parametrize("lazy", [False, True])
def test_the_rows_of_the_light_field_follow_the_band(lazy):
    offsets = bending(2.0 * np.arange(48))
    counts = np.random.default_rng(0).poisson(300 * patterns_with_band(offsets)).astype(np.uint16)
    scan = Diffraction4DStereo(counts)
    scan = (scan.as_lazy() if lazy else scan).calibrate_disc(45).calibrate_kikuchi()
    assert scan.metadata.Stereo.kikuchi_azimuth == pytest.approx(AZIMUTH, abs=1)
    views = scan.virtual_stereo("light field", rotation=-scan.metadata.Stereo.kikuchi_azimuth)
    assert views._lazy == lazy
    detector = views.metadata.Stereo.Detector
    assert detector.bending == pytest.approx(3 * np.ptp(offsets), rel=0.15)
    in_band = np.asarray(views.data)[np.asarray(detector.grid)[:, 0] == 7].sum(axis=0)
    assert in_band[4:-4, 4:-4].std() < 0.04 * in_band.mean()  # the band is 40 % darker
