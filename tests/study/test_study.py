"""From a folder of micrographs to compared specimens."""

import shutil
import zipfile

import hyperspy.api as hs
import numpy as np
import pandas as pd
import pytest
from openpyxl import Workbook, load_workbook
from roifile import roiread, roiwrite

from hyperspy_stereo import Micrograph
from hyperspy_stereo.command.__main__ import main
from hyperspy_stereo.lines.projected.pooling import Mean
from hyperspy_stereo.series.study.images import Measurer
from hyperspy_stereo.series.study.notes import list_entries
from hyperspy_stereo.series.study.statistics import estimate_factor
from tests.study.conftest import draw_image

pytestmark = pytest.mark.slow
PER_LINE = 4 / np.pi / (256e-9 * 100e-9)  # the density of one line across 256 nm, in 100 nm


@pytest.fixture
def notes(folder):
    files = sorted(folder.glob("*/*.hspy"))
    specimens = [file.parent.name for file in files]
    return pd.DataFrame({"file": files, "specimen": specimens, "thickness": 100})


def test_subfolders_are_specimens_in_any_unit(measure, folder):
    study = measure(folder, thickness="100 nm")
    table = study.specimens()
    assert table.areas.to_dict() == {"annealed": 3, "rolled": 3}
    np.testing.assert_allclose(table.density / PER_LINE, [7 / 3, 17 / 3], rtol=0.2)
    ratio = study.compare("Rolled", "annealed")
    assert ratio.low < 17 / 7 < ratio.high
    assert ratio.ratio == pytest.approx(table.density.rolled / table.density.annealed)
    assert "0 of the 6 images were checked" in study.methods and "\n" not in study.methods
    dots = [line for line in study.plot().lines if line.get_marker() == "o"]
    assert [len(line.get_xdata()) for line in dots] == [3, 3]


def test_a_common_error_of_the_thickness_cancels_in_the_ratio_alone(measure, notes):
    exact, rough = measure(notes), measure(notes, thickness_error="20 nm")
    assert (rough.specimens().density_error > 1.05 * exact.specimens().density_error).all()
    high = exact.compare("rolled", "annealed").high
    assert rough.compare("rolled", "annealed").high == pytest.approx(high)
    assert rough.compare("rolled", "annealed", common_thickness_error=False).high > 1.05 * high


def test_the_budget_of_a_specimen_adds_up_to_its_error(measure, notes):
    study = measure(notes.assign(specimen="mixed"), thickness_error="5 nm")
    row, specimen = study.error_budget().loc["mixed"], study.specimens().loc["mixed"]
    assert np.linalg.norm(row[:6].astype(float)) == pytest.approx(row.total)
    assert row.total == pytest.approx(specimen.density_error / specimen.density)
    assert row.thickness == pytest.approx(0.05) and row.advice.startswith(("Record", "Check"))
    assert "thickness" in measure(notes, thickness_error="80 nm").error_budget().advice.rolled


def test_views_and_copies_of_one_area_count_once(measure, notes, tmp_path):
    copy = notes[:1].assign(file=shutil.copy(notes.file[0], tmp_path / "copy.hspy"))
    once, twice = measure(notes).specimens(), measure(pd.concat([notes, copy])).specimens()
    assert twice.images.annealed == 4
    columns = ["density", "density_error", "areas"]
    pd.testing.assert_frame_equal(twice[columns], once[columns])

    study = measure(notes.assign(area=[1, 1, 1, 1, 1, 2]))
    assert study.specimens().areas.tolist() == [1, 2]
    ratio = study.compare("rolled", "annealed")
    assert np.isnan(ratio.low) and "one area" in repr(ratio)


def test_a_file_that_fails_is_listed_and_the_others_go_on(measure, notes, tmp_path):
    (tmp_path / "cut.hspy").write_bytes(notes.file[0].read_bytes()[:999])
    hs.signals.Signal2D(np.random.default_rng(0).random((64, 64))).save(tmp_path / "bare.hspy")
    files = [tmp_path / f"{name}.hspy" for name in ("cut", "bare", "gone")]
    with pytest.warns(UserWarning, match="3 of 9 images have failed"):
        study = measure(pd.concat([notes, notes[:3].assign(file=files)]))
    status = study.images().status
    assert "no pixel size" in status["bare.hspy"] and "no file" in status["gone.hspy"]
    assert study.specimens().density.equals(measure(notes).specimens().density)
    report = study.report(tmp_path / "study.html").read_text("utf-8")
    assert "cut.hspy" in report and tmp_path.name not in report + "".join(status)
    assert ">nan<" not in report and "area um2" not in report


