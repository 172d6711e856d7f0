"""What images at one g tell of the Burgers vectors of dislocations.

    python -m benchmarks lines burgers                      tables of docs/measured/burgers.txt
    python -m benchmarks lines burgers contrast --first 0   the seeds that constants were chosen on
    python -m benchmarks lines burgers lines --foils 2      fewer foils of each crystal

contrast: which |g.b| the image of a single dislocation shows, by dose. Every scene is one straight
or bent line in a foil of one of several crystals, drawn with its reflection, excitation error,
thickness, depth, direction and Burgers vector, seen exactly by the simulator's slow field, with
counting noise at each dose (electrons per pixel in the perfect foil). The analysis knows crystal,
reflection, excitation error and thickness as well as a microscopist does (0.001 nm^-1 and 3 %), the
line as well as a reconstruction does (0.3 px across, 2 nm in depth), and not at which absolute
depth the line lies: that is found too. All perfect Burgers vectors of the crystal are candidates.
Columns: share of scenes whose |g.b| is named rightly, named wrongly, and not named; median error of
the absolute depth where it is named rightly.

lines: what `burgers_candidates` says of the lines of whole foils, detected in a stereo pair and
matched. Zone axes, g and dislocations are drawn; faulted loops are not judged, as their b is no
translation of the lattice. Columns: lines that run along a true one; Burgers vectors that a line
may have, on average, and how often the true one is among them; lines whose Burgers vector is named,
and how many of these rightly; the same where the type of the line's Burgers vector is given, as
`kind`.
"""

from __future__ import annotations

import argparse
import time
import warnings

import hyperspy.api as hs
import numpy as np
from diffpy.structure import Atom, Lattice, Structure
from orix.crystal_map import Phase
from scipy.spatial import cKDTree

from hyperspy_stereo.crystal.burgers import burgers_vectors
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.crystallography.evidence import candidate_images
from hyperspy_stereo.simulation import (
    Dislocation,
    FoilOrientation,
    Microscope,
    bright_dark_field,
    random_specimen,
    simulate_stereo_pair,
)
from hyperspy_stereo.simulation.specimens.foil import random_orientation

FIRST = 40_000
"""First seed of the table; constants were chosen on seeds from 0."""
DOSES = (2, 10, 50, 500, 5000)
SIDE = 56
ARRANGEMENTS = ("line", "threading", "loop", "pile-up")
ALONG = 8.0
"""nm; a line that is farther from every true one is none."""
FOILS = (
    ("TiAl", (1, 1, 0), (0, 0, 2)),
    ("TiAl", (1, 1, 0), (1, -1, 1)),
    ("Al", (0, 0, 1), (2, 0, 0)),
    ("Al", (0, 0, 1), (2, 2, 0)),
    ("Ni", (1, 1, 0), (1, -1, 1)),
    ("Ni", (0, 0, 1), (2, 2, 0)),
    ("Si", (1, 1, 0), (2, -2, 0)),
    ("GaN", (1, 0, 0), (0, 0, 2)),
)


def scene(seed: int):
    """Generator, foil, beam, thickness, pixel, line (px), candidates, true ``|g.b|``, image."""
    rng = np.random.default_rng(seed)
    foil = FoilOrientation(*FOILS[seed % len(FOILS)], azimuth=rng.uniform(0, 360))
    beam = foil.two_beam(s=rng.uniform(0.0, 0.02))
    thickness, pixel = rng.uniform(80, 220), rng.uniform(1.0, 2.0)
    vectors = [b for b in burgers_vectors(foil.crystal) if not b.partial]
    vectors = [b for b in vectors if next(v for v in b.uvw if v) > 0]
    candidates = [foil.matrix @ np.array(b.cartesian) for b in vectors]
    visible = [i for i, b in enumerate(candidates) if abs(beam.g @ b) > 0.1]
    kinds = sorted({round(abs(float(beam.g @ candidates[i])), 3) for i in visible})
    wanted = kinds[rng.integers(len(kinds))]
    same = [i for i in visible if abs(abs(beam.g @ candidates[i]) - wanted) < 0.01]
    truth = same[rng.integers(len(same))]
    turn, bend = rng.uniform(0, np.pi), rng.uniform(-4, 4)
    t = np.linspace(-1, 1, 25)
    along, across = np.array([[np.cos(turn), np.sin(turn)], [-np.sin(turn), np.cos(turn)]])
    xy = (SIDE - 1) / 2 + 26 * np.outer(t, along) + bend * np.outer(t**2 - 0.5, across)
    half = rng.uniform(0.0, 0.4) * thickness
    middle = rng.uniform(half + 5, thickness - half - 5)
    line = np.column_stack([xy, (middle + half * t) / pixel])
    b = candidates[truth] * rng.choice([-1, 1])
    grid = np.arange(SIDE) * pixel
    image, _ = bright_dark_field(Dislocation(line * pixel, b), beam, thickness, grid, grid)
    return rng, foil, beam, thickness, pixel, line, candidates, wanted, image


