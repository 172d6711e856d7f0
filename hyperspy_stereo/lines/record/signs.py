"""What the record of a network says of the signs of its Burgers vectors."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.lines.series.depthless import has_depths
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.open_signs import (
    DOUBTS_OF_SIGNS,
    has_doubted_signs,
    lines_with_open_sign,
    vectors_up_to_sign,
)
from hyperspy_stereo.runtime.doubt_records import doubt_codes_of

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet


def set_signed_vectors(network: LineSet, burgers: np.ndarray) -> None:
    """Replace all vectors of a network, also those given as ±b, by signed ones (N, 3)."""
    network.burgers, network._open_vectors = burgers, None


def withhold_doubted_signs(network: LineSet) -> None:
    """Leave the lines of scans only ±b if their calibration is in doubt; of one scan, |g·b|."""
    if network.burgers is None or not has_doubted_signs(network):
        return
    if network.match is not None:  # a series derives its ±b from its probabilities
        network._open_vectors = vectors_up_to_sign(network)
        network.match = replace(network.match, g_dot_b=np.abs(network.match.g_dot_b))
    network.burgers = np.full(network.burgers.shape, np.nan)


def describe_signs(network: LineSet) -> str:
    """Return a sentence for an exported file on whether the signs of b can be trusted."""
    is_any_known = not np.isnan(vectors_up_to_sign(network)).all()
    if kind_of(network).oriented_by == "notes":
        unknown = "" if is_any_known else "No Burgers vector is known. "
        return f"{unknown}Signs of b and the handedness {describe_handedness(network)}."
    if not is_any_known:
        return "No Burgers vector is known."
    stereo = network.provenance.get("Stereo", {})
    if "Reflections" in stereo:
        is_fitted = stereo["Reflections"].get("signed")
    else:
        is_refined = stereo.get("Refinement", {}).get("applied")
        is_fitted = is_refined or SeriesMetadata(network).is_recorded
    if not is_fitted:
        return "Signs of b are consistent at junctions; their common sign was not measured."
    if doubts := _find_doubts(network):
        return f"Signs of b are not known: {', and '.join(doubts)}."
    return "Signs of b were measured from the contrast of the lines."


def describe_handedness(network: LineSet) -> str:
    """Return what the signs and the handedness of a network of images rest on, as a predicate.

    It has no comma, which the head of a ``.csv`` would have to escape.
    """
    prediction = None if network.series is None else network.series.prediction
    if prediction is not None and prediction.passed is False:
        return "are not known: the cross-validation failed"
    if not has_depths(network):
        return "are not known: the images have no tilts"
    record = SeriesMetadata(network)
    if record.open:
        return "are not settled: the sense of the holder or that of g is open"
    if network.crystal_frame is None:
        return "rest on the holder's sense (which the given indices could not check)"
    is_by_patterns = record.indexed_by == "patterns"
    of_g = "the rotation of the patterns" if is_by_patterns else "the given direction of g"
    if record.is_holder_checked:
        return f"rest on {of_g} and on the holder's sense (which together agree with the indices)"
    return (
        f"rest on {of_g} (which cannot be checked) and on the holder's sense (which the given "
        "indices could not check)"
    )


def describe_open_signs(network: LineSet, treatment: str) -> list[str]:
    """Return sentences for an exported file on the lines with ±b and their `treatment`, if any."""
    lines = lines_with_open_sign(network)
    if not lines:
        return []
    return [f"Lines whose b has an open sign (+/-b): {' '.join(map(str, lines))}.", treatment]


def _find_doubts(network: LineSet) -> list[str]:
    flags = doubt_codes_of(network)
    doubts = [meaning for doubt, meaning in DOUBTS_OF_SIGNS.items() if doubt in flags]
    agreement = None if network.series is None else network.series.agreement
    if agreement is not None and agreement.passed is False and agreement._of_single_scans.slope < 0:
        doubts.append("depth runs the wrong way in the check by tilting")
    return list(dict.fromkeys(doubts))
