"""The regressions by which a series of images states its probabilities and errors."""

from __future__ import annotations

import json
from dataclasses import dataclass
from functools import cache
from pathlib import Path

FILE = Path(__file__).with_suffix(".json")


@dataclass(frozen=True)
class ImageCalibration:
    """What ``python -m benchmarks scans images calibrate`` fits on the development areas.

    Attributes
    ----------
    segment_fit, contact_fit, joint_sigma_factors : tuple of float
        As in the `Calibration` of scans.
    unsigned_fit : tuple of float
        The regression for a vector that is right up to its sign.
    """

    segment_fit: tuple[float, ...]
    contact_fit: tuple[float, ...]
    joint_sigma_factors: tuple[float, ...]
    unsigned_fit: tuple[float, ...]


@cache
def image_calibration() -> ImageCalibration:
    """Return the calibration that comes with the package."""
    stored = json.loads(FILE.read_text(encoding="utf-8"))
    return ImageCalibration(**{name: tuple(numbers) for name, numbers in stored.items()})
