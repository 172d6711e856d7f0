"""The same points in two images, such as those that a user has marked."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

MIN_MARKS = 3
MARK_SIGMA_PX = 3.0  # by the mouse and by parallax, in working pixels
SHEAR_SIGMA = 0.1  # of a map, so that points in a row still give one


class Marks(NamedTuple):
    """x and y (n, 2) of the same points `in_first` image and `in_other`."""

    in_first: np.ndarray
    in_other: np.ndarray

    def reversed(self) -> Marks:
        """Return the same points with the two images exchanged."""
        return Marks(self.in_other, self.in_first)

    def fit_affine(self) -> np.ndarray:
        """Return the map (3, 3) from the first image to the other."""
        homogeneous = np.column_stack([self.in_first, np.ones(len(self.in_first))])
        shears = np.array([[1, 0, 0, 0, -1, 0], [0, 1, 0, 1, 0, 0]])
        design = np.vstack([np.kron(np.eye(2), homogeneous), MARK_SIGMA_PX / SHEAR_SIGMA * shears])
        terms = np.linalg.lstsq(design, np.append(self.in_other.T, (0, 0)))[0]
        return np.vstack([terms.reshape(2, 3), (0, 0, 1)])

    def measure_residuals(self) -> np.ndarray:
        """Return the vectors (n, 2) by which the points in the other image are off that map."""
        return self.in_other - map_positions(self.fit_affine(), self.in_first)


def map_positions(affine: np.ndarray, positions: np.ndarray) -> np.ndarray:
    """Return positions (n, 2) after an affine map (3, 3)."""
    return positions @ affine[:2, :2].T + affine[:2, 2]
