"""Folders, tables and the files of microscopes, up to the images that a series would fit."""

import shutil
from datetime import date
from pathlib import Path

import hyperspy.api as hs
import numpy as np
import pandas as pd
import pytest
from openpyxl import Workbook
from scipy import ndimage as ndi
from tifffile import imwrite

from benchmarks.fields.patterns import simulate_set
from hyperspy_stereo import CalibrationWarning, DislocationNetwork, ImageQualityWarning
from hyperspy_stereo.command.__main__ import main
from hyperspy_stereo.crystal.slip.usual_cell import warn_of_unusual_cell
from hyperspy_stereo.crystal.structure import Crystal, Site
from hyperspy_stereo.datasets.demo_images import FOLDER, IMAGES
from hyperspy_stereo.runtime.doubts import collect_doubts
from hyperspy_stereo.series import reconstructing
from hyperspy_stereo.series.reading.images import read_images
from hyperspy_stereo.series.reading.logbook.arguments import open_images
from hyperspy_stereo.series.reading.logbook.opening import average_frames
from hyperspy_stereo.series.reading.sheets.notes_table import read_notes_table

TEM = "Acquisition_instrument.TEM"
TILTS = [(-7, 1), (7, 2)]
pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")


def foil(seed=0):
    """Dark wavy lines on a background of 1."""
    field = ndi.gaussian_filter(np.random.default_rng(seed).normal(size=(72, 72)), 6, mode="wrap")
    distance = np.abs(field - np.median(field)) / np.hypot(*np.gradient(field))
    return 1 - 0.4 * np.exp(-(distance**2))


def as_signal(data, tilt=(), title="", scale=3.5, units="nm"):
    signal = hs.signals.Signal2D(data, metadata={"General": {"title": title}})
    signal.axes_manager.signal_axes.set(scale=scale, units=units)
    signal.metadata.set_item(f"{TEM}.beam_energy", 200)
    for name, angle in zip(("alpha", "beta"), tilt, strict=False):
        signal.metadata.set_item(f"{TEM}.Stage.tilt_{name}", angle)
    return signal


def pair(tilts=TILTS, **settings):
    return [as_signal(foil(seed), tilt, **settings) for seed, tilt in enumerate(tilts)]


def set_scan_rotation(signal, degrees, maker="Velox"):
    if maker == "Velox":
        signal.original_metadata.set_item("Scan.ScanRotation", str(np.radians(degrees)))
    else:
        signal.original_metadata.set_item(
            "ImageList.TagGroup0.ImageTags.DigiScan.Rotation", degrees
        )


class Reached(Exception):
    """Ends a series where the fit would begin."""


@pytest.fixture
def read(monkeypatch, tmp_path):
    """Call ``reconstruct_series``, and return the images that it would fit."""

    def stop(signals, crystal, notes, options):
        raise Reached(read_images(signals, crystal, notes, options.roi))

    def call(*images, **arguments):
        with pytest.raises(Reached) as reached:
            reconstructing.reconstruct_series(*images, crystal="Ni", **arguments)
        return reached.value.args[0]

    monkeypatch.setattr(reconstructing, "reconstruct_images", stop)
    monkeypatch.chdir(tmp_path)
    return call


def test_a_dataframe_calibrates_copies_of_images_in_their_order(read):
    images = [hs.signals.Signal2D(foil(seed)) for seed in (0, 1)]
    columns = {"image": [1, 2], "g": [np.array([1.0, -1, 1]), None], "g_azimuth": [30, None]}
    table = pd.DataFrame(columns | {"tilt": [-7, 7], "pixel size (Å)": 35, "kV": 300})
    recorded = read(images, notes=table)
    assert recorded.notes.g.tolist() == [[1, -1, 1], [0, 0, 0]]
    assert recorded.notes.holder_angles.tolist() == [[-7, 0], [7, 0]]
    assert (recorded.beam_energy, recorded.images[1].step) == (300, 3.5)
    assert images[0].axes_manager[0].scale == 1
    assert not images[0].metadata.has_item(TEM)
    with pytest.raises(ValueError, match="1 rows for 2 images"):
        read(images, notes=table[:1])


