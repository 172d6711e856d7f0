"""Views of few electrons, cleaned by a network that learns from them alone."""

from dataclasses import replace

import numpy as np
import pytest
from scipy import ndimage as ndi

from hyperspy_stereo import StereoPair
from hyperspy_stereo.image import denoising
from hyperspy_stereo.image.denoising import image_noise
from hyperspy_stereo.scan.rectified import inside_scan, rectify


def clean_views(side=96):
    y, x = np.mgrid[:side, :side]
    left = 1 - 0.5 * np.exp(-((x - 30 - 8 * np.sin(y / 15)) ** 2) / 8)
    right = 1 - 0.5 * np.exp(-((x - 35 - 8 * np.sin(y / 15)) ** 2) / 8)
    return np.stack([left, right])


@pytest.fixture(scope="module")
def noisy():
    return np.random.default_rng(0).poisson(20 * clean_views()) / 20.0


@pytest.fixture(autouse=True)
def small_batches(monkeypatch):
    monkeypatch.setattr(denoising, "SETTINGS", replace(denoising.SETTINGS, batch=6))


def error(views):
    return np.sqrt(np.mean((views - clean_views()) ** 2))


def test_wrong_masks_and_steps(noisy):
    pair = StereoPair.from_images(*noisy, 6, "tiltless")
    with pytest.raises(ValueError, match="shape"):
        pair.denoise(np.ones((5, 5), bool))
    with pytest.raises(ValueError, match="True is what"):
        pair.denoise(np.zeros((96, 96), bool))
    with pytest.raises(ValueError, match="whole number"):
        pair.denoise(steps=0)
    with pytest.raises(ValueError, match="32 px"):
        pair.isig[:20, :20].denoise()


@pytest.mark.slow
def test_views_are_cleaner_than_by_any_blur_and_keep_what_was_recorded(noisy):
    pair = StereoPair.from_images(*noisy, 6, "tiltless")
    clean = pair.denoise(steps=60, show_progressbar=False)
    blurred = min(error(ndi.gaussian_filter(noisy, (0, s, s))) for s in (0.7, 1, 1.4, 2, 3))
    assert error(clean.data) < 0.8 * blurred
    part = clean.isig[10:90, :]
    maps = part.detect_dislocations(show_progressbar=False)
    np.testing.assert_array_equal(maps.attached("images"), noisy[:, :, 10:90])
    assert maps.metadata.Stereo.Denoising.steps == 60
    assert not maps.metadata.has_item("Stereo.Denoising.images")
    with pytest.raises(ValueError, match="cleaned already"):
        clean.denoise()
    with pytest.raises(ValueError, match="align\\(\\) first"):
        clean.align()


def test_lazy_views_are_cleaned_in_memory(noisy):
    lazy = StereoPair.from_images(*noisy, 6, "tiltless").as_lazy()
    clean = lazy.denoise(steps=2, show_progressbar=False)
    assert not clean._lazy and lazy._lazy and clean.data.shape == noisy.shape
    np.testing.assert_array_equal(clean.metadata.Stereo.Denoising.images.data, noisy)


@pytest.mark.slow
def test_positions_that_a_sparse_scan_left_out_are_filled(noisy):
    known = np.random.default_rng(1).random(noisy.shape[1:]) < 0.4
    pair = StereoPair.from_images(*(noisy * known), 6, "tiltless")
    clean = pair.denoise(known, steps=30, show_progressbar=False)
    filled, measured = clean.data, clean.metadata.Stereo.Denoising.images.data
    np.testing.assert_array_equal(measured, np.where(known, noisy, filled))
    weight = ndi.gaussian_filter(known * 1.0, 1.5)
    blurred = [ndi.gaussian_filter(view * known, 1.5) / weight for view in noisy]
    assert error(filled) < error(np.stack(blurred))


def test_noise_is_known_also_where_images_were_rotated():
    rng = np.random.default_rng(2)
    level = np.tile(np.linspace(20, 200, 120), (2, 120, 1))
    for azimuth in (0.0, 30.0):
        rotated, to_scan = rectify(rng.poisson(level) * 1.0, azimuth)
        true, _ = rectify(level, azimuth)
        inside = inside_scan(to_scan, rotated.shape[1:], (120, 120))
        drawn = image_noise(rotated, to_scan, (120, 120), inside)(rng)
        for part in (true < 60, true > 150):
            chosen = part & inside
            assert np.std(drawn[chosen]) == pytest.approx(np.std((rotated - true)[chosen]), rel=0.1)


@pytest.mark.long
@pytest.mark.parametrize("seed", [6, 8])  # noise whose remains resemble lines
def test_an_empty_image_stays_empty(seed):
    flat = np.random.default_rng(seed).poisson(30, (2, 96, 96)) * 1.0
    clean = StereoPair.from_images(*flat, 6, "tiltless").denoise(steps=60, show_progressbar=False)
    assert clean.data.std() < 0.3 * flat.std()
    assert not clean.detect_dislocations(show_progressbar=False).mask().any()


@pytest.mark.parametrize(("gain", "offset"), [(1, 0), (7.3, 100), (-2, 255)])
def test_few_counts_are_thinned_so_that_input_and_target_are_independent(gain, offset):
    level = np.tile(np.linspace(0.3, 2, 200), (1, 200, 1))
    counts = np.random.default_rng(0).poisson(level)
    drawn = image_noise(gain * counts + offset)(np.random.default_rng(1)) / gain
    added = denoising.SETTINGS.added
    given, target = counts + added * drawn - level, counts - drawn / added - level
    # Normal noise would leave the two uncorrelated too, but the target predictable from the input.
    for values in np.array_split(target.ravel()[np.argsort(given, axis=None)], 8):
        assert abs(values.mean()) < 0.12
    assert not drawn[counts == 0].any()


def test_clipped_normal_noise_is_not_taken_for_counts():
    clipped = np.random.default_rng(0).normal(5, 3, (1, 100, 100)).clip(0)
    assert image_noise(clipped)(np.random.default_rng(1))[clipped == 0].all()


def test_a_result_that_is_no_better_than_a_blur_says_so(noisy):
    with pytest.warns(UserWarning, match="beat a Gaussian blur"):
        clean = StereoPair.from_images(*noisy, 6, "tiltless").denoise(steps=1)
    widths = np.arange(0.6, 3, 0.2)
    best = min(error(ndi.gaussian_filter(noisy * 1.0, (0, width, width))) for width in widths)
    assert error(clean.data) < 1.1 * best


def test_noise_that_neighbouring_pixels_share_is_doubted(noisy, recwarn):
    StereoPair.from_images(*noisy, 6, "tiltless").denoise(steps=1)
    assert not any("finest detail" in str(warning.message) for warning in recwarn)
    shared = ndi.gaussian_filter(noisy * 1.0, (0, 0.6, 0.6))
    with pytest.warns(UserWarning, match="finest detail"):
        StereoPair.from_images(*shared, 6, "tiltless").denoise(steps=1)
