"""The keys of an editor that was clicked last, in place of the notebook's own shortcuts."""

from __future__ import annotations

from collections.abc import Callable

import anywidget

SCRIPT = """
const MIN_PAUSE_MS = 250; // a quicker key would answer a question that nobody has seen
const KEEP_FOCUS = "input, select, textarea";
export default {
  render({ model, el }) {
    const ended = new AbortController();
    const options = { capture: true, signal: ended.signal };
    const editor = () => el.closest(".stereo-keys");
    const isStepper = () => editor()?.matches(".stereo-stepper");
    let pressedAt = -Infinity;

    // The notebook, a canvas, or a button that is then disabled would take the focus.
    const focus = (root) => {
      root.tabIndex = 0;
      root.style.outline = "none";
      setTimeout(() => root.focus({ preventScroll: true }));
    };
    window.addEventListener("pointerup", ({ target }) => {
      if (editor()?.contains(target) && !target.closest(KEEP_FOCUS)) focus(editor());
    }, options);
    window.addEventListener("change", ({ target }) => {
      if (isStepper() && editor().contains(target) && target.matches("select")) focus(editor());
    }, options);

    // A stepper needs no first click: it is enough that its cell is chosen, or is under the mouse.
    const isMeant = (target) => {
      if (target.matches("input[type=text], textarea") || target.isContentEditable) return false;
      if (editor()?.contains(target)) return true;
      if (!isStepper() || target.matches(KEEP_FOCUS)) return false;
      return editor().matches(":hover") || target === editor().closest(".jp-Cell");
    };

    // The window hears a key before the notebook does.
    window.addEventListener("keydown", (event) => {
      let { key } = event;
      if (!isMeant(event.target) || event.altKey) return;
      if (event.ctrlKey || event.metaKey) {
        if (!/^[zy]$/i.test(key)) return;
        if (event.shiftKey) key = "y";
      }
      if (!/^(\\S|Escape)$/.test(key)) return;
      event.preventDefault();
      event.stopImmediatePropagation();
      if (event.repeat) return;
      const buttons = [...editor().querySelectorAll("button")];
      const button = buttons.find((each) => each.textContent.endsWith(`(${key.toUpperCase()})`));
      if (!button) {
        model.send(key.toLowerCase());
      } else if (event.timeStamp - pressedAt > MIN_PAUSE_MS) {
        pressedAt = event.timeStamp;
        button.click();
      }
    }, options);
    return () => ended.abort();
  },
};
"""


class Keys(anywidget.AnyWidget):
    """Within a box of the class "stereo-keys", the key V presses a button such as "Visible (V)".

    Other keys go to `on_key`, in lower case; so do Ctrl+Z and Ctrl+Y.
    """

    _esm = SCRIPT
    _css = ".stereo-waiting { opacity: 0.4; pointer-events: none; }"

    def __init__(self, on_key: Callable[[str], None]) -> None:
        super().__init__()
        self.on_msg(lambda _, key, __: on_key(key))
