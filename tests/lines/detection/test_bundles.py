"""Lines side by side against the fringes of a fault, both drawn here."""

import numpy as np
import pytest
from scipy import ndimage as ndi

from hyperspy_stereo.lines.detection.detector_weights import PLAIN
from hyperspy_stereo.lines.detection.neural_detector import unet_probability
from hyperspy_stereo.lines.detection.plain_passes import with_bundles

SIDE, MIDDLE, COUNT = 224, 112, 7
Y, X = np.mgrid[:SIDE, :SIDE].astype(float)


def counted(clean, seed=0):
    return np.random.default_rng(seed).poisson(800 * clean) / 800


def bundle(gap, width=4.5):
    """Lines of uneven length with flat ground between them, and where their middles run."""
    clean, lines = np.ones((SIDE, SIDE)), np.zeros((SIDE, SIDE), bool)
    for number in range(COUNT):
        at = MIDDLE + (number - (COUNT - 1) / 2) * gap
        along = (34 + 6 * np.sin(2.1 * number) < Y) & (190 + 6 * np.cos(1.7 * number) > Y)
        dip = np.exp(-0.5 * ((X - at) / (width / 2.355)) ** 2)
        clean *= 1 - 0.3 * dip * ndi.gaussian_filter(along.astype(float), 2)
        lines |= (np.abs(X - at) <= 0.5) & along
    return counted(clean), lines


def fringes(period):
    """Waves between the two traces of an inclined fault, and where they are dark."""
    off = X - MIDDLE + period * COUNT / 2
    inside = (off > 0) & (off < period * COUNT)
    clean = 1 - np.where(inside, 0.12 * (1 - np.cos(2 * np.pi * off / period)), 0)
    return counted(clean), inside & (np.abs(off / period % 1 - 0.5) * period < 0.6)


@pytest.mark.parametrize("gap", [12, 16])
def test_lines_side_by_side_are_lines(gap):
    image, lines = bundle(gap)
    found = ndi.maximum_filter(unet_probability(image)[0], 3)
    assert (found[lines] > 0.2).mean() > 0.9


@pytest.mark.parametrize("period", [10, 16])
def test_fringes_are_no_lines(period):
    image, dark = fringes(period)
    line, boundary = unet_probability(image)
    assert (line[dark] > 0.2).mean() < 0.05
    assert boundary[dark].mean() > 0.5


def test_a_closer_look_finds_more_of_a_dense_bundle():
    image, lines = bundle(11)
    far, near = (unet_probability(image, PLAIN, second_look=b)[0] for b in (False, True))
    seen = [(ndi.maximum_filter(line, 3)[lines] > 0.2).mean() for line in (far, near)]
    assert seen[1] > seen[0] + 0.1


def test_nothing_is_looked_at_again_without_extended_boundaries():
    line, boundary = np.random.default_rng(0).random((2, 60, 80))
    boundary[:] = 0
    boundary[30:33] = 1  # thin

    def look(_):
        raise AssertionError

    found = with_bundles(line, boundary, look)
    assert found[0] is line
    assert found[1] is boundary


def test_only_the_place_itself_changes_and_lines_are_never_lost():
    rng = np.random.default_rng(1)
    line, closer_line, closer_boundary = rng.random((3, 90, 100))
    boundary = np.zeros((90, 100))
    boundary[20:45, 30:70] = 0.8
    asked = []

    def look(windows):
        asked.extend(windows)
        return closer_line, closer_boundary

    new_line, new_boundary = with_bundles(line, boundary, look)
    ((rows, columns),) = asked
    assert rows.start <= 20 and rows.stop >= 45 and columns.start <= 30 and columns.stop >= 70
    assert (new_line >= line).all()
    changed = new_boundary != boundary
    assert changed[20:45, 30:70].all()
    assert not changed[:10].any() and not changed[:, 80:].any()


def test_places_far_apart_are_looked_at_each_for_itself():
    boundary = np.zeros((300, 320))
    for rows, columns in ((20, 20), (30, 60), (240, 260)):  # the first two share their context
        boundary[rows : rows + 24, columns : columns + 24] = 0.9
    asked = []

    def look(windows):
        asked.extend(windows)
        return boundary, boundary

    with_bundles(np.zeros_like(boundary), boundary, look)
    assert len(asked) == 2
    assert sum((r.stop - r.start) * (c.stop - c.start) for r, c in asked) < 0.25 * boundary.size
    assert all((boundary[window] > 0).any() for window in asked)
