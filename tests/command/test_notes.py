"""The table of notes of a series of images, from its spellings to the call of the fit."""

import hyperspy.api as hs
import numpy as np
import pytest
from tifffile import imwrite

from hyperspy_stereo.command.__main__ import main
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.files.cells import read_index_cell
from hyperspy_stereo.runtime.doubts import collect_doubts
from hyperspy_stereo.series import reconstructing
from hyperspy_stereo.series.reading.images import read_images
from hyperspy_stereo.series.reading.sheets.notes_table import read_notes_table
from hyperspy_stereo.series.request import OperatorNotes

TABLE = """\
file,g,zone axis,g azimuth,alpha,beta
a.tif,1 -1 1,0 1 1,30.5,-7,1.5
b.tif,1 -1 1,0 1 1,31,7.25,2
"""
OPTIONS = ["--crystal", "Ni", "--convergence-angle", "10.5", "--holder-axis", "-30"]
CALIBRATION = ["--pixel", "3.5", "--beam-energy", "200"]


def rows_of(tmp_path, text, encoding="utf-8"):
    (tmp_path / "notes.csv").write_bytes(text.encode(encoding))
    rows = read_notes_table(tmp_path / "notes.csv")
    return [(row.file, row.g, row.zone_axis, row.g_azimuth, row.alpha, row.beta) for row in rows]


@pytest.mark.parametrize(
    ("text", "encoding"),
    [
        (TABLE, "utf-8"),
        (TABLE.replace("1 -1 1", "(1,-1,1)").replace("\n", "\r\n"), "utf-8-sig"),
        (TABLE.replace("beta\n", "beta\n,hkl,uvw,deg,[°],°\n"), "utf-8"),
        (
            "Nickel, area 2\n\nImage\tα [°]\tβ (deg)\tg (hkl)\tZone-Axis\tAzimuth of g\tWho\n"
            "a.tif\t−7°\t1,5°\t11\u03041\t[0 1 1]\t30,5\tme\n\t\t\n# c.tif\t1\t2\n"
            "b.tif\t+7,25\t2\t'1-11\t11\t31 deg\n",
            "utf-16",
        ),
        (
            "material, mode;beam energy, keV\nNi;200\n"
            "image;name of the file;reflection g;nearest zone axis;direction of g;"
            "holder α;holder β\n1;a.tif;1-11;011;30.5;-7;1.5\n2;b.tif;1-11;011;31;7.25;2\n3;;;\n",
            "utf-8",
        ),
        (
            "File name;g;ZA;g_azimuth_deg;tilt alpha;tilt beta;\n"
            'a.tif;1–11;="011";30,5;-7;1,5;\nb.tif;1,-1,1;11,0;31º;7,25;2;\n',
            "cp1252",
        ),
    ],
)
def test_every_spelling_gives_the_same_notes(tmp_path, text, encoding):
    assert rows_of(tmp_path, text, encoding) == [
        (tmp_path / "a.tif", (1, -1, 1), (0, 1, 1), 30.5, -7, 1.5),
        (tmp_path / "b.tif", (1, -1, 1), (0, 1, 1), 31, 7.25, 2),
    ]


def test_indices_may_be_four_or_have_lost_their_zeros():
    cells = ["[11-23]", "2", r"$\bar{1}10$", "¯1¯11", "10 0 -2"]
    expected = [(1, 1, -2, 3), (0, 0, 2), (-1, 1, 0), (-1, -1, 1), (10, 0, -2)]
    assert list(map(read_index_cell, cells)) == expected


def test_units_of_headings_and_cells_are_converted(tmp_path):
    text = "file,g,zone,azimuth,pixel size (µm),HT\na.tif,200,011,0,0.0035,200 kV\n"
    (tmp_path / "notes.csv").write_text(text + "b.tif,200,011,0,35 Å,\n", "utf-8")
    first, second = read_notes_table(tmp_path / "notes.csv")
    assert (first.pixel, second.pixel) == pytest.approx((3.5, 3.5))
    assert (first.beam_energy, second.beam_energy, first.alpha) == (200, None, None)


@pytest.mark.parametrize(
    ("old", "new", "words"),
    [
        ("b.tif,1 -1 1", "b.tif,11-Jan", "row 3, column 'g' is '11-Jan'. A spreadsheet"),
        ("b.tif,1 -1 1", "b.tif,11-01", "row 3, column 'g' is"),
        ("a.tif", "", "row 2, column 'file' is empty"),
        ("7.25", "725", "row 3, column 'alpha' is '725'"),
        ("7.25", "7,25", "row 3 has 7 cells for 6 columns"),
        (",g,", ",spot,", "lacks a column: 'g'.*not known: spot"),
        ("alpha", "alpha (mrad)", "has the unit 'mrad'"),
        ("beta", "α", "two columns for alpha"),
    ],
)
def test_a_bad_cell_is_named_by_row_and_column(tmp_path, old, new, words):
    with pytest.raises(ValueError, match=words):
        rows_of(tmp_path, TABLE.replace(old, new))


class Reached(Exception):
    """Ends the command where the fit would begin, with the images that it would get."""


