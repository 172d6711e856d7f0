"""The files that a lazy scan reads, however it is computed from them, and whether they changed."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

if TYPE_CHECKING:
    from dask.array import Array

# The layers of a dask graph that hand out a stored array with its values unchanged.
UNCHANGING_LAYERS = ("original-array-", "array-", "rechunk-")


def file_stamps(stack: np.ndarray | Array) -> tuple[tuple[int, int], ...]:
    """Return size and time of each file behind a scan that is there."""
    paths = [Path(call["file"]) for call in memory_maps(stack)]
    paths += [Path(path) for path in map(_path_of, wrapped_arrays(stack)) if path]
    statuses = [path.stat() for path in paths if path.exists()]
    return tuple((status.st_size, status.st_mtime_ns) for status in statuses)


def is_in_memory(stack: np.ndarray | Array) -> bool:
    """Return whether an array is in memory, even if dask wraps it."""
    layers = list(_layers(stack).values())
    return len(layers) <= 1 and all(
        isinstance(block, np.ndarray) for layer in layers for block in layer.values()
    )


def require_whole_files(stack: np.ndarray | Array) -> None:
    """Refuse a scan whose file has become too short for it."""
    for call in memory_maps(stack):
        path = Path(call["file"])
        needed = call["offset"] + np.prod(call["shape"]) * np.dtype(call["dtypes"]).itemsize
        if path.exists() and (size := path.stat().st_size) < needed:
            raise ValueError(
                f"{path.name} ends before its last frame: it has {size} bytes, and this scan needs "
                f"{needed}. It was cut short, or written anew after it was loaded; load it again."
            )


def memory_maps(stack: np.ndarray | Array) -> Iterator[dict[str, Any]]:
    """Yield the arguments of each memory map of rosettasciio in the graph of a scan."""
    for name, layer in _layers(stack).items():
        call = getattr(getattr(layer, "task", None), "kwargs", {})
        is_map = name.startswith("slice_memmap") and {"shape", "dtypes", "offset"} <= set(call)
        if is_map and isinstance(call.get("file"), str | os.PathLike):
            yield call


def wrapped_arrays(stack: np.ndarray | Array) -> list[object]:
    """Return what ``dask.array.from_array`` was given."""
    layers = _layers(stack).items()
    return [layer[name] for name, layer in layers if name.startswith("original-") and name in layer]


def _layers(stack: np.ndarray | Array) -> dict[str, Any]:
    return getattr(getattr(stack, "dask", None), "layers", {})


def _path_of(array: Any) -> str | Path | None:
    """Return the file of an open HDF5 data set, or the folder of a zarr array."""
    if hasattr(array, "store"):
        folder = getattr(array.store, "path", None)
        return folder and Path(folder, array.path)
    is_open = getattr(getattr(array, "id", None), "valid", False)
    return array.file.filename if is_open else None


def files_read_by_name(data: Any) -> set[Path]:
    """Return the stores and mapped files that lazy data open anew for each chunk.

    An HDF5 file is not among them: it stays open, and so keeps its content when it is replaced.
    Windows has it closed instead; see `OwnFile`.
    """
    names = []
    for name, layer in data.dask.layers.items() if hasattr(data, "dask") else ():
        if name.startswith("original-"):
            stores = (getattr(array, "store", None) for array in layer.values())
            names += [getattr(store, "path", None) for store in stores]
        names.append(getattr(getattr(layer, "task", None), "kwargs", {}).get("file"))
    return {Path(name).resolve() for name in names if isinstance(name, str | os.PathLike)}


def is_as_stored(data: Any) -> bool:
    """Return whether lazy data are one whole array of a store."""
    return all(name.startswith(UNCHANGING_LAYERS) for name in data.dask.layers)
