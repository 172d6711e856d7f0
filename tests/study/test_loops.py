"""Loops apart from lines: in one image, in its editor, in ImageJ, and in a study."""

import json
from dataclasses import replace

import numpy as np
import pandas as pd
import pytest
from roifile import ROI_SUBTYPE, ROI_TYPE, ImagejRoi, roiread, roiwrite

from hyperspy_stereo import DislocationMap, Micrograph, datasets, load, measure_study
from hyperspy_stereo.datasets import study_images
from hyperspy_stereo.signals.steps.lines import measuring

DETECTED = np.array([[60.0, 30, 20, 12, 30], [90, 70, 10, 8, 120]])  # px; the first is traced too
DRAWN = (40, 75), (70, 75), (55, 83)
VOLUME_M3 = 240e-9 * 200e-9 * 100e-9


@pytest.fixture
def editor(monkeypatch):
    """A straight line and a traced loop, in an image whose y falls from an offset."""
    monkeypatch.setattr(measuring, "_find_loops_once", lambda *_: DETECTED)
    y, x = np.mgrid[:100, :120]
    upright = (x - 60 + 1j * (y - 30)) * np.exp(-1j * np.radians(30))
    mask = np.abs(np.hypot(upright.real / 10, upright.imag / 6) - 1) < 0.18
    mask[10:90, 20:23] = True
    image = Micrograph(np.random.default_rng(0).normal(100, 3, mask.shape), pixel_size="2 nm")
    image.axes_manager.signal_axes.set(offset=(500, 300), scale=(2, -2))
    return DislocationMap.from_masks(mask, image).edit(thickness=100, thickness_error=10)


def test_the_table_has_ellipses_on_the_axes_of_the_image(editor):
    loops = editor.lines.small_loops()
    expected = {
        "x": 620,
        "y": 240,
        "diameter": 40,
        "major_axis": 40,
        "minor_axis": 24,
        "angle": 150,
    }
    assert loops.table.iloc[0].to_dict() == pytest.approx(expected)
    assert loops.mean_diameter[0] == 30 and loops.mean_diameter[1] > 10
    assert loops.number_density[0] == pytest.approx(2 / VOLUME_M3)
    assert loops.number_density[1] > 2**0.5 / VOLUME_M3
    assert "2 loops" in repr(editor.lines) and "Black dots" in editor.lines.methods
    assert sum(bar.get_height() for bar in editor.lines.plot_loops().patches) == 2


def test_the_density_without_loops_is_that_of_the_other_line(editor):
    lines = editor.lines
    fraction = lines.line_lengths.max() / lines.total_length
    assert 0.5 < fraction < 0.7
    assert lines.small_loops().density_without[0] == pytest.approx(fraction * lines.density)
    smaller = lines.small_loops(max_diameter="30 nm")
    assert len(smaller) == 1 and smaller.density_without[0] == pytest.approx(lines.density)


def test_a_line_that_crosses_a_loop_keeps_its_length(editor):
    crossed = replace(editor.lines, loops=np.array([[542.0, 200, 50, 50, 0]]))
    assert crossed.small_loops().density_without[0] == pytest.approx(crossed.density, rel=0.01)


def test_loops_without_a_thickness_have_sizes_but_no_density(editor):
    loops = replace(editor.lines, thickness=np.nan).small_loops()
    assert loops.mean_diameter[0] == 30 and np.isnan(loops.number_density).all()


def test_the_editor_adds_replaces_and_removes_loops(editor):
    def diameters():
        return editor.lines.small_loops().diameters.round().tolist()

    length = editor.lines.total_length
    editor.loop(*DRAWN)
    assert diameters() == [40, 20, 60]
    editor.delete_loop((55, 75)).delete_loop((60, 30))
    assert diameters() == [20] and editor.lines.total_length == length
    editor.loop((84, 70), (96, 70), (90, 75))
    assert diameters() == [24]
    editor.delete((90, 75))
    assert diameters() == []
    with pytest.raises(ValueError, match="no loop at"):
        editor.delete_loop((90, 70))
    editor.undo().exclude((80, 60), (110, 60), (110, 90), (80, 90))
    assert diameters() == []


def test_a_file_of_corrections_repeats_those_of_loops(editor, tmp_path):
    maps, path = editor._measurement._maps, tmp_path / "edits.json"
    corrected = maps.edit(path).loop(*DRAWN).delete_loop((90, 70)).lines
    assert json.loads(path.read_text("utf-8"))["version"] == 11
    assert np.array_equal(maps.edit(path).lines.loops, corrected.loops)


