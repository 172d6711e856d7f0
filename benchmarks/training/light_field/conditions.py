"""Random specimens and microscopes to train on: wider than what is likely, partly unphysical."""

from __future__ import annotations

from dataclasses import dataclass, replace

import numpy as np

from benchmarks.specimens.microstructure import with_features
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.simulation.imaging.microscope import Microscope
from hyperspy_stereo.simulation.specimens.deformed import (
    MAX_SPLIT_NM,
    deformed_foil,
    log_uniform,
    usual_orientation,
    with_random_preparation,
)
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil
from hyperspy_stereo.simulation.specimens.random import random_specimen

SCENE_SHAPE = (72, 96)  # px
CRYSTALS = {
    "Ni": 0.2,
    "austenitic steel": 0.14,
    "CrMnFeCoNi": 0.11,
    "Cu": 0.04,
    "Al": 0.12,
    "Fe": 0.13,
    "W": 0.02,
    "Ti": 0.06,
    "Zr": 0.03,
    "Mg": 0.02,
    "TiAl": 0.08,
    "GaN": 0.03,
    "Si": 0.02,
}
VOLTAGES = {80.0: 0.03, 120.0: 0.05, 200.0: 0.6, 300.0: 0.32}  # kV
CONTRASTS = {"many beams": 0.87, "two beams": 0.09, "drawn": 0.04}
# Of the disc's rim, px: the parallax across the foil, and the shifts by defocus and by the lens.
MIN_PARALLAX_PX, MAX_PARALLAX_PX = 0.8, 8.0
MAX_DEFOCUS_PX, MAX_SPHERICAL_PX = 9.0, 13.0
UNCORRECTED_FRACTION = 0.09  # of the microscopes
NETWORK_FRACTION = 0.82  # of the foils; the others have loops, pile-ups, faults and boundaries
EMPTY_FRACTION = 0.05
# Of the foils with a network, these have one of the `FEATURES`, and each of the others by chance.
FEATURED_FRACTION, FURTHER_FEATURE_PROBABILITY = 0.62, 0.09
FEATURES = {
    "loops": 0.22,
    "faults": 0.17,
    "edge": 0.13,
    "wall": 0.11,
    "grain": 0.11,
    "precipitates": 0.1,
    "cavities": 0.08,
    "bent": 0.08,
}
BENDING_MRAD = 5.0, 25.0  # where a foil bends more, the rows follow its band


@dataclass(frozen=True, eq=False)
class Conditions:
    """One foil under one microscope, with the Kikuchi line along x."""

    foil: PreparedFoil
    microscope: Microscope
    contrast: str  # a key of CONTRASTS
    defocus: float  # nm from the focus to the middle of the foil
    astigmatism: np.ndarray  # (2,): its components along the axes and the diagonals, nm
    spherical: float  # C3, nm


def random_conditions(rng: np.random.Generator) -> Conditions:
    """Draw a foil and a microscope."""
    contrast = _weighted_choice(rng, CONTRASTS)
    is_uncorrected = contrast == "many beams" and rng.random() < UNCORRECTED_FRACTION
    mrad = rng.uniform(35, 65) if rng.random() < 0.5 else log_uniform(rng, 19, 100)
    mrad = rng.uniform(18, 34) if is_uncorrected else mrad
    cone = 1e-3 * mrad
    thickness = float(np.clip(160 * rng.lognormal(0, 0.42), 50, 450))
    usual_step = 3.3 if contrast == "many beams" else 1.8
    step = np.clip(usual_step * rng.lognormal(0, 0.3), 1.4, 8.0)
    parallax = cone * thickness
    step = float(np.clip(step, parallax / MAX_PARALLAX_PX, max(parallax / MIN_PARALLAX_PX, 1.4)))
    voltage = _weighted_choice(rng, VOLTAGES)
    microscope = Microscope.noiseless(voltage=voltage, convergence_angle=mrad, pixel_size=step)

    defocus = (thickness / 2 + 200) * rng.choice([0.4, 1.0, 1.8], p=[0.15, 0.65, 0.2])
    defocus *= rng.uniform(0.2, 1) * rng.choice([-1, 1], p=[0.3, 0.7])
    if contrast == "two beams" and rng.random() < 0.4:
        defocus *= 0.1
    defocus = np.clip(defocus, -MAX_DEFOCUS_PX * step / cone, MAX_DEFOCUS_PX * step / cone)
    spherical = rng.normal(0, 7e3) * min(0.06 / cone, 1) ** 3
    if is_uncorrected:
        spherical = min(rng.uniform(0.4e6, 1.5e6), MAX_SPHERICAL_PX * step / cone**3)
    astigmatism = rng.normal(0, 16 if is_uncorrected else 5.5, 2)
    foil = _random_foil(rng, microscope, thickness, contrast != "drawn")
    return Conditions(foil, microscope, contrast, float(defocus), astigmatism, float(spherical))


