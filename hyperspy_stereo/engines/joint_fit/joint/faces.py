"""The two faces of the one foil that all scans show."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from functools import cached_property

import numpy as np

from hyperspy_stereo.engines.refinement.foil import legendre_basis, legendre_degrees

# Standard deviations of the terms of the entrance and of the exit face: of the plane in nm, and of
# each curved term as a fraction of the area's width. The contrast hardly shows the entrance face,
# which would follow the errors of the model if it were as free.
PLANE_SIGMA_NM = np.array([[4.0], [6.0]])
UNEVENNESS = np.array([[0.003], [0.007]])
N_NEWTON_STEPS = 3  # which find where a ray meets a face


@dataclass(frozen=True, eq=False)
class Faces:
    """Polynomials over a rectangle in the frame of the first scan; lengths are in nm.

    Attributes
    ----------
    corner, size : (2,) ndarray
        Lowest x and y of the rectangle, and its width and height.
    terms, expected : (2, K) ndarray
        Depths of the entrance and of the exit face as coefficients of `basis`, and their prior.
    plane_sigmas : (2, 1) ndarray
        Standard deviation of each term of the plane of either face about that prior.
    """

    corner: np.ndarray
    size: np.ndarray
    terms: np.ndarray
    expected: np.ndarray
    plane_sigmas: np.ndarray = field(default_factory=PLANE_SIGMA_NM.copy)

    @classmethod
    def through(cls, points: np.ndarray) -> Faces:
        """Return the planes that are nearest to points (2, n, 3) of both faces."""
        xy = points[..., :2].reshape(-1, 2)
        corner, size = xy.min(axis=0), np.ptp(xy, axis=0)
        terms = np.zeros((2, len(legendre_degrees(size))))
        for side, of_face in enumerate(points):
            basis = legendre_basis(size, of_face[:, :2] - corner)
            terms[side, :3] = np.linalg.lstsq(basis[:, :3], of_face[:, 2], rcond=None)[0]
        return cls(corner, size, terms, terms)

    @property
    def thickness(self) -> float:
        """Mean thickness along the first beam."""
        return float(self.terms[1, 0] - self.terms[0, 0])

    @cached_property
    def normals(self) -> np.ndarray:
        """Mean normals (2, 3) of the faces, with a z of 1."""
        return np.column_stack([-2 * self.terms[:, 1:3] / self.size, np.ones(2)])

    @property
    def precision(self) -> np.ndarray:
        """Inverse prior variance (2, K) of the terms."""
        is_curved = legendre_degrees(self.size) > 1
        return np.where(is_curved, UNEVENNESS * self.size.max(), self.plane_sigmas) ** -2

    @property
    def departures(self) -> np.ndarray:
        """How far the terms (2, K) are from those that were expected."""
        return self.terms - self.expected

    def moved(self, change: np.ndarray) -> Faces:
        """Return the faces with a `change` (2, K) added to their terms."""
        return replace(self, terms=self.terms + change)

    def basis(self, points: np.ndarray) -> np.ndarray:
        """Return Legendre polynomials (..., K) at points (..., 3): 1, x, y, and so on."""
        return legendre_basis(self.size, points[..., :2] - self.corner)

    def clearance(self, points: np.ndarray) -> np.ndarray:
        """Return how far points (..., 3) are within the nearer face, along the first beam."""
        depths = self.basis(points) @ self.terms.T
        return np.minimum(points[..., 2] - depths[..., 0], depths[..., 1] - points[..., 2])

    def middle(self, points: np.ndarray) -> np.ndarray:
        """Return the depth half way between the faces at points (..., 3)."""
        return self.basis(points) @ self.terms.mean(axis=0)

    def intersect(self, origins: np.ndarray, direction: np.ndarray) -> np.ndarray:
        """Return the points (2, n, 3) at which parallel rays from `origins` meet both faces."""
        points = np.array([origins, origins])
        rates = self.normals @ direction
        for _ in range(N_NEWTON_STEPS):
            gaps = np.einsum("snk,sk->sn", self.basis(points), self.terms) - points[..., 2]
            points = points + (gaps / rates[:, None])[..., None] * direction
        return points
