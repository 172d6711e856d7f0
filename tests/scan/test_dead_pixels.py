"""Dead and hot pixels and seams of chips are distinguished from all else in a mean pattern."""

import numpy as np
import pytest
from scipy.special import erfc

from hyperspy_stereo.image.bad_pixels import filled
from hyperspy_stereo.scan.dead_pixels import dead_for_moving_masks, find_dead_pixels
from hyperspy_stereo.scan.disc import fit_disc


def discs(centres, radius=24.0, shape=(96, 96), edge=0.8, levels=(100.0, 40.0, 40.0, 40.0)):
    y, x = np.indices(shape)
    pattern = np.full(shape, 0.3)
    for (cx, cy), level in zip(centres, levels, strict=False):
        r = np.hypot(x - cx, y - cy)
        pattern += level * 0.5 * erfc((r - radius) / (np.sqrt(2) * edge))
    return pattern


@pytest.mark.parametrize("value", [0.0, 0.4, 2.5])
def test_seams_and_single_pixels_are_found(value):
    pattern = discs([(50, 44)])
    pattern[46:50] *= value
    pattern[:, 47:49] *= value
    pattern[30, 60], pattern[3, 4] = 0, 2**31 - 1
    dead = find_dead_pixels(np.random.default_rng(0).poisson(100 * pattern))
    assert dead[46:50].all() and dead[:, 47:49].all() and dead[30, 60] and dead[3, 4]
    assert dead.sum() == 4 * 96 + 2 * 92 + 2


@pytest.mark.parametrize("azimuth", [0.0, 90.0, 20.0])
def test_discs_that_nearly_touch_and_kikuchi_lines_are_not_dead(azimuth):
    phi = np.deg2rad(azimuth)
    away = 51.0 * np.array([-np.sin(phi), np.cos(phi)])
    pattern = discs([(48, 48), 48 + away, 48 - away], levels=(100, 100, 100))
    y, x = np.indices(pattern.shape) - 48.0
    across = y * np.cos(phi) - x * np.sin(phi) - 3
    pattern *= 1 - 0.6 * np.exp(-0.5 * (across / 2.5) ** 2)
    for dose in (0.2, 100):  # some twenty counts in a pixel, and many
        assert find_dead_pixels(np.random.default_rng(1).poisson(dose * pattern)).sum() == 0


def test_a_disc_cut_by_seams_is_found_among_others():
    pattern = discs([(50, 44), (50, 96), (5, 18), (95, 18)])
    pattern[46:50], pattern[:, 47:51], pattern[10:80:9, 70] = 0, 0, 255
    disc = fit_disc(pattern)
    assert disc.centre == pytest.approx((50, 44), abs=0.05)
    assert disc.radius == pytest.approx(24, abs=0.05)


def test_filling_keeps_a_ramp():
    ramp = np.add.outer(np.arange(20.0), 2 * np.arange(20.0))
    dead = np.zeros(ramp.shape, bool)
    dead[9:11], dead[4, 4] = True, True
    spoilt = np.where(dead, 1e9, ramp)
    np.testing.assert_allclose(filled(spoilt, dead)[:, 3:-3], ramp[:, 3:-3], atol=1.5)


def test_masks_that_follow_the_disc_never_meet_a_dead_pixel():
    dead = np.zeros((12, 12), bool)
    dead[5, 6] = True
    plane = np.array([[0.4, 0, 0], [0, -0.3, 0]])
    left_out = dead_for_moving_masks(dead, plane, (5, 6))
    for y, x in np.ndindex(5, 6):
        shift = plane[:, :2] @ (x - 2.5, y - 2)
        for dx in (np.floor(shift[0]), np.ceil(shift[0])):
            for dy in (np.floor(shift[1]), np.ceil(shift[1])):
                assert left_out[5 - int(dy), 6 - int(dx)]
    assert left_out.sum() <= 12


def test_many_stuck_pixels_are_no_saturation():
    rng = np.random.default_rng(3)
    pattern = discs([(50, 44)])
    pattern[rng.integers(0, 96, 60), rng.integers(0, 96, 60)] = 65535
    assert fit_disc(pattern).centre == pytest.approx((50, 44), abs=0.05)


@pytest.mark.parametrize("distance", [1.7, 2.02])
def test_the_disc_is_found_where_others_touch_or_overlap_it(distance):
    rng = np.random.default_rng(4)
    around = np.deg2rad(20 + 60 * np.arange(6))
    away = distance * 20 * np.column_stack([np.cos(around), np.sin(around)])
    pattern = discs([(45, 50), *np.add((45, 50), away)], 20, levels=(100, *[85, 50, 70] * 2))
    disc = fit_disc(rng.poisson(30 * pattern))
    assert disc.centre == pytest.approx((45, 50), abs=0.5)
    assert disc.radius == pytest.approx(20, abs=0.6)