def test_a_table_a_folder_and_loaded_images_give_the_same_series(read):
    Path("area").mkdir()
    files = [shutil.copy(FOLDER / name, "area") for name in IMAGES[:2]]
    table = pd.read_csv(FOLDER / "notes.csv")[:2]
    table.to_excel("area/notes.xlsx", index=False)
    for recorded in (
        read(notes="area/notes.xlsx"),
        read("area"),
        read("area", notes=table.set_index("file")),
        read([hs.load(file) for file in files], notes=table[::-1]),
    ):
        assert recorded.notes.names == ["image 1 (nickel_1.dm4)", "image 2 (nickel_2.dm4)"]
        assert recorded.notes.g_azimuth.tolist() == [-120, -174]
    np.testing.assert_array_equal(open_images("area")[1].data, hs.load(files[1]).data)


def test_a_workbook_may_have_merged_cells_but_no_dates_or_open_formulas(tmp_path):
    workbook = Workbook()
    workbook.active.append(["Nickel, second session"])
    sheet = workbook.create_sheet()
    for row in (["file", "g", "alpha"], ["a.tif", 2, -7.5], ["b.tif", None, 7]):
        sheet.append(row)
    sheet.merge_cells("B2:B3")
    workbook.save(path := tmp_path / "notes.xlsx")
    assert [row.g for row in read_notes_table(path)] == [(0, 0, 2)] * 2
    for value, words in ((date(2025, 1, 11), "made a date"), ("=D7", "'g' is '=D7'")):
        sheet["B2"] = value
        workbook.save(path)
        with pytest.raises(ValueError, match=words):
            read_notes_table(path)


@pytest.mark.parametrize(
    "text",
    [
        "file,alpha\na.tif,1\nb.tif,2\nTotal,300",
        "file,alpha\na.tif,1\nSubtotal:,1\nb.tif,2",
        "file,alpha\na.tif,1\nb.tif,2\nErgebnis,3\nÉcart type,0.5",
        "image,file,alpha\n1,a.tif,1\n2,b.tif,2\nMean,,1.5",
        "image,alpha\n1,1\n2,2\nTotal,3",
    ],
)
def test_rows_that_sum_up_a_table_are_skipped(tmp_path, text):
    (tmp_path / "b.tif").touch()
    (tmp_path / "notes.csv").write_text(text, "utf-8")
    with pytest.warns(CalibrationWarning, match="is skipped"):
        assert [row.alpha for row in read_notes_table(tmp_path / "notes.csv")] == [1, 2]


@pytest.mark.parametrize("last", ["b", "total.tif", "c2"])
def test_no_image_is_taken_for_a_row_of_units_or_totals(tmp_path, last):
    for name in ("a.tif", "b.tif"):
        (tmp_path / name).touch()
    rows = read_notes_table(pd.DataFrame({"file": ["a.tif", last], "pattern": "-"}), tmp_path)
    assert [row.file.name for row in rows] == ["a.tif", last]


def test_a_mistyped_folder_is_named(read):
    with pytest.raises(FileNotFoundError, match=r"no folder .*aera"):
        read("aera")


def test_arrows_beside_patterns_are_said_to_be_unused(read):
    with (
        pytest.warns(CalibrationWarning, match="g_azimuth of image 2 is not used"),
        pytest.raises(ValueError, match="No diffracted spot"),
    ):
        read(pair(), g_azimuth=[None, 30], patterns=2 * [np.ones((64, 64))])


def test_all_that_is_missing_is_named_at_once(read):
    images = [hs.signals.Signal2D(foil(seed)) for seed in (0, 1)]
    words = r"(?s)g_azimuth for image 2.*holder_angles for image 2.*pixel size of each.*energy"
    with pytest.raises(ValueError, match=words):
        read(images, g=(2, 0, 0), g_azimuth=[5, None], holder_angles=[8, None])


@pytest.mark.parametrize("name", ["notes.csv", "notes.xlsx"])
def test_the_command_writes_what_the_files_of_a_folder_state(tmp_path, capsys, name):
    as_signal(foil(), (-7, 1), "HAADF").save(tmp_path / "9.hspy")
    as_signal(foil(1), (7, 2)).save(tmp_path / "10.hspy")
    as_signal(foil(), (-5, 1), units="1/nm").save(tmp_path / "11.hspy")
    for stem in ("9", "x_BF", "x_SAED"):
        imwrite(tmp_path / f"{stem}.tif", foil(2))
    assert main(["series", str(tmp_path), "--notes", str(tmp_path / name)]) == 0
    assert "pixel size: for image 3 (x_BF.tif)" in capsys.readouterr().out
    rows = read_notes_table(tmp_path / name)
    assert [(row.file.name, row.pattern, row.alpha, row.pixel, row.mode) for row in rows] == [
        ("9.hspy", tmp_path / "11.hspy", -7, 3.5, "ADF-STEM"),
        ("10.hspy", None, 7, 3.5, None),
        ("x_BF.tif", tmp_path / "x_SAED.tif", None, None, None),
    ]


