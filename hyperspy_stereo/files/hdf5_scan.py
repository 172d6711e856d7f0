"""The scan among the arrays of an HDF5 file, as py4DSTEM, other programs and scripts write it."""

from __future__ import annotations

import posixpath
from pathlib import Path
from typing import Any

import h5py
import numpy as np

from hyperspy_stereo.files import hdf5
from hyperspy_stereo.files.hdf5 import value_of
from hyperspy_stereo.files.paths import whole_file
from hyperspy_stereo.files.recording import Recording, positive_number
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.units import length_name
from hyperspy_stereo.runtime.warning_classes import RecordedWarning

# Not plain "voltage" or "energy", which may be a sensor's bias or an energy loss.
VOLTAGE_NAMES = ("beam_energy", "accelerating_voltage", "acceleration_voltage", "high_tension")
CALIBRATION = "metadatabundle/calibration"  # py4DSTEM's, below the root of a tree
ANGSTROM_UNITS = {"A": "Å", "A^-1": "1 / Å"}  # as py4DSTEM and as HyperSpy write them
MAX_LISTED_ARRAYS = 8


def is_emd_scan(path: Path, dataset_path: object = None) -> bool:
    """Return whether a file is of EMD 1, as py4DSTEM's are, and the wanted array may be a scan."""
    if not isinstance(dataset_path, str | None):
        return False
    try:
        with h5py.File(path) as file:
            if not positive_number(value_of(file, "version_major")):
                return False
            named = None if dataset_path is None else _named_array(file, dataset_path)
            return any(array.ndim == 4 for array in (_arrays(file) if named is None else [named]))
    except OSError:  # HyperSpy's reader will say what is wrong
        return False


def stated_format(path: Path) -> str | None:
    """Return the name of HyperSpy's reader for an HDF5 file that states its format."""
    with whole_file(path, "HDF5 file"), h5py.File(path) as file:
        if "file_format" in file.attrs and "Experiments" in file:
            return "HSPY"
        return "EMD" if "version_major" in file.attrs else None


def read_hdf5_scan(path: Path, dataset_path: str | None = None) -> Recording:
    """Return the array at `dataset_path`; by default the scan of the file, or else its series."""
    with h5py.File(path) as file:
        scan = _find_scan(file, path) if dataset_path is None else _named_array(file, dataset_path)
        if scan is None:
            raise ValueError(
                f"{path.name} has no array of patterns at dataset_path={dataset_path!r}. Its "
                f"arrays are: {_listed(_arrays(file))}."
            )
        axes = [_axis(scan, number) for number in range(scan.ndim)]
        calibration = _calibration(scan)
        step = positive_number(calibration.get("R_pixel_size"))
        units = str(calibration.get("R_pixel_units"))
        # py4DSTEM, too, takes the step from there rather than from the axes of the array.
        if scan.ndim == 4 and step and length_name(units):
            for axis in axes[:2]:
                axis.update(scale=step, units=ANGSTROM_UNITS.get(units, units))
        title = posixpath.basename(scan.name.removesuffix("/data")) or path.stem
        original = {f"calibration.{name}": value for name, value in calibration.items()}
        return Recording(
            hdf5.lazy_array(scan),
            axes,
            _voltage(scan, calibration),
            metadata={"General.title": title},
            original_metadata={"dataset_path": scan.name, **original},
        )


def _is_array(item: object) -> bool:
    return isinstance(item, h5py.Dataset) and item.ndim >= 2 and item.dtype.kind in "uif"


def _arrays(file: h5py.File) -> list[h5py.Dataset]:
    """Return the arrays of real numbers that have two axes or more, the largest first."""
    names: list[str] = []
    file.visit(names.append)
    arrays = [item for name in names if _is_array(item := file[name]) and item.size]
    return sorted(arrays, key=lambda array: -array.size)


