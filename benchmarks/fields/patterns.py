"""Diffraction patterns that are indexed from the holder's angles alone.

    python -m benchmarks fields patterns [development | frozen] [--sets N] [--measured FOLDER]

A simulated set has three to eight patterns of a random grain, each up to 3° along its band from its
image. As an operator would, it avoids tilts at which another low-order spot rivals g.
Every angle of the holder has a standard error of 1°. A set is right if every image has its
signed g, and its orientation within 6°, up to the mirror image and the sign of every g.

The measured patterns are those of pycotem (F. Mompiou and R. Xie, J. Microsc. 282 (2021) 84), as
pattern_1.png to pattern_5.png.
"""

from __future__ import annotations

import argparse
import json
import warnings
from collections import Counter, defaultdict
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import numpy as np
from scipy.spatial.transform import Rotation

import hyperspy_stereo
from benchmarks.fields.spot_pattern import Exposure, simulate_spot_pattern
from hyperspy_stereo.crystal.reflectors import Reflectors, reflectors_of
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.crystal.symmetry import proper_rotations
from hyperspy_stereo.engines.multiview.patterns.indexing import PatternIndexing, index_pattern_set
from hyperspy_stereo.engines.multiview.patterns.recorded import PatternSet, RecordedPattern
from hyperspy_stereo.engines.multiview.patterns.search import largest_angles
from hyperspy_stereo.engines.multiview.patterns.spots import find_spots
from hyperspy_stereo.image.inputs.modes import is_scanned
from hyperspy_stereo.simulation.files import write_dm4
from hyperspy_stereo.simulation.specimens.double_tilt import Condition, mount_crystal

FIRST_SEEDS = {"development": 116_000, "frozen": 116_800}
N_SETS = 60
VOLTAGE_KV = 200.0
HOLDER_SIGMA_DEG = 1.0
MAX_FROM_IMAGE_DEG = 3.0
MAX_GRAINS = 10  # after which the operator makes do with fewer patterns
MAX_WEAK_BEAM_ORDER = 6  # n of g(ng)
MAX_ERROR_DEG = 6.0
MAX_STRAY_INTENSITY = 0.3  # relative, of a reflection beside the row, or the operator tilts on
MODES = ["BF-TEM", "WB-TEM", "BF-STEM", "DF-TEM", "BF-TEM"]
# The crystals of each lattice, and the reflections that people use.
LATTICES = {
    "f.c.c.": (["Al", "Ni", "Cu"], [(1, 1, 1), (2, 0, 0), (2, 2, 0), (3, 1, 1)]),
    "b.c.c.": (["Fe", "W"], [(1, 1, 0), (2, 0, 0), (2, 1, 1)]),
    "h.c.p.": (["Ti", "Mg", "Zr"], [(0, 0, 2), (1, 0, 1), (1, 0, 0), (1, 1, 0), (1, 1, 2)]),
    "L10": (["TiAl"], [(1, 1, 1), (2, 0, 0), (0, 0, 2), (2, 2, 0), (2, 0, 2)]),
}
MEASURED_ALPHA_DEG = [1.8, 21.5, -2, -26.6, -34.8]
MEASURED_EULER_DEG = 84.696, 124.091, -131.267  # the authors', with y up and z to the source
MEASURED_AXIS_DEG = -90


class SimulatedSet(NamedTuple):
    """Patterns, what is known of them, and the truth of their images."""

    material: str
    mode: str
    patterns: list[np.ndarray]
    holder_angles: np.ndarray
    pixel_size: float | None
    matrices: np.ndarray
    g: np.ndarray
    exposures: list[Exposure]


def field_patterns(
    path: Path, rotation_deg: float, chosen: Iterable[int] = range(8)
) -> list[np.ndarray]:
    """Return patterns for images of a field; their azimuths are the images' plus a rotation."""
    field = json.loads(path.read_text(encoding="utf-8"))
    settings, truths = field["settings"], [field["truths"][number] for number in chosen]
    reflectors = reflectors_of(crystal(settings["crystal"]), truths[0]["setup"]["kv"])
    to_pattern = Rotation.from_euler("z", rotation_deg, degrees=True).as_matrix()
    matrices = to_pattern @ np.array([truth["crystal_to_scan"] for truth in truths])
    g = np.array([truth["g_hkl"] for truth in truths])
    rng = np.random.default_rng(round(1e3 * truths[0]["thickness_nm"]))
    return record_patterns(rng, reflectors, matrices, g, settings["mode"])[0]


