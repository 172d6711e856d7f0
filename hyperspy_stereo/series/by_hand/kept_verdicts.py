"""Which verdicts and vectors by hand still hold after a line was cut, joined or dragged."""

from __future__ import annotations

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.light_field.by_hand.change import Change
from hyperspy_stereo.lines.record.labels import labels_of
from hyperspy_stereo.lines.series.names import name_recording
from hyperspy_stereo.lines.series.record import NO_VERDICT, Choice, choices_of, series_of
from hyperspy_stereo.lines.series.verdicts import EXTINCT, SHOWN, verdicts_by_hand
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.signals.results.network import DislocationNetwork

MAX_SHIFT_PX = 3.0  # in a recording; about the width of the image of a line
MAX_SHIFTED_FRACTION = 1 / 3  # of a line, beyond which the user has judged another position


def carry_verdicts(
    before: DislocationNetwork, after: DislocationNetwork, change: Change
) -> np.ndarray:
    """Return the verdicts by hand (n_lines, S) after a change; warn of those that are dropped.

    Both parts of a cut line have its verdicts, and a joined line has those of both its parts.
    """
    by_hand = verdicts_by_hand(after)
    old_lines = [line for line in change.traces if line < before.n_lines]
    old_verdicts = verdicts_by_hand(before)[old_lines]
    if change.is_extension or (old_verdicts == NO_VERDICT).all():
        return by_hand

    untouched_labels = np.delete(labels_of(before), old_lines)
    for line in np.flatnonzero(~np.isin(labels_of(after), untouched_labels)).tolist():
        # In the order of `Verdict`, those that say nothing of g·b yield to the others.
        by_hand[line] = old_verdicts.min(axis=0)
        if change.joined_at is None:
            is_dropped = _is_shifted(before, old_lines[0], after, line)
            reason = "the line is now at another position there"
        else:
            is_shown = np.isin(old_verdicts, SHOWN).any(axis=0)
            is_dropped = np.asarray(is_shown & np.isin(old_verdicts, EXTINCT).any(axis=0))
            reason = (
                "one of the joined lines was marked as visible there, and the other as invisible"
            )
        if dropped := np.flatnonzero(is_dropped & (by_hand[line] != NO_VERDICT)).tolist():
            by_hand[line, dropped] = NO_VERDICT
            names = ", ".join(name_recording(after, index) for index in dropped)
            report_doubt(
                f"Line {labels_of(after)[line]} loses the visibility that you set in {names}: "
                f"{reason}. Judge it again, or call undo().",
                ImageQualityWarning,
            )
    return by_hand


def warn_of_lost_vectors(before: DislocationNetwork, change: Change) -> None:
    """Warn if a change takes from a line the Burgers vector that was set by hand."""
    is_deletion = all(trace is None for trace in change.traces.values())
    if before.series is None or change.is_extension or is_deletion:
        return
    lines_by_hand = before.line_index[choices_of(before.series) == Choice.HAND]
    for line in np.intersect1d(lines_by_hand, list(change.traces)):
        report_doubt(
            f"Line {labels_of(before)[line]} loses the Burgers vector that you have set, because "
            "the line has changed. Set the vector again, or call undo().",
            ImageQualityWarning,
        )


def _is_shifted(
    before: DislocationNetwork, old_line: int, after: DislocationNetwork, new_line: int
) -> np.ndarray:
    """Return in which recordings (S,) a new line has left the path of an old line."""
    old_paths = series_of(before, "overrule").positions[before.line_index == old_line]
    new_paths = series_of(after, "overrule").positions[after.line_index == new_line]
    pairs = zip(old_paths.swapaxes(0, 1), new_paths.swapaxes(0, 1), strict=True)
    distances = np.array([cKDTree(old).query(new)[0] for old, new in pairs])
    return np.mean(distances > MAX_SHIFT_PX, axis=1) > MAX_SHIFTED_FRACTION
