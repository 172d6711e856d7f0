"""The main job: how much of the lines `s.reconstruct()` finds, and at which settings.

    python -m benchmarks scans light-field [two-beam many-beam drawn empty plan] [--scenes N]
    python -m benchmarks scans light-field --recorded FOLDER ...

Columns: fraction of the true length in the field that is found within 3 px; found at the right
depth, within 12 % of the foil; fraction of the reported points that are right; of those near a
line, the fraction within two sigma, the median depth error in nm, and the median distance from the
core in px. Depths are absolute, counted from the focus. Rotations are given, except in "many-beam"
and in recorded scans: NAME.npz with `counts`, and NAME.json with the truth from another program.
In those, one constant of depth is removed, as their aberrations shift the apparent focus.
"""

from __future__ import annotations

import argparse
import json
import pickle
import warnings
from collections.abc import Callable
from functools import partial
from pathlib import Path

import numpy as np
from scipy import stats
from scipy.spatial import cKDTree

from benchmarks.lines.truth import resampled
from hyperspy_stereo import Diffraction4DStereo, simulation
from hyperspy_stereo.simulation import Microscope, random_specimen, simulate_4dstem, simulate_scan

RADIUS_PX, DEPTH_TOLERANCE = 3.0, 0.12
DOSES = (60_000, 20_000, 6_000, 2_000)
HEADER = f"{'':28s} found  depth  right   2sig     nm     px"
USUAL = {"dose": 20_000, "convergence_angle": 60.0, "pixel_size": 3.0, "focus_depth": -50.0}
# The rows of the planning table: what each changes of the usual settings.
PLAN = {
    "Ni": [
        {},
        {"dose": 6_000},
        {"dose": 60_000},
        {"convergence_angle": 25.0},
        {"convergence_angle": 100.0},
        {"pixel_size": 6.0},
        {"focus_depth": 90.0},
        {"focus_depth": -400.0},
    ],
    "Al": [{}, {"dose": 60_000}, {"dose": 60_000, "convergence_angle": 25.0}],
}
PLANNED_FOILS = 6


def score(network, scan: dict) -> list[float]:
    """Return the columns of the tables for one network."""
    step, shape = scan["step"], np.array(scan["counts"].shape[1::-1])
    lines = [resampled(line, step / 2) / step for line in scan["lines"]]
    truth, points = np.concatenate(lines), network.points_in_scan
    if len(points) == 0:
        return [0.0, 0.0, *[np.nan] * 4]
    tolerance = DEPTH_TOLERANCE * scan["thickness"] / step
    wanted = truth[((truth[:, :2] > 2) & (truth[:, :2] < shape - 3)).all(axis=1)]
    reported = [points[network.line_index == number] for number in range(network.n_lines)]
    missed_by, error = depth_errors(wanted, reported), depth_errors(points, lines)
    near = np.isfinite(error)
    return [
        np.isfinite(missed_by).mean(),
        (missed_by < tolerance).mean(),
        (error < tolerance).mean(),
        (error[near] * step < 2 * network.sigma[near]).mean(),
        np.median(error[near]) * step,
        np.median(cKDTree(truth[:, :2]).query(points[near, :2])[0]),
    ]


def depth_errors(points: np.ndarray, lines: list[np.ndarray]) -> np.ndarray:
    """Return the least difference in depth from the lines that pass each point; inf if none."""
    errors = np.full(len(points), np.inf)
    for line in lines:
        distance, nearest = cKDTree(line[:, :2]).query(points[:, :2])
        error = np.where(distance <= RADIUS_PX, np.abs(points[:, 2] - line[nearest, 2]), np.inf)
        errors = np.minimum(errors, error)
    return errors


def shifted(scan: dict, network) -> dict:
    """Return a scan whose true lines have the median depth error of a network added."""
    errors = simulation.depth_errors(network.points_in_scan, scan["lines"], scan["step"])
    offset = np.array([0, 0, np.nanmedian(errors)])
    return scan | {"lines": [line + offset for line in scan["lines"]]}


def as_record(counts: np.ndarray, truth) -> dict:
    """Return what the tables need of a simulated scan."""
    return {
        "counts": counts,
        "lines": truth.lines,
        "step": truth.pixel_size,
        "thickness": truth.thickness,
        "angle": truth.convergence_angle,
        "azimuth": truth.kikuchi_azimuth,
        "rotation": truth.scan_rotation,
    }


