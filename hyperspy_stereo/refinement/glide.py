"""Most dislocations lie in a slip plane, which gives depths where the contrast is faint.

The pull towards a plane ends a few nm from it, so that lines that have climbed stay where they are.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import product

import numpy as np

from hyperspy_stereo.refinement.curves import Curve, unit

TOLERANCE_NM = np.array([2.0, 2.0, 5.0])  # along x, y and z, within which a node is in a plane
OFF_PLANE_COST = 45.0  # chi squared of a node far from the plane of its line
MAX_SLOPE_ERROR, SLOPE_STEP, SLOPE_SIGMA = 0.15, 0.01, 0.06
MIN_NODES = 5
FAR_NM = 1e3


@dataclass(frozen=True, eq=False)
class GlidePlane:
    """The plane that contains most nodes of a curve; `offsets` are theirs along `normal`, in nm."""

    normal: np.ndarray
    offsets: np.ndarray

    @classmethod
    def of(cls, nodes: np.ndarray, normals: np.ndarray) -> GlidePlane:
        """Return the best plane with one of some `normals` (K, 3) through one of the nodes."""
        if len(normals) == 0:  # a crystal without slip planes holds no node
            return cls(np.array([0.0, 0.0, 1.0]), np.full(len(nodes), FAR_NM))
        heights = normals @ nodes.T
        offsets = heights[:, None] - heights[:, :, None]
        costs = _outside(offsets / _tolerance(normals)[:, None, None]).sum(axis=2)
        family, anchor = np.unravel_index(costs.argmin(), costs.shape)
        rough = cls(normals[family], offsets[family, anchor])
        return cls(rough.normal, rough.offsets - np.average(rough.offsets, weights=rough.stiffness))

    @property
    def outside(self) -> np.ndarray:
        """From 0 for a node in the plane to 1 for one far from it."""
        return _outside(self.offsets / _tolerance(self.normal))

    @property
    def cost(self) -> float:
        """What the nodes pay for leaving the plane, in units of chi squared."""
        return float(OFF_PLANE_COST * self.outside.sum())

    @property
    def stiffness(self) -> np.ndarray:
        """Half the curvature per nm squared of a parabola that bounds the cost of each node."""
        return OFF_PLANE_COST * ((1 - self.outside) / _tolerance(self.normal)) ** 2


def sheared(normals: np.ndarray, slope: np.ndarray) -> np.ndarray:
    """Return the normals (..., K, 3) of planes after depths have grown by `slope` (..., 2) . xy."""
    slope = np.concatenate([slope, np.zeros_like(slope[..., :1])], axis=-1)
    return unit(normals - normals[:, 2:] * slope[..., None, :])


def slope_of_planes(curves: Sequence[Curve], normals: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Return the common slope (2,) by which curves depart from slip planes, and its covariance."""
    values = np.arange(-MAX_SLOPE_ERROR, MAX_SLOPE_ERROR + SLOPE_STEP / 2, SLOPE_STEP)
    slopes = np.array(list(product(values, repeat=2)))
    planes = sheared(normals, slopes)
    costs = (slopes**2).sum(axis=1) / SLOPE_SIGMA**2
    for curve in curves:
        if len(curve.nodes) >= MIN_NODES and len(normals):
            heights = planes @ curve.nodes.T / _tolerance(planes)[..., None]
            offsets = heights - np.median(heights, axis=2, keepdims=True)
            costs += _outside(offsets).sum(axis=2).min(axis=1)
    weights = np.exp(-(costs - costs.min()) / 2)
    covariance = np.cov(slopes.T, aweights=weights, ddof=0) + np.eye(2) * SLOPE_STEP**2 / 12
    return np.average(slopes, axis=0, weights=weights), covariance


def _tolerance(normals: np.ndarray) -> np.ndarray:
    return np.linalg.norm(normals * TOLERANCE_NM, axis=-1)


def _outside(relative_offsets: np.ndarray) -> np.ndarray:
    return relative_offsets**2 / (1 + relative_offsets**2)
