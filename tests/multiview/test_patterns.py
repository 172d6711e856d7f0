"""Patterns are indexed from their tilts. Most are drawn here, unlike those of the simulator."""

import re
from dataclasses import replace
from functools import cache
from types import SimpleNamespace

import numpy as np
import pytest
from hyperspy.signals import Signal2D

from benchmarks.fields.patterns import is_right
from benchmarks.fields.spot_pattern import Exposure, simulate_spot_pattern
from hyperspy_stereo import CalibrationWarning, index_patterns
from hyperspy_stereo.crystal.reflectors import reflectors_of
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.engines.multiview.patterns.direct_beam import find_direct_beams
from hyperspy_stereo.engines.multiview.patterns.rows import find_rows
from hyperspy_stereo.engines.multiview.patterns.spots import find_spots
from hyperspy_stereo.series.reading.indexed_patterns import index_for_images
from hyperspy_stereo.series.reading.patterns import read_pixel_size
from hyperspy_stereo.simulation.specimens.double_tilt import Condition, mount_crystal

pytestmark = pytest.mark.filterwarnings("error::hyperspy_stereo.CalibrationWarning")

SIDE, PIXEL, AXIS = 192, 0.2, 92 + 99j
PLANE = np.arange(SIDE) + 1j * np.arange(SIDE)[:, None]
TWO_BEAM = {-1: 0.05, 0: 1.0, 1: 0.6, 2: 0.08}
WEAK_BEAM = {-1: 0.01, 0: 1.0, 1: 0.03, 2: 0.02, 3: 0.2}
ROUTES = {
    "Ni": [
        ((0, 1, 1), (2, 0, 0), 8),
        ((0, 1, 1), (1, 1, -1), -8),
        ((1, 1, 2), (2, -2, 0), 7),
        ((0, 1, 1), (-1, 1, -1), 9),
        ((0, 1, 1), (2, 0, 0), -9),
    ],
    "TiAl": [((1, 1, 0), g, tilt) for tilt in (6, -7) for g in [(1, -1, 1), (1, -1, -1)]],
    "Fe": [((1, 1, 1), g, tilt) for tilt in (8, -9) for g in [(1, -1, 0), (0, 1, -1), (-1, 0, 1)]],
}


def draw_row(step, heights=TWO_BEAM, origin=AXIS, radius=0.0, halo=0.01):
    pattern = halo / (1 + np.abs(PLANE - origin) ** 2 / 30**2)
    for order, height in heights.items():
        distance = np.abs(PLANE - origin - order * step)
        pattern += height * np.exp(-(np.maximum(distance - radius, 0) ** 2) / (1 if radius else 6))
    return pattern


def add_noise(pattern):
    return np.random.default_rng(0).poisson(2e4 * pattern + 10)


def add_stop(pattern):
    return pattern * ((np.abs(PLANE.real - AXIS.real) > 7) | (PLANE.imag < AXIS.imag - 7))


@cache
def mount(name):
    conditions = [Condition(*each, 1.5) for each in ROUTES[name]]
    foils, _, angles = zip(*mount_crystal(crystal(name), conditions, 200, 40, 15)[1], strict=True)
    steps = [complex(*foil.g_vector()[:2]) / PIXEL for foil in foils]
    truth = np.array([foil.matrix for foil in foils]), np.array([foil.g for foil in foils])
    rows = [add_noise(draw_row(step)) for step in steps]
    return SimpleNamespace(angles=np.array(angles), steps=steps, truth=truth, rows=rows)


