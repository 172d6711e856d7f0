"""One notebook in a served JupyterLab: every live view under the mouse, then its saved copy.

The tests follow each other like the cells, and share one kernel and one page: both are slow to
start.
"""

import json
from urllib.parse import urlsplit

import nbformat
import numpy as np
import pytest
from headless_chromium import difference, first_coloured, saturation, settled, wait_for
from inspector_page import HINTS, wait_for_text
from served_lab import CELL, run, wait_for_notebook

# There is no display, so the last two backends fail to load; the live views must work regardless.
BACKEND = """
import matplotlib.pyplot as plt
%matplotlib inline
plt.plot([1, 2])
failed = []
for name in ("tk", "qt"):
    try:
        get_ipython().run_line_magic("matplotlib", name)
    except Exception:
        failed.append(name)
assert "qt" in failed
backend = plt.get_backend()
"""
SCAN = """
import json, warnings
warnings.filterwarnings("ignore")
import numpy as np
from hyperspy_stereo import Diffraction4DStereo
from hyperspy_stereo.simulation import simulate_scan
truth = simulate_scan((96, 128), (48, 48), seed=21, n_lines=7, line_width=2.0)
s = Diffraction4DStereo(truth.stack)
for axis in s.axes_manager.navigation_axes:
    axis.scale, axis.units = truth.pixel_size, "nm"
s.calibrate_disc(60, vacuum=truth.vacuum)
s.calibrate_kikuchi(azimuth=truth.kikuchi_azimuth).calibrate_rotation(rotation=truth.scan_rotation)
"""
EXPLORE = "explorer = s.interactive_stereo()\nexplorer"
# Where the left detector and the middle of the disc lie, as fractions of the figure from its top.
PLACES = """
def places():
    figure, ax = explorer.figure, explorer._artists.axes["pattern"]
    points = [explorer.detectors.positions[0], explorer.detectors.disc.centre]
    at = ax.transData.transform(points) / (figure.bbox.width, figure.bbox.height)
    return [[x, 1 - y] for x, y in at]
print(json.dumps(places()))
"""
LINES = """
from hyperspy_stereo import DislocationNetwork
rng = np.random.default_rng(4)
t = np.linspace(-1, 1, 100)[:, None]
parts = [rng.uniform((0, 0, -90), (800, 600, 90)) + 90 * t * rng.normal(size=3)
         + 15 * np.sin(6 * t + 6 * rng.random()) * rng.normal(size=3) for _ in range(40)]
network = DislocationNetwork(np.vstack(parts), np.repeat(np.arange(40), 100), units="nm",
                             image_shape=(600, 800))
view = network.plot();
print("and more")
"""
# Points of two lines as the browser has them, y up.
ENDS = """
from hyperspy_stereo.plotting import to_y_up
print(json.dumps(to_y_up(network.points[[150, 2960]]).tolist()))
"""
MEASURED = """
m = view.measurement
same = np.array_equal([m.start, m.end], network.points[[150, 2960]])
print(json.dumps([same, round(m.distance, 1)]))
"""
PANEL = """
panel = explorer.pair.gui(method="ridge", crystal="TiAl", zone_axis=(1, 1, 0), g=(0, 0, 2))
"""
EDIT = "editor = panel.network.edit(explorer.pair)\neditor"
# Lines, corrections, and the middle and the ends of the longest line as fractions of the view.
EDITED = """
longest = max(editor.lines.reproject(editor.lines.incidence[0]), key=len)
points = (longest[[len(longest) // 2, 0, -1]] + 0.5) / editor.lines.image_shape[::-1]
print(json.dumps([editor.lines.n_lines, editor.history, points.tolist()]))
"""
AGAIN = "view"
CONTRAST = """
from hyperspy_stereo.widgets import ContrastExplorer
ContrastExplorer(shape=(24, 32))
"""
SAME_BACKEND = "assert plt.get_backend() == backend"
# In the order of the page, not of running: what is looked for in the saved copy is at the top.
CELLS = [
    *(LINES, AGAIN, CONTRAST, BACKEND, SCAN, EXPLORE, PLACES),
    *(ENDS, MEASURED, PANEL, EDIT, EDITED, SAME_BACKEND),
]
# Notices that these versions of JupyterLab and its extensions always write.
# anywidget complains of a view that takes more than 2 s, as on a busy machine; the other tests
# check that the views appear.
KNOWN = ("favicon", "jupyterlab_pygments", "[anywidget] Failed to initialize model")

