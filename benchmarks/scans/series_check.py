"""Whether the check by tilting tells what the truth would, and notices depths that are spoilt."""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from benchmarks.scans.line_scores import TrueLines, depth_differences
from hyperspy_stereo.lines.series.agreement import VERDICTS, Agreement

SLOPE_TOLERANCE, MIN_RIGHT = 0.1, 0.85  # of a good network: its true slope, and its right points
STRETCH = 1.3
ON_LINE_NM = 6.0  # in the image, from a point to its true line


def true_depths(agreement: Agreement, truths: list[dict]) -> np.ndarray:
    """Return the depth of the true line at each point; NaN unless exactly one shows there."""
    depths = np.full(len(agreement.scan), np.nan)
    for number, truth in enumerate(truths):
        true, is_of_scan = TrueLines.of(truth), agreement.scan == number
        visible = [true.points[line] for line in np.flatnonzero(true.is_visible)]
        at_zero = np.pad(agreement.positions[is_of_scan], ((0, 0), (0, 1)))
        heights = depth_differences(at_zero, visible, ON_LINE_NM)
        is_clear = np.isfinite(heights).sum(axis=1) == 1
        depths[is_of_scan] = np.where(is_clear, -heights.min(axis=1, initial=np.inf), np.nan)
    return depths


def true_slope(agreement: Agreement, truths: list[dict]) -> float:
    """Return the slope of the depths of the network against the true ones, on all lines."""
    sigma = np.zeros(len(agreement.scan))
    true = np.where(agreement.line >= 0, true_depths(agreement, truths), np.nan)
    return replace(agreement, by_tilt=true, by_tilt_sigma=sigma).slope


def spoil_depths(agreement: Agreement) -> dict[str, Agreement]:
    """Return the check of depths that are stretched, mirrored, or shuffled among the lines."""
    rng, shuffled = np.random.default_rng(0), agreement.by_fit.copy()
    for is_of_scan in agreement.scan == np.unique(agreement.scan)[:, None]:
        order = rng.permutation(np.unique(agreement.line[is_of_scan & (agreement.line >= 0)]))
        members = [is_of_scan & (agreement.line == line) for line in order]
        for own, other in zip(members, np.roll(members, 1, axis=0), strict=True):
            shuffled[own] += agreement.by_fit[other].mean() - agreement.by_fit[own].mean()
    return {
        "stretched": replace(agreement, by_fit=STRETCH * agreement.by_fit),
        "mirrored": replace(agreement, by_fit=-agreement.by_fit),
        "shuffled": replace(agreement, by_fit=shuffled),
    }


def _count_verdicts(checks: list[Agreement]) -> str:
    verdicts = [check.passed for check in checks]
    counts = ", ".join(f"{name.lower()} {verdicts.count(key)}" for key, name in VERDICTS.items())
    return f"{counts} of {len(checks)}"


def print_checks(areas: list[tuple[Agreement, list[dict], float]]) -> None:
    """Print how the checks of some areas, each with its truths and its right fraction, come out."""
    good, others = [], []
    for check, truths, right in areas:
        has_wrong_slope = abs(true_slope(check, truths) - 1) > SLOPE_TOLERANCE
        (others if has_wrong_slope or right < MIN_RIGHT else good).append(check)
    print(f"check by tilting, good networks: {_count_verdicts(good)}")
    print(f"check by tilting, the others: {_count_verdicts(others)}")
    spoilt = [spoil_depths(check) for check in good + others if np.isfinite(check.slope)]
    for name in spoilt[0] if spoilt else ():
        print(f"{name}: {_count_verdicts([each[name] for each in spoilt])}")
