"""The parts of the inspector in a page of JupyterLab."""

import time

import numpy as np

LAPTOP = (1280, 800)
IMAGE, SECTION = (
    f"document.querySelectorAll('.jupyter-matplotlib-canvas-div')[{n}]" for n in (0, 1)
)
SCENE = "window.last_figure?.renderer?.domElement"
TEXTS = "[...document.querySelectorAll('.widget-html-content')]"
TABLE = "document.querySelector('.stereo-line-list select')"
NOTEBOOK = "document.querySelector('.jp-WindowedPanel-outer')"
WHOLE = f"{TABLE}.closest('.jp-OutputArea-output')"
HINTS = {
    "Select": "Click a line in the image",
    "Cut": "Click where a line is to be split",
    "Join": "Click two ends",
    "Extend": "Click the end of a line",
    "Draw": "Click where a line begins",
    "Delete": "Click a false line",
    "Restore": "Click a blue line",
}


def places_of_panes(page):
    """Return the boxes of the whole inspector and its panes, from its upper left corner."""
    panes = f"[{WHOLE}, {IMAGE}, {SECTION}, {SCENE}, {TABLE}].map(e => e.getBoundingClientRect())"
    boxes = np.array(page.ask(f"{panes}.map(r => [r.left, r.top, r.width, r.height])"))
    return np.rint(boxes - [*boxes[0, :2], 0, 0]).tolist()


def on_screen(page, element, fractions=(0.5, 0.5)):
    box = np.array(page.box(element))
    return tuple(box[:2] + np.array(fractions) * box[2:])


def press(page, name):
    buttons = "[...document.querySelectorAll('.jupyter-widgets button')]"
    page.click(on_screen(page, f"{buttons}.find(b => b.textContent.trim() === {name!r})"))


def type_key(page, key):
    time.sleep(0.3)  # a quicker key is taken for a slip of the finger
    code = ord(key.upper())  # which JupyterLab reads
    for kind in ("keyDown", "keyUp"):
        page.send("Input.dispatchKeyEvent", type=kind, key=key, windowsVirtualKeyCode=code)


def wait_for_text(page, text, seconds=60):
    try:
        page.until(f"{TEXTS}.some(e => e.textContent.includes({text!r}))", seconds)
    except TimeoutError as error:
        shown = page.ask(f"{TEXTS}.filter(e => e.offsetParent).map(e => e.innerText)")
        raise TimeoutError(f"{text!r} is not among {shown}") from error


def choose_tool(page, name):
    """Press a tool, and wait for its hint: a browser may hold back a widget's new value."""
    press(page, name)
    wait_for_text(page, HINTS[name])