def diffracted(specimen, microscope: Microscope, seed: int, **settings) -> dict:
    """Simulate a scan with small patterns and thick slices, for speed."""
    signal, truth = simulate_4dstem(
        specimen, microscope, detector_shape=(32, 32), seed=seed, slice_thickness=4.0, **settings
    )
    return as_record(signal.data, truth)


def two_beam_scan(number: int) -> dict:
    """Any crystal with two beams, at one of four doses."""
    seed = 45_000 + number
    thickness = float(np.random.default_rng(seed).uniform(120, 220))
    kinds = ("line", "threading", "loop")
    specimen = random_specimen(seed, None, (144.0, 144.0), thickness, 6, kinds)
    return diffracted(specimen, Microscope(dose=DOSES[number % 4], pixel_size=1.5), seed)


def many_beam_scan(number: int) -> dict:
    """Any crystal, with astigmatism, at an ordinary dose and any scan rotation."""
    seed = 45_100 + number
    specimen = random_specimen(seed, None, (240.0, 240.0), 180.0, 8, n_boundaries=0)
    rotation = float(np.random.default_rng(seed).uniform(-180, 180))
    aberrations = {"C12": (5.0, 3 * rotation)}
    settings = {"beams": "many", "aberrations": aberrations, "scan_rotation": rotation}
    return diffracted(specimen, Microscope(**USUAL), seed, **settings)


def drawn_scan(number: int) -> dict:
    """Dark lines that are drawn and not diffracted."""
    scan = simulate_scan((96, 128), (32, 32), seed=45_200 + number, dose=DOSES[number % 4])
    return as_record(scan.stack, scan)


