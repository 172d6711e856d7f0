"""A series calls a node a junction, and names it, only as far as its evidence goes."""

from dataclasses import replace

import networkx as nx
import numpy as np
import pytest

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.engines.joint_fit.result.stored_fit import posed_images_of
from hyperspy_stereo.engines.multiview.result.assembly import Segment
from hyperspy_stereo.engines.multiview.result.of_geometry import assemble_on_images
from tests.crystallography.test_metallurgy import JUNCTIONS
from tests.multiview.drawn_result import UNTILTED, drawn_result

NODE_NM = np.array([190.0, 190.0, 0.0])
NODE_PROBABILITY = 0.92
SURE = 0.99  # of a vector, even though the images do not show these arms as they should
# Mirrored, since no reflection of the zone [011] shows the arm along that axis.
VISIBLE_LOCK = np.multiply(JUNCTIONS["Lomer"], (1, 1, -1))


@pytest.fixture(scope="module")
def template():
    return drawn_result().network


def star(template, arms, of_first=(SURE, 0.0)):
    """Return arms as in `JUNCTIONS`; the first has the given probabilities of b and -b."""
    candidates = template.series.candidates
    segments = []
    for doubled, direction in arms:
        uvw = np.divide(doubled, 2)
        of_signs = (SURE, 0.0) if segments else of_first
        chord = UNTILTED.matrix @ direction
        segment = Segment(
            points=NODE_NM + np.linspace(0, 80 * chord / np.linalg.norm(chord), 25),
            sigma=np.ones(25),
            confidence=0.9,
            probability=(candidates[:, None] == [uvw, -uvw]).all(axis=2) @ of_signs,
            burgers=uvw if of_signs[0] > 0.5 else np.full(3, np.nan),
            g_dot_b=np.full(len(template.series.reflections), np.nan),
            junctions=np.array([NODE_PROBABILITY, 0]),
        )
        segments.append(segment)
    posed = posed_images_of(template.series)
    return assemble_on_images(template, segments, candidates, posed, None)


@pytest.mark.parametrize(
    ("of_first", "kind"),
    [((SURE, 0), "Lomer"), ((0.48, 0.51), "Lomer"), ((0.6, 0), "junction"), ((0.3, 0), "junction")],
)
def test_a_saved_junction_is_named_from_sure_arms_of_either_sign(
    template, tmp_path, of_first, kind
):
    path = star(template, VISIBLE_LOCK, of_first).save(tmp_path / "lock.npz")
    network = DislocationNetwork.load(path)
    (row,) = network.junction_table().itertuples()
    assert row.kind == kind and row.probability == pytest.approx(NODE_PROBABILITY)
    assert not network.series.is_open[0]


@pytest.mark.parametrize(
    ("direction", "kind"), [((1, -1, 0), "glissile"), ((1, -3, 2), "junction")]
)
def test_a_glissile_product_must_run_along_both_planes(template, direction, kind):
    *parents, (vector, _) = JUNCTIONS["glissile"]
    assert list(star(template, [*parents, (vector, direction)]).junction_table().kind) == [kind]


@pytest.mark.parametrize(("onwards", "kind"), [((-1, 0, 0), "crossing"), ((-2, 1, -1), "junction")])
def test_fitted_lines_that_keep_their_vectors_have_reacted_only_if_kinked(template, onwards, kind):
    straight = [((1, 1, 0), (0, 1, -1)), ((-1, -1, 0), (0, -1, 1))]
    network = star(template, [*straight, ((1, 0, 1), (1, 0, 0)), ((-1, 0, -1), onwards)])
    network.note(Series=network.provenance["Stereo"]["Series"] | {"courses": "contrast"})
    graph = network.graph()
    assert [graph.nodes[node]["kind"] for node, degree in graph.degree if degree > 1] == [kind]
    assert list(network.junction_table().kind) == [kind]


def test_a_vector_that_no_image_shows_is_never_given(template):
    table = star(template, JUNCTIONS["Lomer"]).contrast_table()
    assert "011" not in table.burgers[1] + table.vectors[1]


def test_a_cut_is_one_node_of_the_graph(template):
    network = star(template, [((1, 1, 0), (0, 1, -1)), ((1, 0, 1), (0, -1, 1))])
    network.series = replace(network.series, junctions=0 * network.series.junctions)
    graph = network.graph()
    assert [graph.nodes[node]["kind"] for node, degree in graph.degree if degree == 2] == ["cut"]
    assert graph.number_of_nodes() == 3


def test_forks_are_told_from_nodes_that_all_vectors_pass(template):
    straight = [((1, 1, 0), (0, 1, -1)), ((-1, -1, 0), (0, -1, 1))]
    crossing = [*straight, ((1, 0, 1), (1, 0, 0)), ((-1, 0, -1), (-1, 0, 0))]
    for arms, is_fork in ((VISIBLE_LOCK, True), (crossing, False)):
        marks = nx.get_node_attributes(star(template, arms).graph(), "is_fork")
        assert list(marks.values()) == [is_fork]
