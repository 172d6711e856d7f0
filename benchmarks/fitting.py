"""Prints fitted constants beside those of the package, with their uncertainty.

The interval of a constant contains 95 % of its fits to scenes that are drawn with replacement.
Whole scenes are drawn, because the lines and the results of one scene share their errors.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress

import numpy as np

N_DRAWS = 400
INTERVAL_QUANTILES = 0.025, 0.975
MAX_FAILED_FRACTION = 0.1  # of the draws

# From the rows (n, columns) of some scenes to the constants (k,). Where a range of values fits
# equally well, a fit returns the lowest and the highest of each constant (2, k).
Fit = Callable[[np.ndarray], np.ndarray]


class TooFewScenesError(ValueError):
    """The scenes do not determine a constant."""


def fit_with_interval(fit: Fit, scenes: Sequence[np.ndarray]) -> np.ndarray:
    """Return the fitted constants, and the lower and upper ends of their intervals (3, k)."""
    fitted = np.atleast_2d(fit(np.concatenate(scenes))).mean(axis=0)
    rng = np.random.default_rng(0)
    draws = []
    for drawn in rng.integers(len(scenes), size=(N_DRAWS, len(scenes))):
        with suppress(TooFewScenesError):
            draws.append(np.atleast_2d(fit(np.concatenate([scenes[index] for index in drawn]))))
    if len(draws) < (1 - MAX_FAILED_FRACTION) * N_DRAWS:
        raise TooFewScenesError(
            f"Only {len(draws)} of {N_DRAWS} draws have a fit: take more scenes."
        )
    low = np.quantile([draw[0] for draw in draws], INTERVAL_QUANTILES[0], axis=0)
    high = np.quantile([draw[-1] for draw in draws], INTERVAL_QUANTILES[1], axis=0)
    return np.array([fitted, low, high])


def print_fit(present: dict[str, float], fit: Fit, scenes: Sequence[np.ndarray], of: str) -> None:
    """Print a row for each of the `present` constants; `of` says what the rows of a scene are."""
    scenes = [rows for rows in scenes if len(rows)]
    if not scenes:
        raise TooFewScenesError(f"There are no {of}: take more scenes.")
    print(f"{sum(map(len, scenes))} {of} in {len(scenes)} scenes")
    results = fit_with_interval(fit, scenes).T
    for (name, value), (fitted, low, high) in zip(present.items(), results, strict=True):
        remark = "" if low <= value <= high else "  outside the interval"
        interval = f"({low:.3f} to {high:.3f})"
        print(f"{name:26s}fitted {fitted:6.3f} {interval:20s}present {value:g}{remark}", flush=True)