def empty_scan(number: int) -> dict:
    """A bent wedge with dirt, often with boundaries, and without lines."""
    specimen = random_specimen(45_300 + number, size=(168.0, 168.0), n_lines=0)
    microscope = Microscope(**USUAL | {"dose": DOSES[number % 4]})
    return diffracted(specimen, microscope, number, beams=("many", "two")[number // 4 % 2])


def planned_scan(crystal: str, settings: dict, number: int) -> dict:
    """The same foil under other settings; the field is 168 nm wide."""
    kinds = ("line", "threading")
    specimen = random_specimen(
        45_400 + number, crystal, (168.0, 168.0), 180.0, 5, kinds, n_boundaries=0
    )
    return diffracted(specimen, Microscope(**settings), number, beams="many")


def recorded_scan(path: Path) -> dict:
    """Read a scan that another program has simulated, by the file of its truth."""
    truth = json.loads(path.read_text(encoding="utf-8"))
    lines = [np.array(line["points_nm"]) for line in truth["lines"] if len(line["points_nm"]) > 1]
    return {
        "counts": np.load(path.with_suffix(".npz"))["counts"],
        "lines": [line - (0, 0, truth["focus_nm"]) for line in lines],
        "step": truth["step_nm"],
        "thickness": truth["thickness_nm"],
        "angle": truth["alpha_mrad"],
        "rotation": truth["rotation_deg"],
    }


def cached(folder: Path | None, name: str, simulate: Callable[[], dict]) -> dict:
    """Return a scan from the folder, or simulate it and keep it there."""
    if folder is None:
        return simulate()
    path = folder / f"{name}.pickle"
    if not path.exists():
        folder.mkdir(parents=True, exist_ok=True)
        path.write_bytes(pickle.dumps(simulate()))
    return pickle.loads(path.read_bytes())


def calibrated(scan: dict, blind: bool = False) -> Diffraction4DStereo:
    """Return a scan as a signal, with its true rotation unless `blind`."""
    signal = Diffraction4DStereo(scan["counts"])
    for axis in signal.axes_manager.navigation_axes:
        axis.scale, axis.units = scan["step"], "nm"
    signal.calibrate_disc(scan["angle"])
    return signal if blind else signal.calibrate_rotation(rotation=scan["rotation"])


def print_row(name: str, rows: list[list[float]]) -> None:
    print(
        f"{name:28s}" + " ".join(f"{value:6.2f}" for value in np.nanmean(rows, axis=0)), flush=True
    )


def accuracy(kind: str, scans: list[dict]) -> None:
    """Print the mean scores of the light field, and for drawn scans those of the pair."""
    rows, pairs, rotations = [], [], []
    is_blind = kind in ("many-beam", "recorded")
    for scan in scans:
        signal = calibrated(scan, blind=is_blind)
        try:
            network = signal.reconstruct(defocus_sign=1)
        except ValueError:  # a refusal counts as nothing found
            rows.append([0.0, 0.0, *[np.nan] * 4])
            continue
        rows.append(score(network, shifted(scan, network) if kind == "recorded" else scan))
        stereo = signal.metadata.Stereo
        if is_blind:
            error = (stereo.scan_rotation - scan["rotation"] + 180) % 360 - 180
            rotations.append(f"{error:.1f} ({stereo.scan_rotation_sigma:.1f})")
        if kind == "drawn":
            pairs.append(score(signal.virtual_stereo().detect_dislocations().reconstruct(), scan))
    print_row(f"{kind}, {len(scans)} scans", rows)
    if pairs:
        print_row("  the same by the pair", pairs)
    if rotations:
        print("  error of the rotation (sigma), degrees:", ", ".join(rotations))


def false_lines(scans: list[dict]) -> None:
    """Print how many lines are found where there are none."""
    counts = [calibrated(s).calibrate_kikuchi(s["azimuth"]).reconstruct().n_lines for s in scans]
    print(f"{len(scans)} foils without lines: {sum(counts)} false lines", flush=True)


def thin_counts(counts: np.ndarray, fraction: float) -> np.ndarray:
    """Keep a fraction of the electrons of a scan, at random."""
    # Processors simulate a few counts differently. With one generator for the whole scan, the
    # first of them would change the noise of all later patterns.
    kept = np.empty_like(counts)
    for position in np.ndindex(counts.shape[:2]):
        kept[position] = np.random.default_rng(position).binomial(counts[position], fraction)
    return kept


def planned_scores(folder: Path | None, crystal: str, change: dict, number: int) -> list[float]:
    """Score one foil; lower doses are thinned from the highest, which is simulated once."""
    settings = USUAL | change | {"dose": max(DOSES)}
    name = "_".join(map(str, (crystal, *settings.values(), number)))
    scan = cached(folder, name, partial(planned_scan, crystal, settings, number))
    fraction = (USUAL | change)["dose"] / max(DOSES)
    scan["counts"] = thin_counts(scan["counts"], fraction)
    return score(calibrated(scan).reconstruct(), scan)


def plan(folder: Path | None, n_foils: int) -> None:
    """Print the mean scores of a heavy and a light metal under each setting, with their errors."""
    for crystal, changes in PLAN.items():
        for change in changes:
            rows = [planned_scores(folder, crystal, change, number) for number in range(n_foils)]
            changed = ", ".join(f"{name} {value:g}" for name, value in change.items())
            print(f"{crystal}, {changed or 'usual settings'}")
            print_row(f"  mean of {n_foils} foils", rows)
            print_row("  its standard error", [stats.sem(rows, nan_policy="omit")])


SCANS = {
    "two-beam": (two_beam_scan, 32),
    "many-beam": (many_beam_scan, 10),
    "drawn": (drawn_scan, 8),
    "empty": (empty_scan, 20),
}


def main() -> None:
    import hyperspy.api as hs

    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("subjects", nargs="*", default=[*SCANS, "plan"])
    parser.add_argument("--scenes", type=int, help="scans in each row")
    parser.add_argument("--folder", type=Path, help="where simulated scans are kept")
    parser.add_argument("--recorded", type=Path, nargs="+", help="score the scans in these folders")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    print(HEADER, flush=True)
    if options.recorded:
        paths = [path for folder in options.recorded for path in sorted(folder.glob("*.json"))]
        accuracy("recorded", [recorded_scan(path) for path in paths])
        return
    for subject in options.subjects:
        if subject == "plan":
            plan(options.folder, options.scenes or PLANNED_FOILS)
        else:
            simulate, n_scenes = SCANS[subject]
            scans = [
                cached(options.folder, f"{subject}_{number}", partial(simulate, number))
                for number in range(options.scenes or n_scenes)
            ]
            false_lines(scans) if subject == "empty" else accuracy(subject, scans)


if __name__ == "__main__":
    main()
