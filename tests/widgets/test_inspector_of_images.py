"""The inspector of a series of images, which were binned and cropped for their fit."""

import json
import warnings
from dataclasses import replace
from functools import cache

import hyperspy.api as hs
import matplotlib.pyplot as plt
import numpy as np
import pytest
from scipy.spatial import cKDTree

from hyperspy_stereo import DislocationNetwork, ImageQualityWarning
from hyperspy_stereo.engines.light_field.by_hand.corrections import traces_of
from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.verdicts import (
    Verdict,
    fits_no_candidate,
    overruled,
    verdicts_by_hand,
)
from hyperspy_stereo.series.reading.pixels import fingerprint_of
from hyperspy_stereo.signals.scan import Diffraction4DStereo
from tests.series.fitted_images import fitted_images
from tests.series.modelled_images import with_open_sign
from tests.series.modelled_series import SIDE, STEP

pytestmark = pytest.mark.filterwarnings("ignore::hyperspy_stereo.ImageQualityWarning")

BINNING, CORNER = 3, (12, 8)


@cache
def series():
    return fitted_images(BINNING, CORNER)


@pytest.fixture
def network():
    return series()[0].replaced()


@pytest.fixture
def images():
    return series()[1]


@pytest.fixture
def editor(network, images):
    return network.inspect(images, show_progressbar=False)


def in_view(editor, line):
    """Return the points of a line that are well within the shown image."""
    points = evenly(traces_of(editor._seen)[line].points, STEP)
    pixels = points[:, :2] / STEP - editor._evidence.corner
    return points[((pixels > 2) & (pixels < SIDE - 3)).all(axis=1)]


