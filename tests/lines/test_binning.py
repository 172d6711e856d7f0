"""Lines many px wide: pixels are joined for matching and fit, and nobody sees it in the answer."""

from dataclasses import replace

import numpy as np
import pytest

from hyperspy_stereo import DislocationMap, StereoPair
from hyperspy_stereo.lines import DislocationNetwork, match_views
from hyperspy_stereo.lines.binning import binned
from hyperspy_stereo.lines.detection.scale import binning_factor
from hyperspy_stereo.lines.fit import find_view_errors, residual_maps

SHAPE = (301, 340)  # not multiples of what is joined
DISPARITY = 9.0
Y, X = np.mgrid[: SHAPE[0], : SHAPE[1]].astype(float)


def distances(side):
    """px from a bent line and from a ring beside it, in the view to one side."""
    x = X - side * DISPARITY / 2
    return np.abs(x - 80 - 20 * np.sin(Y / 60)), np.abs(np.hypot(x - 230, Y - 150) - 60)


@pytest.fixture(scope="module")
def views():
    """Images of lines with a full width of 14 px, and masks 3 px wide."""
    rng = np.random.default_rng(0)
    both = [np.min(distances(side), axis=0) for side in (-1, 1)]
    images = np.stack([100 - 30 * np.exp(-((away / 6) ** 2) / 2) for away in both])
    return images + rng.normal(0, 2, images.shape), np.stack(both) < 1.5


def test_width_decides(views):
    images, masks = views
    assert binning_factor(images[0], masks[0]) == 3
    assert binning_factor(images[0, ::3, ::3], masks[0, ::3, ::3]) == 1


def test_points_and_disparities_are_those_of_the_full_views(views):
    left, right = match_views(*views)
    for match, side in ((left, -1), (right, 1)):
        shown = match.points - [side * DISPARITY / 2, 0]
        line = np.abs(shown[:, 0] - 80 - 20 * np.sin(shown[:, 1] / 60))
        ring = np.abs(np.hypot(shown[:, 0] - 230, shown[:, 1] - 150) - 60)
        off = np.minimum(line, ring)
        assert np.median(off) < 1
        assert np.quantile(off, 0.95) < 2  # of lines 14 px wide, in steps of 3 px
        assert abs(np.median(match.disparity[match.matched]) - DISPARITY) < 0.3
        steps = np.hypot(*np.diff(match.points, axis=0).T)[np.diff(match.line) == 0]
        assert 0.5 < np.median(steps) < 1.5


def test_a_range_is_in_px_of_the_full_views(views):
    left, _ = match_views(*views, disparity_range=(6.0, 12.0))
    assert abs(np.median(left.disparity[left.matched]) - DISPARITY) < 0.3


def test_network_of_wide_lines(views, tmp_path):
    images, masks = views
    pair = StereoPair.from_images(*images, stereo_angle=8.0)
    lines = DislocationMap.from_masks(masks, pair).reconstruct()
    depth = DISPARITY / (2 * np.tan(np.radians(4)))
    steep = lines.sigma < 5
    assert steep.mean() > 0.5
    assert np.median(np.abs(lines.points[steep, 2] - depth)) < 3
    ends = [np.hypot(*(line[0] - line[-1])[:2]) for line in lines.lines]
    assert min(ends) < 2.5  # the ring is closed
    assert lines.fit.binning == 3
    assert np.nanstd(residual_maps(lines.fit, images, pair.incidence)) < 1.5
    again = DislocationNetwork.load(lines.save(tmp_path / "lines.npz"))
    maps = [residual_maps(each.fit, images, pair.incidence) for each in (lines, again)]
    assert maps[0].shape == images.shape
    np.testing.assert_allclose(*maps)


def test_pixels_without_a_datum_take_none_from_their_neighbours():
    views = np.arange(32.0).reshape(1, 4, 8)
    views[0, 0, 0] = views[0, 2, 4] = np.nan
    views[0, 2:, 6:] = [[np.nan, 22], [np.nan, np.nan]]
    np.testing.assert_allclose(
        binned(views, 2)[0],
        [[(1 + 8 + 9) / 3, 6.5, 8.5, 10.5], [20.5, 22.5, (21 + 28 + 29) / 3, np.nan]],
    )


def test_the_fit_of_wide_lines_bears_dead_pixels(views):
    images, masks = views
    pair = StereoPair.from_images(*images, stereo_angle=8.0)
    lines = DislocationMap.from_masks(masks, pair).reconstruct(refine=None)
    holed = np.where(np.random.default_rng(2).random(images.shape) < 0.005, np.nan, images)
    whole, fitted = (lines.refine(each, pair.incidence) for each in (images, holed))
    assert fitted.fit.binning == 3
    assert np.concatenate(fitted.fit.fitted).mean() > 0.95
    steep = lines.sigma < 5
    assert np.median(np.abs(fitted.points - whole.points)[steep, 2]) < 1


def test_errors_of_views_are_in_px_of_the_full_views():
    """The middle one of three views lies 2 px lower; lines run along rows and columns."""
    y, x = np.mgrid[:288, :288].astype(float)
    rng, images = np.random.default_rng(3), []
    for side, low in ((-1, 0.0), (0, 2.0), (1, 0.0)):
        away = [abs(x - side * 5 - c) for c in (60, 144, 228)]
        away += [abs(y - low - c) for c in (50, 120, 180, 240)]
        images.append(100 - sum(30 * np.exp(-((far / 6) ** 2) / 2) for far in away))
    images = np.array(images) + rng.normal(0, 1, (3, 288, 288))
    t = np.arange(20.0, 268)
    at = [np.column_stack([t * 0 + c - 5, t, t * 0]) for c in (60, 144, 228)]
    at += [np.column_stack([t, t * 0 + c, t * 0]) for c in (50, 120, 180, 240)]
    theta = np.array([[40.0, 0.0], [0.0, 0.0], [-40.0, 0.0]])
    index = np.repeat(np.arange(7), len(t))
    size = np.full(7 * len(t), 20.0)
    lines = DislocationNetwork(np.concatenate(at), index, size, size / 20)
    fit = lines.refine(images, theta).fit  # without incidence or size of its own
    assert fit.binning > 1
    shift = fit.view_errors.values[1] - fit.view_errors.values[[0, 2]].mean(axis=0)
    assert shift[1] == pytest.approx(2.0, abs=0.3)
    assert fit.view_errors.determined[1, 1]
    left, without = (
        np.nanmedian(np.abs(residual_maps(each, images[1:2], theta[1:2])))
        for each in (fit, replace(fit, view_errors=None))
    )
    assert left < 0.5 * without
    np.testing.assert_allclose(
        find_view_errors(fit, images, theta).values, fit.view_errors.values, atol=0.3
    )


def test_a_tilted_network_without_size_is_fitted_to_views(views):
    """The tilt axis is in the middle of the views."""
    images, masks = views
    pair = StereoPair.from_images(*images, stereo_angle=8.0, geometry="tilt")
    lines = DislocationMap.from_masks(masks, pair).reconstruct(refine=None)
    parts = (lines.points, lines.line_index, lines.sigma, lines.confidence)
    bare = DislocationNetwork(*parts, incidence=pair.incidence, geometry="tilt")
    known, found = (each.refine(images, pair.incidence) for each in (lines, bare))
    np.testing.assert_allclose(found.points, known.points, atol=1e-6)
