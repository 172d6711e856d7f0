"""Columns of dark-field images, fitted together."""

import numpy as np
import pytest

from hyperspy_stereo.columns.dark_field.finder import find_by_fit
from hyperspy_stereo.columns.dark_field.gaussian_fit import painted
from hyperspy_stereo.columns.gaussians import fit_columns, lattice_spacing


def drawn(spacing=9.0, width=1.9, seed=0, noise=0.02):
    """Columns of several heights on a square lattice, and their positions and heights."""
    rng = np.random.default_rng(seed)
    positions = np.stack(np.meshgrid(*[np.arange(1, 10) * spacing] * 2), -1).reshape(-1, 2)
    positions = positions + rng.normal(0, 0.2, positions.shape)
    height = rng.integers(1, 6, len(positions)) / 5
    y, x = np.mgrid[:90, :90]
    image = np.full(x.shape, 0.05)
    for (u, v), h in zip(positions, height, strict=True):
        image += h * np.exp(-((x - u) ** 2 + (y - v) ** 2) / (2 * width**2))
    return image + rng.normal(0, noise, image.shape), positions, height


def matched(found, positions):
    gap = np.linalg.norm(found[:, None] - positions, axis=-1)
    return gap.argmin(axis=0), gap.min(axis=0)


def test_all_columns_are_found_and_measured():
    image, positions, height = drawn()
    spacing = lattice_spacing(image, 15)
    assert spacing == pytest.approx(9, abs=0.4)
    fitted = fit_columns(image, spacing)
    order, gap = matched(fitted.places, positions)
    assert len(fitted.places) == len(positions) and gap.max() < 0.25
    assert fitted.width == pytest.approx(1.9, abs=0.03)
    np.testing.assert_allclose(fitted.height[order], height, atol=0.06)
    assert np.abs(image - painted(fitted, image.shape, 3.5)).std() < 0.025


@pytest.mark.slow
def test_errors_are_as_large_as_stated():
    off = []
    for seed in range(3):
        image, positions, _ = drawn(seed=seed, noise=0.05)
        fitted = fit_columns(image, 9.0)
        order, gap = matched(fitted.places, positions)
        own = gap < 1
        off.append((fitted.places[order] - positions)[own] / fitted.sigma[order][own])
    assert 0.8 < np.concatenate(off).std() < 1.3


def test_no_lattice_is_visible_in_noise():
    noise = np.random.default_rng(0).normal(1, 0.1, (96, 96))
    assert lattice_spacing(noise, 16) is None
    with pytest.raises(ValueError, match="no lattice is visible"):
        find_by_fit(noise, 0.25)