@pytest.fixture
def run(tmp_path, monkeypatch):
    def read_only(signals, name, convergence_angle, _, **given):
        keys = "collection_angle", "g", "zone_axis", "g_azimuth", "holder_angles", "holder_axis"
        notes = OperatorNotes(convergence_angle, **{key: given.get(key) for key in (*keys, "mode")})
        raise Reached(read_images(signals, crystal(name), notes, given.get("roi")))

    monkeypatch.setattr(reconstructing, "reconstruct_series", read_only)
    monkeypatch.chdir(tmp_path)
    (tmp_path / "area").mkdir()
    for seed, name in enumerate("ab"):
        noise = np.random.default_rng(seed).normal(size=(72, 72))
        imwrite(f"area/{name}.tif", noise.astype(np.float32))

    def command(*arguments, table=TABLE):
        (tmp_path / "area/notes.csv").write_text(table, "utf-8")
        return main(["series", *arguments, "--notes", "area/notes.csv"])

    return command


def images_of(run, *arguments, **table):
    with pytest.raises(Reached) as reached:
        run(*arguments, **table)
    return reached.value.args[0]


def test_the_table_alone_names_the_files(run):
    further = ["--collection-angle", "18,4", "--roi", "35,0,175,70"]
    recorded = images_of(run, *OPTIONS, *CALIBRATION, *further)
    assert [image.sources for image in recorded.images] == [["a.tif"], ["b.tif"]]
    assert recorded.notes.holder_angles.tolist() == [[-7, 1.5], [7.25, 2]]
    assert (recorded.notes.holder_axis, recorded.collection_angle) == (-30, 18.4)
    assert recorded.region[:20, 10:50].all()
    assert recorded.region.sum() == 20 * 40


def test_a_row_may_lack_its_g_and_have_its_own_mode(run):
    table = "file,g,zone,azimuth,alpha,mode\na.tif,,,,-7\nb.tif,200,011,5,7,wb tem\n"
    options = ["--crystal", "Ni", "--holder-axis", "5", "--mode", "BF-TEM"]
    recorded = images_of(run, *options, *CALIBRATION, table=table)
    assert recorded.notes.has_g.tolist() == [False, True]
    assert recorded.record["mode"] == ["BF-TEM", "WB-TEM"]


def test_files_on_the_command_line_choose_the_rows_and_their_order(run):
    table = TABLE + "lost.tif,200,011,0,0,0\n"
    recorded = images_of(run, "area/b.tif", "area/a.tif", *OPTIONS, *CALIBRATION, table=table)
    assert recorded.notes.g_azimuth.tolist() == [31, 30.5]


def test_the_files_fill_empty_cells_and_typed_values_win(run):
    for name, alpha in (("a", -8), ("b", 9)):
        signal = hs.load(f"area/{name}.tif")
        signal.axes_manager.signal_axes.set(scale=0.002, units="µm")
        stage = {"tilt_alpha": alpha, "tilt_beta": 3}
        signal.metadata.set_item("Acquisition_instrument.TEM", {"beam_energy": 300, "Stage": stage})
        signal.save(f"area/{name}.hspy")
    table = "file,g,zone axis,g azimuth,energy\na.hspy,200,011,5,200\nb.hspy,200,011,5,200\n"
    with collect_doubts() as doubts:
        recorded = images_of(run, *OPTIONS, table=table)
    assert recorded.notes.holder_angles.tolist() == [[-8, 3], [9, 3]]
    assert (recorded.beam_energy, recorded.images[0].step) == (200, pytest.approx(2))
    assert "a.hspy states 300 keV, and the given 200 keV are used." in [
        each.text for each in doubts
    ]


@pytest.mark.parametrize(
    ("arguments", "table", "words"),
    [
        (OPTIONS, TABLE.replace("g azimuth", "rotation"), "g_azimuth for each image"),
        (OPTIONS, TABLE, "by --pixel"),
        (OPTIONS + CALIBRATION[:2], TABLE, "by --beam-energy"),
        (OPTIONS + CALIBRATION, TABLE.replace("b.tif", "c.tif"), "row 3, column 'file': there is"),
        (OPTIONS + CALIBRATION, TABLE.replace("b.tif", "a.tif"), "row 3 both name a.tif"),
        (OPTIONS + CALIBRATION, TABLE.replace(",1.5", ","), "angles for image 1 (a.tif)"),
        (["area/a.tif", "x.tif", *OPTIONS], TABLE, "has no row for x.tif"),
        ([*OPTIONS, "--roi", "1,2,3"], TABLE, "left,top,right,bottom"),
        ([*OPTIONS, "--mode", "dark"], TABLE, "one of BF-STEM"),
        ([*OPTIONS[:2], *OPTIONS[4:], *CALIBRATION, "--refine"], TABLE, "give --convergence-angle"),
    ],
)
def test_what_is_missing_is_asked_for(run, capsys, arguments, table, words):
    assert run(*arguments, table=table) == 2
    assert words in capsys.readouterr().err


@pytest.mark.parametrize(
    ("cell", "cubic", "hexagonal"),
    [("11.0", (0, 1, 1), (1, 1, -2, 0)), ("200.0", (2, 0, 0), (2, 0, 0))],
)
def test_a_dot_is_the_third_index_only_in_a_hexagonal_crystal(tmp_path, cell, cubic, hexagonal):
    (tmp_path / "notes.csv").write_text(f"file,g\na.tif,{cell}\n")
    (row,) = read_notes_table(tmp_path / "notes.csv")
    assert row.g == cubic and row.read_as_hexagonal().g == hexagonal
