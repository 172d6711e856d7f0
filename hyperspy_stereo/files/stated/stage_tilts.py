"""The angles of the stage that a file states, as a check of typed ones."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np
from scipy.spatial.transform import Rotation

from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

STAGE = "Acquisition_instrument.TEM.Stage"  # RosettaSciIO gives its tilts in degrees
TILT_TOLERANCE_DEG = 0.5  # a typed angle may be rounded


def read_number(signal: Any, path: str, tree: str = "metadata") -> float | None:
    """Return an entry of the metadata if it is a finite number; an array has none."""
    try:
        value = float(getattr(signal, tree).get_item(path))
    except AttributeError, TypeError, ValueError:
        return None
    return value if np.isfinite(value) else None


def read_stage(signal: Any) -> list[float | None]:
    """Return α and β of a signal in degrees, each None if it is not stated."""
    return [read_number(signal, f"{STAGE}.tilt_{angle}") for angle in ("alpha", "beta")]


def read_stages(signals: Sequence[Any]) -> np.ndarray:
    """Return α and β (S, 2) of a series in degrees; NaN where they are not stated.

    A stage that is the same in all files, mostly at zero, was not read out.
    """
    stated = np.array([read_stage(signal) for signal in signals], float).reshape(-1, 2)
    if len(stated) > 1 and np.allclose(stated, stated[0], equal_nan=True):
        stated[:] = np.nan
    return stated


def angle_between(first: Any, second: Any) -> float:
    """Return the degrees between the beams at two settings (α, β), whatever the holder's senses."""
    cradles = Rotation.from_euler("XY", [first, second], degrees=True)
    one, other = cradles.apply([0, 0, 1], inverse=True)
    return float(np.degrees(np.arccos(min(one @ other, 1))))


def warn_of_other_tilt(left: Any, right: Any, typed: float) -> None:
    """Warn if the stage has tilted by another angle between two images than the `typed` degrees."""
    stated = np.array([read_stage(left), read_stage(right)], float)
    stated[:, np.isnan(stated).any(axis=0)] = 0
    if np.array_equal(*stated):  # the stage was not read out, or the images share their metadata
        return
    of_files = angle_between(*stated)
    if abs(of_files - typed) > TILT_TOLERANCE_DEG:
        report_doubt(
            f"The stereo angle is given as {typed:g}°, which is used, but α and β of the stage in "
            f"the files give {of_files:.1f}°. If they are right, all depths are "
            f"{of_files / typed:.2f} times their true size: give the whole angle between the "
            "images.",
            CalibrationWarning,
        )
