"""Whether what series say of themselves is true: errors, probabilities, verdicts."""

from __future__ import annotations

import numpy as np
import pandas as pd

from benchmarks.scans import series_scores as scoring
from benchmarks.scans.line_scores import aligned_points
from benchmarks.scans.refinement import true_vectors
from benchmarks.scans.series_check import print_checks
from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.lines.density import measured_thickness
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.nodes import find_nodes

THRESHOLDS = (0.5, 0.6, 0.7, 0.8, 0.9)
VERDICTS = {
    "b": scoring.vector_verdicts,
    "rival vectors": scoring.rival_verdicts,
    "confidence": scoring.point_verdicts,
    "junctions": scoring.junction_verdicts,
}


def true_thickness(truth: dict) -> float:
    """Return the mean thickness along the beam, where there is any foil."""
    top, bottom = np.array(truth["faces_nm"])
    return float((bottom - top)[bottom > top].mean())


def claims_of(network: DislocationNetwork, truths: list[dict]) -> dict[str, float]:
    """Return the errors of what one network states."""
    thickness, sigma = measured_thickness(network)
    true_nm, true_density = true_thickness(truths[0]), scoring.true_density(truths)
    density, low, high = network.density_of_all_lines
    points, errors = aligned_points(network, scoring.shared_truth(truths))
    is_counted = scoring.is_shared(points, truths) & np.isfinite(errors)
    in_sigmas = errors[is_counted] / network.sigma[is_counted]
    record = SeriesMetadata(network)
    return {
        "has_texture": record.faces_by_texture[0],
        "thickness": thickness / true_nm - 1,
        "thickness_holds": abs(thickness - true_nm) < 2 * sigma,
        "density": density / true_density - 1,
        "density_holds": low <= true_density <= high,
        "interval": high / density,
        "one_sigma": np.mean(in_sigmas < 1),
        "two_sigma": np.mean(in_sigmas < 2),
    }


def end_verdicts(network: DislocationNetwork, truths: list[dict]) -> np.ndarray:
    """Return (ends, 2): whether a free end is open, and if it is off its line or its face."""
    truth = scoring.shared_truth(truths)
    points, _ = aligned_points(network, truth)
    ends = np.array([node.points[0] for node in find_nodes(network) if node.n_branches == 1], int)
    ends = ends[scoring.is_shared(points[ends], truths, scoring.BORDER_PX)]
    is_on_line = true_vectors(network, points, truth)[1][ends]
    is_wrong = scoring.is_interior(points[ends], truth) | ~is_on_line
    return np.column_stack([network.series.is_open[ends], is_wrong])


def print_claims(areas: list[tuple[DislocationNetwork, list[dict], dict]]) -> None:
    """Print how the statements of some networks hold, each with its truths and its scores."""
    for threshold in THRESHOLDS:
        rows = [
            scoring.series_scores(network.with_min_probability(threshold), truths)
            for network, truths, _ in areas
        ]
        total = pd.DataFrame(rows).sum()
        print(
            f"min_probability {threshold}: b {total.named / total.lines:.2f}, in part "
            f"{total.partly / total.lines:.2f}, right {total.correct / max(total.given, 1):.2f}"
        )
    for name, judge in VERDICTS.items():
        print(scoring.describe_verdicts(name, np.vstack([judge(*area[:2]) for area in areas])))
    print(scoring.describe_sets([scoring.set_verdicts(*area[:2]) for area in areas]))

    table = pd.DataFrame([claims_of(*area[:2]) for area in areas])
    for name in ("thickness", "density"):
        errors = 100 * table[name]
        print(
            f"{name}: median error {errors.abs().median():.1f} %, largest {errors.abs().max():.0f} "
            f"%, bias {errors.median():+.0f} %; the interval holds in "
            f"{table[f'{name}_holds'].mean():.2f}"
        )
    print(f"the interval of the density is a factor of {table.interval.median():.2f} either way")
    for has_texture, errors in (100 * table.thickness.abs()).groupby(table.has_texture):
        name = "with" if has_texture else "without"
        print(f"thickness {name} texture: median error {errors.median():.1f} % in {len(errors)}")
    print(f"one sigma covers {table.one_sigma.mean():.2f}, and two {table.two_sigma.mean():.2f}")
    is_open, is_wrong = np.vstack([end_verdicts(*area[:2]) for area in areas]).T
    print(
        f"open places: {is_open[is_wrong].sum()} of {is_wrong.sum()} wrong ends, and "
        f"{is_open[~is_wrong].sum()} of {np.sum(~is_wrong)} right ones"
    )
    whole = [area for area in areas if len(area[0].series.steps) == len(area[1])]
    print_checks(
        [(network.series.agreement, truths, row["right"]) for network, truths, row in whole]
    )
