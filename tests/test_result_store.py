"""The store of the tests' results gives a copy only where the call would give the same."""

import warnings
from pkgutil import resolve_name
from types import SimpleNamespace

import dask.array as da
import numpy as np
import pytest

from hyperspy_stereo import CalibrationWarning
from tests.result_store import STORED_FUNCTIONS, ResultStore


@pytest.fixture
def count_runs(tmp_path, monkeypatch):
    """A function that counts how often a kernel runs for some arguments, each in a new store."""
    monkeypatch.setattr("tests.result_store.MIN_STORED_SECONDS", 0)

    def count(
        arguments, effect=lambda _: None, name="scan.kernel", patched="hyperspy_stereo.command.demo"
    ):
        runs = []

        def kernel(argument):
            runs.append(effect(argument))
            return [argument]

        for argument in arguments:
            store = ResultStore(tmp_path)
            store.note_patch("a patch", patched)
            assert store.wrap(kernel, name)(argument)[0] is argument
        return len(runs)

    return count


def test_a_kernel_runs_once_for_equal_values(count_runs):
    zeros = np.zeros((2, 3))
    others = [zeros + np.eye(2, 3), zeros.reshape(3, 2), zeros.astype(int)]
    assert count_runs([zeros, zeros.copy(), *others]) == 4


def test_files_lazy_arrays_and_local_functions_are_not_trusted(count_runs, tmp_path):
    assert count_runs(2 * [tmp_path, SimpleNamespace(data=da.ones(3)), lambda: 0]) == 6


def test_a_hidden_warning_of_a_library_is_not_stored(count_runs):
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        assert count_runs([np.zeros(1), np.zeros(1)], np.log) == 2


def test_a_call_that_changes_its_argument_or_warns_runs_again(count_runs):
    assert count_runs([np.ones(3), np.ones(3)], lambda array: array.fill(0)) == 2
    with pytest.warns(CalibrationWarning):
        assert count_runs("aa", lambda text: warnings.warn(text, CalibrationWarning, 1)) == 2


def test_a_kernel_always_runs_under_a_patch_and_in_its_own_tests(count_runs, monkeypatch):
    ones = np.ones(3)
    assert count_runs([ones]) == 1
    assert count_runs([ones], patched="hyperspy_stereo.neural.tiles.SIDE") == 1
    monkeypatch.setenv("PYTEST_CURRENT_TEST", "tests/scan/test_kernel.py::test_it")
    assert count_runs([ones]) == 1


def test_the_store_knows_of_a_patch_while_it_lasts(result_store):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("hyperspy_stereo.runtime.progress.DELAY_SECONDS", 0)
        assert patch in result_store.patches
    assert patch not in result_store.patches


@pytest.mark.parametrize("name", STORED_FUNCTIONS)
def test_the_stored_functions_exist(name):
    assert callable(resolve_name(f"hyperspy_stereo.{name}"))
