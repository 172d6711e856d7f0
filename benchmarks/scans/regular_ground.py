"""Scans of regular structures without fringes or flicker, which the cleaning must leave alone.

They are kept like those of `proving_ground`. In every second round of the kinds, the lines run
nearly along the Kikuchi band, where they resemble lattice fringes most.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import numpy as np

from benchmarks.scans.proving_ground import (
    FOLDER,
    Kind,
    drawn_foil,
    drawn_microscope,
    recorded_scan,
    save_scan,
)
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.simulation.dislocation import Dislocation, StackingFault
from hyperspy_stereo.simulation.specimens.deformed import usual_orientation
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil
from hyperspy_stereo.simulation.specimens.systems import choose_glide

SHAPE, N_SCANS = (48, 48), 30
FIRST_SEEDS = {"development": 106_100, "frozen": 106_200}
SPARSE = Kind(
    crystals=(*Kind.crystals, "Si"),
    convergence_angle=(28, 55),
    thickness=(90, 160),
    density=(0.2e-4, 0.6e-4),
    row_jitter=(0, 0.15),
)
KINDS = {
    "wall": SPARSE,
    "pile_up": SPARSE,
    "lamellae": SPARSE,
    "faults": replace(SPARSE, features=("faults",)),
    "thickness_fringes": replace(SPARSE, features=("edge",)),
}
SPACING_NM, HALF_LENGTH_NM = (11.0, 30.0), 400.0
LINE_SLOPES = {"wall": (0.0, 0.3), "pile_up": (0.6, 1.2), "lamellae": (0.0, 0.0)}


def regular_paths(half: str, folder: Path = FOLDER, n_scans: int | None = None) -> list[Path]:
    """Return the files of the truth of a half; missing ones are simulated."""
    paths = []
    for number in range(n_scans or N_SCANS):
        round_number, index = divmod(number, len(KINDS))
        name = list(KINDS)[index]
        paths.append(folder / f"{half}-regular" / f"{name}_{round_number}.json")
        if not paths[-1].exists():
            scan = simulate_regular(FIRST_SEEDS[half] + number, name, round_number % 2 == 1)
            save_scan(paths[-1], *scan)
    return paths


def simulate_regular(seed: int, name: str, is_along_band: bool) -> tuple[np.ndarray, dict]:
    """Return the counts of a scan of one of the `KINDS`, and its truth."""
    rng, kind = np.random.default_rng(seed), KINDS[name]
    microscope = drawn_microscope(rng, kind)
    microscope = replace(microscope, scan=replace(microscope.scan, row_gain=0.0))
    material, off_zone = str(rng.choice(kind.crystals)), rng.uniform(*kind.off_zone)
    orientation = usual_orientation(rng, material, off_zone, rng.uniform(-180, 180))
    foil = drawn_foil(rng, kind, microscope, orientation, SHAPE)
    if name in LINE_SLOPES:
        from_g = rng.normal(0, 3) if is_along_band else rng.uniform(0, 180)
        foil = _with_array(rng, foil, orientation, name, np.radians(orientation.azimuth + from_g))
    to_scan = rng.uniform(-180, 180), False
    return recorded_scan(rng, kind, microscope, foil, orientation, SHAPE, to_scan)


def _with_array(
    rng: np.random.Generator,
    foil: PreparedFoil,
    orientation: FoilOrientation,
    name: str,
    azimuth: float,
) -> PreparedFoil:
    """Return a foil with lines or steep faults that repeat along an `azimuth` in rad."""
    specimen, spacing = foil.specimen, rng.uniform(*SPACING_NM)
    across = np.array([np.cos(azimuth), np.sin(azimuth), 0])
    along = np.array([-across[1], across[0], rng.uniform(*LINE_SLOPES[name])])
    step = spacing * (across + np.array([0, 0, rng.uniform(-0.4, 0.4) * (name == "wall")]))
    middle = np.append(specimen.size, specimen.thickness) / 2
    first = middle + np.outer([-HALF_LENGTH_NM, HALF_LENGTH_NM], along)
    n_each_side = int(np.hypot(*specimen.size) / spacing / 2) + 1
    chords = [first + number * step for number in range(-n_each_side, n_each_side + 1)]
    burgers = choose_glide(orientation, rng, 1.0).burgers
    if name == "lamellae":
        down = specimen.thickness * np.array([0, 0, 1]) + rng.uniform(0.3, 0.6) * step
        faults = tuple(StackingFault(chord - down, chord + down, burgers / 3) for chord in chords)
        return replace(foil, split_width=0.0, specimen=replace(specimen, faults=faults))
    lines = [
        part for chord in chords for part in foil.cut(Dislocation(chord, burgers, extend=False))
    ]
    specimen = replace(specimen, dislocations=(*specimen.dislocations, *lines), kinds=())
    return replace(foil, split_width=0.0, specimen=specimen)
