"""The fast inner loops of the fit against plain or exact ways to the same numbers."""

import numpy as np
import pytest
from scipy import ndimage

from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.engines.refinement import displacement
from hyperspy_stereo.engines.refinement.beams import Row, strong_beams
from hyperspy_stereo.engines.refinement.kernels.gauged_propagation import (
    gauged_tables,
    propagate_upwards,
)
from hyperspy_stereo.engines.refinement.kernels.shifted_sums import sum_shifted
from hyperspy_stereo.engines.refinement.rays import shift_taps
from hyperspy_stereo.simulation.contrast.row_propagation import TILE, propagate_beams
from hyperspy_stereo.simulation.contrast.segment_field import phase_steps, segments_of
from hyperspy_stereo.simulation.dislocation import Dislocation

G, BURGERS, POISSON_RATIO = np.array([4.0, 2.5, 0.1]), np.array([0.2, 0.08, 0.12]), 0.3
N_SLICES, HEIGHT_NM = 30, 4.0
SLOPE = np.array([0.03, -0.02])


def test_the_taps_have_the_shift_as_their_mean_and_the_blur_as_their_variance():
    whole, taps = shift_taps(np.array([[1.3, -2.4]]), 0.3)
    for axis, shift in enumerate((-2.4, 1.3)):
        weights = taps[0].sum(axis=1 - axis)
        offsets = whole[0, axis] + np.arange(-1, 2)
        assert weights.sum() == pytest.approx(1)
        assert weights @ offsets == pytest.approx(shift)
        assert weights @ (offsets - shift) ** 2 == pytest.approx(0.3)


@pytest.mark.parametrize("n_rows", [1, 9, 16, 21])
def test_shifted_sums_are_dark_between_rays_and_repeat_the_border_of_the_scan(n_rows):
    rng = np.random.default_rng(0)
    scan_shape, corner = (12, 10), (3, 0)
    has_ray = rng.random(scan_shape) < 0.8
    has_ray[: corner[0]] = has_ray[:, 8:] = False
    positions = np.argwhere(has_ray)
    ray_numbers = np.full(scan_shape, -1, np.int32)
    ray_numbers[has_ray] = np.arange(len(positions))
    layout = ray_numbers[corner[0] :, :8].copy(), np.array(corner), scan_shape
    images = rng.random((2, len(positions), 3, n_rows), np.float32)
    whole, taps = shift_taps(np.array([[-1.7, 0.4], [0.0, 0.0], [2.2, -1.4]]), 0.3)

    sums = sum_shifted(images, whole, taps, layout, positions[::2].copy())

    dense = np.zeros((2, *scan_shape, 3, n_rows))
    dense[:, has_ray] = images
    expected = np.zeros((2, *scan_shape, n_rows))
    for k, (down, right) in enumerate(whole):
        kernel = np.pad(taps[k], ((3 + down, 3 - down), (3 + right, 3 - right)))
        expected += ndimage.correlate(dense[..., k, :], kernel[None, :, :, None], mode="nearest")
    np.testing.assert_allclose(sums, expected[:, has_ray][:, ::2], atol=1e-5)


@pytest.mark.parametrize(
    "foil",
    [FoilOrientation("Ni", (0, 3, 2), (2, 0, 0)), FoilOrientation("TiAl", (1, 1, 0), (0, 0, 2))],
    ids=["four beams", "seven beams"],
)
def test_gauged_beams_give_the_intensities_of_unscaled_ones(foil):
    rng = np.random.default_rng(0)
    tables = strong_beams(Row.of_foil(foil, 200), np.linspace(-0.015, 0.015, 5), 1.0, 1.0).tables
    phases = rng.uniform(-0.2, 0.2, (3, N_SLICES, TILE)).astype(np.float32)
    entries = rng.uniform(0, 6, (3, TILE)).astype(np.float32)
    exits = rng.uniform(20, N_SLICES - 1, (3, TILE)).astype(np.float32)
    bending = rng.uniform(-0.05, 0.05, (3, TILE)).astype(np.float32)
    upwards = np.ascontiguousarray(phases[:, ::-1] + bending[:, None])
    expected = propagate_beams(upwards, entries, exits, tables)[:, :, 1:]

    entering, matrices, loss, scales = gauged_tables(*tables)
    n_beams = scales.shape[1]
    decay = (loss[:, None, None] ** np.outer(range(N_SLICES + 1), (1, -1))).astype(np.float32)
    factors = np.empty((N_SLICES, 2 * (n_beams - 1) * TILE), np.float32)
    gauged = np.full((scales.size, 2 * TILE), np.nan, np.float32)
    columns = np.array([exits, entries, bending])
    beams = tuple(range(n_beams))
    propagate_upwards(beams, phases, 1, columns, entering, matrices, decay, factors, gauged)

    intensities = (scales.reshape(-1, 1) * gauged).reshape(expected.shape)
    assert expected.max() > 0.2
    np.testing.assert_allclose(intensities, expected, atol=2e-5)


