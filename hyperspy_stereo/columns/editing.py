"""Columns added to the table of a map by hand, and the fit that follows any edit."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.columns.dark_field.finder import find_by_fit
from hyperspy_stereo.columns.found import FoundColumns

if TYPE_CHECKING:
    import pandas as pd

SAME_COLUMN_ANGSTROM = 0.9  # distance within which two positions are one column


def with_columns(
    table: pd.DataFrame, positions: np.ndarray, frame: int, time: float
) -> pd.DataFrame:
    """Return a table with further columns (N, 2), in Angstrom, in one frame."""
    import pandas as pd

    known = table[["x", "y"]].to_numpy()
    in_frame = np.vstack([known[table["frame"] == frame], positions])
    is_duplicate = cKDTree(in_frame).query(positions, k=2)[0][:, 1] < SAME_COLUMN_ANGSTROM / 2
    if is_duplicate.any():
        raise ValueError(
            f"position number {is_duplicate.argmax()} is that of another column: leave it out, or "
            "call remove_columns() first."
        )
    distance, nearest = cKDTree(known).query(positions)
    numbers = table["column"].max() + 1 + np.arange(len(positions))
    # A column that other frames show keeps its number.
    is_known = distance < SAME_COLUMN_ANGSTROM
    is_known &= ~np.isin(
        table["column"].to_numpy()[nearest], table["column"][table["frame"] == frame]
    )
    numbers[is_known] = table["column"].to_numpy()[nearest[is_known]]
    rows = pd.DataFrame({"frame": frame, "time": time, "column": numbers, "guess": 0})
    rows[["x", "y"]] = positions
    rows = rows.assign(confidence=1.0, **table[["sigma_x", "sigma_y"]].median())
    return pd.concat([table, rows]).sort_values("frame", kind="stable", ignore_index=True)


def measured_again(
    table: pd.DataFrame,
    frames: Iterable[int],
    image_of: Callable[[int], np.ndarray],
    pixel: float,
    corner: np.ndarray,
    spacing: float | None,
) -> pd.DataFrame:
    """Return a table in which the columns of some dark-field frames are fitted where they stand."""
    table = table.copy()
    for frame in frames:
        in_frame = table["frame"] == frame
        positions = table.loc[in_frame, ["x", "y"]].to_numpy() - corner
        found = find_by_fit(image_of(frame), pixel, spacing, positions)
        for name, values in found.as_table(corner).items():
            table.loc[in_frame, name] = values
    return table


def tabulate_columns(
    found: list[FoundColumns], times: np.ndarray, corner: np.ndarray
) -> dict[str, np.ndarray]:
    """Return the columns of all frames as one table, in which each keeps its number."""
    known = np.zeros((0, 2))  # positions of all columns so far, Angstrom
    parts = []
    for frame, each in enumerate(found):
        number = np.arange(len(each)) + len(known)
        if len(known) and len(each):
            gap, nearest = cKDTree(known).query(each.places)
            number = np.where(gap < SAME_COLUMN_ANGSTROM, nearest, -1)
            number[number < 0] = len(known) + np.arange((number < 0).sum())
        known = np.vstack([known, each.places[number >= len(known)]])
        own = {
            "frame": np.full(len(each), frame),
            "time": np.full(len(each), float(times[frame])),
            "column": number,
        }
        parts.append(own | each.as_table(corner))
    return {key: np.concatenate([part[key] for part in parts]) for key in parts[0]}
