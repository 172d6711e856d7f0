"""Burgers vectors from several reflections, on exact lines and on a simulated foil."""

from functools import cache

import numpy as np
import pytest
from scipy.spatial.transform import Rotation

from benchmarks.lines.reflection_scenes import simulated
from benchmarks.lines.reflections import count_names
from hyperspy_stereo import DislocationNetwork, ImageQualityWarning, load
from hyperspy_stereo.crystal import FoilOrientation, combine_reflections
from hyperspy_stereo.crystal.burgers import slip_systems
from hyperspy_stereo.crystal.orientation import rotated_foil
from hyperspy_stereo.geometry.polyline import evenly

pytestmark = pytest.mark.filterwarnings(
    "ignore:.*keep no images", "ignore:.*left out", "ignore:Nodes were moved"
)
CONDITIONS = [((2, 5, 7), (1, 1, -1)), ((3, 3, 7), (2, -2, 0)), ((0, 3, 7), (2, 0, 0))]
FOILS = [FoilOrientation("Ni", *each, azimuth=90) for each in CONDITIONS]
JUNCTION = np.array([[0.5, -0.5, 0], [0, 0.5, -0.5], [-0.5, 0, 0.5]])


def true_lines(seed, count=24):
    """Return arcs in glide planes, in the crystal's frame, with their vectors; last a junction."""
    rng, systems, lines = np.random.default_rng(seed), slip_systems("Ni"), []
    along = np.linspace(-1, 1, 50)[:, None]
    for number in range(count):
        system = systems[number % len(systems)]
        first, second = np.linalg.svd([system.plane])[2][1:]
        angle = rng.uniform(0, 2 * np.pi)
        u = np.cos(angle) * first + np.sin(angle) * second
        v = np.cross(system.plane, u) / np.sqrt(3)
        middle = rng.uniform((-450, -450, -40), (450, 450, 40)) @ FOILS[0].matrix
        arc = evenly(middle + 70 * along * u + 35 * along**2 * v, 1.5)
        lines.append((arc, np.array(system.burgers, float)))
    node = np.array([600.0, 0, 0]) @ FOILS[0].matrix
    for b in JUNCTION:
        lines.append((node + np.linspace(0, 130, 80)[:, None] * b, b))
    return lines


def seen(lines, foil, shift=(0, 0, 0)):
    visible = [points @ foil.matrix.T + shift for points, b in lines if abs(b @ foil.g) > 0.1]
    index = np.repeat(np.arange(len(visible)), [len(line) for line in visible])
    points = np.concatenate(visible)
    return DislocationNetwork(points, index, np.full(len(points), 3.0), units="nm", pixel_size=1.5)


@cache
def combined():
    lines = true_lines(0)
    shifts = (0, 0, 0), (60, -35, 20), (-40, 25, -90)
    networks = [seen(lines, foil, shift) for foil, shift in zip(FOILS, shifts, strict=True)]
    errors = Rotation.from_rotvec(np.radians(2) * np.eye(3)).as_matrix()
    nominal = [rotated_foil(foil, error) for foil, error in zip(FOILS, errors, strict=True)]
    return lines, networks, combine_reflections(networks, nominal)


@pytest.mark.slow
def test_vectors_are_named_and_lines_keep_their_numbers():
    lines, networks, result = combined()
    table, network = result.to_dataframe(), result.network
    assert len(table) == len(lines)
    assert (table.probability >= 0.9).mean() >= 0.75
    assert ((table.burgers != "") == (table.probability >= 0.95)).all()
    for row, points in zip(table.itertuples(), network.lines, strict=True):
        distances = [
            np.linalg.norm((p @ FOILS[0].matrix.T).mean(0) - points.mean(0)) for p, _ in lines
        ]
        b = lines[np.argmin(distances)][1]
        assert row.burgers in ("", *(network.crystal_frame.vector_label(s * b) for s in (1, -1)))
        assert bool(row.burgers) != bool(row.next_g)
    np.testing.assert_allclose(network.lines[3], networks[0].lines[3], atol=1.5)
    assert np.median(network.sigma) < 3.0


