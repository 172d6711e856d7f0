"""Diameters and number of small loops, and the density without them, on simulated scans.

The errors that `lines/loops.py` states are those of the development scans; the frozen scans check
them. The true number counts all loops of the field, also those that the reflection hides.
"""

from __future__ import annotations

import argparse
import warnings
from pathlib import Path
from typing import NamedTuple

import numpy as np
from scipy.spatial import cKDTree

from benchmarks.scans.line_scores import LOOP_TOLERANCE_NM
from benchmarks.scans.proving_ground import ALLOYS, FOLDER, load_scan, save_scan, simulated_scan
from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.geometry.polyline import arc_length

FIRST_SEEDS = {"development": 67_100, "frozen": 67_200}
N_SCANS = 8
SCAN_SHAPE = (64, 64)
MIN_AVERAGED_LOOPS = 5


class Comparison(NamedTuple):
    """The found loops of a scan that lie on a true one, and counts of all; lengths are in nm."""

    diameters: np.ndarray
    errors: np.ndarray
    true_diameters: np.ndarray
    n_found: int
    n_true: int
    length_of_loops: float
    length_of_others: float
    true_visible_length_of_others: float


def scan_paths(half: str) -> list[Path]:
    """Return the files of the truth of either half; missing scans are simulated."""
    paths = []
    for seed in range(FIRST_SEEDS[half], FIRST_SEEDS[half] + N_SCANS):
        paths.append(FOLDER / "loops" / f"{seed}.json")
        if not paths[-1].exists():
            save_scan(paths[-1], *simulated_scan(seed, ALLOYS["loops"], SCAN_SHAPE))
    return paths


def compare(network: DislocationNetwork, truth: dict) -> Comparison:
    """Pair each small loop of a network with the true loop at its position in the image."""
    true_loops = [line for line in truth["lines"] if line["kind"] == "loop"]
    rings = [np.array(line["points_nm"]) for line in true_loops]
    true_diameters = np.array([arc_length(ring)[-1] / np.pi for ring in rings])
    visible_length = 0.0
    for line in truth["lines"]:
        if line["kind"] != "loop" and abs(line["g_dot_b"]) > 0.5:
            visible_length += (
                np.diff(arc_length(np.array(line["points_nm"]))) @ line["in_field"][1:]
            )

    loops = network.small_loops()
    lines = network.split_by_line(network.view_geometry.upright(network.points))
    centres = np.reshape([lines[index][1:, :2].mean(axis=0) for index in loops.lines], (-1, 2))
    distances, nearest = cKDTree([ring[1:, :2].mean(axis=0) for ring in rings]).query(centres)
    is_true = distances < np.maximum(true_diameters[nearest] / 2, LOOP_TOLERANCE_NM)
    length_of_loops = network.line_lengths[loops.lines].sum()
    return Comparison(
        diameters=loops.diameters[is_true],
        errors=loops.diameter_errors[is_true],
        true_diameters=true_diameters[nearest[is_true]],
        n_found=len(loops),
        n_true=sum(np.mean(line["in_field"]) >= 0.5 for line in true_loops),
        length_of_loops=length_of_loops,
        length_of_others=network.total_length - length_of_loops,
        true_visible_length_of_others=visible_length,
    )


def print_scores(scans: list[Comparison]) -> None:
    """Print the scores of all scans together."""
    pooled = Comparison(*map(np.hstack, zip(*scans, strict=True)))
    deviations = pooled.diameters - pooled.true_diameters
    relative = deviations / pooled.diameters
    of_means = [
        1 - scan.true_diameters.mean() / scan.diameters.mean()
        for scan in scans
        if len(scan.diameters) >= MIN_AVERAGED_LOOPS
    ]
    others = pooled.length_of_others.sum() / pooled.true_visible_length_of_others.sum()
    loops = pooled.length_of_loops.sum() / pooled.true_visible_length_of_others.sum()
    print(f"{len(scans)} scans, {pooled.n_found.sum()} loops found, {len(relative)} on a true one")
    print(f"found over true number: {pooled.n_found.sum() / pooled.n_true.sum():.2f}")
    print(f"found over true diameter: {pooled.diameters.sum() / pooled.true_diameters.sum():.2f}")
    print(f"relative rms error of a diameter: {np.sqrt(np.mean(relative**2)):.2f}")
    print(f"relative rms error of a scan's mean: {np.sqrt(np.mean(np.square(of_means))):.2f}")
    for n_sigmas in (1, 2):
        fraction = np.mean(np.abs(deviations) <= n_sigmas * pooled.errors)
        print(f"diameters within {n_sigmas} stated sigma: {fraction:.2f}")
    print(
        f"length over that of the visible network: {others + loops:.2f}, without loops {others:.2f}"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("half", nargs="?", default="development", choices=FIRST_SEEDS)
    parser.add_argument("--recorded", type=Path, help="the .json of another program's scan")
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    comparisons = []
    for path in [options.recorded] if options.recorded else scan_paths(options.half):
        scan, truth = load_scan(path)
        lines = scan.reconstruct(truth["alpha_mrad"], truth["defocus_sign"], show_progressbar=False)
        comparisons.append(compare(lines, truth))
    print_scores(comparisons)


if __name__ == "__main__":
    main()