def write_example_patterns(folder: Path) -> list[Path]:
    """Write the four patterns of nickel that the manual shows, with their tilts and calibration."""
    conditions = [
        Condition((0, 1, 1), (2, 0, 0), 7, 1.5),
        Condition((0, 1, 1), (1, 1, -1), -6, 1.5),
        Condition((1, 1, 2), (2, -2, 0), 5, 1.5),
        Condition((0, 1, 1), (1, -1, 1), 8, 1.5),
    ]
    reflectors = reflectors_of(crystal("Ni"), VOLTAGE_KV)
    _, settings = mount_crystal(reflectors.crystal, conditions, VOLTAGE_KV, 35, 10)
    exposure = Exposure((256, 256), 0.13, electrons=1e8, overexposure=8)
    rng = np.random.default_rng(0)
    paths = []
    for number, (foil, _, angles) in enumerate(settings, 1):
        pattern = simulate_spot_pattern(reflectors, foil.matrix, exposure, rng)
        path = folder / f"diffraction_{number}.dm4"
        paths.append(write_dm4(path, pattern, exposure.pixel_size, "1/nm", tilt=tuple(angles)))
    return paths


def record_patterns(
    rng: np.random.Generator, reflectors: Reflectors, matrices: np.ndarray, g: np.ndarray, mode: str
) -> tuple[list[np.ndarray], list[Exposure]]:
    """Return a pattern near each orientation, with the habits of one random operator."""
    side = int(rng.choice([320, 384]))
    has_stop = not is_scanned(mode) and rng.random() < 0.35
    vectors = np.einsum("sij,sj->si", matrices, g @ reflectors.crystal.reciprocal)
    # The operator sees every g: it is on the camera, and not behind the rod of the stop.
    field = max(rng.uniform(26, 42), 3 * np.linalg.norm(vectors, axis=1).max())
    rods = rng.uniform(0, 2 * np.pi, 6)
    rod = rods[np.cos(rods[:, None] - np.arctan2(vectors[:, 1], vectors[:, 0])).max(1).argmin()]
    usual = Exposure(
        shape=(side, int(side * rng.choice([1, 1.25]))),
        pixel_size=field / side,
        convergence_mrad=rng.uniform(2.5, 10) if is_scanned(mode) else rng.uniform(0.2, 1.2),
        blur_px=rng.uniform(0.7, 1.6),
        ellipticity=rng.uniform(-0.012, 0.012),
        thickness_nm=rng.uniform(2, 5) / reflectors.elastic.max(),
        diffuse_fraction=rng.uniform(0.3, 0.85),
        electrons=10 ** rng.uniform(5.5, 7.5) * (1 if mode in ("BF-TEM", "DF-TEM") else 10),
        overexposure=10 ** rng.uniform(0, 0.2 if is_scanned(mode) else 1.5),
        gamma=rng.choice([1, 1, 0.5]),
        stop_azimuth_deg=np.degrees(rod) if has_stop else None,
        is_negative=rng.random() < 0.15,
        has_scale_bar=rng.random() < 0.3,
    )
    optic_axis = rng.uniform(-0.07, 0.07, 2) * side
    wander = rng.choice([0.003, 0.003, 0.03]) * side
    is_g_centred = mode in ("DF-TEM", "WB-TEM") and rng.random() < 0.6

    patterns, exposures = [], []
    for matrix, hkl, vector in zip(matrices, g, vectors, strict=True):
        rolls = np.radians(rng.uniform(-MAX_FROM_IMAGE_DEG, MAX_FROM_IMAGE_DEG, 6))
        nearby = Rotation.from_rotvec(np.outer(rolls, vector / np.linalg.norm(vector))).as_matrix()
        rolled = min(nearby @ matrix, key=lambda each: _stray_intensity(reflectors, each, hkl))
        offset = optic_axis + rng.normal(0, wander, 2)
        offset -= is_g_centred * vector[:2] / usual.pixel_size
        exposures.append(replace(usual, offset=tuple(offset)))
        patterns.append(simulate_spot_pattern(reflectors, rolled, exposures[-1], rng))
    return patterns, exposures