@pytest.mark.slow
def test_the_tilts_between_the_orientations_are_refined():
    refined = combined()[2].foils
    true = FOILS[0].matrix @ FOILS[1].matrix.T
    error = Rotation.from_matrix(refined[0].matrix @ refined[1].matrix.T @ true.T)
    assert np.degrees(error.magnitude()) < 0.3


def test_vectors_are_conserved_at_the_junction():
    graph = combined()[2].network.graph()
    node = max(graph, key=lambda n: graph.nodes[n]["position"][0] * (graph.degree[n] == 3))
    assert graph.nodes[node]["kind"] == "junction"
    arms = [
        arm["burgers_uvw"] * (1 if arm["start"] == node else -1)
        for *_, arm in graph.edges(node, True)
    ]
    np.testing.assert_allclose(np.sum(arms, axis=0), 0, atol=1e-9)


def test_the_plot_has_the_table_next_to_the_lines():
    texts = {text.get_text() for text in combined()[2].plot().axes[1].texts}
    assert {"(11−1)", "±1/2[110]", "undecided"} <= texts


@pytest.mark.slow
def test_a_third_network_with_too_few_lines_is_left_out():
    _, networks, _ = combined()
    sparse = seen(true_lines(1)[:3], FOILS[2])
    with pytest.warns(UserWarning, match=r"too few lines to register networks\[2\]"):
        assert len(combine_reflections([*networks[:2], sparse], FOILS).foils) == 2


@pytest.mark.slow
def test_few_common_lines_register_where_nothing_was_moved():
    lines = true_lines(0)[:-3]
    common = [line for line in lines if all(abs(line[1] @ foil.g) > 0.1 for foil in FOILS[:2])][:2]
    first, second = (seen(common + true_lines(n, 50)[:-3], FOILS[n - 1]) for n in (1, 2))
    with pytest.warns(UserWarning, match="few lines in common"):
        result = combine_reflections([first, second], FOILS[:2])
    x, y, _ = result.network.provenance["Stereo"]["Reflections"]["shift"][1]
    assert np.hypot(x, y) < 8  # twice the lateral tolerance


def test_a_given_shift_places_a_network_without_common_lines():
    lines = true_lines(0)[:-3]
    own = [line for line in lines if abs(line[1] @ FOILS[0].g) < 0.1]
    networks = [seen(lines, FOILS[0]), seen(own, FOILS[1], (60, -35, 0))]
    joined = combine_reflections(networks, FOILS[:2], shifts=[(0, 0), (60, -35)]).network
    added = joined.points[len(networks[0].points) :] @ FOILS[0].matrix @ FOILS[1].matrix.T
    np.testing.assert_allclose(added[:, :2], seen(own, FOILS[1]).points[:, :2], atol=10)
    with pytest.raises(ValueError, match="for each network"):
        combine_reflections(networks, FOILS[:2], shifts=(60, -35))


def test_the_table_of_evidence_gives_the_probabilities():
    result = combined()[2]
    sources = result.evidence.loc[0].droplevel("segment")
    assert set(sources.index) == {"energy", "visibility", "glide plane", "conservation"}
    product = sources.prod()
    np.testing.assert_allclose(product / product.sum(), result.probabilities.loc[0], atol=1e-6)


@pytest.mark.slow
def test_what_cannot_be_combined_is_refused():
    _, networks, _ = combined()
    with pytest.raises(ValueError, match="another crystal"):
        combine_reflections(networks[:2], [FOILS[0], FoilOrientation("Al", *CONDITIONS[1])])
    with pytest.raises(ValueError, match="same reflection"):
        combine_reflections(networks[:2], [FOILS[0], FoilOrientation("Ni", (0, 1, 1), (-1, -1, 1))])
    with pytest.raises(ValueError, match=r"zone axes .* inconsistent"):
        combine_reflections(networks[:2], [FOILS[0], FoilOrientation("Ni", (1, 1, 0), (2, -2, 0))])
    with pytest.raises(ValueError, match="does not overlap"):
        combine_reflections([networks[0], seen(true_lines(1)[:-3], FOILS[1])], FOILS[:2])
    with pytest.raises(ValueError, match="at least two"):
        combine_reflections(networks[:1], FOILS[:1])
    with pytest.warns(ImageQualityWarning, match="keep no images"):
        combine_reflections(networks[:2], FOILS[:2])


