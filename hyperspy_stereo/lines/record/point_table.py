"""A network as a table with a row for each point, which people may edit and load again."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.lines.record.edited_table import MAX_DISAGREEMENT_PX, renumber_lines
from hyperspy_stereo.lines.record.labels import labels_of, names_of, set_labels, set_name
from hyperspy_stereo.lines.series.depthless import has_depths, lacks_depth
from hyperspy_stereo.lines.series.open_signs import (
    has_open_sign,
    may_have_open_signs,
    vectors_up_to_sign,
)
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import RecordedWarning

if TYPE_CHECKING:
    import pandas as pd

    from hyperspy_stereo.files.text_table import TextTable
    from hyperspy_stereo.lines.line_set import AnyLines, LineSet

COLUMNS = ("line", "x", "y", "z", "sigma", "confidence")
VECTOR_COLUMNS = ("b_u", "b_v", "b_w")


def tabulate_points(network: LineSet) -> pd.DataFrame:
    """Return the points with the numbers, names and vectors that figures print on their lines."""
    import pandas as pd

    lines = network.line_index
    labels = np.array(labels_of(network), int)
    values = labels[lines], *network.points.T, network.sigma, network.confidence
    table = pd.DataFrame(dict(zip(COLUMNS, values, strict=True)))
    if network.view_geometry.is_rotated_scan:
        table[["scan_x", "scan_y"]] = network.view_geometry.upright(network.points)[:, :2]
    if network.burgers is not None:
        table["point"] = np.arange(len(lines)) - np.searchsorted(lines, lines)
        table[list(VECTOR_COLUMNS)] = np.nan_to_num(vectors_up_to_sign(network))
    if may_have_open_signs(network):
        table["sign_is_open"] = has_open_sign(network).astype(int)
    if lacks_depth(network).any():
        table["has_depth"] = (~lacks_depth(network)).astype(int)
    if network.match is not None and network.match.refuted is not None:
        table["refuted"] = network.match.refuted.astype(int)
    if any(names := names_of(network)):
        table["name"] = np.array(names)[lines]
    return table


def read_points(table: TextTable) -> dict[str, np.ndarray]:
    """Return the arrays that every network has."""
    rows = table.columns(COLUMNS)
    return {
        "line": renumber_lines(rows[:, 0]),
        "points": rows[:, 1:4],
        "sigma": rows[:, 4],
        "confidence": rows[:, 5],
    }


def complete_from_table(network: AnyLines, table: TextTable) -> AnyLines:
    """Give the points of a table the numbers, names and vectors of its further columns."""
    first_rows = np.searchsorted(network.line_index, range(network.n_lines))
    labels = table.columns(["line"])[first_rows, 0].astype(int).tolist()
    set_labels(network, labels)
    names = table.texts("name")
    for line, row in enumerate(first_rows):
        if names[row] and names[row] not in names_of(network):  # a split line has it twice
            set_name(network, line, names[row])
    if table.has_column("point"):
        vectors = _read_vectors(network, table)
        sign_is_open = table.optional_columns(["sign_is_open"]) == 1
        network.burgers = np.where(sign_is_open, np.nan, vectors)
        if sign_is_open.any():
            network._open_vectors = np.where(sign_is_open, vectors, np.nan)
    _warn_of_scan_columns(network, table)

    if len(network.points) != table.description["points"]:
        network.note_edit(f"{table.file_name} was edited, and has {network.n_lines} lines")
        network._rejected = {}  # the tally is of the saved lines
    is_depthless = table.optional_columns(["has_depth"])[:, 0] == 0
    if is_depthless.any() and has_depths(network):
        report_doubt(
            f"The lines of {table.file_name} that have no depth are left out. The .npz has them.",
            RecordedWarning,
        )
        return network.keep(~is_depthless)
    return network


def _read_vectors(network: LineSet, table: TextTable) -> np.ndarray:
    """Return the vectors (N, 3), which hold only for the saved sense of their lines."""
    vectors = np.nan_to_num(table.optional_columns(VECTOR_COLUMNS))
    number = table.optional_columns(["point"])[:, 0]
    has_vector = vectors.any(axis=1)
    is_out_of_order = ~(np.diff(number) > 0) & (np.diff(network.line_index) == 0)
    is_changed = np.isin(network.line_index, network.line_index[1:][is_out_of_order])
    if (lost := np.unique(network.line_index[is_changed & has_vector])).size:
        labels = ", ".join(str(labels_of(network)[line]) for line in lost)
        report_doubt(
            f"Line {labels} of {table.file_name} was reversed, joined or extended in the table, "
            "and has no Burgers vector. The other lines keep theirs.",
            RecordedWarning,
        )
    return np.where((has_vector & ~is_changed)[:, None], vectors, np.nan)


def _warn_of_scan_columns(network: LineSet, table: TextTable) -> None:
    upright = network.view_geometry.upright(network.points)[:, :2]
    distances = np.hypot(*(table.optional_columns(["scan_x", "scan_y"]) - upright).T)
    if n_rows := np.count_nonzero(distances > MAX_DISAGREEMENT_PX * network.pixel_size):
        report_doubt(
            f"In {n_rows} rows of {table.file_name}, x and y are not where scan_x and scan_y are. "
            "x and y are used.",
            RecordedWarning,
        )
