"""Fit the constants of `series/micrographs/found_length.py`: the interval of the density.

    python -m benchmarks specimens found-length [--specimens N] [--fields N]

The fit takes the development specimens and clean fields whose interval is not withheld. It finds
the constants under which their true densities are likeliest. The errors that a result states for
its thickness and for its invisible lines are taken as they are. An interval that ends at one of the
`BOUNDS` is open on that side: these scenes do not limit the constant there.
"""

from __future__ import annotations

import argparse
import warnings

import hyperspy.api as hs
import numpy as np
from scipy.optimize import minimize

from benchmarks.fields.ground import field_paths
from benchmarks.fitting import print_fit
from benchmarks.specimens.accuracy import measure_true_density
from benchmarks.specimens.development import N_FIELDS, Result, load_result, load_specimens
from hyperspy_stereo.lines.density import SIGMAS_OF_INTERVAL, visible_fraction_of
from hyperspy_stereo.lines.series.findings import measure_fraction_aside
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.series.micrographs import found_length

N_SPECIMENS = 24  # three of each kind
BOUNDS = {
    "BALANCED_COVERAGE": (0.7, 1.0),
    "COVERAGE_EXPONENT": (0.0, 10.0),
    "FOUND_LOOP_FRACTION": (0.1, 1.0),
    "MIN_ERROR": (0.0, 1.0),
    "CORRECTION_ERROR": (0.0, 2.0),
    "ASIDE_ERROR": (0.0, 2.0),
}
START = 0.9, 2.0, 0.7, 0.2, 0.5, 0.5


def measure_density(result: Result) -> np.ndarray:
    """Return one row (1, 5) for `fit_constants`, or no row if the interval is withheld."""
    network, record = result.network, SeriesMetadata(result.network)
    estimate, _, high = network.density_of_all_lines
    if np.isnan(estimate):
        return np.zeros((0, 5))
    stated_sigma = np.log(high / estimate) / SIGMAS_OF_INTERVAL
    other_variance = stated_sigma**2 - record.length_error**2
    visible_density = visible_fraction_of(network) * measure_true_density(result.truths)
    cues = (
        record.coverage,
        found_length.measure_fraction_in_loops(network),
        measure_fraction_aside(network),
    )
    return np.array([[*cues, other_variance, network.density / visible_density]])


def estimate_traced(constants: np.ndarray, cues: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Return `found_length.estimate_traced` under other constants, for rows (n, 3) of cues."""
    balanced, exponent, of_loops, min_error, correction_error, aside_error = constants
    coverage, in_loops, fraction_aside = cues.T
    traced = np.minimum(coverage / balanced, 1) ** exponent / (1 + in_loops * (1 / of_loops - 1))
    variance = min_error**2 + (correction_error * np.log(traced)) ** 2
    variance += (aside_error * fraction_aside) ** 2
    return traced, np.sqrt(variance)


def fit_constants(rows: np.ndarray) -> np.ndarray:
    """Return the likeliest constants (6,).

    A row has the three cues, the variance from other sources, and the truly traced fraction.
    """
    cues, other_variance, true_traced = rows[:, :3], rows[:, 3], rows[:, 4]

    def cost(constants: np.ndarray) -> float:
        traced, error = estimate_traced(constants, cues)
        variance = error**2 + other_variance
        return np.sum(np.log(true_traced / traced) ** 2 / variance + np.log(variance))

    return minimize(cost, START, bounds=list(BOUNDS.values())).x


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--specimens", type=int, default=N_SPECIMENS)
    parser.add_argument("--fields", type=int, default=N_FIELDS)
    options = parser.parse_args()
    hs.preferences.General.show_progressbar = False
    warnings.simplefilter("ignore")
    scenes = [measure_density(result) for result in load_specimens(options.specimens)]
    for path in field_paths("development", options.fields):
        if (result := load_result(path)) is not None:
            scenes.append(measure_density(result))
    present = {name: getattr(found_length, name) for name in BOUNDS}
    print_fit(present, fit_constants, scenes, "densities")


if __name__ == "__main__":
    main()