def answers(seed: int, doses=DOSES) -> list[tuple[float, float | None, float, float]]:
    """True |g.b|, the answer, log ratio and error of the absolute depth (nm) at each dose."""
    rng, foil, beam, thickness, pixel, line, candidates, truth, image = scene(seed)
    known = foil.two_beam(beam.s + rng.normal(0, 0.001))
    believed = thickness * (1 + rng.normal(0, 0.03))
    level = float(np.median(image))
    seen = line + np.array([*rng.normal(0, 0.3, 2), rng.normal(0, 2.0) / pixel])
    shallowest = seen[:, 2].min() * pixel
    relative = seen - (0, 0, shallowest / pixel)  # parallax knows depths but for a constant
    room = believed - np.ptp(seen[:, 2]) * pixel
    models = candidate_images(
        image.shape, relative, candidates, known, believed,
        pixel_size=pixel, depths=np.linspace(0, room, max(int(room / 12), 2)),
    )  # fmt: skip
    out = []
    for dose in doses:
        found = models.evidence(rng.poisson(dose * image / level), dose**0.5)
        depth = found.depth[int(found.chi2.argmin())]
        out.append((truth, found.answer, found.log_ratio, depth - shallowest))
    return out


def materials() -> dict:
    """Crystals by what they are."""
    cells = {
        "Fe, b.c.c.": (229, (2.866, 2.866, 2.866, 90, 90, 90), "Fe", [(0, 0, 0)]),
        "Ti, h.c.p.": (194, (2.951, 2.951, 4.684, 90, 90, 120), "Ti", [(1 / 3, 2 / 3, 0.25)]),
    }
    own = {
        name: Phase(
            element,
            space_group=group,
            structure=Structure([Atom(element, at) for at in places], Lattice(*cell)),
        )
        for name, (group, cell, element, places) in cells.items()
    }
    return {"Al, f.c.c.": "Al", "Ni, f.c.c.": "Ni", **own, "TiAl": "TiAl", "GaN": "GaN"}


def foil_of_lines(material, seed: int):
    """The network of a foil in the frame of its crystal, and the specimen."""
    drawn = random_orientation(crystal(material), np.random.default_rng(seed))
    foil = FoilOrientation(drawn.crystal, drawn.zone_axis, drawn.g, azimuth=90)
    specimen = random_specimen(
        seed, size=(256, 256), thickness=130, n_lines=9, kinds=ARRANGEMENTS,
        distractors=False, orientation=foil, n_boundaries=0,
    )  # fmt: skip
    pair, truth = simulate_stereo_pair(specimen, Microscope(dose=3000), stereo_angle=6.5, seed=seed)
    network = pair.detect_dislocations().reconstruct()
    return network.in_crystal(foil), truth.specimen, truth.pixel_size


