"""The orientations that follow from an operator's notes, against the routes that gave the notes."""

from dataclasses import replace

import numpy as np
import pytest

from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.engines.multiview.notes.notes import Notes
from hyperspy_stereo.engines.multiview.notes.orienting import orient_images
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from tests.series.noted_routes import ROUTES, careless, misorientation, route

PAIR = {
    "g": [(2, 0, 0)] * 2,
    "zone_axis": [(0, 1, 1)] * 2,
    "g_azimuth": [30, 30],
    "holder_angles": [-7, 7],
    "holder_axis": 30,
}


def checked(name="Ni", **changes):
    return Notes.checked(["a.tif", "b.tif"], crystal(name), **PAIR | changes)


def test_two_images_of_one_reflection_lie_on_either_side_of_their_zone():
    oriented = orient_images(checked(), crystal("Ni"), 200)
    first, second = oriented.foils
    between = first.matrix @ second.matrix.T
    assert np.degrees(np.arccos((np.trace(between) - 1) / 2)) == pytest.approx(14, abs=0.1)
    assert np.degrees(np.arccos(-first.direction((0, 1, 1))[2])) == pytest.approx(7, abs=0.3)
    assert np.degrees(np.arccos(oriented.normal[2])) == pytest.approx(7, abs=0.1)
    assert -0.02 < first.plane_normal(first.g)[2] < 0  # on the side of the Bragg condition
    assert not oriented.is_indexing_unique
    assert not oriented.is_holder_checked


@pytest.mark.parametrize("name", ROUTES)
def test_consistent_notes_are_kept(name):
    material, notes, matrices = route(name)
    oriented = orient_images(notes, material, 200)
    assert oriented.reindexed == []
    assert [foil.g for foil in oriented.foils] == [tuple(g) for g in notes.g]
    assert misorientation(oriented.foils, matrices, material) < 3
    assert oriented.is_holder_checked == (name in ("two zones", "TiAl"))
    assert oriented.is_indexing_unique == (name not in ("bcc 111", "hcp"))


@pytest.mark.parametrize(("name", "count"), zip(ROUTES, (3, 4, 6, 3, 4, 6, 3), strict=True))
def test_careless_indices_give_the_crystal_or_name_it_as_a_rival(name, count):
    material, notes, matrices = route(name, count, seed=1)
    oriented = orient_images(careless(notes, material), material, 200)
    errors = [
        misorientation(each, matrices, material) for each in (oriented.foils, *oriented.rivals)
    ]
    assert min(errors) < 3
    for foil, azimuth in zip(oriented.foils, notes.g_azimuth, strict=True):
        x, y, _ = foil.plane_normal(foil.g)
        assert np.cos(np.arctan2(y, x) - np.radians(azimuth)) > 0.99


@pytest.mark.parametrize("name", ROUTES)
def test_the_zone_axis_is_not_needed(name):
    material, notes, matrices = route(name, 4, seed=2)
    oriented = orient_images(replace(notes, zone_axis=0 * notes.zone_axis), material, 200)
    assert oriented.reindexed == []
    assert misorientation(oriented.foils, matrices, material) < 3
    assert oriented.open_rivals == oriented.rivals


def test_one_reflection_without_a_zone_axis_does_not_orient_the_crystal():
    oriented = orient_images(checked(zone_axis=None), crystal("Ni"), 200)
    assert oriented.crystal_to_foil is None
    assert oriented.groups.tolist() == [0, 0]


def test_one_careless_sign_does_not_change_the_indices_of_the_others():
    material, notes, _ = route("two zones")
    notes.g[[0, 3]] *= -1
    assert orient_images(notes, material, 200).reindexed == [0, 3]


def test_rotated_arrows_are_refused_with_both_causes():
    material, notes, _ = route("two zones", errors=0.0)
    with pytest.raises(
        ValueError, match=r"pattern and image: add -2\d° or 15\d°.*axis is 2\d° off"
    ):
        orient_images(replace(notes, g_azimuth=notes.g_azimuth + 25), material, 200)


def test_a_reflection_may_be_given_by_its_family():
    material, notes, matrices = route("one zone")
    oriented = orient_images(replace(notes, g=np.abs(notes.g)), material, 200)
    assert oriented.foils[0].g == (2, 0, 0)
    assert {1, 2, 4, 5} <= set(oriented.reindexed)
    assert misorientation(oriented.foils, matrices, material) < 3


@pytest.mark.parametrize(
    ("field", "change", "words"),
    [
        ("g_azimuth", 25, "image e should have .* at an azimuth"),
        ("g_azimuth", 180, "arrow of image e seems to be reversed"),
        ("holder_angles", (10, 10), "parameters of image e do not fit"),
    ],
)
def test_the_image_with_wrong_notes_is_named(field, change, words):
    material, notes, _ = route("two zones")
    getattr(notes, field)[4] += change
    with pytest.raises(ValueError, match=words):
        orient_images(notes, material, 200)


