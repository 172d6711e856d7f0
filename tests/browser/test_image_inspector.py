"""The inspector of images fits a laptop; by mouse, a line is redrawn and a verdict overruled."""

import pytest
from headless_chromium import settled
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

START = """
import json
import numpy as np
from hyperspy_stereo import load
from tests.series.fitted_images import fitted_images
from tests.series.modelled_images import with_open_sign
network, images = fitted_images(3, (12, 8))
with_open_sign(network, 1).save("images.npz")
"""
OPEN = """
editor = load("images.npz").inspect(images, "image_edits.json").select(1)
editor
"""
WHOLE_FIELD = """
from tests.multiview.drawn_result import REFLECTIONS, drawn_result, scattered_ends
network, images, _ = drawn_result(2 * REFLECTIONS, scattered_ends(120, 400), 400)
network.inspect(images)
"""
# The vector of the first line, and its points as fractions of the canvas.
FIRST_LINE = """
pane = editor._panel.image
x, y = (pane.ax.transData.transform(pane._paths[0]) / pane.figure.bbox.size).T
is_inside = np.maximum(abs(x - 0.5), abs(y - 0.5)) < 0.48
columns, rows = np.rint(pane._paths[0][is_inside] - editor._evidence.corner).astype(int).T
path = np.column_stack([x, 1 - y])[is_inside].tolist()
print(json.dumps([editor.lines.contrast_table().burgers[0], path]))
"""
STATE = """
grey = float(pane.ax.images[0].get_array()[rows, columns].mean())
n_junctions = len(editor.lines.junction_table())
print(json.dumps([grey, n_junctions, editor.lines.contrast_table().burgers.iloc[-1]]))
"""
WITH_A_SEAM = """
from hyperspy_stereo import reconstruct_series
from hyperspy_stereo.lines.series.findings import list_set_aside
from tests.series.drawn_figure import G, draw_seamed_panels
images = draw_seamed_panels()
network = reconstruct_series(images, "Fe", g=G, mode="BF-TEM", show_progressbar=False)
longest = max(list_set_aside(network), key=lambda finding: len(finding.points))
editor = network.inspect(images).show_scan(longest.image)
editor
"""
# The middle of the longest line that is set aside, as fractions of the canvas.
SET_ASIDE = """
pane = editor._panel.image
path = max(pane._set_aside.get_segments(), key=len)
x, y = pane.ax.transData.transform(path[len(path) // 2]) / pane.figure.bbox.size
print(json.dumps([x, 1 - y]))
"""
ADDED = "print(editor.lines.n_lines - network.n_lines)"
CELLS = [START, OPEN, WHOLE_FIELD, FIRST_LINE, STATE, WITH_A_SEAM, SET_ASIDE, ADDED]
CROPS = "document.querySelectorAll('.stereo-crop svg')"
DIFFERENCE = "document.querySelector('.stereo-compact input[type=checkbox]')"
# The buttons and texts of a series that are cut off, or would scroll.
CLIPPED = """[...document.querySelectorAll(
    '.stereo-compact, .stereo-compact :is(button, .widget-box, .widget-html)'
)].filter(e => e.scrollWidth > e.clientWidth + 1 || e.scrollHeight > e.clientHeight + 1)
.map(e => e.innerText)"""


@pytest.fixture(scope="module")
def page(lab, browser):
    page = browser.page(LAPTOP)
    lab.open(page, CELLS, "images.ipynb")
    page.ask("jupyterapp.shell.activateById('filebrowser')")
    run(page, CELLS.index(START), 300)
    yield page
    page.ask("book.sessionContext.shutdown().then(() => 0)")
    page.close()


def open_inspector(page, cell):
    """Show the inspector of a cell in place of the earlier one."""
    page.ask(f"{CELL}[{CELLS.index(OPEN)}].model.clearExecution()")
    page.until(f"!{TABLE}")
    run(page, CELLS.index(cell), 300)
    page.until(f"{SECTION}?.getBoundingClientRect().width > 300 && {SCENE}?.isConnected")


def check_layout(page, picture):
    settled(page, page.box(WHOLE))
    page.picture(None, picture)
    assert page.box(WHOLE)[3] < page.ask(f"{NOTEBOOK}.clientHeight")
    assert page.ask(CLIPPED) == []


def test_an_overruled_verdict_changes_the_vector_also_after_reopening(page, pictures):
    open_inspector(page, OPEN)
    wait_for_text(page, "b = ±1/2[110]")
    panes = places_of_panes(page)
    for image, verdict in ((1, "invisible"), (3, "invisible"), (5, "visible")):
        page.click(on_screen(page, f"{CROPS}[{image - 1}]"))
        wait_for_text(page, f"Marked line 1 as {verdict} in image {image}.")
    wait_for_text(page, "b = ±1/2[011]")
    assert places_of_panes(page) == panes

    open_inspector(page, OPEN)
    wait_for_text(page, "b = ±1/2[011]")
    wait_for_text(page, "invisible*")
    check_layout(page, pictures / "inspector_of_images.png")
    for _ in range(3):
        press(page, "Undo")
    wait_for_text(page, "b = ±1/2[110]")


def test_a_deleted_line_shows_in_the_difference_and_is_drawn_again(page, pictures):
    panes = places_of_panes(page)
    vector, path = printed(page, CELLS.index(FIRST_LINE))
    page.click(on_screen(page, DIFFERENCE))
    choose_tool(page, "Delete")
    explained, n_junctions, _ = printed(page, CELLS.index(STATE))
    page.click(on_screen(page, IMAGE, path[len(path) // 2]))
    wait_for_text(page, "2 lines. Deleted line 0.")
    assert printed(page, CELLS.index(STATE))[0] < explained - 0.2

    choose_tool(page, "Draw")
    page.box(WHOLE)
    page.picture(None, pictures / "difference_of_images.png")
    for end in (path[0], path[-1]):
        page.click(on_screen(page, IMAGE, end))
    wait_for_text(page, "Drew line 3.")
    press(page, "Refine")
    wait_for_text(page, "Refined. Explained", 400)
    assert printed(page, CELLS.index(STATE))[1:] == [n_junctions, vector]
    assert places_of_panes(page) == panes


def test_a_whole_field_of_eight_images_fits(page, pictures):
    open_inspector(page, WHOLE_FIELD)
    press(page, "4: (?)")
    wait_for_text(page, "120 lines.")
    check_layout(page, pictures / "inspector_of_a_field.png")


def test_a_line_that_was_set_aside_is_brought_back(page, pictures):
    page.ask(f"{CELL}[{CELLS.index(WHOLE_FIELD)}].model.clearExecution()")
    page.until(f"!{TABLE}")
    run(page, CELLS.index(WITH_A_SEAM), 300)
    page.until(f"{IMAGE}?.getBoundingClientRect().width > 300")
    choose_tool(page, "Restore")
    middle = printed(page, CELLS.index(SET_ASIDE))
    check_layout(page, pictures / "restoring.png")
    page.click(on_screen(page, IMAGE, middle))
    wait_for_text(page, "Brought back line")
    assert printed(page, CELLS.index(ADDED)) == 1
