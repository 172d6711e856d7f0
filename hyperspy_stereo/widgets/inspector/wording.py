"""The inspector's sentences: what a correction has done, and what is known of a vector."""

from __future__ import annotations

from html import escape

import numpy as np

from hyperspy_stereo.crystallography.evidence_table.rows import (
    MAX_LISTED_VECTORS,
    NONE_FITS,
    Row,
    collect_rows,
)
from hyperspy_stereo.engines.light_field.by_hand.change import find_new_lines
from hyperspy_stereo.lines.record.labels import labels_of, titles_of
from hyperspy_stereo.lines.series.depthless import has_depths
from hyperspy_stereo.lines.series.findings import Role, line_roles
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.names import name_recording
from hyperspy_stereo.lines.series.open_signs import unsigned_label, vectors_up_to_sign
from hyperspy_stereo.lines.series.record import Choice, choices_of, series_of
from hyperspy_stereo.lines.series.verdicts import (
    Verdict,
    line_verdicts,
    overruled,
    remaining_vectors,
)
from hyperspy_stereo.runtime.summaries import (
    describe_explained,
    format_explained,
    format_with_error,
)
from hyperspy_stereo.signals.results.network import DislocationNetwork
from hyperspy_stereo.widgets.editing.edit_file import Edit

MAX_LISTED_LINES = 12
CHOSEN_BY = {Choice.HAND: "set by hand", Choice.CONSERVATION: "follows from a vector set by hand"}
WHY_NO_VECTOR = {
    NONE_FITS: "no candidate for b fits",
    Role.PARTIAL.label: "it bounds a possible stacking fault, so it may be a partial",
    Role.OTHER_GRAIN.label: "it is in or beyond a boundary, where g is different",
}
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
}


def describe_edit(
    edit: Edit, before: DislocationNetwork, after: DislocationNetwork, selected: int | None
) -> str:
    """Return a sentence about an edit, which has left the line of an index `selected`."""
    if edit.tool == "refine":
        return f"Refined{_describe_match(after)}. {_describe_new_vectors(before, after)}"
    if edit.tool in SORTING_VERBS:
        return _describe_sorting(edit, before, after)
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
    if edit.tool == "set_vector":
        return f"Gave {line} the vector {edit.vector}."
    recording = name_recording(after, edit.judged_scan)
    if edit.verdict:
        (row,) = collect_rows(after, [selected], [[edit.judged_scan]])
        return f"Marked {line} as {edit.verdict} in {recording}. Now {_state_vector(row)}."
    return f"Restored the measured visibility of {line} in {recording}."


def _describe_sorting(edit: Edit, before: DislocationNetwork, after: DislocationNetwork) -> str:
    """Return how many lines a mark or a polygon has taken or brought, and the new density."""
    n_changed = abs(after.n_lines - before.n_lines)
    change = after.total_length / (before.total_length or np.inf) - 1
    text = f"{SORTING_VERBS[edit.tool]}: {n_changed} line{'' if n_changed == 1 else 's'} "
    text += f"{'more' if after.n_lines > before.n_lines else 'fewer'}, {change:+.0%} in length."
    if np.isfinite(density := after.density):
        text += f" Density: {format_with_error(density, after.density_error, after.density_units)}."
    return text


def _state_vector(row: Row) -> str:
    """Return the vector, the set or the class of a line with its probability, as plain text."""
    if not row.conclusion:
        return "b is undecided" if row.burgers != NONE_FITS else WHY_NO_VECTOR[NONE_FITS]
    probability = "" if np.isnan(row.probability) else f" ({row.probability:.0%})"
    is_listed = row.has_vector or len(row.remaining) <= MAX_LISTED_VECTORS
    return f"b {'=' if is_listed else 'is among'} {' or '.join(row.conclusion)}{probability}"


def _describe_new_vectors(before: DislocationNetwork, after: DislocationNetwork) -> str:
    earlier, later = (_list_vectors(lines) for lines in (before, after))
    changed = [title for title, uvw in later.items() if uvw != earlier.get(title, [0, 0, 0])]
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
    """Return the vector of a line with its origin, or why it has none."""
    series = series_of(network, "inspect")
    point = np.searchsorted(network.line_index, row.line)
    choice = Choice(choices_of(series)[point])
    if choice in CHOSEN_BY:
        return f"b = {row.burgers}, {CHOSEN_BY[choice]}"
    if row.conclusion:
        return escape(_state_vector(row))
    for reason in (row.burgers, Role(line_roles(network)[row.line]).label):
        if reason in WHY_NO_VECTOR:
            return WHY_NO_VECTOR[reason]
    is_weighed = series.probability[point].any() or any(entry.marks for entry in row.entries)
    if is_weighed or not has_depths(network):
        return "b is undecided"
    if SeriesMetadata(network).courses:  # also a line that only its parallax has given
        return "no vector was fitted to it"
    return "not fitted since it was changed"


def describe_remaining(network: DislocationNetwork, line: int) -> str:
    """Return a sentence about the vectors that the verdicts on a line allow, and how surely.

    A true line can have conflicting verdicts, and "residual" can be weak contrast. So the verdicts
    alone justify neither deleting a line nor setting its vector.
    """
    if network.crystal_frame is None:
        return ""
    vectors = remaining_vectors(network, line)
    if len(vectors) == 0:
        return "Its visibilities conflict, as those of many true lines do. Check the crops."
    listed = ", ".join(
        unsigned_label(uvw, network.crystal_frame) for uvw in vectors[:MAX_LISTED_VECTORS]
    )
    if len(vectors) > MAX_LISTED_VECTORS:
        listed += f" and {len(vectors) - MAX_LISTED_VECTORS} more"
    if len(vectors) > 1:
        return f"The visibility allows {listed}."
    verdicts = line_verdicts(network)[line]
    is_faint = (verdicts == Verdict.RESIDUAL) & ~overruled(network)[line]
    if is_faint.any() and Verdict.INVISIBLE not in verdicts:
        recording = name_recording(network, int(is_faint.argmax()))
        return f"The visibility allows {listed}, unless {recording} is only weak there."
    if np.isnan(vectors_up_to_sign(network, np.flatnonzero(network.line_index == line))).all():
        return f"The visibility allows {listed}, but that alone is often wrong."
    return f"The visibility allows {listed}."
