"""Whole fields of specimens that are no clean foils, each in eight micrographs.

Images, notes and truths are those of `fields.ground`. Loops and partials are true lines of these
kinds. The first truth also has the `faults`, and the `other_lines` of a second grain.
"""

from __future__ import annotations

from pathlib import Path
from typing import NamedTuple

import numpy as np

from benchmarks.fields.ground import FOLDER, METALS, Mounting, Plan, record_field
from benchmarks.scans.image_ground import save_area
from benchmarks.specimens.contents import Contents, bend_further
from hyperspy_stereo.lines.series.poses import inverse_pose, moved_points
from hyperspy_stereo.simulation.specimens.remounting import RemountedFoil

FIRST_SEEDS = {"development": 124_100, "frozen": 124_200}
N_SPECIMENS = 24
SIDE_PX = 288
PIXELS_NM = {"BF-STEM": 2.3, "ADF-STEM": 2.5, "BF-TEM": 2.6, "DF-TEM": 2.6, "WB-TEM": 2.2}
THINNING = 0.75  # of the foils of clean fields, for lamellae and irradiated foils

NICKEL, STEEL, IRON, ALUMINIUM, COPPER, TITANIUM, IRON_001 = METALS
NITRIDE = (
    "GaN",
    [
        ((1, -1, 0, 0), (1, 1, -2, 0)),
        ((1, -1, 0, 0), (0, 0, 0, 2)),
        ((1, -1, 0, 0), (1, 1, -2, 2)),
        ((1, -2, 1, 0), (1, 0, -1, 0)),
    ],
    (130, 220),
)


class Kind(NamedTuple):
    """The `features` of some specimens, and the `metals` and `modes` that take turns in them."""

    features: tuple[str, ...]
    metals: tuple[tuple, ...]
    modes: tuple[str, ...]


KINDS = {
    "lamella": Kind(
        ("curtains", "damage", "bent"), (STEEL, IRON, NICKEL), ("BF-TEM", "BF-STEM", "BF-TEM")
    ),
    "faulted": Kind(
        ("faults", "ribbons"), (STEEL, COPPER, NICKEL), ("BF-TEM", "BF-STEM", "WB-TEM")
    ),
    "irradiated": Kind(("loops",), (IRON, IRON_001, NICKEL), ("BF-STEM", "BF-TEM", "BF-STEM")),
    "aged": Kind(
        ("precipitates", "particles"), (NICKEL, ALUMINIUM, IRON), ("BF-TEM", "BF-TEM", "BF-STEM")
    ),
    "deformed": Kind(("tangles",), (NICKEL, IRON, COPPER), ("BF-STEM", "ADF-STEM", "BF-TEM")),
    "film": Kind(("film",), (NITRIDE,), ("WB-TEM", "WB-TEM", "BF-TEM")),
    "grains": Kind(("grain", "edge"), (STEEL, IRON, TITANIUM), ("BF-TEM", "BF-STEM", "BF-TEM")),
    "damaged": Kind(
        ("loops", "damage", "curtains"), (IRON_001, IRON, STEEL), ("BF-STEM", "WB-TEM", "ADF-STEM")
    ),
}


def plan_specimen(number: int) -> tuple[str, Plan]:
    """Return the kind and the plan of a specimen."""
    turn, index = divmod(number, len(KINDS))
    name, kind = list(KINDS.items())[index]
    material, route, thickness = kind.metals[turn % len(kind.metals)]
    mode = kind.modes[turn % len(kind.modes)]
    if {"loops", "curtains"} & set(kind.features):
        thickness = tuple(THINNING * limit for limit in thickness)
    return name, Plan(mode, PIXELS_NM[mode], SIDE_PX, material, route, thickness, turn % 2 == 1)


def specimen_path(half: str, number: int, folder: Path = FOLDER) -> Path:
    """Return the file of the truth of a specimen, which is simulated if it is missing."""
    name, plan = plan_specimen(number)
    path = folder / f"{half}-specimens" / f"{number:02d}_{name}_{plan.mode}.json"
    if not path.exists():
        save_area(path, *simulate_specimen(FIRST_SEEDS[half] + number, plan, KINDS[name].features))
    return path


def simulate_specimen(seed: int, plan: Plan, features: tuple[str, ...]) -> tuple[np.ndarray, dict]:
    """Return the eight images of a specimen, and its settings, notes and truths."""
    rng = np.random.default_rng(seed)
    mounting = Mounting.draw(rng, plan)
    if "bent" in features:
        mounting = bend_further(rng, mounting)
    contents = Contents.draw(rng, plan, mounting.level, features)
    simulated = [contents.simulate(rng, plan, mounting, setting) for setting in mounting.settings]
    bare_images, foils = map(list, zip(*simulated, strict=True))
    images, area = record_field(rng, plan, mounting, bare_images, foils)
    area["truths"][0] |= {
        "faults": _describe_faults(foils[0]),
        "other_lines": [line.round(1).tolist() for line in list_other_lines(contents, foils[0])],
    }
    return images, area


def list_other_lines(contents: Contents, foil: RemountedFoil) -> list[np.ndarray]:
    """Return the points (n, 3) of each line of the second grain, in the frame of a tilted foil."""
    if contents.second_grain is None:
        return []
    lines = contents.second_grain.foil.specimen.dislocations
    return [moved_points(inverse_pose(foil.to_first), line.points) for line in lines]


def _describe_faults(foil: RemountedFoil) -> list[dict]:
    """Return the normal of each fault, and points that cover it within the foil."""
    faults = []
    for fault in foil.specimen.faults:
        along = np.linspace(0, len(fault.edge_a) - 1, 300)
        first, second = (
            np.transpose([np.interp(along, range(len(edge)), axis) for axis in edge.T])
            for edge in (fault.edge_a, fault.edge_b)
        )
        points = np.linspace(first, second, 12).reshape(-1, 3)
        normal = np.linalg.svd(points - points.mean(axis=0), full_matrices=False)[2][-1]
        is_in_field = ((points[:, :2] > 0) & (points[:, :2] < foil.specimen.size)).all(axis=1)
        points = points[is_in_field & foil.contains(points)]
        if len(points) and not np.allclose(fault.edge_a[0], fault.edge_b[0]):  # as in a loop
            faults.append({"normal": normal.tolist(), "points_nm": points.round(1).tolist()})
    return faults
