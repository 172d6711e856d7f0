"""All that is fitted besides the lines: the faces and the bending, and how they are imaged."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

import numpy as np

from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.refinement.curves import FINE_STEP_NM, Curve, unit
from hyperspy_stereo.refinement.views import N_COLUMNS

NM_PER_DEGREE, MAX_DEGREE = 250.0, 4  # of the polynomials that describe a field of some size
NODE_SPACING_NM = 14.0
OVERHANG_NM = 6.0  # by which a curve is kept beyond a face or the border of the scan
MIN_CURVE_NM = 10.0
MIN_LOOP_NODES = 7


@dataclass(frozen=True, eq=False)
class Foil:
    """The foil under a scan of some `size` (2,) in nm.

    Attributes
    ----------
    top, bottom : ndarray
        Depths of the entrance and the exit face in nm, as coefficients of `basis`.
    bending : ndarray
        Shift of the Kikuchi band in mrad, likewise.
    column_bending : (columns,) ndarray
        Further shift of the band in each column of views, mrad.
    column_shifts : (columns, 2) ndarray
        Displacement of the rays of each column by aberrations, nm.
    elastic, absorptive : float
        Factors on the tabulated 1 / xi and 1 / xi'.
    angular_scale : float
        Factor on the calibrated angles of the views; far from 1, the band is that of another g.
    channelling : float
        How far electrons follow the lattice planes rather than their incidence, 0 to 1.
    astigmatism : float
        Further defocus across the band, nm.
    plasmons : float
        Fraction of the electrons that are scattered into neighbouring rows.
    blur : float
        Variance by which the images are blurred, px squared.
    """

    size: np.ndarray
    top: np.ndarray
    bottom: np.ndarray
    bending: np.ndarray
    column_bending: np.ndarray = field(default_factory=lambda: np.zeros(N_COLUMNS))
    column_shifts: np.ndarray = field(default_factory=lambda: np.zeros((N_COLUMNS, 2)))
    elastic: float = 1.0
    absorptive: float = 1.0
    angular_scale: float = 1.0
    channelling: float = 0.5
    astigmatism: float = 0.0
    plasmons: float = 0.3
    blur: float = 0.15

    @classmethod
    def flat(cls, size: np.ndarray, top: float, bottom: float) -> Foil:
        """Return a foil without tilt or bending between two depths."""
        constant = np.eye(len(_powers(size)))[0]
        return cls(size, top * constant, bottom * constant, 0 * constant)

    @property
    def degrees(self) -> np.ndarray:
        """Degree of each function of `basis`."""
        return _powers(self.size).sum(axis=1)

    @property
    def thickness(self) -> float:
        """Mean thickness along the beam, nm."""
        return float(self.bottom[0] - self.top[0])

    def basis(self, points: np.ndarray) -> np.ndarray:
        """Return Legendre polynomials (..., K) at points (..., 2 or 3): 1, x, y, and so on."""
        powers = _powers(self.size)
        relative = np.clip(2 * points[..., :2] / self.size - 1, -1.3, 1.3)
        values = np.polynomial.legendre.legvander(relative, powers.max())
        return values[..., 0, powers[:, 0]] * values[..., 1, powers[:, 1]]

    def faces(self, points: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        """Return the depths of the entrance and of the exit face above and below some points."""
        basis = self.basis(points)
        return basis @ self.top, basis @ self.bottom

    def contains(self, points: np.ndarray, margin: float = 0.0) -> np.ndarray:
        """Return whether points (n, 3) are in the foil and the scan, widened by `margin` nm."""
        top, bottom = self.faces(points)
        in_scan = (np.abs(points[:, :2] - self.size / 2) < self.size / 2 + margin).all(axis=1)
        return in_scan & (points[:, 2] > top - margin) & (points[:, 2] < bottom + margin)

    def tidy(self, curves: list[Curve]) -> list[Curve]:
        """Space the nodes evenly, cut off what lies outside, and give such ends their tails.

        A tail that has come to lie inside the foil becomes a part of its curve.
        """
        tidied = (self._tidy(curve) for curve in curves)
        return [curve for curve in tidied if curve is not None]

    def without_deep_tails(self, curve: Curve) -> Curve:
        """Return a moved curve with open ends where its tails would run far through the foil."""
        ends = curve.nodes[[0, -1]]
        is_deep = self.contains(ends + NODE_SPACING_NM * unit(ends - curve.nodes[[1, -2]]))
        first, last = np.array(curve.tails) & ~is_deep
        return replace(curve, tails=(bool(first), bool(last)))

    def _tidy(self, curve: Curve) -> Curve | None:
        if curve.closed:
            spacing = min(0.85 * NODE_SPACING_NM, curve.length / MIN_LOOP_NODES)
            return replace(curve, nodes=curve.sampled(spacing)[:-1])
        points = evenly(curve.path, FINE_STEP_NM)
        inside = np.flatnonzero(self.contains(points, OVERHANG_NM))
        if len(inside) * FINE_STEP_NM < MIN_CURVE_NM:
            return None
        points = points[inside[0] : inside[-1] + 1]
        nodes = evenly(points, min(NODE_SPACING_NM, len(points) * FINE_STEP_NM / 2.5))
        ends = nodes[[0, -1]]
        beyond = ends + NODE_SPACING_NM * unit(ends - nodes[[1, -2]])
        leaves = ~self.contains(ends, -FINE_STEP_NM) & ~self.contains(beyond)
        return replace(curve, nodes=nodes, tails=(bool(leaves[0]), bool(leaves[1])))


def _powers(size: np.ndarray) -> np.ndarray:
    """Return the degrees (K, 2) along x and y of the polynomials for a field of some size."""
    degree = min(2 + int(size.max() / NM_PER_DEGREE / 2), MAX_DEGREE)
    return np.array([(total - y, y) for total in range(degree + 1) for y in range(total + 1)])
