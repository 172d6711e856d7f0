"""Drawn textbook cases of planes, junctions and slip systems."""

import re

import numpy as np
import pytest

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.plotting.metallurgy.projection import choose_view
from hyperspy_stereo.runtime.doubts import collect_doubts
from tests.crystal.cif_files import FILES, write_cif

ORIGIN = (0, 0, 0)
# The doubled vector and the direction of each arm, away from the node.
JUNCTIONS = {
    "coplanar": [((1, -1, 0), (1, 1, -2)), ((0, 1, -1), (-2, 1, 1)), ((-1, 0, 1), (1, -2, 1))],
    "Lomer": [((1, 0, -1), (-1, 2, -1)), ((0, 1, 1), (-2, 1, -1)), ((-1, -1, 0), (1, -1, 0))],
    "glissile": [((0, 1, -1), (-2, 1, 1)), ((1, -1, 0), (-1, 3, 2)), ((-1, 0, 1), (1, -1, 0))],
    "Hirth": [((1, 0, -1), (-1, 2, -1)), ((1, 0, 1), (-1, 2, 1)), ((-2, 0, 0), (1, -1, 0))],
    "<100>": [((1, 1, 1), (-1, -1, -1)), ((1, -1, -1), (-1, 1, 1)), ((-2, 0, 0), (1, 0, 0))],
}


def drawn(lines, crystal="Ni", zone_axis=(0, 1, 1), g=(2, 0, 0), sigma=1.0):
    """Return straight lines, each given by its doubled vector and its ends in 100 cells."""
    frame = CrystalFrame.of_foil(FoilOrientation(crystal, zone_axis, g, azimuth=20))
    points = np.vstack([np.linspace(start, end, 40) for _, start, end in lines]) @ frame.cell
    line_index = np.repeat(np.arange(len(lines)), 40)
    field = {"units": "nm", "pixel_size": 2.0, "image_shape": (400, 400)}
    network = DislocationNetwork(100 * points + 400, line_index, 0 * line_index + sigma, **field)
    network.burgers = np.array([line[0] for line in lines])[line_index] / 2
    network.crystal_frame = frame
    return network.set_foil_thickness(300)


@pytest.mark.parametrize("name", JUNCTIONS)
def test_a_textbook_junction_gets_its_name_for_any_sense(name):
    arms = [(vector, ORIGIN, end) for vector, end in JUNCTIONS[name]]
    vector, start, end = arms[0]
    for lines in (arms, [*arms[1:], (np.negative(vector), end, start)]):
        (row,) = drawn(lines, "Fe" if name == "<100>" else "Ni").junction_table().itertuples()
        assert (row.kind, row.balanced) == (name, True)


def test_unsure_planes_give_no_name_and_no_verdict():
    network = drawn([(vector, ORIGIN, end) for vector, end in JUNCTIONS["glissile"]], sigma=200)
    assert list(network.junction_table().kind) == ["junction"]
    assert "out of plane" not in set(network.dislocation_table().glide)


def test_a_crossing_is_no_reaction_and_cuts_no_dislocation():
    halves = np.array(JUNCTIONS["Lomer"][:2])
    network = drawn([(vector, ORIGIN, end) for vector, end in [*halves, *-halves]])
    (row,) = network.junction_table().itertuples()
    assert row.kind == "crossing" and "→" not in row.reaction
    table = network.dislocation_table()
    assert list(table.lines) == [(2, 0), (3, 1)] and list(table.plane) == ["(111)", "(11-1)"]
    assert list(table.burgers) == ["1/2[10-1]", "1/2[011]"]


def test_an_arm_keeps_its_vector_if_it_runs_on_into_another_line():
    arms = [(vector, ORIGIN, end) for vector, end in JUNCTIONS["coplanar"]]
    beyond = [((1, 1, 0), (1, 1, -2), (2, 2, -3)), ((1, 1, 0), (2, 2, -3), (3, 3, -4))]
    network = drawn([*arms, *beyond])
    assert network.junction_table().balanced.all() and len(network.dislocation_table()) == 4


@pytest.mark.parametrize(
    ("direction", "expected"),
    [
        ((1, 1, -2), ["(111)", "in plane", 0, 1]),
        ((2, 2, 0), ["(001)", "out of plane", 0, 1]),
        ((3, 1, 1.4), ["", "out of plane", 0, 1]),
        ((2, -2, 0), ["", "unknown", 1, 0]),
    ],
)
def test_a_straight_line_has_the_plane_of_itself_and_its_vector(direction, expected):
    table = drawn([((1, -1, 0), ORIGIN, direction)]).dislocation_table()
    assert list(table.loc[0, ["plane", "glide", "screw", "edge"]]) == expected


@pytest.mark.parametrize("is_typed", [False, True])
def test_a_load_warns_of_indices_that_the_package_has_chosen(is_typed):
    network = drawn([((1, 0, -1), ORIGIN, (1, -2, 1))])
    record = {"g": ["", "(200)"], "zone_axis": ["", "[011]"], "kind": "images"}
    network.note(Series=record | {"indexed_by": "patterns", "are_indices_typed": is_typed})
    with collect_doubts() as doubts:
        network.slip_table()
        assert not doubts
        network.slip_table(load=(0, 0, 1))
    assert ["image 2 has g = (200)" in each.text for each in doubts] == [True] * (not is_typed)


