"""The beams of one systematic row: the multiples n g of a reflection, and how they couple."""

from __future__ import annotations

import numpy as np
from scipy.linalg import toeplitz

from hyperspy_stereo.crystal.extinction import extinction_parameters, is_allowed, structure_factor
from hyperspy_stereo.crystal.structure import Crystal


def excitation_errors(
    orders: np.ndarray, from_centre: np.ndarray, g_length: float, wavelength: float
) -> np.ndarray:
    """Return s (m, n) in 1/nm of multiples of g, at m incidences in rad from the band's middle."""
    return -orders * g_length * (from_centre[:, None] + orders * wavelength * g_length / 2)


def coupling_matrix(
    elastic: np.ndarray, absorptive: np.ndarray, mean_absorption: float, n_beams: int
) -> np.ndarray:
    """Return the matrix of a row from 1 / xi and 1 / xi' of g, 2g, ..., and 1 / xi_0' (1/nm).

    Both sequences carry the phases of the structure factors, and count as 0 beyond their end.
    """
    potential = np.zeros((2, n_beams), complex)
    potential[0, 1 : len(elastic) + 1] = elastic
    potential[1, 1 : len(absorptive) + 1] = absorptive
    potential[1, 0] = mean_absorption
    return toeplitz(potential[0]) + 1j * toeplitz(potential[1])


def row_potential(material: Crystal, hkl: np.ndarray, voltage: float, n_beams: int) -> np.ndarray:
    """Return 1 / xi and 1 / xi' (2, n_beams - 1) of the multiples of hkl, with their phases."""
    potential = np.zeros((2, n_beams - 1), complex)
    for order in range(1, n_beams):
        indices = tuple((order * hkl).tolist())
        if is_allowed(material, indices):
            lengths = extinction_parameters(material, indices, voltage)
            phase = np.exp(1j * np.angle(structure_factor(material, indices)))
            potential[:, order - 1] = phase / lengths.xi_g, phase / lengths.xi_g_abs
    return potential
