"""A swing of the current is divided out of the demo's scan, and a regular specimen is not."""

import numpy as np
import pytest

from hyperspy_stereo import Diffraction4DStereo, ImageQualityWarning
from hyperspy_stereo.datasets.demo_scan import load_demo_scan

ROW, COLUMN = np.indices((48, 72))
TIME = 74.7 * ROW + COLUMN
SWINGS = {
    "fast": 0.02 * np.sin(2 * np.pi * TIME / 4.3),
    "slow": 0.04 * np.sin(2 * np.pi * TIME / 19),
    "rows wait for the mains": 0.03 * np.sin(2 * np.pi * COLUMN / 12.5),
    "irregular flyback": 0.03 * np.sin(COLUMN + np.random.default_rng(0).uniform(0, 7, (48, 1))),
    "harmonic": 0.03 * np.sin(TIME / 2.5) + 0.02 * np.sin(3 * TIME / 2.5),
}


@pytest.fixture(scope="module")
def plain():
    counts = load_demo_scan()[0].data[50:98, 10:82].astype(np.float32)
    mean = counts.mean(axis=(0, 1))
    in_disc = np.pad(counts * (mean > 0.2 * mean.max()), [(0, 0), (0, 0), (6, 6), (6, 6)])
    return in_disc, np.random.default_rng(1).poisson(1.0, in_disc.shape).astype(np.float32)


def dose_of(counts):
    scan = Diffraction4DStereo(counts).calibrate_disc(60, descan=False, show_progressbar=False)
    dose = scan.metadata.Stereo.Cleaning.dose
    return dose / dose.mean(axis=1, keepdims=True)  # the rows of this scan flicker


@pytest.mark.parametrize("name", SWINGS)
def test_hum_is_divided_out(plain, name):
    dose = 1 + SWINGS[name]
    assert np.std(dose_of(sum(plain) * dose[..., None, None]) - dose) < 0.25 * dose.std()


@pytest.mark.slow
def test_a_specimen_that_scatters_what_it_takes_is_no_hum(plain):
    (in_disc, halo), swing = plain, SWINGS["rows wait for the mains"][..., None, None]
    assert not np.ptp(dose_of(in_disc * (1 + swing) + halo * (1 - swing)), axis=1).any()
    with pytest.warns(ImageQualityWarning, match="regular specimen, or mains hum"):
        assert not np.ptp(dose_of(in_disc * (1 + swing)), axis=1).any()
