"""The indexing of series of light crystals under narrow probes, alone and with notes.

    python -m benchmarks scans series-indexing [frozen development] [--areas N]

The scans are of Si, Al and GaN, under 20 to 30 mrad. Each is judged when its indexing is
finished. It is `right` with its true reflection and an orientation within 3 degrees, `rotated`
with its true reflection only, and else `wrong` or `left out`. The notes are g, the zone axis and
the holder's angles, which err by half a degree. With them, the scans are also traced and
registered.
"""

from __future__ import annotations

import argparse
import warnings
from collections import Counter
from contextlib import suppress
from pathlib import Path
from unittest import mock

import hyperspy.api as hs
import numpy as np
from scipy.spatial.transform import Rotation

from benchmarks.scans.proving_ground import FOLDER, Kind, load_scan, save_scan
from benchmarks.scans.series_ground import simulated_series
from hyperspy_stereo import reconstruct_series
from hyperspy_stereo.crystal import FoilOrientation
from hyperspy_stereo.crystal.symmetry import nearest_setting
from hyperspy_stereo.engines.multiview.notes.holder import Holder
from hyperspy_stereo.scan.indexing.typed_orientation import detector_to_scan, lattice_in_scan
from hyperspy_stereo.series.scans import joining
from hyperspy_stereo.series.scans.tracing import Tracer

SHAPE, N_AREAS = (56, 56), 12
FIRST_SEEDS = {"development": 106_300, "frozen": 106_400}
ROUTES = {
    "Si": [((0, 1, 1), g) for g in [(0, 2, -2), (1, 1, -1), (1, -1, 1)]],
    "Al": [((0, 1, 1), g) for g in [(2, 0, 0), (1, 1, -1), (1, -1, 1)]],
    "GaN": [((1, -1, 0, 0), g) for g in [(0, 0, 0, 2), (1, 1, -2, 0), (1, 1, -2, 2)]],
}
HOLDER_ERROR_DEG, MAX_ERROR_DEG = 0.5, 3.0
VERDICTS = ("right", "rotated", "wrong", "left out")


def area_paths(half: str, number: int, folder: Path = FOLDER) -> list[Path]:
    """Return the files of the truth of an area, which is simulated if it is missing."""
    name = list(ROUTES)[number % len(ROUTES)]
    paths = [folder / f"{half}-light-series" / f"{name}_{number}_{each}.json" for each in "abc"]
    if not all(path.exists() for path in paths):
        kind = Kind(
            crystals=(name,),
            convergence_angle=(20, 30),
            dose=(25_000, 50_000),
            thickness=(120, 180) if name == "GaN" else (180, 260),
            density=(1e-4, 1.6e-4),
            focus_above=(100, 250),
        )
        scans = simulated_series(FIRST_SEEDS[half] + number, kind, ROUTES[name], False, SHAPE)
        for path, scan in zip(paths, scans, strict=True):
            save_scan(path, *scan)
    return paths


def take_notes(truths: list[dict], seed: int) -> dict:
    """Return the hints and the holder's angles of some scans."""
    rng = np.random.default_rng(seed)
    matrices = np.array([truth["crystal_to_scan"] for truth in truths])
    tilts = Rotation.from_matrix(matrices @ matrices[0].T).as_rotvec(degrees=True)[:, :2]
    angles = Holder(rng.uniform(-180, 180), 1.0, rng.uniform(-8, 8, 2)).angles_after(tilts)
    notes = {name: [truth["series"][name] for truth in truths] for name in ("g", "zone_axis")}
    return notes | {"holder_angles": rng.normal(angles, HOLDER_ERROR_DEG).tolist()}


def judge_scan(on_detector: np.ndarray, foil: FoilOrientation, truth: dict) -> str:
    """Return one of the `VERDICTS`."""
    if not np.isclose(np.linalg.norm(foil.g_vector()), np.linalg.norm(truth["g_scan"])):
        return "wrong"
    to_scan = detector_to_scan(truth["rotation_deg"], truth["is_mirrored"])
    in_scan = lattice_in_scan(on_detector, to_scan)
    _, error = nearest_setting(foil.crystal, in_scan, np.array(truth["crystal_to_scan"]))
    return "right" if error < MAX_ERROR_DEG else "rotated"


def judge_series(paths: list[Path], has_notes: bool, seed: int) -> tuple[list[str], int]:
    """Return the verdict on each scan of an area, and how many reach the joint fit with notes."""
    scans, truths = map(list, zip(*map(load_scan, paths), strict=True))
    verdicts = ["left out"] * len(scans)

    trace_each, n_fitted = Tracer._trace_each, 0

    def judge_all(tracer: Tracer, members: list, foils: list, remarks: object) -> dict:
        for member, foil in zip(members, foils, strict=True):
            on_detector = member.scan.metadata.Stereo.Crystal.to_detector
            verdicts[member.number] = judge_scan(on_detector, foil, truths[member.number])
        if not has_notes:
            raise InterruptedError
        return trace_each(tracer, members, foils, remarks)

    def count_and_stop(members: list, *_: object) -> None:
        nonlocal n_fitted
        n_fitted = len(members)
        raise InterruptedError

    known = truths[0]["setup"]["material"], truths[0]["alpha_mrad"], truths[0]["defocus_sign"]
    with (
        mock.patch.object(Tracer, "_trace_each", judge_all),
        mock.patch.object(joining, "fit_jointly", count_and_stop),
        suppress(InterruptedError),
    ):
        try:
            reconstruct_series(scans, *known, **(take_notes(truths, seed) if has_notes else {}))
        except ValueError as refusal:
            print(f"refused: {str(refusal)[:120]}")
    return verdicts, n_fitted


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("half", nargs="?", choices=list(FIRST_SEEDS), default="frozen")
    parser.add_argument("--areas", type=int, default=N_AREAS)
    parser.add_argument("--folder", type=Path, default=FOLDER, help="where scans are kept")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    counts = {"alone": Counter(), "with notes": Counter()}
    fitted = []
    for number in range(options.areas):
        paths = area_paths(options.half, number, options.folder)
        for case, count in counts.items():
            verdicts, n_fitted = judge_series(paths, case == "with notes", number)
            count.update(verdicts)
            print(f"{paths[0].stem[:-2]:8s}{case:12s}{', '.join(verdicts)}", flush=True)
        fitted.append(n_fitted)
    print(f"with notes, {sum(fitted)} scans reach the joint fit:", *fitted)
    for case, count in counts.items():
        listed = ", ".join(f"{count[verdict]} {verdict}" for verdict in VERDICTS)
        print(f"{case}, of {count.total()} scans: {listed}")


if __name__ == "__main__":
    main()