def simulate_set(seed: int) -> SimulatedSet:
    """Return a set whose lattice, mode and holder cycle with the seed."""
    rng = np.random.default_rng(seed)
    materials, families = list(LATTICES.values())[seed % len(LATTICES)]
    material, mode = str(rng.choice(materials)), MODES[seed % len(MODES)]
    reflectors = reflectors_of(crystal(material), VOLTAGE_KV)
    has_beta = seed % 3 > 0
    count = rng.integers(3, 9)
    route: list[tuple] = []
    n_grains = 0
    while len(route) < (count if n_grains < MAX_GRAINS else 3):
        route = max(route, _draw_route(rng, reflectors, families, mode, has_beta), key=len)
        n_grains += 1
    g, angles, matrices = map(np.array, zip(*route[:count], strict=True))
    patterns, exposures = record_patterns(rng, reflectors, matrices, g, mode)
    noted = angles + rng.normal(0, HOLDER_SIGMA_DEG, angles.shape)
    noted[:, 1] *= has_beta * rng.choice([-1, 1])
    pixel_size = exposures[0].pixel_size * rng.normal(1, 0.02) if rng.random() < 0.4 else None
    return SimulatedSet(material, mode, patterns, noted, pixel_size, matrices, g, exposures)


def _draw_route(
    rng: np.random.Generator, reflectors: Reflectors, families: list, mode: str, has_beta: bool
) -> list[tuple]:
    """Return g, α and β, and the orientation of the two-beam conditions in a random grain."""
    material = reflectors.crystal
    grain = Rotation.from_quat(rng.normal(size=4)).as_matrix()
    axis = rng.uniform(-180, 180)
    members = np.array(families) @ material.reciprocal @ proper_rotations(material)
    usual = np.rint(members.reshape(-1, 3) @ material.direct.T).astype(int)
    usual = np.array(sorted({max(tuple(hkl), tuple(-hkl)) for hkl in usual}))
    lengths = np.linalg.norm(usual @ material.reciprocal, axis=1)
    tilts_per_g = rng.choice([1, 2]) if has_beta else 1

    route = []
    for hkl in usual[np.argsort(lengths * rng.uniform(1, 2, len(usual)))]:
        hkl = hkl * rng.choice([-1, 1])
        vector = grain @ (hkl @ material.reciprocal)
        excitation_error = rng.uniform(0, 1) * abs(reflectors.elastic_table[tuple(hkl)])
        sphere_height = reflectors.wavelength * (vector @ vector) / 2
        if mode == "WB-TEM":
            excitation_error = min(
                rng.uniform(0.07, 0.2), (MAX_WEAK_BEAM_ORDER - 1) * sphere_height
            )
        height = -excitation_error - sphere_height
        conditions = []
        for beta in rng.uniform(-25, 25, 6) if has_beta else [0.0]:
            _, y, z = Rotation.from_euler("y", beta, degrees=True).apply(vector)
            sine = np.clip(np.sign(y) * height / np.hypot(y, z), -1, 1)
            alpha = np.degrees(np.arcsin(sine) - np.arctan(z / y))
            if abs(sine) == 1 or abs(alpha) > (30 if has_beta else 45):
                continue
            cradle = Rotation.from_euler("ZXY", [axis, alpha, beta], degrees=True).as_matrix()
            if _stray_intensity(reflectors, cradle @ grain, hkl) < MAX_STRAY_INTENSITY:
                conditions.append((hkl, (alpha, beta), cradle @ grain))
        route += conditions[:tilts_per_g]
    return route


def _stray_intensity(reflectors: Reflectors, matrix: np.ndarray, g: np.ndarray) -> float:
    """Return the brightest strong reflection beside the row of g, by two-beam theory.

    One that is no longer than g is compared with g, and any other with its own maximum.
    """
    deviations = reflectors.line_offsets(matrix) * reflectors.lengths / reflectors.elastic
    intensities = 1 / (1 + deviations**2)
    of_g = (reflectors.hkl == g).all(axis=1).argmax()
    intensities[reflectors.lengths < 1.01 * reflectors.lengths[of_g]] /= intensities[of_g]
    is_strong = reflectors.elastic > reflectors.elastic.max() / 3
    return float(intensities[is_strong & np.cross(reflectors.hkl, g).any(axis=1)].max())


