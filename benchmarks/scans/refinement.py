"""Lines refined against their scan: depths, Burgers vectors, what the match tells, and the time.

    python -m benchmarks scans refinement [accuracy controls speed] [--scenes N] [--folder CACHE]
    python -m benchmarks scans refinement --recorded FOLDER ...

accuracy  Before and after: the fraction of the visible true length that is found at the right depth
          (12 % of the foil), the fraction of the points that are right, and the median depth error
          in nm; one constant of depth is removed. Then the points within two sigma, and the
          fraction explained. For g.b and b: the fraction of the visible true lines of 30 nm or more
          that get the right signed value, and the fraction of the given values that are right.
          Last, the relative error of the thickness (root mean square).
controls  How often a warning tells lines that do not belong to a scan.
speed     Seconds and peak memory, by the size of the scan.

Recorded scans are NAME.npz with `counts`, and NAME.json with the truth from another program.
"""

from __future__ import annotations

import argparse
import json
import time
import warnings
from functools import partial
from pathlib import Path

import numpy as np
from scipy.spatial import cKDTree

from benchmarks.scans import light_field
from benchmarks.scans.refinement_scans import nominal_foil, simulated_scan
from benchmarks.sizes import peak_gigabytes
from hyperspy_stereo import Diffraction4DStereo, DislocationNetwork
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.warning_classes import ImageQualityWarning

MIN_LINE_NM, MIN_COVERAGE, MIN_RIGHT = 30.0, 1 / 3, 0.7
PRESETS = {"steel": "CrMnFeCoNi"}


def recorded_scan(path: Path) -> dict:
    """Read a scan of another program with its vectors."""
    truth = json.loads(path.read_text(encoding="utf-8"))
    name = PRESETS.get(truth["setup"]["material"], truth["setup"]["material"])
    lines = [line for line in truth["lines"] if len(line["points_nm"]) > 1]
    return light_field.recorded_scan(path) | {
        "burgers": np.array([line["burgers_uvw"] for line in lines]),
        "crystal": name,
        "cell": crystal(name).direct @ np.transpose(truth["crystal_to_scan"]),
        "g": np.array(truth["g_hkl"], int),
        "beam_energy": truth["setup"]["kv"],
        "defocus_sign": truth["defocus_sign"],
    }


def as_signal(scan: dict) -> Diffraction4DStereo:
    """Return a scan as a microscopist has it: only the disc is calibrated."""
    signal = light_field.calibrated(scan, blind=True)
    signal.metadata.set_item("Acquisition_instrument.TEM.beam_energy", scan["beam_energy"])
    return signal


def geometry_scores(network: DislocationNetwork, scan: dict) -> list[float]:
    """Return the length at the right depth, the points right, their error, and two sigma."""
    scan = light_field.shifted(scan, network)
    visible = [
        line for line, b in zip(scan["lines"], scan["burgers"], strict=True) if b @ scan["g"]
    ]
    _, _, right, within_two_sigma, error, _ = light_field.score(network, scan)
    return [
        light_field.score(network, scan | {"lines": visible})[1],
        right,
        error,
        within_two_sigma,
    ]


def vector_counts(network: DislocationNetwork, scan: dict) -> np.ndarray:
    """Return for g.b and b (2, 4): true lines, those that get their value, values given, right."""
    lines = light_field.shifted(scan, network)["lines"]
    owner = np.repeat(np.arange(len(lines)), [len(line) for line in lines])
    true, tangents = np.vstack(lines), np.vstack([np.gradient(line, axis=0) for line in lines])
    scale = np.array([3 * scan["step"], 3 * scan["step"], 0.15 * scan["thickness"]])
    tree = cKDTree(true / scale)
    size = scan["step"] * (np.array(scan["counts"].shape[1::-1]) - 1)
    in_scan = ((true[:, :2] >= 0) & (true[:, :2] <= size)).all(axis=1)
    lengths = np.bincount(owner, in_scan * np.linalg.norm(tangents, axis=1))
    is_wanted = (lengths >= MIN_LINE_NM) & (scan["burgers"] @ scan["g"] != 0)

    counts, covered = np.zeros((2, 4)), np.zeros((2, len(lines)))
    for path in network.split_by_line(np.arange(len(network.points))):
        points = network.points_in_scan[path] * scan["step"]
        distance, nearest = tree.query(points / scale)
        steps = np.gradient(points, axis=0)
        sense = np.sign((steps * tangents[nearest]).sum(axis=1))
        vectors = scan["burgers"][owner[nearest]] * sense[:, None]
        errors = (
            np.abs(vectors @ scan["g"] - network.match.g_dot_b[path]),
            np.abs(vectors - network.burgers[path]).max(axis=1),
        )
        for kind, error in enumerate(errors):
            if np.isfinite(error).all():
                is_right = (error < 0.01) & (distance < 1)
                counts[kind, 2:] += 1, is_right.mean() >= MIN_RIGHT
                along = is_right * np.linalg.norm(steps, axis=1)
                covered[kind] = np.maximum(
                    covered[kind], np.bincount(owner[nearest], along, len(lines))
                )
    counts[:, 0] = is_wanted.sum()
    counts[:, 1] = (is_wanted & (covered >= MIN_COVERAGE * lengths)).sum(axis=1)
    return counts


