"""What the summaries of all results share."""

from __future__ import annotations

import re
import sys
import unicodedata

import numpy as np

from hyperspy_stereo.runtime.units import METRES

SUPERSCRIPTS = str.maketrans("-0123456789", "⁻⁰¹²³⁴⁵⁶⁷⁸⁹")
PLAIN_SIGNS = str.maketrans({"±": "+/-", "×": "x", "·": ".", "−": "-", "°": " deg", "μ": "u"})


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


def choose_depth_unit(units: str) -> tuple[float, str]:
    """Return the factor to the unit in which depths are printed and drawn, and that unit."""
    if units not in METRES:
        return 1.0, units
    return float(f"{METRES[units] / METRES['nm']:.12g}"), "nm"  # without the rounding of the ratio


def format_depth(depth: float, units: str, digits: int = 3) -> str:
    """Return a depth, a thickness or their error as a text in nm, unless it is in px."""
    factor, unit = choose_depth_unit(units)
    return f"{factor * depth:.{digits}g} {unit}"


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


def printable(text: str) -> str:
    """Return a summary, in ASCII unless the output takes UTF: a file on Windows does not."""
    if (getattr(sys.stdout, "encoding", None) or "utf").lower().startswith("utf"):
        return text
    text = unicodedata.normalize("NFKD", re.sub("[⁻⁰¹²³⁴⁵⁶⁷⁸⁹]+", r"^\g<0>", text))
    return text.translate(PLAIN_SIGNS).encode("ascii", "ignore").decode()
