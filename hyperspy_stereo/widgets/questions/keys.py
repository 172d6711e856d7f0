"""Keys that press the buttons of a pane, in place of the notebook's own shortcuts."""

from __future__ import annotations

import anywidget

SCRIPT = """
export default {
  render({ el }) {
    const press = (event) => {
      if (event.ctrlKey || event.metaKey || event.altKey || event.repeat) return;
      if (event.target.matches("input, select, textarea")) return;
      const buttons = [...event.currentTarget.querySelectorAll("button")];
      const button = buttons.find((b) => b.textContent.endsWith(`(${event.key.toUpperCase()})`));
      if (!button) return;
      event.preventDefault();
      event.stopPropagation();
      button.click();
    };
    // The element gets its place in the page only after this function has returned.
    const observer = new ResizeObserver(() => {
      const pane = el.closest(".stereo-keys");
      if (!pane) return;
      observer.disconnect();
      pane.tabIndex = 0;
      pane.dataset.lmSuppressShortcuts = "true";
      pane.addEventListener("keydown", press);
      pane.focus({ preventScroll: true });
    });
    el.style.minHeight = "1px";
    observer.observe(el);
    return () => observer.disconnect();
  },
};
"""


class Keys(anywidget.AnyWidget):
    """Within a box of the class "stereo-keys", the key V presses a button such as "Visible (V)"."""

    _esm = SCRIPT