def print_accuracy(name: str, rows: list[tuple]) -> None:
    before, after, explained, counts, thickness = (
        np.array(column) for column in zip(*rows, strict=True)
    )
    before, after, total = np.nanmean(before, axis=0), np.nanmean(after, axis=0), counts.sum(axis=0)
    found, right = total[:, 1] / total[:, 0], total[:, 3] / np.maximum(total[:, 2], 1)
    print(
        f"{name:16s} depth {before[0]:.2f} to {after[0]:.2f}  right {before[1]:.2f} to "
        f"{after[1]:.2f}  nm {before[2]:.1f} to {after[2]:.1f}  2sig {after[3]:.2f}  explained "
        f"{explained.mean():.2f}  g.b {found[0]:.2f} ({right[0]:.2f})  b {found[1]:.2f} "
        f"({right[1]:.2f})  thickness {100 * np.sqrt(np.mean(thickness**2)):.0f} %",
        flush=True,
    )


def accuracy(scans: dict[str, dict]) -> None:
    """Print a row for each scan in which lines are found, and their mean."""
    rows = []
    for name, scan in scans.items():
        signal = as_signal(scan)
        lines = signal.reconstruct(defocus_sign=scan.get("defocus_sign", 1))
        if lines.n_lines == 0:
            print(f"{name:16s} no lines are found")
            continue
        refined = signal.refine(lines, nominal_foil(scan))
        scores = geometry_scores(lines, scan), geometry_scores(refined, scan)
        thickness_error = refined.foil_thickness / scan["thickness"] - 1
        counts = vector_counts(refined, scan)
        rows.append((*scores, refined.match.explained, counts, thickness_error))
        print_accuracy(name, rows[-1:])
    print_accuracy(f"mean of {len(rows)}", rows)


def controls(scans: list[dict], empty_scans: list[dict]) -> None:
    """Print how often lines that do not belong to a scan are told, and what they explain."""
    signals = [as_signal(scan) for scan in scans]
    traced = [s.reconstruct(defocus_sign=1) for s in signals]
    cases: dict[str, list] = {"lines of another scan": [], "mirrored depths": [], "no lines": []}
    for number, (scan, signal) in enumerate(zip(scans, signals, strict=True)):
        if traced[number].n_lines:
            others = next(lines for lines in traced[number + 1 :] + traced if lines.n_lines)
            cases["lines of another scan"].append((signal, others, scan))
            mirrored = as_signal(scan)
            cases["mirrored depths"].append((mirrored, mirrored.reconstruct(defocus_sign=-1), scan))
    with_lines = [lines for lines in traced if lines.n_lines]
    for number, scan in enumerate(empty_scans):
        signal = light_field.calibrated(scan)
        signal.metadata.set_item("Acquisition_instrument.TEM.beam_energy", scan["beam_energy"])
        cases["no lines"].append((signal, with_lines[number % len(with_lines)], scan))

    for name, triples in cases.items():
        n_told, n_refused, explained = 0, 0, []
        for signal, lines, scan in triples:
            with warnings.catch_warnings(record=True) as caught:
                warnings.simplefilter("always")
                try:
                    explained.append(signal.refine(lines, nominal_foil(scan)).match.explained)
                except ValueError:  # no Kikuchi band is found
                    n_refused += 1
            n_told += any(each.category is ImageQualityWarning for each in caught)
        listed = " ".join(f"{value:.2f}" for value in explained)
        refused = f", refused {n_refused}" if n_refused else ""
        print(f"{name}: told {n_told} of {len(triples)}{refused}; explained {listed}", flush=True)


def speed(folder: Path | None, sides: list[int]) -> None:
    """Print the time for nickel foils with the same density of lines, once the code is compiled."""
    for number, side in enumerate([48, *sides]):
        simulate = partial(simulated_scan, 6, side, max(round(10 * (side / 96) ** 1.5), 2))
        scan = light_field.cached(folder, f"refinement_{side}_px", simulate)
        signal = as_signal(scan)
        lines = signal.reconstruct(defocus_sign=1)
        wall, processor = time.perf_counter(), time.process_time()
        refined = signal.refine(lines, nominal_foil(scan))
        wall, processor = time.perf_counter() - wall, time.process_time() - processor
        if number > 0:
            print(
                f"{side} x {side}, {lines.n_lines} lines of {lines.total_length:.0f} nm: "
                f"{wall:.0f} s, {processor:.0f} s of processor time, {peak_gigabytes():.1f} GB, "
                f"explained {refined.match.explained:.2f}",
                flush=True,
            )


def main() -> None:
    import hyperspy.api as hs

    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("subjects", nargs="*", default=["accuracy", "controls", "speed"])
    parser.add_argument("--scenes", type=int, default=12, help="simulated scans")
    parser.add_argument("--sides", type=int, nargs="+", default=[96, 256], help="for the speed")
    parser.add_argument("--folder", type=Path, help="where simulated scans are kept")
    parser.add_argument("--recorded", type=Path, nargs="+", help="score the scans in these folders")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    if options.recorded:
        paths = [path for folder in options.recorded for path in sorted(folder.glob("*.json"))]
        accuracy({path.stem: recorded_scan(path) for path in paths})
        return

    def simulated(name: str, **settings: int) -> list[dict]:
        return [
            light_field.cached(
                options.folder, f"{name}_{n}", partial(simulated_scan, n, **settings)
            )
            for n in range(options.scenes)
        ]

    if "accuracy" in options.subjects:
        scans = simulated("refinement")
        accuracy({f"{number} {scan['crystal']}": scan for number, scan in enumerate(scans)})
    if "controls" in options.subjects:
        controls(simulated("refinement"), simulated("no_lines", n_lines=0))
    if "speed" in options.subjects:
        speed(options.folder, options.sides)


if __name__ == "__main__":
    main()
