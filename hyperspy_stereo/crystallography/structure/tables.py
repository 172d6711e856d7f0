"""The evidence of a series as tables: the contrast under each reflection, and open places."""

from __future__ import annotations

from itertools import compress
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
from hyperspy_stereo.lines.record.labels import labels_of, number_rows
from hyperspy_stereo.lines.series.answers import label_vectors, list_answers
from hyperspy_stereo.lines.series.depthless import find_depthless_lines
from hyperspy_stereo.lines.series.findings import Role, line_roles
from hyperspy_stereo.lines.series.nodes import find_open_nodes
from hyperspy_stereo.lines.series.open_signs import open_sign_vectors, unsigned_label
from hyperspy_stereo.lines.series.reasons import list_reasons
from hyperspy_stereo.lines.series.record import Choice, choices_of, scan_names, series_of
from hyperspy_stereo.lines.series.unplaced import find_unplaced_lines
from hyperspy_stereo.lines.series.verdicts import (
    Verdict,
    find_allowed_vectors,
    fits_no_candidate,
    line_verdicts,
    overruled,
)

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet


def contrast_table(network: LineSet) -> pd.DataFrame:
    """See `DislocationNetwork.contrast_table`."""
    series = series_of(network, "contrast_table")
    frame = network.crystal_frame
    lengths = network.line_lengths
    labels = scan_names(network)
    verdicts = line_verdicts(network)
    by_hand = overruled(network)
    is_foreign = fits_no_candidate(network)
    answers = list_answers(network)
    is_allowed = find_allowed_vectors(network)
    vector_labels = [] if frame is None else [frame.vector_label(uvw) for uvw in series.candidates]
    rows, choices = [], choices_of(series)
    for number, path in enumerate(network.split_by_line(np.arange(len(network.points)))):
        uvw, probability = path_vector(network, path), series.probability[path[0]]
        probability = probability * is_allowed[number]
        up_to_sign = path_vector_up_to_sign(network, path)
        is_sign_open = np.isnan(uvw[0]) and np.isfinite(up_to_sign[0])
        choice = Choice(choices[path[0]])
        row: dict[str, Any] = {"line": number, "length": lengths[number]}
        for scan, (label, hkl) in enumerate(zip(labels, series.reflections, strict=True)):
            measured = _prevailing(series.g_dot_b[path, scan])
            g_dot_b = round(up_to_sign @ hkl, 3) + 0.0 if hkl.any() else np.nan
            verdict = Verdict(verdicts[number, scan])
            row[label] = verdict.label
            row[f"measured {label}"] = np.nan if verdict == Verdict.OUTSIDE else measured
            row[f"g·b {label}"] = np.nan if is_sign_open and g_dot_b != 0 else g_dot_b
        row["burgers"] = path_label(network, path, frame)
        remaining = label_vectors(answers[number], frame)
        row["favourite"] = remaining[0] if remaining and not row["burgers"] else ""
        row["probability"] = answers[number].probability
        row["chosen_by"] = choice.name.lower() if row["burgers"] else ""
        is_sure = row["burgers"] and choice == Choice.FIT and not is_sign_open
        row["candidates"] = (
            "" if is_sure or frame is None else candidate_labels(vector_labels, probability)
        )
        if is_foreign[number]:
            row["candidates"] = "none fits"
        row["overruled"] = ", ".join(compress(labels, by_hand[number]))
        rows.append(row)
    by_scan = [*labels, *(f"{kind} {label}" for label in labels for kind in ("measured", "g·b"))]
    columns = ["line", "length", *by_scan, "burgers", "favourite", "probability", "candidates"]
    if choices.any():
        columns.insert(-3, "chosen_by")
    if by_hand.any():
        columns.append("overruled")
    table = pd.DataFrame(rows, columns=columns)
    number_rows(table, network)
    doubts = find_doubtful_lines(network)
    table["doubt"] = [doubts.get(line, "") for line in table.index]
    table["vectors"] = [", ".join(label_vectors(answer, frame)) for answer in answers]
    table["vectors_probability"] = [answer.set_probability for answer in answers]
    table["class"] = [answer.vector_class for answer in answers]
    table["class_probability"] = [answer.class_probability for answer in answers]
    table["basis"] = [answer.basis for answer in answers]
    reasons = list_reasons(network, answers)
    table["reason"] = [reason.why for reason in reasons]
    table["remedy"] = [reason.remedy for reason in reasons]
    if (is_depthless := find_depthless_lines(network)).any():
        table["has_depth"] = ~is_depthless
    if (is_unplaced := find_unplaced_lines(network)).any():
        table["is_placed"] = ~is_unplaced
    if (roles := line_roles(network)).any():
        table["kind"] = [Role(role).label for role in roles]
    return as_table(table, network.units)


def _prevailing(values: np.ndarray) -> float:
    """Return the value that more than half of some have; else NaN."""
    if np.isnan(values).all():
        return np.nan
    distinct, counts = np.unique(values, return_counts=True)
    return float(distinct[counts.argmax()]) if 2 * counts.max() > len(values) else np.nan


def open_places(network: LineSet) -> pd.DataFrame:
    """See `DislocationNetwork.open_places`."""
    series = series_of(network, "open_places")
    frame = network.crystal_frame
    if series.is_open is None:
        raise ValueError(
            "These lines were saved by version 0.4, which did not record dangling ends and "
            "unbalanced nodes. Call reconstruct_series() again."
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