CAMERAS = {
    "no noise or background": lambda step: draw_row(step, halo=0),
    "saturated bytes": lambda step: np.minimum(add_noise(draw_row(step)) // 8, 255),
    "negative film": lambda step: -np.log(add_noise(draw_row(step)) + 50),
    "beam stop": lambda step: add_noise(add_stop(draw_row(step))),
    "beam stop without a shadow": lambda step: add_noise(add_stop(draw_row(step, halo=0))),
    "small discs": lambda step: add_noise(draw_row(step, radius=6)),
    "discs": lambda step: add_noise(draw_row(step, radius=11)),
    "overlapping discs": lambda step: add_noise(draw_row(step, radius=22)),
    "overlapping discs without noise": lambda step: draw_row(step, radius=18, halo=0),
    "weak beam": lambda step: add_noise(draw_row(step, WEAK_BEAM)),
    "hot pixel": lambda step: add_noise(draw_row(step) + 50 * (PLANE == 80 + 70j)),
}


@pytest.mark.parametrize("camera", CAMERAS)
def test_the_row_leads_from_the_direct_beam_to_g(camera):
    spots = find_spots(CAMERAS[camera](26 - 11j))
    row = find_rows(spots, find_direct_beams([spots], [None])[0], None)[0]
    assert row.origin == pytest.approx(AXIS, abs=1)
    assert row.step == pytest.approx(26 - 11j, abs=0.7)


def test_a_large_pattern_keeps_its_own_pixels():
    spots = find_spots(np.kron(draw_row(30j), np.ones((3, 3))))
    assert spots.to_original(spots.positions[0]) == pytest.approx([277, 298], abs=0.5)
    assert spots.from_original(277, 298) == pytest.approx(spots.positions[0], abs=0.3)


@pytest.mark.parametrize(("mode", "order_on_axis"), [("BF-TEM", 0), ("DF-TEM", 1)])
def test_the_mode_tells_which_spot_all_patterns_share(mode, order_on_axis):
    steps = np.array([30, 25j, -20 - 20j])
    origins = AXIS - order_on_axis * steps
    heights = [TWO_BEAM, TWO_BEAM, TWO_BEAM | {1: 2.0}]
    patterns = [find_spots(draw_row(*each)) for each in zip(steps, heights, origins, strict=True)]
    beams = find_direct_beams(patterns, [mode] * 3)
    assert [beam.position for beam in beams] == pytest.approx(origins, abs=0.5)


@pytest.mark.parametrize(
    ("scale", "units", "expected"),
    [
        (0.2, "1/nm", 0.2),
        (0.02, "Å^-1", 0.2),
        (2e8, "1 / m", 0.2),
        (0.5, "mrad", 0.2),
        (1, "1/nm", None),
        (0.2, "nm", None),
        (0.2, "1/m", None),
    ],
)
def test_calibrations(scale, units, expected):
    signal = Signal2D(PLANE.real)
    signal.axes_manager.signal_axes.set(scale=scale, units=units)
    assert read_pixel_size(signal, 200) == (expected and pytest.approx(expected, rel=0.01))


@pytest.mark.slow
def test_rows_alone_give_the_crystal_and_the_holder_and_one_serves_two_images():
    nickel = mount("Ni")
    patterns = [*nickel.rows[:4], nickel.rows[0].copy()]
    indexed = index_patterns(patterns, "Ni", nickel.angles * (1, -1))
    assert is_right(indexed.indexing, *nickel.truth)
    assert indexed.indexing.notes.holder_axis % 180 == pytest.approx(40, abs=2)
    assert indexed.to_dataframe().pattern[5] == "pattern 1"
    seen = [complex(*foil.g_vector()[:2]) / PIXEL for foil in indexed.orientations]
    assert seen == pytest.approx(nickel.steps, abs=1)


@pytest.mark.slow
def test_a_twin_is_named_and_the_advised_pattern_decides():
    iron, reflectors = mount("Fe"), reflectors_of(crystal("Fe"), 200.0)
    with pytest.warns(CalibrationWarning, match="Several indexings.*should decide") as caught:
        indexing = index_patterns(iron.rows, "Fe", iron.angles).indexing
    alone = [replace(indexing, solutions=[each]) for each in indexing.solutions]
    (true,) = [each.solutions[0].fit for each in alone if is_right(each, *iron.truth)]

    advised = np.array([re.findall(r"= (-?\d+)°", str(caught[0].message))], float)
    x, y, z = true.matrices(advised)[0] @ reflectors.vectors.T
    excited = np.argmax(np.abs(z) < 0.03 * reflectors.lengths)
    further = draw_row(complex(x[excited], y[excited]) / PIXEL)
    decided = index_patterns([*iron.rows, further], "Fe", [*iron.angles, *advised])
    assert not decided.indexing.rivals


@pytest.mark.slow
def test_superlattice_spots_beside_the_rows_tell_the_c_axis():
    alloy, reflectors = mount("TiAl"), reflectors_of(crystal("TiAl"), 200.0)
    with pytest.warns(CalibrationWarning, match="Several indexings"):
        index_patterns(alloy.rows, "TiAl", alloy.angles)
    exposure = Exposure((SIDE, SIDE), PIXEL, electrons=1e8, overexposure=30)
    rng = np.random.default_rng(0)
    whole = [simulate_spot_pattern(reflectors, each, exposure, rng) for each in alloy.truth[0]]
    assert is_right(index_patterns(whole, "TiAl", alloy.angles).indexing, *alloy.truth)


@pytest.mark.slow
def test_one_reflection_leaves_the_orientation_open_and_serves_no_image_off_its_band():
    nickel = mount("Ni")
    with pytest.warns(CalibrationWarning, match="rotation about g"):
        index_patterns(nickel.rows[:1], "Ni", nickel.angles[:1], g=(2, 0, 0))
    with pytest.warns(CalibrationWarning, match="image 6 is not on the Kikuchi band"):
        index_patterns([*nickel.rows, nickel.rows[0]], "Ni", [*nickel.angles, nickel.angles[2]])


@pytest.mark.slow
def test_a_pattern_of_another_grain_is_named():
    nickel = mount("Ni")
    with pytest.warns(CalibrationWarning, match="pattern 6"):
        index_patterns([*nickel.rows, draw_row(33 + 9j)], "Ni", [*nickel.angles, (3, 4)])


@pytest.mark.slow
def test_a_series_uses_the_tilts_of_the_files_and_a_typed_g():
    nickel = mount("Ni")
    signals = [Signal2D(row) for row in nickel.rows[:4]]
    for signal, (alpha, beta) in zip(signals, nickel.angles, strict=False):
        stage = {"tilt_alpha": alpha, "tilt_beta": beta}
        signal.metadata.set_item("Acquisition_instrument.TEM.Stage", stage)
    typed = np.zeros((5, 3), int)
    typed[0] = 0, 0, -4
    known = crystal("Ni"), list("abcde"), nickel.angles[[4, 1, 2, 3, 0]], 5 * ["BF-TEM"], typed, 200
    indexing = index_for_images([*signals, None], *known).indexing
    assert indexing.notes.g[[0, 4]].tolist() == [[0, 0, -4], [0, 0, 0]]
    assert indexing.notes.g_azimuth[0] == pytest.approx(np.angle(nickel.steps[4], True), abs=1)
    with pytest.raises(ValueError, match="4 patterns were given for 5 images"):
        index_for_images(signals, *known)


@pytest.mark.slow
def test_indexed_patterns_are_searched_again_only_under_other_conditions():
    nickel = mount("Ni")
    indexed = index_patterns([*nickel.rows[:4], None], "Ni", [*nickel.angles[:4], None])
    known = crystal("Ni"), list("abcde"), nickel.angles, 5 * ["BF-TEM"], np.zeros((5, 3), int)
    kept = index_for_images(indexed, *known, 200).indexing
    searched = index_for_images(indexed, *known, 201).indexing
    assert kept.solutions[0].fit is indexed.indexing.solutions[0].fit
    assert searched.solutions[0].fit is not kept.solutions[0].fit
    assert kept.notes.names == searched.notes.names
    np.testing.assert_array_equal(kept.notes.holder_angles, nickel.angles)
    np.testing.assert_allclose(kept.notes.g_azimuth, searched.notes.g_azimuth, atol=0.1)


def test_a_beta_that_the_file_lacks_is_not_assumed_in_silence():
    signal = Signal2D(PLANE.real)
    signal.metadata.set_item("Acquisition_instrument.TEM.Stage.tilt_alpha", 5)
    with pytest.raises(CalibrationWarning, match="no β for pattern 1"):
        index_patterns([signal], "Ni")


@pytest.mark.slow
def test_a_correction_is_kept_and_finds_its_pattern_in_another_order(tmp_path):
    nickel, file = mount("Ni"), tmp_path / "clicks.json"
    patterns = [add_noise(draw_row(nickel.steps[0], {-1: 0.33, 0: 1, 1: 0.3})), *nickel.rows[1:]]
    with pytest.warns(CalibrationWarning, match="pattern 1, g and -g"):
        indexed = index_patterns(patterns, "Ni", nickel.angles)
    assert not is_right(indexed.indexing, *nickel.truth)
    click = AXIS + nickel.steps[0] + 2
    indexed.correct(0, g=(click.real, click.imag)).inspect(file)
    again = index_patterns(patterns[::-1], "Ni", nickel.angles[::-1], corrections=file)
    assert is_right(again.indexing, *(each[::-1] for each in nickel.truth))

    with pytest.raises(ValueError, match="none of these patterns"):
        index_patterns(patterns[1:2], "Ni", [0], corrections=file)
    with pytest.raises(ValueError, match="within its 192 x 192 px"):
        indexed.correct(0, g=(500, 3))
    file.write_text("{}")
    with pytest.raises(ValueError, match="not replaced"):
        indexed.inspect(file)


@pytest.mark.parametrize(
    ("patterns", "angles", "message"),
    [
        ("a.dm4", [0], "Give a list"),
        ([None], [0], "no pattern"),
        ([PLANE.real], None, "tilt of pattern 1 is unknown"),
        ([np.ones((64, 64))], [0], "No diffracted spot"),
        ([np.ones((8, 8))], [0], "48 px are needed"),
    ],
)
def test_refusals(patterns, angles, message):
    with pytest.raises((TypeError, ValueError), match=message):
        index_patterns(patterns, "Ni", angles)
