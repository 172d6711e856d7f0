"""Bragg lines are followed over a bent foil, and its smeared mean pattern is not trusted."""

from dataclasses import replace

import numpy as np
import pytest
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal import crystal
from hyperspy_stereo.crystal.reflectors import reflectors_of
from hyperspy_stereo.scan.bands.over_scan import Cells
from hyperspy_stereo.scan.disc import Disc
from hyperspy_stereo.scan.indexing.bending import Bending, measure_bending
from hyperspy_stereo.scan.indexing.field import (
    MAX_UNIFORM_TILT_RAD,
    choose_uniform_part,
    confirm_by_part,
    index_field,
)
from hyperspy_stereo.scan.indexing.fit import Fit
from hyperspy_stereo.scan.indexing.pattern import Pattern
from hyperspy_stereo.scan.indexing.solution import Solution

DISC = Disc((17.5, 17.5), 15.0, 0.5)
NO_PIXELS = np.zeros((36, 36), bool)
MIDDLES = 8 * np.arange(10) + 4
BAND_DIRECTION = np.exp(1j * np.radians(30))
LINES = ((10, -7), (45, 3), (70, 8), (170, -5))  # azimuth of the normal, and offset in px
Y, X = np.meshgrid(MIDDLES / 40 - 1, MIDDLES / 40 - 1, indexing="ij")


def draw_patterns(shifts, line_contrast=0.08):
    """Return discs (..., 36, 36) whose band and lines are shifted by x + i y px."""
    y, x = np.indices((36, 36)) - 17.5
    positions = x + 1j * y - np.asarray(shifts)[..., None, None]
    level = 1 - 0.4 * np.exp(-(((positions / BAND_DIRECTION).imag / 2) ** 2))
    for azimuth, offset in LINES:
        distance = (positions * np.exp(-1j * np.radians(azimuth))).real - offset
        level *= 1 - line_contrast * np.exp(-(distance**2))
    return level / (1 + np.exp(5 * (np.hypot(x, y) - 15)))


def as_pattern(image, dead=NO_PIXELS):
    return Pattern.of_mean(image, dead, DISC, None, 45.0)


def bending_of(patterns, dead=NO_PIXELS):
    counts = np.random.default_rng(0).poisson(1000 * patterns)
    cells = Cells(counts, MIDDLES, MIDDLES, (80, 80))
    return measure_bending(as_pattern(counts.mean(axis=(0, 1)), dead), cells, DISC, dead, None)


@pytest.mark.parametrize("across", [0, 4])
def test_both_tilts_are_measured_beside_vacuum_and_the_lines_are_sharp_again(across):
    shifts = BAND_DIRECTION * (4 * Y + X * Y + 1j * across * X)
    shifts -= shifts[:, 2:].mean()
    patterns = draw_patterns(shifts)
    patterns[:, :2] = draw_patterns(500.0)
    bending = bending_of(patterns)

    measured = DISC.radius * bending.shifts[np.ix_(MIDDLES, MIDDLES)] @ (1, 1j)
    assert np.abs(measured - shifts)[:, 2:].mean() < 0.4
    assert bending.grain_fraction == pytest.approx(0.8)
    inner = bending.pattern.radii < 12
    sharp = as_pattern(draw_patterns(0.0)).image
    aligned_error = (bending.pattern.image - sharp)[bending.pattern.used][inner].std()
    smeared_error = (bending.pattern.whole_scan.image - sharp)[bending.pattern.used][inner].std()
    assert aligned_error < smeared_error / 2


@pytest.mark.parametrize("line_contrast", [0.08, 0.0])
def test_noise_is_not_taken_for_bending(line_contrast):
    assert bending_of(draw_patterns(0 * X, line_contrast)).std < MAX_UNIFORM_TILT_RAD / 2


def test_a_beam_stop_is_not_taken_for_a_line_that_stands_still():
    patterns = draw_patterns(4 * Y * BAND_DIRECTION)
    dead = NO_PIXELS.copy()
    dead[:20, 15:21] = True
    patterns[..., :19, 16:20] = 0
    assert bending_of(patterns, dead).std == pytest.approx(3e-3 * np.std(4 * Y), rel=0.15)


def solution_of(pattern, degrees, margin, prominence):
    """Return nickel that is rotated by some degrees, and beats a rival by a margin."""
    matrices = Rotation.from_rotvec([[degrees, 0, 0], [0, 30, 0]], degrees=True).as_matrix()
    best, rival = (Fit(matrix, 1.0, np.zeros(1), np.zeros(1), 1.0) for matrix in matrices)
    reflectors = reflectors_of(crystal("Ni"), 200.0)
    return Solution(pattern, reflectors, [], best, [(rival, margin)], prominence, False)


@pytest.mark.parametrize(
    ("tilt_mrad", "of_aligned", "of_mean", "winner", "is_sure"),
    [
        (1, (0, 9, 3), (20, 9, 3), "mean", True),
        (3, (0, 1, 3), (20, 9, 3), "mean", True),
        (8, (0, 3, 3), (20, 9, 3), "aligned", True),
        (8, (0, 1, 3), (1, 9, 3), "aligned", True),
        (8, (0, 1, 3), (20, 9, 3), "aligned", False),
        (8, (0, 3, 1.3), (1, 1, 3), "aligned", False),
    ],
    ids=["even", "slightly bent", "bent", "confirmed", "not overruled", "few lines"],
)
def test_which_pattern_decides(tilt_mrad, of_aligned, of_mean, winner, is_sure):
    mean = as_pattern(draw_patterns(0.0))
    aligned = replace(mean, whole_scan=mean)
    solutions = {mean: solution_of(mean, *of_mean), aligned: solution_of(aligned, *of_aligned)}
    bending = Bending(np.zeros((8, 8, 2)), 1e-3 * tilt_mrad, 1.0, aligned)
    solution = index_field(mean, bending, solutions.get)
    assert solution.pattern is {"mean": mean, "aligned": aligned}[winner]
    assert (not solution.rivals) == is_sure


@pytest.mark.parametrize(
    ("of_part", "is_sure"),
    [((1, 5, 1.4), True), ((20, 9, 3), False), ((1, 2, 3), False), ((1, 5, 1.1), False)],
    ids=["confirmed", "not overruled", "unsure too", "unexplained"],
)
def test_a_uniform_part_can_only_confirm(of_part, is_sure):
    mean = as_pattern(draw_patterns(0.0))
    unsure = solution_of(replace(mean, whole_scan=mean), 0, 1, 3)
    solution = confirm_by_part(unsure, solution_of(mean, *of_part))
    assert solution.best is unsure.best
    assert (not solution.rivals) == is_sure


def test_the_uniform_part_is_foil_near_the_mean_orientation():
    y, x = np.indices((64, 64))
    tilts = np.dstack([0.04 * (x / 64 - 0.5), 0 * x])
    part = choose_uniform_part(tilts, bright_field=np.where(y < 40, 100.0, 70.0))
    assert y[part].min() >= 40
    assert np.linalg.norm(tilts[part], axis=2).mean() < MAX_UNIFORM_TILT_RAD
