"""Folders as they come from a microscope: stacks, strays, names, and changed optics."""

import shutil
import struct
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import tifffile
from matplotlib.figure import Figure
from openpyxl import load_workbook
from PIL import Image

from benchmarks.fields.patterns import simulate_set
from hyperspy_stereo import (
    CalibrationWarning,
    DislocationNetwork,
    ImageQualityWarning,
    index_patterns,
    load,
)
from hyperspy_stereo.command.__main__ import main
from hyperspy_stereo.files.stated import microscope_tags
from hyperspy_stereo.lines.detection.polarity import Polarity
from hyperspy_stereo.runtime.doubts import collect_doubts
from hyperspy_stereo.series.reading.logbook.drafting import draft_notes
from hyperspy_stereo.series.reading.sheets.notes_table import read_notes_table
from tests.signals.test_logbook import TEM, TILTS, as_signal, foil, pair, read  # noqa: F401

# ruff: noqa: F811 - `read` is a fixture

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
ALPHAS = [-20.0, 0.5, 20.0]


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("area").mkdir()
    return Path("area")


def save_pair(folder, **settings):
    for name, image in zip("ab", pair(**settings), strict=True):
        image.save(folder / f"{name}.hspy")


def spots(seed=0):
    pattern = np.random.default_rng(seed).poisson(3, (72, 72)).astype(float)
    pattern[10:70:12, 34:38] = 900
    return pattern


def write_mrc(path, n_frames=3, pixel_angstrom=35.0, fei_alphas=None):
    frames = np.array([1000 * foil(seed) for seed in range(n_frames)], "<i2")
    extended = np.zeros((0 if fei_alphas is None else 1024, 32), "<f4")
    if fei_alphas is not None:
        extended[:n_frames, 0], extended[:n_frames, 11] = fei_alphas, 3.5e-9
    shape, side = (72, 72, n_frames), 72 * pixel_angstrom
    header = struct.pack("<10i6f", *shape, 1, 0, 0, 0, *shape, side, side, n_frames, 90, 90, 90)
    header = header.ljust(92, b"\0") + struct.pack("<i", extended.nbytes)
    path.write_bytes(header.ljust(1024, b"\0") + extended.tobytes() + frames.tobytes())


def write_mdoc(path, alphas=ALPHAS):
    sections = [f"[ZValue = {n}]\r\nTiltAngle = {alpha}\r\n" for n, alpha in enumerate(alphas)]
    path.write_text("PixelSpacing = 17.5\nVoltage = 300\nImageSize = 144 144\n" + "".join(sections))


@pytest.mark.parametrize("name", ["foil.st", "foil.mrcs", "foil_ali.mrc"])
def test_a_stack_gets_angles_energy_and_pixel_from_its_mdoc(read, folder, name):
    write_mrc(folder / name, pixel_angstrom=1)
    write_mdoc(folder / "foil.mdoc")
    for source in (folder, folder / name, load(folder / name)):
        recorded = read(source)
        assert recorded.notes.holder_angles.tolist() == [[alpha, 0] for alpha in ALPHAS]
        assert (recorded.beam_energy, recorded.images[0].step) == (300, 3.5)


def test_a_list_of_angles_wins_over_the_mdoc_unless_it_has_another_length(folder):
    write_mrc(folder / "foil.mrc")
    write_mdoc(folder / "foil.mrc.mdoc")
    np.savetxt(folder / "foil.tlt", [-19, 1, 21])
    rows = draft_notes(folder)
    assert [(row.frame, row.alpha) for row in rows] == [(1, -19), (2, 1), (3, 21)]
    (folder / "foil.mrc.mdoc").unlink()
    np.savetxt(folder / "foil.tlt", [-19, 1])
    with pytest.warns(CalibrationWarning, match=r"3 frames.*foil.tlt has 2"):
        assert [row.alpha for row in draft_notes(folder)] == [None]


def test_a_chosen_frame_has_its_tilt_from_the_header_of_fei(read, folder):
    write_mrc(folder / "foil.mrc", fei_alphas=ALPHAS)
    notes = pd.DataFrame({"file": "area/foil.mrc", "frame": [3, 1], "energy": 200})
    assert read(notes=notes).notes.holder_angles[:, 0].tolist() == [20, -20]


def test_a_long_tilt_series_is_thinned_evenly(folder):
    stack = as_signal(np.tile(foil(), (71, 1, 1)))
    stack.axes_manager.navigation_axes.set(scale=2, offset=-70, units="°")
    stack.save(folder / "stack.hspy")
    with pytest.warns(CalibrationWarning, match="one in 2 is used"):
        assert [row.alpha for row in draft_notes(folder)] == list(range(-70, 71, 4))


