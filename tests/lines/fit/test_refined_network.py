"""What a joint fit changes in a network, and where it gives way to the match."""

import numpy as np
import pytest

from hyperspy_stereo.lines import DislocationNetwork
from hyperspy_stereo.lines.fit import refined_network
from hyperspy_stereo.lines.fit.refined_network import steadied
from hyperspy_stereo.runtime.doubt_records import warnings_of


def test_a_fit_that_knows_less_than_the_match_gives_way():
    """Half of the line is seen in no view but noise: there the fit cannot improve the depth."""
    rng = np.random.default_rng(2)
    x = np.mgrid[:80, :60][1]
    theta, z = np.array([[50.0, 0], [-50.0, 0]]), 20.0
    views = np.stack(
        [100 - 30 * np.exp(-0.5 * ((x - 30 + t / 1000 * z) / 2) ** 2) for t, _ in theta]
    )
    views[:, 40:] = 100
    views += rng.normal(0, 3, views.shape)
    line = np.column_stack([np.full(70, 30.0), np.arange(5.0, 75.0), np.full(70, z + 2)])
    about = {"incidence": theta, "image_shape": (80, 60)}
    matched = DislocationNetwork(line, np.zeros(70, int), np.full(70, 3.0), **about)
    fitted = matched.refine(views, theta)
    # Fits of tilted views give way; those of two views of one exposure do not.
    final = matched.replaced(geometry="tilt").refine(views, theta)
    seen = slice(5, 25)
    assert np.abs(final.points[seen, 2] - z).mean() < 1
    strayed, kept = (np.abs(n.points[:, 2] - z - 2) for n in (fitted, final))
    assert kept[45:].mean() < 0.8 * strayed[45:].mean()
    np.testing.assert_allclose(final.fit.lines[0], final.points)
    # So do those of more views of one exposure.
    more = matched.replaced(sigma=np.full(70, 1.0)).refine(views[[0, 0, 1]], theta[[0, 0, 1]])
    assert np.abs(more.points[45:, 2] - z - 2).mean() < 0.8 * strayed[45:].mean()


def test_a_fit_counts_half_at_the_limit_of_doubt():
    points = steadied(np.zeros((3, 3)), np.ones((3, 3)), np.array([0.0, 1.0, 100.0]))
    np.testing.assert_allclose(points[:, 2], [1.0, 0.5, 0.0], atol=1e-6)


def test_the_match_stays_if_the_solver_of_the_fit_fails(monkeypatch):
    def fail(*_, **__):
        raise np.linalg.LinAlgError("not positive definite")

    monkeypatch.setattr(refined_network, "refine_lines", fail)
    line = np.column_stack([np.full(20, 16.0), np.arange(5.0, 25.0), np.zeros(20)])
    about = {"incidence": [(50, 0), (-50, 0)], "image_shape": (32, 32)}
    matched = DislocationNetwork(line, np.zeros(20, int), np.ones(20), **about)
    views = np.random.default_rng(0).normal(100, 3, (2, 32, 32))
    with pytest.warns(UserWarning, match="solver failed"):
        result = matched.refine(views, about["incidence"])
    np.testing.assert_array_equal(result.points, matched.points)
    assert "solver failed" in warnings_of(result)[0]
