"""Fits magnification, rotation, shear and shift of flattened views, and the foil between them."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
from scipy.optimize import minimize

from hyperspy_stereo.engines.multiview.cameras import MAGNIFICATION_SIGMA, SHEAR_SIGMA
from hyperspy_stereo.engines.multiview.posing.rays import FlatViews, Guess

FLAT_SHEAR_SIGMA = 2 * SHEAR_SIGMA  # errors of the tilt add to it
# The rows take the four linear terms of a warp to its magnification, rotation and two shears.
TO_DISTORTIONS = np.array([[1, 0, 0, 1], [0, 1, -1, 0], [1, 0, 0, -1], [0, 1, 1, 0]]) / 2
MAX_EVALUATIONS = 12
SEARCHED_THICKNESSES = 2.5  # range of the depths in which the faces are sought
OUTLIER_LIKELIHOOD = 0.3  # of a ray that has no depth between the faces
MAX_DEPTH_BINS = 30


def fit_warps(flat: FlatViews, guess: Guess) -> tuple[float, Guess]:
    """Return the best guess near a start, after its score less the cost of its distortions."""
    inclination_sigma, rotation_sigma = flat.looseness
    sigmas = np.array([MAGNIFICATION_SIGMA, rotation_sigma, FLAT_SHEAR_SIGMA, FLAT_SHEAR_SIGMA])
    to_sigmas = TO_DISTORTIONS / sigmas[:, None]
    # A unit of each unknown moves the rays by about a cell.
    lever = flat.radius * flat.cell / 2
    warp_units = flat.cell / np.array([lever, lever, 1])
    slope_unit = flat.depth_step / lever

    def move(unknowns: np.ndarray) -> Guess:
        warps = guess.warps + warp_units * unknowns[2:].reshape(guess.warps.shape)
        return replace(guess, warps=warps, slope=guess.slope + slope_unit * unknowns[:2])

    def cost(unknowns: np.ndarray) -> tuple[float, np.ndarray]:
        moved = move(unknowns)
        score, by_transfer = flat.score_with_gradient(moved)
        # To first order, a ray starts in the foil at its position less the shift of its view.
        by_transfer[..., :2] -= by_transfer[..., 2:] * moved.warps[:, None, None, :, 2]
        by_warps = (by_transfer.sum(axis=1) - by_transfer.sum(axis=0)) / flat.cell
        by_slope = np.einsum("sij,si->j", by_warps[..., :2], flat.parallax)

        distortions = moved.warps[..., :2].reshape(-1, 4) @ to_sigmas.T
        inclination = moved.slope / inclination_sigma
        by_warps[..., :2] += (distortions @ to_sigmas).reshape(-1, 2, 2)
        by_slope += inclination / inclination_sigma
        value = (np.sum(distortions**2) + np.sum(inclination**2)) / 2 - score
        return value, np.append(slope_unit * by_slope, warp_units * by_warps)

    options = {"maxfun": MAX_EVALUATIONS, "maxls": 4, "ftol": 1e-3}
    start = np.zeros(2 + guess.warps.size)
    best = minimize(cost, start, method="L-BFGS-B", jac=True, options=options)
    return -float(best.fun), move(best.x)


def fit_thickness(flat: FlatViews, guess: Guess) -> Guess:
    """Return a guess whose foil is the range of depths in which its rays are likeliest."""
    depths = flat.list_depths(SEARCHED_THICKNESSES * max(guess.thickness, 2 * flat.depth_step))
    likelihood, _ = flat.weigh(guess, depths)
    sums = np.cumsum(np.pad(likelihood, ((0, 0), (1, 0))), axis=1, dtype=float)
    edges = np.arange(0, len(depths) + 1, len(depths) // MAX_DEPTH_BINS + 1)
    firsts, stops = edges[np.array(np.triu_indices(len(edges), 2))]
    means = ((sums[:, stops] - sums[:, firsts]) / (stops - firsts)).astype(np.float32)
    best = np.argmax(flat.weights @ np.log(means + OUTLIER_LIKELIHOOD))
    inside = depths[firsts[best] : stops[best]]
    warps = guess.warps.copy()
    warps[:, :, 2] += inside.mean() * flat.parallax
    return replace(guess, warps=warps, thickness=len(inside) * (depths[1] - depths[0]))
