"""Clicks on the widgets of a panel are handled in their order, also by a busy kernel."""

from inspector_page import press, wait_for_text
from served_lab import printed, run

PANEL = """
import json, time
import ipywidgets as widgets
from hyperspy_stereo.widgets.cell_output import prepare_for_mouse
status, handled = widgets.HTML("ready"), []
def handle(button):
    time.sleep(1.0 if button.description == "Slow" else 0.0)
    handled.append(button.description)
    button.tooltip = status.value = f"{len(handled)} clicks"
buttons = [widgets.Button(description=name) for name in ("Quick", "Slow")]
for button in buttons:
    button.on_click(handle)
panel = widgets.HBox([*buttons, status])
prepare_for_mouse(panel)
panel
"""


def test_a_widget_that_was_used_before_does_not_overtake_a_new_one(lab, browser):
    page = browser.page()
    lab.open(page, [PANEL, "print(json.dumps(handled))"], "order.ipynb")
    run(page, 0)
    wait_for_text(page, "ready")
    press(page, "Quick")
    wait_for_text(page, "1 clicks")
    press(page, "Slow")
    press(page, "Quick")
    wait_for_text(page, "3 clicks")
    assert printed(page, 1) == ["Quick", "Slow", "Quick"]
    page.ask("book.sessionContext.shutdown().then(() => 0)")
    page.close()
