"""The lattice that a scan's Bragg lines show on the detector, and where it has its Kikuchi band."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.reflectors import Reflectors
from hyperspy_stereo.scan.indexing.hints import MAX_OFF_BAND_DEG, band_reflection

if TYPE_CHECKING:
    from hyperspy_stereo.scan.indexing.solution import Solution

MAX_RIVAL_BAND_MRAD = 2.0  # by which rival orientations may disagree about the middle of the band


@dataclass(frozen=True, eq=False)
class MeasuredLattice:
    """The result of an indexing, as it was just found or as the metadata keep it.

    Attributes
    ----------
    reflectors : Reflectors
        Reflections of the crystal.
    matrices : list of (3, 3) ndarray
        Best orientation on the detector, followed by the rivals that the pattern does not exclude.
    convergence_angle : float
        Semi-angle by the Bragg lines, mrad.
    bending : (Ny, Nx, 2) ndarray or None
        x and y by which the Bragg lines are shifted at each position, mrad; None if they are not.
    """

    reflectors: Reflectors
    matrices: list[np.ndarray]
    convergence_angle: float
    bending: np.ndarray | None

    @classmethod
    def of_solution(cls, solution: Solution) -> MeasuredLattice:
        """Return the lattice of an indexed pattern."""
        matrices = [fit.matrix for fit in (solution.best, *solution.rivals)]
        angle = 1e3 * solution.best.scale * solution.pattern.cone
        shifts = solution.line_shifts
        bending = None if shifts is None else (angle * shifts).astype(np.float32)
        return cls(solution.reflectors, matrices, angle, bending)

    @property
    def has_rivals(self) -> bool:
        """Whether the pattern allows more than one orientation."""
        return len(self.matrices) > 1

    def predict_band(self, azimuth: float) -> tuple[np.ndarray | float, float] | None:
        """Return the middle and the width of the band at `azimuth` degrees, in disc radii.

        The middle is measured along (-sin, cos), and is a map (Ny, Nx) if the foil bends. The
        result is None if the lattice has no such band in the disc, or a rival has it elsewhere.
        """
        normal = np.array([-np.sin(np.radians(azimuth)), np.cos(np.radians(azimuth))])
        g_vectors = np.array([self._g_of_band(matrix, azimuth) for matrix in self.matrices])
        g_lengths = np.linalg.norm(g_vectors, axis=1)
        g_across = g_vectors[:, :2] @ normal
        if np.any(np.abs(g_across) < g_lengths * np.cos(np.radians(MAX_OFF_BAND_DEG))):
            return None
        # The rays in the middle of the band run within the lattice planes.
        middles = -1e3 * g_vectors[:, 2] / g_across
        if np.ptp(middles) > MAX_RIVAL_BAND_MRAD or abs(middles[0]) > self.convergence_angle:
            return None
        middle = middles[0] if self.bending is None else middles[0] + self.bending @ normal
        width = 1e3 * self.reflectors.wavelength * g_lengths[0]
        return middle / self.convergence_angle, width / self.convergence_angle

    def _g_of_band(self, matrix: np.ndarray, azimuth: float) -> np.ndarray:
        hkl = band_reflection(self.reflectors, matrix, None, azimuth)
        return matrix @ (hkl @ self.reflectors.crystal.reciprocal)
