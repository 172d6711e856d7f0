"""The interference of overlapping discs."""

from dataclasses import replace

import numpy as np
import pytest

from hyperspy_stereo.simulation import FoilOrientation, Microscope, Specimen, simulate_4dstem
from hyperspy_stereo.simulation.imaging.lattice_fringes import lattice_fringes
from hyperspy_stereo.simulation.imaging.many_beams import Camera
from hyperspy_stereo.simulation.imaging.microscope import ScanPath
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil

NICKEL = FoilOrientation("Ni", (0, 3, 5), (2, 0, 0), azimuth=0.0)
BEAM = NICKEL.two_beam(0.0, absorption=False)
FOIL = Specimen((5, 5), 60.0, BEAM, crystal="Ni", orientation=NICKEL.matrix)
CAMERA = Camera((24, 24), np.array([11.5, 11.5]), 10.0, 0.5, np.eye(2), 0.03)


def first_order(thickness=60.0, **settings):
    """The complex amplitude (H, W), from five rows whose jitter spans one lattice spacing."""
    path = ScanPath(np.zeros((5, 2)), np.zeros((2, 2)), np.arange(5) / 5 / BEAM.g[0], np.ones(5))
    microscope = Microscope.noiseless(convergence_angle=30, **settings)
    foil = PreparedFoil(replace(FOIL, thickness=thickness))
    fringes = lattice_fringes(foil, microscope, CAMERA, path, {})[:, :, 0]
    np.testing.assert_allclose(fringes.mean(axis=1), 0, atol=1e-4)
    return 2 / 5 * np.fft.fft(fringes)[:, 1].reshape(CAMERA.shape)


def test_two_beams_are_not_made_coherent():
    with pytest.raises(ValueError, match='beams="many"'):
        simulate_4dstem(FOIL, coherent=True)


@pytest.mark.parametrize("defocus", [0.0, 2.0, 5.0])
def test_a_thin_foil_has_the_contrast_transfer_of_a_weak_phase_object(defocus):
    thickness = 0.5
    amplitude = abs(first_order(thickness, focus_depth=thickness / 2 - defocus)[12, 12])
    aberration = np.pi * Microscope().wavelength * defocus * BEAM.g @ BEAM.g
    largest = 4 * np.pi * thickness / BEAM.xi_g
    assert amplitude == pytest.approx(largest * np.sin(aberration), abs=0.1 * largest)


def test_source_and_defocus_damp_the_fringes():
    sharp = first_order(focus_depth=-10)
    damping = np.exp(-2 * (np.pi * 0.08 / 2.355 * BEAM.g[0]) ** 2)
    blurred = first_order(focus_depth=-10, source_size=0.08)
    np.testing.assert_allclose(blurred, damping * sharp, atol=1e-3)
    assert np.linalg.norm(first_order(focus_depth=-150)) < 0.15 * np.linalg.norm(sharp)


def test_a_perfect_crystal_shows_a_moire_only_under_a_coherent_probe():
    microscope = Microscope.noiseless(convergence_angle=30, focus_depth=-10.0)
    settings = {"detector_shape": (24, 24), "beams": "many", "descan": np.zeros((2, 2))}
    plain = simulate_4dstem(FOIL, microscope, **settings)[0].data
    coherent = simulate_4dstem(FOIL, microscope, coherent=True, **settings)[0].data
    assert plain.std(axis=(0, 1)).max() < 1e-3
    assert coherent.std(axis=(0, 1)).max() > 0.1
