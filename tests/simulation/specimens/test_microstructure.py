"""What real foils have besides lines gives the textbook's contrast in a parallel beam."""

from dataclasses import replace

import numpy as np
import pytest
from scipy import signal, sparse

from benchmarks.specimens import microstructure
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.simulation import Microscope, Specimen
from hyperspy_stereo.simulation.contrast.ray_propagation import beam_intensities
from hyperspy_stereo.simulation.contrast.strain_volume import Rays, strain_volume
from hyperspy_stereo.simulation.imaging.incidences import IncidenceLattice, foil_signals
from hyperspy_stereo.simulation.reflections import excited_reflections
from hyperspy_stereo.simulation.specimen import Boundary
from hyperspy_stereo.simulation.specimens.preparation import Inclusion, PreparedFoil, Rim

NICKEL = FoilOrientation("Ni", (0, 3, 5), (2, 0, 0))
BEAM = NICKEL.two_beam(0.0)
SPECIMEN = Specimen((96, 96), 3 * BEAM.xi_g, BEAM, crystal="Ni", orientation=NICKEL.matrix)
ALONG_X = np.array([1.0, 0.0])


def bright_field(foil, slope=(0.0, 0.0), focus=0.0):
    """The image (64, 64) of the direct beam at the Bragg condition, with pixels of 1.5 nm."""
    reflections = excited_reflections(foil.specimen, Microscope()).two_beams()
    incidence = np.array([slope])
    rays = Rays(incidence, -focus * incidence)
    volume = strain_volume(foil, reflections.basis, rays, (64, 64), 1.5, 1.0)
    beams, half = np.array([[0, 1]]), volume.slice_height / 2
    perfect = reflections.slice_matrices(incidence, beams, 2, half)
    empty = reflections.vacuum_matrices(incidence, beams, half)
    return beam_intensities(volume, rays, reflections.components[beams], perfect, empty)[0, 0]


def test_an_unknown_feature_is_refused_by_name():
    with pytest.raises(ValueError, match="got twins"):
        microstructure.with_features(None, PreparedFoil(SPECIMEN), NICKEL, ["loops", "twins"])


def test_a_wedge_has_a_dark_fringe_for_each_extinction_distance():
    rim = Rim(np.array([15.0, 0]), ALONG_X, gradient=1.5)
    profile = bright_field(PreparedFoil(SPECIMEN, rim=rim))[30]
    np.testing.assert_allclose(profile[:10], 1, atol=1e-6)
    thickness = 1.5 * (1.5 * signal.find_peaks(-profile, prominence=0.05)[0] - 15)
    np.testing.assert_allclose(thickness / BEAM.xi_g, [0.5, 1.5, 2.5], atol=0.07)


def test_the_rim_shows_the_parallax_of_its_depth():
    rim = Rim(np.array([0, 30.0]), np.array([0, 1.0]), gradient=1.0, entrance_fraction=0.5)
    foil = PreparedFoil(SPECIMEN, rim=rim)
    # The rim lies in the middle of the foil, which these rays reach 6 nm further along the band.
    inclined = bright_field(foil, (0.0, 0.04), focus=SPECIMEN.thickness / 2 - 150)
    first_rows = [np.argmax(image[:, 5] < 0.9) for image in (bright_field(foil), inclined)]
    assert first_rows[0] - first_rows[1] == 4


def test_a_cavity_makes_the_foil_thinner_by_its_diameter():
    cavity = Inclusion(np.array([48.0, 48, 50]), radius=9.0, emptiness=1.0)
    image = bright_field(PreparedFoil(SPECIMEN, inclusions=(cavity,)))
    thinner = bright_field(PreparedFoil(replace(SPECIMEN, thickness=SPECIMEN.thickness - 18)))
    assert abs(image[32, 32] - image[0, 0]) > 0.1
    assert image[32, 32] == pytest.approx(thinner[0, 0], abs=0.01)


def test_a_precipitate_has_a_line_of_no_contrast_across_g():
    precipitate = Inclusion(np.array([48.0, 48, 50]), radius=6.0, misfit=0.01)
    image = bright_field(PreparedFoil(SPECIMEN, inclusions=(precipitate,)))
    contrast = np.abs(image / image[0, 0] - 1)
    assert contrast[:, 32].max() < 0.01
    assert min(contrast[32, :32].max(), contrast[32, 33:].max()) > 0.1


def test_a_boundary_within_one_crystal_only_ends_its_coherence():
    foil = PreparedFoil(
        SPECIMEN, boundary=Boundary((48, 48, 50), (1, 0, 0.4)), second_grain=SPECIMEN
    )
    reflections = excited_reflections(SPECIMEN, Microscope()).two_beams()
    lattice = IncidenceLattice.over_probe(reflections, 0.02, 2e-4, (0.01, 0.002), 0.02)
    incidence = lattice.directions[lattice.lit]
    detectors = sparse.eye_array(len(lattice.aperture), format="csr")[lattice.lit]
    settings = lattice, Rays(incidence, 0 * incidence), detectors, ((4, 32), 3.0, 3.0)
    whole = foil_signals(PreparedFoil(SPECIMEN), [reflections], *settings)
    parted = foil_signals(foil, [reflections] * 2, *settings)
    is_inner = np.hypot(*incidence.T) < 0.018
    difference = np.abs(parted - whole)[is_inner].max(axis=(0, 1))
    assert difference[[0, 1, -2, -1]].max() < 0.005
    assert difference[12:20].max() > 0.05


@pytest.mark.slow
@pytest.mark.parametrize("feature", ["faults", "loops"])
def test_the_displacement_closes_around_partials_and_their_faults(feature):
    """Behind a faulted loop, or beside the partials, no wave may be left with a step in phase."""
    specimen = replace(SPECIMEN, thickness=400.0)
    rng = np.random.default_rng(3)
    foil = microstructure.with_features(rng, PreparedFoil(specimen), NICKEL, [feature])
    assert foil.specimen.faults
    basis = excited_reflections(specimen, Microscope()).basis
    rays = Rays(np.zeros((1, 2)), np.zeros((1, 2)))

    def steps_in_phase(foil):
        volume = strain_volume(foil, basis, rays, (64, 64), 1.5, 4.0)
        turns = volume.steps[:, :, 0, 0, :64].sum(axis=1)
        return (np.abs((np.diff(turns) + 0.5) % 1 - 0.5) > 0.2).sum()

    unfaulted = replace(foil, specimen=replace(foil.specimen, faults=()))
    assert steps_in_phase(foil) < 0.7 * steps_in_phase(unfaulted)


def test_a_wall_consists_of_like_edge_dislocations():
    specimen = replace(SPECIMEN, size=(300, 300))
    foil = microstructure.with_wall(np.random.default_rng(1), PreparedFoil(specimen), NICKEL)
    lines = foil.specimen.dislocations
    assert len(lines) > 4 and set(foil.specimen.kinds) == {"wall"}
    for line in lines:
        np.testing.assert_array_equal(line.burgers, lines[0].burgers)
        chord = line.points[-1] - line.points[0]
        assert abs(chord @ line.burgers) < 0.5 * np.linalg.norm(chord) * np.linalg.norm(
            line.burgers
        )


def test_bending_moves_the_band_by_the_angle_that_is_asked_for():
    foil = microstructure.with_bending(np.random.default_rng(0), PreparedFoil(SPECIMEN), 30.0)
    y, x = np.mgrid[:97, :97]
    mrad = 1e3 * foil.bending_at(x, y)[0] / np.linalg.norm(BEAM.g)
    assert np.ptp(mrad) == pytest.approx(30, rel=0.02)
