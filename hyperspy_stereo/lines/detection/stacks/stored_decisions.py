"""Where a map of lines keeps what its detection decided about each view."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.lines.detection.finding import Decisions

if TYPE_CHECKING:
    from hyperspy.signals import BaseSignal

DECISIONS = "Stereo.Detection.Decisions"  # an array (V,) for each field; lazy ones in a lazy map


def write_decisions(maps: BaseSignal, rows: Any) -> None:
    """Store the decisions (V, n_fields) of all views, which may be a dask array."""
    for number, name in enumerate(Decisions._fields):
        maps.metadata.set_item(f"{DECISIONS}.{name}", rows[:, number])


def stack_decisions(maps: BaseSignal) -> Any:
    """Return the decisions (V, n_fields) of a map, lazy if they are; None if it has none."""
    columns = [maps.metadata.get_item(f"{DECISIONS}.{name}") for name in Decisions._fields]
    if any(column is None for column in columns):
        return None
    return np.stack([each if hasattr(each, "dask") else np.ravel(each) for each in columns], axis=1)


def read_decisions(maps: BaseSignal, view: int) -> Decisions | None:
    """Return what was decided about one view; None for masks, and for the maps of older files."""
    rows = stack_decisions(maps)
    if rows is None or len(rows) != max(maps.axes_manager.navigation_size, 1):
        return None
    decisions = Decisions(*np.asarray(rows[view]).tolist())
    return decisions._replace(has_dark_lines=bool(decisions.has_dark_lines))
