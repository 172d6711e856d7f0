"""The faces of a foil as the thinnest sagging wedge that contains nearly all of its lines."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from numpy.typing import ArrayLike
from scipy.optimize import minimize
from scipy.special import expit

DEGREES = np.array([0, 1, 1, 2, 2, 2])  # of the terms of a face
INCLINATION_SIGMA = 0.1  # of the foil in its cradle
WEDGE_SIGMA = 0.04
SAG_SIGMA_PER_PX = 3e-5  # half the curvature, of the middle surface and of the thickness
CORRELATED_POINTS = 8.0  # of a line, which count as one measurement
OUTLIER_FRACTION = 0.02
EDGE_WIDTHS_PX = (4.0, 1.0)  # of the faces, in successive fits
MIN_THICKNESS_PX = 8.0
MAX_FITTED_POINTS = 4000
N_CROSSING_STEPS = 3


def _monomials(points: np.ndarray) -> np.ndarray:
    x, y = points[:, 0], points[:, 1]
    return np.array([np.ones(len(x)), x, y, x * x, x * y, y * y])


@dataclass(frozen=True, eq=False)
class Slab:
    """The entrance and the exit face: `terms` (2, 6) multiply 1, x, y, x², xy and y² to give z."""

    terms: np.ndarray

    @classmethod
    def between(cls, top: float, bottom: float, slope: ArrayLike = (0, 0)) -> Slab:
        """Return parallel planes with the given depths at the origin."""
        terms = np.zeros((2, len(DEGREES)))
        terms[:, 0] = top, bottom
        terms[:, 1:3] = slope
        return cls(terms)

    def depths(self, points: np.ndarray) -> np.ndarray:
        """Return z (2, n) of both faces at the x and y of points (n, 2 or 3)."""
        return self.terms @ _monomials(points)

    def thickness(self, points: np.ndarray) -> float:
        """Return the mean distance of the faces along z, at some points."""
        top, bottom = self.depths(points)
        return float(np.mean(bottom - top))

    def crossings(self, points: np.ndarray, beam: np.ndarray) -> np.ndarray:
        """Return the multiples (2, n) of a beam (3,) that lead from points (n, 3) to both faces."""
        distances = np.zeros((2, len(points)))
        for face, distance in zip(self.terms, distances, strict=True):
            for _ in range(N_CROSSING_STEPS):
                reached = points + distance[:, None] * beam
                distance += (face @ _monomials(reached) - reached[:, 2]) / beam[2]
        return distances

    def widened(self, margin: float) -> Slab:
        """Return the slab with each face further out by a margin."""
        return Slab(self.terms + Slab.between(-margin, margin).terms)

    def scaled(self, factor: float) -> Slab:
        """Return the slab after all lengths were multiplied by a factor."""
        return Slab(self.terms * float(factor) ** (1 - DEGREES))


def fit_slab(points: np.ndarray, start: Slab) -> Slab:
    """Return the slab in which evenly spread points (n, 3) are likeliest, near a start."""
    if len(points) == 0:
        return start
    stride = len(points) // MAX_FITTED_POINTS + 1
    weight = min(stride / CORRELATED_POINTS, 1)
    z = points[::stride, 2]
    monomials = _monomials(points[::stride])
    scales = np.sqrt(np.mean(monomials**2, axis=1)) + 1
    design = monomials / scales[:, None]
    sigmas = [[np.inf, slope, SAG_SIGMA_PER_PX] for slope in (INCLINATION_SIGMA, WEDGE_SIGMA)]
    precision = (np.array(sigmas)[:, DEGREES] * scales).ravel() ** -2

    middle_terms = start.terms.mean(axis=0)
    low, high = np.quantile(z - middle_terms @ monomials, (0.03, 0.97))
    span = max(high - low, MIN_THICKNESS_PX)

    def cost(unknowns: np.ndarray, edge_width: float) -> tuple[float, np.ndarray]:
        middle, thickness = unknowns.reshape(2, -1) @ design
        below_top = expit((z - middle + thickness / 2) / edge_width)
        above_bottom = expit((middle + thickness / 2 - z) / edge_width)
        extent = np.hypot(thickness, MIN_THICKNESS_PX)
        inside = below_top * above_bottom / extent
        density = inside + OUTLIER_FRACTION / span
        by_middle = (below_top - above_bottom) / edge_width
        by_thickness = (2 - below_top - above_bottom) / (2 * edge_width) - thickness / extent**2
        gradient = (np.array([by_middle, by_thickness]) * inside / density) @ design.T
        value = precision @ unknowns**2 / 2 - weight * np.log(density).sum()
        return value, precision * unknowns - weight * gradient.ravel()

    terms = np.array([middle_terms, np.zeros(len(DEGREES))])
    terms[:, 0] += (low + high) / 2, span
    unknowns = (terms * scales).ravel()
    for edge_width in EDGE_WIDTHS_PX:
        unknowns = minimize(cost, unknowns, (edge_width,), "L-BFGS-B", jac=True, tol=1e-6).x
    middle_terms, thickness_terms = unknowns.reshape(2, -1) / scales
    return Slab(middle_terms + np.outer((-0.5, 0.5), thickness_terms))