def _weighted_choice(rng: np.random.Generator, probabilities: dict):
    return list(probabilities)[rng.choice(len(probabilities), p=list(probabilities.values()))]


def _random_foil(
    rng: np.random.Generator, microscope: Microscope, thickness: float, may_have_features: bool
) -> PreparedFoil:
    """Draw a foil with g along y, whose extinction and absorption are not quite the table's."""
    height, width = microscope.pixel_size * np.array(SCENE_SHAPE)
    cone = 1e-3 * microscope.convergence_angle
    off_zone = rng.uniform(3.5, 7) if rng.random() < 0.2 else rng.uniform(7, 18)
    orientation = usual_orientation(rng, _weighted_choice(rng, CRYSTALS), off_zone, azimuth=90.0)
    from_centre = rng.uniform(-0.6, 0.45) if rng.random() < 0.25 else rng.normal(0.03, 0.08)
    excitation_error = from_centre * cone * float(np.linalg.norm(orientation.g_vector()))
    is_empty = rng.random() < EMPTY_FRACTION
    features: set[str] = set()
    if rng.random() < (0.6 if is_empty else NETWORK_FRACTION):
        if may_have_features and rng.random() < FEATURED_FRACTION:
            features = {name for name in FEATURES if rng.random() < FURTHER_FEATURE_PROBABILITY}
            features.add(_weighted_choice(rng, FEATURES))
        # Length of line per pixel of the image: from a few lines to as many as can be told apart.
        coverage = 0.0 if is_empty else np.clip(0.1 * rng.lognormal(0, 0.45), 0.02, 0.26)
        coverage *= 0.75 if features & {"loops", "faults", "wall"} else 1
        density = coverage / microscope.pixel_size / thickness
        tilt = rng.uniform(0, 32) if rng.random() < 0.3 else rng.uniform(0, 6) * rng.integers(2)
        settings = thickness, microscope.voltage, excitation_error, density, tilt
        foil = deformed_foil(rng, orientation, (width, height), *settings)
    else:
        n_lines = 0 if is_empty else int(rng.integers(4, 18))
        foil = _arranged_foil(rng, orientation, (width, height), thickness, microscope, n_lines)

    absorption = log_uniform(rng, 0.7, 1.5)
    beam = foil.specimen.beam
    beam = replace(
        beam,
        s=excitation_error,
        xi_g=beam.xi_g * log_uniform(rng, 0.87, 1.15),
        xi_g_abs=beam.xi_g_abs * absorption,
        xi_0_abs=beam.xi_0_abs * absorption,
    )
    bend = foil.specimen.bend * log_uniform(rng, 0.5, 2.2)
    foil = replace(foil, specimen=replace(foil.specimen, beam=beam, bend=bend))
    foil = with_random_preparation(rng, foil)
    return with_features(rng, foil, orientation, features, BENDING_MRAD)


def _arranged_foil(
    rng: np.random.Generator,
    orientation: FoilOrientation,
    size: tuple[float, float],
    thickness: float,
    microscope: Microscope,
    n_lines: int,
) -> PreparedFoil:
    """Draw a level foil with the arrangements of `random_specimen`."""
    kinds = ("line", "threading", "pile-up", "loop") if rng.random() < 0.4 else None
    while True:
        try:
            specimen = random_specimen(
                int(rng.integers(2**40, 2**41)),  # far from the seeds of tests and benchmarks
                size=size,
                thickness=thickness,
                n_lines=n_lines,
                kinds=kinds,
                voltage=microscope.voltage,
                orientation=orientation,
                n_boundaries=0 if n_lines and rng.random() < 0.5 else None,
            )
        except ValueError:  # no line is visible with this reflection
            orientation = usual_orientation(rng, orientation.crystal, 10.0, azimuth=90.0)
            continue
        widths = [np.linalg.norm(fault.edge_a[0] - fault.edge_b[0]) for fault in specimen.faults]
        if not any(0 < width < MAX_SPLIT_NM for width in widths):  # or one line has two labels
            return PreparedFoil(specimen)
