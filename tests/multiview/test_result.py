"""A network of images is whole without a model of their contrast."""

import json
import re

import matplotlib.pyplot as plt
import numpy as np
import pytest

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.engines.joint_fit.result.stored_fit import posed_images_of
from hyperspy_stereo.engines.multiview.cameras import project
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.lines.series.poses import moved_points
from hyperspy_stereo.lines.series.record import choose_recordings
from hyperspy_stereo.series.by_hand.difference import difference_image
from tests.multiview.drawn_result import (
    REFLECTIONS,
    THICKNESS_PX,
    UNTILTED,
    WORKING_NM,
    drawn_result,
    scattered_ends,
)
from tests.series.fitted_images import fitted_images


@pytest.fixture(scope="module")
def drawn():
    yield drawn_result()
    plt.close("all")


def report_text(network, folder):
    html = network.report(folder / "report.html").read_text(encoding="utf-8")
    return re.sub(r'src="[^"]*"', "", html).partition("All settings")[0]


def middle_of(network, line):
    return network.lines[line][len(network.lines[line]) // 2]


def test_a_choice_of_recordings_has_every_reflection_and_both_ends():
    reflections = np.array([(2, 0, 0)] * 7 + [(1, 1, 1)] + [(2, 0, 0)] * 52)
    assert choose_recordings(reflections, 4) == [0, 7, 33, 59]
    assert choose_recordings(reflections[:3], 9) == [0, 1, 2]


def test_lines_count_from_the_first_pixel_of_the_first_image(drawn):
    network, _, geometry = drawn
    for line, true in zip(network.lines, geometry.lines, strict=True):
        ends = WORKING_NM * true[[0, -1]]
        np.testing.assert_allclose(line[[0, -1], :2], project(geometry.cameras_nm[0], ends))
        chord = geometry.rotations[0] @ (ends[1] - ends[0])
        assert line[-1, 2] - line[0, 2] == pytest.approx(chord[2])
    cell = UNTILTED.crystal.direct @ (geometry.rotations[0] @ UNTILTED.matrix).T
    np.testing.assert_allclose(network.crystal_frame.cell, cell, atol=0.003)


def test_stored_images_are_binned_and_keep_their_polarity(drawn):
    series = drawn.network.series
    assert (series.steps == WORKING_NM).all() and series.visibility.min() > 0.5
    for number, sign in enumerate([-1, 1, -1, 1]):
        contrast = sign * (series.images[number] - np.median(series.images[number]))
        assert nearest_values(contrast, series.positions[:, number]).mean() > 0.4


def test_vectors_are_signed_open_or_absent(drawn):
    table = drawn.network.contrast_table()
    assert [label[:1] for label in table.burgers] == ["1", "±", "", "1"]
    assert table["g·b (?) image 4"].isna().all()
    assert table["(?) image 4"].isin(["strong", "visible"]).all()
    assert not drawn.network.with_min_probability(0.95).contrast_table().burgers.any()


def test_a_line_that_shows_in_spite_of_its_vector_is_visible_and_doubted(drawn):
    row = drawn.network.contrast_table().iloc[0]
    hiding = [g for g in ("(200)", "(11-1)", "(1-11)") if row[f"g·b {g}"] == 0]
    assert hiding and (row[hiding] == "visible?").all() and "visibility" in row.doubt


def test_only_the_end_within_the_inclined_foil_is_free(drawn):
    kinds = [kind for _, kind in drawn.network.graph().nodes("kind")]
    assert kinds == ["surface"] * 7 + ["free"]
    assert drawn.network.open_places().lines.tolist() == [(3,)]
    assert drawn.network.junction_table().empty


def test_the_density_is_that_under_the_region():
    ends = [[(55, 55, -20), (70, 70, 20)]]
    network = drawn_result(ends=ends, region=np.s_[80:180, 80:200]).network
    thickness = WORKING_NM * THICKNESS_PX / np.cos(0.3)
    assert network.foil_thickness == pytest.approx(thickness)
    assert network.density == pytest.approx(1e18 * network.total_length / (150 * 180 * thickness))


@pytest.mark.parametrize("suffix", [".npz", ".vtp"])
def test_every_format_keeps_the_result(drawn, tmp_path, suffix):
    loaded = DislocationNetwork.load(drawn.network.save(tmp_path / f"lines{suffix}"))
    assert repr(loaded) == repr(drawn.network)
    assert loaded.contrast_table().burgers.equals(drawn.network.contrast_table().burgers)
    if suffix != ".npz":
        with pytest.raises(ValueError, match="npz"):
            loaded.inspect(drawn.signals)


def test_posed_images_outlast_a_file_a_filter_and_another_unit(drawn, tmp_path):
    part = drawn.network.keep(drawn.network.line_index == 1).rescale(units="µm")
    path = part.save(tmp_path / "lines.npz")
    with np.load(path) as arrays:
        assert json.loads(str(arrays["metadata"]))["version"] == 20
    loaded = DislocationNetwork.load(path)
    posed = posed_images_of(loaded.series)
    np.testing.assert_allclose(posed.points_of(loaded)[0], WORKING_NM * drawn.geometry.lines[1][0])
    assert tuple(image.foil and image.foil.g for image in posed.images) == REFLECTIONS
    assert posed.images[1].mode == "WB-TEM"


@pytest.mark.slow
def test_a_fit_of_the_contrast_gives_posed_images_too():
    network, _ = fitted_images(binning=2, corner=(5, 3))
    posed = posed_images_of(network.series)
    positions = moved_points(posed.images[4].to_pixels, posed.points_of(network))
    np.testing.assert_allclose(positions[:, :2], network.series.positions[:, 4], atol=1e-4)
    assert posed.measure_thickness() == pytest.approx(network.foil_thickness)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*A .ca or .vtp file keeps")
@pytest.mark.parametrize("suffix", [".ca", ".data"])
def test_simulation_programs_get_the_lines(drawn, tmp_path, suffix):
    assert DislocationNetwork.load(drawn.network.save(tmp_path / f"lines{suffix}")).n_lines >= 2


@pytest.mark.slow
def test_the_report_claims_no_fit_of_the_contrast(drawn, tmp_path):
    text = report_text(drawn.network, tmp_path)
    for words in ("2 bright-field TEM and 2 weak-beam", "blurred.dm4", "No contrast was simulated"):
        assert words in text
    assert not re.search(r"scan|STEM|explained|dynamical|mrad|\bnan\b|\(000\)", text)


@pytest.mark.slow
def test_the_first_image_may_lack_its_g():
    network, signals, _ = drawn_result(REFLECTIONS[::-1])
    foil = network.in_crystal().foil
    cell = foil.crystal.direct @ foil.matrix.T
    np.testing.assert_allclose(cell, network.crystal_frame.cell, atol=1e-6)
    network.plot_overlay().figure.canvas.draw()
    network.plot(backend="matplotlib", images=signals)


@pytest.mark.slow
def test_all_images_may_lack_their_g(tmp_path):
    network, signals, _ = drawn_result((None,) * 2)
    assert "No Burgers vectors were assigned" in report_text(network, tmp_path)
    for suffix in (".npz", ".vtp"):
        loaded = DislocationNetwork.load(network.save(tmp_path / f"lines{suffix}"))
        assert loaded.with_min_probability(0).graph().number_of_edges() == 4
    editor = network.inspect(signals)
    assert editor.widget is not None and editor.refine().lines.n_lines == 4
    for call in (network.slip_table, lambda: editor.set_vector((0, 0), (1, 1, 0))):
        with pytest.raises(ValueError, match="known g"):
            call()


@pytest.mark.slow
def test_many_images_and_lines_leave_room_in_the_figures():
    network, signals, _ = drawn_result(REFLECTIONS[:1] * 20, scattered_ends(100, 128))
    assert len(network.plot_scans().axes) == 9
    assert len(network.plot_scans(indices=[3, 19]).axes) == 2
    with pytest.raises(ValueError, match="from 0 to 19"):
        network.plot_scans(indices=[20])
    ax = network.plot_overlay()
    ax.figure.canvas.draw()
    assert 5 < sum(text.get_visible() for text in ax.texts) < 50
    editor = network.inspect(signals)
    assert editor.widget is not None
    assert editor.show_scan(19)._panel.series_bar.scans.label.startswith("20: (200)")


@pytest.mark.slow
def test_a_deleted_line_shows_in_the_difference_and_is_drawn_at_its_depth(drawn):
    network = drawn.network
    positions = network.series.positions[network.line_index == 0, 1]
    editor = network.inspect(drawn.signals).delete(middle_of(network, 0))
    assert np.abs(difference_image(network, 1) - 0.5).max() < 0.05
    assert nearest_values(difference_image(editor.lines, 1), positions).mean() < 0.15
    editor.draw(*network.lines[0][[0, -1], :2])
    np.testing.assert_allclose(middle_of(editor.lines, 3), middle_of(network, 0), atol=6)
    with pytest.warns(UserWarning, match="hardly show a line"):
        false = editor.draw((200, 40), (300, 50)).lines
    positions = false.series.positions[false.line_index == 4, 0]
    assert nearest_values(difference_image(false, 0), positions).mean() > 0.85


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::hyperspy_stereo.runtime.warning_classes.ImageQualityWarning")
def test_refining_restores_a_depth_and_keeps_what_was_decided_by_hand(drawn, tmp_path):
    network = drawn.network
    point = middle_of(network, 1)
    editor = network.inspect(drawn.signals, tmp_path / "edits.json")
    editor.drag(point, np.add(point, (0, 0, 14))).set_vector(middle_of(network, 2), (0, 1, 1))
    refined = editor.join(network.lines[3][-1], middle_of(network, 0)).refine().lines
    assert np.linalg.norm(refined.lines[1] - point, axis=1).min() < 3
    assert refined.contrast_table().loc[2, ["burgers", "chosen_by"]].tolist() == [
        "1/2[011]",
        "hand",
    ]
    assert refined.n_lines == 5 and len(refined.junction_table()) == 1

    editor.delete(point)
    reopened = network.inspect(drawn.signals, tmp_path / "edits.json")
    np.testing.assert_array_equal(reopened.lines.points, editor.lines.points)
    assert reopened.refine().lines.n_lines == 4


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::hyperspy_stereo.runtime.warning_classes.ImageQualityWarning")
def test_a_doubtful_junction_is_unresolved(drawn):
    editor = drawn.network.inspect(drawn.signals)
    sure = editor.join(drawn.network.lines[3][-1], middle_of(drawn.network, 0)).lines
    assert "junction" in dict(sure.graph().nodes("kind")).values()

    sure.series.junctions[sure.series.junctions > 0] = 0.6
    assert "junction" not in dict(sure.graph().nodes("kind")).values()
    assert sure.junction_table()["kind"].tolist() == ["unresolved"]
    assert "unresolved nodes: 1" in " ".join(repr(sure).split())
