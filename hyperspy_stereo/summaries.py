"""What the summaries of all results share."""

from __future__ import annotations

from html import escape

import numpy as np

from hyperspy_stereo.geometry.pixel_size import METRES


def format_length(length: float, units: str) -> str:
    """A length with the unit that keeps its number short."""
    if not np.isfinite(length):
        return "not known"
    if units in METRES and length != 0:
        metres = length * METRES[units]
        unit = next((u for u in ("m", "µm", "nm", "pm") if abs(metres) >= 0.9999 * METRES[u]), "pm")
        length, units = metres / METRES[unit], unit
    text = f"{length:.0f}" if abs(length) >= 1000 else f"{length:.3g}"
    return f"{text} {units}"


def html_table(caption: str, figures: list[tuple[str, str]]) -> str:
    """Names and values as a table for notebooks."""
    rows = "".join(
        f"<tr><th style='text-align:left'>{escape(name)}</th>"
        f"<td style='text-align:left'>{escape(value)}</td></tr>"
        for name, value in figures
    )
    return f"<table><caption>{escape(caption)}</caption>{rows}</table>"
