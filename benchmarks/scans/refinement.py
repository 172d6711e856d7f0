"""Lines refined against their scan: depths, Burgers vectors, what the match tells, and the time.

    python -m benchmarks scans refinement [frozen development controls speed] [--scenes N]
    python -m benchmarks scans refinement --recorded FOLDER ...

frozen    Before and after, on a half of the proving ground: `depth`, `right`, `whole` and `nm` of
          the study light-field. Then the points within two sigma, and the fraction explained. For
          g.b and b: the fraction of the visible true lines of 30 nm or more that get the right
          signed value, and the fraction of the given values that are right. Last, the relative
          error of the thickness (root mean square).
controls  How often a warning tells lines that do not belong to a scan.
speed     Seconds and peak memory, by the size of the scan.

Recorded scans are those of another program, in the format of the proving ground.
"""

from __future__ import annotations

import argparse
import time
import warnings
from dataclasses import replace
from pathlib import Path

import numpy as np
import pandas as pd
from scipy.spatial import cKDTree

from benchmarks.scans.line_scores import TrueLines, aligned_points, line_scores
from benchmarks.scans.proving_ground import (
    FOLDER,
    KINDS,
    as_signal,
    load_scan,
    scan_paths,
    simulated_scan,
)
from benchmarks.sizes import peak_gigabytes
from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.warning_classes import ImageQualityWarning

MIN_COVERAGE, MIN_RIGHT = 1 / 3, 0.7  # of a true line, and of a reported one
PRESETS = {"steel": "CrMnFeCoNi"}
ORIENTATION_ERROR_DEG = 1.5  # of what the refinement is told
SPEED_SEED = 66_400


def crystal_name(truth: dict) -> str:
    """Return the name by which the package knows the material of a scan."""
    return PRESETS.get(truth["setup"]["material"], truth["setup"]["material"])


def nominal_foil(truth: dict) -> FoilOrientation:
    """Return the orientation as a microscopist knows it: zone axis and azimuth are a little off."""
    material = crystal(crystal_name(truth))
    cell, g = material.direct @ np.transpose(truth["crystal_to_scan"]), truth["g_scan"]
    sideways = np.cross([0, 0, 1], g) / np.linalg.norm(g)
    up = np.radians(ORIENTATION_ERROR_DEG) * sideways - (0, 0, 1)
    uvw = up @ np.linalg.inv(cell)
    zone_axis = np.rint(60 * uvw / np.abs(uvw).max()).astype(int).tolist()
    azimuth = np.degrees(np.arctan2(g[1], g[0])) + ORIENTATION_ERROR_DEG
    return FoilOrientation(material, zone_axis, np.array(truth["g_hkl"], int).tolist(), azimuth)


def vector_counts(network: DislocationNetwork, truth: dict) -> np.ndarray:
    """Return for g.b and b (2, 4): true lines, those that get their value, values given, right."""
    true, step = TrueLines.of(truth), truth["step_nm"]
    burgers = np.array(
        [line["burgers_uvw"] for line in truth["lines"] if len(line["points_nm"]) > 1]
    )
    owner = np.repeat(np.arange(len(burgers)), [len(line) for line in true.points])
    tangents = np.vstack([np.gradient(line, axis=0) for line in true.points])
    scale = np.array([3 * step, 3 * step, 0.15 * true.thickness])
    tree = cKDTree(np.vstack(true.points) / scale)
    all_points, _ = aligned_points(network, truth)

    counts, covered = np.zeros((2, 4)), np.zeros((2, len(burgers)))
    for path in network.split_by_line(np.arange(len(network.points))):
        distance, nearest = tree.query(all_points[path] / scale)
        steps = np.gradient(all_points[path], axis=0)
        sense = np.sign((steps * tangents[nearest]).sum(axis=1))
        vectors = burgers[owner[nearest]] * sense[:, None]
        errors = (
            np.abs(vectors @ truth["g_hkl"] - network.match.g_dot_b[path]),
            np.abs(vectors - network.burgers[path]).max(axis=1),
        )
        for kind, error in enumerate(errors):
            if np.isfinite(error).all():
                is_right = (error < 0.01) & (distance < 1)
                counts[kind, 2:] += 1, is_right.mean() >= MIN_RIGHT
                along = np.bincount(
                    owner[nearest], is_right * np.linalg.norm(steps, axis=1), len(burgers)
                )
                covered[kind] = np.maximum(covered[kind], along)
    lengths = np.array([in_field.sum() for in_field in true.in_field])
    counts[:, 0] = true.is_wanted.sum()
    counts[:, 1] = (true.is_wanted & (covered >= MIN_COVERAGE * lengths)).sum(axis=1)
    return counts