TABS = "[...document.querySelectorAll('.lm-TabBar-tab, .p-TabBar-tab')]"
BUTTONS = "[...document.querySelectorAll('button')]"
FIGURE = "document.querySelector('.jupyter-matplotlib-canvas-div')"
STATUS = "[...document.querySelectorAll('.widget-html-content')]"
ANGLE = f"{STATUS}.map(e => e.textContent).find(t => t.includes('stereo angle'))"
SCENES = "[...document.querySelectorAll('canvas')].filter(c => c.closest('.jupyter-widgets') && " \
         "!c.closest('.jupyter-matplotlib') && c.width > 300)"  # fmt: skip
# The ends of the depths that are shown, next to the last figure's slider.
DEPTHS = (
    "[...document.querySelectorAll('.widget-readout')].findLast(e => e.textContent.includes('–'))"
)
# Where a point of the last ipyvolume figure is on the page.
ON_SCREEN = """(([x, y, z]) => {
  const view = window.last_figure, own = view.renderer.domElement.getBoundingClientRect();
  const m = view.camera.projectionMatrix.clone().multiply(view._get_view_matrix()).elements;
  const [a, b, , w] = [0, 1, 2, 3].map((i) => m[i] * x + m[4 + i] * y + m[8 + i] * z + m[12 + i]);
  return [own.left + (a / w + 1) / 2 * own.width, own.top + (1 - b / w) / 2 * own.height];
})(%s)"""
COPY = "document.querySelector('.stereo-copy iframe')"
COPY_DRAWN = f"{COPY}?.contentDocument?.querySelector('#view')?.width > 300"
ERROR = "document.body.innerText.includes('Error displaying widget')"


@pytest.fixture(scope="module")
def page(lab, browser):
    """The notebook, opened, with its kernel ready."""
    page = browser.page()
    lab.open(page, CELLS)
    yield page
    page.close()


def execute(page, *cells: str) -> str:
    """Run cells; return an expression for the last one."""
    for cell in cells:
        run(page, CELLS.index(cell), 180)
    return f"{CELL}[{CELLS.index(cells[-1])}]"


def printed(page, cell: str):
    """Run a cell, and read the JSON that it prints."""
    page.ask(f"{CELL}[{CELLS.index(cell)}].model.clearExecution()")  # or an earlier run would count
    outputs = f"{execute(page, cell)}.model.sharedModel.outputs"
    return json.loads(page.ask(f"[].concat({outputs}[0].text).join('')"))


def show_view(page, cell: str) -> None:
    """Run a cell with a 3D view, which must appear once and without its lasting copy."""
    node = f"{execute(page, cell)}.node"
    page.until(f"{node}.querySelector('.whole-readout')")
    assert page.ask(f"{node}.querySelectorAll('.whole-readout').length") == 1
    copies = f"[...{node}.querySelectorAll('.stereo-copy')]"
    page.until(f"{copies}.every(e => e.getBoundingClientRect().height === 0)")


def press(page, name: str) -> None:
    """Click a button of the widgets by its text."""
    page.ask(f"{BUTTONS}.find(b => b.textContent.trim() === {name!r}).click()")


def test_dragging_a_detector_changes_the_pair_and_the_printed_angle(page, pictures):
    execute(page, BACKEND, SCAN, EXPLORE)
    page.until(f"{FIGURE}?.clientWidth > 300 && {ANGLE}")
    detector, middle = printed(page, PLACES)
    box = page.box(FIGURE)
    first_coloured(page, box)
    before = settled(page, box, path=pictures / "detectors_before.png")
    text = page.ask(ANGLE)
    at = [np.array(box[:2]) + np.array(p) * box[2:] for p in (detector, middle)]
    page.drag(at[0], at[0] + 0.45 * (at[1] - at[0]))
    angle = float(text.split("stereo angle ")[1].split("°")[0])
    page.until(f"parseFloat({ANGLE}.split('stereo angle ')[1]) < {0.75 * angle}")
    page.until(f"{ANGLE}.includes('virtual_stereo(positions=')")
    # Right of the pattern: the anaglyph and the two views.
    views = slice(int(0.37 * before.shape[1]), None)

    def have_views_changed():
        after = settled(page, box, path=pictures / "detectors_after.png")
        return difference(before[:, views], after[:, views]) > 0.05

    wait_for(have_views_changed, 40, "the views of the moved detector")
    assert saturation(before[:, views]) > 0.02


