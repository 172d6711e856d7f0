"""The whole network from the scans of a series: lines, Burgers vectors, junctions, and the time.

    python -m benchmarks scans series [frozen development speed] [--areas N] [--hints]

frozen  For each area of a half of `series_ground`, the figures of `series_scores`; then their means
        for each route and for all areas, how often vectors and junctions of a stated
        probability are right, and how often the interval of the density contains the truth.
speed   Three lazy scans of 256 x 256 positions: the time against that of their single
        reconstructions and refinements, how often each is read, and the peak memory.

Without --hints, nothing is told of g and the zone axes. With --results FOLDER, each network is
kept there as AREA.npz, and one that is there already is only scored. So a run can be resumed, and
the networks that another version has saved can be compared.
"""

from __future__ import annotations

import argparse
import json
import time
import warnings
from collections import defaultdict
from concurrent.futures import ProcessPoolExecutor
from dataclasses import replace
from multiprocessing import get_context
from pathlib import Path

import hyperspy.api as hs
import numpy as np
import pandas as pd

from benchmarks.scans.proving_ground import FOLDER, load_scan
from benchmarks.scans.refinement import crystal_name
from benchmarks.scans.series_ground import ROUTES, series_paths, simulated_series
from benchmarks.scans.series_scores import (
    junction_verdicts,
    score_row,
    series_scores,
    true_density,
    vector_verdicts,
)
from benchmarks.scans.speed import bytes_read
from benchmarks.sizes import peak_gigabytes
from hyperspy_stereo import DislocationNetwork, load, reconstruct_series
from hyperspy_stereo.simulation.files import write_mib

PROBABILITY_BINS = (0.0, 0.25, 0.5, 0.75, 0.9, 1.0)
SPEED_SEED, SPEED_SIDE = 84_300, 256


def reconstructed(paths: list[Path], with_hints: bool) -> tuple[DislocationNetwork, list, list]:
    """Return the network of an area, its scans and their truths."""
    scans, truths = map(list, zip(*map(load_scan, paths), strict=True))
    names = ("g", "zone_axis") if with_hints else ()
    hints = {name: [truth["series"][name] for truth in truths] for name in names}
    known = crystal_name(truths[0]), truths[0]["alpha_mrad"], truths[0]["defocus_sign"]
    return reconstruct_series(scans, *known, **hints), scans, truths


def result_of(paths: list[Path], with_hints: bool, results: Path | None) -> DislocationNetwork:
    """Return the network of an area; one that is in the folder of `results` is not made again."""
    if results is None:
        return reconstructed(paths, with_hints)[0]
    file = results / f"{paths[0].stem.removesuffix('_a')}.npz"
    if not file.exists():
        results.mkdir(parents=True, exist_ok=True)
        reconstructed(paths, with_hints)[0].save(file)
    return DislocationNetwork.load(file)


def accuracy(areas: list[list[Path]], with_hints: bool, results: Path | None) -> None:
    """Print a row for each area, their means, and how the stated probabilities hold."""
    by_route, vectors, junctions, is_covered = defaultdict(list), [], [], []
    for paths in areas:
        name = paths[0].stem.removesuffix("_a")
        truths = [json.loads(path.read_text(encoding="utf-8")) for path in paths]
        try:
            network = result_of(paths, with_hints, results)
        except ValueError as refusal:
            print(f"{name:16s} refused: {refusal}")
            continue
        scores = series_scores(network, truths)
        by_route[name.rpartition("_")[0]].append(scores)
        n_used = 1 if network.series is None else len(network.series.steps)
        print(score_row(name, [scores]), f" scans {n_used} of {len(paths)}", flush=True)
        if network.series is not None:
            vectors += list(vector_verdicts(network, truths))
            junctions += list(junction_verdicts(network, truths))
            _, low, high = network.density_of_all_lines
            is_covered.append(low <= true_density(truths) <= high)
    for route, rows in by_route.items():
        if len(rows) > 1:
            print(score_row(f"{route} of {len(rows)}", rows))
    joined = [row for rows in by_route.values() for row in rows]
    print(score_row(f"series of {len(joined)}", joined))
    for name, verdicts in (("b", vectors), ("junctions", junctions)):
        table = pd.DataFrame(verdicts, columns=["stated", "right"])
        groups = table.groupby(pd.cut(table.stated, PROBABILITY_BINS), observed=True)
        cells = [f"{x.stated.mean():.2f}: {x.right.mean():.2f} of {len(x)}" for _, x in groups]
        print(f"{name} stated: right  {'  '.join(cells)}")
    print(f"the 90 % interval of the density holds for {sum(is_covered)} of {len(is_covered)}")


