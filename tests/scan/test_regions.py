"""Regions of a scan, and the detector that tells them apart."""

import numpy as np
import pytest
from scipy.optimize import linear_sum_assignment

from hyperspy_stereo import Diffraction4DStereo
from hyperspy_stereo.scan.regions import best_detector
from hyperspy_stereo.simulation import simulate_scan

ELECTRONS = 300


@pytest.fixture(scope="module")
def grains():
    """A scan of three grains with spots of their own, and where they are."""
    rng, patterns = np.random.default_rng(0), []
    y, x = np.indices((48, 48))
    for _ in range(3):
        pattern = 3 * np.exp(-((x - 24) ** 2 + (y - 24) ** 2) / 50)
        for u, v, height in rng.uniform((5, 5, 0.1), (43, 43, 0.5), (10, 3)):
            pattern = pattern + height * np.exp(-((x - u) ** 2 + (y - v) ** 2) / 8)
        patterns.append(ELECTRONS * pattern / pattern.sum())
    rows, columns = np.indices((40, 50))
    truth = np.where(columns + 0.4 * rows > 40, 1, 0)
    truth[rows - 0.3 * columns > 18] = 2
    return rng.poisson(np.array(patterns)[truth]).astype(np.uint16), truth


def test_numbers_and_patterns_are_checked(grains):
    with pytest.raises(ValueError, match="2 to 20 regions"):
        Diffraction4DStereo(grains[0]).regions(1)
    with pytest.raises(ValueError, match="of one shape"):
        best_detector(np.ones((4, 4)), np.ones((5, 4)), (2, 2))


@pytest.mark.parametrize("lazy", [False, True])
def test_grains_are_told_apart_in_few_electrons(grains, lazy):
    stack, truth = grains
    signal = Diffraction4DStereo(stack)
    regions = (signal.as_lazy() if lazy else signal).regions(3, show_progressbar=False)
    shared = np.array([[(region & (truth == k)).sum() for k in range(3)] for region in regions])
    assert shared[linear_sum_assignment(-shared)].sum() > 0.97 * truth.size
    assert regions.patterns.sum(axis=(1, 2)) == pytest.approx(ELECTRONS, rel=0.02)
    assert (np.diff([region.sum() for region in regions]) <= 0).all()
    assert len(regions.plot().images) == 1


def test_the_best_detector_beats_rings(grains):
    stack, truth = grains
    signal = Diffraction4DStereo(stack)
    found = signal.best_detector(truth == 0, truth == 1, show_progressbar=False)
    assert found.contrast_to_noise > found.ring >= found.disc
    # as good as it says, in the scan itself
    image = np.tensordot(stack, found.mask, 2)
    one, other = image[truth == 0], image[truth == 1]
    noise = np.sqrt((one.var() + other.var()) / 2)
    assert (one.mean() - other.mean()) / noise == pytest.approx(found.contrast_to_noise, rel=0.1)
    with pytest.raises(ValueError, match="arrays of bool of the scan's shape"):
        signal.best_detector(truth == 0, truth == 7)


@pytest.mark.slow
def test_a_scan_is_projected_through_custom_masks():
    scan = simulate_scan((24, 24), (32, 32), seed=1)
    s = Diffraction4DStereo(scan.stack)
    first = np.arange(576).reshape(24, 24) < 288
    found = s.best_detector(first, ~first, show_progressbar=False)
    image = s.virtual_stereo(masks=found.mask)
    expected = (scan.stack * found.mask).sum((2, 3))
    # Weights of both signs cancel at some positions, their float32 rounding errors do not.
    np.testing.assert_allclose(image.data[0], expected, rtol=1e-5, atol=1e-7 * expected.max())
    assert image.axes_manager.signal_shape == (24, 24)
    halves = np.stack([np.arange(32) > 16, np.arange(32) < 16])[:, None, :] * np.ones((2, 32, 32))
    with pytest.raises(ValueError, match="not several"):
        s.calibrate_disc(60, vacuum=scan.vacuum)
        s.virtual_stereo(masks=halves, segments=4, rotation=0.0)
    pair = s.virtual_stereo(masks=halves, rotation=0.0)
    assert pair.n_views == 2 and pair.incidence[0, 0] > 5 > -5 > pair.incidence[1, 0]
    with pytest.raises(ValueError, match="two or more detectors"):
        s.virtual_stereo(masks=-halves, rotation=0.0)


def test_descan_is_not_taken_for_a_grain():
    y, x = np.indices((40, 40))
    rows, columns = np.indices((20, 26))[..., None, None]
    centre_x, centre_y, is_left = 19.5, 18 + 3 * rows / 20, columns < 11

    def disc(dx, dy):
        return np.clip(5 - np.hypot(x - centre_x - dx, y - centre_y - dy), 0, 1)

    patterns = 200 * disc(0, 0) + 3 * np.where(is_left, disc(12, 0), disc(-9, 9))
    scan = Diffraction4DStereo(np.random.default_rng(0).poisson(patterns + 0.1))
    region = np.asarray(scan.regions(2, show_progressbar=False)[1])
    assert (region == is_left[..., 0, 0]).mean() > 0.97


def test_a_dark_level_and_spikes_change_neither_regions_nor_detector():
    left = np.indices((16, 16))[1] < 7
    expected = np.full((16, 16, 16, 16), 0.5)
    expected[left, :, :8] = 1.5
    counts = np.random.default_rng(0).poisson(expected)
    faulty = counts + 200
    faulty[[2, 9, 12], [3, 11, 5], [1, 8, 14], [14, 8, 2]] = 60_000
    scan = Diffraction4DStereo(faulty)
    assert (scan.regions(2)[1] == left).all()
    clean = Diffraction4DStereo(counts).best_detector(left, ~left)
    for each in (scan, scan.as_lazy()):
        detector = each.best_detector(left, ~left)
        assert detector.contrast_to_noise == pytest.approx(clean.contrast_to_noise, rel=0.02)
