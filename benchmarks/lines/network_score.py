"""Does the score against a reference rank damaged networks as their accuracy does?

    python -m benchmarks lines network-score [--recorded FOLDER]

The true lines of some scans, or of the fields in a FOLDER, are damaged in known ways with three
seeds. Beside the score stands the plain F1 of the length that is at its depth, within 3 px and 12 %
of the true thickness. Last come time and memory for many lines.
"""

from __future__ import annotations

import argparse
import json
import time
import tracemalloc
import warnings
from collections.abc import Iterator
from pathlib import Path

import numpy as np
import pandas as pd
from scipy.ndimage import gaussian_filter1d
from scipy.spatial import cKDTree
from scipy.stats import kendalltau

from benchmarks.scans.line_scores import DEPTH_TOLERANCE, RADIUS_PX
from benchmarks.scans.proving_ground import FOLDER, scan_paths
from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.geometry.polyline import evenly

Lines = list[np.ndarray]
MIN_LENGTH_NM, N_SEEDS, N_OWN_SCANS = 40, 3, 16


def as_network(lines: Lines, pixel_size: float) -> DislocationNetwork:
    """Return a network of some lines in nm."""
    line_index = np.repeat(np.arange(len(lines)), [len(line) for line in lines])
    return DislocationNetwork(np.vstack(lines), line_index, units="nm", pixel_size=pixel_size)


def join_neighbours(lines: Lines) -> Lines:
    """Return the lines, with a bridge between the nearest ends of each two that do not meet."""
    ends = np.vstack([line[[0, -1]] for line in lines])
    gaps = np.linalg.norm(ends[:, None] - ends, axis=2)
    owners = np.arange(len(ends)) // 2
    gaps[(owners[:, None] == owners) | (gaps < 5)] = np.inf
    bridges = []
    while np.isfinite(gaps).any() and len(bridges) < len(lines) / 3:
        one, other = np.unravel_index(gaps.argmin(), gaps.shape)
        bridges.append(evenly(ends[[one, other]], 1.0))
        is_used = np.isin(owners, owners[[one, other]])
        gaps[is_used] = gaps[:, is_used] = np.inf
    return lines + bridges


def damage(lines: Lines, thickness: float, rng: np.random.Generator) -> Iterator[tuple[str, Lines]]:
    """Yield the name and the lines of each kind of damage."""
    points = np.vstack(lines)
    centre = points.mean(axis=0)
    slopes = np.linalg.lstsq((points - centre)[:, :2], (points - centre)[:, 2], rcond=None)[0]
    to_foil = np.eye(3)
    to_foil[:2, 2] = -slopes
    in_foil = [(line - centre) @ to_foil for line in lines]

    def from_foil(changed: Lines) -> Lines:
        return [line @ np.linalg.inv(to_foil) + centre for line in changed]

    def raised(line: np.ndarray, heights: np.ndarray | float) -> np.ndarray:
        return line + np.multiply.outer(heights, (0, 0, 1))

    def wander(line: np.ndarray) -> np.ndarray:
        heights = gaussian_filter1d(rng.normal(size=len(line) + 200), 15)
        return raised(line, 0.03 * thickness * heights[: len(line)] / heights.std())

    middles = np.array([line.mean(axis=0) * (1, 1, 0) for line in in_foil])
    shifts = rng.permutation(middles) - middles
    yield "noisy depths", [wander(line) for line in lines]
    yield "cut once", [part[2:-2] for line in lines for part in np.array_split(line, 2)]
    yield "falsely joined", join_neighbours(lines)
    yield "a third lost", [lines[k] for k in rng.permutation(len(lines))[len(lines) // 3 :]]
    yield "random depths", [raised(line, rng.normal(0, thickness / 3)) for line in lines]
    yield "flat", from_foil([line * (1, 1, 0) for line in in_foil])
    yield "mirrored", from_foil([line * (1, 1, -1) for line in in_foil])
    yield "exchanged", from_foil([line + step for line, step in zip(in_foil, shifts, strict=True)])
    yield "turned", from_foil([line * (-1, -1, 1) for line in in_foil])


def compute_plain_f1(lines: Lines, true_lines: Lines, truth: dict) -> float:
    """Return the F1 of the points that have a partner within the tolerances of the benchmarks."""
    radius = RADIUS_PX * truth["step_nm"]
    scale = np.array([radius, radius, DEPTH_TOLERANCE * truth["thickness_nm"]])
    found, true = np.vstack(lines) / scale, np.vstack(true_lines) / scale
    precision = np.mean(cKDTree(true).query(found, p=np.inf)[0] < 1)
    recall = np.mean(cKDTree(found).query(true, p=np.inf)[0] < 1)
    return float(2 * precision * recall / (precision + recall)) if recall else 0.0


def score_damage(truth: dict, seed: int) -> pd.DataFrame:
    """Return score, chance and plain F1 for each kind of damage to the lines of a field."""
    in_field = (np.array(line["points_nm"])[line["in_field"]] for line in truth["lines"])
    true_lines = [line for line in in_field if len(line) >= MIN_LENGTH_NM]
    rows = {}
    for name, lines in damage(true_lines, truth["thickness_nm"], np.random.default_rng(seed)):
        score = as_network(lines, truth["step_nm"]).topology_score(true_lines)
        rows[name] = score.similarity, score.chance, compute_plain_f1(lines, true_lines, truth)
    return pd.DataFrame(rows, index=["score", "chance", "F1"]).T


def measure_cost(n_lines: int) -> tuple[float, float]:
    """Return the seconds and megabytes for so many lines of 300 nm, at a constant density."""
    rng = np.random.default_rng(0)
    starts = rng.uniform(0, 1, (n_lines, 3)) * (*[150 * np.sqrt(n_lines)] * 2, 20)
    steps = np.column_stack([rng.normal(0, 180, (n_lines, 2)), np.full(n_lines, 150)])
    lines = [
        np.linspace(start, start + step, 100) for start, step in zip(starts, steps, strict=True)
    ]
    network = as_network([line + rng.normal(0, 1, line.shape) for line in lines], 3.0)
    start = time.process_time()
    network.topology_score(lines)
    seconds = time.process_time() - start
    tracemalloc.start()
    network.topology_score(lines)
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    return seconds, peak / 1e6


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--folder", type=Path, default=FOLDER, help="where scans are kept")
    parser.add_argument("--recorded", type=Path, help="take the fields *_a.json in this folder")
    options = parser.parse_args()
    warnings.simplefilter("ignore")
    if options.recorded:
        paths = sorted(options.recorded.glob("*_a.json"))
    else:
        paths = scan_paths("frozen", options.folder, N_OWN_SCANS)
    truths = [json.loads(path.read_text(encoding="utf-8")) for path in paths]
    tables = [score_damage(truth, seed) for truth in truths for seed in range(N_SEEDS)]
    means = pd.concat(tables).groupby(level=0, sort=False).mean()
    print(f"means of {len(paths)} fields\n{means.to_string(float_format='{:.2f}'.format)}")
    taus = [kendalltau(table.score, table.F1).statistic for table in tables]
    print(f"Kendall's tau of score and F1: {np.mean(taus):.2f}, at least {min(taus):.2f}")
    (seconds, megabytes), (more_seconds, more_megabytes) = measure_cost(1000), measure_cost(4000)
    print(f"1000 lines: {seconds:.1f} s, {megabytes:.0f} MB of arrays")
    time_ratio, memory_ratio = more_seconds / seconds, more_megabytes / megabytes
    print(f"4000 lines: {time_ratio:.1f} times the time, {memory_ratio:.1f} times the memory")


if __name__ == "__main__":
    main()