def middle_of(editor, line):
    points = in_view(editor, line)
    return points[len(points) // 2]


def distances(points, line):
    return cKDTree(evenly(line, 0.5)).query(points)[0]


def test_positions_in_the_first_image_are_those_of_the_network(editor, network):
    np.testing.assert_allclose(editor._seen.points, network.points, atol=1e-6)
    assert editor.delete(network.lines[0][5, :2]).lines.n_lines == 2


@pytest.mark.slow
@pytest.mark.parametrize(("binning", "corner"), [(1, (0, 0)), (BINNING, CORNER)])
def test_each_image_has_the_lines_at_their_pixels_and_depths(binning, corner):
    network, images = fitted_images(binning, corner)
    editor = network.inspect(images[::-1])
    for index in range(6):
        evidence = editor.show_scan(index)._evidence
        pixels = editor._seen.points_in_scan[:, :2] - evidence.corner
        np.testing.assert_allclose(pixels, network.series.positions[:, index], atol=1e-3)
        line = int(np.abs(network.burgers @ network.series.reflections[index]).argmax())
        points = in_view(editor, network.line_index[line])[4:]
        profiles = evidence.cores.section(points[:, :2]).profiles
        errors = evidence.cores.depths[profiles.argmax(axis=1)] - points[:, 2]
        assert np.median(np.abs(errors)) < 1.5 * STEP


@pytest.mark.slow
@pytest.mark.parametrize("index", [0, 3])
def test_a_deleted_line_is_drawn_again_and_refined_to_its_vector(editor, network, index):
    points = in_view(editor.show_scan(index), 0)
    editor.delete(middle_of(editor, 0)).draw(points[0, :2], points[-1, :2])
    assert np.median(distances(editor.lines.lines[-1], network.lines[0])) < 2 * STEP
    assert editor.lines.contrast_table().burgers[2] == ""

    refined = editor.refine().lines
    assert np.median(distances(refined.lines[-1], network.lines[0])) < STEP / 2
    assert refined.contrast_table().burgers[2] == network.contrast_table().burgers[0] != ""
    assert refined.series.prediction is network.series.prediction
    assert refined.foil_thickness == network.foil_thickness
    assert SeriesMetadata(refined).thickness_error_nm == 4.0


def test_a_line_is_cut_joined_dragged_and_extended(editor, network):
    points = in_view(editor, 0)
    at = points[len(points) // 2]
    assert editor.cut(at).lines.n_lines == 4
    assert editor.join(at, at).lines.n_lines == 3
    assert distances(editor.lines.lines[0], network.lines[0]).max() < STEP

    editor.drag(at, at + np.array([0, 0, 15]))
    assert distances(editor.lines.lines[0], network.lines[0]).max() > 10
    editor.undo().undo().delete(points[-1])
    stump = editor.lines.lines[0]
    editor.extend(stump[-1], points[-1, :2])
    assert editor.lines.lines[0][-1] == pytest.approx(points[-1], abs=2 * STEP)


def test_drawing_warns_where_the_images_show_no_line(editor):
    x, y = STEP * np.array(CORNER)
    with pytest.warns(ImageQualityWarning, match="The images hardly show a line"):
        editor.draw((x + 5, y + 115), (x + 30, y + 115))
    with pytest.raises(ValueError, match=r"outside the fitted image, where x runs from 43\.17"):
        editor.draw((10, y + 50), (x + 30, y + 50))


@pytest.mark.slow
def test_the_file_and_the_code_repeat_the_corrections(network, images, tmp_path):
    path = tmp_path / "edits.json"
    editor = network.inspect(images, path, show_progressbar=False)
    editor.cut(middle_of(editor, 0)).show_scan(4)
    editor.set_vector(middle_of(editor, 1), "1/2[-101]").delete(middle_of(editor, 2))
    assert editor.lines.metadata.Stereo.edits[-1].endswith("on image 5")
    script = {"network": network, "images": images}
    exec(editor.code, script)
    np.testing.assert_allclose(script["editor"].lines.points, editor.lines.points, atol=1e-3)
    np.testing.assert_array_equal(script["editor"].lines.burgers, editor.lines.burgers)
    editor.refine()

    network.save(tmp_path / "network.npz")
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        warnings.simplefilter("ignore", ImageQualityWarning)
        reopened = DislocationNetwork.load(tmp_path / "network.npz").inspect(images, path, False)
    np.testing.assert_allclose(reopened.lines.points, editor.lines.points, atol=0.5)
    np.testing.assert_array_equal(reopened.lines.burgers, editor.lines.burgers)
    assert reopened.code == editor.code
    assert reopened.undo().undo().lines.n_lines == 4


def test_a_file_of_another_series_or_region_is_refused(network, images, tmp_path):
    path = tmp_path / "edits.json"
    network.inspect(images, path).delete(network.lines[0][5])
    other, its_images = fitted_images()
    with pytest.raises(ValueError, match="made on another series"):
        other.inspect(its_images, path)
    moved, _ = fitted_images(BINNING, (10, 10))
    record = SeriesMetadata(moved).to_dict() | {
        "fingerprints": SeriesMetadata(network).fingerprints
    }
    moved.note(Series=record)
    with pytest.raises(ValueError, match="a fit of other parts of the images"):
        moved.inspect(images, path)


def test_missing_and_wrong_images_are_named(network, images):
    with pytest.raises(ValueError, match=r"as area1_6.dm4 under g = \(2-20\). Give all 6 images"):
        network.inspect(images[:5])
    flipped = hs.signals.Signal2D(images[1].data[::-1])
    with pytest.raises(ValueError, match=r"had as area1_2.dm4 under g = \(200\)\."):
        network.inspect([images[0], flipped, *images[2:]])
    with pytest.raises(TypeError, match="list of the 6 loaded images"):
        network.inspect(images[0])
    with pytest.raises(TypeError, match=r"images\[0\] is a ndarray"):
        network.inspect([image.data for image in images])


def test_a_scan_that_was_summed_to_an_image_is_recognised(network, images):
    disc = np.hypot(*(np.indices((24, 24)) - 11.5)) < 7
    scan = Diffraction4DStereo(np.multiply.outer(images[2].data, disc).astype(np.float32))
    fingerprints = list(SeriesMetadata(network).fingerprints)
    fingerprints[2] = fingerprint_of(scan, 1.2)
    SeriesMetadata(network).note(fingerprints=fingerprints)
    assert network.inspect([*images[:2], scan, *images[3:]]).show_scan(2).lines.n_lines == 3
    with pytest.raises(ValueError, match=r"network\.inspect\(images\)"):
        scan.inspect(network)


def test_lines_without_their_fit_are_refused(network, images):
    network.series = replace(network.series, _fit_arrays={})
    with pytest.raises(ValueError, match=r'Load them from "\.npz"'):
        network.inspect(images)


def test_lines_in_another_unit_are_corrected_in_it(network, images):
    editor = network.rescale(units="µm").inspect(images).show_scan(3)
    pixels = editor._seen.points[:, :2] / (STEP / 1000)
    np.testing.assert_allclose(pixels, network.series.positions[:, 3], atol=1e-3)


@pytest.mark.slow
def test_the_panel_speaks_of_images_and_of_open_signs(network, images):
    editor = with_open_sign(network, 1).inspect(images).select(1)
    assert editor.widget is not None
    panel = editor._panel
    assert panel.controls.depth not in panel.controls.rows and len(panel.controls.rows) == 1
    assert panel.series_bar.scans.label == "Image 1: (200)"
    assert "b = ±1/2[110]" in panel.series_bar.facts.value
    crops = panel.series_bar.crops.pictures
    assert "g·b = ±1" in crops[3].value and "g·b = 0" in crops[4].value
    assert panel.table.rows.label.endswith("±1/2[110]")
    assert panel.image.ax.get_xlim()[0] == pytest.approx(CORNER[0] + 1 / 3 - 0.5)

    panel.tool.value = "delete"
    panel._clicked_image(tuple(middle_of(editor, 1)[:2] / STEP))
    assert panel.status.value == "2 lines. Deleted line 1."
    assert editor.lines.contrast_table().line.tolist() == [0, 2]
    panel.controls.has_lines.value = False
    panel.image.zoom(1.4)
    panel.series_bar.scans.value = 5
    assert panel.image.magnification == pytest.approx(1.4) and not panel.image._lines.get_visible()
    assert editor.lines.n_lines == 2 and editor._scan_index == 5
    assert editor._picture().startswith(b"\x89PNG")


def test_lines_of_matched_pairs_are_corrected_but_not_refined(network, images):
    SeriesMetadata(network).note(courses="parallax")
    editor = network.inspect(images)
    tool_bar = editor.widget.children[1].children[0]
    refine = next(each for each in tool_bar.children if each.description == "Refine")
    assert refine.disabled and "matched pairs" in refine.tooltip
    with pytest.raises(ValueError, match="matched pairs"):
        editor.delete(middle_of(editor, 0)).refine()
    assert editor.lines.n_lines == 2


@pytest.mark.slow
def test_the_difference_shows_a_line_once_it_is_deleted(editor):
    x, y = np.rint(in_view(editor, 0)[:, :2] / STEP - editor._evidence.corner).astype(int).T
    assert editor.widget is not None
    editor._panel.series_bar.difference.value = True
    shown = editor._panel.image.ax.images[0]
    before = shown.get_array()[y, x].mean()
    editor.delete(middle_of(editor, 0))
    assert shown.get_array()[y, x].mean() < 0.25 and before == pytest.approx(0.5, abs=0.1)
    editor._try(editor.refine)
    assert editor._status.value.index("has fallen from") < editor._status.value.index("Refined")


def test_a_click_in_a_second_image_gives_the_depth(editor, network):
    middle = len(network.lines[0]) // 3
    point, seen = network.lines[0][middle], network.series.positions[middle, 4]
    assert editor.drag(point, np.add(point, (0, 0, 25))).widget is not None
    editor._panel.tool.value = "depth"
    editor._panel._clicked_image(point[:2] / STEP)
    editor._panel.series_bar.scans.value = 4
    guide = editor._panel.image.guide.get_xydata()
    assert distances(seen, guide) < 0.5
    editor._panel._clicked_image(seen)
    assert editor._status.value == "3 lines. Moved line 0."
    np.testing.assert_allclose(editor.lines.lines[0][middle], point, atol=0.1)
    with pytest.raises(ValueError, match="another image"):
        editor.triangulate(STEP * seen, 4, STEP * seen)
    along = guide[1] - guide[0]
    for wrong in (guide[1] + along, seen + along[::-1] * (1, -1)):
        with pytest.warns(ImageQualityWarning, match="not the same point"):
            editor.show_scan(0).triangulate(point, 4, STEP * wrong).undo()


def test_the_longest_doubt_comes_first(network, images):
    factors = np.array([0.55, 0.85, 1.0])[network.line_index, None]
    network.confidence = np.where(network.line_index == 2, 0.4, 0.9)
    is_best = network.series.probability == network.series.probability.max(axis=1, keepdims=True)
    network.series = replace(network.series, probability=factors * is_best)
    editor = network.inspect(images)
    assert editor.widget is not None
    assert editor._panel.series_bar.next_doubt.description == "Flagged lines (2)"
    reasons = {2: "the line has a confidence", 0: "the vector is only 55% probable"}
    for line in sorted(reasons, key=lambda line: -network.line_lengths[line]):
        editor._panel.series_bar.next_doubt.click()
        assert editor.selected == line and reasons[line] in editor._status.value


@pytest.mark.parametrize(
    ("room", "side"), [([834, 690], 352), ([1500, 2000], 1018), ([2400, 900], 560)]
)
def test_the_image_fills_the_room_of_the_window(editor, room, side):
    assert editor.widget is not None
    editor._panel.room.size = room
    for index in (0, 1):
        editor.show_scan(index)
        assert editor._panel.image.figure.bbox.size.max() == pytest.approx(side, abs=1)


@pytest.mark.slow
def test_three_clicks_on_a_crop_restore_its_verdict(editor, network):
    assert editor.select(1).widget is not None
    for outcome in ("as invisible in image 2", "as overlapped in image 2", "Restored"):
        editor._panel.series_bar.crops.buttons[1].click()
        assert outcome in editor._status.value
    assert not overruled(editor.lines).any()
    np.testing.assert_array_equal(editor.lines.burgers, network.burgers)


@pytest.mark.slow
def test_a_verdict_by_hand_outlasts_a_fit_the_file_and_the_code(network, images, tmp_path):
    path = tmp_path / "edits.json"
    editor = network.inspect(images, path, show_progressbar=False)
    at = middle_of(editor, 1)
    editor.overrule(at, 0, "invisible").overrule(at, 2, "residual").overrule(at, 4, "strong")
    script = {"network": network, "images": images}
    exec(editor.code, script)
    editor.refine()
    reopened = network.inspect(images, path)
    for lines in (script["editor"].lines, editor.lines, reopened.lines, reopened.undo().lines):
        assert np.argwhere(overruled(lines)).tolist() == [[1, 0], [1, 2], [1, 4]]
        assert lines.contrast_table().burgers[1].endswith(("1/2[011]", "1/2[0-1-1]"))
    assert reopened.undo().undo().undo().lines is network


def test_both_parts_of_a_cut_line_keep_its_verdicts_and_their_vector(editor):
    at = middle_of(editor, 1)
    editor.overrule(at, 0, "invisible").overrule(at, 2, "residual").overrule(at, 4, "strong")
    before = verdicts_by_hand(editor.lines)
    np.testing.assert_array_equal(verdicts_by_hand(editor.cut(at).lines), before[[0, 1, 2, 1]])
    assert editor.lines.contrast_table().burgers[[1, 3]].tolist() == 2 * ["±1/2[011]"]
    editor.delete(middle_of(editor, 1))
    np.testing.assert_array_equal(verdicts_by_hand(editor.lines), before)


def test_a_vector_by_hand_is_not_lost_in_silence(editor):
    for line in (1, 2):
        editor.set_vector(middle_of(editor, line), "1/2[-101]")
    with pytest.warns(ImageQualityWarning) as caught:
        editor.delete(middle_of(editor, 2)).cut(middle_of(editor, 0)).cut(middle_of(editor, 1))
    (message,) = [str(each.message) for each in caught if "loses" in str(each.message)]
    assert message.startswith("Line 1 loses the Burgers vector that you have set")


def test_a_joined_line_keeps_the_verdicts_that_agree_also_in_its_file(network, images, tmp_path):
    editor = network.inspect(images, tmp_path / "edits.json")
    at = middle_of(editor, 0)
    editor.overrule(at, 0, "visible").overrule(at, 1, "overlapped").cut(at)
    on_shorter = middle_of(editor, 3)
    editor.overrule(on_shorter, 0, "invisible").overrule(on_shorter, 1, "strong")
    with pytest.warns(
        ImageQualityWarning, match="Line 0 loses the visibility that you set in image 1: one of"
    ):
        editor.join(at, at)
    reopened = network.inspect(images, tmp_path / "edits.json")
    for lines in (editor.lines, reopened.lines):
        assert np.argwhere(overruled(lines)).tolist() == [[0, 1]]
        assert verdicts_by_hand(lines)[0, 1] == Verdict.STRONG
    assert overruled(reopened.undo().lines).sum() == 4


def test_a_dragged_line_loses_only_the_verdicts_of_images_in_which_it_moves(editor):
    at = middle_of(editor, 0)
    editor.overrule(at, 0, "overlapped").overrule(at, 4, "overlapped")
    editor.drag(at, np.add(at, (0, 0, 5)))
    assert overruled(editor.lines).sum() == 2
    assert not fits_no_candidate(editor.lines).any()
    with pytest.warns(ImageQualityWarning, match="you set in image 5: the line is now at another"):
        editor.undo().drag(at, np.add(at, (0, 0, 100)))
    assert np.argwhere(overruled(editor.lines)).tolist() == [[0, 0]]


def test_an_unknown_verdict_or_image_is_refused(editor):
    with pytest.raises(ValueError, match=r"one of 'strong', .*None; 'gone' was given"):
        editor.overrule(middle_of(editor, 1), 0, "gone")
    with pytest.raises(ValueError, match="has 6 images"):
        editor.overrule(middle_of(editor, 1), 6, "visible")


def test_a_file_of_format_6_is_repeated(network, images, tmp_path):
    path = tmp_path / "edits.json"
    editor = network.inspect(images, path)
    editor.set_vector(middle_of(editor, 1), "1/2[-101]").delete(middle_of(editor, 2))
    content = json.loads(path.read_text()) | {"version": 6}
    for edit in content["edits"]:
        del edit["judged_scan"], edit["verdict"]
    path.write_text(json.dumps(content))
    reopened = network.inspect(images, path)
    np.testing.assert_array_equal(reopened.lines.burgers, editor.lines.burgers)
    assert reopened.undo().undo().lines is network


@pytest.mark.slow
def test_a_reopened_file_does_not_fit_again(network, images, tmp_path, monkeypatch):
    editor = network.inspect(images, tmp_path / "edits.json").refine()
    editor.delete(middle_of(editor, 0)).refine()
    monkeypatch.delattr("hyperspy_stereo.widgets.inspector.series_inspector.refit_network")
    again = network.inspect(images, tmp_path / "edits.json")
    np.testing.assert_array_equal(again.lines.points, editor.lines.points)
    assert again.history == editor.history and again.lines.series.matches[0].simulated.size
    assert again.undo().undo().undo().lines is network


def _cut(editor):
    return editor.cut(middle_of(editor, 0))


EDITS = {
    "cut": lambda editor: _cut(editor).lines,
    "join": lambda editor: _cut(editor).join(*2 * [editor._edits[0].positions[0]]).lines,
    "extend": lambda editor: _cut(editor).extend(editor._edits[0].positions[0], (70, 130)).lines,
    "draw": lambda editor: editor.draw((60, 120), (80, 135)).lines,
    "delete": lambda editor: editor.delete(middle_of(editor, 1)).lines,
    "drag": lambda editor: editor.drag(middle_of(editor, 0), middle_of(editor, 0) + 9).lines,
    "set_vector": lambda editor: editor.set_vector(middle_of(editor, 0), (1, -1, 0)).lines,
    "refine": lambda editor: _cut(editor).refine().lines,
    "very short": lambda editor: editor.lines.keep(np.arange(len(editor.lines.points)) % 9 < 2),
    "no lines": lambda editor: editor.lines.keep(editor.lines.line_index < 0),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", EDITS)
def test_every_table_and_figure_follows_an_edit(editor, name):
    lines = EDITS[name](editor)
    assert len(lines.line_table()) == len(lines.contrast_table()) == lines.n_lines
    assert lines.dislocation_table().length.sum() == pytest.approx(lines.total_length)
    for table in (lines.slip_table(load=(0, 0, 1)), lines.junction_table(), lines.open_places()):
        assert "nowrap" in table._repr_html_()
    drawn = [lines.plot_overlay(colour=colour) for colour in ("burgers", "character")]
    drawn += [lines.plot_character(), lines.plot_stereogram(), lines.plot_along(edge_on=(1, 1, 1))]
    drawn += [lines.plot("character", "matplotlib"), lines.topology_score().plot()]
    for each in (*drawn, lines.plot_scans(), lines.plot_agreement()):
        each.figure.canvas.draw()
        plt.close(each.figure)
