"""A verdict on the visibility of a line that the user gives, and the vector that follows."""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from hyperspy_stereo.engines.joint_fit.result.chosen_vectors import apply_conservation
from hyperspy_stereo.engines.multiview.visibility.deciding import decide_vectors
from hyperspy_stereo.lines.series.record import NO_VERDICT, series_of
from hyperspy_stereo.lines.series.verdicts import (
    Verdict,
    verdicts_by_hand,
)
from hyperspy_stereo.signals.results.network import DislocationNetwork


def overrule(
    network: DislocationNetwork, line: int, image: int, verdict: Verdict | None
) -> DislocationNetwork:
    """Return a network with a verdict by hand on a line in an image, both given by their index.

    None restores the measured verdict. The vector of the line follows, unless it was set by hand.
    """
    by_hand = verdicts_by_hand(network)
    by_hand[line, image] = NO_VERDICT if verdict is None else verdict
    return with_verdicts(network, by_hand)


def with_verdicts(network: DislocationNetwork, by_hand: np.ndarray) -> DislocationNetwork:
    """Return a network with these verdicts `by_hand` (n_lines, S), and the vectors that follow."""
    series = series_of(network, "overrule")
    is_changed = (by_hand != verdicts_by_hand(network)).any(axis=1)
    has_any = (by_hand != NO_VERDICT).any()
    result = network.replaced()
    result.series = replace(
        series, _verdicts_by_hand=by_hand[network.line_index].astype(np.uint8) if has_any else None
    )
    decide_vectors(result, is_changed)
    apply_conservation(result)
    return result