def _timed(paths: list[Path], small: list[Path], as_series: bool) -> tuple[float, float, float]:
    """Return seconds, how often the files were read, and GB; run in a process of its own."""
    _be_quiet()
    reconstructed(small, False)  # compiles the code
    truth, scans = json.loads(paths[0].read_text(encoding="utf-8")), []
    files = [path.with_suffix(".mib") for path in paths]
    for file in files:
        scan = load(file, lazy=True, navigation_shape=(SPEED_SIDE, SPEED_SIDE))
        for axis in scan.axes_manager.navigation_axes:
            axis.scale, axis.units = truth["step_nm"], "nm"
        scan.metadata.set_item("Acquisition_instrument.TEM.beam_energy", truth["setup"]["kv"])
        scans.append(scan)
    before = bytes_read()
    known, start = (truth["alpha_mrad"], truth["defocus_sign"]), time.perf_counter()
    if as_series:
        reconstruct_series(scans, crystal_name(truth), *known, show_progressbar=False)
    else:
        for scan in scans:
            lines = scan.reconstruct(*known, show_progressbar=False)
            scan.calibrate_crystal(crystal_name(truth)).refine(lines, show_progressbar=False)
    seconds = time.perf_counter() - start
    return (
        seconds,
        (bytes_read() - before) / sum(file.stat().st_size for file in files),
        peak_gigabytes(),
    )


def speed(folder: Path) -> None:
    """Print the cost of a large series, against that of its scans alone."""
    kind, route = ROUTES["two_zones"]
    kind = replace(kind, crystals=("Ni",), density=(1e-4, 1e-4))
    paths = [folder / "large-series" / f"area_{letter}.json" for letter in "abc"]
    if not all(path.with_suffix(".mib").exists() for path in paths):
        paths[0].parent.mkdir(parents=True, exist_ok=True)
        scans = simulated_series(SPEED_SEED, kind, route, False, (SPEED_SIDE, SPEED_SIDE))
        for path, (counts, truth) in zip(paths, scans, strict=True):
            path.write_text(json.dumps(truth), encoding="utf-8")
            write_mib(
                path.with_suffix(".mib"),
                counts.astype(np.uint16),
                counts.shape[:2],
                counter_depth=12,
            )
    small, results = series_paths("development", folder, 5)[-1], []
    for as_series in (False, True):
        with ProcessPoolExecutor(1, get_context("spawn")) as pool:
            results.append(pool.submit(_timed, paths, small, as_series).result())
    (alone, _, alone_gigabytes), (seconds, n_reads, gigabytes) = results
    print(
        f"three lazy scans of {SPEED_SIDE} x {SPEED_SIDE}: {seconds / alone:.2f} times the time of "
        f"their single refinements, each read {n_reads:.2f} times, {gigabytes:.1f} GB "
        f"against {alone_gigabytes:.1f}"
    )


def _be_quiet() -> None:
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("subjects", nargs="*", default=["frozen"])
    parser.add_argument("--areas", type=int, help="take only the first areas of a half")
    parser.add_argument("--hints", action="store_true", help="tell g and the zone axes")
    parser.add_argument("--results", type=Path, help="folder in which the networks are kept")
    parser.add_argument("--folder", type=Path, default=FOLDER, help="where scans are kept")
    options = parser.parse_args()
    _be_quiet()
    for subject in options.subjects:
        if subject == "speed":
            speed(options.folder)
        else:
            areas = series_paths(subject, options.folder, options.areas)
            accuracy(areas, options.hints, options.results)


if __name__ == "__main__":
    main()
