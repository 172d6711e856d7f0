"""Terminals and notebooks show what is running, and a log gets each stage once."""

import gc
import io

import dask
import pytest

from hyperspy_stereo.runtime import progress
from hyperspy_stereo.runtime.progress import announce, follow_dask, stages


class Terminal(io.StringIO):
    def isatty(self):
        return True


class Notebook(io.StringIO):
    parent_header = None


@pytest.mark.parametrize("kind", [Terminal, Notebook])
def test_only_the_outer_step_is_named_and_its_row_is_erased(kind, monkeypatch):
    monkeypatch.setattr("sys.stdout", shown := kind())
    thresholds = gc.get_threshold()
    with announce("Quiet", False):
        pass
    with announce("Outer", True), announce("Inner", True):
        assert shown.getvalue() == "Outer ...\r"
    assert shown.getvalue().splitlines()[-1] == " " * len("Outer ...")
    assert gc.get_threshold() == thresholds


def test_a_log_gets_each_stage_once(capsys):
    with announce("Step", True), stages(["First", "Second"], "Done", True) as job:
        job.begin("Second")
        for fraction in (0.1, 0.2, 0.3):
            job.advance(fraction)
    printed = capsys.readouterr().out
    assert [printed.count(word) for word in ("Step", "First", "Second", "Done")] == [0, 1, 1, 1]


def test_the_bar_weighs_its_stages(monkeypatch):
    monkeypatch.setattr(progress, "REDRAW_SECONDS", 0)
    monkeypatch.setattr("sys.stdout", shown := Terminal())
    with stages(["Short", "Long"], "Done", True, [1, 9]) as job:
        job.begin("Long")
        job.advance(0.5)
        assert " 55 %" in shown.getvalue() and "left" in shown.getvalue()


@pytest.mark.parametrize("show", [True, False])
def test_dask_shows_a_bar_if_it_is_wanted(show, capsys):
    with follow_dask(show, delay=0):
        dask.delayed(abs)(-1).compute(scheduler="synchronous")
    assert ("Computing" in capsys.readouterr().out) == show
