"""The arguments of a series are checked before any file is read."""

from dataclasses import FrozenInstanceError

import pytest

from hyperspy_stereo.series.given_thickness import GivenThickness
from hyperspy_stereo.series.request import OperatorNotes, Options, name_image_arguments


@pytest.mark.parametrize(
    ("arguments", "error", "message"),
    [
        ({"refine": "yes"}, TypeError, "refine must be True, False or None"),
        ({"min_probability": 90}, ValueError, "min_probability"),
    ],
)
def test_wrong_options_are_refused(arguments, error, message):
    with pytest.raises(error, match=message):
        Options(**arguments)


def test_a_request_cannot_be_changed():
    with pytest.raises(FrozenInstanceError):
        OperatorNotes().g = (1, 1, 1)


def test_the_thickness_is_given_without_its_error():
    assert Options(foil_thickness=GivenThickness(150, 8)).thickness_nm == 150
    assert Options().thickness_nm is None


def test_arrows_or_patterns_orient_images_but_indices_do_not():
    assert OperatorNotes(g_azimuth=0).orient_images
    assert OperatorNotes(patterns=["a.tif"]).orient_images
    assert not OperatorNotes(g=(1, 1, 1), zone_axis=(1, -1, 0)).orient_images


def test_only_given_arguments_for_images_are_named():
    notes = OperatorNotes(convergence_angle=45, g_azimuth=0)
    assert name_image_arguments(notes, Options(refine=False)) == ["g_azimuth", "refine"]
    assert name_image_arguments(OperatorNotes(), Options(keep_look_alikes=False)) == []
