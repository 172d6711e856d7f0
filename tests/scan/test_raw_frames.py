"""Files that hold one array and no headers, projected straight from the file."""

import hyperspy.api as hs
import numpy as np
import pytest

from hyperspy_stereo.scan.direct_reading import untouched_file
from hyperspy_stereo.scan.projection import project

MASKS = np.random.default_rng(1).random((3, 16, 20)) > 0.6


def saved(tmp_path, stack):
    np.save(tmp_path / "scan.npy", stack)
    return hs.load(tmp_path / "scan.npy", lazy=True).data


@pytest.mark.parametrize("dtype", ["u1", "<u2", ">u2", "<i4", "<f4"])
def test_array_in_a_file_is_read_directly_and_gives_the_same(tmp_path, dtype):
    stack = np.random.default_rng(0).integers(0, 200, (5, 6, 16, 20)).astype(dtype)
    lazy = saved(tmp_path, stack)
    assert untouched_file(lazy) is not None
    descan = [[1.0, 0, 0], [0, 0.5, 0]]
    np.testing.assert_array_equal(project(lazy, MASKS).compute(), project(stack, MASKS))
    np.testing.assert_array_equal(
        project(lazy, MASKS, descan).compute(), project(stack, MASKS, descan)
    )


@pytest.mark.parametrize("dtype", [">f4", "<f8", "<u8"])
def test_what_cannot_be_read_directly_gives_the_same(tmp_path, dtype):
    stack = np.random.default_rng(0).integers(0, 200, (5, 6, 16, 20)).astype(dtype)
    lazy = saved(tmp_path, stack)
    assert untouched_file(lazy) is None
    np.testing.assert_array_equal(project(lazy, MASKS).compute(), project(stack, MASKS))


def test_nan_in_a_file_is_reported(tmp_path):
    stack = np.ones((5, 6, 16, 20), np.float32)
    stack[1, 2, 3, 4] = np.nan
    views = project(saved(tmp_path, stack), np.ones((1, 16, 20)))
    with pytest.raises(ValueError, match="in 1 patterns"):
        views.compute()


def test_dm4_is_read_directly(shared_data):
    path = shared_data / "nion" / "synthetic_4d_6x8x64x64_nionwriter.dm4"
    signal = hs.load(path, lazy=True)
    assert untouched_file(signal.data) is not None
    masks = np.random.default_rng(1).random((2, 64, 64)) > 0.5
    stack = np.load(path.with_name("synthetic_4d_6x8x64x64.npy"))
    np.testing.assert_array_equal(project(signal.data, masks).compute(), project(stack, masks))
