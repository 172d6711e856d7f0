"""Random corrections of a pair, a scan and a series replay twice, and can all be undone."""

from contextlib import suppress

import numpy as np
import pytest
from pandas.testing import assert_frame_equal

from hyperspy_stereo.datasets import stereo_pair
from hyperspy_stereo.widgets import Inspector
from hyperspy_stereo.widgets.questions.question import round_position
from tests.multiview.drawn_result import drawn_result

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]
N_POSITIONS = {"delete": 1, "cut": 1, "join": 2, "draw": 2, "undo": 0, "redo": 0}
OF_A_SERIES = {"extend": 2, "reject": 1, "accept": 1, "exclude": 3, "set_name": 1}


@pytest.fixture(scope="module", params=["pair", "scan", "series"])
def subject(request):
    """Return the names of a notebook, the code that opens an editor, and its further tools."""
    if request.param == "pair":
        pair = stereo_pair()
        names = {"pair": pair, "lines": pair.detect_dislocations().reconstruct()}
        return names, "lines.edit(pair, path)", {"clear": 3, "boundary": 1}
    if request.param == "scan":
        scan = request.getfixturevalue("copy_calibrated_scan")().inav[:64, 48:]
        return {"s": scan, "lines": scan.reconstruct()}, "s.inspect(lines, path)", {"extend": 2}
    drawn = drawn_result()
    names = {"network": drawn.network, "images": drawn.signals}
    return names, "network.inspect(images, path)", OF_A_SERIES


def list_positions(editor):
    lines = editor.lines
    if isinstance(editor, Inspector):
        return lines.view_geometry.upright(lines.points)[:, :2]
    return np.vstack(lines.reproject(lines.incidence[0]))


def assert_same_lines(first, second):
    assert_frame_equal(first.to_dataframe(), second.to_dataframe(), atol=1e-3)
    assert_frame_equal(
        *(each.line_table().filter(regex="line|name|burgers$") for each in (first, second))
    )


@pytest.mark.long
@pytest.mark.parametrize("seed", range(3))
def test_random_corrections_replay_twice_and_are_undone(subject, seed, tmp_path):
    names, opening, further_tools = subject
    names = names | {"path": tmp_path / "edits.json"}
    rng, tools = np.random.default_rng(seed), N_POSITIONS | further_tools
    editor = eval(opening, names)
    start, on_lines = editor.lines, list_positions(editor)
    for tool in rng.choice(list(tools), 14):
        positions = map(round_position, rng.choice(on_lines, tools[tool]))
        with suppress(ValueError):  # as for a click on a line that is gone
            getattr(editor, tool)(*positions)
    assert len(editor.history) > 1

    for _ in range(2):
        reopened = eval(opening, names)
        assert_same_lines(reopened.lines, editor.lines)
        exec("\n".join(editor.history), {"editor": reopened})
        assert_same_lines(reopened.lines, editor.lines)
        for code in (editor.code, editor.code.replace("edits.json", "new.json")):
            exec(code, names)
            assert_same_lines(names["editor"].lines, editor.lines)
    while reopened.history:
        reopened.undo()
    assert_same_lines(reopened.lines, start)
