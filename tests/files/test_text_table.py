"""Networks and clouds in .csv files that went through a spreadsheet or another program."""

import csv
import io
import re

import numpy as np
import pandas as pd
import pytest

from hyperspy_stereo import DislocationNetwork, ParticleCloud

RNG = np.random.default_rng(0)
NETWORK = DislocationNetwork(
    RNG.uniform((5, 5, -40), (300, 90, 40), (8, 3)), [0, 0, 0, 0, 1, 1, 1, 1],
    RNG.uniform(2, 3, 8), RNG.uniform(0.5, 1, 8), units="µm", pixel_size=2.5,
    image_shape=(200, 300), incidence=[[30.125, 0.5], [-30.25, -0.5]],
    to_scan=[[0.96, -0.28, 4.5], [0.28, 0.96, -14.25]], rejected={"kept": (8, 310.25)},
)  # fmt: skip
CLOUD = ParticleCloud(
    RNG.uniform(-50, 120, (9, 3)), RNG.uniform(2, 3, 9), RNG.uniform(0.1, 2, (9, 3)),
    RNG.uniform(50, 70, 9), RNG.uniform(20, 40, 9), [4] * 9, [0, 1] * 4 + [0], units="nm",
    pixel_size=0.5, image_shape=(256, 256), info={"depth_range": [-489.4, 489.4]},
    sigma_radius=RNG.uniform(0.01, 0.1, 9),
)  # fmt: skip


def spreadsheet(text, separator=",", decimal="."):
    """The text as a spreadsheet saves it: in cells, as many in each row, numbers of nine digits."""
    rows = list(csv.reader(io.StringIO(text)))
    number = re.compile(r"\s*[-+]?\d+(\.\d+)?(e[-+]?\d+)?\s*")
    out = io.StringIO()
    writer = csv.writer(out, delimiter=separator, lineterminator="\r\n")
    for row in rows:
        cells = [
            f"{float(cell):.9g}".replace(".", decimal) if number.fullmatch(cell) else cell
            for cell in row
        ]
        writer.writerow(cells + [""] * (max(map(len, rows)) - len(row)))
    return out.getvalue()


def assert_same(found, saved):
    for name in ("points", "sigma", "incidence"):
        np.testing.assert_allclose(getattr(found, name), getattr(saved, name), rtol=1e-7)
    assert (found.units, found.pixel_size) == (saved.units, saved.pixel_size)
    if isinstance(saved, ParticleCloud):
        np.testing.assert_allclose(found.sigma_radius, saved.sigma_radius, rtol=1e-7)
        assert found.info == saved.info and (found.ambiguous == saved.ambiguous).all()
    else:
        np.testing.assert_allclose(found.to_scan, saved.to_scan)
        pd.testing.assert_frame_equal(found.rejected, saved.rejected)


@pytest.mark.parametrize("saved", [NETWORK, CLOUD], ids=["network", "cloud"])
@pytest.mark.parametrize(
    ("separator", "decimal", "encoding"),
    [(",", ".", "utf-8"), (",", ".", "utf-8-sig"), (";", ",", "utf-8-sig"), (";", ",", "cp1252"),
     ("\t", ",", "utf-16"), ("\t", ".", "utf-16")],
)  # fmt: skip
def test_what_a_spreadsheet_saved_is_read(tmp_path, saved, separator, decimal, encoding):
    path = saved.save(tmp_path / "table.csv")
    text = spreadsheet(path.read_text("utf-8-sig"), separator, decimal)
    path.write_bytes(text.encode(encoding))
    assert_same(type(saved).load(path), saved)


@pytest.mark.parametrize("saved", [NETWORK, CLOUD], ids=["network", "cloud"])
def test_columns_go_by_their_names(tmp_path, saved):
    path = saved.save(tmp_path / "table.csv")
    table = pd.read_csv(path)
    table = table[table.columns[::-1]].rename(columns={"x": " X"})
    table.insert(2, "größe", "a, b\nc")
    path.write_text("Exported by hand\n\n" + table.to_csv(), "utf-8")
    assert_same(type(saved).load(path), saved)


@pytest.mark.parametrize(
    ("change", "says"),
    [
        (lambda text: text.replace(",record", ",notes"), "lacks its description"),
        (lambda text: text.replace('""units""', '""unit""'), "lacks 'units'"),
        (lambda text: text.replace("x,y,z", "x,y,depth"), "no column 'z'"),
        (lambda text: text.replace("x,y,z", "x,y,x"), "two columns 'x'|no column 'z'"),
        (lambda text: re.sub(r"\n0,[^,]+", "\n0,#N/A", text, count=1), "line 2 .*'#N/A'"),
        (lambda text: re.sub(r"\n0,[^,]+", '\n0,"1,234.5"', text, count=1), "1,234.5"),
        (lambda text: re.sub(r"\t0\.\d+", "\t1,234", spreadsheet(text, "\t")), "thousands"),
        # decimal points taken for separators of thousands
        (lambda text: re.sub(r"(?<=\d)\.(?=\d{6})", "", spreadsheet(text, ";")), "far beyond"),
    ],
)
def test_what_cannot_be_read_is_named(tmp_path, change, says):
    path = NETWORK.save(tmp_path / "table.csv")
    path.write_text(change(path.read_text("utf-8-sig")), "utf-8")
    with pytest.raises(ValueError, match=says):
        DislocationNetwork.load(path)


def test_a_long_record_fits_the_cells_of_a_spreadsheet(tmp_path):
    cloud = ParticleCloud([[1, 2, 3]], units="µm", info={"remark": "=1+1" * 20_000})
    table = pd.read_csv(cloud.save(tmp_path / "cloud.csv"))
    records = table.filter(like="record").iloc[0]
    assert records.str.len().max() < 2**15 and not records.str.match("[-+=@]").any()
    assert ParticleCloud.load(tmp_path / "cloud.csv").info == cloud.info
