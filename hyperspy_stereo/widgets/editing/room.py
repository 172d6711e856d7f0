"""How much of the browser's window an output has, which only the browser knows."""

from __future__ import annotations

import anywidget
import traitlets

SCRIPT = """
const PAUSE_MS = 200; // after the last change, so that a dragged window is not drawn at each step

export default {
  render({ model, el }) {
    let timer;
    const report = () => {
      if (!el.clientWidth) return; // its tab is hidden
      const notebook = el.closest(".jp-WindowedPanel-outer");
      model.set("size", [el.clientWidth, notebook?.clientHeight ?? window.innerHeight]);
      model.save_changes();
    };
    const reportSoon = () => {
      clearTimeout(timer);
      timer = setTimeout(report, PAUSE_MS);
    };
    const observer = new ResizeObserver(reportSoon);
    observer.observe(el);
    window.addEventListener("resize", reportSoon);
    return () => {
      observer.disconnect();
      window.removeEventListener("resize", reportSoon);
    };
  },
};
"""


class Room(anywidget.AnyWidget):
    """An empty row, whose `size` is its own width and the height of the notebook, in px."""

    _esm = SCRIPT
    size = traitlets.List(traitlets.Int(), [0, 0]).tag(sync=True)
