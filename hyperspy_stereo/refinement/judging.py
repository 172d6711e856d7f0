"""What the search minimises: the misfit, and what is known of lines before it is seen."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from scipy.ndimage import uniform_filter1d
from scipy.spatial import cKDTree

from hyperspy_stereo.refinement.curves import Curve
from hyperspy_stereo.refinement.foil import NODE_SPACING_NM
from hyperspy_stereo.refinement.misfit import Fit, Trial, Window
from hyperspy_stereo.refinement.moves.relaxation import shape_cost

# The prices are fractions of the energy of a typical node, plus multiples of this chi squared.
NOISE_PRICE = 20.0
OPEN_END_PRICE = 0.25  # a dislocation cannot end within the crystal
START_PRICE = 0.11  # of a node whose depth is not that of the lines at the start
START_SIGMA_NM, START_RADIUS_PX = 16.0, 1.7
AWAY_FROM_START = 0.6  # of that price, where the start has no line
LENGTH_PRICE = 0.04  # of a node that is grown; otherwise lines would patch the model's errors


class StartDepths:
    """The depths of the lines at the start, but for the plane by which the fit has left them."""

    def __init__(self, lines: Sequence[np.ndarray], fit: Fit) -> None:
        self.points = np.vstack(lines)
        self._tree = cKDTree(self.points[:, :2])
        self._radius = START_RADIUS_PX * fit.model.views.step
        self._foil = fit.model.foil
        #: Coefficients of 1, x and y of the foil's basis: by how much the fit lies deeper.
        self.plane = np.zeros(3)
        nodes = np.vstack([np.zeros((0, 3)), *(curve.nodes for curve in fit.curves)])
        basis = self._foil.basis(nodes)[:, :3]
        for _ in range(8):
            offsets = np.nan_to_num(self.offsets(nodes), nan=1e3)
            weighted = basis.T / (1 + (offsets / START_SIGMA_NM) ** 2) ** 2
            self.plane += np.linalg.solve(weighted @ basis + 0.1 * np.eye(3), weighted @ offsets)

    def height(self, points: np.ndarray) -> np.ndarray:
        """Return by how much the fit lies deeper than the start at some points, nm."""
        return self._foil.basis(points)[..., :3] @ self.plane

    def offsets(self, points: np.ndarray) -> np.ndarray:
        """Return how far points (..., 3) lie below the nearest line that passes them, or NaN."""
        distance, nearest = self._tree.query(points[..., :2], list(range(1, 8)))
        depths = self.points[nearest.clip(max=len(self.points) - 1), 2]
        offsets = (points[..., 2] - self.height(points))[..., None] - depths
        offsets[distance > self._radius] = np.inf
        least = np.take_along_axis(offsets, np.abs(offsets).argmin(axis=-1)[..., None], -1)[..., 0]
        return np.where(np.isfinite(least), least, np.nan)

    def disagreement(self, points: np.ndarray) -> np.ndarray:
        """Return a value from -0.6 at the start's depth to 0.4 far from it; 0 beside its lines."""
        distance = 1 - np.exp(-0.5 * (self.offsets(points) / START_SIGMA_NM) ** 2)
        return np.nan_to_num(distance - AWAY_FROM_START)


class Judge:
    """Prices for one round of the search, in units of chi squared."""

    def __init__(self, fit: Fit, start: Sequence[np.ndarray]) -> None:
        self.temperature = fit.temperature
        self.start = StartDepths(start, fit)
        self._fit = fit
        n_nodes = sum(curve.length for curve in fit.curves) / NODE_SPACING_NM
        self.node_energy = float((fit.simulated**2).sum() / max(n_nodes, 1.0))
        self.noise = NOISE_PRICE * self.temperature
        self.open_end = OPEN_END_PRICE * self.node_energy + 2 * self.noise
        self.growth = LENGTH_PRICE * self.node_energy
        self._start_price = START_PRICE * self.node_energy + self.noise / 2

    def depth_costs(self, nodes: np.ndarray) -> np.ndarray:
        """Return what nodes (..., 3) pay for leaving the depths of the start."""
        return self._start_price * self.start.disagreement(nodes)

    def cost(self, trial: Trial) -> float:
        """Return all that a trial costs."""
        shape = shape_cost(trial.curves, self._fit) + sum(
            map(self._cost_of_ends_and_depths, trial.curves)
        )
        return trial.cost + shape

    def _cost_of_ends_and_depths(self, curve: Curve) -> float:
        n_open_ends = 0 if curve.closed else 2 - sum(curve.tails)
        points = curve.sampled(NODE_SPACING_NM / 2)
        middles = (points[1:] + points[:-1]) / 2
        depths = self.depth_costs(middles[self._fit.model.foil.contains(middles)]).sum()
        depths *= curve.length / NODE_SPACING_NM / len(middles)
        return self.open_end * n_open_ends + float(depths)


def node_support(window: Window, trial: Trial) -> np.ndarray:
    """Return for each node of one curve the fraction of its energy that it repays; 1 if right."""
    (curve,) = trial.curves
    owner, n_nodes = window.nearest(curve.nodes), len(curve.nodes)
    worth = uniform_filter1d(np.bincount(owner, -trial.costs, n_nodes), 3)
    energy = uniform_filter1d(np.bincount(owner, trial.energies, n_nodes), 3)
    return worth / np.maximum(energy, 1.0)
