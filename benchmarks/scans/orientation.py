"""The orientation that calibrate_crystal() reads from a scan, alone and with hints, and the time.

    python -m benchmarks scans orientation [frozen development empty] [--scenes N]
    python -m benchmarks scans orientation --recorded FOLDER ...

An orientation is right within 3 degrees of the truth or of a symmetric equivalent, on the detector.
A warning counts as unsure, and an error as refused. The hints are g with the wrong sign, and the
nearest zone axis of low indices. `error` is the median of the right ones in degrees, `angle` the
largest error of their convergence angle, and `seconds` the longest call.

Recorded scans are those of another program, in the format of the proving ground.
"""

from __future__ import annotations

import argparse
import time
import warnings
from pathlib import Path

import numpy as np
import pandas as pd
from scipy.spatial.transform import Rotation

from benchmarks.scans.proving_ground import FOLDER, load_scan, scan_paths
from benchmarks.scans.refinement import crystal_name
from hyperspy_stereo import Diffraction4DStereo
from hyperspy_stereo.crystal import crystal
from hyperspy_stereo.crystal.symmetry import nearest_setting
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.indexing.hints import nearest_zone_axis

MAX_ERROR_DEG = 3.0
VERDICTS = ("right", "unsure", "refused", "wrong")


def judged(scan: Diffraction4DStereo, truth: dict, is_hinted: bool) -> dict:
    """Return the verdict on one call, with its errors and its time."""
    material, in_scan = crystal(crystal_name(truth)), np.array(truth["crystal_to_scan"])
    g = np.array(truth["g_hkl"])
    hints = (-g).tolist(), nearest_zone_axis(material, in_scan, g)[0].tolist()
    start = time.perf_counter()
    with warnings.catch_warnings(record=True) as doubts:
        warnings.simplefilter("always", CalibrationWarning)
        try:
            scan.calibrate_crystal(material, *(hints if is_hinted else ()))
        except ValueError:
            return {"verdict": "refused"}
    seconds = time.perf_counter() - start
    fitted = scan.metadata.Stereo.Crystal
    to_detector = Rotation.from_euler("z", -truth["rotation_deg"], degrees=True).as_matrix()
    error = nearest_setting(material, fitted.to_detector, to_detector @ in_scan)[1]
    return {
        "verdict": "unsure" if doubts else "right" if error < MAX_ERROR_DEG else "wrong",
        "error": error,
        "angle": abs(fitted.convergence_angle / truth["alpha_mrad"] - 1),
        "seconds": seconds,
    }


def accuracy(paths: list[Path]) -> None:
    """Print a row for each scan, and the counts alone and with hints."""
    rows = []
    for path in paths:
        scan, truth = load_scan(path)
        scan.calibrate_disc(truth["alpha_mrad"])
        if not rows:
            judged(scan, truth, True)  # compiles
        alone, hinted = (judged(scan, truth, is_hinted) for is_hinted in (False, True))
        print(f"{path.stem:15s}{crystal_name(truth):18s}{alone['verdict']:9s}{hinted['verdict']}")
        rows += [alone | {"hints": "alone"}, hinted | {"hints": "hinted"}]
    table = pd.DataFrame(rows, columns=["hints", "verdict", "error", "angle", "seconds"])
    for hints, calls in table.groupby("hints"):
        right = calls[calls.verdict == "right"]
        counts = ", ".join(f"{(calls.verdict == each).sum()} {each}" for each in VERDICTS)
        print(
            f"{hints:7s} of {len(calls)}: {counts}; error {right.error.median():.1f}, "
            f"angle {right.angle.max():.0%}, seconds {calls.seconds.max():.1f}"
        )


def main() -> None:
    import hyperspy.api as hs

    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("subjects", nargs="*", default=["frozen", "empty"])
    parser.add_argument("--scenes", type=int, help="by default all")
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
        print(subject)
        accuracy(scan_paths(subject, options.folder, options.scenes))


if __name__ == "__main__":
    main()
