"""All that is fitted besides the lines: the faces and the bending, and how they are imaged."""

from __future__ import annotations

from dataclasses import dataclass, replace

import numpy as np

NM_PER_DEGREE = 500.0  # of the field, for each further degree of the polynomials that describe it
MAX_DEGREE = 4


@dataclass(frozen=True, eq=False)
class Foil:
    """The foil under a scan of some `size` (2,) in nm.

    Attributes
    ----------
    top, bottom : ndarray
        Depths of the entrance and the exit face in nm, as coefficients of `basis`.
    bending : ndarray
        Shift of the Kikuchi band in mrad, likewise.
    elastic, absorptive : float
        Factors on the tabulated 1 / xi and 1 / xi'.
    angular_scale : float
        Factor on the calibrated angles of the views; far from 1, the band is that of another g.
    plasmons : float
        Fraction of the electrons that are scattered into neighbouring rows.
    blur : float
        Variance by which the images are blurred, px squared.
    """

    size: np.ndarray
    top: np.ndarray
    bottom: np.ndarray
    bending: np.ndarray
    elastic: float = 1.0
    absorptive: float = 1.0
    angular_scale: float = 1.0
    plasmons: float = 0.3
    blur: float = 0.2

    @classmethod
    def through(cls, size: np.ndarray, xy: np.ndarray, faces: np.ndarray) -> Foil:
        """Return the unbent slab that is nearest to the depths (2, n) of both faces at `xy`."""
        zeros = np.zeros(len(_powers(size)))
        plane = np.linalg.lstsq(legendre_basis(size, xy)[:, :3], faces.mean(axis=0), rcond=None)[0]
        middle, half = zeros.copy(), zeros.copy()
        middle[:3], half[0] = plane, np.diff(faces, axis=0).mean() / 2
        return cls(size, middle - half, middle + half, zeros)

    def with_thickness(self, thickness: float) -> Foil:
        """Return the slab with another mean thickness in nm, about the same middle."""
        growth = (thickness - self.thickness) / 2 * (self.degrees == 0)
        return replace(self, top=self.top - growth, bottom=self.bottom + growth)

    @property
    def degrees(self) -> np.ndarray:
        """Degree of each function of `basis`."""
        return legendre_degrees(self.size)

    @property
    def thickness(self) -> float:
        """Mean thickness along the beam, nm."""
        return float(self.bottom[0] - self.top[0])

    @property
    def slope(self) -> np.ndarray:
        """Mean depth of both faces per x and per y."""
        return (self.top[1:3] + self.bottom[1:3]) / self.size

    def basis(self, points: np.ndarray) -> np.ndarray:
        """Return Legendre polynomials (..., K) at points (..., 2 or 3): 1, x, y, and so on."""
        return legendre_basis(self.size, points)

    def faces(self, points: np.ndarray) -> np.ndarray:
        """Return the depths (2, n) of the entrance and of the exit face at points (n, 2 or 3)."""
        return np.array([self.top, self.bottom]) @ self.basis(points).T

    def distance_to_border(self, points: np.ndarray) -> np.ndarray:
        """Return how far points (n, 2 or 3) are within the scan, nm."""
        return (self.size / 2 - np.abs(points[:, :2] - self.size / 2)).min(axis=1)


def legendre_basis(size: np.ndarray, points: np.ndarray) -> np.ndarray:
    """Return `Foil.basis` for a field of some `size`."""
    powers = _powers(size)
    relative = np.clip(2 * points[..., :2] / size - 1, -1, 1)
    values = np.polynomial.legendre.legvander(relative, powers.max())
    return values[..., 0, powers[:, 0]] * values[..., 1, powers[:, 1]]


def legendre_degrees(size: np.ndarray) -> np.ndarray:
    """Return the degree of each function of `legendre_basis`."""
    return _powers(size).sum(axis=1)


def _powers(size: np.ndarray) -> np.ndarray:
    """Return the degrees (K, 2) along x and y of the polynomials for a field of some size."""
    degree = min(2 + int(size.max() / NM_PER_DEGREE), MAX_DEGREE)
    return np.array([(total - y, y) for total in range(degree + 1) for y in range(total + 1)])
