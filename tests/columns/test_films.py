"""Counts in each frame of a noisy film."""

import numpy as np
import pytest
from scipy.spatial import cKDTree

import hyperspy_stereo
from hyperspy_stereo import ImageQualityWarning
from hyperspy_stereo.columns.phase_contrast.histories import follow_counts
from hyperspy_stereo.columns.phase_contrast.pooling import pool_frames
from hyperspy_stereo.datasets import example_atoms
from hyperspy_stereo.image.noise.film_frames import measure_frames, survey_frames


def follow(counts, sigma, seed=0):
    """Follow true counts (frames, columns) through noise."""
    measured = counts + np.random.default_rng(seed).normal(0, sigma, counts.shape)
    mean = measured.mean(axis=0)
    probability = np.exp(-((np.arange(13) - mean[:, None]) ** 2) * len(counts) / sigma**2 / 2)
    probability /= probability.sum(axis=1, keepdims=True)
    return follow_counts(probability, measured - mean, np.full(len(mean), sigma))


def test_noise_alone_changes_no_count():
    histories = follow(np.full((20, 60), 5), sigma=1.5)
    assert np.count_nonzero(np.diff(histories.atoms, axis=0)) <= 1
    assert (histories.atoms == 5).mean() > 0.8


def test_changes_are_found_as_surely_as_stated():
    counts = np.full((20, 100), 5)
    counts[8:, :15], counts[13:, 15:30] = 4, 7
    histories = follow(counts, sigma=0.6)
    is_exact = histories.atoms == counts
    assert is_exact.mean() > 0.95
    assert abs(histories.probability.max(axis=2).mean() - is_exact.mean()) < 0.05
    assert histories.change_probability[:15].mean() > 0.6  # one atom is 3.7 standard deviations
    assert histories.change_probability[15:30].min() > 0.99
    assert histories.change_probability[30:].mean() < 0.1


def test_a_column_may_vanish():
    counts = np.repeat([[2, 3], [0, 3]], 10, axis=0)
    np.testing.assert_array_equal(follow(counts, sigma=0.3).atoms, counts)


@pytest.mark.parametrize("n_frames", [2, 3, 20])
def test_a_still_film_is_pooled(n_frames):
    frames = example_atoms("HRTEM", dose=16, frames=n_frames)[0].data
    mean, is_still = pool_frames(iter(frames), 0.25)
    assert is_still
    np.testing.assert_allclose(mean, frames.mean(axis=0), rtol=1e-5)


def test_a_drifting_film_is_read_in_sums_and_says_so():
    film = example_atoms("HRTEM", dose=64, frames=12)[0]
    film.data = np.array([np.roll(frame, shift, 1) for shift, frame in enumerate(film.data)])
    with pytest.warns(UserWarning, match="lattice drifts.*align2D"):
        columns = film.detect_columns()
    assert not columns.metadata.Stereo.Columns.is_film
    assert columns.metadata.Stereo.Columns.frames_added > 1


def test_losses_need_a_series_in_phase_contrast():
    with pytest.raises(ValueError, match="losses is 3"):
        example_atoms("HAADF", frames=4, losses=3)


@pytest.mark.slow
def test_a_lazy_film_shows_which_columns_lose_atoms(tmp_path):
    film, truth = example_atoms("HRTEM", dose=64, frames=12, losses=5)
    counted = film.as_lazy().detect_columns().count_atoms("CeO2", show_progressbar=False)
    assert counted._lazy and counted.axes_manager.navigation_size == 12
    table = counted.columns.query("frame == 0")
    true = truth.iloc[cKDTree(truth[["x", "y"]]).query(table[["x", "y"]])[1]]
    is_reported = table["change_probability"].to_numpy() > 0.7
    assert np.sum(is_reported != (true["lost"] > 0)) <= 1
    assert np.mean(table["atoms"].to_numpy() == true["atoms"]) > 0.7

    legend = counted.plot_counts().get_legend()
    assert "a column loses atoms" in [text.get_text() for text in legend.get_texts()]
    counted.save(tmp_path / "film.hspy")
    reopened = hyperspy_stereo.load(tmp_path / "film.hspy")
    assert reopened.counts_over_time().equals(counted.counts_over_time())


def test_blank_unfinished_and_repeated_frames_are_recognised():
    frames = np.random.default_rng(0).poisson(4.0, (12, 64, 64)).astype(float)
    survey = survey_frames(frames, is_bright_field=True)
    assert survey.is_whole.all() and (survey.lag, survey.redundancy) == (1, 1)
    repeated = survey_frames(frames.repeat(3, axis=0), is_bright_field=True)
    assert repeated.lag == 3 and repeated.redundancy == pytest.approx(3, abs=0.3)
    frames[0] = frames[4, 56:] = frames[7, :16, :16] = 0
    assert np.flatnonzero(~survey_frames(frames, True).is_whole).tolist() == [0, 4, 7]


def test_one_reading_of_a_film_serves_both_kinds_of_contrast():
    frames = np.random.default_rng(0).poisson(4.0, (12, 64, 64)).astype(float)
    frames[7, :16, :16] = 0
    statistics = measure_frames(iter(frames))
    assert statistics.survey(is_bright_field=False).is_whole.all()
    assert np.flatnonzero(~statistics.survey(is_bright_field=True).is_whole).tolist() == [7]


def test_a_frame_without_a_measurement_takes_the_counts_around_it():
    deviations = np.array([[0.5], [np.nan], [0.5], [-0.5], [-0.5], [-0.5]])
    histories = follow_counts(np.array([[0, 0, 0.5, 0.5, 0]]), deviations, np.array([0.1]))
    assert histories.atoms.ravel().tolist() == [3, 3, 3, 2, 2, 2]


@pytest.mark.long
def test_a_clear_film_with_a_blank_first_frame_is_still_a_film():
    film, truth = example_atoms("HRTEM", dose=1000, frames=8, losses=5)
    film.data[0] = 0
    with pytest.warns(ImageQualityWarning, match="not used: frame 0"):
        columns = film.detect_columns()
    table = columns.count_atoms("CeO2").columns
    assert table.frame.nunique() == 8
    assert 4 <= np.sum(table.query("frame == 0").change_probability > 0.7) <= truth.lost.gt(0).sum()


@pytest.mark.slow
def test_sums_of_frames_keep_uneven_times_and_skip_a_blank_one():
    film, _ = example_atoms("HAADF", frames=4)
    film.axes_manager.navigation_axes[0].convert_to_non_uniform_axis()
    film.axes_manager.navigation_axes[0].axis = np.array([0.0, 1, 4, 10])
    film.data[1] = 0
    with pytest.warns(ImageQualityWarning, match="frame 1"):
        columns = film.detect_columns(add=2)
    assert columns.axes_manager.navigation_axes[0].axis.tolist() == [0.5, 7]
    assert columns.data[0].mean() == pytest.approx(columns.data[1].mean(), rel=0.02)
