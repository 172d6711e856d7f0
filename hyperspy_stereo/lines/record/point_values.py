"""What is known of each point follows it when lines are filtered, corrected or added."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.lines.contrast_match import PER_POINT, Match
from hyperspy_stereo.lines.series.poses import positions_in_scans
from hyperspy_stereo.lines.series.record import OF_VERDICTS, Choice, Series

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

UNKNOWN = -1  # as the source of a point that is new
COINCIDENT_PX = 1e-6  # points this near were given as one, and not measured
# A line is recognised if this fraction of its points is so near to an earlier line in the image.
MIN_RECOGNISED_FRACTION = 0.8
MAX_RECOGNISED_SHIFT_PX = 0.5
DEPTH_WEIGHT = 1e-3  # of that distance: depth only tells apart what coincides in the image


class PointChange(NamedTuple):
    """Two networks of one frame, and for each point `after` the index of its source `before`."""

    before: LineSet
    after: LineSet
    sources: np.ndarray


def take_burgers(burgers: np.ndarray, change: PointChange) -> np.ndarray:
    """Return the Burgers vectors after a change; new points have none."""
    return _take_rows(np.asarray(burgers, float), change.sources, np.nan)


def take_match(match: Match, change: PointChange) -> Match:
    """Return a match in which new points have no evidence; its images stay those of the fit."""
    fill_values = {
        "likelihood": 1 / max(len(match.candidates), 1),
        "probability": 0,
        "next_g": 0,
        "refuted": False,
    }
    fields = vars(match).copy()
    for name in PER_POINT:
        if fields[name] is not None:
            fields[name] = _take_rows(fields[name], change.sources, fill_values.get(name, np.nan))
    return Match(**fields)


def take_series(series: Series, change: PointChange) -> Series:
    """Return a series after a change: vectors follow the line, and all else the position."""
    unmoved = _find_unmoved(change)
    positions = _take_rows(series.positions, unmoved, np.nan)
    if (is_new := unmoved == UNKNOWN).any():
        positions[is_new] = positions_in_scans(change.before, change.after.points_in_scan[is_new])
    chosen_by = series.chosen_by
    of_verdicts: dict[str, Any] = {
        name: _take_rows(getattr(series, name), change.sources, fill_value)
        for name, fill_value in OF_VERDICTS.items()
        if getattr(series, name) is not None
    }
    return replace(
        series,
        chosen_by=None if chosen_by is None else _take_rows(chosen_by, change.sources, Choice.FIT),
        positions=positions,
        visibility=_take_rows(series.visibility, unmoved, np.nan),
        junctions=_take_rows(series.junctions, unmoved, 0.0),
        is_open=None if series.is_open is None else _take_rows(series.is_open, unmoved, False),
        g_dot_b=_take_rows(series.g_dot_b, change.sources, np.nan),
        probability=_take_rows(series.probability, change.sources, 0.0),
        **of_verdicts,
    )


def find_sources(before: LineSet, after: LineSet) -> np.ndarray:
    """Return the sources of points that were edited elsewhere, by their positions in the image.

    Lines may have been deleted, renumbered, trimmed, split, rounded or moved in depth. A line that
    is new, reversed, or joined from several has no source, as no Burgers vector holds for it.
    """
    sources = np.full(len(after.points), UNKNOWN)
    if before.n_lines == 0:
        return sources
    old_points = before.points_in_scan * (1, 1, DEPTH_WEIGHT)
    new_points = after.points_in_scan * (1, 1, DEPTH_WEIGHT)
    old_lines = before.split_by_line(np.arange(len(old_points)))
    nearest_line = before.line_index[cKDTree(old_points).query(new_points)[1]]
    has_same_rows = np.array_equal(before.line_index, after.line_index)
    for line in after.split_by_line(np.arange(len(new_points))):
        old_line = old_lines[np.bincount(nearest_line[line]).argmax()]
        distances, nearest = cKDTree(old_points[old_line]).query(new_points[line])
        is_recognised = np.mean(distances < MAX_RECOGNISED_SHIFT_PX) >= MIN_RECOGNISED_FRACTION
        has_same_sense = np.sign(np.diff(nearest)).sum() >= 0
        if is_recognised and has_same_sense:
            sources[line] = old_line if len(line) == len(old_line) else old_line[nearest]
        elif has_same_rows and not is_recognised:  # it was moved as a whole
            sources[line] = line
    return sources


def _find_unmoved(change: PointChange) -> np.ndarray:
    """Return for each point the earlier one at its position: at a junction, that of its line."""
    before, after, sources = change
    is_at_source = (_take_rows(before.points, sources, np.nan) == after.points).all(axis=1)
    unmoved = sources.copy()
    if not is_at_source.all():
        distances, nearest = cKDTree(before.points).query(after.points[~is_at_source])
        is_coincident = distances < COINCIDENT_PX * after.pixel_size
        unmoved[~is_at_source] = np.where(is_coincident, nearest, UNKNOWN)
    return unmoved


def _take_rows(values: np.ndarray, sources: np.ndarray, fill_value: float) -> np.ndarray:
    if len(values) == 0:
        return np.full((len(sources), *values.shape[1:]), fill_value, values.dtype)
    rows = values.take(sources, axis=0)
    rows[sources == UNKNOWN] = fill_value
    return rows