def test_areas_are_pooled_in_the_indices_of_their_grain():
    first = drawn([((1, 0, -1), ORIGIN, (1, -2, 1))])
    renamed = drawn([((-1, 1, 0), ORIGIN, (2, 2, -4))], zone_axis=(1, 0, 1), g=(0, 2, 0))
    other_grain = drawn([((1, 0, -1), ORIGIN, (1, -2, 1))], zone_axis=(0, 0, 1))
    table = first.slip_table(other_grain, renamed.rescale(units="µm"), load=[(0, 0, 1), (1, 1, 1)])
    assert list(table.areas) == [(0, 2), (1,)] and set(table.burgers) == {"1/2[10-1]"}
    assert table.density[0] == pytest.approx(1.5 * first.density)
    assert table.density_error[0] == pytest.approx(np.hypot(1, 2) / 2 * first.density)
    np.testing.assert_allclose(table.schmid, [6**-0.5, 0], atol=1e-5)
    with pytest.raises(ValueError, match="its own indices"):
        first.slip_table(other_grain, load=(0, 0, 1))
    with pytest.raises(TypeError, match="load="):
        first.slip_table((0, 0, 1))
    with pytest.raises(ValueError, match="load needs indices"):
        first.slip_table(load=(0, 0, 0))


def test_a_plane_that_is_edge_on_has_level_lines_and_no_view_is_mirrored():
    network = drawn([(vector, ORIGIN, end) for vector, end in JUNCTIONS["coplanar"]])
    ax = network.plot_along(edge_on=(1, 1, 1))
    assert np.ptp(np.array(ax.collections[0].get_segments())[..., 1]) < 1e-6
    assert np.linalg.det(choose_view(network.crystal_frame, (1, 2, 3), None)[0]) == pytest.approx(1)
    with pytest.raises(ValueError, match="does not lie in"):
        network.plot_along((1, 1, 0), (1, 1, 1))


@pytest.mark.parametrize("method", ["plot_character", "plot_stereogram", "plot_along"])
def test_nothing_is_cut_off_at_the_width_of_a_column(method):
    arms = [*JUNCTIONS["coplanar"], *JUNCTIONS["Hirth"], *JUNCTIONS["Lomer"]]
    figure = getattr(drawn([(vector, ORIGIN, end) for vector, end in arms]), method)().figure
    figure.canvas.draw()
    low, high = figure.get_tightbbox().get_points()
    assert low.min() >= 0 and (high <= figure.get_size_inches()).all()


@pytest.mark.parametrize("name", ["Lomer", "glissile", "Hirth"])
@pytest.mark.parametrize("shortest", range(3))
def test_the_product_does_not_depend_on_the_lengths_of_the_arms(name, shortest):
    arms = [
        (vector, ORIGIN, np.multiply(end, 1 if number == shortest else 3))
        for number, (vector, end) in enumerate(JUNCTIONS[name])
    ]
    (row,) = drawn(arms).junction_table().itertuples()
    assert (row.kind, row.lines[-1]) == (name, 2)


def test_each_vector_has_its_own_glide_planes_also_after_saving(tmp_path):
    alloy = write_cif(tmp_path, *FILES["Cu3Au"])
    on_101 = [((1, 0, -1), ORIGIN, (0, 3, 0)), ((0, 2, 0), (3, 0, 0), (5, 0, -2))]
    network = DislocationNetwork.load(drawn(on_101, alloy).save(tmp_path / "lines.npz"))
    assert list(network.dislocation_table().glide) == ["out of plane", "in plane"]
    lock = drawn([(vector, ORIGIN, end) for vector, end in JUNCTIONS["Lomer"]], alloy)
    assert list(lock.junction_table().kind) == ["Lomer"]


def test_no_table_pairs_a_vector_with_a_plane_that_does_not_contain_it():
    network = drawn([((1, 1, 0), ORIGIN, (4, -4, 0))])
    bulge = np.outer(np.sin(np.linspace(0, np.pi, 40)), (100, 100, -200))
    network.points += bulge @ network.crystal_frame.cell
    assert list(network.line_table().plane) == list(network.dislocation_table().plane) == [""]
    network.burgers *= (1, -1, 0)
    assert list(network.line_table().plane) == list(network.dislocation_table().plane) == ["(111)"]


def test_four_indices_must_add_up():
    network = drawn([((2, 0, 0), ORIGIN, (1, 3, 0))], "Mg", (0, 0, 1), (1, 1, 0))
    with pytest.raises(ValueError, match="add up to zero"):
        network.plot_along((1, 0, 1, 1))
    assert network.slip_table(load=(0.67, -0.33, -0.33, 1)).schmid[0] > 0.4


def test_the_scatter_of_unlike_areas_exceeds_the_error_of_counting():
    lines = [((1, 0, -1), (n / 2, 0, 0), (n / 2 + 1, -2, 1)) for n in range(9)]
    sparse = drawn(lines[:1])
    error = sparse.slip_table(drawn(lines)).density_error[0]
    assert error == pytest.approx(4 * sparse.density)


def test_a_file_of_ovito_has_the_planes_of_its_structure_or_warns(tmp_path):
    path = drawn([((2, 0, 0), ORIGIN, (0, 2, 2))], "W").save(tmp_path / "dxa.ca")
    text = re.sub("METADATA.*\n", "", path.read_text())
    path.write_text(text.replace("NAME W", "NAME bcc"))
    assert list(DislocationNetwork.load(path).dislocation_table().glide) == ["in plane"]
    path.write_text(text.replace("NAME W", "NAME hcp"))
    with pytest.warns(UserWarning, match="glide planes of this crystal are not known"):
        DislocationNetwork.load(path).dislocation_table()
