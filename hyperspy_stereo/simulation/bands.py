"""The Kikuchi bands of a specimen: the row of its own reflection, and others that cross it."""

from __future__ import annotations

import math
import warnings
from itertools import product

import numpy as np

from hyperspy_stereo.crystal.extinction import extinction_parameters, is_allowed, structure_factor
from hyperspy_stereo.crystal.structure import PRESETS, Crystal
from hyperspy_stereo.simulation.contrast.systematic_row import (
    N_BEAMS,
    SystematicRow,
    coupling_matrix,
)
from hyperspy_stereo.simulation.imaging.microscope import Microscope
from hyperspy_stereo.simulation.specimen import Specimen

# Without a crystal, 1 / xi of n g falls as n to these powers, as it about does in metals.
ELASTIC_DECAY, ABSORPTIVE_DECAY = 1.4, 0.4
MAX_INDEX = 5
MAX_G_LENGTH = 15.0  # 1/nm; reflections beyond hardly show in the disc
MAX_CROSSING_BANDS = 12


def main_band(specimen: Specimen, microscope: Microscope) -> SystematicRow:
    """Return the row of the specimen's own reflection; g itself keeps the lengths of its beam."""
    beam, orders = specimen.beam, np.arange(1.0, N_BEAMS)
    material, hkl = _crystal_and_reflection(specimen) or (None, None)
    if material is None or hkl is None:
        warnings.warn(
            f"The crystal {specimen.crystal!r} is no preset, or its orientation is not known: the "
            "multiples of g get the strengths of a usual metal, and no other band crosses the "
            "disc. Give Specimen(crystal=..., orientation=FoilOrientation(...).matrix).",
            stacklevel=4,
        )
        elastic, absorptive = orders**-ELASTIC_DECAY, orders**-ABSORPTIVE_DECAY
    else:
        elastic, absorptive = row_potential(material, hkl, microscope.voltage)
    coupling = coupling_matrix(
        elastic / abs(elastic[0]) / beam.xi_g,
        absorptive / abs(absorptive[0]) / beam.xi_g_abs,
        1 / beam.xi_0_abs,
    )
    return SystematicRow(beam.g, beam.s, coupling, microscope.wavelength)


def crossing_bands(specimen: Specimen, microscope: Microscope) -> list[SystematicRow]:
    """Return the other rows with a Bragg line in the probe's cone, the strongest first."""
    known = _crystal_and_reflection(specimen)
    if known is None or specimen.orientation is None:
        return []
    material, own_hkl = known
    beam, wavelength = specimen.beam, microscope.wavelength
    cone = microscope.convergence_angle * 1e-3
    # The crystal is tilted out of its orientation by what gives g its excitation error.
    g_squared = beam.g @ beam.g
    tilt = (beam.s + beam.g[2] + wavelength * g_squared / 2) * beam.g[:2] / g_squared
    bands = []
    for direction in product(range(-MAX_INDEX, MAX_INDEX + 1), repeat=3):
        is_first_of_row = direction > (0, 0, 0) and math.gcd(*direction) == 1
        if not is_first_of_row or not np.cross(direction, own_hkl).any():
            continue
        h = specimen.orientation @ (np.array(direction) @ material.reciprocal)
        length = np.linalg.norm(h)
        to_planes = abs(tilt @ h[:2] - h[2]) / length
        if length > MAX_G_LENGTH or to_planes > cone + wavelength * MAX_G_LENGTH / 2:
            continue
        for order in range(1, int(MAX_G_LENGTH / length) + 1):
            hkl = order * np.array(direction)
            if is_allowed(material, tuple(hkl.tolist())):
                g = order * h
                s = tilt @ g[:2] - g[2] - wavelength * (g @ g) / 2
                elastic, absorptive = row_potential(material, hkl, microscope.voltage)
                coupling = coupling_matrix(elastic, absorptive, 1 / beam.xi_0_abs)
                bands.append(SystematicRow(g, float(s), coupling, wavelength))
                break
    bands = [band for band in bands if abs(band.centre) - band.width / 2 < cone]
    return sorted(bands, key=lambda band: -abs(band.coupling[1, 0]))[:MAX_CROSSING_BANDS]


def _crystal_and_reflection(specimen: Specimen) -> tuple[Crystal, np.ndarray] | None:
    """Return the preset crystal of a specimen and the indices of its g, if both are known."""
    material = PRESETS.get(specimen.crystal.casefold())
    if material is None or specimen.orientation is None:
        return None
    indices = material.direct @ (specimen.orientation.T @ specimen.beam.g)
    hkl = np.rint(indices).astype(int)
    if np.abs(indices - hkl).max() > 0.05 or not is_allowed(material, tuple(hkl.tolist())):
        return None
    return material, hkl


def row_potential(
    material: Crystal, hkl: np.ndarray, voltage: float, n_beams: int = N_BEAMS
) -> np.ndarray:
    """Return 1 / xi and 1 / xi' (2, n_beams - 1) of the multiples of hkl, with their phases."""
    potential = np.zeros((2, n_beams - 1), complex)
    for order in range(1, n_beams):
        indices = tuple((order * hkl).tolist())
        if is_allowed(material, indices):
            lengths = extinction_parameters(material, indices, voltage)
            phase = np.exp(1j * np.angle(structure_factor(material, indices)))
            potential[:, order - 1] = phase / lengths.xi_g, phase / lengths.xi_g_abs
    return potential
