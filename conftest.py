"""Settings for all tests, and for the examples in docstrings, which tests/conftest.py misses."""

import os

import pytest

# Mirrors of the hub may ask for years here, which overflows in the HTTP client (httpcore2 2.19).
HUB_TIMEOUT, MAX_HUB_TIMEOUT_SECONDS = "HF_HUB_ETAG_TIMEOUT", 3600
if int(os.environ.get(HUB_TIMEOUT, 0)) > MAX_HUB_TIMEOUT_SECONDS:
    os.environ[HUB_TIMEOUT] = str(MAX_HUB_TIMEOUT_SECONDS)


@pytest.fixture(autouse=True)
def examples_without_progress_bars(request, monkeypatch):
    """Keep the output the same on a slow machine, where a bar appears after two seconds."""
    if isinstance(request.node, pytest.DoctestItem):
        monkeypatch.setattr("hyperspy.api.preferences.General.show_progressbar", False)
