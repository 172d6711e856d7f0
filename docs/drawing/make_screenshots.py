"""Screenshots of the widgets in a JupyterLab: ``python docs/drawing/make_screenshots.py``.

Needs Chromium and what the browser tests need.
"""

import io
import sys
import tempfile
import time
from pathlib import Path

import numpy as np
from PIL import Image

DOCS = Path(__file__).parents[1]
sys.path.insert(0, str(DOCS.parent / "tests" / "browser"))

from headless_chromium import Browser, first_coloured, settled  # noqa: E402
from served_lab import Lab, run  # noqa: E402

from hyperspy_stereo.plotting.turntable import palette_sample  # noqa: E402

DATA = f"""
import sys, warnings
warnings.filterwarnings("ignore")
sys.path.insert(0, {str(DOCS / "drawing")!r})
from make_live_pictures import calibrated_scan
pair = calibrated_scan().virtual_stereo()
lines = pair.detect_dislocations(method="ridge", show_progressbar=False).reconstruct()
"""
VIEW = "view = lines.plot(images=pair)\nview"
PANEL = """
panel = pair.gui(method="ridge", crystal="TiAl", zone_axis=(1, 1, 0), g=(0, 0, 2))
panel.run("crystal")
None
"""
EDIT = """
from hyperspy_stereo.datasets import stereo_pair
editor = stereo_pair().detect_dislocations(show_progressbar=False).edit()
editor
"""
INSPECT = """
from hyperspy_stereo.datasets.demo_scan import load_demo_scan
s = load_demo_scan()[0].calibrate_disc().calibrate_rotation(defocus_sign=1).calibrate_crystal("Ni")
editor = s.inspect(s.refine(s.reconstruct())).select(0)
"""
INSPECT_SERIES = f"""
from pathlib import Path
from benchmarks.fields.ground import field_paths, load_field
from hyperspy_stereo import reconstruct_series
folder = Path({str(DOCS.parent)!r}, "benchmark_data")
images, given, _ = load_field(field_paths("development", 2, folder)[1])
editor = reconstruct_series(images, **given).inspect(images).select(10)
"""
ASK = """
from hyperspy_stereo import datasets, reconstruct_series
datasets.write_example("field")
network = reconstruct_series("nickel_field", "Ni", holder_axis=123, pattern_rotation=25)
editor = network.inspect("nickel_field")
"""
SCENES = (
    "[...document.querySelectorAll('canvas')]"
    ".filter(c => c.closest('.jupyter-widgets') && c.width > 300)"
)
BUTTONS = "[...document.querySelectorAll('button')]"
COLOURS = 220  # of a palette


def save(picture: np.ndarray, name: str) -> None:
    pixels = np.rint(255 * picture).astype(np.uint8)
    palette = Image.fromarray(palette_sample(pixels)).quantize(COLOURS)
    image = Image.fromarray(pixels).quantize(palette=palette, dither=Image.Dither.NONE)
    buffer = io.BytesIO()
    image.save(buffer, "png", optimize=True)
    (DOCS / "pictures" / name).write_bytes(buffer.getvalue())


def editor(browser: Browser, lab: Lab, cells: list[str], name: str) -> None:
    """Lines under the tools that correct them."""
    page = browser.page((1050, 900))
    lab.open(page, cells, f"{name}.ipynb")
    for number in range(len(cells)):
        run(page, number, 300)
    output = "document.querySelector('.jupyter-matplotlib')?.closest('.jp-OutputArea-output')"
    page.until(output)
    if name == "question":
        page.ask(f"{BUTTONS}.find(b => b.innerText.includes('Questions')).click()")
        output = "document.querySelector('.stereo-keys')?.closest('.jp-OutputArea-output')"
        page.until(output)
    time.sleep(6)
    # A palette would lose the greys of the image among the colours of the lines.
    pixels = np.rint(255 * settled(page, page.box(output))).astype(np.uint8)
    Image.fromarray(pixels).save(DOCS / "pictures" / f"{name}.png", optimize=True)


def main() -> None:
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        places = [Path(folder, name) for name in ("chromium", "jupyter")]
        for place in places:
            place.mkdir()
        browser, lab = Browser(places[0], (1180, 1320)), Lab(places[1])
        try:
            page = browser.page()
            lab.open(page, [DATA, VIEW, PANEL])
            run(page, 0, 400)
            run(page, 1)
            page.until(f"{SCENES}.length > 0")
            first_coloured(page, page.box(f"{SCENES}[0]"))
            page.ask(f"{BUTTONS}.find(b => b.textContent.trim() === 'Measure').click()")
            for place, line in ((-2, 2), (-1, 3)):
                page.ask(
                    "(() => { const i = [...document.querySelectorAll('.widget-dropdown select')]"
                    f".at({place}); i.selectedIndex = {line};"
                    "i.dispatchEvent(new Event('change', {bubbles: true})); })()"
                )
            time.sleep(4)
            box = page.box(f"{SCENES}[0].closest('.jp-OutputArea-output')")
            save(settled(page, box), "view_measuring.png")
            run(page, 2, 400)
            page.until("document.querySelectorAll('.widget-tab table tbody tr').length > 0")
            time.sleep(2)
            box = page.box("document.querySelector('.widget-tab').parentElement")
            save(settled(page, box), "panel_crystal.png")
            page.close()
            editor(browser, lab, [EDIT], "editor")
            editor(browser, lab, [INSPECT, "editor"], "inspector")
            editor(browser, lab, [INSPECT_SERIES, "editor"], "series_inspector")
            editor(browser, lab, [ASK, "editor"], "question")
        finally:
            lab.close()
            browser.close()


if __name__ == "__main__":
    main()
