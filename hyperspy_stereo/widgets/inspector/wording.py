"""The inspector's sentences: what a correction has done, and what is known of a vector."""

from __future__ import annotations

from html import escape

import numpy as np

from hyperspy_stereo.crystallography.evidence_table.rows import (
    Row,
    collect_rows,
)
from hyperspy_stereo.engines.light_field.by_hand.change import find_new_lines
from hyperspy_stereo.lines.record.labels import labels_of, titles_of
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.names import name_recording
from hyperspy_stereo.lines.series.open_signs import vectors_up_to_sign
from hyperspy_stereo.lines.series.record import Choice, choices_of, series_of
from hyperspy_stereo.runtime.summaries import (
    describe_explained,
    format_explained,
    format_with_error,
)
from hyperspy_stereo.signals.results.network import DislocationNetwork
from hyperspy_stereo.widgets.editing.edit_file import Edit

MAX_LISTED_LINES = 12
CHOSEN_BY = {Choice.HAND: "set by hand", Choice.CONSERVATION: "follows from a vector set by hand"}
SORTING_VERBS = {
    "reject": "Rejected",
    "accept": "Accepted",
    "keep": "Kept the area",
    "exclude": "Excluded the area",
    "keep_only": "Kept the chosen lines",
}
PAST_TENSE = {
    "cut": "Cut",
    "join": "Joined",
    "extend": "Extended",
    "draw": "Drew",
    "delete": "Deleted",
    "restore": "Brought back",
    "drag": "Moved",
    "clear": "Cleared the band",
    "boundary": "Marked a boundary",
}


def describe_edit(
    edit: Edit, before: DislocationNetwork, after: DislocationNetwork, selected: int | None
) -> str:
    """Return a sentence about an edit, which has left the line of an index `selected`."""
    if edit.tool == "refine":
        return f"Refined{_describe_match(after)}. {_describe_new_vectors(before, after)}"
    if edit.tool in SORTING_VERBS:
        return describe_count(edit, before, after)
    if edit.tool == "confirm_fault":
        return "Confirmed the stacking fault, which the summary and the report now name."
    labels = labels_of(after)
    if edit.tool in PAST_TENSE:
        changed = [labels[line] for line in find_new_lines(before, after)]
        changed += set(labels_of(before)) - set(labels)
        if edit.tool == "cut" and len(changed) == 2:
            return f"Cut line {changed[1]} off line {changed[0]}."
        names = " and ".join(f"line {label}" for label in changed)
        return f"{PAST_TENSE[edit.tool]} {names or 'nothing'}."
    assert selected is not None
    if edit.tool == "set_name":
        return f"Line {labels[selected]} is called {edit.name or 'by its number'}."
    line = f"line {titles_of(after)[selected]}"
    followers = _describe_followers(before, after, selected)
    if edit.tool == "set_vector":
        return f"Gave {line} the vector {edit.vector}.{followers}"
    recording = name_recording(after, edit.judged_scan)
    if edit.verdict:
        (row,) = collect_rows(after, [selected], [[edit.judged_scan]])
        marked = f"Marked {line} as {edit.verdict} in {recording}"
        return f"{marked}. Now {_state_vector(row)}.{followers}"
    return f"Restored the measured visibility of {line} in {recording}.{followers}"


def describe_count(edit: Edit, before: DislocationNetwork, after: DislocationNetwork) -> str:
    """Return how many lines an edit has taken or brought, and the density of a series."""
    n_changed = abs(after.n_lines - before.n_lines)
    change = after.total_length / (before.total_length or np.inf) - 1
    verb = (SORTING_VERBS | PAST_TENSE)[edit.tool]
    text = f"{verb}: {n_changed} line{'' if n_changed == 1 else 's'} "
    text += f"{'more' if after.n_lines > before.n_lines else 'fewer'}, {change:+z.0%} in length."
    if after.series is not None and np.isfinite(density := after.density):
        text += f" Density: {format_with_error(density, after.density_error, after.density_units)}."
    return text


def _state_vector(row: Row) -> str:
    """Return the vector of a line, or else its favourite, with its probability, as plain text."""
    probability = "" if np.isnan(row.probability) else f" ({row.probability:.0%})"
    if row.has_vector:
        return f"b = {row.burgers}{probability}"
    if row.favourite:
        return f"b is undecided, with the favourite {row.favourite}{probability}"
    return "b is undecided"


def _describe_followers(before: DislocationNetwork, after: DislocationNetwork, line: int) -> str:
    """Return a sentence on the other lines whose vectors an edit of one line has changed."""
    others = [title for title in _list_changed(before, after) if title != titles_of(after)[line]]
    if not others:
        return ""
    return f" As b is conserved at junctions, this also changes line {', '.join(others)}."


def _list_changed(before: DislocationNetwork, after: DislocationNetwork) -> list[str]:
    earlier, later = (_list_vectors(lines) for lines in (before, after))
    return [title for title, uvw in later.items() if uvw != earlier.get(title, [0, 0, 0])]


def _describe_new_vectors(before: DislocationNetwork, after: DislocationNetwork) -> str:
    changed = _list_changed(before, after)
    listed = ", ".join(changed[:MAX_LISTED_LINES]) + " and more" * (len(changed) > MAX_LISTED_LINES)
    return f"Changed vectors: {len(changed)}" + (f", of line {listed}." if changed else ".")


def _list_vectors(lines: DislocationNetwork) -> dict[str, list[float]]:
    first_points = np.searchsorted(lines.line_index, range(lines.n_lines))
    vectors = np.nan_to_num(vectors_up_to_sign(lines, first_points)).round(3).tolist()
    return dict(zip(titles_of(lines), vectors, strict=True))


def _describe_match(lines: DislocationNetwork) -> str:
    if lines.match is not None:
        return f": the fit {describe_explained(lines.match.explained)}"
    before = SeriesMetadata(lines).explained_before
    if before is None:
        return ""
    pairs = zip(before, SeriesMetadata(lines).explained, strict=True)
    changes = [f"{format_explained(old)} → {format_explained(new)}" for old, new in pairs]
    return f". Explained contrast: {', '.join(changes)}"


def describe_vector(network: DislocationNetwork, row: Row) -> str:
    """Return the vector of a line with its origin, or else its favourite."""
    point = np.searchsorted(network.line_index, row.line)
    choice = Choice(choices_of(series_of(network, "inspect"))[point])
    if choice in CHOSEN_BY:
        return f"b = {row.burgers}, {CHOSEN_BY[choice]}"
    return escape(_state_vector(row))


def describe_reason(row: Row) -> str:
    """Return why a line is undecided and what would decide it, or what has decided it."""
    if row.reason.why:
        return escape(f"Why: {row.reason.why}. To decide: {row.reason.remedy}.")
    is_measured = np.isfinite(row.answer.set_probability)
    return f"Decided by the {row.answer.basis}." if is_measured and row.answer.basis else ""
