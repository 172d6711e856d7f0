"""The numbers that figures print on lines, which stay when another line is deleted by hand.

A line's label is its index, until a deletion moves it to another. Only then is there a record.
A line may also have a name, such as "A", which figures print in place of its label.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import chain, count
from numbers import Integral
from string import ascii_uppercase
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.runtime.provenance import stereo_entry

if TYPE_CHECKING:
    import pandas as pd

    from hyperspy_stereo.lines.line_set import LineSet

# Below metadata.Stereo:
ENTRY = "line_labels"
NAMES = "line_names"  # pairs of a label and a name
VALID_NAME = re.compile(r"[A-Za-z][A-Za-z0-9']{0,7}")  # safe in LaTeX, HTML and CSV


def labels_of(network: LineSet) -> list[int]:
    """Return the label of each line."""
    labels = list(stereo_entry(network, ENTRY, default=[]))
    return labels if len(labels) == network.n_lines else list(range(network.n_lines))


def names_of(network: LineSet) -> list[str]:
    """Return the name of each line, or "" for one that has none."""
    by_label = dict(stereo_entry(network, NAMES, default=[]))
    return [by_label.get(label, "") for label in labels_of(network)]


def titles_of(network: LineSet) -> list[str]:
    """Return what figures print on each line: its name, or else its label."""
    pairs = zip(names_of(network), labels_of(network), strict=True)
    return [name or str(label) for name, label in pairs]


def list_named_lines(network: LineSet) -> list[int]:
    """Return the indices of the lines that have names, in the order of these."""
    names = names_of(network)
    return sorted((line for line, name in enumerate(names) if name), key=names.__getitem__)


def find_free_name(network: LineSet) -> str:
    """Return the first of A to Z, A2 to Z2 and so on that no line has."""
    taken = set(names_of(network))
    suffixes = chain([""], map(str, count(2)))
    names = (letter + suffix for suffix in suffixes for letter in ascii_uppercase)
    return next(name for name in names if name not in taken)


def set_name(network: LineSet, line: int, name: str) -> None:
    """Record the name of the line of an index; "" takes its name away."""
    names, labels = names_of(network), labels_of(network)
    if not isinstance(name, str) or (name and not VALID_NAME.fullmatch(name)):
        raise ValueError(
            f"{name!r} cannot be the name of a line. Give a letter, and up to seven further "
            'letters, digits or primes, such as "A" or "B2".'
        )
    if name and name in names and names[line] != name:
        raise ValueError(
            f"Line {labels[names.index(name)]} is called {name} already. Give another name."
        )
    names[line] = name
    _note_names(network, dict(zip(labels, names, strict=True)))


def _note_names(network: LineSet, by_label: dict[int, str]) -> None:
    record = network.provenance
    record.setdefault("Stereo", {}).pop(NAMES, None)
    if pairs := [[label, name] for label, name in by_label.items() if name]:
        record["Stereo"][NAMES] = pairs
    network.provenance = record


def find_numbered_lines(network: LineSet, numbers: int | str | Sequence[int | str]) -> list[int]:
    """Return the indices of the lines that figures print with some `numbers` or names."""
    labels = labels_of(network)
    by_name = {name: line for line, name in enumerate(names_of(network)) if name}
    lines = []
    for number in np.ravel(np.array(numbers, object)).tolist():
        if isinstance(number, str) and number in by_name:
            lines.append(by_name[number])
        elif isinstance(number, Integral) and not isinstance(number, bool) and number in labels:
            lines.append(labels.index(int(number)))
        else:
            raise ValueError(
                f"No line has the number {number!r}. Give the numbers or names that plot_scans() "
                f"prints on the {network.n_lines} lines, such as {[*by_name, *labels][:2]}."
            )
    return lines


def with_new_labels(labels: Sequence[int], n_lines: int) -> list[int]:
    """Return some labels, followed by unused ones for the lines that were added."""
    first_unused = max(labels, default=-1) + 1
    return [*labels, *range(first_unused, first_unused + n_lines - len(labels))]


def set_labels(network: LineSet, labels: Sequence[int], earlier: LineSet | None = None) -> None:
    """Record the labels of a network's lines; without any, they are numbered anew.

    Lines have names only if they continue the labels of an `earlier` network.
    """
    named = [] if earlier is None else stereo_entry(earlier, NAMES, default=[])
    record = network.provenance
    for entry in (ENTRY, NAMES):
        record.setdefault("Stereo", {}).pop(entry, None)
    if list(labels) != list(range(len(labels))):
        record["Stereo"][ENTRY] = list(labels)
    network.provenance = record
    if named:
        _note_names(network, {label: name for label, name in named if label in labels})


def number_rows(table: pd.DataFrame, network: LineSet) -> None:
    """Give a table with a row for each line the numbers and any names that figures print."""
    table["line"] = labels_of(network)
    if any(names := names_of(network)):
        table.insert(1, "name", names)
    if (table.line != table.index).any():  # it tells that the index is no longer that number
        table.insert(1, "label", table.line)
