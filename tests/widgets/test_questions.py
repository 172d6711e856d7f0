"""The inspector of a series asks the eye, and sorts lines by marks, polygons and names."""

from dataclasses import replace

import numpy as np
import pytest

from hyperspy_stereo import load, reconstruct_series
from hyperspy_stereo.engines.multiview.cameras import project
from hyperspy_stereo.lines.series.answers import list_answers
from hyperspy_stereo.lines.series.findings import Finding, Kind, list_set_aside
from hyperspy_stereo.lines.series.open_signs import match_up_to_sign
from hyperspy_stereo.lines.series.verdicts import Verdict
from tests.multiview.drawn_result import drawn_result
from tests.series.drawn_figure import (
    ARCS,
    CAMERAS,
    VECTORS,
    G,
    as_signals,
    draw_panels,
    write_rotated_pair,
)

pytestmark = pytest.mark.filterwarnings(
    "ignore::hyperspy_stereo.ImageQualityWarning", "ignore::hyperspy_stereo.CalibrationWarning"
)


@pytest.fixture(scope="module")
def drawn():
    """A result in which only the first image has a verdict on each line."""
    result = drawn_result()
    series = result.network.series
    verdicts = np.full(series.visibility.shape, Verdict.UNCLEAR, np.uint8)
    verdicts[:, 0] = Verdict.VISIBLE
    result.network.series = replace(series, _verdicts=verdicts)
    return result


@pytest.fixture
def editor(drawn):
    return drawn.network.inspect(drawn.signals, show_progressbar=False)


