"""The tables of a report that only a series of images has, narrow enough for its page."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import numpy as np
import pandas as pd

from hyperspy_stereo.crystallography.structure.tables import NOT_IN_VIEW
from hyperspy_stereo.lines.series.open_signs import open_sign_vectors
from hyperspy_stereo.lines.series.record import (
    choose_recordings,
    scan_names,
    series_of,
    series_record,
)
from hyperspy_stereo.plotting.annotated.scans import MAX_PANELS
from hyperspy_stereo.summaries import is_judged

if TYPE_CHECKING:
    from hyperspy_stereo.lines.network import DislocationNetwork

# For entries of the record with a value for each image: the head of the column, and its format.
COLUMNS: dict[str, tuple[str, Callable[[Any], str]]] = {
    "names": ("name", str),
    "mode": ("mode", str),
    "g": ("g", lambda label: label or "unknown"),
    "zone_axis": ("zone axis", str),
    "g_azimuth": ("arrow of g", lambda angle: "" if np.isnan(angle) else f"{angle:.0f}"),
    "holder_angles": (
        "holder α,\N{NO-BREAK SPACE}β",
        lambda angles: ", ".join(f"{angle:.1f}" for angle in np.atleast_1d(angles)),
    ),
    "tilt": ("tilt from image 1", "{:.1f}".format),
    "deviation_mrad": ("deviation (mrad)", "{:.1f}".format),
    "explained": ("explained", lambda fraction: f"{fraction:.0%}" if is_judged(fraction) else ""),
}


def image_table(network: DislocationNetwork) -> pd.DataFrame:
    """Return a row for each image, with its notes and what the fit has found in it."""
    record = series_record(network)
    table = pd.DataFrame({"image": range(1, len(record["g"]) + 1)})
    for key, (head, format_value) in COLUMNS.items():
        cells = ["" if value is None else format_value(value) for value in record.get(key) or []]
        if any(cells):
            table[head] = cells
    if (prediction := series_of(network, "report").prediction) is not None:
        table["off the prediction (nm)"] = prediction.distances
    return table


def contrast_tables(network: DislocationNetwork) -> tuple[pd.DataFrame, pd.DataFrame]:
    """Return the ``contrast_table`` in two parts: by image, and by reflection."""
    table, names = network.contrast_table(), scan_names(network)
    numbers = [name for name in ("line", "label") if name in table]
    by_image = table[[*numbers, "length"]].copy()
    for index in choose_recordings(series_of(network, "report").reflections, MAX_PANELS):
        name = names[index]
        by_image[name.replace("image ", "image\N{NO-BREAK SPACE}")] = [
            appearance
            if np.isnan(g_dot_b) or appearance == NOT_IN_VIEW
            else f"{appearance} ({_signed(g_dot_b)})"
            for appearance, g_dot_b in zip(table[name], table[f"measured {name}"], strict=True)
        ]

    by_reflection = table[[*numbers, "burgers"]].copy()
    first_points = np.searchsorted(network.line_index, table["line"])
    sizes = np.abs(
        open_sign_vectors(network)[first_points] @ series_of(network, "report").reflections.T
    )
    for index, (name, g) in enumerate(zip(names, series_record(network)["g"], strict=True)):
        if not g:
            continue
        by_reflection[f"g·b {g}"] = [  # images that share a g share this column
            f"±{size:.3g}" if np.isnan(g_dot_b) and np.isfinite(size) else _signed(g_dot_b)
            for g_dot_b, size in zip(table[f"g·b {name}"], sizes[:, index], strict=True)
        ]
    decisions = [name for name in ("chosen_by", "probability", "candidates") if name in table]
    return by_image, by_reflection.join(table[decisions])


def _signed(value: float) -> str:
    return "" if np.isnan(value) else f"{value:+.3g}" if value else "0"
