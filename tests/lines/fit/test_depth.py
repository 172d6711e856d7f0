"""The comparison of views along one line."""

import numpy as np
import pytest

from hyperspy_stereo.lines.fit.depth import Scene, line_start
from hyperspy_stereo.lines.fit.reprojection import Projection, reprojection
from hyperspy_stereo.lines.fit.strips import flat_views


def test_noise_of_small_detectors_does_not_pass_for_information():
    theta = np.column_stack([np.linspace(50, -50, 15), np.zeros(15)])
    seen = reprojection(theta, Projection("tiltless", (0, 0), (50.0, 0.0), 0.0))
    x = np.mgrid[:120, :40][1]
    clean = np.stack([12 * (1 - 0.4 * np.exp(-0.5 * ((x - 20) / 1.5) ** 2))] * 15)
    noisy = np.random.default_rng(0).poisson(clean)
    points = np.column_stack([np.full(100, 20.0), np.arange(10.0, 110.0), np.zeros(100)])
    line = line_start(points, np.ones(100))

    def steepness(views, shared):
        scene = Scene(flat_views(views, 15), seen, (-4, 4), (-np.inf, np.inf), shared)
        return (scene.compare(line, line.depth, fine=True).slope ** 2).sum()

    true = steepness(clean, False)
    assert steepness(clean, True) == pytest.approx(true, rel=0.01)
    assert steepness(noisy, False) > 3 * true
    assert steepness(noisy, True) < 1.7 * true
