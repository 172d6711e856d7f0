"""The parts of the inspector in a page of JupyterLab."""

import numpy as np
from served_lab import printed

LAPTOP = (1280, 800)
IMAGE, SECTION = (
    f"document.querySelectorAll('.jupyter-matplotlib-canvas-div')[{n}]" for n in (0, 1)
)
SCENE = "window.last_figure?.renderer?.domElement"
TEXTS = "[...document.querySelectorAll('.widget-html-content')]"
TABLE = "document.querySelector('.stereo-line-list select')"
NOTEBOOK = "document.querySelector('.jp-WindowedPanel-outer')"
WHOLE = f"{TABLE}.closest('.jp-OutputArea-output')"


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


def wait_for_text(page, text, seconds=60):
    page.until(f"{TEXTS}.some(e => e.textContent.includes({text!r}))", seconds)


DIFFERENCE = """[...document.querySelectorAll('.widget-checkbox')]
    .find(box => box.innerText.includes('Difference')).querySelector('input')"""
# For a notebook: a well seen line, and where its ends and its middle are in the image.
REDRAWN = """
import numpy as np
pane, table = editor._panel.image, editor.lines.contrast_table()
is_clear = (table.iloc[:, 2] == "visible") & table.burgers.str.startswith("1/2")
inside = [path[np.abs((pane.ax.transData - pane.ax.transAxes).transform(path) - 0.5).max(1) < 0.48]
          for path in pane._paths]
line = max(table.line[is_clear], key=lambda line: len(inside[line]))
x, y = (pane.ax.transData.transform(inside[line]) / pane.figure.bbox.size).T
columns, rows = np.rint(inside[line] - editor._evidence.corner).astype(int).T
print(json.dumps([table.burgers[line], line, np.column_stack([x, 1 - y]).tolist()]))
"""
AFTER_REDRAWING = """
grey = float(pane.ax.images[0].get_array()[rows, columns].mean())
n_junctions = len(editor.lines.junction_table())
print(json.dumps([grey, n_junctions, editor.lines.contrast_table().burgers.iloc[-1]]))
"""


def redraw_from_difference(page, cells, picture):
    """Delete a line, see it in the difference, draw it again and refine; then undo all that."""
    vector, line, path = printed(page, cells.index(REDRAWN))
    page.click(on_screen(page, DIFFERENCE))
    page.click(on_screen(page, f"{TABLE}.options[{line}]"))
    wait_for_text(page, f"Line {line}:")
    explained, n_junctions, _ = printed(page, cells.index(AFTER_REDRAWING))
    press(page, "Delete")
    page.click(on_screen(page, IMAGE, path[len(path) // 2]))
    wait_for_text(page, "editor.delete(")
    assert printed(page, cells.index(AFTER_REDRAWING))[0] < explained - 0.2
    press(page, "Draw")
    page.box(WHOLE)
    page.picture(None, picture)
    for end in (path[0], path[-1]):
        page.click(on_screen(page, IMAGE, end))
    wait_for_text(page, "editor.draw(")
    press(page, "Refine")
    wait_for_text(page, "the one before it", 400)
    assert printed(page, cells.index(AFTER_REDRAWING))[1:] == [n_junctions, vector]
    for text in ("editor.draw(", "editor.delete(", "as detected"):
        press(page, "Undo")
        wait_for_text(page, text)
    press(page, "Select")
