"""What the record of a network says of the signs of its Burgers vectors."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.lines.series.open_signs import lines_with_open_sign, vectors_up_to_sign
from hyperspy_stereo.lines.series.record import is_of_images, series_record

if TYPE_CHECKING:
    from hyperspy_stereo.lines.network import DislocationNetwork

# Files of all versions record these doubts only as warnings: their words, and what they mean.
DOUBTS = {
    r"depths? (may be|seem to be|is) mirrored": "the depths may be mirrored",
    r"whether the detector is mirrored": "the detector may be mirrored",
    r"given rotation .* does not fit": "the scan rotation does not fit the data",
    r"If g points the other way": "the direction of g was not checked",
}


def describe_signs(network: DislocationNetwork) -> str:
    """Return a sentence for an exported file on whether the signs of b can be trusted."""
    is_any_known = not np.isnan(vectors_up_to_sign(network)).all()
    if is_of_images(network):
        unknown = "" if is_any_known else "No Burgers vector is known. "
        return f"{unknown}Signs of b and the handedness {describe_handedness(network)}."
    if not is_any_known:
        return "No Burgers vector is known."
    stereo = network.provenance.get("Stereo", {})
    if "Reflections" in stereo:
        is_fitted = stereo["Reflections"].get("signed")
    else:
        is_fitted = "Series" in stereo or stereo.get("Refinement", {}).get("applied")
    if not is_fitted:
        return "Signs of b are consistent at junctions; their common sign was not measured."
    if doubts := _find_doubts(stereo):
        return f"Signs of b are not known: {', and '.join(doubts)}."
    return "Signs of b were measured from the contrast of the lines."


def describe_handedness(network: DislocationNetwork) -> str:
    """Return what the signs and the handedness of a network of images rest on, as a predicate.

    It has no comma, which the head of a ``.csv`` would have to escape.
    """
    prediction = None if network.series is None else network.series.prediction
    if prediction is not None and prediction.passed is False:
        return "are not known: the check by prediction failed"
    is_checked = series_record(network).get("is_holder_checked")
    return (
        "rest on the noted arrow of g (which cannot be checked) and on the holder's sense (which "
        f"the notes {'confirm' if is_checked else 'could not check'})"
    )


def describe_open_signs(network: DislocationNetwork, treatment: str) -> list[str]:
    """Return sentences for an exported file on the lines with ±b and their `treatment`, if any."""
    lines = lines_with_open_sign(network)
    if not lines:
        return []
    return [f"Lines whose b has an open sign (+/-b): {' '.join(map(str, lines))}.", treatment]


def _find_doubts(stereo: dict[str, Any]) -> list[str]:
    recorded = "\n".join(stereo.get("warnings", []))
    return [doubt for words, doubt in DOUBTS.items() if re.search(words, recorded)]
