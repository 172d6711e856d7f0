"""Vacuum must be bright, and a second grain is completed by its rocking curve."""

import numpy as np

from hyperspy_stereo.engines.light_field.regions import false_vacuum, whole_other_grain

COLUMNS = np.tile(np.arange(120), (60, 1))
SEEN, HAS_CORE = (COLUMNS >= 40) & (COLUMNS < 50), (COLUMNS > 70) & (COLUMNS % 10 == 0)


def levels_of(has_band):
    noise = np.random.default_rng(0).normal(0, 0.01, (16, *COLUMNS.shape))
    return noise - 0.3 * np.hanning(16)[:, None, None] * has_band


def test_a_grain_reaches_as_far_as_its_rocking_curve_and_the_foil():
    is_island = COLUMNS > 112  # as even as the second grain, but not connected to it
    levels = levels_of((COLUMNS >= 50) & ~is_island)
    grown = whole_other_grain(levels, SEEN, COLUMNS > 5, HAS_CORE)
    np.testing.assert_array_equal(grown, (COLUMNS > 5) & (COLUMNS < 50))


def test_nothing_is_added_without_a_difference_or_without_lines():
    everywhere = COLUMNS >= 0
    assert not whole_other_grain(levels_of(everywhere), SEEN, everywhere, HAS_CORE).any()
    assert not whole_other_grain(levels_of(COLUMNS >= 50), SEEN, everywhere, ~everywhere).any()


def test_only_what_is_brighter_than_the_foil_stays_vacuum():
    is_hole, is_blank, everywhere = COLUMNS < 20, COLUMNS > 100, COLUMNS >= 0
    brightness = np.where(is_hole, 1.0, 0.9)
    is_false = false_vacuum(0.9 * (is_hole | is_blank), brightness, everywhere)
    np.testing.assert_array_equal(is_false, is_blank)
    assert false_vacuum(0.9 * everywhere, brightness, everywhere).all()
    assert not false_vacuum(0.0 * everywhere, brightness, everywhere).any()
