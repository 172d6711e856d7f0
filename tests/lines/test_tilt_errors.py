"""Sigma of a series of tilts holds what grows evenly with the tilt."""

import numpy as np
import pytest

from hyperspy_stereo.lines import DislocationNetwork
from hyperspy_stereo.lines.fit.error_bars import with_tilt_errors

OWN = 3.0  # px of depth that a line's image moves with the tilt
TILTS = [[100, 0], [0, 0], [-100, 0]]


def line(way, incidence, **about):
    """A straight line of 30 nm at 0.5 nm/px, with a sigma of 1 nm."""
    points = np.column_stack([np.outer(np.arange(30.0), way), np.zeros(30)]) + np.full(3, 10.0)
    settings = {"geometry": "tilt", "image_shape": (99, 99), "pixel_size": 0.5, "units": "nm"}
    settings |= {"incidence": incidence, **about}
    return DislocationNetwork(points, np.zeros(30, int), np.ones(30), **settings)


@pytest.mark.parametrize(
    ("way", "slant"), [((0, 1), 0), ((np.sqrt(0.5), np.sqrt(0.5)), 1)], ids=["upright", "oblique"]
)
def test_misplaced_views_are_in_sigma(way, slant):
    per_depth = 2 * np.sin(0.1)  # px between the outermost views per px of depth
    along, across = 0.5 * np.hypot(OWN, 0.4 / per_depth), 0.5 * np.hypot(OWN, 0.8 / per_depth)
    found = with_tilt_errors(line(way, TILTS), across=0.8, along=0.4)
    expected = np.sqrt(1 + along**2 + (slant * across) ** 2)
    np.testing.assert_allclose(found.sigma, expected, rtol=1e-6)


def test_pairs_and_views_of_one_exposure_stay_as_they_are():
    for network in (line((0, 1), TILTS[::2]), line((0, 1), TILTS, geometry="tiltless")):
        assert with_tilt_errors(network, 1, 1) is network
