"""Lets go of the file that a signal was loaded from, since Windows replaces no open file."""

from __future__ import annotations

import gc
import os
from pathlib import Path
from typing import Any

import h5py

from hyperspy_stereo.files.lazy_sources import wrapped_arrays

OPEN_OBJECTS = h5py.h5f.OBJ_FILE | h5py.h5f.OBJ_DATASET  # a dataset alone keeps its file open


class OwnFile:
    """The file at `path`, which this process may still have open for a lazily loaded `signal`."""

    def __init__(self, signal: Any, path: Path) -> None:
        self._signal = signal
        self._path = path.resolve()
        #: The datasets of the signal's data that `close` has closed, with their names in the file.
        self.closed_datasets: list[tuple[h5py.Dataset, str]] = []

    def close(self) -> None:
        """Close all handles of the file; arrays of the signal's metadata are read before."""
        for tree in (self._signal.metadata, self._signal.original_metadata):
            _compute_leaves(tree)
        for array in wrapped_arrays(self._signal.data):
            if isinstance(array, h5py.Dataset) and array.id.valid and self._is_own(array.id):
                self.closed_datasets.append((array, array.name))
        # The reader keeps its handle even after compute(), when the signal no longer knows of it.
        for handle in h5py.h5f.get_obj_ids(types=OPEN_OBJECTS):
            if handle.valid and self._is_own(handle):
                h5py.File(h5py.h5i.get_file_id(handle)).close()
        gc.collect()  # memory maps that only cycles of references keep

    def reopen(self) -> None:
        """Let the signal read on from the old file, which could not be replaced."""
        for dataset, name in self.closed_datasets:
            # In place, because the signal's graph of tasks refers to this very object.
            h5py.Dataset.__init__(dataset, h5py.File(self._path)[name].id, readonly=True)

    def _is_own(self, handle: object) -> bool:
        return Path(os.fsdecode(h5py.h5f.get_name(handle))).resolve() == self._path


def _compute_leaves(tree: Any) -> None:
    for name, value in list(tree):
        if isinstance(value, type(tree)):
            _compute_leaves(value)
        elif hasattr(value, "dask"):
            tree[name] = value.compute()
        elif getattr(value, "_lazy", False):
            value.compute(show_progressbar=False)
