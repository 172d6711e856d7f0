"""Where detectors see lines best: known answers on scans whose contrast is constructed."""

from __future__ import annotations

import numpy as np
import pytest
from scipy.ndimage import gaussian_filter

from hyperspy_stereo.scan import Disc, clearest_slit, slit

DISC = Disc(centre=(20.0, 21.0), radius=16.0, edge_width=0.5)
AZIMUTH = 30.0


def coordinates():
    y, x = np.indices((42, 42), dtype=float)
    x, y, turn = x - DISC.centre[0], y - DISC.centre[1], np.deg2rad(AZIMUTH)
    return np.hypot(x, y) <= DISC.radius, y * np.cos(turn) - x * np.sin(turn)


def scan(contrast, dose=60, side=48, seed=0, sparse=False):
    """Lines whose contrast is a function of the distance from the Kikuchi line, px."""
    rng = np.random.default_rng(seed)
    lines = gaussian_filter(rng.normal(size=(side, side)), 1.8, mode="wrap")
    lines /= lines.std()
    if sparse:
        lines = np.maximum(lines - 1, 0)
    inside, across = coordinates()
    mean = dose * inside * (1 + contrast(across) * lines[..., None, None])
    return rng.poisson(np.maximum(mean, 0)).astype(np.uint16)


@pytest.mark.parametrize("offset", [-4.0, 0.0, 3.2])
def test_it_lies_where_the_contrast_is(offset):
    stack = scan(lambda w: -0.25 * np.exp(-0.5 * ((w - offset) / 1.2) ** 2), sparse=True)
    slit = clearest_slit(stack, DISC, AZIMUTH)
    assert slit.offset == pytest.approx(offset, abs=1.0)
    assert slit.semi_axes[1] < 0.15 * DISC.radius


def test_contrast_that_changes_sign_is_not_averaged_away():
    stack = scan(lambda w: 0.15 * np.sign(w) * (np.abs(w) < 5))
    slit = clearest_slit(stack, DISC, AZIMUTH)
    assert abs(slit.offset) > 0.9 * slit.semi_axes[1]


@pytest.mark.parametrize("side", [-1, 1])
def test_lines_are_viewed_where_they_are_dark(side):
    stack = scan(lambda w: -0.25 * side * np.tanh(w / 2), sparse=True)
    assert clearest_slit(stack, DISC, AZIMUTH).offset * side > 0


def test_even_contrast_takes_all_electrons_it_can():
    slit = clearest_slit(scan(lambda w: 0.03 + 0 * w, dose=5), DISC, AZIMUTH, offset=0.5)
    assert slit.semi_axes[0] == slit.semi_axes[1] == pytest.approx(0.3 * DISC.radius)


@pytest.mark.parametrize("side", [16, 48])
def test_without_lines_it_is_a_circle_on_the_kikuchi_line(side):
    slit = clearest_slit(scan(lambda w: 0 * w, side=side), DISC, AZIMUTH, offset=1.5)
    assert slit.offset == 1.5
    assert slit.semi_axes[0] == slit.semi_axes[1]


def test_dead_pixels_are_ignored():
    stack = scan(lambda w: 0.15 * np.exp(-0.5 * (w / 1.2) ** 2))
    dead = np.zeros((42, 42), bool)
    dead[21] = True
    expected = clearest_slit(stack, DISC, AZIMUTH, dead=dead)
    stack[:, :, 21] = 60000 * (np.arange(48) % 2)[:, None, None]
    assert clearest_slit(stack, DISC, AZIMUTH, dead=dead) == expected


def test_lazy_scans_give_the_same():
    import dask.array as da

    stack = scan(lambda w: 0.15 * np.exp(-0.5 * ((w + 4) / 1.2) ** 2))
    lazy = da.from_array(stack, chunks=(16, 48, 42, 42))
    assert clearest_slit(lazy, DISC, AZIMUTH) == clearest_slit(stack, DISC, AZIMUTH)


def test_of_a_large_scan_the_middle_is_used(monkeypatch):
    monkeypatch.setattr(slit, "SETTINGS", slit.SlitSettings(largest_scan=40))
    stack = scan(lambda w: -0.25 * np.exp(-0.5 * ((w + 4) / 1.2) ** 2), side=56, sparse=True)
    expected = clearest_slit(stack[8:48, 8:48], DISC, AZIMUTH)
    stack[:8] = stack[48:] = stack[:, :8] = stack[:, 48:] = 0
    assert clearest_slit(stack, DISC, AZIMUTH) == expected
    assert expected.offset == pytest.approx(-4, abs=1)
