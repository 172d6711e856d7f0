"""By mouse, a false join is cut and a junction closed; then a fit, and the notebook reopened."""

import numpy as np
import pytest
from headless_chromium import difference, first_coloured, settled, wait_for
from inspector_page import (
    IMAGE,
    LAPTOP,
    NOTEBOOK,
    SCENE,
    SECTION,
    TABLE,
    WHOLE,
    choose_tool,
    on_screen,
    places_of_panes,
    press,
    wait_for_text,
)
from served_lab import CELL, printed, run

# The traced lines of the demo scan, spoilt in two ways: two lines that cross at different depths
# have exchanged their halves, and a third one has lost its last quarter.
START = """
import json
import numpy as np
from scipy.spatial import cKDTree
from hyperspy_stereo.datasets.demo_scan import load_demo_scan
from hyperspy_stereo.lines.record.attached_ends import attached_ends
s, truth = load_demo_scan()
traced = s.calibrate_disc().reconstruct(defocus_sign=1, show_progressbar=False)
s.calibrate_crystal("Ni")
def nearest(x, y):
    distances = np.hypot(*(traced.view_geometry.upright(traced.points)[:, :2] - (x, y)).T)
    return np.flatnonzero(traced.line_index == traced.line_index[distances.argmin()])
first, second, third = nearest(105, 290), nearest(50, 280), nearest(115, 153)
distances, partners = cKDTree(traced.points[second, :2]).query(traced.points[first, :2])
i, j = distances.argmin(), partners[distances.argmin()]
parts = [np.r_[second[:j], first[i:]], first[: i - 1], second[j + 1 :]]
parts.append(third[: 3 * len(third) // 4])
taken = traced.line_index[[first[0], second[0], third[0]]]
parts += [np.flatnonzero(traced.line_index == n) for n in range(len(traced)) if n not in taken]
order = np.concatenate(parts)
lines = traced.replaced(
    points=traced.points[order], sigma=traced.sigma[order], confidence=traced.confidence[order],
    line_index=np.repeat(np.arange(len(parts)), [len(part) for part in parts]),
)
editor = s.inspect(lines, "scan_edits.json", show_progressbar=False).select(1)
editor
"""
# Where things are, as fractions of the two canvases.
PLACES = """
def on_canvas(pane, position):
    x, y = pane.ax.transData.transform(position) / pane.figure.bbox.size
    return x, 1 - y
image, section, in_scan = editor._panel.image, editor._panel.section, traced.points_in_scan[:, :2]
jumps = [text.get_position()[0] for text in section.ax.texts if "jump" in text.get_text()]
around = traced.points[second[-1]] - traced.points
is_free = cKDTree(in_scan[np.ravel([part[[0, -1]] for part in parts])]).query(in_scan)[0] > 7
is_free[second] = False
neighbour = np.where(is_free, np.linalg.norm(around, axis=1), np.inf).argmin()
along, depths = section._curve.get_data()
print(json.dumps({
    "selected": editor.selected,
    "jumps": [on_canvas(section, (x, np.mean(section.ax.get_ylim()))) for x in jumps],
    "on_curve": on_canvas(section, (along[len(along) // 2], depths[len(along) // 2])),
    "joined": on_canvas(image, in_scan[second[j // 2]]),
    "short_end": on_canvas(image, in_scan[parts[3][-1]]),
    "true_end": on_canvas(image, in_scan[third[-1]]),
    "loose_end": on_canvas(image, in_scan[second[-1]]),
    "neighbour": on_canvas(image, in_scan[neighbour]),
}))
"""
STATE = """
print(json.dumps({
    "tools": [call[7 : call.index("(")] for call in editor.history],
    "is_unchanged": editor.lines is lines,
    "added": editor.lines.n_lines - lines.n_lines,
    "gained": editor.lines.line_lengths[3] / lines.line_lengths[3],
    "junctions": len(attached_ends(editor.lines)),
    "is_refined": editor.lines.match is not None,
    "points": editor.lines.points.tolist(),
}))
"""
CELLS = [START, PLACES, STATE]


