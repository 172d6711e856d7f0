"""Lines refined against their scan: depths, Burgers vectors, what the match tells, and the time.

    python -m benchmarks scans refinement [frozen development controls rounding again speed]
    python -m benchmarks scans refinement --recorded FOLDER ...

frozen    Before and after, on a half of the proving ground: `depth`, `right`, `whole` and `nm` of
          the study light-field. Then the points within two sigma, and the fraction explained. For
          g.b and b: the fraction of the visible true lines of 30 nm or more that get the right
          signed value, and the fraction of the given values that are right. Last, the relative
          error of the thickness, and then how often values of a stated probability are right.
controls  How often a warning tells lines that do not belong to a scan.
rounding  How many lines keep their g.b and b when the start is changed by 1e-5 nm.
again     The points within two sigma after one refinement, and after three that each start anew.
speed     Seconds on all cores and on one, and peak memory, by the size of the scan.

Recorded scans are those of another program, in the format of the proving ground. If all lines of a
scan are parallel, its rotation is given. The flip of the detector is always given.
"""

from __future__ import annotations

import argparse
import time
import warnings
from dataclasses import replace
from pathlib import Path

import numba
import numpy as np
import pandas as pd
import torch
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
from hyperspy_stereo import Diffraction4DStereo, DislocationNetwork
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.crystal.structure import crystal
from hyperspy_stereo.lines.series.open_signs import has_unsigned_match
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

MIN_RIGHT = 0.7  # of a line, true or reported, that counts as having its vector
PARTIAL_COVERAGE = 1 / 3  # of a true line by one reported line: it has its vector in part
PRESETS = {"steel": "CrMnFeCoNi"}
ORIENTATION_ERROR_DEG = 1.5  # of what the refinement is told
SPEED_SEED = 66_400
PROBABILITY_BINS = (0.0, 0.3, 0.5, 0.7, 0.85, 0.95, 1.0)
ROUNDING_NM = 1e-5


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
    """Return for g.b and b (2, 5): true lines, those named, values given, right, named in part."""
    g_dot_b = network.match.g_dot_b
    if has_unsigned_match(network):
        g_dot_b = np.full(len(g_dot_b), np.nan)
    return judged(network, truth, g_dot_b, network.burgers)[0]


def stated_and_right(network: DislocationNetwork, truth: dict) -> np.ndarray:
    """Return (lines, 2, 2): of the likeliest g.b and b, their probability and if they are right."""
    match = network.match
    likeliest = match.candidates[match.probability.argmax(axis=1)]
    g_dot_b = likeliest @ truth["g_hkl"]
    is_same = np.isclose(match.candidates @ truth["g_hkl"], g_dot_b[:, None])
    stated = np.column_stack([(match.probability * is_same).sum(1), match.probability.max(1)])
    first_points = np.searchsorted(network.line_index, range(network.n_lines))
    is_right = judged(network, truth, g_dot_b, likeliest)[1]
    return np.stack([stated[first_points], is_right], axis=2)[match.support[first_points] != 0]


