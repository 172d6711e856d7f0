"""The check by prediction: its verdict, its words, and how a network keeps it."""

import json
from dataclasses import replace

import numpy as np
import pytest

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.lines.series.prediction import (
    describe_prediction,
    prediction_arrays,
    prediction_from_arrays,
    warn_if_mispredicted,
)
from hyperspy_stereo.lines.series.record import recording_noun
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.widgets.editing.edit_file import Corrections, Edit, EditFile
from tests.series.modelled_images import NAMES, network_of_images, prediction_of
from tests.series.modelled_series import junction, network_of


def assert_same(first, second):
    for name, values in prediction_arrays(first).items():
        np.testing.assert_array_equal(getattr(second, name), values)


def test_a_prediction_passes_if_it_beats_a_flat_network_in_all_images():
    prediction = prediction_of([0.5, 0.8, 1.5], flat_error_nm=4.6)
    np.testing.assert_allclose(prediction.distances, [0.5, 0.8, 1.5])
    np.testing.assert_allclose(prediction.flat_distances, 4.6)
    assert prediction.passed is True and prediction.worst_image == 2
    assert describe_prediction(prediction) == (
        "passed: left-out images show the lines 0.8 nm from the prediction, and 4.6 nm from a "
        "flat network"
    )
    warn_if_mispredicted(prediction, NAMES)


@pytest.mark.parametrize(("errors", "flat_error"), [([0.5, 9, 0.5], 5), ([1, 1.2, 1], 1.1)])
def test_a_failure_names_the_worst_image(errors, flat_error):
    prediction = prediction_of(errors, flat_error)
    assert prediction.passed is False
    with pytest.warns(CalibrationWarning, match=r"FAILED.*worst for area1_2\.dm4.*exchanged"):
        warn_if_mispredicted(prediction, NAMES)


@pytest.mark.parametrize(
    ("n_images", "changes", "verdict", "words"),
    [
        (6, {}, True, "passed"),
        (6, {"axis_error": -12.0}, False, "differs from holder_axis by -12°"),
        (6, {"reproduced": 0.3}, False, "30% of the depths are found again"),
        (3, {"reproduced": 0.3}, None, "undecided"),
        (6, {"at_depth": 0.5}, None, "only about 50%"),
    ],
)
def test_small_distances_alone_do_not_pass(n_images, changes, verdict, words):
    figures = {"tolerance": 6.0, "reproduced": 0.9, "at_depth": 0.9, "axis_error": 1.0} | changes
    prediction = replace(prediction_of([1.0] * n_images), **figures)
    restored = prediction_from_arrays(prediction_arrays(prediction))
    assert restored.passed is verdict
    assert words in describe_prediction(restored)


@pytest.mark.parametrize(("n_images", "n_points"), [(2, 30), (3, 6), (3, 0)])
def test_too_few_images_or_points_give_no_verdict(n_images, n_points):
    prediction = prediction_of([9.0] * n_images, n_points=n_points)
    assert prediction.passed is None
    assert describe_prediction(prediction).startswith("undecided")
    assert np.isnan(prediction.distances).all() == (n_images == 3)


@pytest.mark.slow
@pytest.mark.parametrize("suffix", [".npz", ".vtp"])
@pytest.mark.parametrize("n_points", [10, 0])
def test_every_format_keeps_the_prediction(tmp_path, suffix, n_points):
    network = network_of_images()
    network.series = replace(network.series, prediction=prediction_of([1] * 6, n_points=n_points))
    loaded = DislocationNetwork.load(network.save(tmp_path / f"network{suffix}"))
    assert_same(network.series.prediction, loaded.series.prediction)
    assert recording_noun(loaded) == "image" and recording_noun(network_of(junction())) == "scan"


@pytest.mark.parametrize("version", [5, 6])
def test_a_file_of_edits_keeps_the_prediction(tmp_path, version):
    network, image, path = network_of_images(), np.eye(8), tmp_path / "edits.json"
    file = EditFile(path, "scan")
    file.corrections_for(network, image)
    part = network.keep(network.line_index < 2)
    file.write(Corrections(network, [Edit("delete", ((1, 2),))], part))
    content = json.loads(path.read_text())
    assert content["version"] == 11
    path.write_text(json.dumps(content | {"version": version}))
    corrected = EditFile(path, "scan").corrections_for(network, image).corrected
    assert corrected.n_lines == 2
    assert_same(network.series.prediction, corrected.series.prediction)


def test_the_distances_follow_the_size_of_the_pixels():
    network = network_of_images()
    rescaled = network.rescale(pixel_size=2 * network.pixel_size).series.prediction
    assert rescaled.distance == pytest.approx(2 * network.series.prediction.distance)
