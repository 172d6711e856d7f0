"""The inspector of six images fits a laptop, and a click means a line of the shown image."""

from headless_chromium import settled
from inspector_page import (
    AFTER_REDRAWING,
    IMAGE,
    LAPTOP,
    NOTEBOOK,
    REDRAWN,
    SCENE,
    SECTION,
    WHOLE,
    on_screen,
    places_of_panes,
    press,
    redraw_from_difference,
    wait_for_text,
)
from served_lab import printed, run

START = """
import json
from tests.series.fitted_images import fitted_images
from tests.series.modelled_images import with_open_sign
network, images = fitted_images(3, (12, 8))
editor = with_open_sign(network, 1).inspect(images).select(1)
editor
"""
WHOLE_FIELD = """
from tests.multiview.drawn_result import REFLECTIONS, drawn_result, scattered_ends
network, images, _ = drawn_result(2 * REFLECTIONS, scattered_ends(120, 400), 400)
editor = network.inspect(images)
editor
"""
ON_LINE = """
pane = editor._panel.image
x, y = pane.ax.transData.transform(pane._paths[0][8]) / pane.figure.bbox.size
print(json.dumps([x, 1 - y]))
"""
# How many of the buttons and texts below the panes are cut off, or would scroll.
N_CLIPPED = """(below => [...below.querySelectorAll('button, td, .widget-html')].filter(e =>
    e.scrollWidth > e.clientWidth + 1
    || e.matches('.widget-html') && e.scrollHeight > e.clientHeight + 1
    || e.getBoundingClientRect().bottom > below.getBoundingClientRect().bottom + 1).length
)(document.querySelector('.stereo-two-rows').closest('.stereo-pane'))"""


def test_six_images_fit_and_a_line_is_deleted_by_a_click(lab, browser, pictures):
    page = browser.page(LAPTOP)
    cells = [START, ON_LINE, REDRAWN, AFTER_REDRAWING]
    lab.open(page, cells, "images.ipynb")
    page.ask("jupyterapp.shell.activateById('filebrowser')")
    run(page, 0, 300)
    page.until(f"{SECTION}?.getBoundingClientRect().width > 300 && {SCENE}")
    wait_for_text(page, "b = ±1/2[110]")
    panes = places_of_panes(page)
    settled(page, page.box(SCENE))
    page.box(WHOLE)
    page.picture(None, pictures / "inspector_of_images.png")
    assert panes[0][3] < page.ask(f"{NOTEBOOK}.clientHeight")
    assert page.ask(N_CLIPPED) == 0

    redraw_from_difference(page, cells, pictures / "difference_of_images.png")
    on_line = printed(page, 1)
    press(page, "Delete")
    page.click(on_screen(page, IMAGE, on_line))
    wait_for_text(page, "2 lines;")
    press(page, "Image 6: (2-20)")
    press(page, "Undo")
    wait_for_text(page, "3 lines;")
    assert places_of_panes(page) == panes
    page.ask("book.sessionContext.shutdown().then(() => 0)")
    page.close()


def test_a_whole_field_of_eight_images_fits(lab, browser, pictures):
    page = browser.page(LAPTOP)
    lab.open(page, [WHOLE_FIELD], "field.ipynb")
    run(page, 0, 300)
    page.until(f"{SECTION}?.getBoundingClientRect().width > 300 && {SCENE}")
    press(page, "4: (?)")
    wait_for_text(page, "120 lines;")
    settled(page, page.box(IMAGE))
    page.box(WHOLE)
    page.picture(None, pictures / "inspector_of_a_field.png")
    assert page.ask(N_CLIPPED) == 0
    page.ask("book.sessionContext.shutdown().then(() => 0)")
    page.close()