def test_the_3d_picture_is_coloured_and_turns(page, pictures):
    show_view(page, LINES)
    page.until(f"{SCENES}.length > 0", 30)
    box = page.box(f"{SCENES}[0]")
    first_coloured(page, box)
    before = settled(page, box, path=pictures / "scene_before.png")
    x, y, width, height = box
    page.drag((x + 0.6 * width, y + 0.5 * height), (x + 0.4 * width, y + 0.4 * height))
    path = pictures / "scene_after.png"
    wait_for(lambda: difference(before, settled(page, box, path)) > 0.05, 40, "the lines to rotate")
    assert saturation(before) > 0.03


def test_two_clicks_on_lines_measure_between_them(page, pictures):
    ends = printed(page, ENDS)
    press(page, "Measure")
    page.until(f"{STATUS}.some(e => e.textContent.includes('depth difference'))")
    box = page.box(f"{SCENES}[0]")
    settled(page, box)
    for end in ends:
        text = page.ask(f"{STATUS}.map(e => e.textContent).join('')")
        page.click(page.ask(ON_SCREEN % end))
        page.until(f"{STATUS}.map(e => e.textContent).join('') !== {text!r}")
    settled(page, box, path=pictures / "scene_measured.png")
    same, distance = printed(page, MEASURED)
    assert same
    assert page.ask(f"{STATUS}.some(e => e.textContent.includes('{distance:.0f}'))")


def test_the_panels_buttons_run_the_chain(page, pictures):
    execute(page, PANEL)
    page.until(f"{BUTTONS}.some(b => b.textContent.trim() === 'Run all')")
    count = page.ask(f"{SCENES}.length")
    for name, title in (("Detect", "2 Detect"), ("Match", "3 Match")):
        page.ask(
            f"{TABS}.find(t => t.textContent === '{title}').dispatchEvent("
            "new PointerEvent('pointerdown', {bubbles: true, button: 0}))"
        )
        press(page, name)
        page.until(f"{STATUS}.some(e => e.textContent.includes('{title}:'))", 60)
        box = page.box("document.querySelector('.widget-tab').parentElement")
        settled(page, box, path=pictures / f"panel_{name.lower()}.png")
    press(page, "Run all")
    page.until(f"{STATUS}.some(e => e.textContent.includes('5 Crystal:'))", 60)
    page.until(f"{SCENES}.length > {count}", 30)
    box = page.box("document.querySelector('.widget-tab').parentElement")
    settled(page, box, path=pictures / "panel_crystal.png")
    assert page.ask("document.querySelectorAll('.widget-tab table tbody tr').length") > 0
    tab = page.box(f"{TABS}.find(t => t.textContent === '4 Lines in 3D')")
    page.click((tab[0] + tab[2] / 2, tab[1] + tab[3] / 2))
    page.until(f"{SCENES}.slice(-1)[0].getBoundingClientRect().width > 300")
    # Lines whose Burgers vector is not determined are grey, and so are the images.
    box = page.box(f"{SCENES}.slice(-1)[0]")
    wait_for(lambda: (page.picture(box).min(axis=-1) < 0.6).mean() > 0.02, 60, "lines in 3D")
    page.picture(None, pictures / "panel_lines.png")
    page.ask(f"{DEPTHS}.textContent = '−1021 – 1008'")
    needed, given = page.ask(f"[{DEPTHS}.scrollWidth, {DEPTHS}.clientWidth]")
    assert needed <= given
    code = page.ask("document.querySelector('.widget-textarea textarea').value")
    assert "maps = pair.detect_dislocations(method='ridge')" in code
    assert "foil = FoilOrientation('TiAl', zone_axis=(1, 1, 0), g=(0, 0, 2)" in code