def test_one_picture_under_two_specimens_is_refused(measure, notes, tmp_path):
    copy = notes[:1].assign(file=shutil.copy(notes.file[0], tmp_path / "c.hspy"), specimen="rolled")
    with pytest.raises(ValueError, match=r"a0\.hspy of annealed and c\.hspy .* same picture"):
        measure(pd.concat([notes, copy]))


@pytest.mark.parametrize("blank", [0, 255])
def test_areas_of_a_film_with_cleared_surroundings_stay_apart(measure, tmp_path, blank):
    for number in range(3):
        image = draw_image(2, number)
        image[:44] = image[84:] = blank
        Micrograph(image, pixel_size=2).save(tmp_path / f"{number}.hspy")
    shutil.copy(tmp_path / "0.hspy", tmp_path / "copy.hspy")
    assert measure(tmp_path, thickness=100).specimens().areas.tolist() == [3]


def test_images_in_deeper_folders_belong_to_their_specimen(measure, folder, tmp_path):
    root = shutil.copytree(folder, tmp_path / "images")
    (root / "rolled/day 2").mkdir()
    (root / "rolled/r1.hspy").rename(root / "rolled/day 2/r1.hspy")
    assert measure(root, thickness=100).specimens().images.to_dict() == {"annealed": 3, "rolled": 3}


@pytest.mark.filterwarnings("ignore:1 of 6 images")
def test_a_pixel_size_overrules_a_file_only_if_it_is_called_true(measure, notes):
    plain, sizes = measure(notes).images().density, [4, 2, 2, None, None, None]
    images = measure(notes.assign(**{"pixel size": sizes})).images()
    assert "2 nm, and the notes have 4 nm" in images.status.iloc[0]
    np.testing.assert_allclose(images.density[1:], plain[1:])
    study = measure(notes.assign(**{"true pixel size": sizes}))
    assert study.images().density.iloc[0] == pytest.approx(plain.iloc[0] / 2)


def test_a_cache_that_cannot_be_written_costs_no_density(measure, notes, tmp_path):
    (tmp_path / "file").touch()
    study = measure(notes, cache=tmp_path / "file/cache")
    assert study.images().density.equals(measure(notes).images().density)
    assert study["a0.hspy"].picture is not None


def test_without_a_thickness_there_is_no_density(measure, folder):
    with pytest.warns(UserWarning, match="3 of 6 images have no thickness"):
        study = measure(folder, thickness={"rolled": "100 nm"})
    assert study.specimens().density.isna().tolist() == [True, False]
    assert np.isnan(study.compare("rolled", "annealed").ratio)
    assert study.images().index[0] == "annealed/a0.hspy"


@pytest.mark.filterwarnings("ignore:6 of 6 images")
@pytest.mark.parametrize("change", [{"thickness": None}, {"file": [f"{n}.tif" for n in range(6)]}])
def test_a_study_without_any_density_says_so(measure, notes, tmp_path, change):
    study = measure(notes.assign(**change))
    assert "no image has a density" in study._repr_html_()
    assert "6 of 6 images have" in study.report(tmp_path / "study.html").read_text("utf-8")
    assert pd.read_excel(study.save(tmp_path / "study.xlsx")).density.isna().all()


def test_a_ratio_allows_for_the_lines_that_each_reflection_hides(measure, notes):
    notes["g"] = ["1 1 1"] * 3 + ["2 2 0"] * 3
    visible = measure(notes).compare("rolled", "annealed")
    corrected = measure(notes, crystal="Ni").compare("rolled", "annealed")
    assert "give the crystal" in visible.remark and not corrected.remark
    assert corrected.ratio / visible.ratio == pytest.approx((3 / 6) / (5 / 6))


