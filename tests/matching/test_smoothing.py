"""A line of a pair is one smooth curve, and has no depth where no match can tell it."""

import numpy as np
import pytest
from scipy.ndimage import gaussian_filter1d

from hyperspy_stereo import DislocationMap, DislocationNetwork
from hyperspy_stereo.lines.matching.smoothing import (
    cut_at_jumps,
    drop_lines_along_parallax,
    smooth_depths,
)

INCIDENCE = np.array([[50.0, 0], [-50.0, 0]])
PER_DEPTH = 0.1  # px of disparity
ROWS = np.arange(200.0)
BOWED = np.column_stack([100 + 30 * np.sin(ROWS / 50), ROWS])


def lift(positions, disparity, sigma=0.5):
    """Return the line that the first view shows at some positions, in pixels of 2 nm."""
    depth = np.broadcast_to(disparity, len(positions)) / PER_DEPTH
    points = np.column_stack([positions[:, 0] + np.tan(0.05) * depth, positions[:, 1], depth])
    errors = np.broadcast_to(sigma, len(points)) / PER_DEPTH
    frame = {"incidence": INCIDENCE, "image_shape": (256, 256), "pixel_size": 2.0, "units": "nm"}
    return DislocationNetwork(2 * points, np.zeros(len(points), int), 2 * errors, **frame)


def disparity_of(lines):
    return PER_DEPTH * lines.points[:, 2] / 2


def wobble(seed, sigma=0.5, count=200):
    noise = gaussian_filter1d(np.random.default_rng(seed).normal(size=count), 4)
    return sigma * noise / noise.std()


def test_a_line_in_a_glide_plane_loses_its_wobble_but_not_its_image():
    truth = BOWED @ (0.06, 0.03)
    errors, is_covered = [], []
    for seed in range(8):
        matched = lift(BOWED, truth + wobble(seed, 0.5), sigma=1.0)  # half of it is local
        smooth = smooth_depths(matched)
        errors.append(disparity_of(smooth) - truth)
        is_covered.append(np.abs(errors[-1]) < 2 * PER_DEPTH * smooth.sigma / 2)
        np.testing.assert_allclose(smooth.reproject(INCIDENCE[0])[0], BOWED, atol=1e-6)
    assert np.sqrt(np.mean(np.square(errors))) < 0.3
    assert np.mean(is_covered) > 0.95


def test_a_helix_that_is_measured_well_keeps_its_turns():
    truth = 1.5 * np.cos(ROWS / 12)
    helix = np.column_stack([100 + 15 * np.sin(ROWS / 12), ROWS])
    smooth = smooth_depths(cut_at_jumps(lift(helix, truth + wobble(0, 0.1), 0.1), None))
    assert smooth.n_lines == 1
    assert np.abs(disparity_of(smooth) - truth).mean() < 0.15


def test_a_part_along_the_parallax_takes_its_depth_from_the_rest():
    steps = np.repeat([(0, 1.0), (1.0, 0), (0, 1.0)], [70, 60, 70], axis=0)
    is_along = steps[:, 0] > 0
    excursion = np.zeros(200)
    excursion[is_along] = 3 * np.hanning(60)
    smooth = smooth_depths(lift(20 + steps.cumsum(axis=0), 4 + excursion, 0.3))
    assert np.abs(disparity_of(smooth) - 4).max() < 0.6
    assert smooth.sigma[100] > smooth.sigma[35]


def test_a_loop_stays_closed():
    angles = np.linspace(0, 2 * np.pi, 200)
    ring = 100 + 30 * np.column_stack([np.cos(angles), np.sin(angles)])
    smooth = smooth_depths(lift(ring, 2 * np.sin(angles) + wobble(1)))
    np.testing.assert_allclose(smooth.points[0], smooth.points[-1], atol=1e-3)


@pytest.mark.parametrize("height", [-12, 5])
def test_a_line_is_cut_where_it_would_have_to_jump(height):
    cut = cut_at_jumps(lift(BOWED, height * (ROWS > 120) + wobble(2, 0.3), 0.3), None)
    assert cut.n_lines == 2
    assert len(cut.lines[0]) == pytest.approx(120, abs=5)


def test_a_steep_line_is_not_cut_and_keeps_its_slope():
    truth = 0.3 * ROWS[:60]  # 72 degrees to the foil
    lines = smooth_depths(cut_at_jumps(lift(BOWED[:60], truth + wobble(3, 0.3, 60), 0.3), None))
    assert lines.n_lines == 1
    assert np.ptp(disparity_of(lines)) == pytest.approx(np.ptp(truth), rel=0.1)


def test_only_a_line_wholly_along_the_parallax_has_no_depth():
    along = np.column_stack([ROWS, 50 + 0.05 * ROWS])
    dropped = drop_lines_along_parallax(lift(along, 3.0))
    assert dropped.n_lines == 0
    assert dropped.rejected.set_index("reason").share["along the parallax"] == 1
    hooked = along + np.outer((ROWS - 175).clip(min=0), (-1, 1))
    assert drop_lines_along_parallax(lift(hooked, 3.0)).n_lines == 1


def test_a_line_along_the_parallax_still_counts_for_the_density():
    across, along = lift(BOWED, 3.0), lift(np.column_stack([ROWS, 50 + 0.05 * ROWS]), 5.0)
    both = across.replaced(
        points=np.vstack([across.points, along.points]),
        line_index=np.repeat([0, 1], len(ROWS)),
        sigma=np.tile(across.sigma, 2),
        confidence=np.ones(2 * len(ROWS)),
    ).set_foil_thickness(200)
    placed = drop_lines_along_parallax(both)
    assert placed.n_lines == 1
    assert placed.density == pytest.approx(both.density)


@pytest.mark.slow
def test_the_plain_call_gives_smooth_lines():
    masks = np.zeros((2, 200, 128))
    for view, offset in enumerate((0, 6 + wobble(4, 0.6))):
        columns = np.rint(60 + 10 * np.sin(ROWS / 40) + offset)
        masks[view, 8:-8] = (np.abs(np.arange(128) - columns[:, None]) < 2)[8:-8]
    maps = DislocationMap(masks).set_incidence(INCIDENCE)
    with pytest.warns(UserWarning, match="hardly better"):  # the line is level
        matched, smooth = (maps.reconstruct(refine=refine) for refine in (None, "auto"))
    np.testing.assert_allclose(smooth.points, smooth_depths(matched).points)
    assert np.std(smooth.points[:, 2]) < np.std(matched.points[:, 2])
