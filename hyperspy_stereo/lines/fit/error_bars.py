"""Sigma of a refined depth: from what the fit knows of each point, calibrated on simulated scenes.

The information matrix is right where the pattern of a line is the same in all views. Elsewhere the
error is larger, and there are signs of that. Their logarithms are weighted so that the errors of
simulated scenes are as large as stated.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.geometry.polyline import tangents
from hyperspy_stereo.geometry.views import parallax_axis

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import AnyLines

# Weights of :func:`signs_matrix`; from ``python -m benchmarks lines joint-fit --calibrate
# --scenes 14 --pairs 12``.
CALIBRATION = {
    "tiltless": (0.567, 0.564, 0.492, 0.027, 0.092, 0.018, 0.073, 0.163),
    "tilt": (0.355, 0.592, 0.379, 0.0, 0.458, 0.004, 0.221, 0.297),
    "many views": (-0.238, 0.203, 0.579, 0.185, 0.194, 0.085, 0.124, 0.168),
}
# px of disparity; no scene is surer than the first, and beyond the second a match is wrong.
LEAST, MOST = 0.03, 3.0


@dataclass(frozen=True, eq=False)
class PointSigns:
    """What speaks for the error of n refined points, lengths in px of disparity."""

    # (n,): 1-sigma of the information matrix.
    information: np.ndarray
    # (n,): 1-sigma of the match.
    matched: np.ndarray
    # (n,): How far the fit is from the match.
    moved: np.ndarray
    # (n,): How far the fits from the match and from a sweep over all depths are from each other.
    difference: np.ndarray
    # (n,): Standard deviation of what the views do not share over that of the counting noise.
    misfit: np.ndarray
    # (n,): |n.t|: sine of the angle between line and parallax.
    aligned: np.ndarray
    # (n,) bool: Another line lies near.
    crossing: np.ndarray


# px of disparity within which two fits are the same.
SAME_DEPTH = 0.1


def signs_matrix(signs: PointSigns) -> np.ndarray:
    """Columns that the logarithm of sigma is linear in."""
    return np.column_stack(
        [
            np.ones(len(signs.matched)),
            np.log(np.clip(signs.information, LEAST, MOST)),
            np.log(np.clip(signs.matched, LEAST, MOST)),
            np.log1p(signs.moved / np.maximum(signs.matched, LEAST)),
            np.clip(np.log(np.maximum(signs.misfit, 1.0)), 0.0, 3.0),
            signs.crossing.astype(float),
            np.clip(-np.log(np.maximum(signs.aligned, 1e-3)), 0.0, 3.0),
            np.log1p(signs.difference / SAME_DEPTH),
        ]
    )


def calibrated_sigma(signs: PointSigns, kind: str) -> np.ndarray:
    """1-sigma of the disparity of refined points."""
    exponent = signs_matrix(signs) @ np.array(CALIBRATION[kind])
    return np.clip(np.exp(exponent), LEAST, MOST)


def fit_calibration(columns: np.ndarray, error: np.ndarray) -> np.ndarray:
    """Weights for which errors are spread as sigma says."""
    from scipy.optimize import minimize

    size = np.maximum(np.abs(error), 1e-3)

    def cost(weights: np.ndarray) -> float:
        exponent = columns @ weights
        return float(np.mean(exponent + size * np.exp(-exponent)) + 1e-3 * weights @ weights)

    # No sign may make an error smaller than without it, and more information not larger.
    bounds = [(None, None)] + [(0.0, None)] * (columns.shape[1] - 1)
    start = np.zeros(columns.shape[1])
    weights = minimize(cost, start, method="L-BFGS-B", bounds=bounds).x
    weights[0] += np.log(np.quantile(size * np.exp(-columns @ weights), 0.95) / 2)
    return weights


def with_tilt_errors(network: AnyLines, across: float = 0.0, along: float = 0.0) -> AnyLines:
    """Add to sigma what grows evenly with the tilt in all views, and so looks like depth.

    `across` and `along` are px by which registration left the views displaced.
    """
    if network.geometry != "tilt" or len(network.incidence) < 3 or network.n_lines == 0:
        return network
    axis = parallax_axis(network.incidence)
    # Cotangent of the angle between line and parallax; beyond 3 the match's own sigma covers it.
    tangent = np.concatenate([tangents(line) for line in network.lines])
    parallel, crossing = np.abs(tangent @ axis), np.abs(tangent @ (-axis[1], axis[0]))
    slant = np.minimum(parallel / np.maximum(crossing, 1e-9), 3.0)
    per_depth = network.view_geometry.disparity_per_depth
    # A line's image lies next to its core and moves along with the tilt: 3 px of depth in
    # simulated series of 3 to 9 tilts over 12 to 32 degrees.
    shared = [np.hypot(3.0, error / per_depth) * network.pixel_size for error in (along, across)]
    steep = shared[1] * slant
    new = network.replaced(sigma=np.sqrt(network.sigma**2 + shared[0] ** 2 + steep**2))
    new.fit = network.fit
    return new
