"""Which lines of a series deserve a second look, and why."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.lines.series.nodes import find_open_nodes
from hyperspy_stereo.lines.series.record import Choice, choices_of, scan_names, series_of

if TYPE_CHECKING:
    import pandas as pd

    from hyperspy_stereo.lines.network import DislocationNetwork

SURE_PROBABILITY = 0.9
CONTRADICTION_FACTOR = 0.8  # on the rank of a line, for each sign against it
MIN_SHARED_FRACTION = 0.3  # of a line; those that few scans contain are unsure anyway


def find_doubtful_lines(network: DislocationNetwork, table: pd.DataFrame) -> dict[int, str]:
    """Return the reasons for each line's index, the most doubtful first, by the contrast table."""
    series = series_of(network, "contrast_table")
    at_open_places = {
        line for node in find_open_nodes(network) for line in network.line_index[node.points]
    }
    firsts = np.searchsorted(network.line_index, range(network.n_lines))
    shared = [part.mean() for part in network.split_by_line(series.is_shared)]
    names, choices = scan_names(network), choices_of(series)[firsts]
    ranks, texts = {}, {}
    for line, row in enumerate(table.to_dict("records")):
        reasons = [text for name in names if (text := _contradiction(row, name))]
        if line in at_open_places:
            reasons.append("ends at an open place")
        # Small loops, and lines that were just corrected, have not been fitted.
        probability = (choices[line] == Choice.FIT and row["probability"]) or 1.0
        rank = probability * CONTRADICTION_FACTOR ** len(reasons)
        if probability < SURE_PROBABILITY:
            reasons.insert(0, f"{probability:.0%} probable")
        if reasons:
            ranks[line] = shared[line] <= MIN_SHARED_FRACTION, rank
            texts[line] = "; ".join(reasons)
    return {line: texts[line] for line in sorted(ranks, key=ranks.__getitem__)}


def _contradiction(row: dict, name: str) -> str:
    expected, measured = row[f"g·b {name}"], row[f"measured {name}"]
    if expected == 0 and row[name] == "visible":
        return f"visible under {name}, where g·b = 0"
    if abs(expected - measured) > 0.5:
        return f"another g·b is measured under {name}"
    return ""
