// SPDX-License-Identifier: GPL-3.0-or-later
// Part of hyperspy_stereo, Copyright (C) 2026 The hyperspy_stereo developers.
// Companion of an ipyvolume figure. It reports clicks on the picture, which ipyvolume does not;
// doubles the resolution for smooth edges if a graphics card does the drawing; and hides the copy
// that the notebook keeps for when there is no kernel (widgets/cell_output.py).
const STILL = 4; // px that the mouse may move in a click; more is a drag, which rotates
const SOFTWARE = /swiftshader|llvmpipe|software|basic render/i;

function hasCard() {
  const gl = document.createElement("canvas").getContext("webgl");
  if (!gl) return false;
  const names = gl.getExtension("WEBGL_debug_renderer_info");
  const name = gl.getParameter(names ? names.UNMASKED_RENDERER_WEBGL : gl.RENDERER);
  gl.getExtension("WEBGL_lose_context")?.loseContext();
  return !SOFTWARE.test(name);
}

async function viewOf(figure, canvas) {
  for (const promise of Object.values(figure.views ?? {})) {
    const view = await promise;
    if (view.renderer?.domElement === canvas) return view;
  }
  return null;
}

async function figureOf(model) {
  const name = model.get("figure").replace("IPY_MODEL_", "");
  const figure = await model.widget_manager.get_model(name);
  if (hasCard()) figure.set("pixel_ratio", Math.max(2, window.devicePixelRatio || 1));
  return figure;
}

// Waits for nothing: anywidget gives up after two seconds, which a busy machine needs for a figure.
function initialize({ model }) {
  const found = figureOf(model);
  let pressed = null;
  const press = (event) => { pressed = event; };
  const release = async (event) => {
    const start = pressed;
    pressed = null;
    if (!start || start.target !== event.target || event.target.tagName !== "CANVAS") return;
    if (Math.hypot(event.clientX - start.clientX, event.clientY - start.clientY) > STILL) return;
    const box = event.target.getBoundingClientRect();
    const at = [event.clientX - box.left, event.clientY - box.top];
    const figure = await found;
    const view = await viewOf(figure, event.target);
    if (!view || figure.get("stereo")) return; // in stereo two pictures share the canvas
    const matrix = view.camera.projectionMatrix.clone().multiply(view._get_view_matrix());
    model.send({ at, size: [box.width, box.height], matrix: [...matrix.elements] });
  };
  document.addEventListener("pointerdown", press, true);
  document.addEventListener("pointerup", release, true);
  const style = document.createElement("style");
  style.textContent = `#copy-${model.get("figure").replace("IPY_MODEL_", "")} { display: none; }`;
  document.head.append(style);
  return () => {
    style.remove();
    document.removeEventListener("pointerdown", press, true);
    document.removeEventListener("pointerup", release, true);
  };
}

export default { initialize };
