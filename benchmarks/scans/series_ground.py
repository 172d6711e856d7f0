"""Series of the proving ground: one area of a foil under two or three reflections.

The foil is tilted in a double-tilt holder, moves a little, and is focused anew; the camera stays,
and one in four is mirrored. The scans of an area are kept as AREA_a, AREA_b and AREA_c, like those
of `proving_ground`. Their truth adds `junctions_nm`, `faces_nm` at each position, and `series` with
the hints of the operator and the map `to_a` (3, 4) from the scan to the first.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import numpy as np
from scipy.spatial import cKDTree
from scipy.spatial.transform import Rotation

from benchmarks.scans.proving_ground import (
    FOLDER,
    Kind,
    drawn_foil,
    drawn_microscope,
    recorded_scan,
    save_scan,
)
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.crystal.orientation import rotated_foil
from hyperspy_stereo.engines.joint_fit.joint.arms import resample
from hyperspy_stereo.engines.refinement.curves import unit
from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil
from hyperspy_stereo.simulation.specimens.remounting import RemountedFoil, remount_foil

SHAPE, BENT_SHAPE = (72, 80), (144, 144)
OFF_ZONE_DEG, MAX_TILT_DEG = (6.0, 11.0), 30.0  # the second is that from the first scan
SHIFT_NM = (10.0, 30.0)
MIRRORED_FRACTION = 0.25

USUAL = Kind(density=(1.3e-4, 2.6e-4), thickness=(120, 180))
IRON = replace(USUAL, crystals=("Fe",))
HEXAGONAL = replace(USUAL, crystals=("Ti", "Zr"), dose=(25_000, 50_000))
STEEL = replace(USUAL, crystals=("austenitic steel",), split_width=(3.0, 7.0))
CLIMBED = replace(USUAL, climb=25.0)
# Zone axis and reflection of each scan.
ONE_ZONE = [((0, 1, 1), g) for g in [(2, 0, 0), (1, 1, -1), (1, -1, 1)]]
TWO_ZONES = [((0, 1, 1), (2, 0, 0)), ((0, 1, 1), (1, 1, -1)), ((1, 1, 2), (2, -2, 0))]
ROUTES = {
    "one_zone": (USUAL, ONE_ZONE),
    "two_zones": (USUAL, TWO_ZONES),
    "bcc": (IRON, [((1, 1, 1), g) for g in [(1, -1, 0), (0, 1, -1), (1, 0, -1)]]),
    "hcp": (
        HEXAGONAL,
        [((1, 1, -2, 3), g) for g in [(1, 0, -1, -1), (0, 1, -1, -1), (1, -1, 0, 0)]],
    ),
    "two_scans": (USUAL, ONE_ZONE[1:]),
    "from_112": (
        USUAL,
        [((1, 1, 2), (1, 1, -1)), ((1, 1, 2), (2, -2, 0)), ((0, 1, 1), (2, 0, 0))],
    ),
    "bcc_001": (IRON, [((0, 0, 1), g) for g in [(1, 1, 0), (1, -1, 0), (2, 0, 0)]]),
    "split": (STEEL, TWO_ZONES),
    "edge": (replace(USUAL, features=("edge",)), ONE_ZONE),
    "loops": (replace(USUAL, features=("loops",)), ONE_ZONE),
    "bent": (replace(USUAL, features=("bent",), bending=(10, 14)), TWO_ZONES),
    "climbed": (CLIMBED, TWO_ZONES),
}
USUAL_ROUTES = list(ROUTES)[:8]
# The routes of the areas of a half, in their order.
AREAS = [
    *2 * [*USUAL_ROUTES, "edge", "loops"],
    "bent",
    *2 * USUAL_ROUTES,
    *["one_zone", "two_zones", "bent"],
]
N_AREAS = len(AREAS)
AREAS += 5 * ["climbed"]  # only `metallurgy` scores these
CLIMB_PERIOD_NM, CLIMB_STEP_NM = 320.0, 15.0
FIRST_SEEDS = {"development": 96_100, "frozen": 96_200}
# The networks of a route are open but in this round. There they may have knots, in which most arms
# are too short to be seen.
KNOTTED_ROUND = 1
MIN_OPEN_ARM_NM, MIN_OPEN_JUNCTIONS = 22.0, 3


def series_paths(half: str, folder: Path = FOLDER, n_areas: int | None = None) -> list[list[Path]]:
    """Return the files of the truth of each area of a half; missing ones are simulated."""
    if half not in FIRST_SEEDS:
        raise ValueError(f"{half!r} is no half of the series: choose from {list(FIRST_SEEDS)}.")
    return [area_paths(half, number, folder) for number in range(len(AREAS[:N_AREAS][:n_areas]))]


def area_paths(half: str, number: int, folder: Path = FOLDER) -> list[Path]:
    """Return the files of the truth of one of the `AREAS`, which is simulated if it is missing."""
    name = AREAS[number]
    kind, route = ROUTES[name]
    round_number = AREAS[:number].count(name)
    stem = f"{name}_{round_number}"
    paths = [folder / f"{half}-series" / f"{stem}_{letter}.json" for letter in "abc"[: len(route)]]
    if not all(path.exists() for path in paths):
        is_open = round_number != KNOTTED_ROUND and name != "bent"
        shape = BENT_SHAPE if name == "bent" else SHAPE
        scans = simulated_series(FIRST_SEEDS[half] + number, kind, route, is_open, shape)
        for path, (counts, truth) in zip(paths, scans, strict=True):
            save_scan(path, counts, truth)
    return paths


def simulated_series(
    seed: int, kind: Kind, route: list[tuple], is_open: bool, shape: tuple[int, int] = SHAPE
) -> list[tuple[np.ndarray, dict]]:
    """Return counts and truth of each scan of one area, for the zone axes and g of a `route`."""
    rng = np.random.default_rng(seed)
    microscope = drawn_microscope(rng, kind)
    orientations = _orientations(rng, str(rng.choice(kind.crystals)), route)
    first = drawn_foil(rng, kind, microscope, orientations[0], shape)
    while is_open and not is_open_network(first):
        first = drawn_foil(rng, kind, microscope, orientations[0], shape)
    if kind.climb:
        first = _with_climb(first, kind.climb)
    to_scan = rng.uniform(-180, 180), bool(rng.random() < MIRRORED_FRACTION)

    scans = []
    for number, (orientation, (zone_axis, g)) in enumerate(zip(orientations, route, strict=True)):
        foil, to_first = RemountedFoil.unmoved(first), np.eye(3, 4)
        if number > 0:
            band_offset = rng.uniform(*kind.band_offset) * 1e-3 * microscope.convergence_angle
            foil, to_first = _remounted(rng, first, orientation, band_offset)
            microscope = replace(microscope, focus_depth=-rng.uniform(*kind.focus_above))
        counts, truth = recorded_scan(rng, kind, microscope, foil, orientation, shape, to_scan)
        truth["series"] = {"to_a": to_first.tolist(), "g": g, "zone_axis": zone_axis}
        truth |= {"shape": shape, "is_mirrored": to_scan[1]}
        truth["junctions_nm"] = junctions_of(foil).tolist()
        truth["split_width_nm"] = foil.split_width
        y, x = microscope.pixel_size * np.indices(shape)
        truth["faces_nm"] = np.round(foil.faces_at(x, y), 1).tolist()
        scans.append((counts, truth))
    return scans


def _with_climb(foil: PreparedFoil, amplitude: float) -> PreparedFoil:
    """Let every other line wave out of its plane by up to an amplitude in nm; its ends stay."""
    lines = list(foil.specimen.dislocations)
    for number, line in list(enumerate(lines))[::2]:
        points = resample(line.points, CLIMB_STEP_NM)
        along = arc_length(points)
        n_bows = max(round(2 * along[-1] / CLIMB_PERIOD_NM), 1)
        height = amplitude * min(2 * along[-1] / CLIMB_PERIOD_NM, 1)
        normal = unit(np.cross(line.burgers, points[-1] - points[0]))
        offsets = height * np.sin(np.pi * n_bows * along / along[-1])
        lines[number] = replace(line, points=points + np.outer(offsets, normal))
    return replace(foil, specimen=replace(foil.specimen, dislocations=tuple(lines)))


def _orientations(
    rng: np.random.Generator, material: str, route: list[tuple]
) -> list[FoilOrientation]:
    """Return orientations off their zone axes, which follow from the first by a mere tilt."""
    while True:
        foils = [_off_zone(rng, material, zone_axis, g) for zone_axis, g in route]
        first = foils[0].matrix
        tilts = [Rotation.align_vectors([0, 0, 1], first @ foil.matrix[2])[0] for foil in foils]
        if max(np.degrees(tilt.magnitude()) for tilt in tilts) < MAX_TILT_DEG:
            return [
                rotated_foil(foil, tilt.as_matrix() @ first @ foil.matrix.T)
                for foil, tilt in zip(foils, tilts, strict=True)
            ]


def _off_zone(
    rng: np.random.Generator, material: str, zone_axis: tuple, g: tuple
) -> FoilOrientation:
    on_axis = FoilOrientation(material, zone_axis, g, rng.uniform(-180, 180))
    off_zone = np.radians(rng.uniform(*OFF_ZONE_DEG) * rng.choice([-1, 1]))
    about_g = Rotation.from_rotvec(off_zone * on_axis.plane_normal(g))
    return rotated_foil(on_axis, about_g.as_matrix())


def _remounted(
    rng: np.random.Generator, foil: PreparedFoil, orientation: FoilOrientation, band_offset: float
) -> tuple[PreparedFoil, np.ndarray]:
    """Return a foil after it was tilted and has moved, and the map (3, 4) back to where it was."""
    direction = rng.uniform(0, 2 * np.pi)
    shift = rng.uniform(*SHIFT_NM) * np.array([np.cos(direction), np.sin(direction)])
    excitation_error = band_offset * float(np.linalg.norm(orientation.g_vector()))
    remounted = remount_foil(foil, orientation, excitation_error, shift)
    return remounted, remounted.to_first


def is_open_network(foil: PreparedFoil) -> bool:
    """Return whether a foil has some junctions in its field, and nearly all are apart."""
    nodes = junctions_of(foil)
    nodes = nodes[((nodes[:, :2] > 0) & (nodes[:, :2] < foil.specimen.size)).all(axis=1)]
    n_crowded = len(cKDTree(nodes).query_pairs(MIN_OPEN_ARM_NM))
    return len(nodes) >= MIN_OPEN_JUNCTIONS and n_crowded <= len(nodes) // 4


def junctions_of(foil: PreparedFoil) -> np.ndarray:
    """Return the points (n, 3) in the foil at which three or more arms end."""
    ends = np.reshape([line.points[[0, -1]] for line in foil.specimen.dislocations], (-1, 3))
    groups = cKDTree(ends).query_ball_point(ends, 0.01)
    nodes = ends[sorted({min(group) for group in groups if len(group) >= 3})]
    return nodes[foil.contains(nodes)]
