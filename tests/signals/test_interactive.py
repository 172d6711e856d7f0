"""interactive_stereo: what is shown is what virtual_stereo makes, in memory and lazy."""

import asyncio
from functools import cache

import dask.array as da
import matplotlib
import numpy as np
import pytest
from matplotlib.backend_bases import MouseEvent

from hyperspy_stereo import Diffraction4DStereo
from hyperspy_stereo.signals.scan import LazyDiffraction4DStereo
from hyperspy_stereo.simulation import simulate_scan
from hyperspy_stereo.widgets import StereoExplorer, live_scan


@cache
def simulated():
    return simulate_scan((40, 48), (48, 48), seed=11)


@cache
def calibrated(lazy):
    truth = simulated()
    if lazy:
        signal = LazyDiffraction4DStereo(da.from_array(truth.stack, chunks=(8, 8, -1, -1)))
    else:
        signal = Diffraction4DStereo(truth.stack)
    signal.calibrate_disc(60, vacuum=truth.vacuum, show_progressbar=False)
    signal.calibrate_kikuchi(azimuth=truth.kikuchi_azimuth)
    return signal.calibrate_rotation(rotation=truth.scan_rotation)


@pytest.fixture
def scan():
    return calibrated(lazy=False).deepcopy()


@pytest.fixture
def lazy():
    return calibrated(lazy=True).deepcopy()


@pytest.fixture(scope="module")
def initial():
    """An explorer that no test changes; the search for its first detectors is slow."""
    return calibrated(lazy=False).deepcopy().interactive_stereo()


@pytest.fixture
def explorer(initial, scan):
    """A new explorer in the same state."""
    live = live_scan.LiveScan(scan, None, False)
    return StereoExplorer(initial.detectors, live, scan.mean_pattern(False), initial._mrad_per_px)


@pytest.fixture
def few_bytes(monkeypatch):
    """So few that the thumbnail takes every second position."""
    monkeypatch.setattr(live_scan, "THUMBNAIL_BYTES", simulated().stack.nbytes / 3)


def drag(explorer, which, way, release=True):
    """Move one detector by the mouse, px of the pattern."""
    _ = explorer.widget
    canvas, ax = explorer.figure.canvas, explorer._artists.axes["pattern"]
    start = np.array(explorer.detectors.positions[which]) + 0.5
    for name, position in (
        ("button_press_event", start),
        ("motion_notify_event", start + np.array(way) / 2),
        ("motion_notify_event", start + np.array(way)),
        ("button_release_event", start + np.array(way)),
    ):
        if name != "button_release_event" or release:
            x, y = ax.transData.transform(position)
            canvas.callbacks.process(name, MouseEvent(name, canvas, x, y, button=1))


def shown(explorer):
    return {name: image.get_array().copy() for name, image in explorer._artists.images.items()}


def test_it_asks_for_the_disc_first():
    with pytest.raises(ValueError, match="calibrate_disc"):
        Diffraction4DStereo(np.ones((4, 4, 8, 8))).interactive_stereo()


@pytest.mark.slow
def test_it_measures_the_rotation_next():
    s = Diffraction4DStereo(simulated().stack).calibrate_disc(60, vacuum=simulated().vacuum)
    with pytest.warns(UserWarning, match="may be mirrored"):
        s.interactive_stereo()
    error = s.metadata.Stereo.scan_rotation - simulated().scan_rotation
    assert abs((error + 90) % 180 - 90) < 10


def test_it_starts_where_virtual_stereo_looks(initial, scan):
    explorer = initial
    expected = scan.virtual_stereo()
    assert explorer.pair.data.shape == expected.data.shape
    known = expected.metadata.Stereo.Detector
    assert explorer.detectors.radius == pytest.approx(known.radius, abs=0.05)
    turn = np.deg2rad(scan.metadata.Stereo.kikuchi_azimuth)
    across = [
        p @ (-np.sin(turn), np.cos(turn))
        for p in (explorer.pair.metadata.Stereo.Detector.centres, known.centres)
    ]
    assert np.allclose(*across, atol=0.1)


def test_the_code_makes_the_pair(scan):
    explorer = scan.interactive_stereo(rotation=-18.5).set(snap=False, left=(30, 31), radius=5)
    names = {"s": scan}
    exec(explorer.code, names)
    assert np.array_equal(names["pair"].data, explorer.pair.data)
    assert np.array_equal(names["pair"].incidence, explorer.pair.incidence)
    inside = np.isfinite(explorer.views.left)
    assert np.array_equal(explorer.views.left[inside], explorer.pair.data[0][inside])


@pytest.mark.parametrize("which", [0, 1])
def test_dragging_changes_pictures_angle_and_pair(explorer, scan, which):
    before, angle, text = shown(explorer), explorer.views.stereo_angle, explorer.text
    middle = np.array(explorer.detectors.disc.centre)
    drag(explorer, which, 0.4 * (middle - explorer.detectors.positions[which]))
    assert explorer.views.stereo_angle < 0.75 * angle
    assert explorer.views.angle_text in explorer.text != text
    assert explorer.views.angle_text in explorer._status.value
    assert explorer.pair.stereo_angle == explorer.views.stereo_angle
    for name, picture in shown(explorer).items():
        assert np.abs(picture - before[name]).max() > 0.1
    first, second = np.array(explorer.detectors.positions) - middle
    turn = np.deg2rad(scan.metadata.Stereo.kikuchi_azimuth)
    assert (first + second) @ (np.cos(turn), np.sin(turn)) == pytest.approx(0, abs=0.05)


