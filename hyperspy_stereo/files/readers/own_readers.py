"""Which files are read here, because HyperSpy's readers refuse them, misread them or load all."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import h5py

from hyperspy_stereo.files import hdf5, hdf5_scan
from hyperspy_stereo.files.readers import arina, empad
from hyperspy_stereo.files.recording import Recording, Shape

FORMAT_ARGUMENTS = ("file_format", "reader")


def read_recording(path: Path, shape: Shape | None, arguments: dict[str, Any]) -> Recording | None:
    """Return the patterns of a file; None if it, or these `arguments`, are for HyperSpy."""
    options = {name: value for name, value in arguments.items() if name not in FORMAT_ARGUMENTS}
    named = arguments.get("file_format") or arguments.get("reader")
    file_format = None if named is None else str(named).lower()
    suffix = path.suffix.lower()

    is_empad = suffix == ".raw" or (suffix == ".xml" and empad.raw_file(path) is not None)
    if is_empad and file_format in (None, "empad"):
        return empad.read_empad(path, shape, **options)
    if file_format in (None, "arina") and (master := arina.master_file(path)):
        return arina.read_arina(master, shape, **options)
    if suffix not in (*hdf5.SUFFIXES, ".emd") or set(options) - {"dataset_path"}:
        return None
    if file_format in (None, "emd") and hdf5_scan.is_emd_scan(path, **options):
        return hdf5_scan.read_hdf5_scan(path, **options)
    may_be_plain = file_format is None and suffix in hdf5.SUFFIXES and h5py.is_hdf5(path)
    if may_be_plain and hdf5_scan.stated_format(path) is None:
        return hdf5_scan.read_hdf5_scan(path, **options)
    return None
