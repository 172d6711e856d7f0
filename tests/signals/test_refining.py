"""reconstruct(refine=...): what follows the fit, what stays, and what is refused."""

import numpy as np
import pytest

from hyperspy_stereo import DislocationMap, StereoPair
from hyperspy_stereo.geometry import disparity_from_depth
from hyperspy_stereo.lines.fit import residual_maps
from hyperspy_stereo.lines.matching.smoothing import smooth_depths

DISPARITY = 5.37


@pytest.fixture(scope="module")
def maps():
    y, x = np.mgrid[:96, :112].astype(float)
    rng = np.random.default_rng(0)
    images = np.empty((2, 96, 112))
    for view, shift in enumerate((0.0, DISPARITY)):
        away = x - shift - 50 - 6 * np.sin(y / 25)
        dots = 0.3 + 0.12 * np.cos(y / 2.5)
        images[view] = 1 - dots * np.exp(-0.5 * (away / 2) ** 2)
    images = rng.poisson(1500 * images).astype(float)
    pair = StereoPair.from_images(*images, 8, "tiltless", pixel_size=2.0, units="nm")
    return pair.detect_dislocations("ridge")


def test_depth_is_that_of_the_shared_pattern(maps):
    matched, fitted = (maps.reconstruct(refine=refine) for refine in (None, "joint"))
    assert matched.fit is None
    assert fitted.fit.fitted[0].mean() > 0.9
    found = [disparity_from_depth(n.points[:, 2] / 2, 8) for n in (matched, fitted)]
    errors = [np.sqrt(np.mean((d - DISPARITY) ** 2)) for d in found]
    assert errors[1] < min(0.15, errors[0] + 0.02)
    # Points of the first view stay where they are; maps of disparities follow the fit.
    for one, other in zip(matched.reproject([69.8, 0]), fitted.reproject([69.8, 0]), strict=True):
        np.testing.assert_allclose(one, other, atol=0.05)
    for view in range(2):
        drawn = fitted.disparity_map(view)
        assert abs(np.nanmedian(drawn) - DISPARITY) < 0.1
        drawn_before = np.isfinite(matched.disparity_map(view)).sum()
        assert np.isfinite(drawn).sum() == pytest.approx(drawn_before, rel=0.02)
    np.testing.assert_array_equal(matched.confidence, fitted.confidence)
    assert matched.rejected.equals(fitted.rejected)
    assert fitted.units == "nm"


def test_a_fit_is_the_default_and_residuals_are_noise(maps):
    network = maps.reconstruct()
    images = maps.attached("images")
    rest = residual_maps(network.fit, images, network.incidence)
    assert rest.shape == images.shape
    assert np.nanstd(rest) < 1.3
    mirrored = residual_maps(network.fit, images[::-1], network.incidence)
    assert np.nanstd(mirrored) > 1.5 * np.nanstd(rest)


@pytest.mark.slow
def test_pairs_of_tilts_are_fitted_and_series_are_not(maps):
    images = maps.attached("images")
    angles = [[69.8, 0], [-69.8, 0], [0, 0]]
    for views, fitted in ((images, True), (images[[0, 1, 0]], False)):
        tilted = StereoPair(views)
        tilted.set_incidence(angles[: len(views)], "tilt")
        network = tilted.detect_dislocations("ridge").reconstruct()
        assert network.n_lines > 0
        assert (network.fit is not None) == fitted


def test_refine_by_other_views(maps):
    network = maps.reconstruct(refine=None)
    again = network.refine(maps.attached("images"), network.incidence)
    np.testing.assert_allclose(smooth_depths(again).points, maps.reconstruct().points)
    with pytest.raises(ValueError, match="share one grid"):
        network.refine(maps.attached("images")[:, :50], network.incidence)


def test_what_lies_beyond_the_scan_does_not_count(maps):
    """Turned views are filled up to a rectangle with what was never recorded."""
    network = maps.reconstruct(refine=None)
    network.scan_shape = (60, 112)
    images = np.array(maps.attached("images"))
    whole = network.refine(images, network.incidence)
    images[:, 60:] = images[:, :1]
    np.testing.assert_allclose(network.refine(images, network.incidence).points, whole.points)
    assert not whole.fit.fitted[0][network.lines[0][:, 1] > 62 * network.pixel_size].any()


def test_refusal_names_what_there_is(maps):
    for refine in ("yes", np.array([1, 2])):
        with pytest.raises(ValueError, match='"joint"'):
            maps.reconstruct(refine=refine)
    network, images = maps.reconstruct(refine=None), maps.attached("images")
    with pytest.raises(TypeError, match="azimuth"):
        network.refine(images, network.incidence, "x")
    with pytest.raises(ValueError, match="azimuth"):
        network.refine(images, network.incidence, np.nan)


def test_masks_without_images_are_matched_only():
    masks = np.zeros((2, 64, 64))
    masks[0, 5:60, 30:33] = masks[1, 5:60, 36:39] = 1
    network = DislocationMap(masks).set_incidence([[50, 0], [-50, 0]]).reconstruct()
    assert network.fit is None
    with pytest.raises(ValueError, match="holds none"):
        DislocationMap(masks).set_incidence([[50, 0], [-50, 0]]).reconstruct(refine="joint")


@pytest.mark.parametrize("below", [-2, 1])
def test_a_pair_with_one_view_too_low_keeps_its_depths(below):
    y, x = np.mgrid[:160, :200]
    views = np.ones((2, 160, 200), np.float32)
    for view, shift in enumerate((0, 6)):
        for start in (35, 70, 100, 140):  # gentle slopes: a row too low is several px of parallax
            course = start + 9 * np.sin((x - shift + start) / 16) - 0.1 * (x - shift)
            views[view] -= 0.6 * np.exp(-((y - course) ** 2) / 4)
    views += np.random.default_rng(0).normal(0, 0.02, views.shape)
    views[1] = np.roll(views[1], below, axis=0)
    pair = StereoPair.from_images(*views, stereo_angle=8, geometry="tiltless")
    maps = DislocationMap.from_masks(views < 0.75, pair)
    with pytest.warns(UserWarning, match="below the first"):
        network = maps.reconstruct(refine=None)
    found = network.disparity_map()
    assert np.mean(np.abs(found[np.isfinite(found)] - 6) < 1) > 0.8
    # and in the second view they lie where it shows the lines
    shown = np.isfinite(network.disparity_map(view=1))
    assert views[1][shown].mean() < views[0][np.isfinite(found)].mean() + 0.02


@pytest.mark.parametrize("sign", [1, -1], ids=["alike", "opposite"])
def test_views_of_opposite_contrast_keep_their_match(sign):
    y, x = np.mgrid[:128, :128].astype(float)
    away = np.stack([x - shift - 60 - 12 * np.sin(y / 18) for shift in (-2, 2)])
    contrast = np.array([0.25, 0.25 * sign])[:, None, None]
    images = np.random.default_rng(0).poisson(1500 * np.exp(-contrast * np.exp(-(away**2) / 8)))
    pair = StereoPair.from_images(*images, 8, "tiltless")
    lines = DislocationMap.from_masks(np.abs(away) < 1.5, pair).reconstruct()
    assert lines.fit.fitted[0].any() == (sign > 0)
    found = disparity_from_depth(lines.points[:, 2], 8)
    assert np.abs(found - 4).max() < 1.5
