"""Signals in NeXus files: plain NXdata for any program, and all metadata as HyperSpy keeps them.

RosettaSciIO's writer for NeXus fails on images within metadata, and its reader changes types and
axes. So the file also gets the content of a small ``.hspy`` file that has everything but the data.
"""

from __future__ import annotations

import tempfile
from numbers import Real
from pathlib import Path
from typing import Any

import h5py
import hyperspy.api as hs
import numpy as np
from hyperspy.io import dict2signal

SUFFIX = ".nxs"
GROUP = "hyperspy_stereo"  # an NXcollection next to the entry
VERSION = 1


def write_nexus(path: Path, signal: Any, **options: Any) -> None:
    """Write a signal; the options are those of RosettaSciIO's writer."""
    axes = [axis.get_axis_dictionary() for axis in signal.axes_manager._axes]
    metadata, original = signal.metadata.as_dictionary(), signal.original_metadata.as_dictionary()
    kind = hs.signals.LazySignal if signal._lazy else hs.signals.BaseSignal
    named = [axis | {"name": axis["name"] or f"axis_{n}"} for n, axis in enumerate(axes)]
    plain = kind(signal.data, axes=named, original_metadata=_plain(original))
    plain.metadata.add_dictionary(_plain(metadata))
    plain.save(path, **options)

    carrier = hs.signals.BaseSignal([0], metadata={"General": {"title": GROUP}})
    carrier.metadata.add_dictionary({"Own": metadata, "Original": original})
    carrier.metadata.add_dictionary({"Axes": {f"axis_{n}": axis for n, axis in enumerate(axes)}})
    with tempfile.TemporaryDirectory(dir=path.parent) as folder:
        carrier.save(Path(folder) / "metadata.hspy")
        with h5py.File(Path(folder) / "metadata.hspy") as source, h5py.File(path, "r+") as file:
            file.copy(source["/"], GROUP)
            file[GROUP].attrs.update(NX_class="NXcollection", version=VERSION)


def restore_metadata(path: Path, signal: Any) -> Any:
    """Return the NXdata of a file with all that `write_nexus` kept; of other files, unchanged."""
    with h5py.File(path) as file, tempfile.TemporaryDirectory() as folder:
        if GROUP not in file:
            return signal
        with h5py.File(Path(folder) / "metadata.hspy", "w") as target:
            target.attrs.update(file[GROUP].attrs)
            for name, item in file[GROUP].items():
                target.copy(item, name)
        kept = hs.load(Path(folder) / "metadata.hspy").metadata.as_dictionary()
    parts = {
        "data": signal.data,
        "axes": [kept["Axes"][f"axis_{n}"] for n in range(signal.data.ndim)],
        "metadata": kept["Own"],
        "original_metadata": kept.get("Original", {}),
    }
    return dict2signal(parts, lazy=signal._lazy)


def _plain(tree: dict[str, Any]) -> dict[str, Any]:
    """Return the numbers, texts and arrays of numbers in metadata, without attached signals."""
    plain: dict[str, Any] = {}
    for name, value in tree.items():
        if name.startswith("_"):
            continue
        if isinstance(value, dict):
            plain[name] = _plain(value)
        elif isinstance(value, np.generic):
            plain[name] = value.item()
        elif isinstance(value, str | Real) or _is_numeric_array(value):
            plain[name] = value
    return plain


def _is_numeric_array(value: Any) -> bool:
    if isinstance(value, list | tuple):
        return len(value) > 0 and all(isinstance(item, Real) for item in value)
    return isinstance(value, np.ndarray) and value.dtype.kind in "biuf" and value.size > 1
