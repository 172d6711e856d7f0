"""Networks with Burgers vectors in the formats of OVITO and ParaDiS."""

from functools import cache

import numpy as np
import pytest

from hyperspy_stereo import DislocationNetwork, load
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.crystal.burgers import slip_systems
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.geometry.polyline import evenly

pytestmark = pytest.mark.filterwarnings("ignore:.*left out", "ignore:Nodes were moved")
FOIL = FoilOrientation("Ni", (2, 5, 7), (1, 1, -1), azimuth=90)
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
        middle = rng.uniform((-450, -450, -40), (450, 450, 40)) @ FOIL.matrix
        arc = evenly(middle + 70 * along * u + 35 * along**2 * v, 1.5)
        lines.append((arc, np.array(system.burgers, float)))
    node = np.array([600.0, 0, 0]) @ FOIL.matrix
    for b in JUNCTION:
        lines.append((node + np.linspace(0, 130, 80)[:, None] * b, b))
    return lines


@cache
def drawn_network():
    lines, vectors = zip(*true_lines(0), strict=True)
    index = np.repeat(np.arange(len(lines)), [len(line) for line in lines])
    network = DislocationNetwork(np.vstack(lines) @ FOIL.matrix.T, index, units="nm")
    network.burgers = np.array(vectors)[index]
    network.crystal_frame = CrystalFrame.of_foil(FOIL)
    return network


@pytest.mark.parametrize("suffix", [".npz", ".vtp", ".csv", ".ca"])
def test_files_keep_points_lines_and_vectors(suffix, tmp_path):
    network = drawn_network()
    again = load(network.save(tmp_path / f"network{suffix}"))
    np.testing.assert_allclose(again.points, network.points, atol=1e-6)
    np.testing.assert_array_equal(again.line_index, network.line_index)
    np.testing.assert_allclose(again.burgers, network.burgers, atol=1e-8)
    np.testing.assert_allclose(again.to_dataframe().u, network.to_dataframe().u, atol=1e-5)


def test_paradis_nodes_are_balanced_or_pinned(tmp_path):
    network = drawn_network().replaced()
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
    network = drawn_network()
    lines = io.import_file(str(network.save(tmp_path / "network.ca"))).compute().dislocations.lines
    assert sum(line.length for line in lines) == pytest.approx(10 * network.total_length)
    uvw = np.nan_to_num(network.burgers[0])
    assert uvw.any()
    np.testing.assert_allclose(lines[0].true_burgers_vector, -uvw, atol=1e-6)
    np.testing.assert_allclose(
        lines[0].spatial_burgers_vector, -10 * uvw @ network.crystal_frame.cell, atol=1e-5
    )
