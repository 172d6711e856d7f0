"""A program that follows the manual of 0.11.0 keeps working, unless the changelog lists a removal.

``names.json`` has the documented names with their parameters: a leading ``=`` marks one that is
taken by name only, and a trailing ``?`` one with a default.
"""

import inspect
import json
import pkgutil
import re
import subprocess
import sys
from enum import Enum
from pathlib import Path

import numpy as np
import pytest

from hyperspy_stereo import CalibrationWarning, StereoPair

DATA = Path(__file__).parent / "data"


def resolved(name):
    """Return what ``from ... import`` gives: a function, where a module has the same name."""
    parent, _, last = name.rpartition(".")
    return getattr(pkgutil.resolve_name(parent), last)


def calls(parameters):
    """Yield the shortest and the longest call, by position and by name."""
    named = [name for name in parameters.split() if not name.startswith("*")]
    for used in (named, [name for name in named if not name.endswith("?")]):
        positional = [name.strip("?") for name in used if not name.startswith("=")]
        keywords = dict.fromkeys(name.strip("=?") for name in used if name.startswith("="))
        yield positional, keywords
        yield [], keywords | dict.fromkeys(positional)


def list_removed_words(changelog):
    """Return the code before the first colon of each item of "Removed:" since that release."""
    recent = changelog.partition("## 0.11.0")[0]
    items = "".join(re.findall(r"^Removed:\s*((?:- .*\n)+)", recent, re.MULTILINE)).splitlines()
    codes = [code for item in items for code in re.findall(r"`([^`]+)`", item.partition(": ")[0])]
    return {code.rpartition(".")[2] for code in codes}


def test_only_the_list_of_removals_excuses_a_name():
    changelog = (
        "Added:\n\n- `load` is faster.\n\nRemoved:\n\n- `old.gone` and `option`: use `new`.\n\n"
        "## 0.11.0\n\nRemoved:\n\n- `older`: leave it out.\n"
    )
    assert list_removed_words(changelog) == {"gone", "option"}


def test_every_documented_name_takes_the_calls_that_it_took():
    announced = list_removed_words((DATA.parents[2] / "CHANGELOG.md").read_text(encoding="utf-8"))
    broken = []
    for name, parameters in json.loads((DATA / "names.json").read_text()).items():
        try:
            thing = resolved(name)
        except ImportError, AttributeError:
            if announced.isdisjoint(name.split(".")[-2:]):  # a member goes with its class
                broken.append(name)
            continue
        if parameters is None or (inspect.isclass(thing) and issubclass(thing, Warning | Enum)):
            continue
        signature = inspect.signature(thing)
        withdrawn = announced - signature.parameters.keys()
        kept = [each for each in parameters.split() if each.strip("=?") not in withdrawn]
        for positional, keywords in calls(" ".join(kept)):
            try:
                bound = signature.bind(*positional, **keywords).arguments
                assert all(bound.get(each, each) == each for each in positional), "order"
            except (TypeError, AssertionError) as error:
                broken.append(f"{name}: {error}")
    assert not broken


def test_a_users_own_modules_are_left_alone(tmp_path):
    for name in ("results", "views"):
        (tmp_path / f"{name}.py").write_text("MINE = 1\n")
    code = "import hyperspy_stereo, results, views; print(results.MINE, views.MINE)"
    printed = subprocess.check_output([sys.executable, "-c", code], cwd=tmp_path, text=True)
    assert printed.split() == ["1", "1"]


def test_a_pixel_size_without_its_unit_is_taken_with_a_warning():
    images = np.random.default_rng(0).random((2, 32, 32))
    with pytest.warns(CalibrationWarning, match='units="nm"'):
        axis = StereoPair.from_images(*images, 8, pixel_size=1.2).axes_manager.signal_axes[0]
    assert (axis.scale, axis.units) == (1.2, "px")
