"""From a folder of micrographs to compared specimens."""

import shutil
import zipfile

import hyperspy.api as hs
import numpy as np
import pandas as pd
import pytest
from openpyxl import load_workbook
from roifile import roiread, roiwrite

from hyperspy_stereo import Micrograph
from hyperspy_stereo.command.__main__ import main
from hyperspy_stereo.lines.projected.pooling import Mean
from hyperspy_stereo.series.study.images import Measurer
from hyperspy_stereo.series.study.notes import list_entries
from hyperspy_stereo.series.study.statistics import estimate_factor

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
    assert "cut.hspy" in study.report(tmp_path / "study.html").read_text("utf-8")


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
    shutil.copy(notes.file[5], notes.file[0])
    assert measure(notes).images().density.iloc[0] == pytest.approx(first.iloc[5])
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
    with pytest.raises(ValueError, match="not replaced"):
        study.save(folder)
    assert len(zipfile.ZipFile(study.save(tmp_path / "fiji.zip")).namelist()) == 12


def test_a_users_text_stays_text_in_the_workbook_and_the_report(measure, notes, tmp_path):
    study = measure(notes.assign(specimen=["=1+1"] * 3 + ["<b id=x>$"] * 3))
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


@pytest.mark.parametrize(
    "text",
    [
        "file,specimen,thickness,thickness error\na.tif,Rolled,150,15\nb.tif,rolled ,150,15\n",
        "My foils\n\nImage;Sample;t (µm);± (µm)\nA.TIF;Rolled;0,15;0,015\nb;ROLLED;0,15;0,015\n",
        "file\tspecimen\tthickness\na.tif\tRolled\t150 ± 15 nm\nb.tif\tRolled\t0.15 +/- 0.015 µm\n",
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
