"""The evidence of refined scans enters the combination of reflections with its sign."""

import numpy as np
import pytest

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.crystallography.likelihood import candidates_of
from hyperspy_stereo.engines.joint_fit.placing import Reflection
from hyperspy_stereo.engines.joint_fit.registration import Curves, Pose
from hyperspy_stereo.lines.contrast_match import Match
from hyperspy_stereo.series.pairs.fitted import FittedContrast

FOIL = FoilOrientation("Ni", (0, 1, 1), (2, 0, 0))
CANDIDATES = candidates_of([FOIL], None)
PATH = np.linspace((0, 0, 0), (90, 30, 40), 40)


def reflection(points, favourites):
    """A line whose fit cannot decide between some signed vectors."""
    uvw = np.array([candidate.uvw for candidate in CANDIDATES])
    likelihood = np.full((len(points), 2 * len(uvw)), 1e-4)
    likelihood[:, favourites] = 1
    network = DislocationNetwork(points, np.zeros(len(points), int), units="nm", pixel_size=3)
    images, ones = np.zeros((0, 1, 1)), np.ones(len(points))
    signed = np.vstack([uvw, -uvw])
    network.match = Match(0.8, images, images, np.zeros(0), 3.0, ones, ones, likelihood, signed)
    return Reflection(0, network, FOIL, Curves.of_network(network), Pose(np.eye(3), np.zeros(3)))


def test_two_undecided_fits_agree_on_one_signed_vector_whatever_their_sense():
    n = len(CANDIDATES)
    fits = [reflection(PATH, [1, 2]), reflection(PATH[::-1], [n + 2, n + 3])]
    likelihood = FittedContrast(fits, CANDIDATES).likelihood(PATH)
    assert likelihood[0, 2] / likelihood.sum() > 0.99
    backwards = FittedContrast(fits, CANDIDATES).likelihood(PATH[::-1])
    np.testing.assert_allclose(backwards, likelihood[::-1])


def test_a_fit_says_nothing_of_another_line():
    likelihood = FittedContrast([reflection(PATH, [1])], CANDIDATES).likelihood(PATH + 60)
    assert likelihood == pytest.approx(1)