def true_vectors(
    network: DislocationNetwork, points: np.ndarray, truth: dict
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Return for `aligned_points` the vector of the nearest true line, if it is near, and which."""
    true, step = TrueLines.of(truth), truth["step_nm"]
    burgers = np.array(
        [line["burgers_uvw"] for line in truth["lines"] if len(line["points_nm"]) > 1]
    )
    owner = np.repeat(np.arange(len(burgers)), [len(line) for line in true.points])
    tangents = np.vstack([np.gradient(line, axis=0) for line in true.points])
    scale = np.array([3 * step, 3 * step, 0.15 * true.thickness])
    distance, nearest = cKDTree(np.vstack(true.points) / scale).query(points / scale)
    steps = np.vstack([np.gradient(line, axis=0) for line in network.split_by_line(points)])
    sense = np.sign((steps * tangents[nearest]).sum(axis=1))
    return burgers[owner[nearest]] * sense[:, None], distance < 1, owner[nearest]


def judged(
    network: DislocationNetwork, truth: dict, g_dot_b: np.ndarray, given: np.ndarray
) -> tuple[np.ndarray, np.ndarray]:
    """Return `vector_counts` for some values at each point, and which (lines, 2) are right."""
    true, (points, _) = TrueLines.of(truth), aligned_points(network, truth)
    vectors, is_near, owner = true_vectors(network, points, truth)
    errors = np.abs(vectors @ truth["g_hkl"] - g_dot_b), np.abs(vectors - given).max(axis=1)

    counts, covered = np.zeros((2, 5)), np.zeros((2, len(true.points)))
    together = np.zeros_like(covered)
    verdicts = np.zeros((network.n_lines, 2), bool)
    for line, path in enumerate(network.split_by_line(np.arange(len(points)))):
        steps = np.linalg.norm(np.gradient(points[path], axis=0), axis=1)
        for kind, error in enumerate(errors):
            if np.isfinite(error[path]).all():
                is_right = (error[path] < 0.01) & is_near[path]
                verdicts[line, kind] = is_right.mean() >= MIN_RIGHT
                counts[kind, 2:4] += 1, verdicts[line, kind]
                along = np.bincount(owner[path], is_right * steps, len(true.points))
                covered[kind] = np.maximum(covered[kind], along)
                together[kind] += along
    lengths = np.array([in_field.sum() for in_field in true.in_field])
    counts[:, 0] = true.is_wanted.sum()
    counts[:, 1] = (true.is_wanted & (together >= MIN_RIGHT * lengths)).sum(axis=1)
    counts[:, 4] = (true.is_wanted & (covered >= PARTIAL_COVERAGE * lengths)).sum(axis=1)
    return counts, verdicts


def print_accuracy(name: str, rows: list[tuple]) -> None:
    before, after, explained, counts, thickness = zip(*rows, strict=True)
    before, after = pd.DataFrame(before).mean(), pd.DataFrame(after).mean()
    total = np.sum(counts, axis=0)
    found, right = (
        total[:, 1] / np.maximum(total[:, 0], 1),
        total[:, 3] / np.maximum(total[:, 2], 1),
    )
    partly = total[:, 4] / np.maximum(total[:, 0], 1)
    changes = [
        f"{key} {before[key]:.2f} to {after[key]:.2f}" for key in ("depth", "right", "whole")
    ]
    print(
        f"{name:16s} {'  '.join(changes)}  nm {before['nm']:.1f} to {after['nm']:.1f}  2sig "
        f"{after['2sig']:.2f}  explained {np.nanmean(explained):.2f}  g.b {found[0]:.2f} "
        f"({right[0]:.2f})  b {found[1]:.2f} ({right[1]:.2f})  "
        f"in part {partly[0]:.2f}, {partly[1]:.2f}  thickness "
        f"{100 * np.nanmean(np.abs(thickness)):.0f} %",
        flush=True,
    )


def accuracy(paths: list[Path], knows_thickness: bool) -> None:
    """Print a row for each scan whose lines are refined, and their mean."""
    rows, stated = [], []
    for path in paths:
        signal, truth = _load_with_flip(path)
        try:
            if are_parallel(truth):
                signal.calibrate_disc(truth["alpha_mrad"])
                signal.calibrate_rotation(truth["rotation_deg"], scan_flip=False)
            lines = signal.reconstruct(truth["alpha_mrad"], truth["defocus_sign"])
            if knows_thickness:
                lines.set_foil_thickness(truth["thickness_nm"])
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
        stated.append(stated_and_right(refined, truth))
        print_accuracy(path.stem, rows[-1:])
    print_accuracy(f"mean of {len(rows)}", rows)
    print_calibration(np.concatenate(stated))


def _load_with_flip(path: Path) -> tuple[Diffraction4DStereo, dict]:
    """Return a scan whose flip is given, without which b has no sign, and its truth."""
    signal, truth = load_scan(path)
    signal.metadata.set_item("Stereo.scan_flip", False)
    return signal, truth


def are_parallel(truth: dict) -> bool:
    """Whether all lines have one direction, which leaves the scan rotation undetermined."""
    chords = np.array([line[-1] - line[0] for line in TrueLines.of(truth).points])
    return np.linalg.matrix_rank(chords, tol=1.0) == 1


def print_calibration(stated: np.ndarray) -> None:
    """Print the mean probability and the fraction that is right, for `stated_and_right` in bins."""
    for name, (probability, is_right) in zip(("g.b", "b"), stated.transpose(1, 2, 0), strict=True):
        groups = pd.DataFrame({"stated": probability, "right": is_right}).groupby(
            pd.cut(probability, PROBABILITY_BINS), observed=True
        )
        cells = [f"{x.stated.mean():.2f}: {x.right.mean():.2f} of {len(x)}" for _, x in groups]
        print(f"{name:3s} stated: right  {'  '.join(cells)}", flush=True)


def rounding(paths: list[Path]) -> None:
    """Print how many lines get the same g.b and b from a start that differs by rounding."""
    n_lines, n_same, moves = 0, 0, []
    for path in paths:
        signal, truth = _load_with_flip(path)
        lines = signal.reconstruct(truth["alpha_mrad"], truth["defocus_sign"])
        noise = np.random.default_rng(0).normal(0, ROUNDING_NM, lines.points.shape)
        starts = lines, lines.replaced(points=lines.points + noise)
        results = [signal.refine(start, nominal_foil(truth)) for start in starts]
        one, other = (each.line_table()[["g_dot_b", "burgers", "z"]].fillna(0) for each in results)
        both = one.join(other, how="outer", rsuffix="_2")
        n_lines += len(both)
        n_same += ((both.g_dot_b == both.g_dot_b_2) & (both.burgers == both.burgers_2)).sum()
        moves.append((both.z - both.z_2).abs().max())
    print(f"{n_same} of {n_lines} lines keep g.b and b; none moves over {max(moves):.2f} nm")


def again(paths: list[Path]) -> None:
    """Print how well sigma holds after one and after three fits, none of which is skipped."""
    rows = []
    for path in paths:
        signal, truth = load_scan(path)
        try:
            lines, row = signal.reconstruct(truth["alpha_mrad"], truth["defocus_sign"]), []
            signal.calibrate_crystal(crystal_name(truth), truth["g_hkl"])
        except ValueError:
            continue
        for _ in range(3):
            # Lines that a fit has just returned would come back as they are.
            lines = signal.refine(lines.replaced(points=lines.points + ROUNDING_NM))
            row.append([line_scores(lines, truth)["2sig"], np.median(lines.sigma)])
        rows.append(row)
    (first, first_sigma), _, (third, third_sigma) = np.nanmean(rows, axis=0)
    print(
        f"{len(rows)} scans: within two sigma {first:.2f} after one refinement and {third:.2f} "
        f"after three; median sigma {first_sigma:.1f} and {third_sigma:.1f} nm"
    )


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
    all_threads = numba.get_num_threads()
    for number, side in enumerate([48, *sides]):
        counts, truth = simulated_scan(SPEED_SEED, kind, (side, side))
        signal = as_signal(counts, truth)
        lines = signal.reconstruct(truth["alpha_mrad"], defocus_sign=1)
        signal.calibrate_crystal("Ni", truth["g_hkl"], nominal_foil(truth).zone_axis)
        seconds = []
        for n_threads in (all_threads, 1)[: 1 + (number > 0)]:
            numba.set_num_threads(n_threads)
            torch.set_num_threads(n_threads)
            start = time.perf_counter()
            refined = signal.refine(lines)
            seconds.append(time.perf_counter() - start)
        numba.set_num_threads(all_threads)
        torch.set_num_threads(all_threads)
        if number > 0:
            print(
                f"{side} x {side}, {lines.n_lines} lines of {lines.total_length:.0f} nm: "
                f"{seconds[0]:.0f} s on {all_threads} cores, {seconds[1] / seconds[0]:.2f} times "
                f"as fast as on one, {peak_gigabytes():.1f} GB, "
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
    parser.add_argument("--thickness", action="store_true", help="give the true thickness")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    if options.recorded:
        for folder in options.recorded:
            accuracy(sorted(folder.glob("*.json")), options.thickness)
        return
    for subject in options.subjects:
        if subject == "speed":
            speed(options.sides)
        elif subject == "controls":
            controls(scan_paths("frozen", options.folder, options.scenes))
        elif subject == "again":
            again(scan_paths("frozen", options.folder, options.scenes))
        elif subject == "rounding":
            rounding(scan_paths("frozen", options.folder, options.scenes))
        else:
            accuracy(scan_paths(subject, options.folder, options.scenes), options.thickness)


if __name__ == "__main__":
    main()
