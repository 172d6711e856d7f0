"""The holder's axis and the rotation of the patterns, where they are missing or wrong."""

from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import Mock

import numpy as np
import pytest

from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.notes.from_patterns import IndexedNotes
from hyperspy_stereo.engines.multiview.notes.holder import axis_difference
from hyperspy_stereo.engines.multiview.posing.axis import AxisFit
from hyperspy_stereo.series.micrographs import fitting
from hyperspy_stereo.series.micrographs.directions import DirectionFinder
from tests.series.noted_routes import misorientation, route

MATERIAL, NOTES, MATRICES = route("two zones", errors=0.0)
PATTERN_ROTATION_DEG = 130.0
IN_PATTERNS = IndexedNotes(NOTES.rotated(-PATTERN_ROTATION_DEG), NOTES.cradles()[0].T @ MATRICES[0])
WITHOUT_AXIS = replace(NOTES, holder_axis=np.nan, beta_sign=1.0)


@pytest.fixture
def finder(monkeypatch):
    """Make a finder whose images show the true axis with some margin."""

    def make(notes, indexed=None, rotation=None, margin=10.0):
        fit = AxisFit(NOTES.axis._replace(azimuth=NOTES.holder_axis % 180), margin)
        monkeypatch.setattr(DirectionFinder, "fit_axis", lambda *_, **__: fit)
        patterns = indexed and SimpleNamespace(**indexed._asdict(), rivals=[], axis_sigma=2.0)
        recorded = SimpleNamespace(
            notes=notes, patterns=patterns, pattern_rotation=rotation, beam_energy=200
        )
        return DirectionFinder(recorded, MATERIAL, None)

    return make


def check_orientation(directions, sign_of_g=1):
    foils = directions.orientations.foils
    assert misorientation(foils, MATRICES, MATERIAL) < 2
    for foil, azimuth in zip(foils, NOTES.g_azimuth, strict=True):
        x, y, _ = sign_of_g * foil.plane_normal(foil.g)
        assert np.cos(np.arctan2(y, x) - np.radians(azimuth)) > 0.99


def test_the_arrows_give_the_axis_but_not_the_mirror_image(finder):
    directions = finder(WITHOUT_AXIS, margin=0.0).find()
    assert directions.axis_source == "arrows"
    check_orientation(directions)
    assert not directions.orientations.is_holder_checked
    with pytest.warns(UserWarning, match="mirror image of the true one"):
        directions.warn()


def test_an_axis_that_nothing_gives_is_asked_for(finder):
    without_g = replace(WITHOUT_AXIS, g=0 * NOTES.g)
    with pytest.raises(ValueError, match="Give holder_axis"):
        finder(without_g, margin=0.0).find()
    assert "uncertain" in finder(without_g, margin=1.0).find().remarks[0]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mistaken", "words"),
    [
        (NOTES.anticlockwise(NOTES.beta_sign), "anticlockwise"),
        (replace(NOTES, holder_axis=NOTES.holder_axis + 40), "holder_axis is 40° off"),
    ],
)
def test_only_clear_images_decide_between_the_causes_of_a_misfit(finder, mistaken, words):
    directions = finder(mistaken).find()
    assert words in directions.remarks[-1]
    check_orientation(directions)
    with pytest.raises(ValueError, match="Each of these causes fits"):
        finder(mistaken, margin=1.0).find()


def test_directions_that_fit_each_other_but_not_the_images_are_rotated(finder):
    rotated = finder(NOTES.rotated(30))
    fit = rotated.fit_axis(NOTES)
    corrected = rotated.reconsider(rotated.find(), fit)
    check_orientation(corrected)
    assert rotated.reconsider(corrected, fit) is None


@pytest.mark.parametrize(("error", "sign_of_g"), [(0, 1), (30, 1), (180, -1)])
def test_a_typed_rotation_of_the_patterns_gives_the_sign_of_g(finder, error, sign_of_g):
    directions = finder(NOTES, IN_PATTERNS, PATTERN_ROTATION_DEG + error).find()
    check_orientation(directions, sign_of_g)
    assert directions.open_questions == []
    assert len(directions.remarks) == (error == 30)


def test_patterns_alone_leave_both_senses_open(finder):
    record = finder(WITHOUT_AXIS, IN_PATTERNS).find().describe()
    assert abs(axis_difference(record["pattern_rotation"], PATTERN_ROTATION_DEG)) < 0.01
    assert len(record["open"]) == 2


def test_mirrored_patterns_are_flipped(finder):
    mirrored = finder(NOTES, IN_PATTERNS.flipped(), PATTERN_ROTATION_DEG)
    directions = mirrored.find()
    directions = mirrored.reconsider(directions, mirrored.fit_axis(NOTES)) or directions
    assert directions.are_patterns_flipped
    check_orientation(directions)


@pytest.mark.parametrize(
    ("coverage", "gains", "is_corrected", "words"),
    [
        (0.96, (0.2, 0.3), True, "counted anticlockwise"),
        (0.86, (0.2, 0.3), False, "directions are kept"),
        (0.81, (0.2, 0.3), False, ""),
        (0.81, (0.0, 0.5), True, "counted anticlockwise"),
        (0.96, (0.0, 0.05), False, "directions are kept"),  # no better than one depth
        (0.96, (0.5, 0.0), False, ""),
    ],
)
def test_the_traced_lines_tell_mirrored_notes_where_the_axis_is_unsure(
    finder, monkeypatch, coverage, gains, is_corrected, words
):
    unsure = finder(NOTES.anticlockwise(-NOTES.beta_sign), margin=0.5)
    unsure.recorded.images = None
    coverages = iter([0.8, coverage])

    def trace(_, rotations, *__, **___):
        geometry = Mock(Geometry, coverage=next(coverages), rotations=rotations)
        geometry.images = geometry.notes_of = np.arange(len(NOTES))
        return geometry

    monkeypatch.setattr(fitting, "reconstruct_geometry", trace)
    gain_by_coverage = dict(zip((0.8, coverage), gains, strict=True))
    monkeypatch.setattr(
        fitting.Attempt, "measure_gain", lambda attempt: (gain_by_coverage[attempt.coverage], 0.1)
    )
    monkeypatch.setattr(fitting, "measure_axis_error", lambda _: 0.0)
    monkeypatch.setattr(fitting, "replace", lambda geometry, **_: geometry)
    unsure = replace(unsure, detect=lambda: None)
    directions = fitting.place_series(unsure, unsure.find(), None, print).directions
    assert directions.notes.axis.is_near(NOTES.axis, 1) == is_corrected
    assert words in " ".join(directions.remarks)
    assert bool(directions.remarks) == bool(words)
