"""The inspector of a scan: corrections by script and by clicks, their file, and what it shows."""

import json
import warnings
from itertools import compress, permutations
from types import SimpleNamespace

import numpy as np
import pytest
from scipy.spatial import cKDTree

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.datasets.demo_scan import load_demo_scan
from hyperspy_stereo.engines.light_field.by_hand.change import Change, changed_network
from hyperspy_stereo.engines.light_field.by_hand.corrections import extend_line, traces_of
from hyperspy_stereo.engines.light_field.by_hand.drawing import Trace
from hyperspy_stereo.lines.record.labels import labels_of
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import AlignmentWarning, ImageQualityWarning
from hyperspy_stereo.widgets.inspector.section import depth_jumps

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
PART = np.s_[:64, 48:]


@pytest.fixture(scope="module")
def scan(copy_calibrated_scan):
    return copy_calibrated_scan().inav[PART]


@pytest.fixture(scope="module")
def lines(scan):
    return scan.reconstruct()


@pytest.fixture(scope="module")
def shared(scan, lines):
    return scan.inspect(lines)


@pytest.fixture
def editor(shared):
    yield shared
    while shared.history:
        shared.undo()


@pytest.fixture(scope="module")
def longest(lines):
    return int(np.bincount(lines.line_index).argmax())


def points_of(editor, number):
    return traces_of(editor.lines)[number].points


def nearest_end_and_line(lines):
    """Return the end that is nearest to the inner part of another line, and that point."""
    traces, pairs = traces_of(lines), []
    for own, other in permutations(traces, 2):
        inner = other.points[8:-8]
        pairs += [(end, point) for end in own.points[[0, -1]] for point in inner]
    ends = cKDTree(np.vstack([trace.points[[0, -1], :2] for trace in traces]))
    is_free = ends.query([point[:2] for _, point in pairs])[0] > 7 * lines.view_geometry.scan_step
    return min(compress(pairs, is_free), key=lambda pair: np.linalg.norm(pair[0] - pair[1]))


def free_line(lines):
    """Return the first line that has no junction."""
    graph = lines.graph()
    met = [node for node, kind in graph.nodes(data="kind") if kind == "junction"]
    taken = {line for *_, numbers in graph.edges(met, data="lines") for line in numbers}
    return min(set(range(lines.n_lines)) - taken)


def closed_junctions(lines):
    return sum(probability == 1 for _, probability in lines.graph().nodes(data="probability"))


@pytest.mark.slow
def test_looking_changes_nothing(editor, lines):
    record, points = lines.provenance, lines.points.copy()
    assert editor.widget is not None
    panel, images = editor._panel, []
    for depth, row in ((0, 0), (10, 0), (30, 0), (30, 2)):
        panel.controls.depth.index, panel.controls.row.index = depth, row
        images.append(np.array(panel.image.ax.images[0].get_array()).tobytes())
    panel.controls.grey.value = 0.2, 0.7
    assert panel.image.ax.images[0].get_clim() == (0.2, 0.7)
    editor.select(1).select(None)
    assert len(set(images)) == 4
    assert editor.lines is lines
    assert lines.provenance == record
    np.testing.assert_array_equal(lines.points, points)


@pytest.mark.slow
def test_a_line_is_darkest_when_its_depth_is_in_focus(editor, longest):
    x, y, z = points_of(editor, longest)[20]
    column, row = np.rint(np.array([x, y]) / editor.lines.view_geometry.scan_step).astype(int)
    near, sharp, far = (editor._evidence.image(z + dz, None)[row, column] for dz in (-250, 0, 250))
    assert sharp < min(near, far)