@pytest.fixture(scope="module")
def arc():
    """A curved line of short segments, a tile of rays beside it, and their exact summed phase."""
    angles = np.linspace(-0.8, 0.8, 25)
    points = np.column_stack([30 * np.sin(angles), 30 * np.cos(angles) - 30, 55 + 10 * angles])
    y, x = np.mgrid[12:20:2, -8:8:2].reshape(2, 1, TILE).astype(np.float32)
    segments = segments_of([Dislocation(points, BURGERS, False)])
    depths = HEIGHT_NM * np.arange(N_SLICES + 1)
    exact = []
    for xy in zip(x[0], y[0], strict=True):
        path = np.column_stack([xy + np.outer(depths, SLOPE), depths])
        exact.append(phase_steps(path, segments, G, POISSON_RATIO).cumsum() / (2 * np.pi))
    return points, x, y, np.transpose(exact)


def summed_phase(lines, x, y):
    """Return the turns (N_SLICES, TILE) of the fit's field, summed from the top face down."""
    tables = [displacement.segment_table(*line, G, POISSON_RATIO) for line in lines]
    phase = np.zeros((1, N_SLICES, TILE), np.float32)
    slope, g = SLOPE.astype(np.float32), G.astype(np.float32)
    displacement.add_line_phases(phase, x, y, slope, 0.0, HEIGHT_NM, np.vstack(tables), g)
    return phase[0].cumsum(axis=0)


def test_without_chords_the_phase_is_that_of_the_exact_field(arc, monkeypatch):
    points, x, y, exact = arc
    monkeypatch.setattr(displacement, "CHORD_FRACTION", 0.0)
    assert np.abs(exact).max() > 0.1
    np.testing.assert_allclose(summed_phase([(points, BURGERS)], x, y), exact, atol=0.005)


def test_chords_change_the_phase_only_a_little(arc, monkeypatch):
    points, x, y, _ = arc
    with_chords = summed_phase([(points, BURGERS)], x, y)
    monkeypatch.setattr(displacement, "CHORD_FRACTION", 0.0)
    without = summed_phase([(points, BURGERS)], x, y)
    assert 1e-4 < np.abs(with_chords - without).max() < 0.02 * np.abs(without).max()


def test_no_chord_joins_lines_that_are_apart_or_differ_in_contrast(arc):
    points, x, y, _ = arc
    lines = [(points[:6], BURGERS), (points[5:14], -BURGERS), (points[15:], -BURGERS)]
    one_by_one = sum(summed_phase([line], x, y) for line in lines)
    np.testing.assert_allclose(summed_phase(lines, x, y), one_by_one, atol=1e-5)


def test_a_hairpin_of_two_lines_is_not_joined_into_a_chord_without_length(arc, monkeypatch):
    _, x, y, _ = arc
    outwards = np.array([(0, -50, 50), (6, -50, 52), (6, -55, 57)], float)
    with_same_g_dot_b = BURGERS + 0.05 * np.cross(G, (0, 0, 1))
    lines = [(outwards, BURGERS), (outwards[::-1], with_same_g_dot_b)]
    with_chords = summed_phase(lines, x, y)
    monkeypatch.setattr(displacement, "CHORD_FRACTION", 0.0)
    np.testing.assert_allclose(with_chords, summed_phase(lines, x, y), atol=0.005)
