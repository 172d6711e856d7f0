"""The orientation that calibrate_crystal() reads from foils that bend by 20 to 45 mrad.

    python -m benchmarks scans bent-fields [frozen|development] [--scenes N]
    python -m benchmarks scans bent-fields --recorded FILE.json ...

Every second field also contains the edge of the foil. Each scan is lazy, and is reconstructed and
then indexed without hints. The verdicts are those of the study `orientation`. `error` is that of
the orientation on the detector, and `in scan` includes the error of the scan rotation; both are in
degrees. `angle` is the error of the convergence angle, and `bending` the rms error in mrad with
which the band is followed over the foil.
"""

from __future__ import annotations

import argparse
import warnings
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import numpy as np
import pandas as pd

from benchmarks.scans.orientation import VERDICTS, judged
from benchmarks.scans.proving_ground import (
    ALLOY,
    FOLDER,
    SCAN_SHAPE,
    load_scan,
    save_scan,
    simulated_scan,
)
from benchmarks.scans.refinement import crystal_name
from hyperspy_stereo import Diffraction4DStereo
from hyperspy_stereo.crystal.symmetry import nearest_setting
from hyperspy_stereo.geometry.views import rotate_incidence

BENT = replace(ALLOY, crystals=(*ALLOY.crystals, "Fe"), features=("bent",), bending=(20, 45))
KINDS = {"bent": BENT, "bent_edge": replace(BENT, features=("bent", "edge"))}
ERROR_FORMATS = {"error": ".1f", "in scan": ".1f", "angle": ".0%", "bending": ".1f"}
SMALL_SHAPE = (64, 64)  # the edge often leaves nothing but a thin wedge of such a field
# The first seed, and the shape of each scan. Thresholds are chosen on the first half.
HALVES = {
    "development": (68_100, 14 * [SMALL_SHAPE]),
    "frozen": (68_200, 8 * [SCAN_SHAPE] + 12 * [SMALL_SHAPE]),
}


def scan_paths(half: str, n_scans: int | None = None) -> Iterator[Path]:
    """Yield the files of the truth of one of the `HALVES`; missing ones are simulated."""
    first_seed, shapes = HALVES[half]
    for number, shape in enumerate(shapes[:n_scans]):
        name = list(KINDS)[number % len(KINDS)]
        path = FOLDER / f"{half}-bent" / f"{name}_{number // len(KINDS)}.json"
        if not path.exists():
            save_scan(path, *simulated_scan(first_seed + number, KINDS[name], shape))
        yield path


def bending_error(scan: Diffraction4DStereo, truth: dict) -> float:
    """Return the rms error in mrad of the bending across the band; NaN if the truth lacks it."""
    if "band_shift_mrad" not in truth:
        return np.nan
    shape, stereo = scan.data.shape[:2], scan.metadata.Stereo
    on_detector = stereo.get_item("Crystal.bending", default=np.zeros((*shape, 2)))
    in_scan = rotate_incidence(on_detector.reshape(-1, 2), truth["rotation_deg"])
    measured = in_scan @ truth["g_scan"][:2] / np.hypot(*truth["g_scan"][:2])
    y, x = (2 * np.argwhere(np.ones(shape)) / shape - 1).T
    true = np.polynomial.polynomial.polyval2d(x, y, truth["band_shift_mrad"])
    is_vacuum = stereo.get_item("Cleaning.vacuum", default=np.zeros(shape, bool))
    return float(np.std((measured - true)[~is_vacuum.ravel()]))


def score_scan(path: Path) -> dict:
    """Return the verdict on one scan, with its errors."""
    scan, truth = load_scan(path)
    scan = scan.as_lazy()
    scan.reconstruct(truth["alpha_mrad"], defocus_sign=truth["defocus_sign"])
    row = {"crystal": crystal_name(truth)} | judged(scan, truth, is_hinted=False)
    if row["verdict"] != "refused":
        foil = scan.foil_orientation
        true_matrix = np.array(truth["crystal_to_scan"])
        row["in scan"] = nearest_setting(foil.crystal, foil.matrix, true_matrix)[1]
        row["bending"] = bending_error(scan, truth)
    return row


def describe_errors(row: dict) -> str:
    """Return the errors that are known, each after its name."""
    names = [name for name in ERROR_FORMATS if np.isfinite(row[name])]
    return ", ".join(f"{name} {row[name]:{ERROR_FORMATS[name]}}" for name in names)


def main() -> None:
    import hyperspy.api as hs

    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("half", nargs="?", default="frozen", choices=list(HALVES))
    parser.add_argument("--scenes", type=int, help="by default all")
    parser.add_argument("--recorded", type=Path, nargs="+", help="score these scans instead")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    paths = options.recorded or scan_paths(options.half, options.scenes)
    rows = []
    for path in paths:
        row = dict.fromkeys(ERROR_FORMATS, np.nan) | score_scan(path)
        print(f"{path.stem:13s}{row['crystal']:18s}{row['verdict']:9s}{describe_errors(row)}")
        rows.append(row)
    table = pd.DataFrame(rows)
    counts = ", ".join(f"{(table.verdict == verdict).sum()} {verdict}" for verdict in VERDICTS)
    print(f"of {len(table)}: {counts}")
    right = table.loc[table.verdict == "right", list(ERROR_FORMATS)]
    print(f"median of the right ones: {describe_errors(right.median().to_dict())}")
    print(f"largest of the right ones: {describe_errors(right.max().to_dict())}")


if __name__ == "__main__":
    main()
