"""Tracks of lines are corrected for drift, and links are the best ones."""

import numpy as np
import pytest
from scipy.optimize import linear_sum_assignment

from hyperspy_stereo import AlignmentWarning, DislocationNetwork, ImageQualityWarning, StereoPair
from hyperspy_stereo.datasets import stereo_pair
from hyperspy_stereo.lines.record.source_images import SourceImages
from hyperspy_stereo.tracking.assignment import choose_links
from hyperspy_stereo.tracking.time_series import TimeSeries

DRIFT = np.array([31.0, -12.0, 4.0])


def film_of(ends, steps):
    """Return three frames of straight lines, each of which moves by its own step."""
    index = np.repeat(np.arange(len(ends)), 20)
    lines = np.linspace(ends[:, 0], ends[:, 1], 20, axis=1)
    frames = [(lines + frame * steps[:, None]).reshape(-1, 3) for frame in range(3)]
    return TimeSeries([DislocationNetwork(points, index) for points in frames])


def test_resting_lines_rest_and_a_gliding_one_keeps_its_speed():
    ends = np.random.default_rng(0).uniform(0, 300, (7, 2, 3)) * (1, 1, 0.1)
    ends[0] = [(0, 400, 0), (200, 400, 0)]
    steps = np.tile(DRIFT, (7, 1))
    steps[0, 1] += 5
    last = film_of(ends, steps).link().query("frame == 2")
    np.testing.assert_allclose(last[["drift_x", "drift_y", "drift_z"]], [2 * DRIFT] * 7, atol=0.3)
    np.testing.assert_allclose(last.speed, [5, 0, 0, 0, 0, 0, 0], atol=0.3)


def test_a_pile_up_without_a_texture_has_a_speed_only_in_a_resting_specimen():
    ends = np.array([[(0.0, y, 0), (200, y, 0)] for y in (0, 50, 110, 180)])
    film = film_of(ends, np.tile([0.0, 4, 0], (4, 1)))
    with pytest.warns(AlignmentWarning, match="no speed"):
        assert film.link().speed.isna().all()
    assert film.link(drift=False).speed.median() == pytest.approx(4, abs=0.1)


@pytest.mark.parametrize("drift", [0, 3])
def test_the_texture_tells_the_glide_of_a_pile_up_from_drift(drift):
    ends = np.array([[(0.0, y, 0), (200, y, 0)] for y in (0, 50, 110, 180)])
    film = film_of(ends, np.tile([0.0, 4 + drift, 0], (4, 1)))
    texture = np.random.default_rng(0).normal(10, 1, (2, 200, 200))
    for frame, network in enumerate(film.results):
        images = np.roll(texture, frame * drift, axis=1)
        network.source_images = SourceImages.of_views(images, 0 * images, None, np.eye(2))
    last = film.link().query("frame == 2")
    np.testing.assert_allclose(last[["speed", "drift_y"]], [(4, 2 * drift)] * 4, atol=0.2)


def test_sparse_links_cost_as_little_as_dense_ones():
    costs = np.random.default_rng(0).uniform(0, 8, (12, 9))
    old, new = np.indices(costs.shape).reshape(2, -1)
    chosen = costs.ravel()[choose_links(old, new, costs.ravel(), 1.0)]
    dense = np.minimum(costs, 1)[linear_sum_assignment(np.minimum(costs, 1))]
    assert np.sum(1 - chosen) == pytest.approx(np.sum(1 - dense))


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::UserWarning")
def test_a_blank_frame_costs_a_film_of_lines_only_itself():
    frames = np.random.default_rng(0).normal([stereo_pair().data[:, :160, :160]] * 3, 0.005)
    frames[1] = 0
    views = StereoPair.from_images(frames[:, 0], frames[:, 1], 6, "tiltless", 1, "nm")
    with pytest.warns(ImageQualityWarning, match="unfinished: frame 1"):
        tracks = views.detect_dislocations().link()
    assert set(tracks.frame) == {0, 2} and tracks.speed.notna().any()
