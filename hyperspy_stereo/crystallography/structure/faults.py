"""The candidates for stacking faults, and the boundaries of a series of images, as a table."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
import pandas as pd

from hyperspy_stereo.crystallography.structure.table_display import as_table
from hyperspy_stereo.lines.record.labels import labels_of
from hyperspy_stereo.lines.series.findings import Kind, list_sheets
from hyperspy_stereo.lines.series.partials import find_partials
from hyperspy_stereo.lines.series.record import is_by_geometry

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

COLUMNS = {
    "kind": str,
    "x": float,
    "y": float,
    "z": float,
    "area": float,
    "plane": str,
    "partials": object,
    "status": str,
}
KINDS_AND_STATUSES = {
    Kind.FAULT: ("fault", "candidate"),
    Kind.CONFIRMED_FAULT: ("fault", "confirmed"),
    Kind.BOUNDARY: ("boundary", ""),
}
MAX_PLANE_ERROR_DEG = 5.0


def tabulate_faults(network: LineSet) -> pd.DataFrame:
    """See `DislocationNetwork.fault_table`."""
    if network.series is None or not is_by_geometry(network):
        raise ValueError(
            "Stacking faults are sought by reconstruct_series() in micrographs whose contrast is "
            "not fitted, and these lines come from elsewhere. For a small area, give refine=False."
        )
    frame, step = network.crystal_frame, network.view_geometry.scan_step
    rows = []
    for sheet in list_sheets(network):
        area = np.linalg.norm(sheet.area_vector)
        x, y, z = step * (sheet.points.min(axis=0) + sheet.points.max(axis=0)) / 2
        plane = ""
        if frame is not None and sheet.error <= MAX_PLANE_ERROR_DEG:
            plane = frame.nearest_plane(sheet.area_vector / area, sheet.error)
        faults = [] if sheet.kind == Kind.BOUNDARY else [sheet]
        partials = np.compress(find_partials(network, faults), labels_of(network)).tolist()
        centre = x, y, z if np.isfinite(sheet.error) else np.nan
        kind, status = KINDS_AND_STATUSES[sheet.kind]
        rows.append((kind, *centre, step**2 * area, plane, tuple(partials), status))
    return as_table(pd.DataFrame(rows, columns=list(COLUMNS)).astype(COLUMNS), network.units)
