"""Lattice fringes that are painted onto the demo's scan are recognised and removed."""

import warnings

import dask
import hyperspy.api as hs
import numpy as np
import pytest

from hyperspy_stereo import Diffraction4DStereo
from hyperspy_stereo.datasets.demo_scan import load_demo_scan
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.scan.fringes.carrier import find_carrier

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

SIDE = 40
Y, X = np.indices((SIDE, SIDE))
JITTER = np.random.default_rng(0).random((SIDE, 1))
SHAKE = np.random.default_rng(1).normal(0, 0.08, X.shape)
TURNS = {
    "steady": 0.31 * X - 0.2 * Y,
    "slow": 0.05 * X + 0.09 * Y,
    "jitter": 0.18 * X + JITTER,
    "along the rows": 0 * X + JITTER,
    "every second position": 0.5 * X + JITTER,
    "shaking probe": 0.3 * X + JITTER + SHAKE,
}


@pytest.fixture(scope="module")
def plain():
    return load_demo_scan()[0].data[60 : 60 + SIDE, 16 : 16 + SIDE].astype(np.float32)


def with_fringes(counts, turns=TURNS["jitter"], tilt=0.0, frequency=0.25):
    """Add stripes along the band, in cycles per px; over a tilted foil their spacing changes."""
    y, x = np.indices(counts.shape[2:]) - counts.shape[2] / 2
    spacing = frequency + tilt * (X + Y)[..., None, None]
    stripes = np.cos(2 * np.pi * (turns[..., None, None] + spacing * (y - 0.4 * x)))
    return (counts + 0.2 * counts.mean(axis=(0, 1)) * stripes).astype(np.float32)


def calibrated(counts, step=3.0, lazy=False, **settings):
    scan = Diffraction4DStereo(counts)
    for axis in scan.axes_manager.navigation_axes:
        axis.scale, axis.units = step, "nm"
    scan = scan.as_lazy() if lazy else scan
    return scan.calibrate_disc(60, descan=False, show_progressbar=False, **settings)


def views(scan, layout="light field"):
    return np.asarray(scan.virtual_stereo(layout, direction=0.0, rotation=0.0).data)


def remaining_fraction(scan, plain):
    """Return the amplitude of the fringes that the cleaning leaves, over that of all."""
    found = scan.metadata.Stereo.Fringes
    is_cleaned = found.patterns.any(axis=2)
    added = (scan.data - plain)[:, :, is_cleaned]
    return np.std(added - found.amplitudes @ found.patterns[is_cleaned].T) / added.std()


@pytest.fixture(scope="module")
def cleaned(plain):
    return calibrated(with_fringes(plain))


def test_a_carrier_needs_both_a_cosine_and_a_sine():
    images = np.random.default_rng(2).normal(size=(SIDE, SIDE, 24)).astype(np.float32)
    wave = np.exp(2j * np.pi * TURNS["jitter"])
    images[..., 0] += 5 * wave.real
    assert find_carrier(images).margin < 0.04
    images[..., 1] += 5 * wave.imag
    carrier = find_carrier(images)
    assert carrier.margin > 0.7
    assert abs(np.mean(carrier.followed() * wave.conj())) > 0.98


@pytest.mark.slow
@pytest.mark.parametrize("name", TURNS)
def test_fringes_are_named_and_removed_whatever_their_moire(plain, name):
    with pytest.warns(ImageQualityWarning, match="Lattice fringes of 1[345]%.*defocus") as caught:
        scan = calibrated(with_fringes(plain, TURNS[name]))
    assert len(caught) == 1  # they pass for no other fault
    assert remaining_fraction(scan, plain) < 0.3


def test_fringes_that_change_over_a_tilted_foil_are_removed(plain):
    assert remaining_fraction(calibrated(with_fringes(plain, tilt=0.002)), plain) < 0.4


@pytest.mark.slow
def test_a_serpentine_scan_loses_its_fringes(plain):
    counts, winding = with_fringes(plain), plain.copy()
    for each in (counts, winding):
        each[1::2] = each[1::2, ::-1]
    assert remaining_fraction(calibrated(counts), winding) < 0.3
    (note,) = calibrated(winding).metadata.Stereo.Cleaning.notes
    assert "serpentine" in note


def test_a_lost_frame_stays_empty(plain):
    counts = with_fringes(plain)
    counts[12, 20] = 0
    assert not calibrated(counts).metadata.Stereo.Fringes.amplitudes[12, 20].any()


@pytest.mark.slow
def test_what_is_no_moire_stays_as_it_is(plain):
    distance = np.hypot(*(np.indices((32, 32)) - 15.5))
    without_band = np.random.default_rng(3).poisson(40 * (distance < 12), (SIDE, SIDE, 32, 32))
    scans = {
        "no fringes": calibrated(plain),
        "parallel lines": calibrated(np.concatenate([plain[10], plain[30]])[X + Y]),
        "an image of the lattice": calibrated(with_fringes(plain), step=0.03),
        "a regular array": calibrated(with_fringes(without_band, TURNS["slow"])),
        "switched off": calibrated(with_fringes(plain), clean=False),
    }
    assert [name for name, scan in scans.items() if "Fringes" in scan.metadata.Stereo] == []


@pytest.mark.slow
def test_stripes_that_a_wall_could_give_stay_unless_their_rows_jump(plain):
    with pytest.warns(ImageQualityWarning, match="regular stripes.*left as they are"):
        wall = calibrated(with_fringes(plain, 0.2 * X + 0.1 * Y, frequency=0.06))
    assert "Fringes" not in wall.metadata.Stereo
    assert remaining_fraction(calibrated(with_fringes(plain, frequency=0.06)), plain) < 0.3


@pytest.mark.slow
@pytest.mark.parametrize("layout", ["light field", "band"])
def test_all_detectors_see_the_clean_scan(plain, cleaned, layout):
    uncleaned = cleaned.deepcopy()
    del uncleaned.metadata.Stereo.Fringes
    expected = views(calibrated(plain), layout)
    errors = [np.std(views(scan, layout) - expected) for scan in (cleaned, uncleaned)]
    assert errors[0] < 0.3 * errors[1]


@pytest.mark.slow
@pytest.mark.parametrize("limit", ["2 GB", "1 kB"])
def test_a_lazy_scan_gives_the_same_views(cleaned, limit):
    with dask.config.set({"hyperspy_stereo.memory_limit": limit}):
        lazy = views(calibrated(cleaned.data, lazy=True))
    np.testing.assert_allclose(lazy, views(cleaned), rtol=0.01, atol=0.1)


@pytest.mark.slow
def test_fringes_follow_saving_cropping_and_binning(plain, cleaned, tmp_path):
    cleaned.save(tmp_path / "scan.hspy")
    with warnings.catch_warnings():
        warnings.simplefilter("error", UserWarning)
        np.testing.assert_array_equal(views(hs.load(tmp_path / "scan.hspy")), views(cleaned))

    small = cleaned.inav[3:23, 10:30].isig[1:, :]
    views(small)  # which measures the part again, although it is too small to show fringes
    assert remaining_fraction(small, plain[10:30, 3:23, :, 1:]) < 0.3
    assert "Lattice fringes" in " ".join(small.metadata.Stereo.Cleaning.notes)

    factors = (2, 2, 1, 1)
    binned = Diffraction4DStereo(plain).rebin(scale=factors).data
    assert remaining_fraction(cleaned.rebin(scale=factors), binned) < 0.4
