"""The editor of one image: marks spread, polygons choose the area, and nothing is lost."""

import json
from contextlib import suppress

import hyperspy.api as hs
import numpy as np
import pytest
from pandas.testing import assert_frame_equal

from hyperspy_stereo import AlignmentWarning, DislocationMap, Micrograph
from hyperspy_stereo.datasets import write_example
from hyperspy_stereo.datasets.boundary_image import paint_boundary_image
from hyperspy_stereo.lines.detection.causes import Cause
from hyperspy_stereo.lines.detection.finding import Decisions, ImageLines
from hyperspy_stereo.signals.steps.detecting import as_map
from hyperspy_stereo.training.detector.adapting import _scene
from hyperspy_stereo.training.recipe.scene import IGNORE, LINE
from tests.widgets.marked_image import (
    ON_FALSE,
    ON_NOTHING,
    ON_TRUE,
    PIXEL_NM,
    SIDE,
    distances,
    draw_image,
    draw_map,
)

LEFT_HALF = [(-0.5, -0.5), (119.5, -0.5), (119.5, 239.5), (-0.5, 239.5)]


@pytest.fixture(scope="module")
def maps():
    return draw_map()


@pytest.fixture
def editor(maps):
    return maps.edit(thickness=100)


def test_without_a_correction_the_result_is_that_of_measure(maps, editor):
    assert editor.lines.density == maps.measure(100).density
    assert not editor.lines.is_checked
    assert "checked by eye, with 0 corrections" in repr(editor.confirm().lines)


def test_a_mark_spreads_to_lines_that_look_alike_and_can_be_undone(editor):
    density = editor.lines.density
    assert len(editor.reject(ON_FALSE).lines.lines) == 3
    assert editor.lines.removed_causes.count("like a marked line") == 4
    assert editor.undo().lines.density == density
    assert len(editor.redo().lines.lines) == 3


def test_a_line_that_the_detector_has_removed_can_be_confirmed_as_false():
    true, false = distances()
    causes = np.where(false < 1.6, Cause.BOUNDARY, 0).astype(np.uint8)
    maps = as_map(draw_image()._as_views(), (true < 1.6) * 0.9, None, {"method": "masks"}, causes)
    lines = maps.edit().reject(ON_FALSE).lines
    assert len(lines.lines) == 3
    assert "marked as false" in lines.removed_causes


def test_delete_takes_one_line_alone(editor):
    assert len(editor.delete(ON_FALSE).lines.lines) == 7
    assert len(editor.accept(ON_FALSE).lines.lines) == 8


def test_accept_brings_back_what_a_rule_has_removed():
    true, false = distances()
    causes = np.where(false < 1.6, Cause.TRACE, 0).astype(np.uint8)
    views = draw_image()._as_views()
    editor = as_map(views, (true < 1.6) * 0.9, None, {"method": "masks"}, causes).edit()
    assert editor.lines.removed_causes == ["slip trace or fault"] * 5
    assert len(editor.accept(ON_FALSE).lines.lines) == 8


def test_removed_pieces_keep_their_cause_and_their_neighbours_stay():
    line, causes = np.zeros((64, 128), np.float32), np.zeros((64, 128), np.uint8)
    line[30:33, 4:64] = 0.9
    causes[30:33, 64:124] = Cause.FRINGE
    pieces = ImageLines(line, 0 * line, causes, Decisions(1.0), 0.3).pieces
    assert pieces.removed_fraction == pytest.approx(0.5, abs=0.03)
    assert set(pieces.causes) == {Cause.NONE, Cause.FRINGE}


def test_unsure_lines_are_shown_and_saved_until_a_mark_settles_them(tmp_path):
    true, false = distances()
    causes = np.where(false < 1.6, Cause.UNSURE, 0).astype(np.uint8)
    maps = as_map(draw_image()._as_views(), (true < 1.6) * 0.9, None, {"method": "masks"}, causes)
    editor = maps.edit()
    lines = editor.lines
    assert lines.unsure_length == pytest.approx(lines.removed_length)
    assert "unsure" in [text.get_text() for text in lines.plot().get_legend().get_texts()]
    assert lines.load(lines.save(tmp_path / "a.npz")).unsure_length == lines.unsure_length > 0
    assert editor.accept(ON_FALSE).lines.unsure_length == 0


def test_a_counted_line_is_unsure_where_it_may_be_clutter():
    line = np.zeros((64, 128), np.float32)
    line[30:33, 4:124] = 0.55
    clutter = np.where(np.arange(128) < 64, 0.45, 0.02) * (line > 0)
    pieces = ImageLines(line, clutter, np.zeros(line.shape, np.uint8), Decisions(1.0), 0.3).pieces
    assert [path[:, 0].mean() < 64 for path in pieces.paths] == pieces.is_unsure.tolist()


def test_polygons_take_lines_and_area_alike(maps, editor):
    whole = (SIDE * PIXEL_NM) ** 2
    assert (len(editor.keep(*LEFT_HALF).lines.lines), editor.lines.area) == (3, whole / 2)
    length = editor.lines.total_length
    editor.exclude([(-1, -1), (300, -1), (300, 119.5), (-1, 119.5)])
    assert editor.lines.area == whole / 4
    assert editor.lines.total_length == pytest.approx(length / 2, rel=0.02)
    assert editor.maps.measure(100).density == pytest.approx(editor.lines.density, rel=0.02)