def test_only_what_has_changed_is_computed_again(measure, notes, tmp_path, monkeypatch):
    notes.loc[0, "file"] = shutil.copy(notes.file[0], tmp_path)
    first = measure(notes).images().density
    detected, detect = [], Measurer.detect
    monkeypatch.setattr(Measurer, "detect", lambda *args: detected.append(args[1]) or detect(*args))
    np.testing.assert_allclose(measure(notes.assign(thickness=200)).images().density, first / 2)
    assert not detected
    shutil.copy(notes.file[1], notes.file[0])
    assert measure(notes).images().density.iloc[0] == pytest.approx(first.iloc[1])
    assert [entry.name for entry in detected] == ["a0.hspy"]


def test_corrections_change_the_specimen_at_once_and_in_a_later_run(measure, notes, tmp_path):
    study = measure(notes)
    before = study.specimens().density.rolled
    stepper = study.edit(tmp_path / "corrections")
    assert stepper.widget is not None
    editor = stepper.show_image("r0.hspy")
    editor.delete(editor.lines.picture.to_pixels(editor.lines.lines)[0][5])
    assert study.specimens().density.rolled < 0.97 * before
    assert "checked images: 1 of 3" in stepper._density.value

    again = measure(notes)
    assert again.edit(tmp_path / "corrections").name != "r0.hspy"
    pd.testing.assert_frame_equal(again.specimens(), study.specimens())
    editor.undo()
    assert measure(notes, corrections=tmp_path / "corrections").specimens().density.rolled == before


def test_rois_that_were_changed_in_imagej_are_read_back(measure, notes, tmp_path):
    study = measure(notes)
    folder = study.save(tmp_path / "fiji")
    rois = roiread(folder / "r1_hspy.zip")
    roiwrite(folder / "r1_hspy.zip", rois[1:], mode="w")
    again = measure(notes, corrections=folder)
    change = again.images().lines - study.images().lines
    assert change[change != 0].to_dict() == {"r1.hspy": -1}
    assert again.images().checked.sum() == 1
    study.save(folder)
    assert len(roiread(folder / "r1_hspy.zip")) == len(rois) - 1
    assert len(zipfile.ZipFile(study.save(tmp_path / "fiji.zip")).namelist()) == 12


@pytest.mark.filterwarnings("ignore:Glyph")
def test_a_users_text_stays_text_in_the_workbook_and_the_report(measure, notes, tmp_path):
    study = measure(notes.assign(specimen=["=1+1"] * 3 + ["<b id=x>\v$"] * 3))
    sheets = pd.read_excel(study.save(tmp_path / "study.xlsx"), sheet_name=None)
    assert load_workbook(tmp_path / "study.xlsx")["specimens"]["A2"].data_type == "s"
    assert sheets["specimens"].specimen[0] == "=1+1"
    np.testing.assert_allclose(sheets["specimens"].density, study.specimens().density)
    lengths = sheets["lines"].query("counted").groupby("image").length_nm.sum()
    np.testing.assert_allclose(lengths / 1000, sheets["images"].length_um)
    report = study.report(tmp_path / "study.html").read_text("utf-8")
    assert "<b id=x>" not in report + study._repr_html_()
    notes.to_excel(tmp_path / "notes.xlsx")
    with pytest.raises(ValueError, match="not replaced"):
        study.save(tmp_path / "notes.xlsx")


def test_a_map_in_the_notes_gives_the_volume(measure, notes, tmp_path):
    hs.signals.Signal2D(np.tile(np.linspace(100, 300, 16), (16, 1))).save(tmp_path / "t.hspy")
    wedge = measure(notes.assign(thickness=[tmp_path / "t.hspy", *[100] * 5]))
    assert wedge.images().thickness_nm.iloc[0] == pytest.approx(200, rel=0.02)


def test_workers_give_the_same_study(measure, notes, tmp_path):
    from distributed import Client

    with Client(processes=False, n_workers=1, threads_per_worker=1, dashboard_address=None):
        spread = measure(notes, cache=tmp_path)
    pd.testing.assert_frame_equal(spread.specimens(), measure(notes).specimens())


def test_the_command_writes_the_report_and_the_workbook(folder, tmp_path, capsys):
    assert main(["study", str(folder), "--thickness", "100", "--out", str(tmp_path)]) == 0
    assert "rolled / annealed = " in capsys.readouterr().out
    assert (tmp_path / "study.html").exists() and (tmp_path / "study.xlsx").exists()


