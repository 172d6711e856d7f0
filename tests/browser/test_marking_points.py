"""An image that nothing else places is placed by clicks, and stays so after reopening."""

import pytest
from headless_chromium import settled
from inspector_page import on_screen, press, wait_for_text
from served_lab import printed, run

from tests.series.drawn_figure import write_rotated_pair

MARKER = """
import json, warnings
from hyperspy_stereo import mark_points, reconstruct_series
warnings.simplefilter("ignore")
marker = mark_points("figure")
"""
TARGETS = """
figure = marker._figure
targets = [ax.transData.transform(xy) / figure.bbox.size for ax, xy in zip(figure.axes, {points})]
print(json.dumps([(each * (1, -1) + (0, 1)).tolist() for each in targets]))
"""
PLACED = """
network = reconstruct_series("figure", "Fe", show_progressbar=False)
print(json.dumps(network.metadata.Stereo.Series.is_placed))
"""
INSPECTOR = 'network.inspect("figure")'
CANVAS = "document.querySelector('.jupyter-matplotlib-canvas-div')"


@pytest.mark.long
def test_three_clicked_points_place_an_image(lab, browser, pictures):
    points = [each.tolist() for each in write_rotated_pair(lab.folder / "figure")]
    page = browser.page()
    lab.open(page, [MARKER, TARGETS.format(points=points)], "marking.ipynb")
    run(page, 0, 180)
    page.until(f"{CANVAS}?.clientWidth > 700")
    wait_for_text(page, "Click point 1")
    settled(page, page.box(CANVAS))
    for number, pair in enumerate(zip(*printed(page, 1), strict=True), 1):
        wait_for_text(page, f"Click point {number}")
        page.click(on_screen(page, CANVAS, pair[0]))
        wait_for_text(page, f"Now click point {number}")
        page.click(on_screen(page, CANVAS, pair[1]))
    wait_for_text(page, "3 points register image 2")
    settled(page, page.box(CANVAS))
    page.picture(None, pictures / "marking_points.png")
    page.ask("book.sessionContext.shutdown().then(() => 0)")
    page.close()

    page = browser.page()
    lab.open(page, [MARKER, PLACED, INSPECTOR], "reopened.ipynb")
    run(page, 0, 180)
    wait_for_text(page, "3 points register image 2")
    assert printed(page, 1) == [True, True]
    run(page, 2, 180)
    wait_for_text(page, "Why: three vectors remain")
    press(page, "Image 2: (200)")
    settled(page, None)
    page.picture(None, pictures / "planar_inspector.png")
    page.ask("book.sessionContext.shutdown().then(() => 0)")
    page.close()
