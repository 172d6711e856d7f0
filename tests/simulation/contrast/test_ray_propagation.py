"""Beams along inclined rays, against Bloch waves and against the two-beam images."""

from dataclasses import replace

import numpy as np
import pytest

from hyperspy_stereo.crystal.extinction import is_allowed
from hyperspy_stereo.simulation import (
    Dislocation,
    FoilOrientation,
    Microscope,
    Specimen,
    column_images,
    displacement_change,
    extinction_parameters,
    random_specimen,
)
from hyperspy_stereo.simulation.contrast.column_field import displacement_steps, straight_segments
from hyperspy_stereo.simulation.contrast.ray_propagation import beam_intensities
from hyperspy_stereo.simulation.contrast.strain_volume import Rays, strain_volume
from hyperspy_stereo.simulation.reflections import excited_reflections
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil


def perfect_foil(crystal, zone_axis):
    foil = FoilOrientation(crystal, zone_axis, (2, 0, 0))
    return Specimen((8, 8), 150.0, foil.two_beam(0.0), crystal=crystal, orientation=foil.matrix)


def propagated(foil, reflections, incidence, n_beams, side=1, step=1.5, height=2.0, focus=0.0):
    """The numbers of the beams that are followed, and their images."""
    rays = Rays(incidence, -focus * incidence)
    volume = strain_volume(foil, reflections.basis, rays, (side, side), step, height)
    ranking, _ = reflections.strong_beams(incidence, volume.deviations, volume.slice_height)
    half = reflections.slice_matrices(incidence, ranking, n_beams, volume.slice_height / 2)
    beams = ranking[:, :n_beams]
    empty = reflections.vacuum_matrices(incidence, beams, volume.slice_height / 2)
    return beams, beam_intensities(volume, rays, reflections.components[beams], half, empty)


def test_reflections_couple_by_their_extinction_and_absorption_lengths():
    specimen = perfect_foil("Ni", (0, 1, 1))
    reflections = excited_reflections(specimen, Microscope())
    material = FoilOrientation("Ni", (0, 1, 1), (2, 0, 0)).crystal
    indices = np.rint(reflections.vectors @ specimen.orientation @ material.direct.T).astype(int)
    assert not indices[0].any() and len(indices) > 20
    for number, hkl in enumerate(indices[1:12].tolist(), 1):
        assert is_allowed(material, tuple(hkl))
        lengths = extinction_parameters("Ni", hkl)
        assert 1 / abs(reflections.elastic[number, 0]) == pytest.approx(lengths.xi_g, rel=0.01)
        assert 1 / abs(reflections.absorptive[number, 0]) == pytest.approx(
            lengths.xi_g_abs, rel=0.02
        )


@pytest.mark.parametrize(("crystal", "zone_axis"), [("Al", (0, 3, 5)), ("Ni", (0, 6, 7))])
def test_rocking_curves_are_those_of_all_bloch_waves(crystal, zone_axis):
    specimen = perfect_foil(crystal, zone_axis)
    reflections = excited_reflections(specimen, Microscope())
    incidence = np.column_stack([np.linspace(-0.02, 0.03, 41), np.linspace(-0.03, 0.03, 41)])
    beams, images = propagated(PreparedFoil(specimen), reflections, incidence, 8)

    errors = []
    for excitation, followed, sliced in zip(
        reflections.excitation_errors(incidence), beams, images[..., 0, 0], strict=True
    ):
        structure = reflections.elastic + 1j * reflections.absorptive + np.diag(2 * excitation)
        values, vectors = np.linalg.eig(structure)
        phases = np.exp(1j * np.pi * specimen.thickness * values)
        wave = vectors @ (phases * np.linalg.inv(vectors)[:, 0])
        errors.append(sliced - np.abs(wave[followed]) ** 2)
    # Of the incident intensity; most is lost where the probe comes within 3 degrees of the zone.
    assert np.sqrt(np.mean(np.square(errors))) < 0.015


def test_near_and_far_segments_add_up_to_the_exact_displacements():
    corners = [[-40, 10, 5], [30, 25, 40], [50, 70, 45], [160, 90, 80]]
    lines = [Dislocation(corners, [0.1, 0.2, -0.1]), Dislocation(np.flip(corners, 1), [0, 0.25, 0])]
    x, z, basis = 2.0 * np.arange(60), 3.0 * np.arange(30), np.array([[1.0, 4, 0.1], [1, 0, 0]])
    steps = displacement_steps(straight_segments(lines), basis, 0.3, x, x, z)
    for column, row in ((5, 7), (15, 13), (30, 41), (58, 3)):
        path = np.column_stack([np.full(30, x[column]), np.full(30, x[row]), z])
        exact = displacement_change(lines, path, 0.3) @ basis.T
        np.testing.assert_allclose(steps[:, :, row, column], exact, atol=5e-4)


@pytest.mark.parametrize("along_band", [0.0, 0.05])
def test_two_beams_give_the_two_beam_images_of_lines_faults_and_grains(along_band):
    kinds = ("line", "dissociated")
    specimen = random_specimen(1, "Ni", (96.0, 96.0), 100.0, 4, kinds, n_boundaries=1)
    specimen = replace(specimen, grain_deviations=(0.0, 0.02), wedge=np.zeros((3, 3)))
    reflections = excited_reflections(specimen, Microscope()).two_beams()
    g, line = reflections.basis[:, :2]
    slope = 0.002 * g / np.linalg.norm(g) + along_band * line
    x = 3.0 * np.arange(32)
    # Each incidence is moved by a fraction of a nm; a detector sees the mean of several.
    incidence = np.tile(slope, (12, 1))
    _, images = propagated(PreparedFoil(specimen), reflections, incidence, 2, 32, 3.0, 1.0, 50.0)
    images = images.mean(axis=0)
    bright, dark = column_images(specimen, [slope], x, x, 50.0, 1.0)
    assert bright.std() > 0.03
    assert np.abs(images[0] - bright[0]).mean() < 0.1 * bright.std()
    assert np.abs(images[1] - dark[0]).mean() < 0.1 * dark.std()


def test_a_perfect_foil_transmits_alike_however_it_is_tilted():
    specimen = perfect_foil("Ni", (0, 3, 5))
    reflections = excited_reflections(specimen, Microscope()).two_beams()
    incidence = np.zeros((1, 2))
    level = propagated(PreparedFoil(specimen), reflections, incidence, 2, 8)[1]
    tilted = propagated(
        PreparedFoil(specimen, np.array([0.5, -0.3])), reflections, incidence, 2, 8
    )[1]
    np.testing.assert_allclose(tilted, level, atol=0.01)
