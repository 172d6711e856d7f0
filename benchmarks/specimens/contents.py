"""What a specimen contains besides its lines, and its image under one setting.

A second grain has Burgers vectors of another orientation. It is imaged with the reflection of the
first grain, at an excitation error that is drawn for each image.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, replace

import numpy as np
from scipy.spatial.transform import Rotation

from benchmarks.fields.ground import VOLTAGE_KV, Mounting, Plan, draw_empty_foil, trim_lines
from benchmarks.fields.slip_field import PATCH_NM, fill_with_slip
from benchmarks.specimens import microstructure
from benchmarks.specimens.ion_milling import Curtains, with_ion_damage
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.image.inputs.modes import is_scanned
from hyperspy_stereo.simulation import Dislocation, Microscope
from hyperspy_stereo.simulation.contrast.tile_strain import StrainSources
from hyperspy_stereo.simulation.imaging.micrograph import simulate_micrograph
from hyperspy_stereo.simulation.specimen import Boundary
from hyperspy_stereo.simulation.specimens.arrangements import tangle, threading_lines
from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.simulation.specimens.double_tilt import Setting
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil
from hyperspy_stereo.simulation.specimens.remounting import RemountedFoil

# The mean diameter of a population lies in the first range, and all diameters in the second; nm.
LOOP_DIAMETERS = (14.0, 42.0), (7.0, 110.0)
PRECIPITATE_DIAMETERS = (7.0, 24.0), (4.0, 40.0)
PARTICLE_DIAMETERS = (12.0, 60.0), (6.0, 110.0)
N_POPULATIONS = 2  # of loops, or of precipitates
KEPT_PARTICLES = 0.15, 0.5  # fraction of a population; the others would cover the lines
PARTICLE_ABSORPTION = -0.004, 0.03  # per nm, beyond that of a cavity
CURTAIN_ABSORPTION = 0.004, 0.015  # per nm of a ridge, by its amorphous skin
FAULT_WIDTHS_NM = 30.0, 260.0
NM2_PER_FAULT = 330.0**2, 600.0**2
RIBBON_WIDTHS_NM = 3.0, 9.0
NM2_PER_TANGLE = 400.0**2
NM2_PER_THREAD = 130.0**2, 260.0**2
BEND_FACTORS = 2.5, 5.0
WEDGE_ANGLES_DEG = 18.0, 55.0
FILM_WEDGE_ANGLES_DEG = 7.0, 30.0
FILM_FRACTION = 0.8  # of the field, from the substrate to the surface
SECOND_GRAIN_S = 0.16  # 1/nm, the largest excitation error
SPARSE_FRACTIONS = 0.2, 0.7  # of the usual density of lines, beside loops


@dataclass(frozen=True, eq=False)
class Contents:
    """A `foil` whose lines end at its faces, with all that its images need."""

    foil: PreparedFoil
    sources: StrainSources
    curtains: Curtains | None
    curtain_absorption: float
    particle_absorption: float
    second_grain: Contents | None = None

    @classmethod
    def draw(
        cls, rng: np.random.Generator, plan: Plan, level: FoilOrientation, features: Collection[str]
    ) -> Contents:
        """Draw a specimen with some features, which the code below names."""
        empty, density = draw_empty_foil(rng, plan, level)
        if "loops" in features:
            density *= rng.uniform(*SPARSE_FRACTIONS)
        if "film" in features:
            foil = _grow_film(rng, plan, empty, level)
        else:
            foil = fill_with_slip(rng, empty, level, density)
        foil = _add_defects(rng, foil, level, features)
        if "edge" in features:
            foil = microstructure.with_rim(foil, _draw_rim(rng, plan, foil, WEDGE_ANGLES_DEG))

        second_grain = None
        if "grain" in features:
            boundary = _draw_boundary(rng, plan, foil)
            foil = replace(foil, boundary=boundary)
            beyond = Boundary(boundary.point, -boundary.normal)
            other = _rotate_vectors(rng, fill_with_slip(rng, empty, level, density))
            other = replace(other, boundary=beyond, rim=foil.rim)
            second_grain = cls(trim_lines(other), StrainSources.of_foil(other), None, 0, 0)
        return cls(
            foil=trim_lines(foil),
            sources=StrainSources.of_foil(foil),
            curtains=Curtains.draw(rng) if "curtains" in features else None,
            curtain_absorption=log_uniform(rng, *CURTAIN_ABSORPTION),
            particle_absorption=rng.uniform(*PARTICLE_ABSORPTION),
            second_grain=second_grain,
        )

    def simulate(
        self, rng: np.random.Generator, plan: Plan, mounting: Mounting, setting: Setting
    ) -> tuple[np.ndarray, RemountedFoil]:
        """Return the bare image under a setting, and the foil as it then lies."""
        shape = plan.side, plan.side
        tilted = mounting.tilt(rng, plan, self.foil, setting)
        microscope = mounting.focus(rng, self.foil)
        relief = self.curtains and self.curtains.map_relief(tilted, shape, plan.pixel_size)
        image = simulate_micrograph(tilted, self.sources, microscope, plan.mode, shape, 1, relief)

        absorbed = self.particle_absorption * _measure_chords(tilted, plan)
        if relief is not None:
            absorbed += self.curtain_absorption * (relief[1] - relief[0])
        transmission = np.exp(-absorbed)
        if self.second_grain is not None:
            transmission *= self.second_grain._transmit(rng, plan, tilted, setting, microscope)
        if plan.mode == "ADF-STEM":
            return 1 - (1 - image) * transmission**0.3, tilted
        return image * transmission, tilted

    def _transmit(
        self,
        rng: np.random.Generator,
        plan: Plan,
        first_grain: RemountedFoil,
        setting: Setting,
        microscope: Microscope,
    ) -> np.ndarray:
        """Return the bright field of this grain, where the first one is."""
        beam = setting.orientation.two_beam(rng.uniform(-1, 1) * SECOND_GRAIN_S, VOLTAGE_KV)
        tilted = replace(
            first_grain,
            specimen=replace(first_grain.specimen, beam=beam),
            boundary=Boundary(first_grain.boundary.point, -first_grain.boundary.normal),
            inclusions=(),
        )
        mode = "BF-STEM" if is_scanned(plan.mode) else "BF-TEM"
        return simulate_micrograph(tilted, self.sources, microscope, mode, (plan.side, plan.side))


def bend_further(rng: np.random.Generator, mounting: Mounting) -> Mounting:
    """Return a mounting whose foil is so bent that contours cross the field."""
    return mounting._replace(bend=rng.uniform(*BEND_FACTORS) * mounting.bend)


def _add_defects(
    rng: np.random.Generator, foil: PreparedFoil, level: FoilOrientation, features: Collection[str]
) -> PreparedFoil:
    area = np.prod(foil.specimen.size)
    if "tangles" in features:
        for _ in range(round(area / NM2_PER_TANGLE)):
            foil = _add_tangle(rng, foil, level)
    if "faults" in features:
        n_faults = area / log_uniform(rng, *NM2_PER_FAULT)
        while len(foil.specimen.faults) < n_faults:
            foil = microstructure.with_faults(rng, foil, level, FAULT_WIDTHS_NM)
    if "ribbons" in features:
        foil = replace(foil, split_width=rng.uniform(*RIBBON_WIDTHS_NM))
    for _ in range(N_POPULATIONS * ("loops" in features)):
        foil = microstructure.with_loops(rng, foil, level, LOOP_DIAMETERS)
    if "particles" in features:
        spheres = microstructure.with_cavities(rng, foil, PARTICLE_DIAMETERS).inclusions
        n_kept = int(rng.uniform(*KEPT_PARTICLES) * len(spheres))
        foil = replace(foil, inclusions=spheres[:n_kept])
    for _ in range(N_POPULATIONS * ("precipitates" in features)):
        foil = microstructure.with_precipitates(rng, foil, PRECIPITATE_DIAMETERS)
    return with_ion_damage(rng, foil) if "damage" in features else foil


def _with_lines(foil: PreparedFoil, lines: list[Dislocation], kind: str) -> PreparedFoil:
    specimen = foil.specimen
    kinds = (*specimen.kinds, *[kind] * len(lines))
    lines = (*specimen.dislocations, *lines)
    return replace(foil, specimen=replace(specimen, dislocations=lines, kinds=kinds))


def _add_tangle(
    rng: np.random.Generator, foil: PreparedFoil, level: FoilOrientation
) -> PreparedFoil:
    corner = rng.uniform(0, foil.specimen.size) - PATCH_NM / 2
    top, bottom = foil.faces_at(*corner + PATCH_NM / 2)
    drawn = tangle(level, (PATCH_NM, PATCH_NM), float(bottom - top), rng, 0.0).dislocations
    lines = [Dislocation(line.points + np.append(corner, top), line.burgers) for line in drawn]
    return _with_lines(foil, lines, "tangle")


def _grow_film(
    rng: np.random.Generator, plan: Plan, foil: PreparedFoil, level: FoilOrientation
) -> PreparedFoil:
    """Return the cross-section of a film: threading lines from the substrate to a thin surface."""
    specimen = foil.specimen
    n_lines = round(np.prod(specimen.size) / log_uniform(rng, *NM2_PER_THREAD))
    threads = threading_lines(level, n_lines, specimen.size, specimen.thickness, rng, 0.0)
    foil = _with_lines(foil, list(threads.dislocations), "threading")
    c_axis = level.direction((0, 0, 1))
    inwards = c_axis[:2] / np.linalg.norm(c_axis[:2])
    middle = np.divide(specimen.size, 2)
    half_film = inwards * FILM_FRACTION * plan.side * plan.pixel_size / 2
    rim = _draw_rim(rng, plan, foil, FILM_WEDGE_ANGLES_DEG)
    rim = replace(rim, point=middle - half_film, inwards=inwards)
    interface = Boundary([*middle + half_film, specimen.thickness / 2], c_axis)
    return replace(microstructure.with_rim(foil, rim), boundary=interface)


def _draw_rim(
    rng: np.random.Generator, plan: Plan, foil: PreparedFoil, angles: tuple[float, float]
) -> microstructure.Rim:
    field = np.full(2, plan.side * plan.pixel_size)
    rim = microstructure.random_rim(rng, tuple(field))
    return replace(
        rim,
        point=rim.point + (foil.specimen.size - field) / 2 - 0.2 * field * rim.inwards,
        gradient=np.tan(np.radians(log_uniform(rng, *angles))),
    )


def _draw_boundary(rng: np.random.Generator, plan: Plan, foil: PreparedFoil) -> Boundary:
    """Draw an inclined boundary that leaves the middle of the field in the first grain."""
    azimuth = rng.uniform(0, 2 * np.pi)
    outwards = np.array([np.cos(azimuth), np.sin(azimuth)])
    distance = rng.uniform(0.12, 0.3) * plan.side * plan.pixel_size
    position = np.divide(foil.specimen.size, 2) + distance * outwards
    point = [*position, np.mean(foil.faces_at(*position))]
    return Boundary(point, [*outwards, rng.uniform(-0.9, 0.9)])


def _rotate_vectors(rng: np.random.Generator, foil: PreparedFoil) -> PreparedFoil:
    rotation = Rotation.random(rng=rng).as_matrix()
    lines = [
        Dislocation(line.points, rotation @ line.burgers, line.extend)
        for line in foil.specimen.dislocations
    ]
    return replace(foil, specimen=replace(foil.specimen, dislocations=tuple(lines)))


def _measure_chords(foil: RemountedFoil, plan: Plan) -> np.ndarray:
    """Return the path (H, W) of the beam through incoherent particles, nm."""
    y, x = plan.pixel_size * np.indices((plan.side, plan.side), np.float32)
    chords = np.zeros(x.shape)
    for sphere in foil.inclusions:
        if sphere.emptiness == 1:
            squared = sphere.radius**2 - (x - sphere.centre[0]) ** 2 - (y - sphere.centre[1]) ** 2
            chords += 2 * np.sqrt(squared.clip(0))
    return chords
