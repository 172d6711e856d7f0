"""The evidence of a series as tables: the contrast under each reflection, and open places."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import numpy as np
import pandas as pd

from hyperspy_stereo.crystallography.structure.doubtful import find_doubtful_lines
from hyperspy_stereo.crystallography.structure.shapes import (
    candidate_labels,
    path_label,
    path_vector,
    path_vector_up_to_sign,
)
from hyperspy_stereo.crystallography.structure.table_display import as_table
from hyperspy_stereo.lines.record.labels import add_label_column, labels_of
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.nodes import find_open_nodes
from hyperspy_stereo.lines.series.open_signs import (
    open_sign_vectors,
    unsigned_label,
)
from hyperspy_stereo.lines.series.record import (
    Choice,
    choices_of,
    is_by_geometry,
    is_in_fields,
    scan_names,
    series_of,
)

if TYPE_CHECKING:
    from hyperspy_stereo.lines.network import DislocationNetwork

VISIBLE, FAINT = 0.5, 0.2  # mean probabilities of a core along a line
MIN_JUDGED_FRACTION = 0.25  # of a line that a scan contains, clear of other lines
MIN_INSIDE_FRACTION = 0.5  # of a line that is overlapped, and not out of view
NOT_IN_VIEW, OVERLAPPED = "not in view", "overlapped"


def contrast_table(network: DislocationNetwork) -> pd.DataFrame:
    """See `DislocationNetwork.contrast_table`."""
    series = series_of(network, "contrast_table")
    frame = network.crystal_frame
    lengths = network.line_lengths
    labels = scan_names(network)
    rows, choices = [], choices_of(series)
    for number, path in enumerate(network.split_by_line(np.arange(len(network.points)))):
        uvw, probability = path_vector(network, path), series.probability[path[0]]
        up_to_sign = path_vector_up_to_sign(network, path)
        is_sign_open = np.isnan(uvw[0]) and np.isfinite(up_to_sign[0])
        choice = Choice(choices[path[0]])
        # The detector marks residual contrast too, whose weakness has then named the vector.
        is_by_visibility = is_by_geometry(network) and choice == Choice.FIT
        row: dict[str, Any] = {"line": number, "length": lengths[number]}
        for scan, (label, hkl) in enumerate(zip(labels, series.reflections, strict=True)):
            measured = _prevailing(series.g_dot_b[path, scan])
            g_dot_b = round(up_to_sign @ hkl, 3) + 0.0 if hkl.any() else np.nan
            order = g_dot_b if is_by_visibility else measured
            row[label] = _appearance(series.visibility[path, scan], order)
            if row[label] == OVERLAPPED:
                is_inside = is_in_fields(series.positions[path, scan, None], series.shapes[[scan]])
                if is_inside.mean() < MIN_INSIDE_FRACTION or not kind_of(network).has_views:
                    row[label], measured = NOT_IN_VIEW, np.nan
            row[f"measured {label}"] = measured
            row[f"g·b {label}"] = np.nan if is_sign_open and g_dot_b != 0 else g_dot_b
        row["burgers"] = path_label(network, path, frame)
        row["probability"] = float(probability.max(initial=0))
        if is_sign_open:
            is_likelier = np.isclose(series.candidates, up_to_sign).all(axis=1)
            is_opposite = np.isclose(series.candidates, -up_to_sign).all(axis=1)
            row["probability"] = float(probability @ (is_likelier | is_opposite))
        row["chosen_by"] = choice.name.lower() if row["burgers"] else ""
        if choice != Choice.FIT:
            row["probability"] = float(probability @ np.isclose(series.candidates, uvw).all(axis=1))
        is_sure = row["burgers"] and choice == Choice.FIT and not is_sign_open
        row["candidates"] = (
            ""
            if is_sure or frame is None
            else candidate_labels(series.candidates, probability, frame)
        )
        rows.append(row)
    by_scan = [*labels, *(f"{kind} {label}" for label in labels for kind in ("measured", "g·b"))]
    columns = ["line", "length", *by_scan, "burgers", "probability", "candidates"]
    if choices.any():
        columns.insert(-2, "chosen_by")
    table = pd.DataFrame(rows, columns=columns)
    add_label_column(table, network)
    doubts = find_doubtful_lines(network, table)
    table["doubt"] = [doubts.get(line, "") for line in table.line]
    return as_table(table, network.units)


def _prevailing(values: np.ndarray) -> float:
    """Return the value that more than half of some have; else NaN."""
    if np.isnan(values).all():
        return np.nan
    distinct, counts = np.unique(values, return_counts=True)
    return float(distinct[counts.argmax()]) if 2 * counts.max() > len(values) else np.nan


def _appearance(visibility: np.ndarray, g_dot_b: float) -> str:
    judged = visibility[np.isfinite(visibility)]
    if len(judged) < MIN_JUDGED_FRACTION * len(visibility):
        return OVERLAPPED
    mean = judged.mean()
    if mean < FAINT:
        return "invisible"
    return "residual" if g_dot_b == 0 else "visible" if mean >= VISIBLE else "faint"


def open_places(network: DislocationNetwork) -> pd.DataFrame:
    """See `DislocationNetwork.open_places`."""
    series = series_of(network, "open_places")
    frame = network.crystal_frame
    if series.is_open is None:
        raise ValueError(
            "These lines were saved by version 0.4, which did not record where the network is "
            "open. Call reconstruct_series() again."
        )
    assert network.burgers is not None
    rows, labels = [], labels_of(network)
    unsigned = open_sign_vectors(network)
    for node in find_open_nodes(network):
        position = network.view_geometry.upright(network.points[node.points[0]])
        lines = tuple(labels[line] for line in network.line_index[node.points])
        missing = 0.0 - node.excess(network.burgers)
        label = frame.vector_label(missing) if frame and missing.any() else ""
        if not label and node.n_branches == 1:
            label = unsigned_label(unsigned[node.points[0]], frame)
        rows.append((*position, lines, label or "?"))
    return as_table(pd.DataFrame(rows, columns=["x", "y", "z", "lines", "missing"]), network.units)
