"""What the summaries of all results share."""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Sequence
from html import escape

import numpy as np

from hyperspy_stereo.runtime.units import METRES

SUPERSCRIPTS = str.maketrans("-0123456789", "⁻⁰¹²³⁴⁵⁶⁷⁸⁹")
CARD_STYLE = "display:flex;flex-wrap:wrap;gap:12px;align-items:flex-start"
DOUBT_STYLE = "border-left:3px solid #E69F00;padding-left:8px;margin-top:6px;max-width:60em"


def format_with_error(value: float, error: float, units: str) -> str:
    """Return a text such as (1.0 ± 0.6) × 10¹⁴ m⁻², with the digits that the error allows."""
    base, _, power = units.partition("^")
    units = base + power.translate(SUPERSCRIPTS)
    if not np.isfinite(value):
        return "not known"
    exponent = int(np.floor(np.log10(abs(value)))) if value else 0
    value, error = value / 10.0**exponent, error / 10.0**exponent
    factor = f" × 10{str(exponent).translate(SUPERSCRIPTS)}" if exponent else ""
    if not 0 < error < np.inf:
        return f"{value:.2f}{factor} {units}"
    decimals = max(-int(np.floor(np.log10(error))), 1)
    return f"({value:.{decimals}f} ± {error:.{decimals}f}){factor} {units}"


def format_interval(value: float, low: float, high: float, units: str) -> str:
    """Return a text such as 2.1 (1.3 to 3.4) × 10¹⁴ m⁻²."""
    base, _, power = units.partition("^")
    exponent = int(np.floor(np.log10(value))) if value > 0 else 0
    value, low, high = (number / 10.0**exponent for number in (value, low, high))
    factor = f" × 10{str(exponent).translate(SUPERSCRIPTS)}" if exponent else ""
    return f"{value:.1f} ({low:.1f} to {high:.1f}){factor} {base}{power.translate(SUPERSCRIPTS)}"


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


def is_judged(explained: float | None) -> bool:
    """Return whether a fit has an explained fraction; a record has None where a match has NaN."""
    return explained is not None and bool(np.isfinite(explained))


def format_explained(explained: float | None) -> str:
    """Return the fraction of the contrast that a fit explains, for a table."""
    return f"{explained:.0%}" if is_judged(explained) else "too little contrast to judge"


def describe_explained(explained: float | None) -> str:
    """Return what a fit has explained, as the predicate of a sentence."""
    if is_judged(explained):
        return f"explained {explained:.0%} of the contrast above the noise"
    return "could not be judged, as the scan has too little contrast above the noise"


def html_table(caption: str, figures: list[tuple[str, str]]) -> str:
    """Names and values as a table for notebooks."""
    rows = "".join(
        f"<tr><th style='text-align:left'>{escape(name)}</th>"
        f"<td style='text-align:left'>{escape(value)}</td></tr>"
        for name, value in figures
    )
    return f"<table><caption>{escape(caption)}</caption>{rows}</table>"


def html_card(
    caption: str, figures: list[tuple[str, str]], picture: bytes | None, doubts: Sequence[str]
) -> str:
    """Return a PNG `picture` beside a table for notebooks, above a list of doubts."""
    html = html_table(caption, figures)
    if picture is not None:
        source = f"data:image/png;base64,{b64encode(picture).decode()}"
        image = f'<img alt="{escape(caption)}" src="{source}" style="flex:none;margin:0">'
        html = f'<div style="{CARD_STYLE}">{image}<div style="flex:1 1 22em">{html}</div></div>'
    if doubts:
        items = "".join(f"<li>{escape(text)}</li>" for text in doubts)
        html += f'<div style="{DOUBT_STYLE}"><b>Mind</b><ul style="margin:0">{items}</ul></div>'
    return html
