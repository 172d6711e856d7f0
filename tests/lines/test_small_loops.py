"""Small loops are counted apart from the network, and stay in its graph and its exports."""

import numpy as np
import pytest

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystallography.structure.shapes import loop_type

VOLUME_M3 = 200e-9 * 200e-9 * 100e-9
DIAMETERS_NM = [2, 5, 7, 14]
FRAME = CrystalFrame.of_foil(FoilOrientation("Ni", (0, 1, 1), (2, 0, 0)))


def ring(x, y, diameter, second_axis=(0, 1, 0)):
    angles = np.linspace(0, 2 * np.pi, 17) % (2 * np.pi)
    circle = np.outer(np.cos(angles), (1, 0, 0)) + np.outer(np.sin(angles), second_axis)
    return np.add((x, y, 0), diameter / 2 * circle)


@pytest.fixture
def network():
    """Four small loops, of which one is edge-on and one is crossed by a line; and a large loop."""
    lines = [ring(20, 20, 2), ring(50, 20, 5, (0, 0, 1)), ring(80, 50, 7), ring(120, 20, 14)]
    lines += [ring(100, 130, 60), np.linspace((10, 50, 0), (190, 50, 0), 91)]
    index = np.repeat(np.arange(len(lines)), [len(line) for line in lines])
    frame = {"units": "nm", "pixel_size": 2, "image_shape": (100, 100)}
    network = DislocationNetwork(np.vstack(lines), index, np.full(len(index), 3), **frame)
    network.crystal_frame = FRAME
    network.burgers = np.tile([0, 0.5, 0.5], (len(index), 1))
    return network.set_foil_thickness(100, 10)


@pytest.mark.parametrize("units", ["nm", "µm"])
def test_loops_and_other_lines_share_the_density(network, units):
    loops = network.rescale(units=units).small_loops()
    assert loops.lines.tolist() == [0, 1, 2, 3]
    assert loops.number_density == pytest.approx((4 / VOLUME_M3, np.hypot(2, 0.4) / VOLUME_M3))
    assert loops.density_without[0] == pytest.approx((180 + 60 * np.pi) * 1e-9 / VOLUME_M3, 0.01)
    assert network.density == pytest.approx((180 + 88 * np.pi) * 1e-9 / VOLUME_M3, 0.01)


def test_the_limit_can_be_chosen(network):
    assert [len(network.small_loops(limit)) for limit in (1, 6, 70)] == [0, 2, 5]
    assert network.small_loops(1).density_without == (network.density, network.density_error)
    assert repr(DislocationNetwork([], []).small_loops()) == "<SmallLoops, none>"
    with pytest.raises(ValueError, match="above 0, in nm"):
        network.small_loops(-3)


def test_only_loops_of_scans_have_a_measured_error(network):
    assert np.isnan(network.small_loops().diameter_errors).all()
    network.note(Detection={"method": "light field"})
    loops = network.small_loops()
    np.testing.assert_allclose(loops.diameters, DIAMETERS_NM, rtol=0.01)
    assert loops.mean_diameter[1] > np.std(DIAMETERS_NM, ddof=1) / 2
    expected = [*loops.diameter_errors, np.nan, np.nan]
    np.testing.assert_array_equal(network.line_table().diameter_error, expected)


def test_the_graph_has_every_loop_and_all_length(network):
    graph = network.graph(min_probability=0)
    assert [loop["diameter"] for loop in graph.graph["loops"]] == pytest.approx([*DIAMETERS_NM, 60])
    assert graph.size("length") == pytest.approx(network.total_length)


@pytest.mark.parametrize("suffix", [".ca", ".data"])
def test_exports_keep_size_and_type_of_small_loops(network, suffix, tmp_path):
    loops = network.keep(network.line_index < 4)
    again = DislocationNetwork.load(loops.save(tmp_path / f"loops{suffix}"))
    np.testing.assert_allclose(again.small_loops().diameters, DIAMETERS_NM, rtol=0.06)
    types = [loop_type(each.lines[0], each.burgers[0] @ FRAME.cell) for each in (loops, again)]
    assert types[0] == types[1] != ""


@pytest.mark.slow
def test_the_report_has_both_densities_and_a_histogram(network, tmp_path):
    page = network.report(tmp_path / "report.html").read_text("utf-8")
    assert "density without small loops" in page
    assert "(1.0 ± 0.5) × 10²¹ m⁻³" in page
    assert 'alt="Diameters of the small loops (4)' in page
