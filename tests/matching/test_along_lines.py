"""Lines that meet end to end at different depth are parted, not bent towards each other."""

from types import SimpleNamespace

import numpy as np
import pytest

from hyperspy_stereo import StereoPair
from hyperspy_stereo.lines import match_views
from hyperspy_stereo.lines.matching.subpixel import smooth_along


def threading_lines(offset=0.0):
    """Two lines in a row down the image; each falls by 9 px of disparity from its upper end."""
    rows = np.arange(8.0, 112.0)
    x = 40 + 0.25 * rows
    fall = np.where(rows < 60, (rows - 8) / 52, (rows - 60) / 52)
    disparity = 5.0 - 9.0 * fall
    return np.column_stack([x, rows]), disparity + offset


def views(points, disparity, width=1.5, seed=0):
    """A pair with 20 % noise of the contrast, and its masks."""
    x = np.arange(120.0)
    images, masks = [], []
    for side in (-0.5, 0.5):
        middle = np.full(120, np.nan)
        middle[points[:, 1].astype(int)] = points[:, 0] + side * disparity
        far = np.where(np.isfinite(middle)[:, None], x - middle[:, None], 1e3)
        images.append(1 - 0.4 * np.exp(-0.5 * (far / width) ** 2))
        masks.append(np.abs(far) <= 1.5)
    noise = np.random.default_rng(seed).normal(0, 0.08, (2, 120, 120))
    return np.array(images) + noise, np.array(masks)


def line_of(n, *pieces):
    chains = SimpleNamespace(bounds=np.array([0, n]), line=np.zeros(n, int))
    return chains, np.concatenate(pieces)


def test_lines_that_meet_end_to_end_keep_their_disparities_up_to_the_ends():
    points, disparity = threading_lines()
    images, masks = views(points, disparity)
    match = match_views(images, masks)[0]
    row = match.points[:, 1]
    error = match.disparity - np.interp(row, points[:, 1], disparity)
    beside = (np.abs(row - 60) > 6) & (np.abs(row - 60) < 30)
    assert beside.sum() > 30
    assert np.abs(error[beside]).max() < 1.0


def test_a_network_has_two_lines_where_the_mask_shows_one():
    images, masks = views(*threading_lines())
    pair = StereoPair.from_images(*images, stereo_angle=8, geometry="tiltless")
    maps = pair.detect_dislocations(method="ridge")
    assert maps.data.shape == masks.shape
    network = maps.reconstruct(refine=None)
    tops = [line[:, 1].min() for line in network.lines]
    assert network.n_lines == 2
    assert sorted(np.round(tops, -1)) == pytest.approx([10, 60], abs=10)


def test_a_short_error_of_the_labels_does_not_part_a_line():
    chains, value = line_of(80, np.linspace(0, 4, 40), np.full(5, 7.0), np.linspace(4.5, 8, 35))
    smooth, support = smooth_along(chains, value, np.ones(80))
    truth = np.linspace(0, 8, 80)
    assert np.abs(smooth - truth).max() < 0.5
    assert np.abs(np.diff(smooth)).max() < 0.3
    assert support[40:45].max() < 0.2


@pytest.mark.parametrize("gap", [3.0, 6.0, 12.0])
def test_a_jump_is_found_however_steeply_the_labels_lead_across_it(gap):
    ramp = np.linspace(3, 3 - gap, max(int(gap), 2) + 2)[1:-1]
    chains, value = line_of(
        80 + len(ramp), np.linspace(0, 3, 40), ramp, np.linspace(3 - gap, 6 - gap, 40)
    )
    value = value + np.random.default_rng(1).normal(0, 0.15, len(value))
    smooth, _ = smooth_along(chains, value, np.ones(len(value)))
    assert np.abs(smooth - value)[:38].max() < 0.6
    assert np.abs(smooth - value)[-38:].max() < 0.6
    assert np.abs(np.diff(smooth)).max() > 0.7 * gap
