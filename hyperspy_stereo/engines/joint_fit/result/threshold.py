"""Another probability from which the lines of a finished network are given their vectors."""

from __future__ import annotations

from numbers import Real
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.engines.joint_fit.result.chosen_vectors import apply_conservation
from hyperspy_stereo.engines.multiview.result.open_ends import is_unbalanced
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.nodes import find_nodes, likeliest_vectors
from hyperspy_stereo.lines.series.open_signs import min_signed_probability
from hyperspy_stereo.lines.series.record import Choice, choices_of, series_of

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork


def check_probability(min_probability: float) -> None:
    """Refuse a threshold that is no probability."""
    if not (isinstance(min_probability, Real) and 0 <= min_probability <= 1):
        raise ValueError(
            f"min_probability must be a number from 0 to 1, such as 0.8; got {min_probability!r}."
        )


def with_min_probability(network: DislocationNetwork, min_probability: float) -> DislocationNetwork:
    """See `DislocationNetwork.with_min_probability`."""
    series = series_of(network, "with_min_probability")
    check_probability(min_probability)
    certainty = series.probability.max(axis=1, initial=0)
    is_by_hand = choices_of(series) == Choice.HAND
    is_given = is_by_hand | (certainty >= min_signed_probability(network, min_probability))
    burgers = np.where(is_given[:, None], likeliest_vectors(network), np.nan)

    # As in the fit, the least certain line of an unbalanced junction gets no vector.
    for node in find_nodes(network):
        is_fitted_junction = node.n_branches > 2 and not is_by_hand[node.points].any()
        if is_fitted_junction and is_unbalanced(node.excess(burgers)):
            weakest = node.points[certainty[node.points].argmin()]
            burgers[network.line_index == network.line_index[weakest]] = np.nan

    result = network.replaced()
    result.burgers = burgers
    result.note(Series=SeriesMetadata(network).to_dict() | {"min_probability": min_probability})
    apply_conservation(result)
    return result
