"""A particle that changes during its tilt series is followed in time."""

from functools import cache

import numpy as np
import pytest

import hyperspy_stereo
from hyperspy_stereo import AlignmentWarning, DislocationNetwork, ImageQualityWarning, StereoPair
from hyperspy_stereo.signals import Tomogram

pytestmark = pytest.mark.filterwarnings(
    "error::hyperspy_stereo.runtime.warning_classes.RecordedWarning"
)

N_VIEWS, SIDE, WINDOW = 60, 32, 10
TILTS = 140 * (np.arange(N_VIEWS) * 0.618034 % 1) - 70
RADII, SHIFTS = np.linspace(4, 8, N_VIEWS), np.linspace(-3, 3, N_VIEWS)
Z, Y, X = np.indices((SIDE, 20, SIDE)) - np.reshape([15.5, 9.5, 15.5], (3, 1, 1, 1))


@cache
def series():
    """Return views of a sphere that grows, and rises along z."""
    centres = -SHIFTS * np.sin(np.radians(TILTS))
    squared = RADII[:, None, None] ** 2 - (X[0] - centres[:, None, None]) ** 2 - Y[0] ** 2
    chords = 2 * np.sqrt(np.maximum(squared, 0))
    return StereoPair(np.random.default_rng(0).normal(chords, 0.3)).set_incidence(TILTS, "tilt")


@cache
def volumes():
    return series().tomogram(thickness=SIDE, window=WINDOW)


def test_the_error_is_less_than_half_of_a_static_tomogram():
    distance = np.sqrt(X**2 + Y**2 + (Z - SHIFTS[:, None, None, None]) ** 2)
    truth = np.clip(RADII[:, None, None, None] + 0.5 - distance, 0, 1)
    with pytest.warns(AlignmentWarning, match="If the specimen changes"):
        static = series().tomogram("sirt", thickness=SIDE).data
    followed = volumes().data.repeat(WINDOW, axis=0)
    assert np.linalg.norm(followed - truth) < 0.5 * np.linalg.norm(static - truth)


def test_time_is_the_middle_of_each_window_and_takes_the_unit_of_the_series():
    time = volumes().axes_manager["time"]
    assert (time.axis.tolist(), time.units) == ([4.5, 14.5, 24.5, 34.5, 44.5, 54.5], "views")
    timed = series().deepcopy()
    timed.axes_manager[0].scale, timed.axes_manager[0].units = 2.0, "s"
    time = timed.tomogram(window=14, iterations=1).axes_manager["time"]
    assert (time.axis.tolist(), time.units) == ([14, 44, 74, 104], "s")  # four windows of 15


def test_a_blocked_view_does_not_shift_the_windows():
    blocked = series().deepcopy()
    blocked.data[3] = 0
    with pytest.warns(ImageQualityWarning, match="view 3"):
        result = blocked.tomogram(thickness=SIDE, window=WINDOW)
    np.testing.assert_allclose(result.data[1:], volumes().data[1:], atol=0.15)


def test_views_before_a_particle_appears_are_not_taken_for_blocked():
    late = series().deepcopy()
    late.data[:20] = np.random.default_rng(1).normal(0, 0.3, late.data[:20].shape)
    masses = late.tomogram(polarity="bright", window=WINDOW).data.sum(axis=(1, 2, 3))
    assert masses[:2].max() < 0.1 * masses[2]


@pytest.mark.slow
@pytest.mark.parametrize("lazy", [False, True])
def test_the_slider_moves_through_saved_volumes(tmp_path, control, lazy):
    volumes().save(tmp_path / "volumes.hspy")
    loaded = hyperspy_stereo.load(tmp_path / "volumes.hspy", lazy=lazy)
    assert isinstance(loaded, Tomogram)
    view = loaded.plot_sections()
    before = view.widget.children[0].value
    control(view.widget, "time").value = 5
    section = volumes().data[5, control(view.widget, "z").value]
    np.testing.assert_array_equal(view.figure.axes[0].images[0].get_array(), section)
    assert view.widget.children[0].value != before


def test_tilts_in_ascending_order_are_warned_of():
    order = np.argsort(TILTS)
    ascending = StereoPair(series().data[:, :12][order]).set_incidence(TILTS[order], "tilt")
    with pytest.warns(ImageQualityWarning, match="interleaved or repeated"):
        ascending.tomogram(window=WINDOW, polarity="bright", iterations=1)


@pytest.mark.parametrize("window", [1, 31, 7.5, "10", True])
def test_a_window_that_is_no_number_of_views_is_refused(window):
    with pytest.raises(ValueError, match="number of views for each volume"):
        series().tomogram(window=window)


def test_lines_are_compared_with_one_of_the_volumes():
    lines = DislocationNetwork([[10, 9, 0], [20, 9, 0]], [0, 0])
    with pytest.raises(ValueError, match=r"inav\[:, 0\]"):
        lines.compare(volumes())
    assert len(lines.compare(volumes().inav[:, 0])) == 1
