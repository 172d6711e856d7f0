"""Files that released versions saved open whole; ``expected.json`` has their shapes and sums."""

import json
from functools import reduce
from operator import getitem
from pathlib import Path

import numpy as np
import pytest

from hyperspy_stereo import load

FILES = {
    f"{record.parent.name}/{name}": expected
    for record in sorted((Path(__file__).parent / "data").glob("*/expected.json"))
    for name, expected in json.loads(record.read_text()).items()
}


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
    expected, opened = dict(FILES[name]), load(Path(__file__).parent / "data" / name, lazy=False)
    if "weights" in expected:
        assert repr(opened).startswith(expected["weights"])
        return
    assert type(opened).__name__ == expected.pop("type")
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