def test_files_keep_the_loops(editor, tmp_path):
    lines = editor.lines
    assert np.array_equal(load(lines.save(tmp_path / "a.npz")).loops, lines.loops)
    sheets = pd.read_excel(lines.save(tmp_path / "a.xlsx"), sheet_name=None)
    assert sheets["loops"].diameter.tolist() == [40, 20] and sheets["images"].loops[0] == 2
    assert "minor axis" in lines.report(tmp_path / "a.html").read_text("utf-8").replace("_", " ")
    with pytest.raises(ValueError, match="Measure the image again"):
        load(replace(lines, loops=None).save(tmp_path / "earlier.npz")).small_loops()


def test_imagej_gets_ellipses_and_gives_them_back(editor, tmp_path):
    lines = editor.lines
    path = lines.save(tmp_path / "RoiSet.zip")
    *others, first, second, area = roiread(path)
    assert (first.name, first.subtype) == ("loop 0", ROI_SUBTYPE.ELLIPSE)
    assert np.frombuffer(first.tobytes(), ">f4", 1, offset=52) == pytest.approx(0.6)
    first.subpixel_coordinates += 0.1  # ImageJ computes these anew, which is no correction
    roiwrite(path, [*others, first, second, area], mode="w")
    assert lines.with_rois(path) is lines

    oval = ImagejRoi(roitype=ROI_TYPE.OVAL, name="new", left=30, right=40, top=60, bottom=90)
    roiwrite(path, [*others, first, oval, area], mode="w")
    back = lines.with_rois(path)
    assert back.is_checked and back.total_length == pytest.approx(lines.total_length, rel=1e-3)
    expected = [lines.loops[0], (569, 151, 60, 20, 90)]
    assert back.loops == pytest.approx(np.array(expected), abs=1e-3)
    roiwrite(path, [*others, area], mode="w")
    assert len(lines.with_rois(path).loops) == 0


def test_lines_that_were_drawn_without_the_export_leave_the_loops(editor, tmp_path):
    drawn = ImagejRoi.frompoints([(50, 55), (100, 55)])
    drawn.roitype = ROI_TYPE.POLYLINE
    roiwrite(path := tmp_path / "own.zip", drawn)
    assert editor.lines.with_rois(path).loops == pytest.approx(editor.lines.loops)


@pytest.mark.slow
def test_a_study_without_loops_gives_an_upper_limit(folder, measure):
    study = measure(folder, thickness=100)
    table = study.small_loops()
    assert not table.loops.any() and (table.number_density_error > 0).all()
    assert table.density_without.tolist() == study.specimens().density.tolist()
    assert "no loops" in study.compare("rolled", "annealed", of="number_density").remark
    with pytest.raises(ValueError, match="No loop was found"):
        study.plot_loops()
    with pytest.raises(ValueError, match="give one of density, number_density"):
        study.compare("rolled", "annealed", of="size")


@pytest.mark.long
def test_a_study_compares_the_loops_of_two_doses(tmp_path):
    notes = datasets.write_example("irradiated", tmp_path)[-1]
    study = measure_study(notes, cache=tmp_path, show_progressbar=False)
    side_m = study_images.SIDE_PX * study_images.PIXEL_NM * 1e-9
    volume = side_m**2 * study_images.THICKNESS_NM * 1e-9
    true = pd.DataFrame(
        [(np.mean(counts) / volume, diameter) for counts, diameter in study_images.LOOPS.values()],
        columns=["number_density", "mean_diameter"],
    )
    table = study.small_loops()
    for figure, values in true.items():
        assert table[figure].tolist() == pytest.approx(values.tolist(), rel=0.15)
        ratio = study.compare("5 dpa", "1 dpa", of=figure)
        assert 1 < ratio.low < values[1] / values[0] < ratio.high
    others = study.compare("5 dpa", "1 dpa", of="density_without")
    assert others.low < 1 < others.high and others.ratio == pytest.approx(1, abs=0.3)

    assert len(study.plot_loops().get_legend().texts) == 2
    sheets = pd.read_excel(study.save(tmp_path / "study.xlsx"), sheet_name=None)
    assert len(sheets["loops"]) == len(study.loops()) == table.loops.sum()
    assert "loops of 5 dpa" in study.report(tmp_path / "study.html").read_text("utf-8")

    editor = study.edit(tmp_path / "corrections").show_image("1dpa_1.tif")
    editor.delete_loop(editor.lines.loops[0, :2] / study_images.PIXEL_NM)
    again = measure_study(notes, cache=tmp_path, show_progressbar=False)
    for each in (study, again):
        assert each.small_loops().loops["1 dpa"] == table.loops["1 dpa"] - 1
