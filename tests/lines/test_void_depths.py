"""A doubt of the depths changes their sigma, and a refuted line leaves the density."""

from types import SimpleNamespace

import numpy as np
import pytest

from hyperspy_stereo.engines.joint_fit.result.image_calibration import image_calibration
from hyperspy_stereo.engines.joint_fit.result.probabilities import temper
from hyperspy_stereo.engines.light_field.record.quality import Quality
from hyperspy_stereo.lines.record.void_depths import widen_void_depths
from hyperspy_stereo.series.micrographs.by_contrast import MIN_UNSURE_PROBABILITY


@pytest.mark.parametrize(("doubt", "is_void"), [("nearly_flat", True), ("flip_unknown", False)])
def test_void_depths_get_the_sigma_of_a_guess_and_no_estimate(network, doubt, is_void):
    network.note(doubts={doubt: "A text."}, Reconstruction={"estimated_recall": 0.9})
    widen_void_depths(network)
    assert (network.sigma.min() >= 0.3 * network.foil_thickness) == is_void
    assert (network.metadata.Stereo.Reconstruction.estimated_recall is None) == is_void


def test_matched_lines_that_are_nearly_flat_keep_their_sigma(network):
    sigma = network.sigma.copy()
    network.note(doubts={"nearly_flat": "A text."})
    widen_void_depths(network)
    np.testing.assert_array_equal(network.sigma, sigma)


def test_only_a_high_estimate_of_the_recall_is_stated():
    usual, faint = (SimpleNamespace(n_segments=0, electrons=dose) for dose in (2e4, 2e3))
    high, low = (Quality(recall, 0.9, 0.05).to_record(usual) for recall in (0.9, 0.7))
    assert Quality(0.9, 0.9, 0.05).to_record(faint)["estimated_recall"] is None
    assert high["estimated_recall"] == 0.9 and low["estimated_recall"] is None
    assert high["quality"] > low["quality"]


def test_a_refuted_line_does_not_count_in_the_density(network):
    whole = network.density
    network.match = SimpleNamespace(refuted=network.line_index == 1)
    assert network.density == pytest.approx(2 / 3 * whole)


def test_a_fit_without_texture_gives_sets():
    probability = np.array([(0.99, 0.005), (0.5, 0.45)])
    assert (temper(probability, image_calibration(), True) == probability).all()
    tempered = temper(probability, image_calibration(), False)
    assert tempered.max() < MIN_UNSURE_PROBABILITY and not tempered.argmax(axis=1).any()