def judged(lines, specimen, pixel_size: float) -> list[tuple]:
    """Of each line: vectors left, the true one among them, named, rightly; the same by type."""
    foil, network = lines.foil, lines.network
    vectors = burgers_vectors(foil.crystal)
    trees = []
    for line in specimen.dislocations:
        corners = np.asarray(line.points)[:, :2]
        at = np.linspace(0, len(corners) - 1, 40 * len(corners))
        dense = [np.interp(at, np.arange(len(corners)), c) for c in corners.T]
        trees.append(cKDTree(np.column_stack(dense)))
    tables = {None: lines.burgers_candidates().set_index("line")}
    rows = []
    for number in tables[None].index:
        xy = network.points_in_scan[network.line_index == number, :2] * pixel_size
        away = [np.median(tree.query(xy)[0]) for tree in trees]
        if min(away) > ALONG:
            continue
        b = specimen.dislocations[int(np.argmin(away))].burgers
        same = [v for v in vectors if _parallel(foil.burgers(v.uvw), b)]
        if same[0].partial:
            continue
        kind, names = same[0].kind, {v.label for v in same}
        if kind not in tables:
            tables[kind] = lines.burgers_candidates(kind).set_index("line")
        plain, typed = (tables[k].loc[number] for k in (None, kind))
        among = bool(names & set(plain.candidates.split(", ")))
        verdicts = [(row.left == 1, row.candidate in names) for row in (plain, typed)]
        rows.append((plain.left, among, *verdicts[0], *verdicts[1]))
    return rows


def _parallel(one: np.ndarray, other: np.ndarray) -> bool:
    """Whether two Burgers vectors are the same but for their sign."""
    return min(np.linalg.norm(one - other), np.linalg.norm(one + other)) < 1e-4


def table_of_lines(foils: int, first: int) -> None:
    print(f"Burgers vectors of lines by one g: {foils} foils of each crystal, seeds from {first}")
    print(" " * 47 + "named       named, type known")
    print("crystal      lines   left   true one left   lines   right       lines   right")
    total = []
    for name, material in materials().items():
        rows = []
        for seed in range(first, first + foils):
            rows += judged(*foil_of_lines(material, seed))
        total += rows
        print(_row(name, rows), flush=True)
    print(_row("all", total))


def _row(name: str, rows: list[tuple]) -> str:
    left, among, named, right, typed, typed_right = np.array(rows, float).T
    return (
        f"{name:12s}{len(rows):6d}{left.mean():7.1f}{100 * among.mean():14.0f} %{named.sum():8.0f}"
        f"{right.sum():8.0f}{typed.sum():12.0f}{typed_right.sum():8.0f}"
    )


def table_of_contrast(scenes: int, first: int) -> None:
    begin = time.process_time()
    found = [answers(seed) for seed in range(first, first + scenes)]
    seconds = (time.process_time() - begin) / len(found) / len(DOSES)
    print(f"{scenes} dislocations, seeds from {first}; {len(FOILS)} foils")
    print("electrons per pixel   right   wrong   cannot tell   depth error, nm")
    for k, dose in enumerate(DOSES):
        rows = [one[k] for one in found]
        right = np.array([a is not None and abs(a - truth) < 0.01 for truth, a, *_ in rows])
        silent = np.array([a is None for _, a, *_ in rows])
        depth = np.array([abs(row[3]) for row in rows])
        cells = [100 * right.mean(), 100 * (~right & ~silent).mean(), 100 * silent.mean()]
        error = np.median(depth[right]) if right.any() else np.nan
        print(f"{dose:19d}{cells[0]:6.0f} %{cells[1]:6.0f} %{cells[2]:12.0f} %{error:14.1f}")
    print(f"{seconds:.1f} s of processor for each answer")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("table", nargs="?", choices=("contrast", "lines"), help="default: both")
    parser.add_argument("--scenes", type=int, default=48, help="of contrast")
    parser.add_argument("--foils", type=int, default=8, help="of each crystal, for lines")
    parser.add_argument("--first", type=int, default=FIRST, help="seed")
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    hs.preferences.General.show_progressbar = False
    if options.table != "lines":
        table_of_contrast(options.scenes, options.first)
    if options.table is None:
        print()
    if options.table != "contrast":
        table_of_lines(options.foils, options.first)


if __name__ == "__main__":
    main()
