"""Scans of the Dectris ARINA: what their reader needs to be told, and what it gets wrong."""

from __future__ import annotations

import math
from pathlib import Path
from typing import Any

import h5py

from hyperspy_stereo.files.paths import whole_file

MASTER_FILE = "master file of an ARINA scan"


def is_master_file(path: Path) -> bool:
    """Return whether a file has the name of the one that links the data files of a scan."""
    return path.suffix.lower() in (".h5", ".hdf5") and path.stem.endswith("_master")


def scan_shape(path: Path, given: tuple[int, int] | None) -> tuple[int, int]:
    """Return the columns and rows of a scan: the `given` ones, or else those of a square."""
    n_patterns = _count_patterns(path)
    side = math.isqrt(n_patterns)
    columns, rows = given or (side, side)
    if columns * rows != n_patterns:
        expected = f"a scan of {columns} columns x {rows} rows" if given else "a square scan"
        raise ValueError(
            f"{path.name} contains {n_patterns} patterns, which is not {expected}: give "
            "navigation_shape=(columns, rows), or on the command line --shape columns,rows."
        )
    return columns, rows


def linked_files(path: Path) -> list[Path]:
    """Return the data files that a master file names."""
    with whole_file(path, MASTER_FILE), h5py.File(path) as master:
        parts = master["entry/data"]
        links = [parts.get(name, getlink=True) for name in parts]
    return [path.parent / link.filename for link in links if isinstance(link, h5py.ExternalLink)]


def restore_axes(signal: Any) -> None:
    """Name the scan axes as the patterns were recorded, and give their step in nm; in place."""
    for axis, name in zip(signal.axes_manager.navigation_axes, "xy", strict=False):
        axis.name = name
        if axis.units == "A":
            axis.scale = axis.scale / 10
            axis.units = "nm"
    for axis in signal.axes_manager._axes:
        if axis.units == "1":
            axis.units = "px"


def _count_patterns(path: Path) -> int:
    """Return the number of patterns in all data files; name those that are missing."""
    first_part = f"{path.stem.removesuffix('_master')}_data_000001.h5"
    if not h5py.is_hdf5(path) and not (path.parent / first_part).exists():
        raise _missing_files(path, [first_part])
    if missing := [file.name for file in linked_files(path) if not file.exists()]:
        raise _missing_files(path, missing)
    with whole_file(path, MASTER_FILE), h5py.File(path) as master:
        return sum(len(part) for part in master["entry/data"].values())


def _missing_files(path: Path, missing: list[str]) -> ValueError:
    return ValueError(
        f"{path.name} only describes the data, of which {', '.join(missing)} is not next to it. "
        "Copy all data files to the same folder."
    )
