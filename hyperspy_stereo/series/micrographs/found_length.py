"""How much of the true length a network from parallax has, for the interval of its density."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.geometry.polyline import point_lengths
from hyperspy_stereo.lines.density import visible_fraction_of
from hyperspy_stereo.lines.series.findings import (
    LOOPS,
    Kind,
    line_roles,
    list_sheets,
    measure_fraction_aside,
)
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.record import series_of
from hyperspy_stereo.signals.results.network import DislocationNetwork

# `python -m benchmarks specimens found-length` fits the next six.
# Where curves stay unexplained, more are not even detected.
BALANCED_COVERAGE = 0.955  # at which false and missing length cancel
COVERAGE_EXPONENT = 3.0
FOUND_LOOP_FRACTION = 0.5  # of the length of all loops
# Relative standard deviations of the length:
MIN_ERROR = 0.16
CORRECTION_ERROR = 0.4  # of the logarithm of the correction
ASIDE_ERROR = 0.4  # of the fraction that was set aside, as like lines may be kept
# Beyond these chosen limits, the interval is withheld:
MIN_COVERAGE = 0.7
MAX_FRACTION_ASIDE = 0.5


def note_found_length(network: DislocationNetwork, includes_depthless: bool) -> None:
    """Record the found fraction of all lines and its error, or why these are not known."""
    record = SeriesMetadata(network)
    coverage = 1.0 if includes_depthless else record.coverage
    fraction_aside = measure_fraction_aside(network)
    traced, error = estimate_traced(coverage, measure_fraction_in_loops(network), fraction_aside)
    record.note(length_error=error)

    if reason := _explain_withholding(network, coverage, fraction_aside):
        record.note(why_no_interval=reason)
    elif visible := visible_fraction_of(network):
        record.note(found_fraction=float(visible * traced))


def measure_fraction_in_loops(network: DislocationNetwork) -> float:
    """Return the fraction of the length of a network that is in fitted loops."""
    is_loop = np.isin(line_roles(network), LOOPS)[network.line_index]
    return float(np.average(is_loop, weights=point_lengths(network.points, network.line_index)))


def estimate_traced(coverage: float, in_loops: float, fraction_aside: float) -> tuple[float, float]:
    """Return the fraction of the visible length that is traced, and its relative error."""
    traced = min(coverage / BALANCED_COVERAGE, 1.0) ** COVERAGE_EXPONENT
    traced /= 1 + in_loops * (1 / FOUND_LOOP_FRACTION - 1)
    errors = MIN_ERROR, CORRECTION_ERROR * np.log(traced), ASIDE_ERROR * fraction_aside
    return traced, float(np.linalg.norm(errors))


def _explain_withholding(
    network: DislocationNetwork, coverage: float, fraction_aside: float
) -> str:
    prediction = series_of(network, "density_of_all_lines").prediction
    if prediction is not None and prediction.passed is False:
        return "the cross-validation fails"
    if any(sheet.kind == Kind.BOUNDARY for sheet in list_sheets(network)):
        return "a boundary crosses the field of view"
    if fraction_aside > MAX_FRACTION_ASIDE:
        return f"{fraction_aside:.0%} of the traced length is excluded"
    if coverage < MIN_COVERAGE:
        return f"the network has only {coverage:.0%} of the lines in the images"
    return ""
