"""The images of a study are checked one after another, by the mouse and by keys."""

import time
from pathlib import Path

import numpy as np
import pytest
from headless_chromium import settled
from inspector_page import IMAGE, LAPTOP, on_screen, press, type_key, wait_for_text
from served_lab import printed, run

from hyperspy_stereo.widgets.single_image.study_editor import MIN_SEEN_SECONDS
from tests.study.conftest import SIDE_PX

STUDY = f"""
import json, os, sys
sys.path.insert(0, {str(Path(__file__).parents[2])!r})
from hyperspy_stereo import Micrograph, measure_study
from tests.study.conftest import draw_image
os.makedirs("foils/steel")
for number in range(3):
    Micrograph(draw_image(3, number), pixel_size=2).save(f"foils/steel/{{number}}.hspy")
study = measure_study("foils", thickness=100, detection={{"method": "ridge"}}, cache="cache")
stepper = study.edit("corrections")
stepper
"""
ON_LINE = "print(json.dumps((stepper.editor.lines.lines[0][20] / 2).tolist()))"
STATE = "print(json.dumps([int(study.images().lines.sum()), len(os.listdir('corrections'))]))"


def test_a_click_changes_the_specimen_and_a_key_opens_the_next_image(lab, browser, pictures):
    page = browser.page(LAPTOP)
    lab.open(page, [STUDY, ON_LINE, STATE], "study.ipynb")
    run(page, 0, 180)
    page.until(f"{IMAGE}?.clientWidth > 300")
    n_lines, _ = printed(page, 2)
    press(page, "Delete")
    wait_for_text(page, "It alone is removed")
    settled(page, page.box(IMAGE))
    page.click(on_screen(page, IMAGE, (np.array(printed(page, 1)) + 0.5) / SIDE_PX))
    wait_for_text(page, "checked images: 1 of 3")

    for place in (2, 3):
        time.sleep(MIN_SEEN_SECONDS)
        type_key(page, "n")
        wait_for_text(page, f"Image {place} of 3")
        page.until(f"{IMAGE}?.clientWidth > 300")
        settled(page, page.box(IMAGE), pictures / "study_editor.png")
    assert printed(page, 2) == [n_lines - 1, 2]
    assert page.ask("document.querySelectorAll('.jupyter-matplotlib-canvas-div').length") == 1
    page.ask("book.sessionContext.shutdown().then(() => 0)")
    page.close()


SLOW_STUDY = STUDY.replace("foils", "slow").replace('"corrections"', '"slow corrections"')
SLOW_STUDY = (
    SLOW_STUDY.removesuffix("stepper\n")
    + """
import time
open_editor = study._open_editor
study._open_editor = lambda name: time.sleep(2.5) or open_editor(name)
stepper
"""
)
WHOLE = "document.querySelector('.stereo-stepper')"
CHOOSE_FIRST = f"""(list => {{
    document.activeElement.blur();
    list.selectedIndex = 0;
    return list.dispatchEvent(new Event("change", {{ bubbles: true }}));
}})({WHOLE}.querySelector("select"))"""
CHECKS = "print(json.dumps([study.images().checked.sum().item(), int(study.images().lines.sum())]))"


@pytest.mark.long
def test_no_input_counts_while_an_image_opens(lab, browser, pictures):
    def wait_for_image(place):
        wait_for_text(page, f"Image {place} of 3")
        page.until(f"{IMAGE}?.clientWidth > 300 && !document.querySelector('.stereo-waiting')")
        settled(page, page.box(IMAGE))
        time.sleep(MIN_SEEN_SECONDS)

    page = browser.page(LAPTOP)
    lab.open(page, [SLOW_STUDY, ON_LINE, CHECKS], "slow_study.ipynb")
    run(page, 0, 180)
    wait_for_image(1)
    _, n_lines = printed(page, 2)

    x, y = on_screen(page, IMAGE)
    page.send("Input.dispatchMouseEvent", type="mouseMoved", x=x, y=y)  # and no click
    for key in "nnzb":
        type_key(page, key)
    wait_for_image(2)
    assert printed(page, 2) == [1, n_lines]
    assert page.ask("document.querySelectorAll('.jp-Cell').length") == 3

    on_line = (np.array(printed(page, 1)) + 0.5) / SIDE_PX
    line = on_screen(page, IMAGE, on_line)
    press(page, "Checked, next (N)")
    press(page, "Checked, next (N)")
    page.click(line)
    wait_for_image(3)
    assert printed(page, 2) == [2, n_lines]

    press(page, "Checked, next (N)")
    wait_for_text(page, "All images are checked")
    settled(page, page.box(WHOLE), pictures / "study_editor_done.png")
    for kind in ("keyDown", "keyUp"):  # Ctrl+Z
        page.send("Input.dispatchKeyEvent", type=kind, key="z", modifiers=2)
    wait_for_text(page, "checked images: 2 of 3")

    page.ask(CHOOSE_FIRST)
    wait_for_image(1)
    page.send("Input.dispatchMouseEvent", type="mouseMoved", x=5, y=5)
    type_key(page, "b")
    wait_for_image(3)
    page.ask("book.sessionContext.shutdown().then(() => 0)")
    page.close()
