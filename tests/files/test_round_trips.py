"""Any text and numbers come back from a file; a damaged file comes back equal, or is named."""

import csv
import io
import shutil
import tempfile
import warnings
from pathlib import Path

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.extra.numpy import arrays

from hyperspy_stereo import DislocationNetwork, ParticleCloud, load
from hyperspy_stereo.simulation.files import write_mib
from hyperspy_stereo.topology import save_weights, shipped_weights

quick = settings(max_examples=40, derandomize=True, deadline=None, database=None)
texts = st.text(max_size=12) | st.text(',;"\\=+-@#\n\r\t <>&$µ', max_size=8)
points = arrays(float, st.tuples(st.integers(0, 9), st.just(3)), elements=st.floats(-1e300, 1e300))
XYZ = np.random.default_rng(0).uniform(0, 50, (40, 3))
NETWORK = DislocationNetwork(XYZ, np.arange(40) // 10, XYZ[:, 0], units="nm", image_shape=(64, 64))
CLOUD = ParticleCloud(XYZ, XYZ[:, 1] / 20, units="nm")
SAVED = ["lines.csv", "lines.vtp", "lines.npz", "cloud.csv", "cloud.vtp", "cloud.xyz"]
SAVED += ["g.csv", "score.json", "scan.mib"]


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("files")
    writers = {
        "lines": NETWORK.save,
        "cloud": CLOUD.save,
        "g": CLOUD.radial_distribution().save,
        "score": lambda path: save_weights(shipped_weights(), path),
        "scan": lambda path: write_mib(path, np.arange(384).reshape(2, 3, 8, 8), (2, 3)),
    }
    for name in SAVED:
        writers[name.partition(".")[0]](folder / name)
    return folder


def content(result):
    names = ("points", "line_index", "sigma", "radius", "units", "info", "counts", "values", "data")
    return {name: getattr(result, name) for name in names if hasattr(result, name)}


def loaded_or_told(path, raw):
    """Return the content of a file with other bytes; None if an error or a warning names it."""
    # In a new folder, since Windows overwrites no file whose map awaits the garbage collector.
    header = path.with_suffix(".hdr")
    path = Path(tempfile.mkdtemp(dir=path.parent), path.name)
    if header.exists():
        shutil.copy(header, path.parent)
    path.write_bytes(raw)
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("error", UserWarning)
            return content(load(path, lazy=False))
    except (ValueError, UserWarning) as error:
        assert path.name in str(error)
        return None


@pytest.mark.parametrize("suffix", [".csv", ".vtp", ".npz"])
@quick
@given(points, texts)
def test_a_network_comes_back(folder, suffix, xyz, units):
    network = DislocationNetwork(xyz, np.arange(len(xyz)) // 3, np.abs(xyz[:, 0]), units=units)
    np.testing.assert_equal(content(load(network.save(folder / f"n{suffix}"))), content(network))


@pytest.mark.parametrize("suffix", [".csv", ".vtp"])
@quick
@given(points, texts, st.dictionaries(texts, texts | st.lists(texts, max_size=2), max_size=2))
def test_a_cloud_comes_back(folder, suffix, xyz, units, info):
    cloud = ParticleCloud(xyz, np.abs(xyz[:, 0]), units=units, info=info)
    np.testing.assert_equal(content(load(cloud.save(folder / f"a{suffix}"))), content(cloud))


@quick
@given(texts, st.sampled_from(",;\t"))
def test_no_cell_begins_a_formula(folder, text, separator):
    cloud = ParticleCloud([[1, 2, 3]], units=text, info={text: [text, f"={text}"]})
    table = io.StringIO(cloud.save(folder / "a.csv").read_text("utf-8"))
    cells = [cell for row in csv.reader(table, delimiter=separator) for cell in row]
    assert not [cell for cell in cells if cell.lstrip(' "').startswith(tuple("=+-@"))]


@pytest.mark.parametrize("name", SAVED)
@quick
@given(st.floats(0, 1))
def test_a_file_that_was_cut_is_equal_or_named(folder, name, fraction):
    raw = (folder / name).read_bytes()
    back = loaded_or_told(folder / name, raw[: int(fraction * len(raw))])
    if back is not None:
        np.testing.assert_equal(back, loaded_or_told(folder / name, raw))


@pytest.mark.parametrize("name", ["lines.csv", "cloud.csv"])
def test_a_table_that_was_cut_after_any_row_is_named(folder, name):
    rows = (folder / name).read_bytes().splitlines(keepends=True)
    for count in range(1, len(rows)):
        assert loaded_or_told(folder / name, b"".join(rows[:count])) is None, count


@pytest.mark.slow
@pytest.mark.parametrize("name", SAVED)
@quick
@given(st.floats(0, 1, exclude_max=True), st.integers(0, 255))
def test_a_corrupt_file_is_equal_or_named(folder, name, fraction, byte):
    raw = (folder / name).read_bytes()
    at = int(fraction * len(raw))
    back = loaded_or_told(folder / name, raw[:at] + bytes([byte]) + raw[at + 1 :])
    # The other formats have no checksum: there, another digit or count is just other data.
    if back is not None and name.endswith((".vtp", ".npz")):
        np.testing.assert_equal(back, loaded_or_told(folder / name, raw))


def test_a_damaged_time_stamp_changes_no_frame(folder):
    path = folder / "scan.mib"
    raw = path.read_bytes()
    whole = loaded_or_told(path, raw)
    assert whole is not None and b":00." in raw
    series = loaded_or_told(path, raw.replace(b":00.", b":00\0"))  # the stamps told the rows
    np.testing.assert_array_equal(series["data"], whole["data"].reshape(-1, 8, 8))


def test_a_table_that_ends_with_a_row_warns_and_one_that_ends_within_is_refused(tmp_path):
    path = NETWORK.save(tmp_path / "a.csv")
    lines = path.read_text().splitlines(keepends=True)
    path.write_text("".join(lines[:-10]))
    with pytest.warns(UserWarning, match=r"a\.csv may have lost its end, after 30 rows"):
        assert load(path).n_lines == 3
    path.write_text("".join(lines)[:-9])
    with pytest.raises(ValueError, match=r"a\.csv .* ends within a line"):
        load(path)


@pytest.mark.parametrize("name", SAVED[:-1])
def test_windows_line_ends_change_nothing(folder, name):
    raw = (folder / name).read_bytes()
    assert name.endswith(".npz") or b"\r" not in raw
    converted = raw if name.endswith(".npz") else raw.replace(b"\n", b"\r\n")
    back = loaded_or_told(folder / name, converted)
    np.testing.assert_equal(back, content(load(folder / name)))


def test_a_radial_distribution_comes_back(folder):
    saved, back = CLOUD.radial_distribution(), load(folder / "g.csv")
    np.testing.assert_allclose(back.to_dataframe(), saved.to_dataframe())
    assert (back.units, back.n_points) == ("nm", saved.n_points)


def test_an_xyz_file_names_the_element(tmp_path):
    for info, symbol in (({"element": "Pt"}, "Pt"), ({}, "X"), ({"element": "a\nb"}, "X")):
        path = ParticleCloud([[1, 2, 3]], units="nm", info=info).save(tmp_path / "a.xyz")
        assert path.read_text().splitlines()[2:] == [f"{symbol} 10.0000 20.0000 30.0000"]
        assert load(path).rescale(units="nm").points == pytest.approx(np.array([[1, 2, 3]]))
