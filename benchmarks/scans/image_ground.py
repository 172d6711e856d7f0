"""Image series of the proving ground: one area in six bright-field images of an ordinary STEM.

Images 0 to 2 are three reflections, and 3 to 5 the same further along their bands. A third of the
areas have little or no texture on their faces, a third lie far from the usual deviation, and half
have the noise, blur, shading and defocus of measured images; the others are sharper and noisier.
Between images the foil moves by up to a quarter of the field, and brightness and offset change.
An area is kept as AREA.npz with its `images`, and AREA.json with the operator's `notes` and the
truths of `series_ground`.
"""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import hyperspy.api as hs
import numpy as np
from scipy import ndimage

from benchmarks.scans.proving_ground import FOLDER, grain_volume, true_lines
from benchmarks.scans.series_ground import ONE_ZONE, ROUTES, TWO_ZONES, junctions_of
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.simulation import Microscope, ScanNoise
from hyperspy_stereo.simulation.beam import TwoBeam
from hyperspy_stereo.simulation.contrast.strain_volume import smooth_noise
from hyperspy_stereo.simulation.imaging.bright_field import (
    FaceTexture,
    record_bright_field,
    simulate_bright_field,
)
from hyperspy_stereo.simulation.imaging.microscope import ScanPath
from hyperspy_stereo.simulation.specimens.deformed import deformed_foil, log_uniform
from hyperspy_stereo.simulation.specimens.double_tilt import Condition, Setting, mount_crystal
from hyperspy_stereo.simulation.specimens.foil import random_bend
from hyperspy_stereo.simulation.specimens.preparation import Inclusion, PreparedFoil
from hyperspy_stereo.simulation.specimens.remounting import RemountedFoil, remount_foil

FIRST_SEEDS = {"development": 105_100, "frozen": 105_200}
N_AREAS = {"development": 20, "frozen": 30}
FOIL_PER_FIELD = 1.7  # width of the foil with lines, so that moved and tilted images show some
MAX_SHIFT_FRACTION = 0.25  # of the field, between two images
LINE_PER_AREA = (0.016, 0.03)  # 1/nm: the density times the thickness
HOLDER_ERROR_DEG, ARROW_ERROR_DEG, AXIS_ERROR_DEG, MAX_INCLINATION_DEG = 0.5, 2.0, 2.0, 5.0
USUAL_W, FAR_MRAD = (0.3, 0.9), (5.0, 10.0)  # the deviation s xi, and that of distant images
DAMAGE_SPACING_NM, SHADING_NM = 28.0, 60.0
# An operator cleans the foil and exposes until the lines stand out. So noise and texture are
# fractions of their darkness, which changes tenfold with the probe, the detector and the voltage.
MEASURED_NOISE, OTHER_NOISE = (0.07, 0.09), (0.08, 0.2)
USUAL_TEXTURE, CLEAN_TEXTURES = (0.2, 0.35), (0.0, 0.05)  # of both faces, fine and coarse together
SHADING, ROW_STREAKS = 0.2, 0.02
LINE_PIXEL_FRACTION, BACKGROUND_PX = 0.025, 15  # of the pixels that are darker than a usual line


class Kind(NamedTuple):
    """The crystals of some areas, their zone axes and reflections, and their thickness in nm."""

    crystals: tuple[str, ...]
    route: list[tuple]
    thickness: tuple[float, float]
    split_width: tuple[float, float] = (0.0, 0.0)
    is_damaged: bool = False
    side: int = 72  # px; a thick foil needs a wider field, of which tilted images share enough


KINDS = {
    "two_zones": Kind(("Ni", "Cu"), TWO_ZONES, (110, 200)),
    "bcc": Kind(("Fe",), ROUTES["bcc"][1], (110, 220)),
    "one_zone": Kind(("Ni", "CrMnFeCoNi"), ONE_ZONE, (110, 200)),
    "hcp": Kind(("Ti", "Zr"), ROUTES["hcp"][1], (120, 240)),
    "tial": Kind(("TiAl",), ONE_ZONE, (250, 400), side=96),
    "split": Kind(("austenitic steel",), TWO_ZONES, (110, 180), split_width=(3.0, 6.0)),
    "thin": Kind(("Ni", "austenitic steel"), ONE_ZONE, (80, 110), is_damaged=True),
    "bcc_001": Kind(("Fe",), ROUTES["bcc_001"][1], (110, 220)),
    "thick": Kind(("Ni", "Al"), TWO_ZONES, (220, 320), side=88),
    "from_112": Kind(("Ni", "austenitic steel"), ROUTES["from_112"][1], (110, 200)),
}