@pytest.mark.slow
def test_a_cut_and_a_join_restore_the_line_and_keep_all_numbers(editor, lines, longest):
    points = points_of(editor, longest)
    at = points[len(points) // 3]
    editor.cut(at)
    assert editor.lines.n_lines == lines.n_lines + 1
    assert editor.selected == longest
    editor.join(at, at)
    np.testing.assert_allclose(editor.lines.line_lengths, lines.line_lengths, rtol=0.02)
    assert len(editor.lines.metadata.Stereo.joins) == 1
    assert editor.lines.metadata.Stereo.edits == editor.history
    assert editor.cut(at).lines.metadata.Stereo.joins == []


@pytest.mark.slow
def test_an_end_is_put_on_a_line_whichever_is_clicked_first(editor, lines):
    end, point = nearest_end_and_line(lines)
    assert closed_junctions(lines) == 0
    joined = editor.join(end, point).lines
    assert closed_junctions(joined) == 1 and joined.n_lines == lines.n_lines
    np.testing.assert_array_equal(editor.undo().join(point, end).lines.points, joined.points)


@pytest.mark.slow
@pytest.mark.parametrize(("gap_px", "depth_nm", "n_junctions"), [(1, 0, 1), (9, 0, 1), (9, 400, 0)])
def test_an_extension_snaps_onto_a_line_at_its_depth(
    editor, lines, longest, gap_px, depth_nm, n_junctions
):
    trace, step = traces_of(lines)[longest], lines.view_geometry.scan_step
    point = len(trace) // 2
    across = np.cross(trace.points[point + 1] - trace.points[point - 1], [0, 0, 1])
    across *= step / np.linalg.norm(across)
    crossing = trace.points[point] + np.outer(np.arange(-12, 13), across) + (0, 0, depth_nm)
    crossing = Trace(crossing, np.full(25, 3.0), np.ones(25))
    alone, end = lines.keep(lines.line_index == longest), trace.points[point - gap_px]
    network = changed_network(alone, Change({0: trace[: point + 1 - gap_px], 1: crossing}))
    change = extend_line(network, editor._evidence.cores, end, trace.points[point, :2] + 0.4)
    assert closed_junctions(changed_network(network, change)) == n_junctions


@pytest.mark.slow
def test_numbers_stay_when_another_line_is_deleted(editor, lines):
    last = lines.n_lines - 1
    after = editor.delete(points_of(editor, 1)[3]).lines
    table = after.line_table()
    assert table.line.tolist() == [0, last, *range(2, last)]
    np.testing.assert_allclose(table.length, lines.line_lengths[table.line])
    shown = {str(number) for number in range(last + 1) if number != 1}
    assert {text.get_text() for text in after.plot_overlay().texts} == shown
    assert editor.widget is not None
    assert {label.text for label in editor._panel.view.scene.numbers} == shown
    editor._panel.table.rows.index = last - 1
    assert labels_of(after)[editor.selected] == last
    drawn = editor.draw(*traces_of(lines)[1].points[[0, -1], :2]).lines
    assert labels_of(drawn)[-1] == last + 1
    assert drawn.keep(drawn.line_index != 0).line_table().line.tolist() == [*range(last)]


@pytest.mark.slow
def test_redo_repeats_what_was_undone_until_something_else_is_done(scan, lines, longest, tmp_path):
    editor = scan.inspect(lines, tmp_path / "edits.json")
    points = points_of(editor, longest)
    corrected, history = editor.cut(points[10]).delete(points[3]).lines, editor.history
    assert editor.undo().undo().redo().redo().lines is corrected
    assert scan.inspect(lines, tmp_path / "edits.json").history == editor.history == history
    with pytest.raises(ValueError, match="nothing to redo"):
        editor.undo().cut(points[20]).redo()


@pytest.mark.slow
def test_a_script_is_not_made_twice_after_a_click(scan, lines, longest, tmp_path):
    path = tmp_path / "edits.json"
    editor = scan.inspect(lines, path)
    at = points_of(editor, longest)[10]
    editor.delete(at)
    editor = scan.inspect(lines, path)
    assert editor.widget is not None
    editor._try(editor.delete, points_of(editor, 0)[2])
    editor.delete(at)
    assert editor.lines.n_lines == lines.n_lines - 2


def test_joining_distant_ends_says_how_much_length_is_added(editor, lines):
    ends = np.array([trace.points[0] for trace in traces_of(lines) if not trace.is_loop])
    distances = np.linalg.norm(ends[:, None, :2] - ends[:, :2], axis=2)
    first, second = np.unravel_index(distances.argmax(), distances.shape)
    with pytest.warns(UserWarning) as heard:
        editor.join(ends[first], ends[second])
    assert any("that length is added" in str(each.message) for each in heard)


def test_an_extension_finds_the_depths_of_the_part_that_was_removed(editor, longest):
    whole = traces_of(editor.lines)[longest]
    editor.cut(whole.points[-15]).delete(whole.points[-5])
    editor.extend(whole.points[-16], whole.points[-1, :2])
    new = traces_of(editor.lines)[longest][-12:]
    distances, _ = cKDTree(whole.points).query(new.points)
    assert (distances < 2 * new.sigma).all()


@pytest.mark.slow
def test_a_line_that_is_drawn_again_comes_back_or_warns(editor, lines):
    n_silent = 0
    for trace in traces_of(lines):
        if trace.is_loop:  # it has no ends to draw between
            continue
        editor.delete(trace.points[len(trace) // 2])
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            drawn = traces_of(editor.draw(trace.points[0, :2], trace.points[-1, :2]).lines)[-1]
        distances, _ = cKDTree(trace.points).query(drawn.points)
        assert caught or (distances < 2 * drawn.sigma).all()
        n_silent += not caught
        editor.undo().undo()
    assert n_silent > lines.n_lines / 2


@pytest.mark.slow
def test_a_line_drawn_where_there_is_none_warns_and_says_so_in_the_record(editor):
    with pytest.warns(ImageQualityWarning, match="hardly shows a line"):
        editor.draw((10, 40), (12, 90))
    assert any("hardly shows" in message for message in editor.lines.metadata.Stereo.warnings)


@pytest.mark.slow
def test_a_warning_is_shown_once(editor):
    assert editor.widget is not None
    editor._try(lambda: [report_doubt("Too dark.", ImageQualityWarning) for _ in range(2)])
    assert editor._panel.status.value.count("Too dark.") == 1


@pytest.mark.slow
def test_a_dragged_point_takes_only_its_neighbours_along_and_gets_unsure(editor, longest):
    before = traces_of(editor.lines)[longest]
    at = before.points[25]
    after = traces_of(editor.drag(at, at + np.array([0, 0, 30])).lines)[longest]
    moves = after.points[:, 2] - before.points[:, 2]
    assert moves[25] == pytest.approx(30)
    assert moves[[0, -1]] == pytest.approx(0, abs=1e-6)
    assert after.sigma[25] > 1.5 * before.sigma[25]


@pytest.mark.slow
def test_a_step_in_depth_is_marked_as_a_jump(editor, longest):
    trace, cores = traces_of(editor.lines)[longest], editor._evidence.cores
    assert len(depth_jumps(cores, trace)) == 0
    trace.points[30:, 2] += 40
    assert depth_jumps(cores, trace) == pytest.approx([30 * cores.voxel_size], abs=8)


@pytest.mark.slow
def test_clicks_select_and_correct_and_the_code_repeats_them(editor, scan, lines, longest):
    assert editor.widget is not None
    panel = editor.select(None)._panel
    pixel = tuple(lines.points_in_scan[lines.line_index == longest][18, :2] + 0.4)
    panel.tool.value = "select"
    panel._clicked_image(pixel)
    assert editor.selected == panel.table.rows.value == longest
    assert np.isnan(panel.view.scene.scalar.values[lines.line_index == longest]).all()
    panel.tool.value = "cut"
    panel._clicked_image(pixel)
    assert len(panel.view.scene.numbers) == lines.n_lines + 1

    along, depths = panel.section._curve.get_data()
    for handle, depth in (("_pressed", depths[9]), ("_moved", depths[9] + 20), ("_released", 0)):
        x, y = panel.section.ax.transData.transform((along[9], depth))
        event = {"x": x, "y": y, "xdata": along[9], "ydata": depth, "button": 1}
        getattr(panel.section, handle)(SimpleNamespace(inaxes=panel.section.ax, **event))
    assert points_of(editor, longest)[9, 2] == pytest.approx(depths[9] + 20, abs=0.1)

    names = {"s": scan, "lines": lines}
    exec(editor.code, names)
    np.testing.assert_array_equal(names["editor"].lines.points, editor.lines.points)
    panel._clicked_image((0.0, 0.0))
    assert "No line lies within" in panel.status.value


@pytest.fixture(scope="module")
def refined(scan, lines, longest, tmp_path_factory):
    """Return an inspector that has cut, closed a junction, deleted and refined; and its inputs."""
    path = tmp_path_factory.mktemp("inspector") / "edits.json"
    foil = scan.deepcopy().calibrate_crystal("Ni").foil_orientation
    editor = scan.inspect(lines, path, foil)
    editor.cut(points_of(editor, longest)[-12]).join(*nearest_end_and_line(editor.lines))
    editor.delete(points_of(editor, free_line(editor.lines))[3])
    assert editor.widget is not None
    shown = []
    editor._panel.progress.observe(lambda change: shown.append(change["new"]), "value")
    editor._panel._refine(SimpleNamespace())
    return SimpleNamespace(editor=editor, path=path, foil=foil, progress=shown)


@pytest.mark.slow
def test_a_refinement_shows_progress_and_keeps_junction_and_labels(refined, lines):
    editor = refined.editor
    assert len(refined.progress) > 3 and refined.progress == sorted(refined.progress)
    fitted, before = editor.lines, editor.undo().lines
    assert editor.redo().lines is fitted
    assert closed_junctions(fitted) == closed_junctions(before) == 1
    assert labels_of(fitted)[: before.n_lines] == labels_of(before) != [*range(before.n_lines)]


@pytest.mark.slow
@pytest.mark.parametrize("suffix", [".npz", ".vtp"])
def test_an_edit_keeps_the_evidence_of_all_other_lines(refined, suffix, tmp_path):
    editor, columns = refined.editor, ["burgers", "g_dot_b", "support", "candidates"]
    before = editor.lines.line_table()
    touched = int(before.dropna(subset="g_dot_b").length.idxmax())
    points = points_of(editor, touched)
    edited = editor.cut(points[len(points) // 2]).lines
    editor.undo()
    saved = DislocationNetwork.load(edited.save(tmp_path / f"lines{suffix}"))
    for after in (edited.line_table(), saved.line_table()):
        others = before.index.drop(touched)
        assert before.g_dot_b[others].notna().any()
        assert after.loc[others, columns].equals(before.loc[others, columns])
        assert after.line[others].equals(before.line[others])
        changed = after.drop(others)
        assert (changed.burgers == "").all() and changed[["g_dot_b", "support"]].isna().all(
            axis=None
        )


@pytest.mark.slow
def test_the_file_repeats_corrections_and_the_refinement(scan, lines, refined, longest):
    first, path, foil = refined.editor.select(longest), refined.path, refined.foil
    assert json.loads(path.read_text())["version"] == 11
    assert first.lines.metadata.Stereo.edits == first.history[:-1]
    assert first._panel.proof.value[:4] == b"\x89PNG"

    second = scan.inspect(lines, path, foil)
    np.testing.assert_allclose(second.lines.points, first.lines.points, atol=1e-6)
    with pytest.warns(AlignmentWarning, match="calibrate_crystal"):
        assert scan.inspect(lines, path).history == first.history[:-1]


@pytest.mark.slow
def test_the_file_of_a_pair_is_refused_and_left_alone(scan, lines, tmp_path):
    edits = [{"tool": "delete", "positions": [[20, 30]]}]
    text = json.dumps(
        {"format": "hyperspy_stereo edits", "version": 1, "image": "", "edits": edits}
    )
    (path := tmp_path / "edits.json").write_text(text)
    with pytest.raises(ValueError, match="not made on a scan"):
        scan.inspect(lines, path)
    assert path.read_text() == text


@pytest.mark.slow
def test_saved_lines_are_inspected_on_a_scan_that_is_loaded_anew(editor, lines, tmp_path):
    saved = DislocationNetwork.load(lines.save(tmp_path / "lines.npz"))
    anew = load_demo_scan()[0].inav[PART].inspect(saved)
    images = [each._evidence.image(None, None).ravel() for each in (anew, editor)]
    assert np.corrcoef(images)[0, 1] > 0.9


@pytest.mark.slow
def test_a_scan_without_lines_can_be_drawn_on(scan, lines, longest):
    editor = scan.inspect(lines.keep(np.zeros(len(lines.points), bool)))
    assert editor.widget is not None
    assert editor._picture()[:4] == b"\x89PNG"
    assert editor.draw(*traces_of(lines)[longest].points[[0, -1], :2]).selected == 0


@pytest.mark.slow
@pytest.mark.parametrize(
    ("call", "error", "message"),
    [
        (lambda s, lines, editor: s.inav[:40].inspect(lines), ValueError, "after any cropping"),
        (lambda s, lines, editor: s.inspect("lines.npz"), TypeError, "lines is a str"),
        (lambda s, lines, editor: editor.cut(3), ValueError, r"is \(x, y\)"),
        (lambda s, lines, editor: editor.draw((9, 9), (900, 9)), ValueError, "outside the scan"),
        (lambda s, lines, editor: editor.select(99), ValueError, "numbered from 0"),
        (lambda s, lines, editor: editor.undo(), ValueError, "nothing to undo"),
        (lambda s, lines, editor: lines.edit(s), TypeError, r"s\.inspect\(lines\)"),
        (lambda s, lines, editor: lines.edit(), TypeError, r"s\.inspect\(lines\)"),
        (lambda s, lines, editor: lines.refine(s), TypeError, r"s\.refine\(lines\)"),
    ],
)
def test_mistakes_are_explained(scan, lines, editor, call, error, message):
    with pytest.raises(error, match=message):
        call(scan, lines, editor)
