"""The whole network from the scans of a series: lines, Burgers vectors, junctions, and the time.

    python -m benchmarks scans series [frozen development speed] [--areas N] [--hints] [--starts]
    python -m benchmarks scans series --recorded FOLDER

frozen  For each area of a half of `series_ground`, the figures of `series_scores`; then their means
        for each route and for all areas, and the figures of `series_claims`.
speed   Three lazy scans of 72 x 72 and of 256 x 256 positions: minutes and memory on one core and
        on two, how often each is read, the time of Refine, and that of the checkout --against.

Without --hints, nothing is told of g and the zone axes. With --results FOLDER, each network is
kept there as AREA.npz, and one that is there already is only scored. So a run can be resumed, and
the networks that another version has saved can be compared. Recorded series are those of another
program, as AREA_a, AREA_b and AREA_c.

With --starts, what the joint fit of each area begins with is kept in the folder "starts" within
--folder, and a later run repeats only the joint fit. That scores a change of the search. Delete the
starts after a change of any step before it, or of the calibration.
"""

from __future__ import annotations

import argparse
import json
import os
import pickle
import re
import subprocess
import sys
import warnings
from collections import defaultdict
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from unittest import mock

import hyperspy.api as hs
import numpy as np

from benchmarks.scans import series_timing
from benchmarks.scans.line_scores import describe_kinds, lengths_by_kind
from benchmarks.scans.proving_ground import FOLDER, load_scan
from benchmarks.scans.refinement import crystal_name
from benchmarks.scans.series_claims import print_claims
from benchmarks.scans.series_ground import ROUTES, series_paths, simulated_series
from benchmarks.scans.series_scores import score_row, series_scores, shared_truth
from hyperspy_stereo import DislocationNetwork, reconstruct_series
from hyperspy_stereo.series.scans import joining
from hyperspy_stereo.simulation.files import write_mib

SPEED_SEED = 84_300
TIMED_FOLDERS = {72: "small-series", 256: "large-series"}
ROOT = Path(__file__).parents[2]


def reconstructed(paths: list[Path], with_hints: bool) -> tuple[DislocationNetwork, list, list]:
    """Return the network of an area, its scans and their truths."""
    scans, truths = map(list, zip(*map(load_scan, paths), strict=True))
    names = ("g", "zone_axis") if with_hints else ()
    hints = {name: [truth["series"][name] for truth in truths] for name in names}
    known = crystal_name(truths[0]), truths[0]["alpha_mrad"], truths[0]["defocus_sign"]
    return reconstruct_series(scans, *known, **hints), scans, truths


def network_of(paths: list[Path], with_hints: bool, starts: Path | None) -> DislocationNetwork:
    """Return the network of an area; its start is taken from the folder `starts`, or kept there."""
    if starts is None:
        return reconstructed(paths, with_hints)[0]
    area = paths[0].stem.removesuffix("_a") + ("_with_hints" if with_hints else "")
    file = starts / paths[0].resolve().parent.name / f"{area}.pickle"  # both halves use one name
    if file.exists():
        fit_arguments, network_arguments = pickle.loads(file.read_bytes())
        return joining.as_network(joining.fit_jointly(*fit_arguments), *network_arguments)

    with (
        mock.patch.object(joining, "fit_jointly", wraps=joining.fit_jointly) as fit_jointly,
        mock.patch.object(joining, "as_network", wraps=joining.as_network) as as_network,
    ):
        network = reconstructed(paths, with_hints)[0]
    if as_network.called:  # there is no joint fit if only one scan could be used
        start = fit_jointly.call_args.args, as_network.call_args.args[1:]
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(pickle.dumps(start))
    return network


def result_of(
    paths: list[Path], with_hints: bool, results: Path | None, starts: Path | None
) -> DislocationNetwork:
    """Return the network of an area; one that is in the folder of `results` is not made again."""
    if results is None:
        return network_of(paths, with_hints, starts)
    file = results / f"{paths[0].stem.removesuffix('_a')}.npz"
    if not file.exists():
        results.mkdir(parents=True, exist_ok=True)
        network_of(paths, with_hints, starts).save(file)
    return DislocationNetwork.load(file)


def read_truth(path: Path) -> dict:
    """Return the truth of a scan; that of a recorded one gives its faces as a tilted wedge."""
    truth = json.loads(path.read_text(encoding="utf-8"))
    if "faces_nm" in truth:
        return truth
    shape = 2 * [truth["setup"]["size"]]
    y, x = truth["step_nm"] * np.indices(shape)
    from_origin = np.stack([x, y, 0 * x], axis=-1) - truth["foil_origin_nm"]
    faces = []
    for wedge, height in (((0, 0), 0), (truth["setup"]["wedge"], truth["thickness_nm"])):
        normal = np.array(truth["foil_to_scan"]) @ np.append(np.negative(wedge), 1)
        faces.append((height - from_origin @ normal) / normal[2])
    volume = truth["step_nm"] ** 2 * np.sum(faces[1] - faces[0])
    return truth | {"shape": shape, "faces_nm": faces, "grain_volume_nm3": volume}


def recorded_paths(folder: Path) -> list[list[Path]]:
    """Return the files of the truth of each area in a folder."""
    names = [path.stem.removesuffix("_a") for path in sorted(folder.glob("*_a.json"))]
    return [sorted(folder.glob(f"{name}_?.json")) for name in names]


