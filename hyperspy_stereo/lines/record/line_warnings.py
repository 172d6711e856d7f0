"""A warning that names lines follows them when they are numbered anew, and goes with them."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.lines.record.labels import labels_of
from hyperspy_stereo.lines.record.point_values import UNKNOWN
from hyperspy_stereo.records.doubts import Doubt, doubt_of, reword
from hyperspy_stereo.records.warning_classes import set_warnings, warnings_of

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

OF_EACH_LINE = (Doubt.LINES_REFUTED, Doubt.JOINS_CONTRADICTED)
OF_LINES_TOGETHER = (Doubt.VECTOR_CONTRADICTED,)  # it ends with any of them
LISTED_LINES = re.compile(r"\b([Ll]ines? )(\d+(?:(?:, | and )\d+)*)")


def hand_on_warnings(before: LineSet, after: LineSet, sources: np.ndarray) -> None:
    """Rewrite the warnings of a changed network, each of whose points has one of the `sources`."""
    is_known = sources != UNKNOWN
    old_labels = np.array(labels_of(before), int)[before.line_index[sources[is_known]]]
    new_labels = np.array(labels_of(after), int)[after.line_index[is_known]]
    earlier, messages = warnings_of(after), []
    for message in earlier:
        listed = LISTED_LINES.search(message)
        if listed is None or doubt_of(message) not in OF_EACH_LINE + OF_LINES_TOGETHER:
            messages.append(message)
            continue
        named = [int(label) for label in re.findall(r"\d+", listed[2])]
        if doubt_of(message) in OF_LINES_TOGETHER and not np.isin(named, old_labels).all():
            continue
        successors = dict.fromkeys(new_labels[np.isin(old_labels, named)].tolist())
        if successors:
            listing = listed[1] + ", ".join(map(str, successors))
            messages.append(reword(message, message.replace(listed[0], listing, 1)))
    if messages != earlier:
        set_warnings(after, messages)