@pytest.mark.long
def test_a_false_join_is_cut_and_the_corrections_outlive_the_kernel(lab, browser, pictures):
    page = browser.page(LAPTOP)
    lab.open(page, CELLS, "inspector.ipynb")
    run(page, 0, 400)
    page.until(f"{SECTION}?.getBoundingClientRect().width > 300 && {SCENE}")
    first_coloured(page, page.box(SCENE))
    places, before = printed(page, CELLS.index(PLACES)), settled(page, page.box(SCENE))
    assert places["selected"] != 0
    panes = places_of_panes(page)
    assert page.box(SECTION)[0] > sum(page.box(IMAGE)[::2]) - 1  # side by side on a laptop
    assert panes[0][3] < page.ask(f"{NOTEBOOK}.clientHeight")

    page.click(on_screen(page, IMAGE, places["joined"]))
    wait_for_text(page, "Line 0:")
    scene = page.box(SCENE)
    wait_for(lambda: difference(before, settled(page, scene)) > 0.001, 40, "the selection in 3D")
    page.box(WHOLE)
    page.picture(None, pictures / "inspector_false_join.png")
    (jump,) = printed(page, CELLS.index(PLACES))["jumps"]
    assert printed(page, CELLS.index(STATE))["is_unchanged"]

    choose_tool(page, "Cut")
    page.click(on_screen(page, SECTION, jump))
    wait_for_text(page, "Cut line")
    x, y = on_screen(page, SECTION, printed(page, CELLS.index(PLACES))["on_curve"])
    page.drag((x, y), (x, y + 25))
    wait_for_text(page, "Moved line")
    press(page, "Undo")
    wait_for_text(page, "Undone: Moved line")
    choose_tool(page, "Extend")
    for name in ("short_end", "true_end"):
        page.click(on_screen(page, IMAGE, places[name]))
    wait_for_text(page, "Extended line 3")
    state = printed(page, CELLS.index(STATE))
    assert state["added"] == 1
    assert 1.2 < state["gained"] < 1.5

    choose_tool(page, "Join")
    for name in ("loose_end", "neighbour"):
        page.click(on_screen(page, IMAGE, places[name]))
    for button, status, n_junctions in (
        ("", "lines. Joined line", 1),
        ("Undo", "Undone: Joined line", 0),
        ("Redo", "lines. Joined line", 1),
    ):
        if button:
            press(page, button)
        wait_for_text(page, status)
        assert printed(page, CELLS.index(STATE))["junctions"] == n_junctions
        assert places_of_panes(page) == panes

    press(page, "Refine")
    wait_for_text(page, "Fitting the contrast", 400)
    assert places_of_panes(page) == panes
    wait_for_text(page, "Refined: the fit", 400)
    state = printed(page, CELLS.index(STATE))
    assert state["tools"] == ["cut", "extend", "join", "refine"]
    assert state["junctions"] == 1
    assert places_of_panes(page) == panes
    page.click(on_screen(page, f"{TABLE}.options[3]"))
    wait_for(lambda: printed(page, CELLS.index(PLACES))["selected"] == 3, 40, "line 3 selected")
    assert state["is_refined"]
    outputs = f"{CELL}[0].model.outputs.toJSON()"  # a slow step prints its clock before the copy
    copy = f"{outputs}.flatMap(o => o.data?.['text/html'] ?? []).join('')"
    page.until(f"{copy}.includes('4 corrections')")
    settled(page, page.box(SCENE))
    page.box(WHOLE)
    page.picture(None, pictures / "inspector_refined.png")

    # Without a kernel, the saved notebook shows a picture in place of the widgets.
    page.ask("book.context.save().then(() => book.sessionContext.shutdown()).then(() => 0)")
    page.close()
    page = browser.page(LAPTOP)
    lab.reopen(page, "inspector.ipynb")
    page.until("document.querySelector('.stereo-copy img')?.getBoundingClientRect().width > 300")
    page.picture(None, pictures / "inspector_reopened.png")

    page.ask(f"{CELL}[0].model.clearExecution()")
    run(page, 0, 600)
    again = printed(page, CELLS.index(STATE))
    assert again["tools"] == state["tools"]
    np.testing.assert_allclose(again["points"], state["points"], atol=1e-3)
    page.ask("book.sessionContext.shutdown().then(() => 0)")
    page.close()
