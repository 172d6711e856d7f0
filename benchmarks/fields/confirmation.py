"""Fit `PASSING_CONFIRMED` of `lines/series/prediction.py`: how much must be found again.

    python -m benchmarks fields confirmation [--fields N] [--specimens N]

Development fields and specimens are reconstructed from eight, four and three images, and the
specimens also with their look-alikes kept. A result is poor if under 0.7 of its points are right,
as in `specimens accuracy`, and sound otherwise. A logistic regression tells the two kinds apart by
the confirmed fraction, with the same weight for each kind. The threshold is the fraction at which
both are equally likely. The other conditions of the check have no part in the fit.
"""

from __future__ import annotations

import argparse
import warnings
from pathlib import Path

import hyperspy.api as hs
import numpy as np
from sklearn.linear_model import LogisticRegression

from benchmarks.fields.ground import field_paths
from benchmarks.fitting import TooFewScenesError, print_fit
from benchmarks.specimens.accuracy import POOR_RIGHT
from benchmarks.specimens.development import ALL_IMAGES, N_FIELDS, load_result
from benchmarks.specimens.ground import specimen_path
from hyperspy_stereo.lines.series.prediction import MIN_IMAGES, PASSING_CONFIRMED

N_SPECIMENS = 16  # two of each kind
# The images of each result, and whether its look-alikes are kept.
OF_FIELDS = (ALL_IMAGES, False), ((0, 1, 2, 6), False), ((0, 1, 2), False)
OF_SPECIMENS = *OF_FIELDS, (ALL_IMAGES, True)
PRIOR_VARIANCE = 1e4  # of the slope; it only keeps the slope finite if the kinds do not overlap


def measure_results(path: Path, records: tuple) -> np.ndarray:
    """Return for each result its confirmed and right fractions, and whether it passes (n, 3)."""
    rows = []
    for chosen, keep_look_alikes in records:
        result = load_result(path, chosen, keep_look_alikes)
        if result is None:
            continue
        prediction = result.network.series.prediction
        if prediction.n_views >= MIN_IMAGES:
            right = result.compare().measure_right()
            rows.append((prediction.confirmed, right, bool(prediction.passed)))
    rows = np.reshape(rows, (-1, 3))
    return rows[np.isfinite(rows).all(axis=1)]


def fit_threshold(rows: np.ndarray) -> np.ndarray:
    """Return the confirmed fraction (1,) at which sound and poor results are equally likely."""
    confirmed, is_sound = rows[:, :1], rows[:, 1] >= POOR_RIGHT
    if is_sound.all() or not is_sound.any():
        raise TooFewScenesError("The fit needs both sound and poor results: take more scenes.")
    model = LogisticRegression(alpha=1 / PRIOR_VARIANCE, class_weight="balanced", tol=1e-6)
    model.fit(confirmed, is_sound)
    return -model.intercept_ / model.coef_[0]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--fields", type=int, default=N_FIELDS)
    parser.add_argument("--specimens", type=int, default=N_SPECIMENS)
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    scenes = [
        measure_results(path, OF_FIELDS) for path in field_paths("development", options.fields)
    ]
    for number in range(options.specimens):
        scenes.append(measure_results(specimen_path("development", number), OF_SPECIMENS))
    print_fit({"PASSING_CONFIRMED": PASSING_CONFIRMED}, fit_threshold, scenes, "results")

    confirmed, right, passed = np.concatenate(scenes).T
    for kind, is_of_kind in (("sound", right >= POOR_RIGHT), ("poor", right < POOR_RIGHT)):
        n_reaching = np.sum(confirmed[is_of_kind] >= PASSING_CONFIRMED)
        print(
            f"of {is_of_kind.sum()} {kind} results, {n_reaching} reach the present threshold, "
            f"and {passed[is_of_kind].sum():.0f} pass the whole check"
        )


if __name__ == "__main__":
    main()
