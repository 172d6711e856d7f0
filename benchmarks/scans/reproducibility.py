"""Does the score without a reference tell the better of two recordings of one specimen?

    python -m benchmarks scans reproducibility [HALF ...] [--each]
    python -m benchmarks scans reproducibility --recorded FOLDER

Each scan is reconstructed whole, with a sixth and a thirtieth of its electrons, with twice its
step, and from two segmented detectors; each of these is calibrated by itself. Of two results whose
true F1 at depth differs by over 0.1, the better one is chosen by

score     the similarity of the recording and its half, as topology_score() gives it
F1        the F1 of the same two, which ignores what is connected
sigma     the median sigma of the whole result
"""

from __future__ import annotations

import argparse
import time
import warnings
from itertools import combinations
from pathlib import Path

import hyperspy.api as hs
import numpy as np
import pandas as pd

from benchmarks.scans.few_views import sum_segments
from benchmarks.scans.line_scores import line_scores
from benchmarks.scans.proving_ground import FOLDER, as_signal, load_scan, scan_paths
from benchmarks.scans.segment_geometry import N_SCANS
from hyperspy_stereo import StereoPair

DOSES = {"whole": 1.0, "dose/6": 1 / 6, "dose/30": 1 / 30}
CONDITIONS = *DOSES, "step*2", "4x4", "1x4"
MIN_DIFFERENCE = 0.1  # of the true F1 of two results


def record(counts: np.ndarray, truth: dict, condition: str) -> tuple[StereoPair, dict]:
    """Return the views of a specimen under a condition, and their truth."""
    if condition in DOSES:
        counts = np.random.default_rng(0).binomial(counts, DOSES[condition]).astype(counts.dtype)
    elif condition == "step*2":
        counts, truth = counts[::2, ::2].copy(), truth | {"step_nm": 2 * truth["step_nm"]}
    scan = as_signal(counts, truth).calibrate_disc(truth["alpha_mrad"])
    if condition[0].isdigit():
        return sum_segments(scan, truth, condition), truth
    scan.calibrate_kikuchi().calibrate_rotation(defocus_sign=truth["defocus_sign"])
    return scan.virtual_stereo(), truth


def measure(views: StereoPair, truth: dict) -> dict[str, float]:
    """Return the true F1 of some views, what is known of it without a truth, and the cost."""
    start = time.process_time()
    lines = views.detect_dislocations().reconstruct()
    middle = time.process_time()
    score = views.topology_score()
    cost = (time.process_time() - middle) / (middle - start)
    scores = line_scores(lines, truth)
    recall, precision = scores["depth"], scores["right"]
    return {
        "true": 2 * recall * precision / (recall + precision) if recall else 0.0,
        "score": score.similarity,
        "F1": score.f1,
        "sigma": np.median(lines.sigma) if lines.n_lines else np.inf,
        "time": cost,
    }


def count_right_choices(table: pd.DataFrame) -> pd.Series:
    """Return the number of unequal pairs, and the fraction that each figure ranks rightly."""
    figures = table[["score", "F1"]].assign(sigma=-table.sigma)
    choices = []
    for _, of_specimen in table.groupby(level=0):
        for worse, better in combinations(of_specimen.true.sort_values().index, 2):
            if table.true[better] - table.true[worse] > MIN_DIFFERENCE:
                choices.append(figures.loc[better] > figures.loc[worse])
    return pd.concat([pd.Series({"pairs": len(choices)}), pd.DataFrame(choices).mean()])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("halves", nargs="*", default=["frozen", "frozen-near-focus"])
    parser.add_argument("--each", action="store_true", help="print a row for each result")
    parser.add_argument("--folder", type=Path, default=FOLDER, help="where scans are kept")
    parser.add_argument("--recorded", type=Path, help="score the scans in this folder")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")

    if options.recorded:
        paths = sorted(options.recorded.glob("*.json"))
    else:
        halves = (scan_paths(half, options.folder, N_SCANS.get(half)) for half in options.halves)
        paths = [path for half in halves for path in half]
    rows, n_refused = {}, 0
    for path in paths:
        scan, truth = load_scan(path)
        for condition in CONDITIONS:
            try:
                row = measure(*record(scan.data, truth, condition))
            except ValueError:  # too noisy to calibrate
                n_refused += 1
            else:
                rows[f"{path.parent.name}/{path.stem}", condition] = row
    table = pd.DataFrame(rows).T
    if options.each:
        print(table.to_string(float_format="{:.2f}".format))
    medians = table.groupby(level=1, sort=False).median()
    print(f"medians of {len(paths)} scans; {n_refused} of their conditions were refused")
    print(medians.to_string(float_format="{:.2f}".format))
    n_pairs, *fractions = count_right_choices(table)
    names = "score", "F1", "sigma"
    listed = ", ".join(f"{name} {each:.2f}" for name, each in zip(names, fractions, strict=True))
    print(f"{n_pairs:.0f} pairs, ranked rightly: {listed}")
    lowest = table.xs("whole", level=1).score.nsmallest(2)
    print("lowest scores:", ", ".join(f"{name} {each:.2f}" for name, each in lowest.items()))
    print(f"kinder than the truth: {np.mean(table.score > table.true):.2f} of the scores")
    print(f"time over that of one reconstruction: {table.time.median():.2f} in the median")


if __name__ == "__main__":
    main()
