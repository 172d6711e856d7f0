"""Positions and an element in the ``.xyz`` format of viewers of molecules."""

from __future__ import annotations

import re
from pathlib import Path

import numpy as np

from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.units import METRES
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

UNKNOWN_ELEMENT = "X"
SYMBOL = re.compile(r"[A-Z][a-z]{0,2}")
UNCALIBRATED = "not calibrated"


def xyz_text(points: np.ndarray, units: str, element: object, title: str, name: str) -> str:
    """Return the text of the file `name`: `points` (N, 3) in Angstrom, if `units` is a length."""
    if units in METRES:
        points, unit = points * (METRES[units] / METRES["Angstrom"]), "Angstrom"
    else:
        unit = f"{' '.join(units.split())}, {UNCALIBRATED}"
        report_doubt(
            f"{name} contains positions in {units}, which viewers take for Angstrom: give the "
            "views a pixel size for the right scale.",
            CalibrationWarning,
        )
    symbol = element if SYMBOL.fullmatch(str(element)) else UNKNOWN_ELEMENT
    rows = [f"{symbol} {x:.4f} {y:.4f} {z:.4f}" for x, y, z in points]
    return "\n".join([str(len(points)), f"{title}, {unit}", *rows]) + "\n"


def read_xyz(path: Path) -> tuple[np.ndarray, str, str | None]:
    """Return the points (N, 3) of a file, their unit, and their element if they have one."""
    text = path.read_text(encoding="utf-8-sig")
    count, comment, *lines = text.rstrip().split("\n")
    if len(lines) != int(count) or not text.endswith("\n"):
        raise ValueError(f"it announces {int(count)} rows, and ends in row {len(lines)}")
    rows = [line.split() for line in lines]
    points = np.array([row[1:4] for row in rows], float).reshape(len(rows), 3)
    symbols = {row[0] for row in rows}
    element = symbols.pop() if len(symbols) == 1 and UNKNOWN_ELEMENT not in symbols else None
    return points, "px" if comment.strip().endswith(UNCALIBRATED) else "Å", element
