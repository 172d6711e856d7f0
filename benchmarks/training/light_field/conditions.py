"""Random specimens and microscopes to train on: wider than what is likely, partly unphysical."""

from __future__ import annotations

from dataclasses import dataclass, replace

import numpy as np

from benchmarks.specimens.microstructure import with_features
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.simulation.contrast.strain_volume import Rays
from hyperspy_stereo.simulation.imaging.microscope import Microscope
from hyperspy_stereo.simulation.reflections import Reflections, excited_reflections
from hyperspy_stereo.simulation.specimens.deformed import (
    MAX_SPLIT_NM,
    deformed_foil,
    log_uniform,
    usual_orientation,
    with_random_preparation,
)
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil
from hyperspy_stereo.simulation.specimens.random import random_specimen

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
PROBES = {"wide": 0.58, "narrow": 0.10, "uncorrected": 0.16, "small": 0.16}
CONTRASTS = {"many beams": 0.87, "two beams": 0.08, "drawn": 0.05}  # under wide probes
# Of the disc's rim, px: the parallax across the foil, and the shifts by defocus and by the lens.
MAX_PARALLAX_PX, MAX_DEFOCUS_PX, MAX_SPHERICAL_PX = 8.0, 9.0, 13.0
SMALL_PROBE_MRAD = 22.0  # a smaller probe is defocused further
ROUGHLY_TILTED_MRAD = 25.0  # under a smaller probe, missing the Bragg angle by some mrad matters
POISSON_SIGMA = 0.05  # the ratio scatters, as a stand-in for elastic anisotropy
DENSER_FRACTION, DENSER_FACTORS = 0.3, (1.2, 1.9)
AZIMUTH_ERRORS_DEG = {1.5: 0.7, 4.0: 0.3}  # standard deviations of the measured scan rotation
N_SLICES, SLICE_LIMITS_NM = 38, (2.8, 4.5)  # of a foil
FURTHER_FEATURE_PROBABILITY = 0.09  # of each of the others, in a foil with one of the `FEATURES`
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

    @property
    def cone(self) -> float:
        """Semi-angle of the probe, rad."""
        return 1e-3 * self.microscope.convergence_angle

    @property
    def step(self) -> float:
        """Step of the scan, nm."""
        return self.microscope.pixel_size

    @property
    def slice_height(self) -> float:
        """Height of the slices in which the foil is simulated, nm."""
        return float(np.clip(self.foil.specimen.thickness / N_SLICES, *SLICE_LIMITS_NM))

    @property
    def diffracting_foil(self) -> PreparedFoil:
        """The foil to simulate: without its lines, if those are drawn."""
        if self.contrast != "drawn":
            return self.foil
        specimen = replace(self.foil.specimen, dislocations=(), kinds=(), faults=())
        return replace(self.foil, specimen=specimen)

    @property
    def apparent_shift(self) -> float:
        """Change of all depths by the astigmatism, px of parallax.

        To the views of a row it is a change of focus: as an error it would teach vague depths.
        """
        return 0.0 if self.contrast == "drawn" else self.astigmatism[0] * self.cone / self.step

    def reflections(self) -> list[Reflections]:
        """Return the reflections of each grain."""
        of_grains = [excited_reflections(grain, self.microscope) for grain in self.foil.grains]
        if self.contrast == "many beams":
            return of_grains
        return [reflections.two_beams() for reflections in of_grains]

    def rays(self, incidence: np.ndarray) -> Rays:
        """Return the rays of incidences (n, 2) in rad."""
        axial, diagonal = self.astigmatism
        to_entrance = self.defocus - self.foil.specimen.thickness / 2
        to_entrance += self.spherical * (incidence**2).sum(axis=1, keepdims=True)
        astigmatism = incidence @ [[axial, diagonal], [diagonal, -axial]]
        return Rays(incidence, to_entrance * incidence + astigmatism)


@dataclass(frozen=True)
class FoilMix:
    """How large the foils of a training are, and how often each kind is drawn."""

    shape: tuple[int, int]  # px
    network_fraction: float = 0.86  # the others have loops, pile-ups, faults and boundaries
    empty_fraction: float = 0.04
    featured_fraction: float = 0.52  # of the foils with a network, those with `FEATURES`
    has_denser_foils: bool = True
    has_azimuth_errors: bool = True  # whether g is not quite along y


