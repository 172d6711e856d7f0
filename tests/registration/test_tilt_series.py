"""Tilt series that show no lines, and views that do not belong together."""

import numpy as np
import pytest
from scipy.ndimage import gaussian_filter

from hyperspy_stereo.registration.tilt_series import align_series
from hyperspy_stereo.simulation.particles import particle_views

TILTS = 1000 * np.radians([[10, 0], [0, 0], [-10, 0]])


def test_a_constant_view_is_named():
    views = np.stack([np.eye(64), np.ones((64, 64)), np.eye(64)])
    with pytest.raises(ValueError, match="view 1 image is constant"):
        align_series(views, TILTS)


@pytest.mark.slow
def test_particles_are_registered_by_their_outlines():
    points = np.random.default_rng(3).uniform((5, 5, -15), (67, 67, 15), (24, 3))
    views = particle_views(points, 2.5, TILTS, (144, 144), 0.5, noise=0.2, geometry="tilt").images
    stays = align_series(views, TILTS, tilt_axis=0)
    assert not stays.moved
    lower = [views[0], np.roll(views[1], 6, axis=0), views[2]]
    found = align_series(lower, TILTS, tilt_axis=0)
    middle = found.to_aligned @ (71.5, 71.5, 1)
    assert found.moved
    np.testing.assert_allclose(middle[:, 1] - middle[0, 1], (0, -6, 0), atol=0.4)


@pytest.mark.slow
def test_views_of_different_areas_are_refused():
    views = gaussian_filter(np.random.default_rng(5).normal(size=(3, 128, 128)), (0, 3, 3))
    with pytest.raises(ValueError, match="could not be aligned"):
        align_series(views, TILTS, tilt_axis=0)