def test_a_polyline_and_an_ellipse_add_their_length_once(editor):
    length = editor.lines.total_length
    editor.draw((120, 10), (120, 50), (150, 10)).loop((150, 225), (190, 225), (170, 215))
    assert editor.lines.total_length - length == pytest.approx(PIXEL_NM * (90 + 96.9), rel=0.01)
    with pytest.raises(ValueError, match="would count twice"):
        editor.loop((190, 225), (150, 225), (170, 235))
    editor.delete((120, 30)).delete((170, 215)).draw((141, 81), (224, 81))  # on a detected line
    assert editor.lines.total_length == pytest.approx(length, rel=0.01)


def test_a_drawn_line_counts_once_and_only_in_the_valid_area(editor):
    length = editor.lines.total_length
    editor.delete(ON_FALSE).draw((141, 81), (224, 81)).accept(ON_FALSE)
    assert editor.lines.total_length == pytest.approx(length, rel=0.01)
    editor.exclude((110, -1), (130, -1), (130, 30), (110, 30)).draw((120, 10), (120, 50))
    assert editor.lines.total_length - length == pytest.approx(PIXEL_NM * 20, abs=0.01 * length)
    assert editor.reject((120, 40)).lines.total_length == pytest.approx(length, rel=0.01)


def test_a_double_click_makes_one_correction(editor):
    assert editor.widget is not None
    editor._tool.value = "delete"
    editor._click_once(ON_FALSE)
    editor._click_once(ON_FALSE)
    assert len(editor.history) == 1 and "Delete" in editor._status.value


def test_undo_and_escape_act_on_an_open_polygon_first(editor):
    assert editor.delete(ON_TRUE).widget is not None
    editor._tool.value = "keep"
    for position in [(20, 20), (100, 20), (100, 100)]:
        editor._click(position)
    editor._press_key("z")
    assert (len(editor._clicks), len(editor.history)) == (2, 1)
    editor._press_key("escape")
    assert (len(editor._clicks), len(editor.history)) == (0, 1)
    editor._press_key("z")
    assert editor.history == []


def test_a_key_hides_the_lines(editor):
    assert editor.widget is not None
    editor._press_key("h")
    assert not any(line.get_visible() for line in editor._canvas.ax.lines)


def test_a_thickness_in_place_of_the_file_is_refused(maps):
    with pytest.raises(TypeError, match="thickness=150"):
        maps.edit(150)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(5))
def test_random_corrections_replay_twice_and_are_undone(maps, tmp_path, seed):
    rng = np.random.default_rng(seed)
    editor = maps.edit(tmp_path / "edits.json", thickness=100)
    start = editor.lines.table()
    on_lines = np.vstack(editor.lines.picture.to_pixels(editor.lines.lines))
    n_positions = {"reject": 1, "accept": 1, "delete": 1, "exclude": 3, "draw": 2, "loop": 3}
    for tool in rng.choice([*n_positions, "undo", "redo"], 20):
        positions = rng.choice(on_lines, n_positions.get(tool, 0)).round(1)
        with suppress(ValueError):  # as for a click on a line that is gone
            getattr(editor, tool)(*positions)
    assert len(editor.history) > 2
    corrected = editor.lines.table()
    for _ in range(2):
        reopened = maps.edit(tmp_path / "edits.json", thickness=100)
        exec("\n".join(editor.history), {"editor": reopened})
        assert_frame_equal(reopened.lines.table(), corrected)
        names = {"maps": maps}
        exec(editor.code, names)
        assert_frame_equal(names["editor"].lines.table(), corrected)
    while reopened.history:
        reopened.undo()
    assert_frame_equal(reopened.lines.table(), start)


@pytest.mark.parametrize(
    ("tool", "positions", "message"),
    [
        ("reject", [ON_NOTHING], r"no counted line within 6 px of \(125, 20\)"),
        ("accept", [(np.nan, 3)], r"Each position is \(x, y\)"),
        ("delete", [(1, 2, 3)], r"Each position is \(x, y\)"),
        ("keep", [], "three or more different vertices"),
        ("keep", [(0, 0), (9, 9), (9, 9)], "three or more different vertices"),
        ("keep", [(0, 0), (9, 9), (30, 30)], "no area"),
        ("exclude", [(0, 0), (90, 90), (90, 0), (0, 90)], "crosses itself"),
        ("exclude", [(500, 0), (590, 90), (590, 0)], "none of the area"),
        ("exclude", [(-9, -9), (900, -9), (-9, 900)], "would leave no area"),
        ("draw", [(5, 5)], "two or more positions"),
        ("draw", [(5, 5), (400, 5)], "leaves the image"),
        ("loop", [(50, 50), (90, 50), (95, 55)], "both ends of its long axis"),
    ],
)
def test_a_wrong_correction_is_refused_and_loses_nothing(maps, tmp_path, tool, positions, message):
    editor = maps.edit(tmp_path / "edits.json").delete(ON_TRUE)
    saved, lines = (tmp_path / "edits.json").read_bytes(), editor.lines
    with pytest.raises(ValueError, match=message):
        getattr(editor, tool)(*positions)
    assert editor.lines is lines
    assert (tmp_path / "edits.json").read_bytes() == saved