@pytest.mark.slow
def test_the_command_draws_the_patterns_of_a_refused_series(tmp_path, capsys):
    simulated = simulate_set(0)
    for number, tilt in enumerate(simulated.holder_angles[:3]):
        as_signal(foil(), tilt).save(tmp_path / f"image_{number}.hspy")
        imwrite(tmp_path / f"diff_{number}.tif", simulated.patterns[number])
    command = ["series", str(tmp_path), f"--crystal={simulated.material}", f"--out={tmp_path}/out"]
    assert main(command) == 0
    assert "3 images and 3 patterns" in capsys.readouterr().out
    assert main(command) == 2
    assert "are the same image" in capsys.readouterr().err
    assert [path.name for path in (tmp_path / "out").iterdir()] == ["patterns.png"]


def test_one_of_several_detectors_is_chosen(read):
    titles = ("HAADF", "DF4", "BF")
    files = [
        [as_signal(foil(seed) + level, tilt, title) for level, title in enumerate(titles)]
        for seed, tilt in enumerate(TILTS)
    ]
    with pytest.warns(ImageQualityWarning, match="BF is used"):
        assert read(files).images[0].intensity.max() == 3
    recorded = read(files, notes=pd.DataFrame({"detector": ["df4", 1]}))
    assert [image.intensity.max() for image in recorded.images] == [2, 1]
    with pytest.raises(ValueError, match=r"1: HAADF, 2: DF4, 3: BF.*column 'detector'"):
        read(files, mode="ADF-STEM")


@pytest.mark.parametrize("noise", [0.02, 0.2])
def test_drifting_frames_are_averaged(noise):
    frames = np.array([np.roll(foil(), (step, -2 * step), (0, 1)) for step in range(4)])
    frames += np.random.default_rng(0).normal(0, noise, frames.shape)
    assert np.std(average_frames(frames) - foil()) < 0.7 * noise


def test_frames_at_other_tilts_need_a_row_each(read):
    frames = [foil(0) * np.roll(foil(1), parallax, 1) for parallax in (0, 4)]
    as_signal(np.array(frames)).save("tilts.hspy")
    with pytest.raises(ValueError, match=r"2 frames that differ.*column 'frame'"):
        read(["tilts.hspy", pair()[1]])
    table = pd.DataFrame({"file": "tilts.hspy", "frame": [2, 1], "alpha": [7, -7]})
    np.testing.assert_allclose(read(notes=table).images[0].intensity, frames[1], rtol=1e-6)
    with pytest.raises(ValueError, match="frames 1 to 2"):
        read(notes=table.assign(frame=[0, 1]))


@pytest.mark.parametrize(
    ("tilts", "which"), [([(-7,), (7,)], "each image"), ([(-7, 3), (7,)], "image 2")]
)
def test_a_missing_beta_is_said(read, tilts, which):
    with pytest.warns(CalibrationWarning, match=f"no β for {which}"):
        recorded = read(pair(tilts))
    assert recorded.record["holder_angles_source"][1] == "file, β assumed"
    assert "no β" in recorded.hints[0]


@pytest.mark.parametrize("tilts", [[(0, 0)] * 2, [(-7, 0), (7, 0)], [(-7, 1), (0, 0)]])
def test_zeros_of_a_stage_contradict_no_typed_angle(read, tilts):
    with collect_doubts() as doubts:
        recorded = read(pair(tilts), holder_angles=TILTS, mode="BF-TEM")
    np.testing.assert_array_equal(recorded.notes.holder_angles, TILTS)
    assert not doubts


def test_a_stage_that_never_moves_is_not_believed(read):
    with pytest.raises(ValueError, match=r"(?s)holder_angles for each.*not to have been read out"):
        read(pair([(0, 0)] * 2))