STRAYS = {
    "an overview": lambda to: as_signal(foil(5), (0, 0), scale=60).save(to / "0.hspy"),
    "a detail": lambda to: as_signal(foil(5), (3, 0), scale=0.2).save(to / "lattice.hspy"),
    "a copy of b.hspy": lambda to: shutil.copy(to / "b.hspy", to / "Copy of b.hspy"),
    "a copy of a.hspy": lambda to: tifffile.imwrite(to / "export.tif", foil(0)),
    "figure": lambda to: Figure().savefig(to / "scans.png"),
    "neither a pixel size": lambda to: Image.new("RGB", (90, 60), "red").save(to / "screen.jpg"),
}


@pytest.mark.parametrize("reason", STRAYS)
def test_a_stray_file_is_left_out(read, folder, reason):
    save_pair(folder)
    STRAYS[reason](folder)
    with pytest.warns(CalibrationWarning, match=f"is left out: .*{reason}"):
        recorded = read(folder)
    assert recorded.notes.names == ["image 1 (a.hspy)", "image 2 (b.hspy)"]


def test_micrographs_that_matplotlib_has_saved_are_no_strays(folder):
    for seed in range(2):
        Figure(figsize=(1, 1)).figimage(foil(seed), cmap="gray").figure.savefig(folder / f"{seed}")
    assert len(draft_notes(folder)) == 2


@pytest.mark.parametrize(
    "names",
    [
        {"g1 BF": "g1 BF diff", "g1 WB": "g1 WB diff"},
        {"bf_07": "saed_bf_10", "df_08": "saed_df_09"},
        {"0001": "0002", "0003": "0004"},
    ],
)
def test_two_images_of_one_tilt_keep_their_own_patterns(folder, names):
    for seed, (image, pattern) in enumerate(names.items()):
        as_signal(foil(seed), (5, 1)).save(folder / f"{image}.hspy")
        as_signal(spots(seed), (5, 1), units="1/nm").save(folder / f"{pattern}.hspy")
    as_signal(foil(3), (25, 1)).save(folder / "z.hspy")
    as_signal(spots(3), (25, 1), units="1/nm").save(folder / "z diff.hspy")
    paired = {row.file.stem: row.pattern.stem for row in draft_notes(folder)}
    assert paired == names | {"z": "z diff"}


def test_a_name_makes_a_pattern_only_of_what_may_be_one(folder):
    as_signal(foil(0), TILTS[0]).save(folder / "1 diffraction contrast.hspy")
    as_signal(spots(), TILTS[0]).save(folder / "1 SAED.hspy")
    scanned = as_signal(spots(1), TILTS[1])
    scanned.metadata.set_item(microscope_tags.ACQUISITION_MODE, "STEM")
    scanned.save(folder / "2 HAADF Diffraction.hspy")
    assert [row.file.stem[:3] for row in draft_notes(folder)] == ["1 d", "2 H"]


@pytest.mark.parametrize("angle", [-29, 0, 1e4])
def test_an_impossible_convergence_in_a_file_is_unknown(read, angle):
    images = pair()
    images[0].metadata.set_item(f"{TEM}.convergence_angle", angle)
    assert read(images).convergence_angle is None


@pytest.mark.parametrize(
    "path",
    [
        "ObjectInfo.ExperimentalDescription.Stem rotation_deg",
        "ImageList.TagGroup0.ImageTags.source.Tags at creation.DigiScan.Rotation",
    ],
)
def test_the_scan_rotation_of_tia_and_of_gatan_stacks_is_read(path):
    image = as_signal(foil())
    image.original_metadata.set_item(path, 33.0)
    assert microscope_tags.read_scan_rotation(image) == 33


def test_the_name_of_a_file_tells_its_mode_unless_it_lists_detectors(read, folder):
    as_signal(foil(0), TILTS[0]).save(folder / "1 HAADF-BF.hspy")
    as_signal(2 - foil(1), TILTS[1]).save(folder / "2 weak beam.hspy")
    record = read(folder).record
    assert (record["mode"], record["mode_source"]) == (["BF-TEM", "WB-TEM"], ["contrast", "file"])


@pytest.mark.parametrize("is_marked", [True, False])
def test_the_preview_in_a_tiff_is_no_image(folder, is_marked):
    with tifffile.TiffWriter(folder / "a.tif") as file:
        file.write(foil(), metadata=None)
        preview = np.zeros((17, 17, 3), np.uint8)
        file.write(preview, subfiletype=int(is_marked), metadata=None)
    np.testing.assert_array_equal(load(folder / "a.tif").data, foil())


def test_hidden_notes_of_a_workbook_are_named(folder):
    table = pd.DataFrame({"file": ["a.tif", "b.tif", "c.tif"], "alpha": ALPHAS, "beta": 2})
    table.to_excel("notes.xlsx", index=False)
    workbook = load_workbook("notes.xlsx")
    workbook.active.row_dimensions[3].hidden = workbook.active.column_dimensions["C"].hidden = True
    workbook.save("notes.xlsx")
    with pytest.warns(CalibrationWarning, match="hides row 3, the column 'beta'"):
        assert len(read_notes_table("notes.xlsx")) == 3