def _named_array(file: h5py.File, name: str) -> h5py.Dataset | None:
    """Return the array of a name, which may also be that of its group."""
    item = file.get(name)
    if isinstance(item, h5py.Group):
        item = item.get("data")
    return item if _is_array(item) else None


def _listed(arrays: list[h5py.Dataset]) -> str:
    names = [f"{array.name!r} {array.shape}" for array in arrays[:MAX_LISTED_ARRAYS]]
    return ", ".join(names + ["..."] * (len(arrays) > MAX_LISTED_ARRAYS)) or "none"


def _find_scan(file: h5py.File, path: Path) -> h5py.Dataset:
    """Return the largest 4D array, or without one the largest 3D array."""
    arrays = _arrays(file)
    scans = [array for array in arrays if array.ndim == 4]
    datacubes = [scan for scan in scans if value_of(scan.parent, "python_class") == "DataCube"]
    candidates = datacubes or scans or [array for array in arrays if array.ndim == 3]
    if not candidates:
        raise ValueError(
            f"{path.name} has no array (rows, columns, height, width), and no series of patterns. "
            f"Its arrays are: {_listed(arrays)}. Take one by dataset_path=, or name a format of "
            "HyperSpy's by file_format=."
        )
    largest, *others = candidates
    if others and others[0].size == largest.size:
        raise ValueError(
            f"{path.name} contains several scans: {_listed(candidates)}. Choose one, as in "
            f"load({path.name!r}, dataset_path={largest.name!r})."
        )
    if others:
        report_doubt(
            f"{path.name} contains several arrays that may be the scan: {_listed(candidates)}. The "
            "first and largest is loaded; dataset_path= chooses another.",
            RecordedWarning,
        )
    return largest


def _coordinates(scan: h5py.Dataset, number: int) -> object:
    """Return what EMD, NeXus or HDF5 itself names as the coordinates along one axis."""
    group = scan.parent
    if "emd_group_type" in group.attrs:
        first = 0 if "dim0" in group else 1  # py4DSTEM before 0.13 counts from 1
        return group.get(f"dim{first + number}")
    names = np.atleast_1d(group.attrs.get("axes", []))
    if len(names) == scan.ndim and isinstance(names[number], str | bytes):
        return group.get(names[number])
    scales = scan.dims[number]
    return scales[0] if len(scales) else None


def _axis(scan: h5py.Dataset, number: int) -> dict[str, Any]:
    """Return name and calibration of one axis, as far as the file has them."""
    coordinates = _coordinates(scan, number)
    if not isinstance(coordinates, h5py.Dataset) or coordinates.ndim != 1:
        return {}
    axis = {"name": value_of(coordinates, "name") or posixpath.basename(coordinates.name)}
    if len(coordinates) < 2 or coordinates.dtype.kind not in "uif":
        return axis
    positions = coordinates[()].astype(float)
    axis.update(offset=positions[0], scale=np.diff(positions).mean())
    units = str(value_of(coordinates, "units") or "px").strip("[]")
    return {**axis, "units": "px" if units.startswith("pix") else ANGSTROM_UNITS.get(units, units)}


def _calibration(scan: h5py.Dataset) -> dict[str, Any]:
    """Return the single values in the calibration of py4DSTEM's tree that contains a scan."""
    tree = scan.name.split("/")[1]
    group = scan.file.get(f"{tree}/{CALIBRATION}")
    if not isinstance(group, h5py.Group):
        return {}
    values = {name: value_of(group, name) for name in group}
    return {name: value for name, value in values.items() if value is not None}


def _voltage(scan: h5py.Dataset, calibration: dict[str, Any]) -> float | None:
    """Return the voltage that the calibration, the array, its group or the file states."""
    stated = [calibration.get(name) for name in (*VOLTAGE_NAMES, "voltage")]
    for holder in (scan, scan.parent, scan.file):
        stated += [value_of(holder, name) for name in VOLTAGE_NAMES]
    return next(filter(None, map(positive_number, stated)), None)
