"""Settings for the examples in docstrings, which tests/conftest.py does not reach."""

import pytest


@pytest.fixture(autouse=True)
def examples_without_progress_bars(request, monkeypatch):
    """Keep the output the same on a slow machine, where a bar appears after two seconds."""
    if isinstance(request.node, pytest.DoctestItem):
        monkeypatch.setattr("hyperspy.api.preferences.General.show_progressbar", False)