class Plan(NamedTuple):
    """What sets an area apart; the three flags take turns independently of the kind."""

    name: str
    kind: Kind
    is_clean: bool
    is_far: bool
    is_like_measured: bool

    @classmethod
    def of_area(cls, number: int) -> Plan:
        name, kind = list(KINDS.items())[number % len(KINDS)]
        flags = number % 3 == 2, number // 3 % 3 == 1, (number + number // len(KINDS)) % 2 == 1
        return cls(f"{name}_{number // len(KINDS)}", kind, *flags)


def area_paths(half: str, folder: Path = FOLDER, n_areas: int | None = None) -> list[Path]:
    """Return the file of the truth of each area of a half; missing ones are simulated."""
    if half not in FIRST_SEEDS:
        raise ValueError(f"{half!r} is no half of the images: choose from {list(FIRST_SEEDS)}.")
    paths = []
    for number in range(n_areas or N_AREAS[half]):
        plan = Plan.of_area(number)
        paths.append(folder / f"{half}-images" / f"{plan.name}.json")
        if not paths[-1].exists():
            save_area(paths[-1], *simulate_area(FIRST_SEEDS[half] + number, plan))
    return paths


def large_area_path(folder: Path = FOLDER) -> Path:
    """Return the file of an area like the first frozen one, but ten times as large."""
    path, plan = folder / "large-images" / "area.json", Plan.of_area(0)
    if not path.exists():
        larger = plan._replace(kind=plan.kind._replace(side=round(np.sqrt(10) * plan.kind.side)))
        save_area(path, *simulate_area(FIRST_SEEDS["frozen"], larger))
    return path


def save_area(path: Path, images: np.ndarray, area: dict) -> None:
    """Write what `load_area` reads."""
    path.parent.mkdir(parents=True, exist_ok=True)
    np.savez(path.with_suffix(".npz"), images=images.astype(np.float32))
    path.write_text(json.dumps(area), encoding="utf-8")


def load_area(path: Path, chosen: tuple[int, ...] = tuple(range(6))) -> tuple[list, dict, list]:
    """Return some images as signals, the other arguments of the series, and all truths."""
    area = json.loads(path.read_text(encoding="utf-8"))
    truths, images = area["truths"], np.load(path.with_suffix(".npz"))["images"]
    signals = [as_signal(images[number], truths[0]) for number in chosen]
    notes = {name: [values[number] for number in chosen] for name, values in area["notes"].items()}
    return signals, area["settings"] | notes, truths


def as_signal(image: np.ndarray, truth: dict) -> hs.signals.Signal2D:
    """Return an image with the step and the voltage of a truth."""
    signal = hs.signals.Signal2D(image)
    signal.metadata.set_item("Acquisition_instrument.TEM.beam_energy", truth["setup"]["kv"])
    for axis in signal.axes_manager.signal_axes:
        axis.scale, axis.units = truth["step_nm"], "nm"
    return signal


def simulate_area(seed: int, plan: Plan) -> tuple[np.ndarray, dict]:
    """Return the six images of an area, and its settings, notes and truths."""
    rng, side = np.random.default_rng(seed), plan.kind.side
    material = crystal(str(rng.choice(plan.kind.crystals)))
    microscope = _draw_microscope(rng, plan)
    collection_angle = microscope.convergence_angle * rng.choice([1.0, 1.0, 1.5])
    holder_axis, azimuth = rng.uniform(-180, 180, 2)
    conditions = _draw_conditions(rng, plan, material.name, microscope.voltage)
    level, settings = mount_crystal(material, conditions, microscope.voltage, holder_axis, azimuth)
    field = side * microscope.pixel_size
    foil = _draw_foil(rng, plan, level, FOIL_PER_FIELD * field, microscope.voltage)
    bends = [random_bend(rng, each.orientation.two_beam(0).xi_g) for each in settings[:3]]

    bare_images, foils, microscopes = [], [], []
    for number, setting in enumerate(settings):
        shift = rng.uniform(-0.5, 0.5, 2) * MAX_SHIFT_FRACTION * field
        tilted = remount_foil(
            foil, setting.orientation, setting.excitation_error, shift, (field,) * 2
        )
        tilted = replace(tilted, specimen=replace(tilted.specimen, bend=bends[number % 3]))
        defocus = rng.normal(0, 150 if plan.is_like_measured else 50)
        focused = replace(microscope, focus_depth=foil.specimen.thickness / 2 + defocus)
        bare_images.append(simulate_bright_field(tilted, focused, collection_angle, (side, side)))
        foils.append(tilted)
        microscopes.append(focused)

    images, paths = _record_images(rng, plan, np.array(bare_images), foil, foils, microscopes)
    truths = [
        _describe(tilted, foils[0], setting, microscope, side, path.rows)
        for tilted, setting, path in zip(foils, settings, paths, strict=True)
    ]
    given = {
        "crystal": material.name,
        "convergence_angle": microscope.convergence_angle,
        "collection_angle": float(collection_angle),
        "holder_axis": round(holder_axis + rng.normal(0, AXIS_ERROR_DEG)),
    }
    notes = _take_notes(rng, conditions, settings)
    return np.array(images), {"settings": given, "notes": notes, "truths": truths}


