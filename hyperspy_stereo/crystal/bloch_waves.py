"""The mean intensities of the beams that leave a foil, by Bloch waves that defects mix.

A mean over a field of view has no thickness fringes, so Bloch waves are added as intensities. The
strain of dislocations scatters between them (A. Howie and Z. S. Basinski, Phil. Mag. 17 (1968)
1039), which makes the Bragg lines of weak reflections much stronger than in a perfect crystal.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from hyperspy_stereo.crystal.reflectors import Reflectors

N_BEAMS = 7  # at each direction, with the direct beam; the others shift their levels
MAX_EXCITATION_ERROR = 0.4  # 1/nm; a reflection that is nowhere nearer is left out
BETHE_DAMPING = 0.04  # 1/nm; keeps the shift by a beam near its Bragg angle finite
RANKING_WIDTH = 0.01  # 1/nm; within this of its Bragg angle a beam ranks by its coupling alone
DETOUR_FRACTION = 0.02  # of the strongest coupling, which any beam may get by way of another
THICKNESS_NM = 150.0  # of a usual foil; the pattern hardly tells it
STRAINS = (0.0, 1.2e-3)  # rms shear of a perfect foil, and of one with dislocations
TYPICAL_LENGTH = 12.0  # 1/nm, of the reflections whose lines the strain widens


@dataclass(frozen=True, eq=False)
class Beams:
    """What becomes of an electron from each of m directions.

    Attributes
    ----------
    deflections : (m, N_BEAMS, 2) ndarray
        Direction of each beam from that of the direct one, rad.
    couplings : (m, N_BEAMS) ndarray
        1 / xi of each beam, 1/nm.
    intensities : (len(STRAINS), m, N_BEAMS) ndarray
        Fraction in each beam, relative to what a foil transmits far from any Bragg line.
    """

    deflections: np.ndarray
    couplings: np.ndarray
    intensities: np.ndarray


def mean_intensities(reflectors: Reflectors, matrix: np.ndarray, directions: np.ndarray) -> Beams:
    """Return the beams for `directions` (m, 2) in rad, of a crystal that `matrix` has rotated."""
    max_angle = np.hypot(*directions.T).max()
    nearest = (np.abs(reflectors.line_offsets(matrix)) - max_angle) * reflectors.lengths
    n_excited = max(np.count_nonzero(nearest < MAX_EXCITATION_ERROR), N_BEAMS)
    excited = np.sort(np.argsort(nearest, kind="stable")[:n_excited])
    hkl = np.vstack([(0, 0, 0), reflectors.hkl[excited]])
    vectors = np.vstack([(0, 0, 0), reflectors.vectors[excited] @ matrix.T])
    elastic, absorptive = _real_couplings(reflectors, hkl)

    along_beam = np.sqrt(1 - (directions**2).sum(axis=1, keepdims=True))
    excitation = -np.hstack([directions, along_beam]) @ vectors.T
    excitation -= reflectors.wavelength * (vectors**2).sum(axis=1) / 2
    beams = _strongest_beams(elastic[0], excitation)
    levels, waves = np.linalg.eigh(_structure_matrices(elastic, excitation, beams))

    between_beams = absorptive[beams[:, :, None], beams[:, None]]
    absorption = np.pi * (waves * (between_beams @ waves)).sum(axis=1)
    half_way = np.exp(-THICKNESS_NM / 2 * absorption)
    populations = waves[:, 0] ** 2 * half_way
    in_plane = vectors[beams, :2]
    intensities = [
        waves**2 @ (_mixed(populations, levels, waves, in_plane, strain) * half_way)[..., None]
        for strain in STRAINS
    ]
    couplings = np.abs(elastic[0])[beams]
    return Beams(reflectors.wavelength * in_plane, couplings, np.array(intensities)[..., 0])


def _real_couplings(reflectors: Reflectors, hkl: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Return 1 / xi and 1 / xi' (n, n) between beams, of which the first is the direct one.

    Each beam takes the phase of its structure factor, which makes the matrices real if the crystal
    has a centre of symmetry. For any other, their real part is the mean of its two polarities.
    """
    differences = tuple(np.moveaxis(hkl[:, None] - hkl, -1, 0))
    phases = np.exp(1j * np.angle(reflectors.elastic_table[tuple(hkl.T)]))
    gauge = np.outer(phases.conj(), phases)
    elastic = reflectors.elastic_table[differences] * gauge
    absorptive = reflectors.absorptive_table[differences] * gauge
    return elastic.real, absorptive.real


def _strongest_beams(couplings: np.ndarray, excitation: np.ndarray) -> np.ndarray:
    """Return the numbers (m, N_BEAMS) of the beams to follow, beginning with the direct one."""
    strength = np.abs(couplings) + DETOUR_FRACTION * np.abs(couplings).max()
    amplitudes = strength[1:] / (np.abs(excitation[:, 1:]) + RANKING_WIDTH)
    diffracted = 1 + np.argpartition(-amplitudes, N_BEAMS - 2, axis=1)[:, : N_BEAMS - 1]
    return np.column_stack([np.zeros(len(diffracted), int), diffracted])


def _structure_matrices(
    elastic: np.ndarray, excitation: np.ndarray, beams: np.ndarray
) -> np.ndarray:
    """Return the matrices (m, N_BEAMS, N_BEAMS) in 1/nm, with Bethe's shift by the weak beams."""
    response = excitation / (excitation**2 + BETHE_DAMPING**2)
    np.put_along_axis(response, beams, 0, axis=1)
    diagonal = excitation - response @ elastic**2 / 4
    matrices = elastic[beams[:, :, None], beams[:, None]] / 2
    matrices[:, range(N_BEAMS), range(N_BEAMS)] = np.take_along_axis(diagonal, beams, axis=1)
    return matrices


def _mixed(
    populations: np.ndarray,
    levels: np.ndarray,
    waves: np.ndarray,
    in_plane: np.ndarray,
    strain: float,
) -> np.ndarray:
    """Return the populations (m, N_BEAMS) of the Bloch waves after a foil with this rms strain."""
    if strain == 0:
        return populations
    transposed = waves.transpose(0, 2, 1)
    squared_elements = sum((transposed @ (waves * in_plane[..., [axis]])) ** 2 for axis in (0, 1))
    squared_gaps = (levels[:, :, None] - levels[:, None]) ** 2
    # Around a dislocation the spectrum of the shear falls as 1 / gap. This form of it keeps the
    # integral over a weak line at its kinematical value.
    widened = squared_gaps + (strain * TYPICAL_LENGTH) ** 2
    spectrum = squared_gaps / (widened * np.sqrt(widened))
    transfer = 2 * (np.pi * strain) ** 2 * THICKNESS_NM * squared_elements * spectrum
    # One implicit step is the exact mean over columns whose strain is distributed exponentially.
    system = -transfer
    system[:, range(N_BEAMS), range(N_BEAMS)] = 1 + transfer.sum(axis=2)
    return np.linalg.solve(system, populations[..., None])[..., 0]
