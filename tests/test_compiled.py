"""Machine code kept on disk is not used once a function that it holds has changed."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import hyperspy_stereo
from hyperspy_stereo.runtime.compiled import compiled

INNER = """
from hyperspy_stereo.runtime.compiled import compiled

@compiled()
def step(x):
    return x + {step}
"""
OUTER = """
from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.part.inner import step

@compiled()
def twice(x):
    return step(step(x))
"""
SHOW = """
from hyperspy_stereo.part.outer import twice
print(twice(0), sum(twice.stats.cache_hits.values()))
"""
INNER_OF_PARTS = """
from hyperspy_stereo.below.generated import amount
from hyperspy_stereo.below.settings import OFFSETS
from hyperspy_stereo.runtime.compiled import compiled_part

@compiled_part()
def step(x):
    return x + amount() + OFFSETS[0]
"""
INTRINSIC = """
from numba import types
from numba.extending import intrinsic

@intrinsic
def amount(typing_context):
    return types.int64(), lambda context, *_: context.get_constant(types.int64, {amount})
"""


def run_kernel(folder: Path) -> list[int]:
    """Return what `twice(0)` gives in a new process, and whether kept code was used."""
    # -B: Python tells its own kept code by size and whole seconds, and would take the old file.
    run = [sys.executable, "-B", "-c", SHOW]
    done = subprocess.run(run, cwd=folder, capture_output=True, text=True, check=True)
    return [int(number) for number in done.stdout.split()]


@pytest.mark.long
def test_a_changed_function_in_another_file_is_noticed(tmp_path):
    package = tmp_path / "hyperspy_stereo"
    (package / "part").mkdir(parents=True)
    (package / "__init__.py").touch()  # or the real package on PYTHONPATH would be preferred
    shutil.copytree(Path(hyperspy_stereo.__file__).with_name("runtime"), package / "runtime")

    def result(step: int, outer: str = OUTER) -> list[int]:
        (package / "part" / "outer.py").write_text(outer)
        (package / "part" / "inner.py").write_text(INNER.format(step=step))
        return run_kernel(tmp_path)

    assert result(1) == [2, 0]
    assert result(1) == [2, 1]  # kept, although both files have a new date
    assert result(5) == [10, 0]
    assert result(5, OUTER.replace("step(step(x))", "step(step(x)) + 1")) == [11, 0]


@pytest.mark.long
def test_every_part_of_a_kernel_is_noticed_in_other_folders_and_nothing_else(tmp_path):
    package = tmp_path / "hyperspy_stereo"
    for folder in ("part", "below"):
        (package / folder).mkdir(parents=True)
    (package / "__init__.py").touch()
    shutil.copytree(Path(hyperspy_stereo.__file__).with_name("runtime"), package / "runtime")
    (package / "part" / "outer.py").write_text(OUTER)
    (package / "part" / "inner.py").write_text(INNER_OF_PARTS)

    def result(amount: int, offset: int, remark: str) -> list[int]:
        (package / "below" / "generated.py").write_text(INTRINSIC.format(amount=amount))
        (package / "below" / "settings.py").write_text(f"OFFSETS = {offset}, 0  # {remark}")
        return run_kernel(tmp_path)

    assert result(1, 0, "first") == [2, 0]
    assert result(1, 0, "second") == [2, 1]  # kept
    assert result(5, 0, "second") == [10, 0]
    assert result(5, 1, "second") == [12, 0]


def test_a_function_runs_where_no_cache_can_be_written(monkeypatch):
    def refuse(self):
        raise PermissionError

    monkeypatch.setattr("numba.core.caching._CacheLocator.ensure_cache_path", refuse)
    assert compiled()(lambda x: x + 1)(1) == 2


SUM_OF_SQUARES = """
import sys, numba, numpy as np
import hyperspy_stereo.runtime.compiled

if sys.argv[1] == "primed":
    numba.njit(lambda x: x**2)(1.5)

@numba.njit(fastmath=True)
def sum_squares(values):
    total = 0.0
    for value in values:
        total += value**2
    return total

print(sum_squares(np.random.default_rng(0).normal(size=1000)).hex())
"""


@pytest.mark.slow
def test_the_last_bits_of_a_kernel_do_not_depend_on_what_was_compiled_before():
    first, primed = (
        subprocess.check_output([sys.executable, "-c", SUM_OF_SQUARES, order])
        for order in ("first", "primed")
    )
    assert first == primed
