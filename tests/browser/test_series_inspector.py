"""By mouse, a line of a series is dragged and a vector set; then a fit, and the file reopened."""

import warnings
from dataclasses import replace

import numpy as np
import pytest
from headless_chromium import first_coloured, settled
from inspector_page import (
    LAPTOP,
    NOTEBOOK,
    SCENE,
    SECTION,
    TABLE,
    WHOLE,
    on_screen,
    places_of_panes,
    press,
    wait_for_text,
)
from served_lab import printed, run

from benchmarks.scans.proving_ground import as_signal
from benchmarks.scans.series_ground import ROUTES, simulated_series
from hyperspy_stereo import load, reconstruct_series
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.series.by_hand.difference import difference_image

START = """
import json, warnings
from hyperspy_stereo import load
warnings.simplefilter("ignore")
scans = [load(f"series_{number}.hspy", lazy=True) for number in range(2)]
network = load("series.npz")
editor = network.inspect(scans, "series_edits.json", show_progressbar=False)
editor
"""
STATE = """
section, table = editor._panel.section, editor.lines.contrast_table()
middle = section._curve.get_xydata()[len(section._curve.get_xdata()) // 2]
x, y = section.ax.transData.transform(middle) / section.figure.bbox.size
print(json.dumps({
    "on_curve": (x, 1 - y),
    "candidate": editor._panel.series_bar.candidates[0].description,
    "code": editor.code,
    "burgers": list(table.burgers),
    "chosen_by": list(table.get("chosen_by", [])),
    "points": editor.lines.points.tolist(),
}))
"""
CELLS = [START, STATE]


def save_series(folder):
    """Write two uncalibrated scans, and return their network."""
    kind, route = ROUTES["one_zone"]
    kind = replace(kind, crystals=("Ni",), density=(1.8e-4, 1.8e-4), dirt=(0.008, 0.008))
    recordings = simulated_series(84_903, kind, route[:2], True, (56, 64))
    scans = [as_signal(*each) for each in recordings]
    for number, scan in enumerate(scans):
        scan.save(folder / f"series_{number}.hspy")
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        network = reconstruct_series(scans, "Ni", recordings[0][1]["alpha_mrad"], 1)
    network.save(folder / "series.npz")
    return network


def select(page, line):
    page.click(on_screen(page, f"{TABLE}.options[{line}]"))
    wait_for_text(page, f"Line {line}:")
    return printed(page, CELLS.index(STATE))


@pytest.mark.long
@pytest.mark.filterwarnings("ignore::hyperspy_stereo.ImageQualityWarning")
def test_a_dragged_line_regains_its_vector_also_in_another_process(lab, browser, pictures):
    table = save_series(lab.folder).contrast_table()
    dragged = table.line[table.probability[table.burgers != ""].idxmax()]
    decided = table.line[table.burgers == ""].iloc[0]
    page = browser.page(LAPTOP)
    lab.open(page, CELLS, "series.ipynb")
    run(page, 0, 400)
    page.until(f"{SECTION}?.getBoundingClientRect().width > 300 && {SCENE}")
    first_coloured(page, page.box(SCENE))
    panes = places_of_panes(page)
    assert panes[0][3] < page.ask(f"{NOTEBOOK}.clientHeight")

    x, y = on_screen(page, SECTION, select(page, dragged)["on_curve"])
    page.drag((x, y), (x, y + 6))
    wait_for_text(page, "no vector was fitted to it")
    press(page, f"g = {table.columns[3]}")
    state = select(page, decided)
    assert state["burgers"][dragged] == "" != table.burgers[dragged]
    press(page, state["candidate"])
    wait_for_text(page, "set by hand")
    press(page, "Refine")
    wait_for_text(page, "Refined. Explained", 400)
    state = select(page, dragged)
    assert state["burgers"][dragged] == table.burgers[dragged]
    assert state["chosen_by"][decided] == "hand" and "editor.show_scan(1)" in state["code"]
    assert places_of_panes(page) == panes
    assert page.ask("document.querySelectorAll('.jupyter-matplotlib-canvas-div').length") == 2
    settled(page, page.box(SCENE))
    page.box(WHOLE)
    page.picture(None, pictures / "inspector_of_a_series.png")

    page.ask("book.sessionContext.shutdown().then(() => 0)")
    page.close()

    scans = [load(lab.folder / f"series_{number}.hspy", lazy=True) for number in range(2)]
    network = load(lab.folder / "series.npz")
    again = network.inspect(scans, lab.folder / "series_edits.json", show_progressbar=False)
    np.testing.assert_allclose(again.lines.points, state["points"], atol=1e-3)
    table = again.lines.contrast_table()
    assert all(list(table[name]) == state[name] for name in ("burgers", "chosen_by"))
    assert again.code.splitlines()[1:] == state["code"].splitlines()[1:]
    report = again.lines.report(lab.folder / "series_report.html").read_text("utf-8")
    assert f"chosen by hand for line {decided}." in report and "Match with each scan" in report

    # The difference of the scans shows a line as dark once it is deleted.
    is_of_line = network.line_index == dragged
    seen = np.abs(network.series.reflections @ network.burgers[is_of_line][0]).argmax()
    positions = network.series.positions[is_of_line & network.series.is_shared, seen]
    without = network.keep(~is_of_line)
    before, after = (
        nearest_values(difference_image(each, seen), positions) for each in (network, without)
    )
    assert after.mean() < before.mean() and (before - after).max() > 0.1