def _draw_microscope(rng: np.random.Generator, plan: Plan) -> Microscope:
    step = rng.uniform(3.0, 4.2)
    blur_px = rng.uniform(0.6, 1.0) if plan.is_like_measured else rng.uniform(0.05, 0.3)
    return Microscope(
        voltage=float(rng.choice([200.0, 200.0, 300.0])),
        convergence_angle=round(log_uniform(rng, 8, 21), 1),
        pixel_size=step,
        spherical_aberration=rng.choice([0.0, 0.6, 1.2]),
        source_size=2.355 * blur_px * step,
        scan=ScanNoise(row_jitter=rng.uniform(0.03, 0.15), drift=rng.choice([0.5, 0.5, 4.0])),
    )


def _draw_conditions(
    rng: np.random.Generator, plan: Plan, material: str, voltage: float
) -> list[Condition]:
    """Draw two tilts for each reflection: about its zone axis, or both on one side of it."""
    firsts, seconds = [], []
    for zone_axis, g in plan.kind.route:
        beam = _two_beam(material, zone_axis, g, voltage)
        tilt = rng.uniform(12, 18)
        start = rng.uniform(5, 7) if rng.random() < 0.2 else -tilt * rng.uniform(0.4, 0.6)
        sense, sign = rng.choice([-1, 1], 2)
        for conditions, off_zone in ((firsts, start), (seconds, start + tilt)):
            deviation = 1e3 * rng.uniform(*USUAL_W) / (beam.xi_g * np.linalg.norm(beam.g))
            if plan.is_far and rng.random() < 0.7:
                deviation = None if rng.random() < 0.5 else rng.uniform(*FAR_MRAD)
            signed = tuple((sign * np.array(g)).tolist())
            conditions.append(Condition(zone_axis, signed, sense * off_zone, deviation))
    return firsts + seconds


def _two_beam(material: str, zone_axis: tuple, g: tuple, voltage: float) -> TwoBeam:
    return FoilOrientation(material, zone_axis, g).two_beam(0.0, voltage)


def _draw_foil(
    rng: np.random.Generator, plan: Plan, level: FoilOrientation, width: float, voltage: float
) -> PreparedFoil:
    thickness = rng.uniform(*plan.kind.thickness)
    density = rng.uniform(*LINE_PER_AREA) / thickness
    inclination = rng.uniform(0, MAX_INCLINATION_DEG)
    drawn = level, (width, width), thickness, voltage, 0, density, inclination
    foil = deformed_foil(rng, *drawn)
    while _line_in_middle(foil) < LINE_PER_AREA[0]:  # an operator looks for an area with lines
        foil = deformed_foil(rng, *drawn)
    return replace(
        foil,
        specimen=replace(foil.specimen, spots=()),
        split_width=rng.uniform(*plan.kind.split_width),
        is_relaxed=bool(rng.random() < 0.5),
        seed=int(rng.integers(2**31)),
        inclusions=_draw_damage(rng, foil) if plan.kind.is_damaged and not plan.is_clean else (),
    )


def _line_in_middle(foil: PreparedFoil) -> float:
    """Return the length of line per area in the middle of a foil, where the images are, 1/nm."""
    parts = [part for line in foil.specimen.dislocations for part in foil.inner_parts(line, 1.0)]
    width = foil.specimen.size[0]
    field = width / FOIL_PER_FIELD
    return (np.abs(np.vstack(parts)[:, :2] - width / 2) < field / 2).all(axis=1).sum() / field**2


def _draw_damage(rng: np.random.Generator, foil: PreparedFoil) -> tuple[Inclusion, ...]:
    """Draw the small strained clusters that ion milling leaves under both faces."""
    count = int(2 * np.prod(foil.specimen.size) / DAMAGE_SPACING_NM**2)
    x, y = rng.uniform(0, foil.specimen.size, (count, 2)).T
    top, bottom = foil.faces_at(x, y)
    below = rng.uniform(2, 8, count)
    z = np.where(rng.random(count) < 0.5, top + below, bottom - below)
    centres = np.column_stack([x, y, z])
    return tuple(Inclusion(centre, rng.uniform(1.2, 2.5), 0.02) for centre in centres)


