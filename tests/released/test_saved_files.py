"""Files that released versions saved open whole; ``expected.json`` has their shapes and sums."""

import json
import shutil
from functools import reduce
from operator import getitem
from pathlib import Path

import numpy as np
import pytest

from hyperspy_stereo import load
from hyperspy_stereo.datasets.demo_scan import load_demo_scan

DATA = Path(__file__).parent / "data"
EXPECTED = {
    f"{record.parent.name}/{name}": expected
    for record in sorted(DATA.glob("*/expected.json"))
    for name, expected in json.loads(record.read_text()).items()
}
EDIT_FILES = [name for name in EXPECTED if name.endswith("edits.json")]
FILES = {name: each for name, each in EXPECTED.items() if "type" in each or "weights" in each}


def assert_matches(value, expected):
    if isinstance(expected, list):
        array = np.asarray(value.data if hasattr(value, "axes_manager") else value, float)
        assert list(array.shape) == expected[0]
        value, expected = np.nansum(array), expected[1]
    if isinstance(expected, float):
        expected = pytest.approx(expected, rel=1e-5, abs=1e-6, nan_ok=True)
    assert value == expected


@pytest.mark.filterwarnings("error::UserWarning")
@pytest.mark.parametrize("name", FILES)
def test_a_file_of_a_release_opens_whole(name):
    expected, opened = dict(FILES[name]), load(DATA / name, lazy=False)
    if "weights" in expected:
        assert repr(opened).startswith(expected["weights"])
        return
    assert type(opened).__name__ == expected.pop("type")
    if expected.pop("has a field map", False):
        assert opened.field_map is not None
    for item, value in expected.pop("stereo", {}).items():
        keys = ["Stereo", *item.split(".")]
        assert_matches(reduce(getitem, keys, opened.metadata.as_dictionary()), value)
    for column, total in expected.pop("columns", {}).items():
        assert_matches(np.nansum(opened.columns[column]), total)
    for number, (_, scale, offset, units) in enumerate(expected.pop("axes", [])):
        axis = opened.axes_manager._axes[number]
        assert (axis.scale, axis.offset, str(axis.units)) == (scale, offset, units)
    for attribute, value in expected.items():
        assert_matches(getattr(opened, attribute), value)


@pytest.mark.filterwarnings("ignore:.*other lines")
@pytest.mark.parametrize("name", EDIT_FILES)
def test_the_corrections_of_a_release_are_repeated(name, tmp_path):
    maps = load(DATA / "3411c67" / "maps.hspy", lazy=False)
    editor = maps.edit(shutil.copy(DATA / name, tmp_path))
    assert len(editor.history) == EXPECTED[name]["edits"]


def test_the_lines_of_one_image_keep_their_density():
    lines, expected = load(DATA / "5fc0f0c/projected.npz"), EXPECTED["5fc0f0c/projected.npz"]
    assert lines.density == pytest.approx(expected["density"])
    assert len(lines.lines) == expected["lines"] and lines.is_checked


@pytest.mark.slow
def test_a_map_of_the_earlier_networks_is_traced_without_their_weights():
    with pytest.warns(UserWarning, match="Check the lines"):
        assert load(DATA / "focal_stack_map.hspy", lazy=False).reconstruct().n_lines > 0


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::UserWarning")
@pytest.mark.parametrize(("release", "n_lines"), [("2e9c2c8", 3), ("3411c67", 4), ("092b59b", 4)])
def test_an_earlier_light_field_map_gives_the_lines_of_its_release(release, n_lines):
    assert load(DATA / release / "cores.hspy", lazy=False).reconstruct().n_lines == n_lines


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::UserWarning")
def test_the_first_corrections_of_a_scan_are_repeated(tmp_path):
    scan = load_demo_scan()[0].calibrate_disc(60).calibrate_kikuchi()
    scan = scan.calibrate_rotation(defocus_sign=1).inav[20:60, 20:60]
    corrections = shutil.copy(DATA / "efe3052/corrections.json", tmp_path)
    editor = scan.inspect(load(DATA / "efe3052/traced.npz"), corrections)
    expected = EXPECTED["efe3052/corrections.json"]
    assert {"edits": len(editor.history), "lines": editor.lines.n_lines} == expected
