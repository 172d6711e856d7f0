"""Series of views over time: detected frame by frame, linked, and shown as a film."""

import hyperspy.api as hs
import numpy as np
import pytest
from hyperspy.signals import Signal2D
from PIL import Image

from hyperspy_stereo import DislocationNetwork, StereoPair
from hyperspy_stereo.signals.time_series import MapSeries
from hyperspy_stereo.simulation.particles import particle_views, segment_incidence
from hyperspy_stereo.tracking.lines import link_lines
from hyperspy_stereo.tracking.particles import link_points
from hyperspy_stereo.tracking.time_series import TimeSeries

QUADRANTS = [45, 135, 225, 315]


@pytest.fixture(scope="module")
def film():
    """Three frames of eight particles that walk, one of which leaves."""
    rng = np.random.default_rng(0)
    x, y = np.meshgrid([12, 24, 36, 48], [16, 34])
    points = np.column_stack([x.ravel(), y.ravel(), rng.uniform(-8, 8, 8)]).astype(float)
    truth = [points + np.array([1.5 * frame, 0, 0]) for frame in range(3)]
    truth = [own + rng.normal(0, 0.8, own.shape) * (1, 1, 0.3) for own in truth]
    truth[2] = truth[2][:-1]
    made = [
        particle_views(own, 2.4, segment_incidence(3.0), (125, 160), noise=0.1, seed=k)
        for k, own in enumerate(truth)
    ]
    return truth, np.stack([one.images for one in made], axis=1)


def test_steps_of_less_than_half_the_distance_are_linked():
    rng = np.random.default_rng(1)
    y, x = np.mgrid[:15, :15]
    points = np.column_stack([x.ravel(), y.ravel(), 0 * x.ravel()]) * 10.0
    frames, order = [], []
    for frame in range(6):
        angle, size = rng.uniform(0, 2 * np.pi, 225), rng.uniform(0, 3.5, 225)
        points = points + np.column_stack([size * np.cos(angle), size * np.sin(angle), 0 * size])
        order.append(rng.permutation(225))
        frames.append(points[order[-1]] + (frame * 4, 0, frame * 30))  # drift, and focus
    numbers, drift = link_points(frames)
    known = dict(zip(numbers[0], order[0], strict=True))
    right = [
        known.get(number) == who
        for own, truth in zip(numbers[1:], order[1:], strict=True)
        for number, who in zip(own, truth, strict=True)
    ]
    assert np.mean(right) >= 0.98
    np.testing.assert_allclose(drift[-1], (20, 0, 150), atol=2.5)


@pytest.mark.slow
@pytest.mark.parametrize("lazy", [False, True])
def test_particles_of_a_series_keep_their_numbers(film, lazy, tmp_path):
    truth, images = film
    segments = [Signal2D(own) for own in images]
    for segment in segments:
        segment.axes_manager[0].scale, segment.axes_manager[0].units = 0.5, "s"
    segments = [segment.as_lazy() for segment in segments] if lazy else segments
    views = StereoPair.from_segments(segments, 3.0, QUADRANTS, 0.4, "nm")
    assert views._lazy == lazy and views.data.shape == (3, 4, 125, 160)
    maps = views.detect_particles(diameter=4.8)
    assert isinstance(maps, MapSeries) and len(maps) == 3
    particles = maps.reconstruct(show_progressbar=False)
    assert [len(cloud) for cloud in particles] == [8, 8, 7]
    tracks = particles.link()
    right = 0
    for _, row in tracks.iterrows():
        point = particles[int(row.frame)].points[int(row.row), :2]
        here = np.linalg.norm(truth[int(row.frame)][:, :2] - point, axis=1).argmin()
        first = tracks[(tracks.particle == row.particle) & (tracks.frame == 0)].iloc[0]
        there = particles[0].points[int(first.row), :2]
        right += here == np.linalg.norm(truth[0][:, :2] - there, axis=1).argmin()
    assert right == 23
    assert tracks.groupby("particle").died.first().tolist().count(1) == 1
    assert tracks.speed.median() < 6 and tracks.attrs["time_units"] == "s"
    if not lazy:
        path = particles.save_film(tmp_path / "a.gif")
        assert Image.open(path).n_frames == 3


def test_a_common_drift_is_removed_but_not_that_of_a_single_particle():
    points = np.random.default_rng(0).uniform(0, 100, (20, 3))
    frames = [points + np.array([0.5 * frame, 0, 0]) for frame in range(4)]
    np.testing.assert_allclose(link_points(frames)[1][-1], (1.5, 0, 0), atol=1e-9)
    assert not link_points([frame[:1] for frame in frames])[1].any()


@pytest.mark.slow
def test_lines_keep_their_numbers_and_sweep_an_area(tmp_path):
    def line(x):
        return np.column_stack([np.full(60, x), np.linspace(5, 95, 60), np.linspace(0, 40, 60)])

    def network(*lines):
        index = np.repeat(np.arange(len(lines)), 60)
        return DislocationNetwork(np.concatenate(lines), index, units="nm", pixel_size=1.0)

    frames = [network(line(20), line(60)), network(line(65), line(20)), network(line(70))]
    series = TimeSeries(frames, [0, 2, 4], "s")
    tracks = series.link()
    moving = tracks[tracks.line == tracks[(tracks.frame == 2)].line.iloc[0]]
    assert moving.row.tolist() == [1, 0, 0] and moving.died.tolist() == [2, 2, 2]
    np.testing.assert_allclose(moving.swept_in_image.iloc[1:], 5 * 90, rtol=0.03)
    np.testing.assert_allclose(moving.swept.iloc[1:], 5 * np.hypot(90, 40), rtol=0.03)
    assert series.save_film(tmp_path / "lines.gif").exists()
    with pytest.raises(ValueError, match="above 0"):
        series.link(reach=0)


def test_stacked_pairs_are_a_series():
    pairs = [
        StereoPair.from_images(*np.random.default_rng(k).random((2, 64, 64)), 8, "tiltless")
        for k in range(2)
    ]
    series = hs.stack(pairs, new_axis_name="time", show_progressbar=False)
    assert series.n_views == 2 and series.incidence.shape == (2, 2)
    maps = series.detect_dislocations(method="ridge")
    assert len(maps) == 2 and maps[-1].data.shape == (2, 64, 64)
    with pytest.raises(IndexError):
        maps[2]
    with pytest.raises(ValueError, match="frames"):
        StereoPair.from_images(np.ones((2, 9, 9)), np.ones((3, 9, 9)), 8)


@pytest.mark.slow
def test_a_series_is_cleaned_at_once(film):
    series = StereoPair.from_segments(list(film[1]), 3.0, QUADRANTS, 0.4, "nm")
    clean = series.denoise(steps=2, show_progressbar=False)
    assert clean.data.shape == series.data.shape
    maps = clean.detect_particles(diameter=4.8, method="outlines")[1]
    assert len(maps.particles) > 0
    frame = clean.inav[:, 1].metadata.Stereo.Denoising.images
    np.testing.assert_array_equal(frame.data, series.data[1])


def test_nothing_to_follow():
    assert [len(n) for n in link_points([np.zeros((0, 3)), np.zeros((0, 3))])[0]] == [0, 0]
    numbers, _ = link_lines([[], [np.array([[0.0, 0], [9, 0]])], []], 5)
    assert [n.tolist() for n in numbers] == [[], [0], []]
    with pytest.raises(ValueError, match="no frames"):
        TimeSeries([]).link()