def test_the_interval_covers_a_true_ratio_of_scattered_areas():
    rng = np.random.default_rng(0)

    def draw(mean):
        areas = mean * rng.gamma(10, 0.1, 4)
        error = areas.std(ddof=1) / 2
        return Mean(areas.mean(), error, 0, 0, error, 3)

    pairs = [(draw(2), draw(1)) for _ in range(1000)]
    misses = np.log([first.density / second.density / 2 for first, second in pairs])
    widths = np.log([estimate_factor(*pair, True, 1.0) for pair in pairs])
    assert 0.93 < np.mean(np.abs(misses) < widths) < 0.98


@pytest.mark.filterwarnings("ignore:The columns")
@pytest.mark.parametrize(
    "text",
    [
        "file,specimen,thickness,thickness error\na.tif,Rolled,150,15\nb.tif,rolled ,150,15\n",
        "My foils\n\nImage;Sample;t (µm);± (µm)\nA.TIF;Rolled;0,15;0,015\nb;ROLLED;0,15;0,015\n",
        "file\tspecimen\tthickness\na.tif\tRolled\t150 ± 15 nm\nb.tif\tRolled\t0.15 +/- 0.015 µm\n",
        "file,specimen,error,t\na.tif,Rolled,10%,150\nb.tif,Rolled,15,150\n",
        "file,specimen,T,t (h),σ,thickness\na.tif,Rolled,600,9,80,150±10%\nb,Rolled,25,9,,150±15",
    ],
)
def test_notes_as_people_type_them(text, tmp_path):
    for name in ("a.tif", "b.tif"):
        Micrograph(np.eye(8)).save(tmp_path / name)
    (tmp_path / "notes.csv").write_text(text, "utf-8")
    entries = list_entries(tmp_path, None, None, None)
    assert [(each.name, each.row.specimen) for each in entries] == [
        ("a.tif", "Rolled"),
        ("b.tif", "Rolled"),
    ]
    foils = [(each.row.thickness, each.row.thickness_error) for each in entries]
    np.testing.assert_allclose(foils, [(150, 15)] * 2)


@pytest.mark.parametrize(
    ("rows", "message"),
    [
        ("a.tif,x,0.15,0", "row 2, column 'thickness'"),
        ("a.tif,x,150,0.015", "unit of the error"),
        ("a.tif,x,150,0\nb.tif,,150,0", "row 3 names no specimen"),
        ("a.tif,x,150,0\na.tif,y,150,0", "the same image"),
    ],
)
def test_notes_that_could_be_misread_are_refused(rows, message, tmp_path):
    (tmp_path / "notes.csv").write_text(f"file,specimen,thickness,error\n{rows}\n", "utf-8")
    with pytest.raises(ValueError, match=message):
        list_entries(tmp_path, None, None, None)


@pytest.mark.filterwarnings("ignore:The columns")
@pytest.mark.parametrize(
    "heading", ["T", "t", "T (°C)", "T [K]", "t (h)", "step", "σ (MPa)", "sigma"]
)
def test_a_symbol_of_a_logbook_is_no_length(heading, tmp_path):
    (tmp_path / "notes.csv").write_text(f"file,specimen,{heading}\na.tif,x,60\n", "utf-8")
    (entry,) = list_entries(tmp_path, "150 nm", None, None)
    assert (entry.row.thickness, entry.row.thickness_error, entry.row.pixel) == (150, 0, None)


@pytest.mark.parametrize(
    ("value", "shown"),
    [(0.2, "0%"), (0.2, "0.0 %"), (20, '0"%"'), (0.03, '0.00" µm"'), (30, "0.0")],
)
def test_a_cell_of_a_workbook_has_the_unit_that_it_shows(value, shown, tmp_path):
    workbook = Workbook()
    workbook.active.append(["file", "specimen", "thickness", "thickness error"])
    workbook.active.append(["a.tif", "x", 150, value])
    workbook.active["D2"].number_format = shown
    workbook.save(tmp_path / "notes.xlsx")
    assert list_entries(tmp_path, None, None, None)[0].row.thickness_error == pytest.approx(30)
