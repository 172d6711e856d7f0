"""Fixtures shared by the tests of training."""

import pytest

from benchmarks.training import engine


@pytest.fixture(scope="session")
def draw_curves():
    """The real function, for the test that looks at the picture."""
    return engine.draw_curves


@pytest.fixture(autouse=True)
def no_curves(draw_curves, monkeypatch):
    """Drawing the curves takes longer than any of the tiny trainings."""
    monkeypatch.setattr(engine, "draw_curves", lambda *_: None)
