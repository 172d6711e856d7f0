"""The reflections of a crystal that draw Bragg lines, with their strengths at one beam energy."""

from __future__ import annotations

from dataclasses import dataclass
from functools import lru_cache

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.crystal.extinction import electron_wavelength, mass_factor
from hyperspy_stereo.crystal.potential import structure_factor_tables
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.crystal.symmetry import proper_rotations

MAX_LENGTH = 20.0  # 1/nm; the lines of longer reflections are too faint to see
MIN_RELATIVE_COUPLING = 0.02  # of the strongest reflection
MIN_BAND_COUPLING, MAX_BAND_KINDS = 0.47, 6  # of a reflection that makes a strong band
MAX_REFLECTORS = 1200  # of a large cell, the strongest are kept


@dataclass(frozen=True, eq=False)
class Reflectors:
    """The allowed reflections of a crystal, shortest first.

    A direction k of the beam is at the Bragg angle of a reflection h where the excitation error
    s = -k.h - wavelength h**2 / 2 is zero. Those directions form its Bragg line.

    Attributes
    ----------
    crystal : Crystal
        The crystal that reflects.
    wavelength : float
        Wavelength of the electrons, nm.
    hkl : (n, 3) int ndarray
        Miller indices.
    vectors : (n, 3) ndarray
        The same in the Cartesian frame of the crystal, 1/nm.
    elastic_table, absorptive_table : complex ndarray
        1 / xi and 1 / xi' in 1/nm with their phases, indexed by ``[h, k, l]``.
    """

    crystal: Crystal
    wavelength: float
    hkl: np.ndarray
    vectors: np.ndarray
    elastic_table: np.ndarray
    absorptive_table: np.ndarray

    @property
    def lengths(self) -> np.ndarray:
        """Length (n,) of each reflection, 1/nm."""
        return np.linalg.norm(self.vectors, axis=1)

    @property
    def elastic(self) -> np.ndarray:
        """1 / xi (n,) of each reflection, 1/nm."""
        return np.abs(self.elastic_table[tuple(self.hkl.T)])

    @property
    def absorptive(self) -> np.ndarray:
        """1 / xi' (n,) of each reflection, 1/nm."""
        return np.abs(self.absorptive_table[tuple(self.hkl.T)])

    def line_offsets(self, matrix: np.ndarray) -> np.ndarray:
        """Return how far (n,) along its reflection each Bragg line lies from the beam, rad.

        `matrix` (3, 3) takes vectors of the crystal to a frame whose z is the beam.
        """
        lengths = self.lengths
        return -(self.vectors @ matrix[2]) / lengths - self.wavelength * lengths / 2

    def in_rows_of(self, hkl: ArrayLike) -> np.ndarray:
        """Return which reflections (n,) are multiples of these indices or of their equivalents."""
        equivalents = proper_rotations(self.crystal) @ (hkl @ self.crystal.reciprocal)
        products = np.abs(self.vectors @ equivalents.T).max(axis=1)
        return products > (1 - 1e-9) * self.lengths * np.linalg.norm(equivalents[0])

    def row_leaders(self, also: ArrayLike | None = None) -> list[int]:
        """Return the number of the leading reflection of each kind of strong band, and `also`."""
        strength = self.elastic.round(9)
        is_open = strength >= MIN_BAND_COUPLING * strength.max()
        if also is not None:
            strength = strength + self.in_rows_of(also)
            is_open |= self.in_rows_of(also)
        leaders: list[int] = []
        while is_open.any() and len(leaders) < MAX_BAND_KINDS:
            leaders.append(int(np.where(is_open, strength, 0).argmax()))
            is_open &= ~self.in_rows_of(self.hkl[leaders[-1]])
        return leaders


@lru_cache(maxsize=8)
def reflectors_of(material: Crystal, beam_energy: float) -> Reflectors:
    """Return the reflectors of a crystal for electrons of `beam_energy` keV."""
    if not material.sites:
        raise ValueError(
            f"The atoms of {material.name} are not known, so its Bragg lines cannot be simulated: "
            "give a .cif file, or the name of a built-in crystal."
        )
    wavelength = electron_wavelength(beam_energy)
    scattering_length = wavelength * mass_factor(beam_energy)
    elastic, absorptive = structure_factor_tables(material, 2 * MAX_LENGTH)
    elastic = elastic * scattering_length / (np.pi * material.volume)
    absorptive = absorptive * scattering_length**2 / (2 * np.pi * material.volume)
    elastic[0, 0, 0] = absorptive[0, 0, 0] = 0  # these act on all beams alike

    sides = np.array(elastic.shape)
    hkl = np.argwhere(np.abs(elastic) > MIN_RELATIVE_COUPLING * np.abs(elastic).max())
    hkl = (hkl + sides // 2) % sides - sides // 2
    hkl = hkl[np.linalg.norm(hkl @ material.reciprocal, axis=1) <= MAX_LENGTH]
    strength = np.abs(elastic[tuple(hkl.T)]).round(9)
    hkl = hkl[strength >= np.sort(strength)[-MAX_REFLECTORS:][0]]
    lengths = np.linalg.norm(hkl @ material.reciprocal, axis=1)
    hkl = hkl[np.argsort(lengths.round(9), kind="stable")]
    return Reflectors(material, wavelength, hkl, hkl @ material.reciprocal, elastic, absorptive)