def print_accuracy(name: str, rows: list[tuple]) -> None:
    before, after, explained, counts, thickness = zip(*rows, strict=True)
    before, after = pd.DataFrame(before).mean(), pd.DataFrame(after).mean()
    total = np.sum(counts, axis=0)
    found, right = (
        total[:, 1] / np.maximum(total[:, 0], 1),
        total[:, 3] / np.maximum(total[:, 2], 1),
    )
    changes = [
        f"{key} {before[key]:.2f} to {after[key]:.2f}" for key in ("depth", "right", "whole")
    ]
    print(
        f"{name:16s} {'  '.join(changes)}  nm {before['nm']:.1f} to {after['nm']:.1f}  2sig "
        f"{after['2sig']:.2f}  explained {np.mean(explained):.2f}  g.b {found[0]:.2f} "
        f"({right[0]:.2f})  b {found[1]:.2f} ({right[1]:.2f})  thickness "
        f"{100 * np.sqrt(np.nanmean(np.square(thickness))):.0f} %",
        flush=True,
    )


def accuracy(paths: list[Path]) -> None:
    """Print a row for each scan whose lines are refined, and their mean."""
    rows = []
    for path in paths:
        signal, truth = load_scan(path)
        try:
            lines = signal.reconstruct(truth["alpha_mrad"], truth["defocus_sign"])
            refined = signal.refine(lines, nominal_foil(truth))
        except ValueError as refusal:
            print(f"{path.stem:16s} refused: {refusal}")
            continue
        if lines.n_lines == 0:
            print(f"{path.stem:16s} no lines are found")
            continue
        scores = line_scores(lines, truth), line_scores(refined, truth)
        thickness_error = (refined.foil_thickness or np.nan) / truth["thickness_nm"] - 1
        counts = vector_counts(refined, truth)
        rows.append((*scores, refined.match.explained, counts, thickness_error))
        print_accuracy(path.stem, rows[-1:])
    print_accuracy(f"mean of {len(rows)}", rows)


def controls(paths: list[Path]) -> None:
    """Print how often lines that do not belong to a scan are told, and what they explain."""
    for name, defocus_sign in (("lines from elsewhere", 1), ("mirrored depths", -1)):
        n_told, explained = 0, []
        for path in paths:
            signal, truth = load_scan(path)
            lines = signal.reconstruct(truth["alpha_mrad"], defocus_sign)
            if defocus_sign == 1:
                middle = lines.pixel_size * np.array(lines.image_centre)
                lines = lines.replaced(points=(*(2 * middle), 0) + lines.points * (-1, -1, 1))
            with warnings.catch_warnings(record=True) as caught:
                warnings.simplefilter("always")
                explained.append(signal.refine(lines, nominal_foil(truth)).match.explained)
            n_told += any(each.category is ImageQualityWarning for each in caught)
        listed = " ".join(f"{value:.2f}" for value in explained)
        print(f"{name}: told {n_told} of {len(paths)}; explained {listed}", flush=True)


def speed(sides: list[int]) -> None:
    """Print the time for nickel foils with the same density of lines, once the code is compiled."""
    kind = replace(KINDS["usual"], crystals=("Ni",), density=(1e-4, 1e-4))
    for number, side in enumerate([48, *sides]):
        counts, truth = simulated_scan(SPEED_SEED, kind, (side, side))
        signal = as_signal(counts, truth)
        lines = signal.reconstruct(truth["alpha_mrad"], defocus_sign=1)
        wall, processor = time.perf_counter(), time.process_time()
        refined = signal.refine(lines, nominal_foil(truth))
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
    parser.add_argument("subjects", nargs="*", default=["frozen", "controls", "speed"])
    parser.add_argument(
        "--scenes", type=int, default=len(KINDS), help="by default one of each kind"
    )
    parser.add_argument("--sides", type=int, nargs="+", default=[96, 256], help="for the speed")
    parser.add_argument(
        "--folder", type=Path, default=FOLDER, help="where simulated scans are kept"
    )
    parser.add_argument("--recorded", type=Path, nargs="+", help="score the scans in these folders")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    if options.recorded:
        accuracy([path for folder in options.recorded for path in sorted(folder.glob("*.json"))])
        return
    for subject in options.subjects:
        if subject == "speed":
            speed(options.sides)
        elif subject == "controls":
            controls(scan_paths("frozen", options.folder, options.scenes))
        else:
            accuracy(scan_paths(subject, options.folder, options.scenes))


if __name__ == "__main__":
    main()
