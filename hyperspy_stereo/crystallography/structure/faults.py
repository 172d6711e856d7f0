"""The candidates for stacking faults, and the boundaries of a series of images, as a table."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
import pandas as pd

from hyperspy_stereo.crystallography.structure.table_display import as_table
from hyperspy_stereo.lines.record.labels import labels_of
from hyperspy_stereo.lines.series.findings import Kind, Role, line_roles, list_sheets
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.partials import find_bounding_lines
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
MAX_PLANE_ERROR_DEG = 5.0


def tabulate_faults(network: LineSet) -> pd.DataFrame:
    """See `DislocationNetwork.fault_table`."""
    if network.series is None or not is_by_geometry(network):
        raise ValueError(
            "Stacking faults are sought by reconstruct_series() in micrographs whose contrast is "
            "not fitted, and these lines come from elsewhere. For a small area, give refine=False."
        )
    frame, step = network.crystal_frame, network.view_geometry.scan_step
    metadata = SeriesMetadata(network)
    assert metadata.binning is not None and metadata.working_pixel_nm is not None
    given_pixel = network.series.steps[0] / metadata.binning[0]
    working_pixel = metadata.working_pixel_nm / given_pixel
    is_partial = line_roles(network) == Role.PARTIAL
    lines = network.split_by_line(network.points_in_scan)
    rows = []
    for sheet in list_sheets(network):
        area = np.linalg.norm(sheet.area_vector)
        x, y, z = step * (sheet.points.min(axis=0) + sheet.points.max(axis=0)) / 2
        plane = ""
        if frame is not None and sheet.error <= MAX_PLANE_ERROR_DEG:
            plane = frame.nearest_plane(sheet.area_vector / area, sheet.error)
        partials = []
        if sheet.kind == Kind.FAULT and is_partial.any():
            is_bounding = is_partial & find_bounding_lines(lines, sheet, working_pixel)
            partials = np.compress(is_bounding, labels_of(network)).tolist()
        centre = x, y, z if np.isfinite(sheet.error) else np.nan
        kind = sheet.kind.name.lower()
        status = "candidate" if sheet.kind == Kind.FAULT else ""
        rows.append((kind, *centre, step**2 * area, plane, tuple(partials), status))
    return as_table(pd.DataFrame(rows, columns=list(COLUMNS)).astype(COLUMNS), network.units)
