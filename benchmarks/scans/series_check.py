"""Whether the check by tilting tells what the truth would, and notices depths that are spoilt."""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from benchmarks.scans.line_scores import TrueLines, depth_differences
from hyperspy_stereo.lines.series.agreement import Agreement

SLOPE_TOLERANCE = 0.1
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
        depths[is_of_scan] = np.where(is_clear, -heights.min(axis=1), np.nan)
    return depths


def true_slope(agreement: Agreement, truths: list[dict]) -> float:
    """Return the slope of the depths of the single scans against the true ones, on all lines."""
    sigma = np.zeros(len(agreement.scan))
    return replace(agreement, by_tilt=true_depths(agreement, truths), by_tilt_sigma=sigma).slope


def spoil_depths(agreement: Agreement) -> dict[str, Agreement]:
    """Return the check of depths that are stretched, mirrored, or shuffled among the lines."""
    rng, shuffled = np.random.default_rng(0), agreement.by_scan.copy()
    for is_of_scan in agreement.scan == np.unique(agreement.scan)[:, None]:
        order = rng.permutation(np.unique(agreement.line[is_of_scan]))
        members = [is_of_scan & (agreement.line == line) for line in order]
        for own, other in zip(members, np.roll(members, 1, axis=0), strict=True):
            shuffled[own] += agreement.by_scan[other].mean() - agreement.by_scan[own].mean()
    sigma = STRETCH * agreement.by_scan_sigma
    return {
        "stretched": replace(agreement, by_scan=STRETCH * agreement.by_scan, by_scan_sigma=sigma),
        "mirrored": replace(agreement, by_scan=-agreement.by_scan),
        "shuffled": replace(agreement, by_scan=shuffled),
    }


def print_checks(areas: list[tuple[Agreement, list[dict]]]) -> None:
    """Print how the checks of some areas, each with the truths of its scans, have come out."""
    possible = [(check, truths) for check, truths in areas if check.passed is not None]
    checks = [check for check, _ in possible]
    errors = np.abs([check.slope - true_slope(check, truths) for check, truths in possible])
    stated = np.array([check.slope_error for check in checks])
    print(
        f"check by tilting: possible in {len(checks)} of {len(areas)}, passed in "
        f"{sum(check.passed for check in checks)}; slope within {SLOPE_TOLERANCE} of the true one "
        f"in {np.sum(errors < SLOPE_TOLERANCE)}, within two sigma in {np.sum(errors < 2 * stated)}"
    )
    spoilt = [spoil_depths(check) for check in checks]
    for name in spoilt[0] if spoilt else ():
        print(f"{name}: fails in {sum(not each[name].passed for each in spoilt)} of {len(spoilt)}")