def random_conditions(rng: np.random.Generator, shape: tuple[int, int]) -> Conditions:
    """Draw a foil and a microscope for a whole light field of `shape` px."""
    probe = weighted_choice(rng, PROBES)
    contrast = weighted_choice(rng, CONTRASTS) if probe == "wide" else "many beams"
    mrad = {
        "wide": rng.uniform(35, 65) if rng.random() < 0.6 else log_uniform(rng, 26, 100),
        "narrow": rng.uniform(17, 30),
        "uncorrected": rng.uniform(17, 35),
        "small": rng.uniform(7.5, 17),
    }[probe]
    cone = 1e-3 * mrad
    thickness = float(np.clip(155 * rng.lognormal(0, 0.42), 50, 450))
    median_step = 3.4 if contrast == "many beams" else 1.8
    step = np.clip(median_step * rng.lognormal(0, 0.3), 1.4, 8.0)
    step = float(max(step, cone * thickness / MAX_PARALLAX_PX))
    voltage = weighted_choice(rng, VOLTAGES)
    microscope = Microscope.noiseless(voltage=voltage, convergence_angle=mrad, pixel_size=step)

    defocus = (thickness / 2 + 200) * rng.choice([0.25, 1.0, 1.8], p=[0.17, 0.63, 0.2])
    defocus *= rng.uniform(0.2, 1.1) * rng.choice([-1, 1], p=[0.3, 0.7])
    defocus *= max(SMALL_PROBE_MRAD / mrad, 1)
    if contrast == "two beams" and rng.random() < 0.4:
        defocus *= 0.1
    defocus = np.clip(defocus, -MAX_DEFOCUS_PX * step / cone, MAX_DEFOCUS_PX * step / cone)
    is_uncorrected = probe == "uncorrected" or (probe == "small" and rng.random() < 0.75)
    spherical = rng.normal(0, 7e3) * min(0.06 / cone, 1) ** 3
    if is_uncorrected:
        spherical = min(rng.uniform(0.4e6, 1.6e6), MAX_SPHERICAL_PX * step / cone**3)
    astigmatism = rng.normal(0, 16 if is_uncorrected else 5.5, 2)

    foil = random_foil(rng, FoilMix(shape), microscope, thickness, contrast != "drawn")
    beam = foil.specimen.beam
    if mrad < ROUGHLY_TILTED_MRAD and rng.random() < 0.5:
        from_centre = np.clip(rng.normal(-1.0, 3.5) / mrad, -0.7, 0.5)
        beam = replace(beam, s=from_centre * cone * float(np.linalg.norm(beam.g)))
    poisson_ratio = np.clip(foil.specimen.poisson_ratio + rng.normal(0, POISSON_SIGMA), 0.12, 0.45)
    specimen = replace(foil.specimen, beam=beam, poisson_ratio=float(poisson_ratio))
    foil = replace(foil, specimen=specimen, dirt=foil.dirt * rng.uniform(0.9, 1.5))
    return Conditions(foil, microscope, contrast, float(defocus), astigmatism, float(spherical))


def weighted_choice[Key](rng: np.random.Generator, probabilities: dict[Key, float]) -> Key:
    """Draw one of the keys."""
    return list(probabilities)[rng.choice(len(probabilities), p=list(probabilities.values()))]


def random_foil(
    rng: np.random.Generator,
    mix: FoilMix,
    microscope: Microscope,
    thickness: float,
    may_have_features: bool,
) -> PreparedFoil:
    """Draw a foil with g along y, whose extinction and absorption are not quite the table's."""
    height, width = microscope.pixel_size * np.array(mix.shape)
    cone = 1e-3 * microscope.convergence_angle
    off_zone = rng.uniform(3.5, 7) if rng.random() < 0.2 else rng.uniform(7, 18)
    orientation = _random_orientation(rng, mix, weighted_choice(rng, CRYSTALS), off_zone)
    from_centre = rng.uniform(-0.6, 0.45) if rng.random() < 0.25 else rng.normal(0.03, 0.08)
    excitation_error = from_centre * cone * float(np.linalg.norm(orientation.g_vector()))
    is_empty = rng.random() < mix.empty_fraction
    features: set[str] = set()
    if rng.random() < (0.6 if is_empty else mix.network_fraction):
        if may_have_features and rng.random() < mix.featured_fraction:
            features = {name for name in FEATURES if rng.random() < FURTHER_FEATURE_PROBABILITY}
            features.add(weighted_choice(rng, FEATURES))
        # Length of line per pixel of the image: from a few lines to as many as can be told apart.
        coverage = 0.0 if is_empty else np.clip(0.1 * rng.lognormal(0, 0.45), 0.02, 0.26)
        coverage *= 0.75 if features & {"loops", "faults", "wall"} else 1
        density = coverage / microscope.pixel_size / thickness
        tilt = rng.uniform(0, 32) if rng.random() < 0.3 else rng.uniform(0, 6) * rng.integers(2)
        if mix.has_denser_foils and rng.random() < DENSER_FRACTION:
            density *= rng.uniform(*DENSER_FACTORS)
        settings = thickness, microscope.voltage, excitation_error, density, tilt
        foil = deformed_foil(rng, orientation, (width, height), *settings)
    else:
        n_lines = 0 if is_empty else int(rng.integers(4, 18))
        foil = _arranged_foil(
            rng, mix, orientation, (width, height), thickness, microscope, n_lines
        )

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


def _random_orientation(
    rng: np.random.Generator, mix: FoilMix, crystal: str | Crystal, off_zone: float
) -> FoilOrientation:
    """Draw an orientation `off_zone` degrees from a zone axis, with g about along y."""
    azimuth = 90.0
    if mix.has_azimuth_errors:
        azimuth += rng.normal(0, weighted_choice(rng, AZIMUTH_ERRORS_DEG))
    return usual_orientation(rng, crystal, off_zone, azimuth)


def _arranged_foil(
    rng: np.random.Generator,
    mix: FoilMix,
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
            orientation = _random_orientation(rng, mix, orientation.crystal, 10.0)
            continue
        widths = [np.linalg.norm(fault.edge_a[0] - fault.edge_b[0]) for fault in specimen.faults]
        if not any(0 < width < MAX_SPLIT_NM for width in widths):  # or one line has two labels
            return PreparedFoil(specimen)