def test_corrections_replay_from_their_file_and_from_their_code(maps, tmp_path):
    editor = maps.edit(tmp_path / "edits.json", thickness=100)
    editor.reject(ON_FALSE).exclude((0, 0), (90, 0), (0, 90)).draw((120, 10), (120, 50)).confirm()
    reopened = draw_map().edit(tmp_path / "edits.json", thickness=100)
    names = {"maps": maps}
    exec(editor.code, names)
    assert reopened.lines.density == names["editor"].lines.density == editor.lines.density
    assert len(reopened.undo().history) == 3
    with pytest.raises(ValueError, match="has changed since this editor opened it"):
        editor.delete(ON_TRUE)
    assert len(editor.history) == 4


def test_corrections_of_another_image_are_refused(maps, tmp_path):
    maps.edit(tmp_path / "edits.json").delete(ON_TRUE)
    saved = (tmp_path / "edits.json").read_bytes()
    with pytest.raises(ValueError, match="made on another image"):
        draw_map(seed=1).edit(tmp_path / "edits.json")
    assert (tmp_path / "edits.json").read_bytes() == saved


def test_a_correction_that_fits_no_line_any_more_stays_in_the_file(maps, tmp_path):
    path = tmp_path / "edits.json"
    maps.edit(path).delete(ON_FALSE)
    with pytest.warns(AlignmentWarning) as caught:
        editor = DislocationMap.from_masks(distances()[0] < 1.6, draw_image()).edit(path)
    assert "other lines" in str(caught[0].message)
    assert "Not applied, but kept" in str(caught[1].message)
    editor.delete(ON_TRUE)
    assert len(json.loads(path.read_text())["edits"]) == 2


def test_clicks_close_a_polygon_and_a_mark_shows_what_it_changed(editor):
    assert editor.widget is not None
    editor._click((ON_FALSE[0], ON_FALSE[1] + 3.5))
    assert "Reject: -3" in editor._status.value
    assert np.isfinite(editor._canvas._layers[3].get_xdata()).sum() > 400
    editor._tool.value = "keep"
    for position in [(0, 0), (119, 0), (119, 239), (0, 239), (1, 1)]:
        editor._click(position)
    assert (
        editor.history[-1] == "editor.keep((-0.5, -0.5), (119, -0.5), (119, 239.5), (-0.5, 239.5))"
    )
    assert editor.lines._describe_density() in editor._figures.value


def test_an_editor_is_a_label_in_which_the_excluded_area_is_ignored(editor, maps, tmp_path):
    label = _scene(editor.delete(ON_TRUE).keep(*LEFT_HALF)).label[0]
    assert (label[:, 125:] & IGNORE).all()
    assert (label[:, 45:110] & LINE).any() and not (label[:, :40] & LINE).any()
    maps.edit(tmp_path / "edits.json").confirm()
    with pytest.raises(ValueError, match=r"adapt\(\[detected.edit\("):
        _scene(tmp_path / "edits.json")


def test_an_image_without_lines_can_be_drawn_on():
    image = Micrograph(np.random.default_rng(0).normal(size=(64, 64)))
    editor = DislocationMap.from_masks(np.zeros((64, 64)), image).edit()
    assert editor.widget is not None
    assert editor.draw((5, 5), (45, 35)).lines.total_length == pytest.approx(50)


@pytest.mark.slow
def test_one_mark_removes_the_boundary_of_the_example_and_a_polygon_only_its_area():
    image = Micrograph(paint_boundary_image(), pixel_size=1)
    editor = image.detect_dislocations().edit().accept((397, 260))
    assert np.vstack(editor.lines.lines)[:, 0].max() > 450
    marked = editor.reject((397, 260)).lines
    assert np.count_nonzero(np.vstack(marked.lines)[:, 0] > 320) < 0.05 * 3 * 535
    assert marked.removed_length == pytest.approx(3 * 535, rel=0.1)  # three fringes

    cut = editor.exclude((400, -1), (400, 512), (512, 512), (512, -1)).lines
    assert cut.total_length == marked.total_length
    assert marked.area - cut.area == pytest.approx(112 * 512, rel=0.02)


@pytest.mark.long
def test_the_report_of_a_checked_image_names_its_file_and_asks_for_no_check(tmp_path):
    (path,) = write_example("boundary", tmp_path)
    with pytest.warns(UserWarning, match="accept one of them"):
        editor = hs.load(path, signal_type="Micrograph").detect_dislocations().edit()
    assert "accept one of them" in editor.lines.report(tmp_path / "a.html").read_text("utf-8")
    checked = editor.confirm().lines.report(tmp_path / "a.html").read_text("utf-8")
    assert "From boundary.hspy" in checked and "accept one of them" not in checked
