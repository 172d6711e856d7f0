"""Fit the limits of `lines/matching/trial.py`, from which segments go to the matcher.

    python -m benchmarks scans trial [--scenes N] [--drawn N] [--each]

Development scans of the proving ground, and scans of drawn lines with little to much parallax, are
read as a pair and as sixteen segments. Where the trial matches enough points, both the matcher and
the U-Net for segments make a result. The fitted limits choose between the two so that the most
length is at its depth. Of limits that do so equally well, the middle is printed.
"""

from __future__ import annotations

import argparse
import warnings
from collections.abc import Iterator
from itertools import chain
from unittest import mock

import hyperspy.api as hs
import numpy as np

from benchmarks.fitting import print_fit
from benchmarks.lines.scenes import DEVELOPMENT_STACKS, drawn_stack
from benchmarks.scans.few_views import calibrated_scans
from benchmarks.scans.line_scores import line_scores
from benchmarks.scans.proving_ground import KINDS, scan_paths
from hyperspy_stereo import Diffraction4DStereo, StereoPair
from hyperspy_stereo.engines.multiview.polylines import resample
from hyperspy_stereo.lines.matching import trial

N_DRAWN = 20
DRAWN_THICKNESSES_NM = 60.0, 100.0, 150.0, 220.0, 300.0  # which take turns, as four doses do
DETECTORS = {"pair": {"layout": "pair"}, "segments": {"segments": 16}}
# The limits that are tried:
SPANS_PX = np.arange(0, 12.1, 0.25)
SPANS_SIGMAS = np.arange(0, 40.1, 0.5)


def drawn_scans(n_scans: int) -> Iterator[tuple[str, Diffraction4DStereo, dict]]:
    """Yield the name, the scan and the truth of drawn lines, as `calibrated_scans` does."""
    for number in range(n_scans):
        thickness = DRAWN_THICKNESSES_NM[number % len(DRAWN_THICKNESSES_NM)]
        _, (scan,), lines, step, _, _ = drawn_stack(number, DEVELOPMENT_STACKS, thickness=thickness)
        last = step * np.subtract(scan.axes_manager.navigation_shape, 1)
        true_lines = []
        for line in lines:
            points = resample(line, 1.0)
            in_field = ((points[:, :2] >= 0) & (points[:, :2] <= last)).all(axis=1)
            true_lines.append({"points_nm": points, "in_field": in_field, "g_dot_b": 1})
        truth = {"lines": true_lines, "step_nm": step, "thickness_nm": thickness, "xi_g": 0.0}
        yield f"drawn_{number}", scan, truth


def compare_methods(views: StereoPair, truth: dict) -> tuple[float, ...] | None:
    """Return the span in px and in sigmas, and the score `depth` of the matcher and of the U-Net.

    None stands for views that no limit would give to the matcher.
    """
    spans = []

    def measure_and_match(*arguments: object) -> bool:
        spans.append(trial.measure_span(*arguments))
        if spans[0] is None:
            raise ValueError("Too few points match.")  # which saves the time of the matcher
        return True

    with mock.patch.object(trial, "matches_precisely", measure_and_match):
        of_matcher = _score_depth(views, truth)
    if not spans or spans[0] is None:
        return None
    with mock.patch.object(trial, "matches_precisely", return_value=False):
        of_unet = _score_depth(views, truth)
    span, sigma = spans[0]
    return span, span / sigma, of_matcher, of_unet


def _score_depth(views: StereoPair, truth: dict) -> float:
    try:
        return line_scores(views.detect_dislocations().reconstruct(), truth)["depth"]
    except ValueError:  # a refusal finds nothing
        return 0.0


def fit_limits(rows: np.ndarray) -> np.ndarray:
    """Return the lowest and the highest (2, 2) of the best limits, in px and in sigmas."""
    span_px, span_sigmas, of_matcher, of_unet = rows.T
    is_matched = (span_px >= SPANS_PX[:, None, None]) & (span_sigmas >= SPANS_SIGMAS[:, None])
    gains = is_matched @ (of_matcher - of_unet)
    of_px, of_sigmas = np.nonzero(np.isclose(gains, gains.max()))
    best = np.column_stack([SPANS_PX[of_px], SPANS_SIGMAS[of_sigmas]])
    return np.array([best.min(axis=0), best.max(axis=0)])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--scenes", type=int, default=len(KINDS), help="of the proving ground")
    parser.add_argument("--drawn", type=int, default=N_DRAWN, help="scans of drawn lines")
    parser.add_argument("--each", action="store_true", help="print a row for each trial")
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    paths = scan_paths("development", n_scans=options.scenes)
    scenes = []
    for name, scan, truth in chain(drawn_scans(options.drawn), calibrated_scans(paths)):
        rows = []
        for label, detectors in DETECTORS.items():
            try:
                views = scan.virtual_stereo(**detectors)
            except ValueError:  # its band or its rotation was not found
                continue
            if (row := compare_methods(views, truth)) is None:
                continue
            rows.append(row)
            if options.each:
                text = "span {:.1f} px, {:.1f} sigmas  matcher {:.2f}  U-Net {:.2f}".format(*row)
                print(f"{name:16s}{label:10s}{text}", flush=True)
        scenes.append(np.array(rows))
    present = {"MIN_SPAN_PX": trial.MIN_SPAN_PX, "MIN_SPAN_SIGMAS": trial.MIN_SPAN_SIGMAS}
    print_fit(present, fit_limits, scenes, "trials")


if __name__ == "__main__":
    main()
