"""Nodes, loops, planes and the table of lines."""

import numpy as np
import pytest

from benchmarks.lines.planes import scene
from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.crystallography.structure.planes import Plane, _lines_at
from hyperspy_stereo.geometry.polyline import evenly


def network(*corners, sigma=1.0):
    lines = [evenly(line, 1.0) for line in corners]
    index = np.repeat(np.arange(len(lines)), [len(line) for line in lines])
    return DislocationNetwork(
        np.vstack(lines), index, np.full(len(index), sigma), image_shape=(300, 300)
    )


def kinds(graph):
    return sorted(kind for _, kind in graph.nodes(data="kind"))


ACROSS = [(40, 100, 0), (200, 100, 100)]


def test_an_end_that_stops_short_of_a_line_at_its_depth_is_a_junction():
    graph = network(ACROSS, [(120, 104, 51), (120, 299, 40)]).graph()
    assert kinds(graph) == ["edge", "junction", "surface", "surface"]
    assert sorted(round(length, -1) for *_, length in graph.edges(data="length")) == [90, 90, 200]


@pytest.mark.parametrize(("kink", "n_junctions"), [(0, 0), (40, 1)])
def test_with_uncertain_depths_only_a_bent_line_makes_a_junction(kink, n_junctions):
    through = [(40, 100 - kink, 0), (120, 100, 50), (200, 100 - kink, 100)]
    graph = network(through, [(120, 104, 51), (120, 299, 40)], sigma=5).graph()
    assert kinds(graph).count("junction") == n_junctions


@pytest.mark.parametrize(("depth", "sigma", "n_junctions"), [(50, 1, 1), (80, 1, 0), (50, 15, 0)])
def test_lines_that_cross_meet_only_if_their_depths_tell(depth, sigma, n_junctions):
    graph = network(ACROSS, [(120, 30, depth), (120, 200, depth)], sigma=sigma).graph()
    assert kinds(graph).count("junction") == n_junctions
    assert kinds(graph).count("free") == 2


def test_a_shared_point_is_a_certain_junction_unless_the_tracing_made_it():
    through = [(40, 100, 50), (200, 100, 50)]
    lines = network(through, [(120, 100, 50), (120, 299, 40)], sigma=5)

    def probability():
        return max(p for _, p in lines.graph(None, 0).nodes(data="probability", default=0))

    assert probability() == 1
    lines.note(Detection={"method": "light field"})
    assert 0.2 < probability() < 0.7


def test_a_fork_is_likelier_than_a_line_that_ends_on_a_straight_one():
    def probability(kink):
        through = [(40, 100 - kink, 0), (120, 100, 50), (200, 100 - kink, 100)]
        lines = network(through, [(120, 104, 51), (120, 299, 40)], sigma=5)
        return max(
            p for _, p in lines.graph(min_probability=0).nodes(data="probability", default=0)
        )

    assert 0 < probability(0) < 0.5 < 0.8 < probability(45) < 1
    with pytest.raises(ValueError, match="from 0 to 1"):
        network(ACROSS).graph(min_probability=80)


def test_lines_that_continue_each_other_are_one_segment():
    graph = network([(40, 40, 0), (90, 40, 9)], [(150, 44, 20), (93, 40, 9)]).graph()
    assert [lines for *_, lines in graph.edges(data="lines")] == [(0, 1)]


def test_a_loop_has_diameter_centre_and_plane():
    foil = FoilOrientation("Al", (0, 1, 1), (2, 0, 0))
    axes = np.linalg.svd([foil.plane_normal((1, 1, 1))])[2][1:]
    angle = np.linspace(0, 2 * np.pi, 100)
    ring = (150, 140, 30) + 25 * np.column_stack([np.cos(angle), np.sin(angle)]) @ axes
    (loop,) = network(ring).graph(foil).graph["loops"]
    assert loop["diameter"] == pytest.approx(50, abs=0.5) and loop["plane"] == "(111)"
    np.testing.assert_allclose(loop["centre"], (150, 140, 30), atol=0.5)


def test_the_table_has_a_row_for_each_line():
    lines = network([(10, 10, 0), (40, 10, 40)], [(50, 50, 5), (50, 52, 5)])
    table = lines.line_table(FoilOrientation("Al", (0, 0, 1), (2, 0, 0)))
    np.testing.assert_allclose(table.length, [50, 2])
    assert table.inclination[0] == pytest.approx(53.13, abs=0.01) and table.z_max[0] == 40
    empty = DislocationNetwork(np.zeros((0, 3)), [])
    assert len(empty.line_table()) == len(empty.graph()) == 0


def test_threading_lines_give_the_thickness():
    lines = network(*([(x, 50, 0), (x, 120, 100)] for x in range(40, 260, 40)), sigma=2)
    assert lines.foil_thickness == pytest.approx(100, abs=1)
    assert "ends of threading lines" in repr(lines) and "× 10⁻" in repr(lines)


@pytest.mark.long
def test_a_simulated_boundary_becomes_a_plane_in_the_scene():
    lines, boundary = scene(4)
    (plane,) = lines.planes().itertuples()
    cosine = abs(boundary.normal @ (plane.normal_x, plane.normal_y, plane.normal_z))
    assert np.degrees(np.arccos(cosine)) < plane.normal_error < 5
    assert len(lines.plot(planes=True).scene.meshes) == 1
    with pytest.raises(ValueError, match="does not keep"):
        network(ACROSS).planes()


def test_lines_in_a_plane_and_at_it_are_told_apart():
    lines = network([(100, 20, 0), (100, 90, 50)], [(101, 150, 9), (190, 150, 9)], ACROSS)
    assert _lines_at(lines, Plane(np.array([100.0, 0, 0]), np.eye(3)[0], 1.0)) == ([0], [1])
