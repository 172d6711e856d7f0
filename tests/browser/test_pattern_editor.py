"""A wrong spot of a diffraction pattern, corrected by mouse."""

from headless_chromium import first_coloured, settled
from inspector_page import on_screen, press, wait_for_text
from served_lab import printed, run

EDITOR = """
import json, pathlib
from benchmarks.fields.patterns import write_example_patterns
from hyperspy_stereo import index_patterns
right = index_patterns(write_example_patterns(pathlib.Path()), "Ni")
row = right.indexing.rows[1]
editor = right.correct(1, g=row.spots.to_original(row.origin - row.step)).inspect("clicks.json")
"""
STATE = """
spot = editor._figure.axes[1].transData.transform(row.spots.to_original(row.origin + row.step))
x, y = spot / editor._figure.bbox.size
is_right = editor.patterns.to_dataframe().g.equals(right.to_dataframe().g)
print(json.dumps([is_right, [x, 1 - y], pathlib.Path("clicks.json").read_text()]))
"""
CANVAS = "document.querySelector('.jupyter-matplotlib-canvas-div')"


def test_a_click_corrects_g_and_can_be_undone(lab, browser, pictures):
    page = browser.page()
    lab.open(page, [EDITOR, STATE], "patterns.ipynb")
    run(page, 0, 180)
    page.until(f"{CANVAS}?.clientWidth > 700")
    first_coloured(page, page.box(CANVAS))
    was_right, spot, saved_before = printed(page, 1)

    page.click(on_screen(page, CANVAS, spot))
    wait_for_text(page, "Corrected pattern 2")
    is_right, _, saved = printed(page, 1)
    assert is_right and not was_right and saved != saved_before
    settled(page, page.box(CANVAS))
    page.picture(None, pictures / "pattern_editor.png")

    press(page, "Undo")
    wait_for_text(page, "Each arrow")
    assert printed(page, 1) == [False, spot, saved_before]
    page.ask("book.sessionContext.shutdown().then(() => 0)")
    page.close()