def read_set(simulated: SimulatedSet) -> PatternSet:
    """Return the spots of a simulated set, with nothing of its truth."""
    names = [f"pattern {index + 1}" for index in range(len(simulated.patterns))]
    patterns = [
        RecordedPattern(name, find_spots(each), [index], simulated.mode, None, simulated.pixel_size)
        for index, (name, each) in enumerate(zip(names, simulated.patterns, strict=True))
    ]
    reflectors = reflectors_of(crystal(simulated.material), VOLTAGE_KV)
    return PatternSet(patterns, reflectors, names, simulated.holder_angles, 0 * simulated.g)


def is_right(indexing: PatternIndexing, matrices: np.ndarray, g: np.ndarray) -> bool:
    """Return whether an indexing has the true orientations (S, 3, 3) and reflections (S, 3)."""
    material = indexing.recorded.reflectors.crystal
    fitted = indexing.notes.cradles() @ indexing.crystal_to_cradle
    for rotation in proper_rotations(material):
        true_g = np.rint(g @ material.reciprocal @ rotation @ material.direct.T)
        has_g = (indexing.notes.g == true_g).all() or (indexing.notes.g == -true_g).all()
        if has_g and largest_angles(fitted[None], matrices, rotation[None])[0] < MAX_ERROR_DEG:
            return True
    return False


def print_simulated(half: str, n_sets: int) -> None:
    columns = ["sets", "right", "right_warned", "wrong_warned", "wrong_silent"]
    counts: dict[str, Counter] = defaultdict(Counter)
    for seed in range(FIRST_SEEDS[half], FIRST_SEEDS[half] + n_sets):
        simulated = simulate_set(seed)
        indexing = index_pattern_set(read_set(simulated))
        if is_right(indexing, simulated.matrices, simulated.g):
            outcomes = ["right", "right_warned"] if indexing.doubts else ["right"]
        else:
            outcomes = ["wrong_warned" if indexing.doubts else "wrong_silent"]
        holder = "two axes" if simulated.holder_angles[:, 1].any() else "one axis"
        groups = ["all", list(LATTICES)[seed % len(LATTICES)], simulated.mode, holder]
        if simulated.exposures[0].stop_azimuth_deg is not None:
            groups.append("beam stop")
        for group in groups:
            counts[group].update(["sets", *outcomes])
    for group in ["all", *LATTICES, *dict.fromkeys(MODES), "one axis", "two axes", "beam stop"]:
        print(f"{group}: " + ", ".join(f"{name} {counts[group][name]}" for name in columns))


def print_measured(folder: Path) -> None:
    paths = [folder / f"pattern_{number}.png" for number in range(1, 6)]
    with warnings.catch_warnings(action="ignore"):
        indexing = hyperspy_stereo.index_patterns(paths, "Al", MEASURED_ALPHA_DEG).indexing
    stated = Rotation.from_euler("ZXZ", MEASURED_EULER_DEG, degrees=True).as_matrix()
    stated = np.diag([1, -1, -1]) @ stated
    untilted = indexing.solutions[0].fit.matrices(np.zeros((1, 2)))
    (error,) = largest_angles(untilted[None], stated[None], proper_rotations(crystal("Al")))
    axis_error = abs((indexing.notes.holder_axis - MEASURED_AXIS_DEG + 90) % 180 - 90)
    print(
        f"measured: indexed {indexing.notes.has_g.sum()}, orientation_deg {error:.2f}, "
        f"axis_deg {axis_error:.1f}, warnings {len(indexing.doubts)}"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("half", nargs="?", choices=list(FIRST_SEEDS), default="frozen")
    parser.add_argument("--sets", type=int, default=N_SETS)
    parser.add_argument("--measured", type=Path, help="score this folder instead")
    arguments = parser.parse_args()
    if arguments.measured:
        print_measured(arguments.measured)
    else:
        print_simulated(arguments.half, arguments.sets)


if __name__ == "__main__":
    main()
