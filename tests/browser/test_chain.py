"""The README's chain on a lazy Merlin file, and the inspector of segments, in JupyterLab."""

import pytest
from headless_chromium import first_coloured, saturation, settled
from served_lab import CELL, printed, run

from hyperspy_stereo.datasets.demo_scan import load_demo_scan
from hyperspy_stereo.simulation.files import write_mib

CHAIN = """
import hyperspy.api as hs
s = hs.load("chain.mib", lazy=True, signal_type="Diffraction4D-Stereo")
s.axes_manager.navigation_axes.set(scale=3.0, units="nm")
s.calibrate_disc(convergence_angle=60).calibrate_kikuchi().calibrate_rotation(defocus_sign=1)
lines = s.virtual_stereo().detect_dislocations().reconstruct()
print(lines.topology_score())
lines.plot()
"""
SEGMENTS = """
views = s.virtual_stereo(segments=16)
editor = views.detect_dislocations().reconstruct().inspect(views)
editor
"""
STATE = "import json; print(json.dumps([s._lazy, lines.metadata.Stereo.Detection.read]))"
SECONDS = 400  # for a cell, which may have to compile on a busy machine


@pytest.fixture(scope="module")
def page(lab, browser):
    counts = load_demo_scan()[0].data
    write_mib(lab.folder / "chain.mib", counts, scan=counts.shape[:2])
    page = browser.page()
    lab.open(page, [CHAIN, SEGMENTS, STATE], "chain.ipynb")
    yield page
    page.close()


def scene_of(page, number):
    """Return the picture of the 3D view in a cell."""
    canvas = f"[...{CELL}[{number}].node.querySelectorAll('canvas')].findLast(c => c.width > 150)"
    page.until(canvas, 120)
    box = page.box(canvas)
    first_coloured(page, box)
    return settled(page, box)


def test_the_chain_has_one_bar_no_red_block_and_a_live_view(page, pictures):
    run(page, 0, SECONDS)
    assert saturation(scene_of(page, 0)) > 0.005
    page.picture(path=pictures / "chain.png")
    outputs = f"{CELL}[0].model.sharedModel.outputs.filter(o => o.output_type === 'stream')"
    streams = page.ask(f"{outputs}.map(o => [o.name, [].concat(o.text).join('')])")
    assert [text for name, text in streams if name == "stderr"] == []
    rows = "".join(text for _, text in streams).split("\n")
    assert sum("|" in row and "%" in row for row in rows) == 1, rows
    assert printed(page, 2) == [True, "scan"]


def test_segments_open_in_the_inspector_which_does_not_offer_to_refine(page, pictures):
    run(page, 1, SECONDS)
    button = f"[...{CELL}[1].node.querySelectorAll('button')].find(b => b.innerText === 'Refine')"
    page.until(button, 120)
    assert page.ask(f"{button}.disabled")
    assert saturation(scene_of(page, 1)) > 0.002
    page.picture(path=pictures / "segment_inspector.png")
