"""Reflections as texts, by their families, and in the names of files."""

import warnings

import hyperspy.api as hs
import numpy as np
import pytest

from hyperspy_stereo import CalibrationWarning, reconstruct_series
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.engines.multiview.notes.families import object_to_indices
from hyperspy_stereo.engines.multiview.notes.notes import Notes
from hyperspy_stereo.lines.series.answers import list_answers
from hyperspy_stereo.series.reading.typed_indices import (
    read_typed_indices,
    warn_of_contradicting_names,
)
from tests.series.drawn_figure import as_signals, draw_panels

NICKEL = crystal("Ni")
VECTORS = np.array([(1, 1, 0), (1, -1, 0), (1, 0, 1), (1, 0, -1), (0, 1, 1), (0, 1, -1)]) / 2
TRUE_G = [(0, 0, 2), (1, -1, 1), (0, 2, 2), (2, 0, 2)]


def notes_of(g, arrows=None, zone_axis=None, material=NICKEL):
    names = [f"image {number + 1}" for number in range(len(g))]
    return Notes.checked(names, material, g, zone_axis, arrows, [0] * len(g), None, False)


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        (["002", "022", "202"], [(0, 0, 2), (0, 2, 2), (2, 0, 2)]),
        (["g = 1-11", None, (2, 0, 0), ""], [(1, -1, 1), None, (2, 0, 0), None]),
        (np.array(["(1 1 −2 0)", "0002"]), [(1, 1, -2, 0), (0, 0, 0, 2)]),
        ("1,-1,1", (1, -1, 1)),
        (["11.0", "00.2", "1-1.1"], [(1, 1, -2, 0), (0, 0, 0, 2), (1, -1, 0, 1)]),
        (("1", "-1", "1"), ("1", "-1", "1")),
        ((2, 0, 0), (2, 0, 0)),
    ],
)
def test_texts_are_read_as_in_a_table(typed, meant):
    assert read_typed_indices(typed, "g") == meant


@pytest.mark.parametrize("typed", [[200, 111, 220], ["200", "two"]])
def test_other_texts_and_numbers_without_commas_are_refused(typed):
    with pytest.raises(ValueError, match="texts such as"):
        read_typed_indices(typed, "g")


@pytest.mark.parametrize(
    ("names", "g", "is_contradicted"),
    [
        (["Ni_g1-11.tif", "Ni_g002.tif"], TRUE_G[:2], True),
        (["a g=0 2 2", "b G_2_0_2"], [(2, 0, 2), (0, 2, 2)], True),
        (["area1_1m11.dm4", "area1_002.dm4"], TRUE_G[:2], True),
        (["g220.tif", "other.tif"], TRUE_G[:2], True),
        (["Ni_g002.tif", "Ni_g1-11.tif"], TRUE_G[:2], False),
        (["g200.tif", "g111.tif", "g220_a.tif", "g220_b.tif"], TRUE_G, False),
        (["img001.tif", "img002.tif"], TRUE_G[:2], False),
        (["Ag111_200kV_a.tif", "200kV_b.tif"], TRUE_G[:2], False),
    ],
)
def test_names_that_state_another_reflection_warn(names, g, is_contradicted):
    signals = [hs.signals.Signal2D(np.zeros((2, 2))) for _ in names]
    for signal, name in zip(signals, names, strict=True):
        signal.metadata.General.original_filename = name
    with warnings.catch_warnings(record=True) as heard:
        warnings.simplefilter("always")
        warn_of_contradicting_names(signals, notes_of(g), NICKEL)
    assert bool(heard) == is_contradicted


def object_to(typed, true=None, **notes):
    lines = np.repeat(VECTORS, 4, axis=0)
    visibility = np.where(lines @ np.transpose(true or typed) != 0, 1, -1)
    visibility[0] *= -1  # some verdicts are mistaken
    return object_to_indices(notes_of(typed, **notes), NICKEL, VECTORS, visibility)


def test_extinctions_refute_families_and_not_the_true_indices():
    assert object_to(TRUE_G) is None
    assert object_to([(2, 0, 0), (1, 1, 1), (2, 2, 0), (2, 2, 0)], TRUE_G).is_refuted
    twice = object_to([(1, -1, 1), (-1, 1, -1)], [(1, -1, 1), (1, 1, -1)])
    assert not twice.is_refuted and "same g" in twice.cause


def test_families_are_doubted_only_where_their_members_matter():
    assert object_to([(2, 0, 0), (1, 1, 1)]) is None
    unproven = object_to([(2, 0, 0), (2, 2, 0)])
    assert not unproven.is_refuted and len(unproven.rivals) == 0
    assert "zone axis" in object_to([(2, 0, 0), (2, -2, 0)], zone_axis=(0, 1, 1)).cause
    gan = crystal("GaN")
    notes = notes_of([(0, 0, 0, 2), (1, 1, -2, 0)], material=gan)
    assert object_to_indices(notes, gan, np.eye(3), np.ones((5, 2))) is None


def test_a_lost_minus_among_reflections_of_one_zone_is_named():
    one_zone = [(2, 0, 0), (1, 1, -1), (1, -1, 1), (0, 2, -2)]
    assert object_to(one_zone) is None
    typed = [(2, 0, 0), (1, 1, -1), (1, 1, 1), (0, 2, -2)]
    unjudged = np.zeros((5, 4))
    objection = object_to_indices(notes_of(typed), NICKEL, VECTORS, unjudged)
    assert "one zone" in objection.cause and "image 3 had g" in objection.cause


def test_arrows_confirm_or_refute_the_members():
    assert object_to([(2, 0, 0), (2, 2, 0)], arrows=[10, 145]) is None
    assert object_to([(2, 0, 0), (2, 2, 0)], arrows=[10, 100]).is_refuted
    assert object_to([(2, 0, 0), (2, 2, 0)], arrows=[10, 10]) is None  # no indices fit these


def test_a_lost_overbar_makes_the_true_indices_a_rival():
    objection = object_to([TRUE_G[0], (1, 1, 1), *TRUE_G[2:]], TRUE_G)
    assert not objection.is_refuted
    assert list(map(list, TRUE_G)) in objection.rivals.tolist()


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:Lines with b =")
def test_lines_keep_only_the_vectors_on_which_all_readings_agree():
    panels = as_signals(draw_panels())
    typed = [(1, 1, 0), (1, 1, 0), (2, 0, 0), (0, 2, 0)]
    with pytest.warns(CalibrationWarning, match="all plausible readings agree"):
        network = reconstruct_series(panels, "Fe", g=[*typed[:3], (0, -2, 0)], mode="BF-TEM")
    assert not any("1/2" in label for label in network.line_table().burgers)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:Lines with b =")
def test_a_figure_that_is_typed_by_families_gets_no_vectors():
    panels = as_signals(draw_panels())
    with pytest.warns(CalibrationWarning, match="no Burgers vectors, as the reflections"):
        network = reconstruct_series(panels, "Fe", g=["110", "110", "200", "200"], mode="BF-TEM")
    assert not any(len(answer.vectors) for answer in list_answers(network))
