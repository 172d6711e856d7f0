"""Whole scans with many beams."""

from dataclasses import replace

import numpy as np
import pytest

from hyperspy_stereo.scan.bands.in_pattern import find_bands
from hyperspy_stereo.scan.disc import Disc
from hyperspy_stereo.simulation import (
    Dislocation,
    FoilOrientation,
    Microscope,
    Specimen,
    simulate_4dstem,
)
from hyperspy_stereo.simulation.imaging.aberrations import ray_displacement

SMALL = {"scan_shape": (4, 4), "beams": "many", "descan": np.zeros((2, 2)), "background": 0.0}


def perfect_foil(zone_axis=(0, 3, 5), absorption=True):
    foil = FoilOrientation("Ni", zone_axis, (2, 0, 0), azimuth=25.0)
    beam = foil.two_beam(0.02, absorption=absorption)
    return Specimen((4, 4), 120.0, beam, crystal="Ni", orientation=foil.matrix)


def test_aberrations_are_gradients_of_the_wave_aberration():
    rays = np.array([[0.05, 0.0], [0.0, 0.05]])
    np.testing.assert_allclose(
        ray_displacement(rays, {"C30": 1e4}), 1e4 * 0.05**2 * rays, atol=1e-9
    )
    np.testing.assert_allclose(ray_displacement(rays, {"C12": 8}), 8 * rays * (1, -1), atol=1e-9)
    with pytest.raises(ValueError, match="Krivanek"):
        ray_displacement(rays, {"C11": 1.0})


def test_no_electron_is_lost_without_absorption():
    specimen = perfect_foil(absorption=False)
    microscope = Microscope.noiseless(convergence_angle=30)
    scan, truth = simulate_4dstem(specimen, microscope, disc_radius=9.0, **SMALL)
    assert scan.data[1, 1].sum() == pytest.approx(truth.vacuum[0, 0].sum(), rel=0.02)


@pytest.mark.slow
def test_the_mean_pattern_shows_both_edges_of_the_band():
    scan, truth = simulate_4dstem(perfect_foil(), Microscope.noiseless(), **SMALL)
    disc = Disc(truth.disc_centre, truth.disc_radius, truth.edge_width)
    band = find_bands(scan.mean_pattern(), disc)[0]
    assert band.azimuth == pytest.approx(truth.kikuchi_azimuth, abs=0.7)
    normal = np.array([-np.sin(np.deg2rad(band.azimuth)), np.cos(np.deg2rad(band.azimuth))])
    first = truth.band_centre * truth.disc_radius
    second = first + truth.wavelength * truth.g @ normal * 1e3 / truth.mrad_per_px
    np.testing.assert_allclose(band.edges, sorted([first, second]), atol=1.0)


@pytest.mark.long
def test_at_a_zone_axis_bands_compete():
    specimen = replace(perfect_foil((0, 0, 1)), size=(16.0, 16.0))
    scan, _ = simulate_4dstem(
        specimen, Microscope(), detector_shape=(32, 32), beams="many", converged=False
    )
    with pytest.warns(UserWarning, match="zone axis"):
        scan.calibrate_disc().calibrate_kikuchi()


@pytest.mark.long
def test_rounding_does_not_choose_among_equivalent_reflections():
    line = Dislocation([[0, 4, 30], [16, 12, 90]], [0.18, 0.1, 0.14])
    specimen = replace(perfect_foil((0, 0, 1)), size=(16.0, 16.0), dislocations=(line,), kinds=())
    nudged = replace(specimen, orientation=specimen.orientation * (1 + 1e-15 * np.arange(3)))
    first, second = (
        simulate_4dstem(each, Microscope.noiseless(), detector_shape=(24, 24), **SMALL)[0].data
        for each in (specimen, nudged)
    )
    np.testing.assert_allclose(first, second, atol=1e-4)


def test_a_specimen_without_orientation_warns():
    with pytest.warns(UserWarning, match="no other band"):
        simulate_4dstem(replace(perfect_foil(), orientation=None), **SMALL)


@pytest.mark.parametrize("settings", [{"beams": 6}, {"aberrations": {"C12": 5.0}}])
def test_wrong_settings_name_the_right_one(settings):
    with pytest.raises(ValueError, match='"many"'):
        simulate_4dstem(perfect_foil(), **settings)
