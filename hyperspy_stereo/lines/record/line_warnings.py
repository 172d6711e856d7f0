"""A warning that names lines follows them when they are numbered anew, and goes with them."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.lines.record.labels import labels_of
from hyperspy_stereo.lines.record.point_values import UNKNOWN
from hyperspy_stereo.runtime.doubt_records import doubts_of, set_doubts
from hyperspy_stereo.runtime.doubts import DoubtCode

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

OF_EACH_LINE = (DoubtCode.LINES_REFUTED, DoubtCode.JOINS_CONTRADICTED)
OF_LINES_TOGETHER = (DoubtCode.VECTOR_CONTRADICTED,)  # it ends with any of them
LISTED_LINES = re.compile(r"\b([Ll]ines? )(\d+(?:(?:, | and )\d+)*)")


def hand_on_warnings(before: LineSet, after: LineSet, sources: np.ndarray) -> None:
    """Rewrite the warnings of a changed network, each of whose points has one of the `sources`."""
    is_known = sources != UNKNOWN
    old_labels = np.array(labels_of(before), int)[before.line_index[sources[is_known]]]
    new_labels = np.array(labels_of(after), int)[after.line_index[is_known]]
    earlier, doubts = doubts_of(after), []
    for doubt in earlier:
        listed = LISTED_LINES.search(doubt.text)
        if listed is None or doubt.code not in OF_EACH_LINE + OF_LINES_TOGETHER:
            doubts.append(doubt)
            continue
        named = [int(label) for label in re.findall(r"\d+", listed[2])]
        if doubt.code in OF_LINES_TOGETHER and not np.isin(named, old_labels).all():
            continue
        successors = dict.fromkeys(new_labels[np.isin(old_labels, named)].tolist())
        if successors:
            listing = listed[1] + ", ".join(map(str, successors))
            doubts.append(replace(doubt, text=doubt.text.replace(listed[0], listing, 1)))
    if doubts != earlier:
        set_doubts(after, doubts)
