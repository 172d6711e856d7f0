"""What the record of a network says of the signs of its Burgers vectors."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

import numpy as np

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
    if network.burgers is None or np.isnan(network.burgers).all():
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


def _find_doubts(stereo: dict[str, Any]) -> list[str]:
    recorded = "\n".join(stereo.get("warnings", []))
    return [doubt for words, doubt in DOUBTS.items() if re.search(words, recorded)]
