"""The canvas under the mouse leaves all other figures as they were."""

import asyncio
import os
import subprocess
import sys

import pytest

from hyperspy_stereo.widgets.canvas import Latest

NOTEBOOK = "module://matplotlib_inline.backend_inline"
INLINE = """
from IPython.core.interactiveshell import InteractiveShell
shell = InteractiveShell.instance()
import matplotlib.pyplot as plt
from matplotlib.figure import Figure
from hyperspy_stereo.widgets.canvas import live_canvas
live_canvas(Figure())
shell.push({"plt": plt})
shell.run_cell("plt.plot([1, 2]);")
"""
BROKEN = """
import matplotlib
from matplotlib.figure import Figure
from hyperspy_stereo.widgets.canvas import live_canvas
print(live_canvas(Figure()).model_id is not None, matplotlib.get_backend())
"""


def run(script, backend):
    """In a new process: what matters is which backend is loaded first."""
    command, environment = [sys.executable, "-c", script], {**os.environ, "MPLBACKEND": backend}
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=200)


def test_a_cancelled_call_is_not_run_and_the_next_one_is():
    latest, ran = Latest(), []

    async def events():
        latest.soon(lambda: ran.append("cancelled"))
        latest.cancel()
        latest.after_pause(lambda: ran.append("next"), 0.02)
        await asyncio.sleep(0.05)

    asyncio.run(events())
    assert ran == ["next"]


@pytest.mark.slow
def test_a_backend_that_cannot_be_loaded_does_no_harm_and_stays():
    # tests/browser/test_notebook.py shows all live views after a failed `%matplotlib qt`.
    result = run(BROKEN, "module://no_such_backend")
    assert result.stdout.split() == ["True", "module://no_such_backend"], result.stderr


@pytest.mark.slow
def test_figures_after_the_first_canvas_are_still_shown():
    result = run(INLINE, NOTEBOOK)
    assert "Figure size" in result.stdout, result.stderr
