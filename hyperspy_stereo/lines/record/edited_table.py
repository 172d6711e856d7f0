"""The network of a ``.csv`` file before format 20, whose rows were edited after it was saved."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.geometry.affine import apply_affine, invert_affine
from hyperspy_stereo.lines.record.labels import labels_of, set_labels
from hyperspy_stereo.lines.record.parts import Basis, hand_on_point_values, parts_of
from hyperspy_stereo.lines.record.point_values import UNKNOWN, find_sources
from hyperspy_stereo.lines.selection import selected_part
from hyperspy_stereo.lines.series.open_signs import vectors_up_to_sign
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import RecordedWarning

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import AnyLines, LineSet

MAX_ROUNDING_PX = 0.05  # by which a spreadsheet may have changed a point that was not edited
MAX_DISAGREEMENT_PX = 3 * MAX_ROUNDING_PX  # of the two pairs of columns, which are rounded apart
MAX_INDEX_ROUNDING = 0.05


def renumber_lines(numbers: np.ndarray) -> np.ndarray:
    """Return 0, 1, 2, ... for the numbers of lines in a table, which may have gaps."""
    if not (numbers == np.floor(numbers)).all():
        raise ValueError("the column 'line' must have a whole number in each row")
    is_first_row = np.diff(numbers, prepend=np.nan) != 0
    values, n_blocks = np.unique(numbers[is_first_row], return_counts=True)
    if (n_blocks > 1).any():
        raise ValueError(
            f"the rows of line {values[n_blocks.argmax()]:.0f} are apart, as after sorting: keep "
            "the rows of each line together, in their order along it"
        )
    return np.cumsum(is_first_row) - 1


def merge_scan_columns(
    saved: LineSet, points: np.ndarray, in_scan: np.ndarray, file_name: str
) -> np.ndarray:
    """Return the points (N, 3) of a table, moved where only scan_x, scan_y (N, 2) were edited."""
    geometry = saved.view_geometry
    tolerance = MAX_DISAGREEMENT_PX * saved.pixel_size
    disagreement = in_scan - geometry.upright(points)[:, :2]
    rows = np.flatnonzero(np.hypot(*disagreement.T) > tolerance)
    if len(rows) == 0:
        return points
    in_views = apply_affine(invert_affine(saved.to_scan), in_scan / geometry.scan_step)
    in_views *= saved.pixel_size

    # The pair of columns that is nearer to a saved point is the one that was left alone.
    tree = cKDTree(saved.points[:, :2])
    change_of_xy = tree.query(points[rows, :2])[0]
    change_in_scan = tree.query(in_views[rows])[0]
    is_conflict = np.minimum(change_of_xy, change_in_scan) > tolerance
    if is_conflict.any():
        report_doubt(
            f"In {is_conflict.sum()} rows of {file_name}, x and y were changed otherwise than "
            "scan_x and scan_y. x and y are used: change only one pair of these columns.",
            RecordedWarning,
        )
    moved = rows[~is_conflict & (change_of_xy < change_in_scan)]
    points = points.copy()
    points[moved, :2] = in_views[moved]
    return points


def warn_of_edited_vectors(network: LineSet, listed: np.ndarray, file_name: str) -> None:
    """Warn if the vectors (N, 3) that a table lists are not those of its network."""
    if (np.abs(listed - np.nan_to_num(vectors_up_to_sign(network))) > MAX_INDEX_ROUNDING).any():
        report_doubt(
            f"Changes to b_u, b_v and b_w of {file_name} are not read. Set a Burgers vector by "
            "network.inspect(images).set_vector().",
            RecordedWarning,
        )


def apply_edited_rows(saved: AnyLines, rows: dict[str, np.ndarray], file_name: str) -> AnyLines:
    """Return the network of edited `rows`, with all that the `saved` one knows of their lines."""
    edited = saved.replaced(
        points=rows["points"],
        line_index=rows["line"],
        sigma=rows["sigma"],
        confidence=rows["confidence"],
    )
    sources = find_sources(saved, edited)
    known = np.flatnonzero(sources != UNKNOWN)
    shifts = np.abs(edited.points[known] - saved.points[sources[known]]).max(axis=1)
    rounded = known[shifts <= MAX_ROUNDING_PX * saved.pixel_size]
    edited.points[rounded] = saved.points[sources[rounded]]

    set_labels(edited, _inherit_labels(saved, edited, sources), saved)
    hand_on_point_values(saved, edited, sources)
    is_kept = np.isin(np.arange(len(saved.points)), sources)
    edited._rejected = selected_part(saved, is_kept)._rejected
    edited.note_edit(f"{file_name} was edited: {edited.n_lines} lines for {saved.n_lines}")

    new_lines = np.unique(edited.line_index[sources == UNKNOWN])
    if len(new_lines) and any(part.basis is Basis.POINTS for part, _ in parts_of(saved)):
        report_doubt(
            f"Line {', '.join(map(str, new_lines))} of {file_name} was added, moved, reversed or "
            "joined in the table, and has no Burgers vector. The other lines keep theirs.",
            RecordedWarning,
        )
    if saved.fit is not None:
        report_doubt(
            f"{file_name} was edited: the fit, which belongs to the lines as they were saved, is "
            "left out.",
            RecordedWarning,
        )
    return edited


def _inherit_labels(saved: LineSet, edited: LineSet, sources: np.ndarray) -> list[int]:
    """Return the numbers that figures have printed on the lines; further lines get new ones."""
    unclaimed = dict(enumerate(labels_of(saved)))
    next_label = max(unclaimed.values(), default=-1) + 1
    labels = []
    for source, *_ in edited.split_by_line(sources):
        if source != UNKNOWN and saved.line_index[source] in unclaimed:
            labels.append(unclaimed.pop(saved.line_index[source]))
        else:
            labels.append(next_label)
            next_label += 1
    return labels
