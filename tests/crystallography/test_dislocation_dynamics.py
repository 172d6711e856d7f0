"""Networks that go to dislocation dynamics, and those that come from it."""

from pathlib import Path

import numpy as np
import pytest
from scipy.spatial import cKDTree

from hyperspy_stereo import DislocationNetwork, load
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.simulation import cut_foil

EXADIS = Path(__file__).parents[3] / "shared/data/dd_networks/exadis_180chains_16.10e.data"
FOIL = FoilOrientation("Ni", (2, 5, 7), (1, 1, -1), azimuth=90)
# Corners on the crystal's axes, nm: from (111) to (11-1); a prismatic loop; three arms in (111).
CROSS_SLIP = [(0, 0, 0), (60, 60, -120), (120, 0, -120), (180, 60, 0)]
RHOMBUS = np.array([(0, 0, 0), (40, 40, -80), (80, 80, 0), (40, 40, 80), (0, 0, 0)]) - (300, 0, 0)
ARMS = np.array([[0.5, -0.5, 0], [0, 0.5, -0.5], [-0.5, 0, 0.5]])
# One line that closes on itself through the faces x = 0 and x = 1000.
PERIODIC = "minCoordinates = [\n0\n0\n0\n]\nmaxCoordinates = [\n1000\n1000\n1000\n]\n" + (
    "nodeCount = 3\nnodalData =\n"
    + "".join(
        f"0,{node} {100 + 350 * node} 500 500 2 0\n"
        f"0,{(node + 1) % 3} 0.6 0.8 0\n0 0 1\n0,{(node - 1) % 3} -0.6 -0.8 0\n0 0 1\n"
        for node in range(3)
    )
)


def nickel(depth_noise):
    corners = [CROSS_SLIP, RHOMBUS, *([(0, 400, 0), (0, 400, 0) + 200 * b] for b in ARMS)]
    lines = [evenly(line, 1.5) @ FOIL.matrix.T for line in corners]
    index = np.repeat(np.arange(len(lines)), [len(line) for line in lines])
    points = np.concatenate(lines)
    is_end = np.diff(index, prepend=-1) + np.diff(index, append=-1) != 0
    points[~is_end, 2] += np.random.default_rng(0).normal(0, depth_noise, (~is_end).sum())
    sigma = np.full(len(index), depth_noise)
    network = DislocationNetwork(points, index, sigma, units="nm", pixel_size=1.5)
    network.crystal_frame = CrystalFrame.of_foil(FOIL)
    network.burgers = np.array([ARMS[0], ARMS[0], *ARMS])[index]
    return network, np.concatenate(lines)


def arms_of(path):
    """Return the step, vector and normal of every arm of a file."""
    rows, positions, arms = (
        iter(path.read_text().partition("nodalData =\n")[2].splitlines()),
        {},
        [],
    )
    for row in rows:
        node, *position, count, _ = row.split()
        positions[node] = np.array(position, float)
        arms += [(node, *next(rows).split(), *next(rows).split()) for _ in range(int(count))]
    steps = np.array([positions[arm[1]] - positions[arm[0]] for arm in arms])
    values = np.array([arm[2:] for arm in arms], float)
    return steps, values[:, :3], values[:, 3:]


def test_a_line_goes_on_at_the_opposite_face_of_a_periodic_box(tmp_path):
    (tmp_path / "box.data").write_text(PERIODIC)
    network = load(tmp_path / "box.data")
    assert network.total_length == pytest.approx(1000)
    assert (network.points[:, 0].min(), network.points[:, 0].max()) == (0, 1000)

    foil = FoilOrientation("Cu", (0, 0, 1), (2, 0, 0))
    specimen = cut_foil(network, foil, (600, 100), 100, centre=(0, 500, 500))
    assert sum(line.length for line in specimen.dislocations) == pytest.approx(600 + 2 * 60)
    for line in specimen.dislocations:
        step = line.points[-1] - line.points[0]
        assert line.burgers @ step / line.length == pytest.approx(0.6 * 0.2556, abs=1e-4)
    with pytest.raises(ValueError, match="another centre"):
        cut_foil(network, foil, (50, 50), 50, centre=(0, 0, 0))


def test_exported_arms_lie_on_slip_planes_and_load_again(tmp_path):
    network, true = nickel(depth_noise=3.0)
    with pytest.warns(UserWarning, match="moved into slip planes by"):
        path = load(network.save(tmp_path / "a.npz")).save(tmp_path / "network.data")
    steps, vectors, normals = arms_of(path)
    np.testing.assert_allclose(np.abs(normals), 3**-0.5, atol=1e-9)
    np.testing.assert_allclose((normals * steps).sum(axis=1), 0, atol=1e-6)
    np.testing.assert_allclose((normals * vectors).sum(axis=1), 0, atol=1e-9)
    again = load(path)
    assert again.n_lines == 5 and len(again.points) < len(network.points) / 3
    assert cKDTree(true).query(again.points)[0].max() < 6
    assert again.line_table().burgers.tolist() == network.line_table().burgers.tolist()


def test_a_foil_keeps_the_frame_of_a_measured_network():
    network, true = nickel(depth_noise=0.0)
    specimen = cut_foil(network, FOIL, (2000, 2000), 2000, centre=(0, 0, 0))
    np.testing.assert_allclose(specimen.dislocations[0].points[-1] - 1000, network.lines[0][-1])
    np.testing.assert_allclose(specimen.dislocations[0].burgers, FOIL.burgers(ARMS[0]), atol=1e-9)
    with pytest.raises(ValueError, match="no Burgers vectors"):
        cut_foil(DislocationNetwork(true, [0] * len(true), units="nm"), FOIL)


@pytest.mark.slow
@pytest.mark.skipif(not EXADIS.exists(), reason="needs a network of ExaDiS")
def test_a_network_of_exadis_has_its_length():
    assert load(EXADIS).total_length == pytest.approx(15_274_217, rel=1e-6)
