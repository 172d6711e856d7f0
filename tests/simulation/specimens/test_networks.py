"""Networks with junctions, in foils as they are prepared."""

from dataclasses import replace

import numpy as np
import pytest
from scipy.spatial import cKDTree

from hyperspy_stereo.simulation import Dislocation
from hyperspy_stereo.simulation.specimens.deformed import deformed_foil, usual_orientation
from hyperspy_stereo.simulation.specimens.preparation import Rim

SIDE, THICKNESS, DENSITY = 260.0, 150.0, 2e-4


def foil_of(crystal, seed, tilt=0.0, density=DENSITY):
    rng = np.random.default_rng(seed)
    orientation = usual_orientation(rng, crystal, 10.0, 30.0)
    return deformed_foil(rng, orientation, (SIDE, SIDE), THICKNESS, 200.0, 0.0, density, tilt)


def test_an_empty_foil_has_no_lines_and_its_tilt():
    foil = foil_of("Ni", 0, tilt=25.0, density=0.0)
    assert foil.specimen.dislocations == ()
    assert np.degrees(np.arctan(np.hypot(*foil.slope))) == pytest.approx(25.0)
    assert abs(foil.specimen.beam.g[2]) < 1e-9  # tilted about g, which stays in the image


@pytest.mark.parametrize("crystal", ["Ni", "Fe", "Ti"])
def test_burgers_vectors_add_up_at_every_node_in_the_foil(crystal):
    n_nodes = 0
    for seed in range(3):
        foil = foil_of(crystal, seed, tilt=10.0 * seed)
        lines = foil.specimen.dislocations
        ends = np.array([line.points[end] for line in lines for end in (0, -1)])
        outflow = np.array([sign * line.burgers for line in lines for sign in (1, -1)])
        in_field = (np.abs(ends[:, :2] - SIDE / 2) < SIDE / 2).all(axis=1)
        for node in cKDTree(ends).query_ball_point(ends[foil.contains(ends) & in_field], 1e-6):
            np.testing.assert_allclose(outflow[node].sum(axis=0), 0, atol=1e-9)
            n_nodes += len(node) > 2
    assert n_nodes > 10


def test_the_density_is_about_the_wanted_one_and_some_lines_are_invisible():
    lengths = np.zeros(2)
    for seed in range(6):
        foil = foil_of("Ni", seed)
        for line in foil.specimen.dislocations:
            is_visible = abs(line.burgers @ foil.specimen.beam.g) > 0.1
            for points in foil.inner_parts(line, 2.0):
                in_field = (np.abs(points[:, :2] - SIDE / 2) < SIDE / 2).all(axis=1)
                lengths[int(is_visible)] += 2.0 * in_field.sum()
    assert lengths.sum() / 6 / (SIDE**2 * THICKNESS) == pytest.approx(DENSITY, rel=0.3)
    assert 0.15 < lengths[0] / lengths.sum() < 0.6


def test_a_line_goes_on_beyond_a_free_face_as_its_mirror_image():
    foil = foil_of("Ni", 0, density=0.0)
    line = Dislocation([[80, 100, -20], [160, 100, 60], [200, 100, 65]], [0.2, 0, 0], extend=False)
    (straight,), (mirrored,) = foil.cut(line), foil.cut(line, is_mirrored=True)
    assert straight.points[0, 0] < 0 < 200 < mirrored.points[0, 0]
    assert max(straight.points[0, 2], mirrored.points[0, 2]) < -100
    np.testing.assert_allclose(mirrored.points[-1], line.points[-1])


def test_no_mirror_image_runs_into_a_wedge():
    rim = Rim(np.zeros(2), np.array([1.0, 0.0]), gradient=0.5, entrance_fraction=1.0)
    foil = replace(foil_of("Ni", 0, density=0.0), rim=rim)
    line = Dislocation([[20, 100, 95], [250, 100, 140]], [0.2, 0, 0], extend=False)
    (mirrored,) = foil.cut(line, is_mirrored=True)
    far_end, at_face = mirrored.points[:2]
    assert not foil.contains(np.linspace(at_face, far_end, 500)).any()


def test_partials_share_the_burgers_vector_of_their_line():
    foil = replace(foil_of("Ni", 1), split_width=6.0)
    partials, faults = foil.sources_of_strain()
    lines = foil.specimen.dislocations
    assert len(faults) == len(lines) > 0
    for line, first, second in zip(lines, partials[::2], partials[1::2], strict=True):
        np.testing.assert_allclose(first.burgers + second.burgers, line.burgers, atol=1e-12)
