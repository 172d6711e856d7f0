"""Programs written against a released version keep working.

Each ``names.json`` has the public names of one release with their parameters: a leading ``=`` marks
one that is taken by name only, and a trailing ``?`` one with a default.
"""

import inspect
import json
import pkgutil
import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest

from hyperspy_stereo import CalibrationWarning, StereoPair
from hyperspy_stereo.geometry import incidence_pair
from hyperspy_stereo.lines.fit import fit_curves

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


@pytest.mark.parametrize("release", ["cd05d2a", "a587f1d"])
def test_every_name_takes_the_calls_that_it_took(release):
    broken = []
    for name, parameters in json.loads((DATA / release / "names.json").read_text()).items():
        try:
            thing = resolved(name)
            for positional, keywords in calls(parameters) if parameters is not None else ():
                bound = inspect.signature(thing).bind(*positional, **keywords).arguments
                assert all(bound.get(each, each) == each for each in positional), "order"
        except (ImportError, AttributeError, TypeError, AssertionError) as error:
            broken.append(f"{name}: {error}")
    assert not broken


def test_every_import_that_a_release_showed_works():
    broken = []
    for statement in (DATA / "shown_imports.txt").read_text().splitlines():
        try:
            exec(statement, {})
        except ImportError:
            broken.append(statement)
    assert not broken


def test_what_the_old_fit_showed_still_runs():
    from hyperspy_stereo.matching.joint_fit.curve_basis import curve_basis
    from hyperspy_stereo.matching.joint_fit.layout import layout, view_geometry

    assert layout(curve_basis([[[0, 0, 1], [40, 0, 5]]]), views=2).starts.tolist() == [0, 46]
    assert view_geometry([[50, 0], [-50, 0]]).parallax[1, 0] == pytest.approx(0.05, abs=1e-3)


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


def test_the_old_fit_says_what_it_ignores_and_what_it_does_not_compute():
    x = np.mgrid[:48, :48][1]
    views = [100 - 30 * np.exp(-0.5 * ((x - 24 + shift) / 2) ** 2) for shift in (0.7, -0.7)]
    start = [[[24, 6, 6.0], [24, 42, 6.0]]]
    with pytest.warns(UserWarning, match="ignores wander and rotation_sigma"):
        fit = fit_curves(views, incidence_pair(8), start, wander=(1, 1), rotation_sigma=0.1)
    assert fit.converged is None
    assert np.isnan(fit.rotation)
