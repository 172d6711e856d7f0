"""Thirty corrections by mouse on a large image, a new kernel, and the saved notebook."""

import numpy as np
import pytest
from headless_chromium import difference, first_coloured, settled, wait_for
from inspector_page import LAPTOP, NOTEBOOK, WHOLE, choose_tool
from served_lab import CELL, printed, run

START = """
import json
import numpy as np
from hyperspy_stereo import DislocationNetwork, StereoPair
from hyperspy_stereo.geometry.views import incidence_pair
from hyperspy_stereo.lines.line_set import drawn_along
from scipy.ndimage import gaussian_filter
t = np.linspace(0, 1, 70)[:, None]
parts = [(30 + 80 * i, 20 + 83 * k, 9 * i - 50) + t * (12, 68, 40) + np.sin(5 * t + i) * (4, 0, 0)
         for k in range(12) for i in range(12)]
lines = DislocationNetwork(np.vstack(parts), np.repeat(np.arange(144), 70), np.full(10080, 3.0),
                           incidence=incidence_pair(6), image_shape=(1024, 1024))
dark = np.nan_to_num([drawn_along(v.points, v.confidence, v.line, (1024, 1024))
                      for v in lines.views])
images = np.random.default_rng(0).poisson(900 - 500 * gaussian_filter(dark, (0, 1, 1)))
pair = StereoPair.from_images(*images, 6, "tiltless")
editor = lines.edit(pair, "edits.json")
editor
"""
# Middles of the lines that are on the screen, as fractions of the canvas.
PLACES = """
middles = np.array([line[35] for line in lines.reproject(lines.incidence[0])])
ax = editor._panel.image.ax
at = ax.transData.transform(middles) / ax.figure.bbox.size * (1, -1) + (0, 1)
print(json.dumps(at[((at > 0.05) & (at < 0.95)).all(axis=1)].tolist()))
"""
STATE = """
lit = len(editor._panel.image.highlight.get_xdata())
print(json.dumps([editor.lines.n_lines, len(editor.history), lit]))
"""
CELLS = [START, PLACES, STATE]
CANVAS = "document.querySelector('.jupyter-matplotlib-canvas-div')"
SCENE = "window.last_figure?.renderer?.domElement"
CAMERA = "[...last_figure.camera.position.toArray(), ...last_figure.camera.quaternion.toArray()]"
STATUS = "[...document.querySelectorAll('.widget-html-content')]"


def test_thirty_corrections_keep_the_camera_and_outlive_the_kernel(lab, browser, pictures):
    page = browser.page(LAPTOP)
    lab.open(page, CELLS, "editor.ipynb")
    run(page, 0, 180)
    page.until(f"{CANVAS}?.getBoundingClientRect().width > 300 && {SCENE}")
    first_coloured(page, page.box(SCENE))
    page.until(f"{CANVAS}.getBoundingClientRect().width > 480")
    assert page.box(WHOLE)[3] < page.ask(f"{NOTEBOOK}.clientHeight")
    choose_tool(page, "Delete")
    x, y, width, height = page.box(SCENE)
    page.drag((x + 0.6 * width, y + 0.5 * height), (x + 0.5 * width, y + 0.45 * height))
    before = settled(page, page.box(SCENE))
    camera = page.ask(f"(window.first_canvas = {SCENE}, {CAMERA})")

    box = np.array(page.box(CANVAS))
    x, y = box[:2] + box[2:] / 2
    page.send("Input.dispatchMouseEvent", type="mouseWheel", x=x, y=y, deltaX=0, deltaY=-120)
    page.drag((x, y), (x + 30, y + 20))
    settled(page, tuple(box))
    places = np.array(printed(page, CELLS.index(PLACES)))
    assert 30 < len(places) < 90

    outputs = f"{CELL}[0].model.outputs.toJSON()"  # a slow step prints its clock before the copy
    copy = f"{outputs}.flatMap(o => o.data?.['text/html'] ?? []).join('')"
    first_copy = page.ask(copy)
    box = np.array(page.box(CANVAS))
    for place in box[:2] + places[:30] * box[2:]:
        page.click(tuple(place))
    page.until(f"{STATUS}.some(e => e.textContent.startsWith('114 lines'))", 120)
    page._mouse("mouseMoved", tuple(box[:2] + places[-1] * box[2:]), 0)
    wait_for(lambda: printed(page, CELLS.index(STATE))[2] == 70, 40, "the line under the mouse")
    scene = page.box(SCENE)
    wait_for(lambda: difference(before, settled(page, scene)) > 0.002, 40, "fewer lines in 3D")
    page.picture(None, pictures / "editor_large.png")
    assert page.ask(f"first_canvas === {SCENE} && first_canvas.isConnected")
    assert page.ask(CAMERA) == pytest.approx(camera, abs=1e-3)
    assert printed(page, CELLS.index(STATE))[:2] == [114, 30]
    page.until(f"{copy}.includes('30 corrections')")
    assert page.ask(copy) != first_copy

    page.ask("book.sessionContext.restartKernel().then(() => 0)")
    page.until("book.sessionContext.session.kernel.status === 'idle'", 60)
    page.ask(f"{CELL}[0].model.clearExecution()")
    run(page, 0, 180)
    assert printed(page, CELLS.index(STATE))[:2] == [114, 30]
    page.ask("book.sessionContext.shutdown().then(() => 0)")
    page.close()
