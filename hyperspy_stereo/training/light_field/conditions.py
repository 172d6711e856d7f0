"""Random specimens and microscopes to train on: wider than what is likely, partly unphysical."""

from __future__ import annotations

from dataclasses import dataclass, replace

import numpy as np

from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.simulation.bands import crossing_bands, main_band
from hyperspy_stereo.simulation.contrast.systematic_row import SystematicRow, coupling_matrix
from hyperspy_stereo.simulation.imaging.microscope import Microscope
from hyperspy_stereo.simulation.specimen import Specimen
from hyperspy_stereo.simulation.specimens.foil import random_orientation
from hyperspy_stereo.simulation.specimens.random import random_specimen
from hyperspy_stereo.training.recipe.noise import log_uniform

SCENE_SHAPE = (72, 96)  # px
CRYSTALS = {"TiAl": 0.2, "CrMnFeCoNi": 0.27, "Ni": 0.24, "Al": 0.17, "GaN": 0.07, "Si": 0.05}
VOLTAGES = {80.0: 0.06, 120.0: 0.08, 200.0: 0.48, 300.0: 0.38}  # kV
CONTRASTS = {"many beams": 0.76, "two beams": 0.18, "drawn": 0.06}
# Parallax of the disc's rim across the foil, px.
MIN_PARALLAX_PX, MAX_PARALLAX_PX = 1.2, 10.0
# Partials that are closer count as one line, which lies between them.
MAX_SPLIT_NM = 11.0


@dataclass(frozen=True, eq=False)
class Conditions:
    """One specimen under one microscope, with the Kikuchi line along x."""

    specimen: Specimen
    microscope: Microscope
    contrast: str  # a key of CONTRASTS
    bands: list[SystematicRow]  # the main one first
    split_width: float  # nm between the partials of each line; 0 for compact cores
    is_relaxed: bool
    is_damaged: bool


def random_conditions(rng: np.random.Generator) -> Conditions:
    """Draw a specimen, a microscope and the reflections that are excited."""
    contrast = _weighted_choice(rng, CONTRASTS)
    cone = rng.uniform(50, 70) if rng.random() < 0.5 else log_uniform(rng, 20, 100)
    thickness = float(np.clip(185 * rng.lognormal(0, 0.38), 50, 500))
    usual_step = 3.2 if contrast == "many beams" else 1.7
    step = np.clip(usual_step * rng.lognormal(0, 0.4), 1.4, 8.0)
    parallax = 1e-3 * cone * thickness
    step = float(np.clip(step, parallax / MAX_PARALLAX_PX, max(parallax / MIN_PARALLAX_PX, 1.4)))
    voltage = _weighted_choice(rng, VOLTAGES)
    microscope = Microscope.noiseless(voltage=voltage, convergence_angle=cone, pixel_size=step)

    specimen = _random_foil(rng, microscope, thickness)
    main = main_band(specimen, microscope)
    if rng.random() < 0.35:  # the band lies off the centre of the disc
        main = replace(main, s=main.s + main.g_length * rng.normal(0, 0.15e-3 * cone))
    main = _varied(rng, replace(main, two_beam=contrast == "two beams"))
    bands = [main]
    if contrast == "many beams" and rng.random() < 0.45:
        bands += _second_band(rng, specimen, microscope, main)
    can_split = crystal(specimen.crystal).face_centred and not specimen.faults
    split_width = log_uniform(rng, 2.5, MAX_SPLIT_NM) * (can_split and rng.random() < 0.3)
    is_relaxed, is_damaged = (bool(value) for value in rng.random(2) < (0.45, 0.22))
    return Conditions(specimen, microscope, contrast, bands, split_width, is_relaxed, is_damaged)


def _weighted_choice(rng: np.random.Generator, probabilities: dict):
    return list(probabilities)[rng.choice(len(probabilities), p=list(probabilities.values()))]


def _random_foil(rng: np.random.Generator, microscope: Microscope, thickness: float) -> Specimen:
    """Draw a specimen with g along y; one in twelve has no lines."""
    height, width = microscope.pixel_size * np.array(SCENE_SHAPE)
    n_lines = 0 if rng.random() < 0.08 else int(rng.integers(4, 18))
    kinds = ("line", "threading", "pile-up", "loop") if rng.random() < 0.4 else None
    while True:
        foil = random_orientation(crystal(_weighted_choice(rng, CRYSTALS)), rng)
        try:
            specimen = random_specimen(
                int(rng.integers(2**40, 2**41)),  # far from the seeds of tests and benchmarks
                size=(width, height),
                thickness=thickness,
                n_lines=n_lines,
                kinds=kinds,
                voltage=microscope.voltage,
                orientation=replace(foil, azimuth=90.0),
                n_boundaries=0 if n_lines and rng.random() < 0.65 else None,
            )
        except ValueError:  # no line is visible with this reflection
            continue
        widths = [np.linalg.norm(fault.edge_a[0] - fault.edge_b[0]) for fault in specimen.faults]
        if any(0 < width < MAX_SPLIT_NM for width in widths):  # would be labelled as two lines
            continue
        return replace(specimen, bend=specimen.bend * log_uniform(rng, 0.7, 2.5))


def _varied(rng: np.random.Generator, row: SystematicRow) -> SystematicRow:
    """Change extinction and absorption, which no table gives exactly."""
    absorptive = (row.coupling - row.coupling.conj().T) / 2
    elastic = row.coupling - absorptive
    coupling = elastic * log_uniform(rng, 0.8, 1.25) + absorptive * log_uniform(rng, 0.6, 1.7)
    return replace(row, coupling=coupling)


def _second_band(
    rng: np.random.Generator, specimen: Specimen, microscope: Microscope, main: SystematicRow
) -> list[SystematicRow]:
    """Return the superlattice row within the main band, or one of the strongest that cross it."""
    if rng.random() < 0.25:
        strength = abs(main.coupling[1, 0]) * rng.uniform(0.2, 0.4)
        coupling = coupling_matrix(np.array([strength]), np.zeros(1), main.coupling[0, 0].imag)
        s = main.g_length / 2 * (main.centre - main.width / 4)
        return [SystematicRow(main.g / 2, s, coupling, main.wavelength)]
    others = crossing_bands(specimen, microscope)[:2]
    return [others[rng.integers(len(others))]] if others else []
