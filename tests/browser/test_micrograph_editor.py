"""One image is taken to a density by clicks on a laptop's screen, and reopened after a restart."""

from pathlib import Path

import numpy as np
import pytest
from headless_chromium import settled
from inspector_page import IMAGE, LAPTOP, NOTEBOOK, on_screen, press, wait_for_text
from served_lab import printed, run

from hyperspy_stereo.datasets.study_images import SIDE_PX
from tests.widgets.marked_image import ON_FALSE, SIDE

EDITOR = f"""
import json, sys
sys.path.insert(0, {str(Path(__file__).parents[2])!r})
from tests.widgets.marked_image import draw_map
editor = draw_map().edit("one_image_edits.json", thickness=100)
editor
"""
IRRADIATED = """
import json
import hyperspy.api as hs
from hyperspy_stereo import datasets
path = datasets.write_example("irradiated")[0]
editor = hs.load(path, signal_type="Micrograph").detect_dislocations().edit(thickness=150)
editor
"""
LOOPS = "print(json.dumps(editor._state.list_loops().tolist()))"
RESULT = "print(json.dumps([len(editor.lines.lines), editor.lines.density, len(editor.history)]))"
PRESS = "print(json.dumps(editor._canvas._press is not None))"
WHOLE = f"{IMAGE}.closest('.jp-OutputArea-output')"


def click(page, position, side=SIDE):
    page.click(on_screen(page, IMAGE, (np.array(position) + 0.5) / side))


def open_editor(lab, browser, name, editor=EDITOR, result=RESULT):
    page = browser.page(LAPTOP)
    lab.open(page, [editor, result, PRESS], name)
    page.ask("jupyterapp.shell.activateById('filebrowser')")  # which leaves the least room
    run(page, 0, 180)
    page.until(f"{IMAGE}?.clientWidth > 500 && {WHOLE}.scrollWidth <= {WHOLE}.clientWidth")
    page.ask(f"{WHOLE}.scrollIntoView({{block: 'center'}})")
    settled(page, page.box(IMAGE))
    return page


def test_a_mark_and_a_polygon_give_a_density_that_outlives_the_kernel(lab, browser, pictures):
    page = open_editor(lab, browser, "one_image.ipynb")
    assert page.box(WHOLE)[3] < page.box(NOTEBOOK)[3]
    wait_for_text(page, "8 lines")
    click(page, ON_FALSE)
    wait_for_text(page, "3 lines")
    settled(page, page.box(IMAGE))
    page.picture(None, pictures / "micrograph_editor.png")

    press(page, "Exclude")
    wait_for_text(page, "an area to exclude")
    for number, corner in enumerate([(130, 5), (235, 5), (235, 235), (130, 235)], 1):
        click(page, corner)
        wait_for_text(page, f"Point {number}")
    click(page, (130, 5))
    wait_for_text(page, "% in area")
    result = printed(page, 1)
    assert (result[0], result[2]) == (3, 2)
    page.ask("book.sessionContext.shutdown().then(() => 0)")
    page.close()

    page = open_editor(lab, browser, "one_image_reopened.ipynb")
    assert printed(page, 1) == result

    page.ask(f"{WHOLE}.scrollIntoView({{block: 'center'}})")
    settled(page, page.box(IMAGE))
    page.drag(on_screen(page, IMAGE), on_screen(page, IMAGE, (1.02, 0.5)))
    settled(page, page.box(IMAGE))
    assert not printed(page, 2), "a drag goes on after it has left the image"
    page.ask("book.sessionContext.shutdown().then(() => 0)")
    page.close()


@pytest.mark.long
def test_clicks_remove_and_add_loops(lab, browser, pictures):
    page = open_editor(lab, browser, "loops.ipynb", IRRADIATED, LOOPS)
    before = printed(page, 1)
    page.ask(f"{WHOLE}.scrollIntoView({{block: 'center'}})")
    settled(page, page.box(IMAGE))
    x, y, diameter = before[0][:3]

    press(page, "No loop")
    wait_for_text(page, "a false loop")
    click(page, (x, y), SIDE_PX)
    wait_for_text(page, f"{len(before) - 1} loops of")
    settled(page, page.box(IMAGE))
    page.picture(None, pictures / "loop_editor.png")

    press(page, "Loop")
    wait_for_text(page, "long axis")
    for number, position in enumerate([(x - diameter / 2, y), (x + diameter / 2, y)], 1):
        click(page, position, SIDE_PX)
        wait_for_text(page, f"Point {number}")
    click(page, (x, y + diameter / 3), SIDE_PX)
    wait_for_text(page, "+1 loop")
    assert np.allclose(printed(page, 1)[-1][:3], (x, y, diameter), atol=2)
    page.ask("book.sessionContext.shutdown().then(() => 0)")
    page.close()
