"""Six beams through slices, against Bloch waves and against two beams."""

from dataclasses import replace

import numpy as np
import pytest
from scipy.linalg import toeplitz

from hyperspy_stereo.simulation import (
    FoilOrientation,
    Microscope,
    Specimen,
    column_images,
    extinction_parameters,
    random_specimen,
)
from hyperspy_stereo.simulation.bands import main_band
from hyperspy_stereo.simulation.contrast.systematic_row import RowColumns


@pytest.mark.parametrize("crystal", ["Al", "Ni"])
def test_rocking_curves_are_those_of_21_bloch_waves(crystal):
    foil, thickness = FoilOrientation(crystal, (0, 1, 1), (2, 0, 0)), 150.0
    beam = foil.two_beam(0.0)
    specimen = Specimen((8, 8), thickness, beam, crystal=crystal, orientation=foil.matrix)
    row = main_band(specimen, Microscope())
    across = np.linspace(-0.02, 0.03, 41)
    columns = RowColumns(specimen, row, np.zeros(1), np.zeros(1), 0.03, 2.0, 0.3)
    sliced = columns.intensities(np.zeros(2), across)[..., 0, 0]

    orders = np.arange(-10, 11)
    lengths = [extinction_parameters(crystal, (2 * n, 0, 0)) for n in range(1, 21)]
    potential = np.array([1j / beam.xi_0_abs] + [1 / e.xi_g + 1j / e.xi_g_abs for e in lengths])
    g, wavelength = np.linalg.norm(beam.g), Microscope().wavelength
    errors = []
    for theta, beams, intensities in zip(across, row.orders(across), sliced, strict=True):
        excitation = -orders * g * theta - orders * (orders - 1) * wavelength * g**2 / 2
        values, vectors = np.linalg.eig(toeplitz(potential, potential) + np.diag(2 * excitation))
        wave = vectors @ (np.exp(1j * np.pi * thickness * values) * np.linalg.inv(vectors)[:, 10])
        errors.append(intensities - np.abs(wave[beams + 10]) ** 2)
    assert np.sqrt(np.mean(np.square(errors))) < 0.01


def test_two_beams_give_the_two_beam_images_of_lines_faults_and_grains():
    kinds = ("line", "dissociated")
    specimen = random_specimen(1, "Ni", (96.0, 96.0), 100.0, 4, kinds, n_boundaries=1)
    specimen = replace(specimen, grain_deviations=(0.0, 0.02))
    row = replace(main_band(specimen, Microscope()), two_beam=True)
    x, slope = 3.0 * np.arange(32), 0.002 * row.normal
    images = RowColumns(specimen, row, x, x, 0.01, 1.0, 0.3).intensities(slope, np.array([0.002]))
    bright, dark = column_images(specimen, [slope], x, x, 50.0, 1.0, 0.3)
    direct = row.orders(np.array([0.002]))[0].tolist().index(0)
    assert bright.std() > 0.03
    assert np.std(images[0, direct] - bright[0]) < 0.1 * bright.std()
    assert np.std(images[0, direct + 1] - dark[0]) < 0.1 * dark.std()
