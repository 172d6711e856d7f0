"""The record of how a result was made: plain values that any of its files can hold."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from copy import deepcopy
from pathlib import Path
from typing import Any

import numpy as np

from hyperspy_stereo._version import __version__
from hyperspy_stereo.warning_classes import WARNINGS

SOURCES = "Stereo.sources"
MAX_RECORDED_VALUES = 16  # larger arrays are data, not settings
NOT_SETTINGS = (
    "Cores",
    "Centres",
    "Particles",
    "Table",
    "Warnings",
    "contours",
    "images",
    "boundary",
)


class WithProvenance:
    """Base of results that know where they come from."""

    # Plain values until somebody asks for the tree, which takes HyperSpy's import.
    _provenance: Any = None

    @property
    def metadata(self) -> Any:
        """Source files, calibrations, settings, weights, edits, warnings and version, as a tree."""
        from hyperspy.misc.utils import DictionaryTreeBrowser

        if not isinstance(self._provenance, DictionaryTreeBrowser):
            self._provenance = DictionaryTreeBrowser(self.provenance)
        return self._provenance

    def report(self, path: str | Path) -> Path:
        """Write one ``.html`` page with figures, tables, warnings, methods and what to cite."""
        from hyperspy_stereo.plotting.report.page import write_report

        return write_report(self, path)

    @property
    def provenance(self) -> dict[str, Any]:
        """A copy of :attr:`metadata` as plain values; assigning to it replaces the record."""
        if hasattr(self._provenance, "as_dictionary"):
            return plain(self._provenance.as_dictionary(), max_values=np.inf)
        return deepcopy(self._provenance) or {"Stereo": {"version": __version__}}

    @provenance.setter
    def provenance(self, record: dict[str, Any]) -> None:
        self._provenance = record

    def note(self, **entries: Any) -> None:
        """Set entries below ``metadata.Stereo``."""
        record = self.provenance
        record.setdefault("Stereo", {}).update(plain(entries, max_values=np.inf))
        self.provenance = record

    def note_edit(self, edit: str) -> None:
        """Append a change to ``metadata.Stereo.edits``."""
        self.note(edits=[*self.provenance.get("Stereo", {}).get("edits", []), edit])

    def __getstate__(self) -> dict[str, Any]:
        """Copies and pickles get a record of their own."""
        return {**vars(self), "_provenance": self.provenance}


def record_from_text(text: str | None) -> dict[str, Any]:
    """Return the record that a file keeps as one JSON string; the oldest files have none."""
    return json.loads(text) if text else {"Stereo": {"version": "before 0.2.0"}}


def record_of(
    metadata: Any, settings: Mapping[str, Any], new_warnings: Iterable[str] = ()
) -> dict[str, Any]:
    """Return the record of a result from the `metadata` of the signal that it was made from."""
    tree = {}
    for branch in ("General", "Acquisition_instrument", "Sample", "Stereo"):
        if metadata.has_item(branch):
            tree[branch] = plain(metadata.get_item(branch))
    tree.get("General", {}).pop("FileIO", None)  # times of loading: equal runs give equal files
    by_step = plain(metadata.get_item(WARNINGS, default={}))
    earlier = [message for text in by_step.values() for message in text.splitlines()]
    tree.setdefault("Stereo", {}).update(
        version=__version__,
        sources=source_files(metadata),
        Reconstruction=plain(settings),
        warnings=list(dict.fromkeys([*earlier, *new_warnings])),
    )
    return tree


def source_files(metadata: Any) -> list[str]:
    """Return the names of the files that a signal was made from, as far as it knows them."""
    names = metadata.get_item(SOURCES) or metadata.get_item("General.original_filename") or ""
    return str(names).splitlines()


def plain(value: Any, max_values: float = MAX_RECORDED_VALUES) -> Any:
    """Return a value as JSON can write it; large arrays and signals are left out of trees."""
    if hasattr(value, "get_item"):  # a tree of HyperSpy's, whose signals are not to be copied
        value = {name: value[name] for name in value.keys()}  # noqa: SIM118 (it iterates items)
    if isinstance(value, Mapping):
        return {
            str(name): plain(entry, max_values)
            for name, entry in value.items()
            if name not in NOT_SETTINGS and _size(entry) <= max_values
        }
    if isinstance(value, np.ndarray | np.generic):
        value = value.tolist()
    if isinstance(value, list | tuple):
        return [plain(entry, max_values) for entry in value]
    if isinstance(value, float) and not np.isfinite(value):
        return None
    if isinstance(value, Path):
        return value.name
    return value if isinstance(value, str | int | float | None) else str(value)


def _size(value: Any) -> float:
    if hasattr(value, "axes_manager"):
        return np.inf
    if isinstance(value, np.ndarray):
        return value.size
    return len(value) if isinstance(value, list | tuple) else 1
