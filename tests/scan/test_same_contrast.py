"""Segments that show dislocations with the same contrast."""

import numpy as np
import pytest
from scipy.ndimage import gaussian_filter

from hyperspy_stereo.scan.same_contrast import kikuchi_from_images, sides_alike


def ring(count, start=0.0, radius=20.0):
    angle = np.radians(start + np.arange(count) * 360 / count)
    return radius * np.column_stack([np.cos(angle), np.sin(angle)])


@pytest.mark.parametrize(
    ("incidence", "azimuth", "left", "right"),
    [
        (ring(4, 10), 0, [0], [2]),
        (ring(4, 10), 100, [1], [3]),
        (ring(4, 45), 0, [0, 3], [1, 2]),
        (ring(8), 45, [0, 1, 2], [4, 5, 6]),
        (ring(8, 22.5), 0, [0, 7], [3, 4]),
        (ring(3, 90), 0, [2], [1]),
        (np.concatenate([ring(4), ring(4, radius=9)]), 5, [0, 4], [2, 6]),
        (
            np.concatenate([ring(8, 11), ring(8, 11, 9)]),
            0,
            [0, 1, 7, 8, 9, 15],
            [3, 4, 5, 11, 12, 13],
        ),
        (ring(4, 45)[:3], 0, [0], [1]),  # the fourth would be needed on the other side
        (ring(2), 0, [0], [1]),
        (ring(2), 90, [], []),
    ],
)
def test_ends_of_the_kikuchi_line(incidence, azimuth, left, right):
    sides = sides_alike(incidence, azimuth)
    assert [np.flatnonzero(side).tolist() for side in sides] == [left, right]


def lines(incidence, azimuth, noise=0.05):
    """Fine structure of which a part changes with the excitation error, across `azimuth`."""
    rng, across = np.random.default_rng(3), np.radians(azimuth + 90)
    fixed, even, odd = gaussian_filter(rng.normal(size=(3, 96, 96)), (0, 2, 2)) * 6
    error = incidence @ (np.cos(across), np.sin(across)) / 20
    views = [10 + fixed + np.cos(2 * e) * even + np.sin(2 * e) * odd for e in error]
    return np.array(views) + rng.normal(0, noise, (len(views), 96, 96))


@pytest.mark.parametrize("incidence", [ring(4, 20), ring(4, 45), ring(8, 5), ring(3)])
@pytest.mark.parametrize("azimuth", [10, 75, 140])
def test_images_show_the_kikuchi_line(incidence, azimuth):
    found, _ = kikuchi_from_images(lines(incidence, azimuth), incidence)
    assert (found - azimuth + 90) % 180 - 90 == pytest.approx(0, abs=20)


def test_no_line_is_found_in_noise_or_where_all_views_are_alike():
    noise = np.random.default_rng(0).random((4, 96, 96))
    azimuth, likeness = kikuchi_from_images(noise, ring(4))
    assert azimuth is None
    assert likeness < 0.25
    same = lines(np.zeros((4, 2)), 0)
    azimuth, likeness = kikuchi_from_images(same, ring(4))
    assert azimuth is None
    assert likeness > 0.9