def test_a_drag_away_from_the_detectors_does_nothing(explorer):
    before = explorer.detectors
    _ = explorer.widget
    canvas, ax = explorer.figure.canvas, explorer._artists.axes["pattern"]
    for name, position in (("button_press_event", (2, 2)), ("motion_notify_event", (20, 20))):
        x, y = ax.transData.transform(position)
        canvas.callbacks.process(name, MouseEvent(name, canvas, x, y, button=1))
    assert explorer.detectors == before


def test_a_warning_appears_when_a_detector_leaves_the_disc(explorer):
    explorer.set(snap=False, linked=False)
    middle = np.array(explorer.detectors.disc.centre)
    drag(explorer, 0, 0.25 * (np.array(explorer.detectors.positions[0]) - middle))
    assert "left detector leaves the disc" in explorer._status.value
    assert "right detector" not in explorer._status.value
    assert explorer._artists.circles[0].get_linestyle() == "--"


def test_controls_and_state_follow_each_other(explorer):
    controls = explorer.widget.children[0].children
    radius, snap, linked = controls
    radius.value = 4.0
    assert explorer.detectors.radius == 4.0
    assert "radius=4.0" in explorer.code
    snap.value = False
    assert not explorer.detectors.snap
    explorer.set(radius=6.0, linked=False)
    assert (radius.value, linked.value) == (6.0, False)


@pytest.mark.slow
def test_lazy_a_thumbnail_follows_and_the_whole_comes_on_release(lazy, few_bytes):
    explorer = lazy.interactive_stereo(show_progressbar=False)
    assert explorer._scan.step == 2
    assert explorer.views.whole
    inwards = 0.4 * (np.array(explorer.detectors.disc.centre) - explorer.detectors.positions[0])
    drag(explorer, 0, inwards, release=False)
    assert not explorer.views.whole
    coarse = explorer.views
    assert "thumbnail" in explorer._artists.titles["anaglyph"].get_text()
    drag(explorer, 0, (0.0, 0.0))
    assert explorer.views.whole
    assert explorer.views.left.shape[0] > 1.7 * coarse.left.shape[0]
    # The thumbnail is the same views, coarser: same angle, same field of view.
    thumb = explorer._scan.quick(explorer.detectors)
    assert thumb.stereo_angle == pytest.approx(explorer.views.stereo_angle, rel=1e-6)
    assert thumb.pixel_size == 2 * explorer.views.pixel_size
    means = [np.nanmean(v.left) for v in (thumb, explorer.views)]
    assert means[0] == pytest.approx(means[1], rel=0.02)


def test_lazy_and_eager_show_the_same(initial, lazy, monkeypatch):
    eager, late = initial, lazy.interactive_stereo(show_progressbar=False)
    assert not late._scan.has_thumbnail
    inside = np.isfinite(eager.views.left)
    for views in (late.views, late._scan.quick(late.detectors)):
        assert np.allclose(views.left[inside], eager.views.left[inside], rtol=1e-5)
        assert views.stereo_angle == pytest.approx(eager.views.stereo_angle, rel=1e-9)
    assert late.pair._lazy
    assert np.allclose(late.pair.data.compute(), eager.pair.data, rtol=1e-5)
    # The pair is computed once.
    monkeypatch.setattr(type(lazy), "virtual_stereo", None)
    assert late.pair is late.pair


@pytest.mark.slow
def test_without_a_kikuchi_line_it_works_and_says_so():
    even = np.random.default_rng(0).poisson(50, (16, 16, 48, 48)).astype(np.uint16)
    y, x = np.mgrid[:48, :48] - 23.5
    s = Diffraction4DStereo(even * (np.hypot(x, y) < 18)).calibrate_disc(30)
    explorer = s.interactive_stereo(rotation=0.0)
    assert explorer.detectors.azimuth is None
    assert any("Kikuchi" in warning for warning in explorer.warnings)
    assert explorer.widget.children[0].children[1].disabled


def test_moves_that_come_during_a_step_are_one_step(explorer):
    _ = explorer.widget
    steps = []
    step = explorer._step
    explorer._step = lambda: (steps.append(explorer.detectors.positions), step())

    async def mouse():
        for _ in range(10):
            drag(explorer, 0, (-0.5, -0.5), release=False)
        await asyncio.sleep(0.1)

    asyncio.run(mouse())
    assert steps == [explorer.detectors.positions]


def test_static_viewers_get_a_picture_and_the_backend_stays(explorer):
    before = matplotlib.get_backend()
    bundle = explorer._repr_mimebundle_()
    assert {"image/png", "text/plain", "application/vnd.jupyter.widget-view+json"} <= set(bundle)
    assert "mrad" in bundle["text/plain"]
    assert matplotlib.get_backend() == before


@pytest.mark.parametrize(
    ("setting", "error"),
    [
        ({"left": 3}, ValueError),
        ({"left": "x"}, TypeError),
        ({"right": (np.nan, 4)}, ValueError),
        ({"radius": "x"}, TypeError),
        ({"radius": -4}, ValueError),
    ],
)
def test_an_invalid_position_or_radius_is_refused_and_nothing_moves(initial, setting, error):
    before = initial.detectors
    with pytest.raises(error, match="px"):
        initial.set(**setting)
    assert initial.detectors == before