@pytest.mark.slow
def test_invisibility_is_measured_in_the_images_of_a_simulated_foil(tmp_path):
    scene = simulated(5, as_scans=False)
    networks = [load(n.save(tmp_path / f"{k}.npz")) for k, n in enumerate(scene.networks)]
    result = combine_reflections(networks, scene.foils)
    counts = count_names(scene, result)
    assert counts["right"] == counts["named"] >= 3
    contrast = result.to_dataframe().filter(like="contrast").to_numpy()
    assert np.nanmin(contrast) < 0.3 < 0.9 < np.nanmax(contrast)


@pytest.mark.parametrize("suffix", [".npz", ".vtp", ".csv", ".ca"])
def test_files_keep_points_lines_and_vectors(suffix, tmp_path):
    network = combined()[2].network
    again = load(network.save(tmp_path / f"network{suffix}"))
    np.testing.assert_allclose(again.points, network.points, atol=1e-6)
    np.testing.assert_array_equal(again.line_index, network.line_index)
    np.testing.assert_allclose(again.burgers, network.burgers, atol=1e-8)
    np.testing.assert_allclose(again.to_dataframe().u, network.to_dataframe().u, atol=1e-5)


def test_paradis_nodes_are_balanced_or_pinned(tmp_path):
    network = combined()[2].network.replaced()
    network.burgers = np.where(network.line_index[:, None] == 0, np.nan, network.burgers)
    with pytest.warns(UserWarning, match=r"\d+ of 27 lines are left out"):
        text = network.save(tmp_path / "network.data").read_text()
    rows, arms, degrees = iter(text.partition("nodalData =\n")[2].splitlines()), {}, []
    for row in rows:
        node, *_, count, constraint = row.split()
        for _ in range(int(count)):
            neighbour, *b = next(rows).split()
            arms[node, neighbour] = np.array(b, float), np.array(next(rows).split(), float)
        total = sum(b for (one, _), (b, _) in list(arms.items())[-int(count) :])
        assert constraint == ("0" if np.abs(total).max() < 1e-8 else "7")
        degrees.append((count, constraint))
    assert f"nodeCount = {len(degrees)}\n" in text and ("3", "0") in degrees
    for (one, other), (b, normal) in arms.items():
        np.testing.assert_allclose(arms[other, one], [-b, normal], atol=1e-9)
        assert np.linalg.norm(b) == pytest.approx(1)
    foreign = tmp_path / "foreign.data"
    foreign.write_text("".join(row for row in text.splitlines(True) if not row.startswith("#")))
    assert load(foreign).units == "b" and len(load(foreign).points) >= len(degrees)


def test_exports_refuse_what_they_cannot_say(tmp_path):
    in_px = DislocationNetwork([[0, 0, 0], [9, 0, 0]], [0, 0])
    with pytest.raises(ValueError, match="needs lengths"):
        in_px.save(tmp_path / "network.ca")
    in_nm = in_px.rescale(2.0, units="nm")
    with pytest.raises(ValueError, match="needs Burgers vectors"):
        in_nm.save(tmp_path / "network.data")
    path = in_nm.save(tmp_path / "network.ca")
    assert load(path).total_length == pytest.approx(18)
    path.write_text(path.read_text()[:-12])
    with pytest.raises(ValueError, match="not a whole"):
        load(path)


def test_ovito_reads_lengths_and_vectors(tmp_path):
    io = pytest.importorskip("ovito.io")
    network = combined()[2].network
    lines = io.import_file(str(network.save(tmp_path / "network.ca"))).compute().dislocations.lines
    assert sum(line.length for line in lines) == pytest.approx(10 * network.total_length)
    uvw = np.nan_to_num(network.burgers[0])
    assert uvw.any()
    np.testing.assert_allclose(lines[0].true_burgers_vector, -uvw, atol=1e-6)
    np.testing.assert_allclose(
        lines[0].spatial_burgers_vector, -10 * uvw @ network.crystal_frame.cell, atol=1e-5
    )
