"""What the reader of a camera's files returns, and how many rows of a stopped scan are whole."""

from __future__ import annotations

import math
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import RecordedWarning

if TYPE_CHECKING:
    from dask.array import Array

Shape = tuple[int, int]  # columns and rows of a scan
GIVE_THE_SHAPE = (
    "give navigation_shape=(columns, rows), or on the command line --shape columns,rows"
)


@dataclass(frozen=True, eq=False)
class Recording:
    """Patterns that are still on disk, and what their files say about them.

    Attributes
    ----------
    patterns : (..., H, W) dask array
        A scan of rows and columns, a series, or one pattern.
    axes : list of dict
        Name, scale, offset and units of each axis of `patterns`, as far as they are known.
    voltage : float or None
        Accelerating voltage, in V or kV.
    dead_pixels : (H, W) bool ndarray or None
        Pixels that the camera marks as unusable.
    has_given_shape : bool
        Whether the shape that was asked for is dealt with; a stopped scan has fewer rows.
    metadata, original_metadata : dict
        Entries for HyperSpy's trees of these names, by their dotted paths.
    """

    patterns: Array
    axes: list[dict[str, Any]]
    voltage: float | None = None
    dead_pixels: np.ndarray | None = None
    has_given_shape: bool = False
    metadata: dict[str, Any] = field(default_factory=dict)
    original_metadata: dict[str, Any] = field(default_factory=dict)


def positive_number(value: Any) -> float | None:
    """Return the number in a text or an array of one value; None for 0 and for all else."""
    try:
        number = float(np.asarray(value).item())
    except TypeError, ValueError:
        return None
    return number if 0 < number < math.inf else None


def stated_shape(columns: Any, rows: Any) -> Shape | None:
    """Return the shape of a scan from two entries of a file, if both are there."""
    n_columns = int(positive_number(columns) or 0)
    n_rows = int(positive_number(rows) or 0)
    return (n_columns, n_rows) if n_columns and n_rows else None


def scan_axis(name: str, step_nm: float | None) -> dict[str, Any]:
    """Return the description of a scan axis, in px if its step is unknown."""
    return {"name": name, "scale": step_nm or 1.0, "units": "nm" if step_nm else "px"}


def whole_rows(
    name: str, n_frames: int, shape: Shape, n_planned: int | None, remark: str = ""
) -> int:
    """Return how many rows of a scan its frames fill, and warn unless that is all of both.

    `n_planned` is the number of frames that the files announce, and `remark` a sentence on
    the files that are missing.
    """
    columns, rows = shape
    n_positions = columns * rows
    if n_frames == n_planned != n_positions:
        raise ValueError(
            f"{name} contains {n_frames} patterns, which is not a scan of {columns} columns x "
            f"{rows} rows: {GIVE_THE_SHAPE}."
        )
    if n_frames < columns:
        raise ValueError(
            f"{name} is cut short: its {n_frames} complete frames do not fill one row of "
            f"{columns}. {remark}Copy it again from where it was recorded."
        )
    n_rows = min(rows, n_frames // columns)
    n_expected = max(n_positions, n_planned or 0)
    if n_frames < n_expected or remark:
        of_all = f" of {n_expected}" if n_frames < n_expected else ""
        report_doubt(
            f"{name} is cut short: it contains {n_frames} complete frames{of_all}, and {n_rows} "
            f"whole rows of {columns} are loaded. {remark}Unless the scan was stopped, check its "
            "shape, or copy it again.",
            RecordedWarning,
        )
    elif n_frames > n_positions:
        report_doubt(
            f"{name} contains {n_frames} frames, of which the last {n_frames - n_positions} are "
            f"left out: they are beyond the {columns} columns x {rows} rows of the scan. If that "
            f"is not its shape, {GIVE_THE_SHAPE}.",
            RecordedWarning,
        )
    return n_rows
