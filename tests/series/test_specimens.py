"""Whole jobs on specimens that have loops, faults or a seam beside their lines."""

import copy
import warnings
from dataclasses import replace

import numpy as np
import pytest

from benchmarks.fields.ground import Plan, load_field
from benchmarks.fields.scores import score_field
from benchmarks.scans.image_ground import save_area
from benchmarks.specimens.ground import IRON, STEEL, simulate_specimen
from benchmarks.specimens.scores import Comparison
from hyperspy_stereo import load, reconstruct_series
from hyperspy_stereo.lines.series.findings import Finding, Kind, line_roles, list_set_aside
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.series.by_hand.restoring import set_aside
from hyperspy_stereo.series.micrographs import fitting
from hyperspy_stereo.series.micrographs.found_length import note_found_length
from tests.series.drawn_figure import G, draw_seamed_panels

pytestmark = pytest.mark.slow


def reconstruct_specimen(folder, metal, mode, features):
    material, route, _ = metal
    plan = Plan(mode, 2.4, 200, material, route, (110, 130), False)
    save_area(folder / "area.json", *simulate_specimen(124_900, plan, features))
    images, given, truths = load_field(folder / "area.json")
    with warnings.catch_warnings(), pytest.MonkeyPatch.context() as patch:
        warnings.simplefilter("ignore")
        patch.setattr(fitting, "_is_small", lambda *_: True)  # so that its contents decide
        network = reconstruct_series(images, **given)
    return network, images, Comparison(network, truths, score_field(network, truths)["offset"])


@pytest.fixture(scope="module")
def irradiated(tmp_path_factory):
    return reconstruct_specimen(tmp_path_factory.mktemp("loops"), IRON, "BF-STEM", ("loops",))


@pytest.fixture(scope="module")
def faulted(tmp_path_factory):
    return reconstruct_specimen(tmp_path_factory.mktemp("faults"), STEEL, "BF-TEM", ("faults",))


def test_loops_are_closed_and_counted_by_class(irradiated):
    network, _, comparison = irradiated
    counts, _ = comparison.count_loops()
    assert counts["large found"] + counts["small found"] > (counts["large"] + counts["small"]) / 3
    assert counts["false"] < counts["reported"] / 3

    loops = network.small_loops()
    assert loops.classes["loops"].sum() == len(loops) == len(loops.table)
    assert loops.classes["number_density"].sum() == pytest.approx(loops.number_density[0])
    assert sum(bars.datavalues.sum() for bars in network.plot_loops().containers) == len(loops)


def test_a_small_area_with_loops_keeps_its_geometry_by_default(irradiated):
    assert SeriesMetadata(irradiated[0]).why_unrefined == "the area has small loops"


def test_a_fault_is_a_region_and_its_partials_have_no_vector(faulted):
    network, _, _ = faulted
    assert "(111)" in set(network.fault_table()["plane"])  # the true one; its depth is rough
    assert set(network.fault_table().query("kind == 'fault'")["status"]) == {"candidate"}
    assert "stacking fault" not in str(network)  # until the user confirms one
    is_partial = (network.contrast_table()["kind"] == "partial").to_numpy()
    assert is_partial.any()
    assert np.isnan(network.burgers[is_partial[network.line_index]]).all()


@pytest.mark.parametrize("suffix", [".npz", ".vtp"])
@pytest.mark.parametrize("specimen", ["irradiated", "faulted"])
def test_loops_and_faults_are_saved(specimen, suffix, request, tmp_path):
    network, _, _ = request.getfixturevalue(specimen)
    network.save(tmp_path / f"network{suffix}")
    opened = load(tmp_path / f"network{suffix}")
    np.testing.assert_array_equal(line_roles(opened), line_roles(network))
    np.testing.assert_allclose(
        opened.small_loops().diameters, network.small_loops().diameters, 1e-3
    )
    np.testing.assert_allclose(opened.fault_table()["area"], network.fault_table()["area"], 1e-3)
    assert len(list_set_aside(opened)) == len(list_set_aside(network))


def test_a_line_is_brought_back_and_set_aside_again_by_undo(faulted):
    network, images, _ = faulted
    network = set_aside(network, np.arange(network.n_lines) == 0)
    inspector = network.inspect(images)
    _, trace = inspector._restorable[0]
    inspector.restore(trace.points[len(trace.points) // 2, :2])
    assert inspector.lines.n_lines == network.n_lines + 1
    assert len(list_set_aside(inspector.lines)) == len(list_set_aside(network)) - 1
    assert len(list_set_aside(inspector.undo().lines)) == len(list_set_aside(network))
    with pytest.raises(ValueError, match="excluded line"):
        inspector.restore((-500, -500))


@pytest.mark.long
def test_the_report_names_what_was_set_aside(faulted, tmp_path):
    network = copy.deepcopy(faulted[0])
    fringe = Finding(network.points_in_scan[network.line_index == 0], Kind.FAULT_FRINGE, 1.0)
    network.series = replace(network.series, _findings=(*network.series._findings, fringe))
    network.report(tmp_path / "report.html")
    assert "bands of fringes" in (tmp_path / "report.html").read_text("utf-8")


@pytest.mark.long
def test_a_seam_of_the_camera_is_set_aside_unless_it_is_wanted():
    panels = draw_seamed_panels()

    with pytest.warns(ImageQualityWarning, match="seams of the camera"):
        sorted_out = reconstruct_series(panels, "Fe", g=G, mode="BF-TEM")
    kept = reconstruct_series(panels, "Fe", g=G, mode="BF-TEM", keep_look_alikes=True)
    assert sorted_out.total_length < kept.total_length - 20
    assert not list_set_aside(kept)


def test_the_interval_allows_for_missed_loops_and_is_withheld_if_much_is_missing(irradiated):
    network = copy.deepcopy(irradiated[0])
    estimate, low, high = network.density_of_all_lines
    assert 1.3 * network.density < estimate and low < estimate < high

    SeriesMetadata(network).note(coverage=0.4)
    note_found_length(network, includes_depthless=False)
    assert np.isnan(network.density_of_all_lines).all()
    assert "withheld, as the network has only 40%" in " ".join(repr(network).split())
