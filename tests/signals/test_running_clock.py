"""A long step without a progress bar shows a clock."""

import io
import time

import dask
import numba
import pytest
from numba.core import event
from tqdm import tqdm

from hyperspy_stereo.runtime import progress
from hyperspy_stereo.runtime.progress import dask_bar, is_live, running_clock, stages

TICK_SECONDS = 0.005


@pytest.fixture(autouse=True)
def quick_clock(monkeypatch):
    monkeypatch.setattr(progress, "CLOCK_DELAY_SECONDS", 0)
    monkeypatch.setattr(progress, "REDRAW_SECONDS", TICK_SECONDS)
    monkeypatch.setattr(tqdm, "_instances", set())  # without the open bars of other tests


@pytest.fixture(autouse=True)
def as_in_a_terminal(monkeypatch):
    monkeypatch.setattr(progress, "is_live", lambda _: True)


class Terminal(io.StringIO):
    def isatty(self):
        return True


class Notebook(io.StringIO):
    parent_header = None


def wait_for(condition):
    deadline = time.monotonic() + 10
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(TICK_SECONDS)


def test_only_the_outer_step_is_named_and_its_line_is_erased(monkeypatch):
    monkeypatch.setattr("sys.stderr", shown := io.StringIO())
    with running_clock("Outer"), running_clock("Inner"):
        wait_for(lambda: shown.getvalue().count("\r") > 3)
    *ticks, last = shown.getvalue().splitlines()
    assert all(tick.startswith("Outer ... ") for tick in ticks)
    assert last == " " * len(ticks[-1])


@pytest.mark.parametrize(("delay", "show"), [(60, True), (0, False)])
def test_a_short_or_quiet_step_prints_nothing(delay, show, monkeypatch, capsys):
    monkeypatch.setattr(progress, "CLOCK_DELAY_SECONDS", delay)
    with running_clock("Step", show):
        time.sleep(10 * TICK_SECONDS)
    assert capsys.readouterr() == ("", "")


@pytest.mark.parametrize(("name", "kind"), [("stderr", Terminal), ("stdout", Notebook)])
def test_terminals_and_notebooks_show_the_clock(name, kind, monkeypatch):
    monkeypatch.setattr(progress, "is_live", is_live)
    monkeypatch.setattr(f"sys.{name}", shown := kind())
    with running_clock("Step"):
        wait_for(lambda: "Step ... " in shown.getvalue())


def test_a_log_gets_no_clock_and_each_stage_once(monkeypatch, capsys):
    monkeypatch.setattr(progress, "is_live", is_live)
    with running_clock("Step"):
        time.sleep(10 * TICK_SECONDS)
    assert capsys.readouterr() == ("", "")
    with stages(["First", "Second"], "Done", True) as job:
        job.begin("Second")
        for _ in range(3):
            job.describe(progress.COMPILING)
            time.sleep(3 * TICK_SECONDS)
            job.describe()
    printed = capsys.readouterr().out
    assert [printed.count(word) for word in ("First", "Second", "Compiling", "Done")] == [1] * 4


def test_an_open_bar_is_redrawn_instead(capsys):
    shown = io.StringIO()
    with tqdm(total=1, file=shown), running_clock("Step"):
        wait_for(lambda: shown.getvalue().count("\r") > 3)
    assert capsys.readouterr().err == ""


def test_it_pauses_while_dask_draws_its_bar(capsys):
    def step():
        with running_clock("Step"):
            time.sleep(10 * TICK_SECONDS)

    with dask_bar(0):
        dask.delayed(step)().compute(scheduler="synchronous")
    printed = capsys.readouterr()
    assert "Completed" in printed.out
    assert printed.err == ""


def test_the_clock_names_the_library_that_numba_compiles(monkeypatch):
    monkeypatch.setattr("sys.stderr", shown := io.StringIO())
    kernel = numba.njit(lambda x: x)
    kernel.py_func.__module__ = "orix.quaternion"
    with running_clock("Importing"), event.trigger_event("numba:compile", {"dispatcher": kernel}):
        wait_for(lambda: "compiling" in shown.getvalue())
    assert "s, compiling orix (first call only)" in shown.getvalue()