def accuracy(
    areas: list[list[Path]], with_hints: bool, results: Path | None, starts: Path | None
) -> None:
    """Print a row for each area, their means, and how the stated probabilities hold."""
    by_route, lengths, joint = defaultdict(list), [], []
    for paths in areas:
        name = paths[0].stem.removesuffix("_a")
        truths = [read_truth(path) for path in paths]
        try:
            network = result_of(paths, with_hints, results, starts)
        except ValueError as refusal:
            print(f"{name:16s} refused: {refusal}")
            continue
        scores = series_scores(network, truths)
        lengths.append(lengths_by_kind(network, shared_truth(truths)))
        by_route[re.sub(r"_\d+$", "", name)].append(scores)
        n_used = 1 if network.series is None else len(network.series.steps)
        print(score_row(name, [scores]), f" scans {n_used} of {len(paths)}", flush=True)
        if network.series is not None:
            joint.append((network, truths, scores))
    for route, rows in by_route.items():
        if len(rows) > 1:
            print(score_row(f"{route} of {len(rows)}", rows))
    joined = [row for rows in by_route.values() for row in rows]
    print(score_row(f"series of {len(joined)}", joined))
    print(describe_kinds(lengths))
    if joint:
        print_claims(joint)


def time_series(
    folder: Path, side: int, checkout: Path = ROOT, cores: Sequence[int] = ()
) -> dict[str, float]:
    """Return the figures of `series_timing` for the package of a checkout, on some cores."""
    command = [sys.executable, "-P", series_timing.__file__, str(folder), str(side)]
    environment = os.environ | {"PYTHONPATH": str(checkout)}
    if cores:
        command = ["taskset", "--cpu-list", ",".join(map(str, cores)), *command]
        environment |= dict.fromkeys(["NUMBA_NUM_THREADS", "OMP_NUM_THREADS"], str(len(cores)))
    if len(cores) > 1:
        command.append("--refine")
    return json.loads(subprocess.check_output(command, env=environment).splitlines()[-1])


def write_timed_scans(folder: Path, side: int) -> Path:
    """Return a folder with a series for `time_series`, which is simulated if it is missing."""
    kind, route = ROUTES["two_zones"]
    kind = replace(kind, crystals=("Ni",), density=(1e-4, 1e-4))
    paths = [folder / f"area_{letter}.json" for letter in "abc"]
    if not all(path.with_suffix(".mib").exists() for path in paths):
        paths[0].parent.mkdir(parents=True, exist_ok=True)
        scans = simulated_series(SPEED_SEED, kind, route, False, (side, side))
        for path, (counts, truth) in zip(paths, scans, strict=True):
            path.write_text(json.dumps(truth), encoding="utf-8")
            write_mib(
                path.with_suffix(".mib"),
                counts.astype(np.uint16),
                counts.shape[:2],
                counter_depth=12,
            )
    return folder


def speed(folder: Path, earlier: Path | None, sides: list[int]) -> None:
    """Print the cost of series of some sizes, on one core and on two, and of an `earlier` one."""
    for side in sides:
        scans = write_timed_scans(folder / TIMED_FOLDERS[side], side)
        with ThreadPoolExecutor() as pool:  # side by side, they meet the same state of the machine
            running = (
                None if earlier is None else pool.submit(time_series, scans, side, earlier, [1])
            )
            runs = [time_series(scans, side, ROOT, [0])]
            if running is not None:  # it takes about twice as long, and must not finish alone
                runs.append(time_series(scans, side, ROOT, [0]))
        one = {name: np.mean([run[name] for run in runs]) for name in runs[0]}
        two = time_series(scans, side, ROOT, [0, 1])
        print(
            f"three lazy scans of {side} x {side}: {one['seconds'] / 60:.1f} minutes on one core, "
            f"and {two['seconds'] / 60:.1f} on two, {one['seconds'] / two['seconds']:.2f} times as "
            f"fast; {two['gigabytes']:.1f} GB; each read {two['reads']:.2f} times; Refine takes "
            f"{two['refining_seconds'] / two['seconds']:.2f} of that; the bar errs by up to "
            f"{two['bar_error']:.2f}"
        )
        if running is not None:
            ratio = one["cpu_seconds"] / running.result()["cpu_seconds"]
            print(f"{ratio:.2f} of the processor time of the earlier version", flush=True)


def be_quiet() -> None:
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("subjects", nargs="*", default=["frozen"])
    parser.add_argument("--areas", type=int, help="take only the first areas of a half")
    parser.add_argument("--hints", action="store_true", help="tell g and the zone axes")
    parser.add_argument("--starts", action="store_true", help="keep and reuse the starts of fits")
    parser.add_argument("--results", type=Path, help="folder in which the networks are kept")
    parser.add_argument("--folder", type=Path, default=FOLDER, help="where scans are kept")
    parser.add_argument("--against", type=Path, help="checkout of a version to time as well")
    parser.add_argument("--recorded", type=Path, help="score the series in this folder")
    sides = list(TIMED_FOLDERS)
    parser.add_argument(
        "--sides", type=int, nargs="+", choices=sides, default=sides, help="to time"
    )
    options = parser.parse_args()
    starts = options.folder / "starts" if options.starts else None
    be_quiet()
    if options.recorded:
        accuracy(recorded_paths(options.recorded), options.hints, options.results, starts)
        return
    for subject in options.subjects:
        if subject == "speed":
            speed(options.folder, options.against, options.sides)
        else:
            areas = series_paths(subject, options.folder, options.areas)
            accuracy(areas, options.hints, options.results, starts)


if __name__ == "__main__":
    main()
