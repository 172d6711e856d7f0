"""Whole fields of 0.8 to 1.2 µm, each in eight micrographs of one imaging mode.

Images 0 to 2 are three reflections, 3 to 5 their second tilts, and 6 and 7 a fourth reflection.
The foils are bent wedges with curved faces; half are relaxed, and a third have a small-angle
boundary. Elasticity is isotropic. Files and truths are those of `image_ground`; each truth also has
`a_to_pixels`, from (x, y, z, 1) in nm of the first image to its own column and row.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import numpy as np
from scipy import ndimage

from benchmarks.fields.slip_field import fill_with_slip
from benchmarks.scans.image_ground import (
    AXIS_ERROR_DEG,
    _describe,
    _take_notes,
    load_area,
    save_area,
)
from benchmarks.scans.series_ground import ONE_ZONE, ROUTES, TWO_ZONES
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.image.inputs.modes import has_dark_lines, is_scanned
from hyperspy_stereo.simulation import Dislocation, Microscope
from hyperspy_stereo.simulation.contrast.strain_volume import smooth_noise
from hyperspy_stereo.simulation.contrast.tile_strain import StrainSources
from hyperspy_stereo.simulation.imaging.bright_field import FaceTexture
from hyperspy_stereo.simulation.imaging.micrograph import simulate_micrograph
from hyperspy_stereo.simulation.specimen import Boundary
from hyperspy_stereo.simulation.specimens.deformed import deformed_foil, log_uniform
from hyperspy_stereo.simulation.specimens.double_tilt import Condition, Setting, mount_crystal
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil
from hyperspy_stereo.simulation.specimens.remounting import RemountedFoil, remount_foil

FOLDER = Path("benchmark_data")
FIRST_SEEDS = {"development": 115_100, "frozen": 115_200}
TIMED_SEED = 115_300
N_FIELDS = 16
VOLTAGE_KV = 200.0
FOIL_PER_FIELD = 1.6  # width of the foil with lines, so that moved and tilted images show some
MAX_MARGINS_NM = 1000.0  # by which the foil is wider than its field
SKETCH_SIGMA_NM = 3.5
SKETCH_BINNING = 8  # of the grid on which the truth is described
SKETCH_DARKNESS = 0.5
LINE_PER_AREA = 0.008, 0.015  # 1/nm: the density times the thickness
MAX_SHIFT_FRACTION = 0.15  # of the field, between two images
MAX_MAGNIFICATION_ERROR = 0.01
MAX_ROTATION_DEG = 0.7
MAX_SHEAR = 0.004
MAX_INCLINATION_DEG = 4.0
MAX_SAG_NM = 20.0
BEND_MRAD = 1.0, 3.5  # tilt of the lattice from the middle of a field to its sides
BOUNDARY_MRAD = 2.0  # standard deviation of each component of the misorientation
STRONG_BEAM_W = 0.4, 1.2  # excitation error times extinction distance
DARK_FIELD_W = 1.2, 2.5  # nearer to the Bragg condition, lines are dark
WEAK_BEAM_S = 0.07, 0.13  # 1/nm
# As fractions of the contrast of a usual line:
NOISE = 0.06, 0.16
TEXTURE = 0.05, 0.25
SHADING = 0.2
MAX_TEXTURE = 0.04  # of the intensity
LINE_PIXEL_FRACTION = 0.02  # of the pixels, which have more contrast than a usual line
BACKGROUND_PX = 8.0

# Pixel size in nm, and the side of the images in px.
FORMATS = {
    "BF-STEM": (3.6, 320),
    "BF-TEM": (2.9, 384),
    "WB-TEM": (2.0, 416),
    "ADF-STEM": (3.3, 320),
    "DF-TEM": (2.7, 352),
}
THREE_ZONES = [*TWO_ZONES, ((1, 1, 1), (2, 0, -2))]
# Crystal, zone axes with reflections, and the range of the thickness in nm.
METALS = [
    ("Ni", THREE_ZONES, (140, 220)),
    ("austenitic steel", [*ONE_ZONE, ((1, 1, 2), (2, -2, 0))], (140, 220)),
    ("Fe", [*ROUTES["bcc"][1], ((0, 1, 1), (2, 0, 0))], (120, 190)),
    ("Al", THREE_ZONES, (200, 280)),
    ("Cu", [*ONE_ZONE, ((0, 1, 1), (0, 2, -2))], (120, 200)),
    ("Ti", [*ROUTES["hcp"][1], ((1, 1, -2, 3), (1, 1, -2, -2))], (140, 220)),
    ("Fe", [*ROUTES["bcc_001"][1], ((1, 1, 3), (2, 1, -1))], (120, 200)),
]


class Plan(NamedTuple):
    """What sets a field apart."""

    mode: str
    pixel_size: float
    side: int
    material: str
    route: list[tuple]
    thickness: tuple[float, float]
    is_relaxed: bool = False
    has_boundary: bool = False
    is_sketched: bool = False
    tilts: tuple[float, ...] = ()  # if any, the images are of one reflection, at these degrees

    @classmethod
    def of_field(cls, number: int) -> Plan:
        mode = list(FORMATS)[number % len(FORMATS)]
        metal = METALS[number % len(METALS)]
        return cls(mode, *FORMATS[mode], *metal, number % 2 == 1, number % 3 == 1 and number > 1)


def field_paths(half: str, n_fields: int | None = None, folder: Path = FOLDER) -> list[Path]:
    """Return the file of the truth of each field of a half; missing ones are simulated."""
    if half not in FIRST_SEEDS:
        raise ValueError(f"{half!r} is no half of the fields: choose from {list(FIRST_SEEDS)}.")
    paths = []
    for number in range(n_fields or N_FIELDS):
        plan = Plan.of_field(number)
        name = f"{number:02d}_{plan.mode}_{plan.material.split()[-1]}"
        paths.append(folder / f"{half}-fields" / f"{name}.json")
        if not paths[-1].exists():
            save_area(paths[-1], *simulate_field(FIRST_SEEDS[half] + number, plan))
    return paths


def timed_field_path(side_um: int, folder: Path = FOLDER) -> Path:
    """Return the file of a field of 512 px per µm; all sizes have the same density.

    Its lines are sketched without diffraction, so that it serves only to measure time and memory.
    """
    path = folder / "timed-fields" / f"{side_um}_um.json"
    if not path.exists():
        plan = Plan("BF-TEM", 1000 / 512, round(512 * side_um), *METALS[0], is_sketched=True)
        save_area(path, *simulate_field(TIMED_SEED, plan))
    return path


def load_field(path: Path, chosen: Iterable[int] = range(8)) -> tuple[list, dict, list]:
    """Return some images as signals, the other arguments of the series, and all eight truths."""
    return load_area(path, tuple(chosen))


class Mounting(NamedTuple):
    """A crystal in its holder: `level` in the cradle, and with `settings` for its `conditions`."""

    microscope: Microscope
    holder_axis: float
    conditions: list[Condition]
    level: FoilOrientation
    settings: list[Setting]
    bend: np.ndarray

    @classmethod
    def draw(cls, rng: np.random.Generator, plan: Plan) -> Mounting:
        cone_mrad = round(rng.uniform(7, 11), 1) if is_scanned(plan.mode) else 1.0
        microscope = Microscope(
            voltage=VOLTAGE_KV, convergence_angle=cone_mrad, pixel_size=plan.pixel_size
        )
        holder_axis, azimuth = rng.uniform(-180, 180, 2)
        conditions = _draw_conditions(rng, plan)
        material = crystal(plan.material)
        tilted = [conditions[0]._replace(off_zone=tilt) for tilt in plan.tilts]
        level, settings = mount_crystal(
            material, tilted + conditions, VOLTAGE_KV, holder_axis, azimuth
        )
        if tilted:
            conditions, settings = tilted, settings[: len(tilted)]
        return cls(microscope, holder_axis, conditions, level, settings, _draw_bend(rng))

    def tilt(
        self, rng: np.random.Generator, plan: Plan, foil: PreparedFoil, setting: Setting
    ) -> RemountedFoil:
        """Return the bent foil under one setting, after it has moved."""
        field = plan.side * plan.pixel_size
        shift = rng.uniform(-0.5, 0.5, 2) * MAX_SHIFT_FRACTION * field
        tilted = remount_foil(foil, *setting[:2], shift, (field, field))
        return bend_lattice(tilted, self.bend)

    def focus(self, rng: np.random.Generator, foil: PreparedFoil) -> Microscope:
        """Return the microscope, roughly focused on a foil."""
        return replace(self.microscope, focus_depth=rng.normal(foil.specimen.thickness / 2, 150))


def simulate_field(seed: int, plan: Plan) -> tuple[np.ndarray, dict]:
    """Return the eight images of a field, and its settings, notes and truths."""
    rng = np.random.default_rng(seed)
    mounting = Mounting.draw(rng, plan)
    foil, density = draw_empty_foil(rng, plan, mounting.level)
    foil = fill_with_slip(rng, foil, mounting.level, density)
    sources = StrainSources.of_foil(foil)
    foil = trim_lines(foil)
    boundary = Boundary([*rng.uniform(0.35, 0.65, 2) * foil.specimen.size, 0], _draw_normal(rng))
    misorientation = 1e-3 * rng.normal(0, BOUNDARY_MRAD, 2)

    bare_images, foils, shape = [], [], (plan.side, plan.side)
    for setting in mounting.settings:
        tilted = mounting.tilt(rng, plan, foil, setting)
        if plan.has_boundary:
            tilted = _add_boundary(tilted, boundary, misorientation)
        focused = mounting.focus(rng, foil)
        if plan.is_sketched:
            bare_images.append(_sketch_lines(tilted, plan))
        else:
            bare_images.append(simulate_micrograph(tilted, sources, focused, plan.mode, shape))
        foils.append(tilted)
    return record_field(rng, plan, mounting, bare_images, foils)


def record_field(
    rng: np.random.Generator,
    plan: Plan,
    mounting: Mounting,
    bare_images: list[np.ndarray],
    foils: list[RemountedFoil],
) -> tuple[np.ndarray, dict]:
    """Return the recorded images of some tilted foils, with their settings, notes and truths."""
    microscope, holder_axis, conditions, level, settings, _ = mounting
    distortions = [np.eye(3)] + [_draw_distortion(rng, plan.side) for _ in foils[1:]]
    images = record_images(rng, plan, bare_images, foils, microscope, distortions)
    truths = []
    for tilted, setting, distortion in zip(foils, settings, distortions, strict=True):
        truth = _describe_image(tilted, foils[0], setting, microscope, plan)
        from_first = np.linalg.inv(np.vstack([truth["series"]["to_a"], [0, 0, 0, 1]]))
        to_pixels = distortion[:2] @ np.vstack([from_first[:2] / plan.pixel_size, from_first[3]])
        truths.append(truth | {"a_to_pixels": to_pixels.tolist(), "mode": plan.mode})
    given = {"crystal": level.crystal.name, "mode": plan.mode}
    given["holder_axis"] = round(holder_axis + rng.normal(0, AXIS_ERROR_DEG))
    if plan.mode == "BF-STEM":
        given |= dict.fromkeys(
            ("convergence_angle", "collection_angle"), microscope.convergence_angle
        )
    notes = _take_notes(rng, conditions, settings)
    return images, {"settings": given, "notes": notes, "truths": truths}


def _describe_image(
    foil: RemountedFoil, first: RemountedFoil, setting: Setting, microscope: Microscope, plan: Plan
) -> dict:
    """Return the truth of an image; that of a sketch has no map of the faces."""
    if not plan.is_sketched:
        return _describe(foil, first, setting, microscope, plan.side, np.zeros((plan.side, 2)))
    coarse = replace(microscope, pixel_size=SKETCH_BINNING * plan.pixel_size)
    side = plan.side // SKETCH_BINNING
    truth = _describe(foil, first, setting, coarse, side, np.zeros((side, 2)))
    truth.pop("faces_nm", None)
    return truth | {"step_nm": plan.pixel_size, "shape": (plan.side, plan.side)}


def _draw_conditions(rng: np.random.Generator, plan: Plan) -> list[Condition]:
    """Draw two tilts about its zone axis for each reflection, in the order of the images."""
    firsts, seconds = [], []
    for zone_axis, g in plan.route:
        beam = FoilOrientation(plan.material, zone_axis, g).two_beam(0.0, VOLTAGE_KV)
        sense, sign = rng.choice([-1, 1], 2)
        signed = tuple((sign * np.array(g)).tolist())
        for conditions, side in ((firsts, -sense), (seconds, sense)):
            w_limits = DARK_FIELD_W if plan.mode == "DF-TEM" else STRONG_BEAM_W
            excitation_error = rng.uniform(*w_limits) / beam.xi_g
            if plan.mode == "WB-TEM":
                excitation_error = rng.uniform(*WEAK_BEAM_S)
            deviation_mrad = 1e3 * excitation_error / np.linalg.norm(beam.g)
            conditions.append(
                Condition(zone_axis, signed, side * rng.uniform(6, 10), deviation_mrad)
            )
    return firsts[:3] + seconds[:3] + firsts[3:] + seconds[3:]


def draw_empty_foil(
    rng: np.random.Generator, plan: Plan, level: FoilOrientation
) -> tuple[PreparedFoil, float]:
    """Draw a wedge that is wider than its field, and a density of lines for it in 1/nm²."""
    field = plan.side * plan.pixel_size
    width = min(FOIL_PER_FIELD * field, field + MAX_MARGINS_NM)
    thickness = rng.uniform(*plan.thickness)
    density = rng.uniform(*LINE_PER_AREA) / thickness
    inclination = rng.uniform(0, MAX_INCLINATION_DEG)
    empty = deformed_foil(rng, level, (width, width), thickness, VOLTAGE_KV, 0, 0, inclination)
    wedge = empty.specimen.wedge.copy()
    wedge[[1, 0], [0, 1]] = thickness * rng.uniform(-0.25, 0.25, 2)
    empty = replace(
        empty,
        specimen=replace(empty.specimen, spots=(), wedge=wedge),
        sag=rng.uniform(-MAX_SAG_NM, MAX_SAG_NM),
        is_relaxed=plan.is_relaxed,
        seed=int(rng.integers(2**31)),
    )
    return empty, density


def trim_lines(foil: PreparedFoil) -> PreparedFoil:
    """Return a foil whose lines end at its faces, and have points 1 nm apart."""
    lines, kinds = [], []
    for line, kind in zip(foil.specimen.dislocations, foil.specimen.kinds, strict=True):
        parts = [part for part in foil.inner_parts(line, 1.0) if len(part) > 2]
        lines += [Dislocation(part, line.burgers, extend=False) for part in parts]
        kinds += [kind] * len(parts)
    return replace(foil, specimen=replace(foil.specimen, dislocations=lines, kinds=kinds))


def _sketch_lines(foil: RemountedFoil, plan: Plan) -> np.ndarray:
    """Return an image in which each trimmed line is a dark stroke, unless g·b is 0."""
    g = foil.specimen.beam.g
    visible = [line.points for line in foil.specimen.dislocations if round(g @ line.burgers)]
    x, y, _ = np.vstack(visible).T
    edges = plan.pixel_size * (np.arange(plan.side + 1) - 0.5)
    line_per_area = np.histogram2d(y, x, (edges, edges))[0] / plan.pixel_size**2
    strokes = ndimage.gaussian_filter(line_per_area, SKETCH_SIGMA_NM / plan.pixel_size)
    return np.exp(-SKETCH_DARKNESS * np.sqrt(2 * np.pi) * SKETCH_SIGMA_NM * strokes)


def _draw_normal(rng: np.random.Generator) -> np.ndarray:
    """Draw the normal of a plane that is within 30 degrees of edge-on."""
    azimuth = rng.uniform(0, 2 * np.pi)
    return np.array([np.cos(azimuth), np.sin(azimuth), rng.uniform(-0.55, 0.55)])


def _draw_bend(rng: np.random.Generator) -> np.ndarray:
    """Draw the tilt of the lattice towards x and y in rad, as polynomials (3, 3, 2)."""
    relative = np.array([[0, 0.7, 0.25], [0.7, 0.25, 0], [0.25, 0, 0]])
    return 1e-3 * rng.uniform(*BEND_MRAD) * relative[..., None] * rng.normal(size=(3, 3, 2))


def bend_lattice(foil: RemountedFoil, bend: np.ndarray) -> RemountedFoil:
    """Return a tilted foil with the polynomials of `_draw_bend`."""
    g = foil.specimen.beam.g[:2]
    along_band = np.array([g[1], -g[0]]) / np.linalg.norm(g)
    specimen = replace(foil.specimen, bend=bend @ g)
    return replace(foil, specimen=specimen, bend_along_band=bend @ along_band)


def _add_boundary(foil: RemountedFoil, boundary: Boundary, tilt: np.ndarray) -> RemountedFoil:
    """Add a plane of the level foil, beyond which the lattice has a `tilt` (2,) in rad."""
    rotation, origin = foil.to_first[:, :3], foil.to_first[:, 3]
    moved = Boundary((boundary.point - origin) @ rotation, boundary.normal @ rotation)
    step = float(foil.specimen.beam.g[:2] @ tilt)
    specimen = replace(foil.specimen, boundaries=(moved,), grain_deviations=(-step / 2, step / 2))
    return replace(foil, specimen=specimen)


def _draw_distortion(rng: np.random.Generator, side: int) -> np.ndarray:
    """Draw the affine map (3, 3) from the ideal column and row to the recorded ones."""
    limits = MAX_MAGNIFICATION_ERROR, np.radians(MAX_ROTATION_DEG), MAX_SHEAR, MAX_SHEAR
    scale, angle, shear, stretch = rng.uniform(-1, 1, 4) * limits
    change = np.array([[scale, shear - angle], [angle, scale + stretch]])
    distortion = np.eye(3)
    distortion[:2] += np.column_stack([change, -change.sum(axis=1) * side / 2])
    return distortion


def record_images(
    rng: np.random.Generator,
    plan: Plan,
    bare_images: list[np.ndarray],
    foils: list[RemountedFoil],
    microscope: Microscope,
    distortions: list[np.ndarray],
) -> np.ndarray:
    """Return the images with texture, shading, distortion, blur and noise."""
    relative = np.array([image / image.mean() for image in bare_images])
    details = relative - ndimage.gaussian_filter(relative, (0, BACKGROUND_PX, BACKGROUND_PX))
    details *= -1 if has_dark_lines(plan.mode) else 1
    contrast = np.median(np.quantile(details, 1 - LINE_PIXEL_FRACTION, axis=(1, 2)))
    dose = (contrast * log_uniform(rng, *NOISE)) ** -2
    dirt = min(contrast * log_uniform(rng, *TEXTURE) / np.sqrt(2), MAX_TEXTURE)
    texture = None if plan.is_sketched else FaceTexture.of_foil(replace(foils[0].first, dirt=dirt))
    blur_px = rng.uniform(0.45, 0.8)

    images = []
    for image, foil, distortion in zip(relative, foils, distortions, strict=True):
        if texture is not None:
            image = image * texture.transmission(foil, microscope, image.shape)
        shading = ndimage.zoom(smooth_noise(rng, (16, 16), 2.0), len(image) / 16)
        image = image * np.exp(SHADING * min(contrast, 0.5) * shading)
        image = ndimage.affine_transform(image.T, np.linalg.inv(distortion), mode="mirror").T
        counts = rng.poisson(dose * ndimage.gaussian_filter(image, blur_px).clip(0))
        images.append(rng.uniform(5_000, 30_000) * (counts / dose + rng.uniform(-0.2, 0.4)))
    return np.array(images)
