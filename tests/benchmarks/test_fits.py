"""The fits of constants recover the values from which made-up numbers are drawn."""

import numpy as np
import pytest

from benchmarks import fitting
from benchmarks.fields.confirmation import fit_threshold
from benchmarks.scans.trial import SPANS_PX, fit_limits
from benchmarks.specimens import found_length as length_fit
from benchmarks.specimens.loop_sizes import (
    describe_given,
    fit_error,
    fit_plane_error,
    fit_radius,
    fit_trust,
)
from benchmarks.specimens.rings import fit_weights
from hyperspy_stereo.series.micrographs import found_length


@pytest.fixture
def rng():
    return np.random.default_rng(0)


def fit_mean(values):
    return values.mean(keepdims=True)


def test_the_interval_comes_from_the_scenes_and_not_from_their_rows(rng):
    means = rng.normal(5, 1, 25)
    scenes = [np.full(100, mean) for mean in means]
    fitted, low, high = fitting.fit_with_interval(fit_mean, scenes)[:, 0]
    assert fitted == pytest.approx(means.mean())
    assert (high - low) / 2 == pytest.approx(1.96 * means.std() / 5, rel=0.15)


def test_the_interval_covers_all_values_that_fit_equally_well():
    result = fitting.fit_with_interval(lambda _: np.array([[2.0], [6.0]]), [np.zeros(1)])
    assert result[:, 0].tolist() == [4, 2, 6]


@pytest.mark.parametrize(("present", "is_outside"), [(2.0, False), (9.0, True)])
def test_a_present_value_outside_the_interval_is_marked(capsys, present, is_outside):
    fitting.print_fit({"MEAN": present}, fit_mean, [np.ones(2), np.zeros(0), np.full(2, 3)], "rows")
    printed = capsys.readouterr().out
    assert "4 rows in 2 scenes" in printed and "2.000 (1.000 to 3.000)" in printed
    assert ("outside the interval" in printed) == is_outside


def test_a_fit_that_rests_on_one_scene_is_refused():
    def fit_with_first(values):
        if values.min() > 0:
            raise fitting.TooFewScenesError
        return fit_mean(values)

    with pytest.raises(fitting.TooFewScenesError, match="take more scenes"):
        fitting.fit_with_interval(fit_with_first, list(np.arange(8)[:, None]))


@pytest.mark.parametrize("n_poor", [200, 2000])
def test_the_threshold_of_the_check_does_not_follow_the_number_of_poor_results(rng, n_poor):
    sound = np.column_stack([rng.normal(0.8, 0.1, 2000), np.full(2000, 0.9)])
    poor = np.column_stack([rng.normal(0.4, 0.1, n_poor), np.full(n_poor, 0.5)])
    assert fit_threshold(np.vstack([sound, poor])) == pytest.approx([0.6], abs=0.015)
    with pytest.raises(fitting.TooFewScenesError, match="both sound and poor"):
        fit_threshold(sound)


def test_the_fit_of_the_found_length_has_the_formula_of_the_package(rng):
    present = [getattr(found_length, name) for name in length_fit.BOUNDS]
    cues = rng.uniform((0.7, 0, 0), (1, 1, 0.5), (30, 3))
    expected = [found_length.estimate_traced(*row) for row in cues]
    np.testing.assert_allclose(np.transpose(length_fit.estimate_traced(present, cues)), expected)


def test_the_constants_of_the_found_length_are_recovered(rng):
    true = 0.93, 2.5, 0.6, 0.1, 0.3, 0.4
    cues = rng.uniform((0.7, 0, 0), (1, 1, 0.5), (4000, 3))
    traced, error = length_fit.estimate_traced(true, cues)
    other_variance = np.full(len(cues), 0.08**2)
    true_traced = traced * rng.lognormal(0, np.sqrt(error**2 + other_variance))
    fitted = length_fit.fit_constants(np.column_stack([cues, other_variance, true_traced]))
    np.testing.assert_allclose(fitted, true, rtol=0.15)


def test_the_correction_of_radii_is_recovered(rng):
    radii = rng.uniform(1.5, 15, 2000)
    true_radii = (1.2 * radii + 0.7) * rng.lognormal(0, 0.1, len(radii))
    np.testing.assert_allclose(fit_radius(np.column_stack([radii, true_radii])), (1.2, 0.7), 0.1)


def test_the_trust_in_habits_is_recovered(rng):
    n_rings, n_habits = 10_000, 7
    radii = rng.uniform(1.5, 12, n_rings)
    trust = np.interp(radii, (3, 8), (0, 0.9))
    is_right = rng.random(n_rings) < trust + (1 - trust) / n_habits
    rows = np.column_stack([radii, is_right, np.ones(n_rings), np.full(n_rings, n_habits)])
    np.testing.assert_allclose(fit_trust(rows), (3, 8, 0.9), rtol=0.06)


def test_only_probable_habits_count_as_given():
    rows = np.array([[9, 1, 1, 4], [9, 0, 1, 4], [1, 1, 1, 4]])  # the last ring is too small
    assert describe_given(rows, (2, 6, 0.8)) == "2 habits are given, stated 0.85, right 0.50"


def test_the_error_of_diameters_includes_their_bias(rng):
    assert fit_error(rng.normal(0.3, 0.4, 5000)) == pytest.approx([0.5], rel=0.03)


def test_the_error_of_planes_is_that_of_one_of_their_two_angles(rng):
    angles = np.hypot(*rng.normal(0, 5, (2, 5000)))
    angles[:50] = 70  # of wrong habits
    assert fit_plane_error(angles) == pytest.approx([5], rel=0.03)


def test_the_weights_of_rings_are_those_for_as_many_loops_as_others(rng):
    loops = np.column_stack([rng.normal((1, 0), (1, 3), (2000, 2)), np.ones(2000)])
    others = np.column_stack([rng.normal((0, 0), (1, 3), (8000, 2)), np.zeros(8000)])
    np.testing.assert_allclose(fit_weights(np.vstack([loops, others])), (1, 0, -0.5), atol=0.08)


def test_the_limits_of_the_trial_part_the_views_that_each_method_reads_better():
    # Span in px and in sigmas, and the scores of the matcher and of the U-Net.
    rows = np.array([[2, 30, 0.3, 0.6], [8, 5, 0.3, 0.6], [4, 20, 0.9, 0.6], [9, 12, 0.9, 0.6]])
    np.testing.assert_allclose(fit_limits(rows), [(2.25, 5.5), (4, 12)])
    assert fit_limits(rows[1:])[0, 0] == SPANS_PX[0]  # nothing then calls for a limit in px