def test_a_wrong_reflection_is_named():
    material, notes, _ = route("one zone")
    notes.g[1] = (0, 2, -2)
    with pytest.raises(ValueError, match="parameters of image b do not fit"):
        orient_images(notes, material, 200)


@pytest.mark.slow
@pytest.mark.parametrize("senses", [(-1, -1), (1, -1), (-1, 1)])
def test_a_reversed_holder_is_named_with_the_axis_that_fits(senses):
    material, notes, matrices = route("two zones")
    angles = notes.holder_angles * senses
    mistaken = replace(notes, holder_angles=angles)
    if senses == (-1, -1):  # which fits the angles, and contradicts only the signs of the indices
        with pytest.warns(CalibrationWarning, match="reversed") as caught:
            assert orient_images(mistaken, material, 200).contradicts_holder
        message = str(caught[0].message)
    else:
        with pytest.raises(ValueError, match="reversed") as refusal:
            orient_images(mistaken, material, 200)
        message = str(refusal.value)
    assert ("every arrow is reversed" if senses == (-1, -1) else "anticlockwise") in message
    cause = {(-1, -1): "network mirrored", (1, -1): "of β is reversed", (-1, 1): "of α is reversed"}
    advice = message.split(f"{cause[senses]}: holder_axis=")[1].split(". ")[0]
    axis = [float(each) for each in advice.strip("()").split(",")]
    given = notes.g, notes.zone_axis, notes.g_azimuth, angles, axis
    oriented = orient_images(Notes.checked(notes.names, material, *given), material, 200)
    assert misorientation(oriented.foils, matrices, material) < 3


def test_images_without_parallax_are_refused_or_warned_of():
    with pytest.raises(ValueError, match=r"at most 2\.0° apart"):
        orient_images(checked(holder_angles=[0, 2]), crystal("Ni"), 200)
    material, notes, _ = route("one zone")
    notes.holder_angles[3], notes.g_azimuth[3] = notes.holder_angles[0], notes.g_azimuth[0]
    with pytest.warns(CalibrationWarning, match="image a and image d have the same reflection"):
        orient_images(notes, material, 200)


@pytest.mark.parametrize("count", [9, 60])
def test_one_reflection_stands_for_a_whole_tilt_series(count):
    tilts = np.linspace(-60, 60, count)
    notes = Notes.checked(["image"] * count, crystal("Ni"), (2, 0, 0), (0, 1, 1), 30, tilts, 30)
    oriented = orient_images(notes, crystal("Ni"), 200)
    assert oriented.n_reflections == 1
    assert oriented.reindexed == []
    from_zone = [np.degrees(np.arccos(-foil.direction((0, 1, 1))[2])) for foil in oriented.foils]
    np.testing.assert_allclose(from_zone, np.abs(tilts), atol=1.5)


def test_images_without_a_reflection_are_oriented_by_the_holder():
    material, notes, matrices = route("two zones")
    notes.g[[0, 4]] = 0
    oriented = orient_images(notes, material, 200)
    assert oriented.has_g.tolist() == [False, True, True, True, False, True]
    assert oriented.groups.tolist() == [0, 1, 2, 3, 4, 2]
    np.testing.assert_allclose(oriented.rotations @ oriented.crystal_to_foil, matrices, atol=0.05)
    assert orient_images(checked(g=None), material, 200).crystal_to_foil is None


def test_hexagonal_notes_may_have_four_indices():
    notes = checked("Ti", g=[(1, -1, 0, 0)] * 2, zone_axis=[(1, 1, -2, 3)] * 2)
    assert orient_images(notes, crystal("Ti"), 200).foils[1].g == (1, -1, 0)


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"g_azimuth": None, "holder_angles": None}, "g_azimuth for each image.*holder_angles"),
        ({"holder_angles": [(0, 0), None]}, r"holder_angles for b\.tif"),
        ({"g": [(2, 0, 0)] * 3}, "one entry for each image"),
        ({"g": [(2, 0, 0), (1, 0, 0)]}, r"b\.tif: .*forbidden"),
        ({"g_azimuth": [30, np.nan]}, r"b\.tif: Its g_azimuth"),
        ({"holder_angles": [120, 0]}, r"a\.tif: Its holder_angles"),
        ({"g": [(2, 0, 0)] * 2, "zone_axis": [(1, 1, 1)] * 2}, r"a\.tif: no reflection"),
    ],
)
def test_bad_notes_are_refused_by_name(changes, words):
    with pytest.raises(ValueError, match=words):
        orient_images(checked(**changes), crystal("Ni"), 200)
