"""The table of a report that lists the images of a series."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import numpy as np
import pandas as pd

from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.names import image_number
from hyperspy_stereo.lines.series.record import series_of
from hyperspy_stereo.runtime.summaries import is_judged

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

# For entries of the record with a value for each image: the head of the column, and its format.
COLUMNS: dict[str, tuple[str, Callable[[Any], str]]] = {
    "names": ("file", lambda name: re.sub(r"^image \d+(?: \((.*)\))?$", r"\1", name)),
    "mode": ("mode", str),
    "g": ("g", lambda label: label or "unknown"),
    "zone_axis": ("zone axis", str),
    "g_azimuth": ("arrow of g", lambda angle: "" if np.isnan(angle) else f"{angle:.0f}"),
    "holder_angles": (
        "holder α,\N{NO-BREAK SPACE}β",
        lambda angles: ", ".join(f"{angle:.1f}" for angle in np.atleast_1d(angles)),
    ),
    "tilt": ("tilt from the first", "{:.1f}".format),
    "deviation_mrad": ("deviation (mrad)", "{:.1f}".format),
    "explained": ("explained", lambda fraction: f"{fraction:.0%}" if is_judged(fraction) else ""),
}


def image_table(network: DislocationNetwork) -> pd.DataFrame:
    """Return a row for each image, with its notes and what the fit has found in it."""
    record = SeriesMetadata(network)
    numbers = [image_number(network, index) for index in range(len(record.g))]
    table = pd.DataFrame({"image": numbers})
    for key, (head, format_value) in COLUMNS.items():
        values = getattr(record, key) or []
        cells = ["" if value is None else format_value(value) for value in values]
        if any(cells):
            table[head] = cells
    if (prediction := series_of(network, "report").prediction) is not None:
        table["off the prediction (nm)"] = prediction.distances
    return table
