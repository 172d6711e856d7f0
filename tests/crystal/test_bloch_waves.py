"""Reflectors, their mean intensities, and the names of a measured orientation."""

import numpy as np
import pytest
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal import FoilOrientation, crystal
from hyperspy_stereo.crystal.bloch_waves import mean_intensities
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.naming import foil_of_matrix, named_setting
from hyperspy_stereo.crystal.reflectors import reflectors_of
from hyperspy_stereo.crystal.symmetry import nearest_setting, proper_rotations
from hyperspy_stereo.crystal.text import crystal_of_text, crystal_text

FOIL = FoilOrientation("Ni", (0, 7, 4), (2, 0, 0))


@pytest.mark.parametrize(("name", "count"), [("Ni", 24), ("TiAl", 8), ("Ti", 12)])
def test_each_lattice_has_its_rotations(name, count):
    rotations = proper_rotations(crystal(name))
    assert len(rotations) == count
    np.testing.assert_allclose(rotations @ rotations.transpose(0, 2, 1) - np.eye(3), 0, atol=1e-9)


def test_reflectors_have_the_extinction_distances_of_two_beams():
    reflectors = reflectors_of(FOIL.crystal, 200.0)
    coupling = reflectors.elastic[(reflectors.hkl == FOIL.g).all(axis=1)]
    assert 1 / coupling == pytest.approx(FOIL.two_beam(s=0, voltage=200).xi_g, rel=0.01)
    assert not (reflectors.hkl == (1, 1, 0)).all(axis=1).any()


def test_at_the_bragg_angle_two_beams_share_the_electrons():
    reflectors = reflectors_of(FOIL.crystal, 200.0)
    bragg_angle = reflectors.wavelength * np.linalg.norm(FOIL.g_vector()) / 2
    beams = mean_intensities(reflectors, FOIL.matrix, np.array([[-bragg_angle, 0.0]]))
    direct, *diffracted = beams.intensities[0, 0]
    assert max(diffracted) == pytest.approx(direct, rel=0.1)
    deflection = beams.deflections[0, 1 + np.argmax(diffracted)]
    np.testing.assert_allclose(deflection, (2 * bragg_angle, 0), atol=1e-6)


@pytest.mark.parametrize(
    "foil",
    [
        FoilOrientation("Ni", (1, 3, -4), (1, 1, 1), 200, (0.4, -0.3)),
        FoilOrientation("Ti", (3, 1, 0), (0, 0, 2), 17),
    ],
)
def test_every_equivalent_is_named_by_the_indices_of_the_hints(foil):
    material, zone_axis = foil.crystal, tuple(map(float, foil.zone_axis))
    for rotation in proper_rotations(material):
        g = np.rint(material.direct @ (foil.g @ material.reciprocal @ rotation))
        setting = named_setting(material, foil.matrix @ rotation, g, foil.g, zone_axis)
        named = foil_of_matrix(material, *setting, "scan")
        assert named.g == foil.g and named.zone_axis == foil.zone_axis
        np.testing.assert_allclose(named.matrix, foil.matrix, atol=1e-9)


def test_a_twin_is_no_equivalent():
    twin = FOIL.matrix @ Rotation.from_rotvec(np.pi * np.ones(3) / 3**0.5).as_matrix()
    assert nearest_setting(FOIL.crystal, twin, FOIL.matrix)[1] == pytest.approx(60)


@pytest.mark.parametrize("name", ["Ni", "GaN", "austenitic steel"])
def test_a_crystal_survives_as_text(name):
    assert crystal_of_text(crystal_text(crystal(name))) == crystal(name)


@pytest.mark.parametrize(
    ("uvw", "label"),
    [
        ((0.5, -0.5, 0), "1/2[1-10]"),
        ((0.57735, -0.57735, 0.57735), "0.577[1-11]"),
        ((0.408248, 0.408248, -0.816497), "0.408[11-2]"),
    ],
)
def test_a_vector_in_units_of_its_length_has_small_indices(uvw, label):
    assert CrystalFrame.of_foil(FOIL).vector_label(np.array(uvw)) == label