def _record_images(
    rng: np.random.Generator,
    plan: Plan,
    bare_images: np.ndarray,
    level_foil: PreparedFoil,
    foils: list[RemountedFoil],
    microscopes: list[Microscope],
) -> tuple[list[np.ndarray], list[ScanPath]]:
    """Return the images of an area with texture and noise, and the paths of their probes."""
    darkness = _measure_darkness(bare_images)
    noise = darkness * log_uniform(rng, *(MEASURED_NOISE if plan.is_like_measured else OTHER_NOISE))
    dose = float(1 / (bare_images.mean() * noise**2))
    fraction = rng.choice(CLEAN_TEXTURES) if plan.is_clean else log_uniform(rng, *USUAL_TEXTURE)
    texture = FaceTexture.of_foil(replace(level_foil, dirt=darkness * fraction / np.sqrt(2)))

    images, paths = [], []
    for bare, foil, microscope in zip(bare_images, foils, microscopes, strict=True):
        scan = replace(microscope.scan, row_gain=ROW_STREAKS * darkness)
        exposing = replace(microscope, dose=dose, scan=scan)
        image, path = record_bright_field(rng, bare, foil, texture, exposing)
        if plan.is_like_measured:
            shading = smooth_noise(rng, image.shape, SHADING_NM / microscope.pixel_size)
            image = image * (1 + SHADING * darkness * shading)
            image = ndimage.gaussian_filter1d(image, 0.5, axis=1)  # the response of the amplifier
        brightness, offset = rng.uniform(5_000, 30_000), rng.uniform(-0.4, 0.6) * image.mean()
        images.append(brightness * (image + offset))
        paths.append(path)
    return images, paths


def _measure_darkness(images: np.ndarray) -> float:
    """Return the fraction of the intensity that a usual line takes in some images (n, H, W)."""
    relative = images / images.mean(axis=(1, 2), keepdims=True)
    details = relative - ndimage.median_filter(relative, (1, BACKGROUND_PX, BACKGROUND_PX))
    return float(-np.median(np.quantile(details, LINE_PIXEL_FRACTION, axis=(1, 2))))


def _take_notes(
    rng: np.random.Generator, conditions: list[Condition], settings: list[Setting]
) -> dict[str, list]:
    """Return what an operator writes down: angles with errors, and indices with careless signs."""
    notes: dict[str, list] = {"g": [], "zone_axis": [], "g_azimuth": [], "holder_angles": []}
    for condition, setting in zip(conditions, settings, strict=True):
        x, y, _ = setting.orientation.g_vector()
        notes["g"].append((rng.choice([-1, 1]) * np.array(condition.g)).tolist())
        notes["zone_axis"].append((rng.choice([-1, 1]) * np.array(condition.zone_axis)).tolist())
        notes["g_azimuth"].append(
            round(np.degrees(np.arctan2(y, x)) + rng.normal(0, ARROW_ERROR_DEG))
        )
        angles = setting.holder_angles + rng.normal(0, HOLDER_ERROR_DEG, 2)
        notes["holder_angles"].append(angles.round(1).tolist())
    return notes


def _describe(
    foil: RemountedFoil,
    first: RemountedFoil,
    setting: Setting,
    microscope: Microscope,
    side: int,
    drift_px: np.ndarray,
) -> dict:
    """Return the truth of an image; only that of the first has the lines."""
    step, orientation, specimen = microscope.pixel_size, setting.orientation, foil.specimen
    to_first = np.linalg.inv(np.vstack([first.to_first, [0, 0, 0, 1]]))
    to_first = (to_first @ np.vstack([foil.to_first, [0, 0, 0, 1]]))[:3]
    truth = {
        "setup": {"material": orientation.crystal.name, "kv": microscope.voltage},
        "step_nm": step,
        "shape": (side, side),
        "thickness_nm": specimen.thickness,
        "xi_g": specimen.beam.xi_g,
        "g_hkl": list(orientation.g),
        "deviation_mrad": 1e3 * setting.excitation_error / np.linalg.norm(specimen.beam.g),
        "crystal_to_scan": orientation.matrix.tolist(),
        "series": {"to_a": to_first.tolist()},
    }
    if foil is first:
        y, x = step * np.indices((side, side))
        truth["faces_nm"] = np.round(foil.faces_at(x, y), 1).tolist()
        truth["grain_volume_nm3"] = grain_volume(foil)
        truth["junctions_nm"] = junctions_of(foil).tolist()
        cell = orientation.crystal.direct
        truth["lines"] = true_lines(foil, cell, (side, side), step, step * drift_px)
    return truth