def middle_of(editor, line):
    points = editor.lines.lines[line]
    return points[len(points) // 2, :2]


def corners(left, top, right, bottom):
    return [(left, top), (right, top), (right, bottom), (left, bottom)]


def test_an_answer_narrows_the_set_and_is_marked_in_the_table(editor):
    question = editor.questions[0]
    assert f"line {question.line} visible" in question.text
    editor.overrule(question.at, question.index, "visible")
    assert (question.line, question.index) not in [(q.line, q.index) for q in editor.questions]
    answer = list_answers(editor.lines)[question.line]
    g = editor.lines.series.reflections[question.index]
    assert np.all(answer.vectors @ g != 0)
    assert "visible*" in editor.lines.evidence_table(question.line).to_string()


def test_what_the_eye_cannot_tell_is_not_asked_again(editor):
    asked = set()
    while editor.questions:
        question = editor.questions[0]
        assert (question.line, question.index) not in asked
        asked.add((question.line, question.index))
        editor.overrule(question.at, question.index, "unclear")
    assert asked and 3 not in {index for _, index in asked}  # whose g is not known


def test_named_lines_are_asked_first_and_keep_their_names(editor, tmp_path):
    last = editor.questions[-1]
    editor.set_name(last.at).set_name(middle_of(editor, 0), "L1")
    assert "line A visible" in editor.questions[0].text
    with pytest.raises(ValueError, match="A"):
        editor.set_name(middle_of(editor, 3), "A")
    editor.keep_only(last.at, middle_of(editor, 0))
    loaded = load(editor.lines.save(tmp_path / "named.npz"))
    assert loaded.evidence_table("all")[["line", "name"]].values.tolist() == [
        [last.line, "A"],
        [0, "L1"],
    ]
    assert loaded.evidence_table("L1").line.tolist() == [0]


def test_a_selection_of_lines_has_no_density(editor):
    editor.lines.set_foil_thickness("100 nm")
    assert np.isfinite(editor.lines.density)
    chosen = editor.keep_only(middle_of(editor, 0)).lines
    assert np.isnan(chosen.density)
    assert "only the chosen lines" in chosen._repr_html_()


def test_undo_asks_the_last_question_again(editor):
    assert editor.widget is not None
    editor._panel.open_questions()
    pane = editor._panel.question_pane
    first = pane.question.line
    pane._skip()
    assert pane.question is None or pane.question.line != first
    pane._undo()
    while pane.question is not None and pane.question.line == first:
        asked = pane.question
        pane._answer(Verdict.UNCLEAR)
    pane._undo()
    assert (pane.question.line, pane.question.index) == (asked.line, asked.index)


def test_a_line_has_one_probability_in_all_tables(drawn):
    in_contrast_table = drawn.network.contrast_table().probability.round(2)
    np.testing.assert_allclose(drawn.network.evidence_table().probability, in_contrast_table)


def test_polygons_take_away_lines_and_the_foil_around_them(editor):
    whole = editor.lines
    left, right = corners(-99, -99, 205, 999), corners(205, -99, 999, 999)
    halves = [editor.keep(left).lines, editor.undo().exclude(left).lines]
    assert halves[0].points[:, 0].max() <= 205 <= halves[1].points[:, 0].min()
    fractions = [each.metadata.Stereo.Series.chosen_fraction for each in halves]
    assert sum(fractions) == pytest.approx(1) and 0.4 < fractions[0] < 0.6
    densities = [each.density for each in halves]
    assert np.dot(densities, fractions) == pytest.approx(whole.density, rel=0.05)

    editor.undo().keep(corners(-99, -99, 100, 999)).keep(right)
    assert editor.lines.metadata.Stereo.Series.chosen_fraction > fractions[1] + 0.1
    with pytest.raises(ValueError, match="leave none"):
        editor.exclude(corners(-99, -99, 999, 999))


def test_marks_polygons_and_names_are_saved_and_replay(drawn, tmp_path):
    network, images, path = drawn.network, drawn.signals, tmp_path / "edits.json"
    editor = network.inspect(images, path)
    false = middle_of(editor, 2)
    editor.set_name(middle_of(editor, 0)).set_name(middle_of(editor, 1)).reject(false)
    assert {each.kind for each in list_set_aside(editor.lines)} == {Kind.MARKED}
    assert editor.lines.evidence_table().name.tolist()[:2] == ["A", "B"]  # which no mark takes
    n_left = editor.lines.n_lines
    assert editor.accept(false).lines.n_lines > n_left
    editor.show_scan(1).exclude(corners(0, 0, 120, 120))

    reopened = network.inspect(images, path)
    np.testing.assert_allclose(reopened.lines.points, editor.lines.points)
    replayed = {"network": network, "images": images}
    exec(editor.code, replayed)
    np.testing.assert_allclose(replayed["editor"].lines.points, editor.lines.points)


def test_a_fault_is_reported_only_once_it_is_confirmed(drawn):
    outline = np.array([(60.0, 60, 0), (160, 60, 0), (160, 160, 0), (60, 160, 0), (60, 60, 0)])
    network = drawn.network.replaced()
    network.series = replace(network.series, _findings=(Finding(outline, Kind.FAULT, 2.0),))
    assert network.fault_table().status.tolist() == ["candidate"]
    assert "fault" not in network._repr_html_()
    editor = network.inspect(drawn.signals)
    with pytest.raises(ValueError, match="outline"):
        editor.confirm_fault((350, 350))
    confirmed = editor.confirm_fault((160, 160)).lines
    assert confirmed.fault_table().status.tolist() == ["confirmed"]
    assert "1 confirmed by eye" in confirmed._repr_html_()


@pytest.mark.long
def test_points_register_an_image_also_after_reopening(tmp_path):
    points = write_rotated_pair(tmp_path / "figure")
    network = reconstruct_series(tmp_path / "figure", "Fe")
    editor = network.inspect(tmp_path / "figure", tmp_path / "edits.json")
    question = editor.questions[0]
    assert question.line is None and "b.png" in question.text
    editor.register({question.index: points})
    assert all(editor.lines.metadata.Stereo.Series.is_placed)
    assert all(each.line is not None for each in editor.questions)

    editor.delete(middle_of(editor, 0))
    with pytest.raises(ValueError, match="would be lost"):
        editor.register({question.index: np.add(points, 1)})
    exec(editor.code, names := {"network": network})
    assert names["editor"].history == editor.history
    reopened = network.inspect(tmp_path / "figure", tmp_path / "edits.json")
    np.testing.assert_allclose(reopened.lines.points, editor.lines.points)
    assert "editor.register({1:" in reopened.code

    assert reopened.undo().undo().lines is network and reopened.questions[0] == question
    assert network.inspect(tmp_path / "figure", tmp_path / "edits.json").lines is network
    np.testing.assert_allclose(reopened.redo().redo().lines.points, editor.lines.points)
    reopened.undo().undo().set_name(middle_of(reopened, 0))
    assert reopened.questions[0] == question
    assert "A" in reopened.register({question.index: points}).lines.line_table().name.tolist()


def test_the_table_has_the_named_lines_and_all_on_request(editor):
    assert len(editor.lines.evidence_table()) == editor.lines.n_lines
    lines = editor.set_name(middle_of(editor, 2)).lines
    assert lines.evidence_table().name.tolist() == ["A"]
    assert lines.evidence_table("all").line.tolist() == [2, 0, 1, 3]
    assert [label.text for label in lines.plot(show=False).scene.numbers] == ["0", "1", "A", "3"]


def test_undo_keeps_a_thickness_that_was_set(editor, drawn):
    editor.delete(middle_of(editor, 0)).lines.set_foil_thickness("333 nm")
    assert editor.undo().lines.foil_thickness == 333
    assert drawn.network.foil_thickness != 333


@pytest.mark.slow
def test_true_answers_lead_each_arc_to_a_set_with_its_vector():
    panels = as_signals(draw_panels())
    editor = reconstruct_series(panels, "Fe", g=G, mode="BF-TEM").inspect(panels)
    arcs = [project(CAMERAS[0], arc) for arc in ARCS]

    def vector_at(position):
        distances = [np.hypot(*(arc - position[:2]).T).min() for arc in arcs]
        return VECTORS[np.argmin(distances) % 4]

    while editor.questions:
        question = editor.questions[0]
        is_visible = vector_at(np.array(question.at)) @ G[question.index] != 0
        editor.overrule(question.at, question.index, "visible" if is_visible else "invisible")
    is_right = [
        match_up_to_sign(answer.vectors, vector_at(middle_of(editor, line))[None]).any()
        for line, answer in enumerate(list_answers(editor.lines))
    ]
    assert np.mean(is_right) > 0.8