@pytest.mark.parametrize("table", ["notes.csv", "notes.xlsx"])
def test_no_name_of_a_file_becomes_a_formula(folder, table):
    names = ["=1+1.hspy", "@sum.hspy"]
    for name, image in zip(names, pair(), strict=True):
        image.save(folder / name)
    assert main(["series", "area", "--notes", f"area/{table}"]) == 0
    if table == "notes.csv":
        assert pd.read_csv(folder / table).file.str.startswith("./").all()
    else:
        assert {cell.data_type for cell in load_workbook(folder / table).active["A"]} == {"s"}
    assert [row.file.name for row in read_notes_table(folder / table)] == names


@pytest.mark.parametrize("option", ["--pixel=5", "--beam-energy=300", "--mode=BF-TEM"])
def test_an_option_that_loses_against_the_table_says_so(folder, capsys, monkeypatch, option):
    save_pair(folder, title="HAADF")
    assert main(["series", "area"]) == 0

    def refuse(*_):
        raise ValueError("This test needs no network.")

    monkeypatch.setattr("hyperspy_stereo.series.reconstructing.reconstruct_images", refuse)
    with collect_doubts() as log:
        main(["series", "area", "--crystal=Ni", option])
    said = " ".join([*capsys.readouterr(), *(doubt.text for doubt in log)])
    assert f"{option.partition('=')[0]} is " in said


def calibrated_in(read, images):
    earlier = DislocationNetwork([[0, 0, 0], [9, 9, 9]], [0, 0])
    record = {"holder_axis": 31.0, "beta_sign": 1.0, "open": []}
    earlier.note(Series=record | {"optics": read(images).record["optics"]})
    return earlier


def recorded_with(scale=3.5, **entries):
    images = pair(scale=scale)
    for image in images:
        for name, value in entries.items():
            image.metadata.set_item(f"{TEM}.{name}", value)
    return images


def test_a_calibration_of_tem_is_not_used_in_stem(read):
    earlier = calibrated_in(read, recorded_with(acquisition_mode="TEM"))
    assert read(recorded_with(acquisition_mode="TEM"), microscope=earlier).notes.has_axis
    with pytest.warns(CalibrationWarning, match="recorded in TEM, and this one in STEM"):
        assert not read(pair(), mode="BF-STEM", microscope=earlier).notes.has_axis


@pytest.mark.parametrize(
    ("change", "words"),
    [
        ({"scale": 1.2}, "the magnification gave pixels of 3.5 nm, and gives 1.2 nm"),
        ({"microscope": "Titan"}, "the microscope was Talos, and is Titan"),
        ({"magnification": 8000}, "the magnification was 20000, and is 8000"),
        ({"beam_energy": 80}, "was 200, and is 80"),
        ({"scale": 3.0}, None),
    ],
)
def test_a_calibration_under_other_settings_is_doubted(read, change, words):
    earlier = calibrated_in(read, recorded_with(microscope="Talos", magnification=20_000))
    with collect_doubts() as log:
        images = recorded_with(**{"microscope": "Talos"} | change)
        assert read(images, microscope=earlier).notes.holder_axis == 31
    doubts = [doubt.text for doubt in log if "earlier series" in doubt.text]
    assert [words in text for text in doubts] == ([True] if words else [])


@pytest.mark.slow
def test_a_folder_of_patterns_is_indexed_and_tells_a_wrong_lattice(folder):
    simulated = simulate_set(1)
    assert simulated.material in ("Fe", "W")
    recordings = zip(simulated.patterns[:4], simulated.holder_angles, strict=False)
    for number, (pattern, tilt) in enumerate(recordings):
        as_signal(pattern, tilt, scale=1, units="px").save(folder / f"{number}.hspy")
    indexed = index_patterns(folder, simulated.material, mode=simulated.mode)
    assert indexed.indexing.notes.has_g.all()
    assert not any("lattice" in doubt for doubt in indexed.indexing.doubts)
    with pytest.warns(CalibrationWarning, match=r"the lattice b\.c\.c\. clearly better"):
        index_patterns(folder, "Ni", mode=simulated.mode)


def test_one_image_of_the_opposite_contrast_is_doubted(read, monkeypatch):
    measured = [Polarity(True, 0.8), Polarity(False, -0.4), Polarity(True, 0.7)]
    monkeypatch.setattr("hyperspy_stereo.series.reading.modes.in_threads", lambda *_: measured)
    with pytest.warns(ImageQualityWarning, match="mode of image 2 .* seems to be the opposite"):
        read(pair([*TILTS, (15, 0)]))
