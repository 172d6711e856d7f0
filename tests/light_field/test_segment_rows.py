"""From the images of segments to rows of a light field: geometry, gains, focus and parallax."""

import numpy as np
import pytest
import torch
from scipy import fft, ndimage

from hyperspy_stereo.engines.light_field.segments import apertures
from hyperspy_stereo.engines.light_field.segments.apertures import even_sectors
from hyperspy_stereo.engines.light_field.segments.focusing import Segments, focus_segments
from hyperspy_stereo.engines.light_field.segments.rows import estimate_light_field
from hyperspy_stereo.scan.segments.layout import sector_angles

SIDE, ANGLE, ELECTRONS = 96, 45.0, 40_000
SECTORS = even_sectors((4, 4)) + np.array([20, 0, 0, 0])
APERTURES = apertures.bin_apertures(apertures.is_in_sectors(apertures.DIRECTIONS, SECTORS))


def record(defocus, band_centre=0.0):
    """Return counts of a layer whose contrast differs from row to row, most near a band."""
    rng = np.random.default_rng(0)
    cells = apertures.CELL_CENTRES
    rows = ndimage.gaussian_filter(rng.normal(size=(len(cells), SIDE, SIDE)), 1.3, mode="wrap")
    rows *= np.exp(-0.5 * ((cells - band_centre) / 0.22) ** 2)[:, None, None]
    ramps = np.exp(2j * np.pi * defocus * np.outer(cells, fft.fftfreq(SIDE)))
    spectra = np.einsum("srx,ryx->syx", APERTURES @ ramps, fft.fft2(rows) * ramps[..., None])
    fractions = APERTURES.sum(axis=(1, 2), keepdims=True) + fft.ifft2(spectra).real
    return rng.poisson(ELECTRONS * fractions).astype(np.float32)


def focused(counts):
    return focus_segments(Segments(counts, APERTURES, np.ones((SIDE, SIDE), bool), ANGLE), 1)[0]


def test_apertures_have_the_area_and_the_centroid_of_their_sectors():
    _, _, inner, outer = SECTORS.T
    np.testing.assert_allclose(APERTURES.sum(axis=(1, 2)), (outer**2 - inner**2) / 4, rtol=0.03)
    radius = np.deg2rad(sector_angles(SECTORS, 1000.0)) / 2
    expected = radius * np.exp(1j * np.deg2rad(SECTORS[:, 0]))
    np.testing.assert_allclose(
        apertures.aperture_centroids(APERTURES) @ (1, 1j), expected, atol=0.01
    )


@pytest.mark.slow
@pytest.mark.parametrize(("defocus", "band_centre"), [(3.0, 0.0), (-7.0, 0.3), (0.5, -0.25)])
def test_defocus_band_and_dose_come_from_the_images(defocus, band_centre):
    field = focused(record(defocus, band_centre))
    assert field.model.defocus == pytest.approx(defocus, abs=0.5)
    assert field.model.band_centre == pytest.approx(band_centre, abs=0.11)
    assert field.electrons == pytest.approx(ELECTRONS, rel=0.25)


@pytest.mark.slow
def test_gains_and_offsets_leave_the_contrast():
    counts = record(2.0)
    gains = np.random.default_rng(1).uniform(0.3, 3, (16, 1, 1)).astype(np.float32)
    expected = focused(counts).contrast
    torch.testing.assert_close(focused(gains * counts).contrast, expected, atol=1e-4, rtol=0)
    for offsets in (-counts.mean(axis=(1, 2), keepdims=True), 3e4):
        residual = focused(gains * (counts + offsets)).contrast - expected
        assert residual.std() < 0.15 * expected.std()


@pytest.mark.slow
@pytest.mark.parametrize("depth", [-1.0, 1.0])
def test_the_two_views_of_a_row_have_the_parallax_of_the_layer(depth):
    field = focused(record(3.0))
    plane = type(field.model)(APERTURES, field.model.noise, ANGLE, defocus=3.0 - depth)
    left, right = estimate_light_field(field, plane).contrast[4:12].swapaxes(0, 1).numpy()
    gradient = np.gradient((left + right) / 2, axis=2)
    parallax = np.sum((right - left) * gradient) / np.sum(gradient**2)
    assert 0.3 < parallax / depth < 1.3


@pytest.mark.slow
def test_a_mirrored_field_has_mirrored_rows():
    field = focused(record(3.0, 0.2))
    expected = estimate_light_field(field, field.model).mirrored(True, True)
    mirrored = field.mirrored(True, True)
    rows = estimate_light_field(mirrored, mirrored.model)
    torch.testing.assert_close(rows.contrast, expected.contrast, atol=1e-4, rtol=0)
    torch.testing.assert_close(rows.incidence, expected.incidence)
