"""The images of a study are checked one after another, by the mouse and by keys."""

from pathlib import Path

import numpy as np
from headless_chromium import settled
from inspector_page import IMAGE, LAPTOP, on_screen, press, type_key, wait_for_text
from served_lab import printed, run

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
        type_key(page, "n")
        wait_for_text(page, f"Image {place} of 3")
        page.until(f"{IMAGE}?.clientWidth > 300")
        settled(page, page.box(IMAGE), pictures / "study_editor.png")
    assert printed(page, 2) == [n_lines - 1, 2]
    assert page.ask("document.querySelectorAll('.jupyter-matplotlib-canvas-div').length") == 1
    page.ask("book.sessionContext.shutdown().then(() => 0)")
    page.close()