def test_lines_are_deleted_and_drawn_with_the_mouse(page, pictures):
    canvas = f"{execute(page, EDIT)}.node.querySelector('.jupyter-matplotlib-canvas-div')"
    page.until(f"{canvas}?.getBoundingClientRect().width > 300")
    count, _, (middle, *ends) = printed(page, EDITED)
    settled(page, page.box(canvas), path=pictures / "editor_before.png")

    def use(tool: str, points: list, status: str) -> None:
        """Choose a tool, click on the view, and wait for the status line."""
        press(page, tool)
        wait_for_text(page, HINTS[tool])
        box = np.array(page.box(canvas))
        for point in points:
            page.click(tuple(box[:2] + np.array(point) * box[2:]))
        page.until(f"{STATUS}.some(e => e.textContent.includes({status!r}))")

    use("Delete", [middle], f"{count - 1} lines. Deleted:")
    use("Draw", ends, f"{count} lines. Drew:")
    settled(page, page.box(canvas))
    page.picture(None, pictures / "editor.png")
    _, history, _ = printed(page, EDITED)
    assert [call.split("(")[0] for call in history] == ["editor.delete", "editor.draw"]


def test_nothing_went_wrong_and_nothing_left_the_machine(page):
    wrong = [error for error in page.errors if not any(known in error for known in KNOWN)]
    assert wrong == []
    hosts = {urlsplit(url).hostname for url in page.requests if url.startswith(("http", "ws"))}
    assert hosts == {"127.0.0.1"}


# The saved notebook, without its kernel --------------------------------------------------------


@pytest.fixture(scope="module")
def saved(page, lab):
    """The file of the notebook, whose views were seen live and whose kernel was shut down."""
    show_view(page, AGAIN)
    slider = f"{execute(page, CONTRAST)}.node.querySelector('.widget-slider')"
    page.until(f"{slider}?.getBoundingClientRect().height")
    execute(page, SAME_BACKEND)
    page.ask("book.context.save().then(() => 0)")
    page.ask("book.sessionContext.shutdown().then(() => 0)")
    return lab.folder / "stereo.ipynb"


def test_it_turns_when_it_is_opened_the_next_day(saved, page, lab, pictures):
    page.ask("delete window.jupyterapp")
    page.open(f"{lab.address}/doc/tree/{saved.name}?reset")
    wait_for_notebook(page)
    page.until(COPY_DRAWN, 60)
    box = page.box(COPY)
    first_coloured(page, box)
    before = page.picture(box, pictures / "next_day.png")
    x, y, width, height = box
    page.drag((x + 0.5 * width, y + 0.6 * height), (x + 0.3 * width, y + 0.5 * height))
    wait_for(lambda: abs(page.picture(box) - before).mean() > 0.01, 20, "the copy to turn")
    assert not page.ask(ERROR)
    page.ask(f"{CELL}[{CELLS.index(CONTRAST)}].node.scrollIntoView()")
    page.until("document.querySelector('.stereo-copy img')?.getBoundingClientRect().height > 200")


def test_a_notebook_of_somebody_else_shows_a_picture(saved, page, lab, pictures):
    notebook = json.loads(saved.read_text())
    notebook["cells"] = notebook["cells"][:1]
    notebook["cells"][0]["source"] = "# the server has not signed this"
    (lab.folder / "sent.ipynb").write_text(json.dumps(notebook))
    options = "{path: 'sent.ipynb', kernelPreference: {shouldStart: false, canStart: false}}"
    page.ask(f"jupyterapp.commands.execute('docmanager:open', {options}).then(w => (sent = w, 0))")
    # The trusted notebook is still open, and its style applies to the whole page.
    page.until("sent.node.querySelector('.jp-RenderedImage img')?.offsetWidth > 300", 60)
    page.picture(None, pictures / "sent.png")
    assert not page.ask(ERROR)


def test_it_turns_on_a_web_page(saved, browser, pictures, tmp_path):
    from nbconvert import HTMLExporter

    notebook = nbformat.read(saved, 4)
    notebook.cells = notebook.cells[:1]
    path = tmp_path / "stereo.html"
    path.write_text(HTMLExporter().from_notebook_node(notebook)[0], encoding="utf-8")
    page = browser.page()
    page.open(path.as_uri())
    page.until(COPY_DRAWN, 60)
    box = page.box(COPY)
    first_coloured(page, box)
    assert saturation(page.picture(box, pictures / "web_page.png")) > 0.01
    page.close()