@pytest.mark.parametrize(("operating_mode", "angle"), [("2", 10.5), ("1", None)])
def test_velox_gives_the_angle_of_a_probe_only(read, operating_mode, angle):
    images = pair()
    for image in images:
        optics = {"OperatingMode": operating_mode, "BeamConvergence": "0.0105"}
        image.original_metadata.set_item("Optics", optics)
    recorded = read(images)
    assert recorded.convergence_angle == angle
    assert recorded.images[0].mode == ("BF-STEM" if angle else "BF-TEM")


@pytest.mark.parametrize(
    ("maker", "stated", "clockwise"),
    [
        ("Velox", 90, -90),
        ("Gatan", 90, 90),
        ("Gatan", 325, 35),
        ("Velox", 180, 180),
        ("Velox", 40, 0),
    ],
)
def test_a_change_of_the_scan_rotation_is_undone_in_either_sense(read, maker, stated, clockwise):
    images = pair()
    images[1].data = ndi.rotate(foil(0) * foil(1), -clockwise, reshape=False, mode="grid-wrap")
    set_scan_rotation(images[0], 12, maker)
    set_scan_rotation(images[1], 12 + stated, maker)
    with pytest.warns(CalibrationWarning, match="scan rotation changes by .* in image 2"):
        recorded = read(images, g=(2, 0, 0), g_azimuth=[20, 20 + clockwise])
    np.testing.assert_allclose(recorded.notes.g_azimuth % 360, 20)
    restored = recorded.images[1].intensity
    margin = (len(restored) - 40) // 2
    middle = restored[margin:-margin, margin:-margin]
    assert np.std(middle - (foil(0) * foil(1))[16:-16, 16:-16]) < 0.02


def test_a_sense_that_the_images_do_not_tell_is_asked_for(read):
    images = pair()
    images[0].data = foil() * np.rot90(foil(), 2)
    images[1].data = np.rot90(images[0].data)
    table = pd.DataFrame({"scan rotation": [0, 90]})
    assert "column 'image rotation'" in read(images, notes=table).hints[0]
    recorded = read(images, notes=table.assign(image_rotation=[None, -90]))
    np.testing.assert_allclose(recorded.images[1].intensity, images[0].data, atol=1e-4)


def test_a_pixel_size_in_another_unit_is_doubted(read):
    for calibration in ({"scale": 0.0035}, {"units": "µm"}, {"units": "1/nm"}):
        with pytest.raises(ValueError, match=r"image 1.*pixel size"):
            read(pair(**calibration))
    for calibration in ({"scale": 35}, {"units": "Å"}):
        with pytest.warns(CalibrationWarning, match="Check the unit"):
            read(pair(**calibration))


def test_an_earlier_result_gives_the_holder_at_its_own_scan_rotation(read):
    earlier = DislocationNetwork([[0, 0, 0], [9, 9, 9]], [0, 0])
    record = {"holder_axis": 31.0, "beta_sign": -1.0, "scan_rotation": 10.0}
    earlier.note(Series=record | {"open": []})
    images = pair()
    set_scan_rotation(images[0], 370)
    notes = read(images, microscope=earlier.save("talos.npz")).notes
    assert (notes.holder_axis, notes.beta_sign) == (31, -1)
    set_scan_rotation(images[0], 190)
    with pytest.raises(ValueError, match=r"scan rotation of 10°.*has 190°"):
        read(images, microscope=earlier)
    earlier.note(Series=record | {"open": ["The network may be the mirror image."]})
    with pytest.raises(ValueError, match="reconstructed with a holder_axis"):
        read(images, microscope=earlier)


@pytest.mark.parametrize(
    ("edges", "group", "is_usual"),
    [((0.272, 0.272, 0.371), 123, False), ((0.3, 0.3, 0.3), 221, True)],
)
def test_the_small_cell_of_l1_0_is_named_but_not_that_of_b2(edges, group, is_usual):
    sites = Site("Fe", (0, 0, 0)), Site("Pt", (0.5, 0.5, 0.5))
    alloy = Crystal("FePt", (*edges, 90, 90, 90), sites, group, {"Fe": 0.003, "Pt": 0.003})
    with collect_doubts() as doubts:
        warn_of_unusual_cell(alloy)
    assert ["0.385 x 0.385 x 0.371 nm" in each.text for each in doubts] == [True] * (not is_usual)
