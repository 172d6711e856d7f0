"""A figure goes from clicked points to answers by keys, and its lines are sorted by the mouse."""

import pytest
from headless_chromium import settled
from inspector_page import IMAGE, LAPTOP, NOTEBOOK, WHOLE, on_screen, press, type_key, wait_for_text
from served_lab import printed, run

from tests.series.drawn_figure import write_rotated_pair

OPEN = """
import json, warnings
from hyperspy_stereo import reconstruct_series
warnings.simplefilter("ignore")
editor = reconstruct_series("asked", "Fe", show_progressbar=False).inspect("asked")
editor
"""
# Positions of the points, and of the middle of the first line, as fractions of their canvas.
POINTS = """
figure = editor._marker._figure
targets = [ax.transData.transform(xy) / figure.bbox.size for ax, xy in zip(figure.axes, {points})]
print(json.dumps([(each * (1, -1) + (0, 1)).tolist() for each in targets]))
"""
FIRST_LINE = """
pane = editor._panel.image
x, y = pane.ax.transData.transform(pane._paths[0][len(pane._paths[0]) // 2]) / pane.figure.bbox.size
print(json.dumps([x, 1 - y]))
"""
MARKER = "document.querySelector('.stereo-questions .jupyter-matplotlib-canvas-div')"
QUESTIONS = "[...document.querySelectorAll('button')].find(b => b.innerText.includes('Questions'))"


@pytest.fixture(scope="module")
def page(lab, browser):
    points = [each.tolist() for each in write_rotated_pair(lab.folder / "asked")]
    page = browser.page(LAPTOP)
    lab.open(page, [OPEN, POINTS.format(points=points), FIRST_LINE], "questions.ipynb")
    run(page, 0, 180)
    page.until(f"{IMAGE}?.clientWidth > 300")
    yield page
    page.ask("book.sessionContext.shutdown().then(() => 0)")
    page.close()


def check_height(page, picture):
    settled(page, page.box(WHOLE), picture)
    assert page.box(WHOLE)[3] < page.ask(f"{NOTEBOOK}.clientHeight")


def test_points_are_asked_for_first_and_then_keys_answer(page, pictures):
    page.click(on_screen(page, QUESTIONS))
    wait_for_text(page, "Where is image 2")
    page.until(f"{MARKER}?.clientWidth > 700")
    check_height(page, pictures / "asking_for_points.png")
    for number, pair in enumerate(zip(*printed(page, 1), strict=True), 1):
        page.click(on_screen(page, MARKER, pair[0]))
        wait_for_text(page, f"Now click point {number}")
        page.click(on_screen(page, MARKER, pair[1]))
        wait_for_text(page, f"Click point {number + 1}" if number < 3 else "3 points register")
    type_key(page, "r")
    wait_for_text(page, "Is line", 180)
    check_height(page, pictures / "question.png")

    type_key(page, "n")
    wait_for_text(page, "Is line A visible")
    type_key(page, "v")
    wait_for_text(page, "Marked line A as visible")


def test_no_key_reaches_the_notebook_and_undo_asks_again(page):
    n_cells = page.ask("book.content.widgets.length")
    page.click(on_screen(page, "document.querySelector('.stereo-large svg')"))
    type_key(page, "z")
    wait_for_text(page, "Undone: Marked line A as visible")
    wait_for_text(page, "Is line A visible")
    for key in "ab":  # with which the notebook inserts cells
        type_key(page, key)
    type_key(page, "v")
    wait_for_text(page, "Marked line A as visible")
    assert page.ask("book.content.widgets.length") == n_cells


def test_a_polygon_and_a_mark_take_lines_away(page, pictures):
    press(page, "Exclude")
    wait_for_text(page, "area to exclude")
    page.until(f"{IMAGE}?.clientWidth > 300")
    corners = [(0.1, 0.1), (0.4, 0.1), (0.4, 0.9)]
    for number, corner in enumerate(corners, 1):
        page.click(on_screen(page, IMAGE, corner))
        wait_for_text(page, f"Point {number} is set")
    page.click(on_screen(page, IMAGE, corners[0]))
    wait_for_text(page, "Excluded")

    press(page, "Reject")
    wait_for_text(page, "All that look like it go too")
    page.click(on_screen(page, IMAGE, printed(page, 2)))
    wait_for_text(page, "Rejected")
    check_height(page, pictures / "sorted_lines.png")
