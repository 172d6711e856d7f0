"""The diffraction of the fitted model: a few beams of one row, and the views that they reach."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from math import gcd

import numpy as np
from scipy.linalg import expm

from hyperspy_stereo.crystal.extinction import extinction_parameters, is_allowed
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.simulation.contrast.row_propagation import slice_tables
from hyperspy_stereo.simulation.contrast.systematic_row import (
    coupling_matrix,
    excitation_errors,
    row_potential,
)
from hyperspy_stereo.simulation.imaging.microscope import Microscope

N_STRONG_BEAMS = 4  # followed through the foil; superlattice beams between them come on top
MAX_ORDER = 7  # of the weak beams, which only correct the potential of the strong ones
SUPERLATTICE_RATIO = 0.6  # a first reflection this much weaker than the second is one of order
BETHE_DAMPING = 0.04  # 1/nm; keeps the correction by a beam near its Bragg angle finite
SLICES_PER_EXTINCTION, SLICE_LIMITS_NM = 8.5, (2.5, 5.0)


@dataclass(frozen=True, eq=False)
class Row:
    """The reflections of one Kikuchi band.

    Attributes
    ----------
    hkl : (3,) int ndarray
        Its first allowed reflection.
    g : (3,) ndarray
        The same in the frame of the scan, 1/nm.
    strong_order : int
        1, or 2 if the first reflection is one of a superlattice.
    potential : (2, 2 MAX_ORDER) complex ndarray
        1 / xi and 1 / xi' of its multiples, 1/nm.
    mean_absorption : float
        1 / xi_0', 1/nm.
    wavelength : float
        Wavelength of the electrons, nm.
    """

    hkl: np.ndarray
    g: np.ndarray
    strong_order: int
    potential: np.ndarray
    mean_absorption: float
    wavelength: float

    @classmethod
    def of_foil(cls, foil: FoilOrientation, beam_energy: float) -> Row:
        """Return the row of the foil's reflection, for an energy in keV."""
        material = foil.crystal
        mean_absorption = 1 / extinction_parameters(material, foil.g, beam_energy).xi_0_abs
        direction = np.array(foil.g) // gcd(*foil.g)
        multiples = (order * direction for order in range(1, gcd(*foil.g) + 1))
        hkl = next(each for each in multiples if is_allowed(material, tuple(each.tolist())))
        potential = row_potential(material, hkl, beam_energy, 2 * MAX_ORDER + 1)
        is_ordered = abs(potential[0, 0]) < SUPERLATTICE_RATIO * abs(potential[0, 1])
        wavelength = Microscope(voltage=beam_energy).wavelength
        g = foil.g_vector(hkl.tolist())
        return cls(hkl, g, 1 + int(is_ordered), potential, mean_absorption, wavelength)

    @property
    def extinction(self) -> float:
        """Extinction distance of the first strong reflection, nm."""
        return float(1 / abs(self.potential[0, self.strong_order - 1]))

    @cached_property
    def g_length(self) -> float:
        """Length of the first reflection, 1/nm."""
        return float(np.linalg.norm(self.g))

    @property
    def band_width(self) -> float:
        """Angle between the edges of the Kikuchi band, rad."""
        return self.strong_order * self.wavelength * self.g_length

    @cached_property
    def slice_height(self) -> float:
        """Height of the slices that the foil is cut into, nm."""
        return float(np.clip(self.extinction / SLICES_PER_EXTINCTION, *SLICE_LIMITS_NM))


@dataclass(frozen=True, eq=False)
class Beams:
    """The strong beams that are diffracted into each of m directions behind the foil.

    Angles are in rad along g from the middle of the band. By reciprocity, one wave that is sent
    back up through the foil tells how much each incidence gives to its direction.
    """

    tables: tuple[np.ndarray, np.ndarray]  # for `propagate_beams`, from the exit face upwards
    directions: np.ndarray  # (m,)
    incidence: np.ndarray  # (m, n_beams)
    intensities: np.ndarray  # (m, n_beams), mean over the thickness of a perfect crystal


def strong_beams(row: Row, directions: np.ndarray, elastic: float, absorptive: float) -> Beams:
    """Return the beams that carry most to each direction, with Bethe's correction for the others.

    `elastic` and `absorptive` are factors on the tabulated potentials.
    """
    orders = np.arange(-MAX_ORDER, MAX_ORDER + 1)
    potential = elastic * row.potential[0], absorptive * row.potential[1]
    coupling = coupling_matrix(*potential, absorptive * row.mean_absorption, len(orders))
    scattering = (coupling + coupling.conj().T) / 2
    excitation = excitation_errors(orders, directions, row.g_length, row.wavelength)
    on_diagonal = 2 * excitation[:, :, None] * np.eye(len(orders))

    bloch_waves = np.abs(np.linalg.eigh(scattering + on_diagonal)[1]) ** 2
    mean_intensity = np.einsum("mnj,mj->mn", bloch_waves, bloch_waves[:, MAX_ORDER])
    n_beams = (N_STRONG_BEAMS - 1) * row.strong_order + 1
    choices = np.arange(MAX_ORDER - n_beams + 1, MAX_ORDER + 1)[:, None] + np.arange(n_beams)
    strong = choices[mean_intensity[:, choices].sum(axis=2).argmax(axis=1)]

    index = np.arange(len(directions))[:, None]
    response = excitation / (2 * (excitation**2 + BETHE_DAMPING**2))
    response[index, strong] = 0
    structure = coupling + on_diagonal - (scattering * response[:, None]) @ scattering
    structure = structure[index[..., None], strong[:, :, None], strong[:, None]]
    half_slices = expm(1j * np.pi * row.slice_height / 2 * structure)
    spacing = row.wavelength * row.g_length
    return Beams(
        tables=slice_tables(half_slices.swapaxes(1, 2), MAX_ORDER - strong[:, 0]),
        directions=directions,
        incidence=directions[:, None] + spacing * orders[strong],
        intensities=mean_intensity[index, strong],
    )
