"""Arrays of HDF5 files as dask arrays that keep no file open, and so can go to other processes."""

from __future__ import annotations

from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any

import h5py
import numpy as np
from dask.base import tokenize

if TYPE_CHECKING:
    import dask.array as da

SUFFIXES = (".h5", ".hdf5")


def lazy_array(dataset: h5py.Dataset) -> da.Array:
    """Return an array of numbers (..., H, W) in chunks of whole patterns."""
    import dask.array as da
    from rsciio.utils.file import memmap_distributed

    chunks = ("auto",) * (dataset.ndim - 2) + (-1, -1)
    offset = dataset.id.get_offset()  # None unless the values lie in one piece
    if offset is not None and dataset.id.get_type() == h5py.h5t.py_create(dataset.dtype):
        # A memory map lets `scan/direct_reading.py` read only the rows of the disc.
        path = str(Path(dataset.file.filename).absolute())
        return memmap_distributed(
            path, dataset.dtype, offset=offset, shape=dataset.shape, chunks=chunks
        )
    closed = ClosedDataset(dataset)
    return da.from_array(
        closed,
        da.core.normalize_chunks(
            chunks, dataset.shape, dtype=dataset.dtype, previous_chunks=dataset.chunks
        ),
        name=f"hdf5-{tokenize(closed)}",
        fancy=False,
        meta=np.empty((0,) * dataset.ndim, dataset.dtype),
        inline_array=True,
    )


def value_of(holder: h5py.Group | h5py.Dataset, name: str) -> Any:
    """Return the one number or text in an attribute, or in a dataset of a group; else None."""
    value = holder.attrs.get(name)
    if value is None and isinstance(holder, h5py.Group):
        value = holder.get(name)
    if value is None or isinstance(value, h5py.Group) or np.size(value) != 1:
        return None
    value = np.asarray(value).item()
    return value.decode("utf-8", "replace") if isinstance(value, bytes) else value


class ClosedDataset:
    """Stands for a dataset, and opens its file for each reading."""

    def __init__(self, dataset: h5py.Dataset) -> None:
        _load_filters(dataset)
        self.path = Path(dataset.file.filename).absolute()
        self.modified_ns = self.path.stat().st_mtime_ns
        self.name = dataset.name
        self.shape = dataset.shape
        self.ndim = dataset.ndim
        self.dtype = dataset.dtype

    def __dask_tokenize__(self) -> tuple[str, str, int]:
        return str(self.path), self.name, self.modified_ns

    def __getitem__(self, index: tuple[slice | int, ...]) -> np.ndarray:
        with h5py.File(self.path) as file:
            dataset = file.get(self.name)
            if dataset is None or (dataset.shape, dataset.dtype) != (self.shape, self.dtype):
                raise ValueError(f"{self.path} has changed since it was loaded: load it again.")
            _load_filters(dataset)
            return dataset[index]


def _load_filters(dataset: h5py.Dataset) -> None:
    """Give this process the decompression that a dataset needs, if h5py lacks it."""
    settings = dataset.id.get_create_plist()
    codes = [settings.get_filter(number)[0] for number in range(settings.get_nfilters())]
    if all(h5py.h5z.filter_avail(code) for code in codes):
        return
    try:
        import_module("hdf5plugin")
    except ImportError as error:
        raise ImportError(
            f"{Path(dataset.file.filename).name} is compressed, and is read with a package that "
            "is not installed: pip install hdf5plugin",
            name="hdf5plugin",
        ) from error
