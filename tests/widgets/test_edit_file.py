"""Corrections are written as they are made, and taken up again."""

import json
import zlib

import numpy as np
import pytest

from hyperspy_stereo import AlignmentWarning
from hyperspy_stereo.datasets import stereo_pair
from hyperspy_stereo.widgets import line_editor


@pytest.fixture(scope="module")
def detected():
    pair = stereo_pair()
    return pair.detect_dislocations().reconstruct(), pair


def middle(lines, number):
    line = lines.reproject(lines.incidence[0])[number]
    return line[len(line) // 2]


def test_a_second_editor_finds_the_corrections(detected, tmp_path):
    lines, pair = detected
    first = lines.edit(pair, tmp_path / "edits.json")
    first.delete(middle(lines, 0)).cut(middle(lines, 1)).delete(middle(lines, 2)).undo()
    second = lines.edit(pair, tmp_path / "edits.json")
    np.testing.assert_array_equal(second.lines.points, first.lines.points)
    assert second.lines.metadata.Stereo.edits == second.history == first.history
    assert len(second.history) == 2


def test_corrections_that_fit_no_line_stay_in_the_file(detected, tmp_path):
    lines, pair = detected
    path = tmp_path / "edits.json"
    lines.edit(pair, path).delete(middle(lines, 0))
    content = json.loads(path.read_text())
    content["edits"].append({"tool": "cut", "positions": [[-90, -90]]})
    path.write_text(json.dumps(content))
    with pytest.warns(AlignmentWarning, match=r"Not applied.*cut\(\(-90, -90"):
        lines.edit(pair, path).cut(middle(lines, 1))
    assert len(json.loads(path.read_text())["edits"]) == 3


@pytest.mark.parametrize("text", ["{", '{"other": 1}'])
def test_another_file_is_not_overwritten(detected, text, tmp_path):
    (tmp_path / "edits.json").write_text(text)
    with pytest.raises(ValueError, match="file of edits"):
        detected[0].edit(detected[1], tmp_path / "edits.json")
    assert (tmp_path / "edits.json").read_text() == text


def test_an_editor_does_not_discard_the_work_of_another(detected, tmp_path):
    lines, pair = detected
    first, second = (lines.edit(pair, tmp_path / "edits.json") for _ in range(2))
    second.cut(middle(lines, 0))
    with pytest.raises(ValueError, match="another editor"):
        first.delete(middle(lines, 1))
    assert first.lines is lines
    third = lines.edit(pair, tmp_path / "edits.json").delete(middle(lines, 2))
    with pytest.raises(ValueError, match="another editor"):
        second.undo()
    assert lines.edit(pair, tmp_path / "edits.json").history == third.history


def test_other_lines_give_way_to_those_of_the_file(detected, tmp_path):
    lines, pair = detected
    path = tmp_path / "edits.json"
    first = lines.edit(pair, path).boundary(middle(lines, 0)).cut(middle(lines, 1))
    fewer = lines.keep(lines.line_index > 1).set_foil_thickness(900)
    with pytest.warns(AlignmentWarning, match="made on other lines"):
        second = fewer.edit(pair, path)
    np.testing.assert_array_equal(second.lines.points, first.lines.points)
    np.testing.assert_array_equal(second.boundaries, first.boundaries)
    assert second.lines.foil_thickness == 900
    assert second.lines.source_images is lines.source_images
    assert second.code.splitlines()[0].endswith(f", path={str(path)!r})")
    np.testing.assert_array_equal(second.undo().undo().lines.points, lines.points)


@pytest.mark.filterwarnings("error::UserWarning")
def test_a_cell_that_runs_on_its_own_result_corrects_once(detected, tmp_path):
    lines, pair = detected
    once = lines.edit(pair, tmp_path / "edits.json").delete(middle(lines, 0)).lines
    twice = once.edit(pair, tmp_path / "edits.json").lines
    np.testing.assert_array_equal(twice.points, once.points)


def test_a_tool_that_has_changed_does_not_change_the_result(detected, tmp_path, monkeypatch):
    lines, pair = detected
    first = lines.edit(pair, tmp_path / "edits.json").delete(middle(lines, 0))
    monkeypatch.setattr(line_editor, "line_at", lambda *_: (1, 0))
    second = lines.edit(pair, tmp_path / "edits.json")
    np.testing.assert_array_equal(second.lines.points, first.lines.points)
    assert second.delete((0, 0)).undo().history == first.history
    with pytest.raises(ValueError, match="cannot be undone"):
        second.undo()


def test_the_file_of_another_pair_is_refused(detected, tmp_path):
    lines, pair = detected
    lines.edit(pair, tmp_path / "edits.json").delete(middle(lines, 0))
    text = (tmp_path / "edits.json").read_text()
    other = pair._deepcopy_with_new_data(pair.data[:, ::-1].copy())
    with pytest.raises(ValueError, match="another pair"):
        lines.keep(lines.line_index > 1).edit(other, tmp_path / "edits.json")
    assert (tmp_path / "edits.json").read_text() == text


def test_a_file_of_version_1_says_what_it_assumes_until_it_has_its_lines(detected, tmp_path):
    lines, pair = detected
    checksum = zlib.crc32(np.float32(lines.edit(pair)._views.images[0]).tobytes())
    edits = [{"tool": "delete", "positions": [middle(lines, 0).tolist()]}]
    content = {"format": "hyperspy_stereo edits", "version": 1, "image": f"{checksum:08x}"}
    (path := tmp_path / "edits.json").write_text(json.dumps(content | {"edits": edits}))
    with pytest.warns(AlignmentWarning, match="if they were made with the same weights"):
        editor = lines.edit(pair, path)
    assert editor.lines.n_lines == lines.n_lines - 1
    editor.cut(middle(lines, 1))
    assert json.loads(path.read_text())["version"] == 11


@pytest.mark.parametrize("content", [b"", b"\r\n", b"\xef\xbb\xbf", " \n".encode("utf-16")])
def test_an_empty_file_has_no_corrections_yet(detected, content, tmp_path):
    lines, pair = detected
    (path := tmp_path / "edits.json").write_bytes(content)
    lines.edit(pair, path).delete(middle(lines, 0))
    assert lines.edit(pair, path).lines.n_lines == lines.n_lines - 1
