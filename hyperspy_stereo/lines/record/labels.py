"""The numbers that figures print on lines, which stay when another line is deleted by hand.

A line's label is its index, until a deletion moves it to another. Only then is there a record.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.records.provenance import stereo_entry

if TYPE_CHECKING:
    import pandas as pd

    from hyperspy_stereo.lines.line_set import LineSet

ENTRY = "line_labels"  # below metadata.Stereo


def labels_of(network: LineSet) -> list[int]:
    """Return the label of each line."""
    labels = list(stereo_entry(network, ENTRY, default=[]))
    return labels if len(labels) == network.n_lines else list(range(network.n_lines))


def find_numbered_lines(network: LineSet, numbers: int | Sequence[int]) -> list[int]:
    """Return the indices of the lines that figures print with some `numbers`."""
    labels = labels_of(network)
    given = np.ravel(numbers).tolist()
    unknown = [number for number in given if type(number) is not int or number not in labels]
    if unknown:
        raise ValueError(
            f"No line has the number {unknown[0]!r}. Give the numbers that plot_scans() prints on "
            f"the {network.n_lines} lines, such as {labels[:2]}."
        )
    return [labels.index(number) for number in given]


def with_new_labels(labels: Sequence[int], n_lines: int) -> list[int]:
    """Return some labels, followed by unused ones for the lines that were added."""
    first_unused = max(labels, default=-1) + 1
    return [*labels, *range(first_unused, first_unused + n_lines - len(labels))]


def set_labels(network: LineSet, labels: Sequence[int]) -> None:
    """Record the labels of a network's lines; without any, they are numbered anew."""
    record = network.provenance
    record.setdefault("Stereo", {}).pop(ENTRY, None)
    if list(labels) != list(range(len(labels))):
        record["Stereo"][ENTRY] = list(labels)
    network.provenance = record


def add_label_column(table: pd.DataFrame, network: LineSet) -> None:
    """Give a table with a row for each `line` their labels, if any differs from its index."""
    labels = labels_of(network)
    if labels != list(range(network.n_lines)):
        table.insert(1, "label", labels)
