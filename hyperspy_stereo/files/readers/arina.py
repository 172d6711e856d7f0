"""Scans of the ARINA and of Dectris' other cameras: a master file, and data files with frames."""

from __future__ import annotations

import math
import re
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import h5py
import numpy as np

from hyperspy_stereo.files import hdf5
from hyperspy_stereo.files.hdf5 import ClosedDataset, value_of
from hyperspy_stereo.files.paths import whole_file
from hyperspy_stereo.files.recording import (
    GIVE_THE_SHAPE,
    Recording,
    Shape,
    positive_number,
    scan_axis,
    stated_shape,
    whole_rows,
)
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.units import METRES, length_name
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

if TYPE_CHECKING:
    import dask.array as da

MASTER_FILE = "master file of a Dectris camera"
DATA_FILE_ENDING = re.compile(r"_data_\d{6}$")
BLOCK_BYTES = 64 * 2**20
DETECTOR = "entry/instrument/detector"
SETTINGS = f"{DETECTOR}/detectorSpecific"
ENERGIES = (
    f"{DETECTOR}/incident_energy",
    "entry/instrument/beam/incident_energy",
    f"{SETTINGS}/photon_energy",  # also of electrons
)
PIXEL_MASKS = (
    f"{SETTINGS}/pixel_mask",
    f"{DETECTOR}/pixel_mask",
    f"{DETECTOR}/threshold_1_channel/pixel_mask",
)


@dataclass(frozen=True)
class _Microscope:
    """What the program that drove the scan has written next to the camera's files."""

    shape: Shape | None = None
    steps_nm: tuple[float | None, float | None] = (None, None)  # along x and y
    voltage: float | None = None


@dataclass(frozen=True)
class _Part:
    """The frames of one data file: (n, H, W), or (n, thresholds, H, W)."""

    dataset: ClosedDataset
    n_frames: int  # that were written


def master_file(path: Path) -> Path | None:
    """Return the master file of the scan that a file is part of; None for any other file."""
    if path.suffix.lower() not in hdf5.SUFFIXES:
        return None
    master = path.with_stem(DATA_FILE_ENDING.sub("_master", path.stem))
    if not h5py.is_hdf5(master):
        return path if path.stem.endswith("_master") else None
    with whole_file(master, "HDF5 file"), h5py.File(master) as file:
        group = file.get("entry/data")
        if not isinstance(group, h5py.Group):
            return None
        is_master = master.stem.endswith("_master") or "data_000001" in list(group)
    return master if is_master else None


def companion_files(master: Path) -> list[Path]:
    """Return the files of the microscope and of the frames, whether they are there or not."""
    return [*_microscope_files(master), *_data_files(master)]


def read_arina(master: Path, given: Shape | None, **options: Any) -> Recording:
    """Return the scan of a master file; the `options` are those of HyperSpy's reader."""
    parts, remark = _written_parts(master)
    n_frames = sum(part.n_frames for part in parts)
    microscope = _read_microscope(master)
    with whole_file(master, MASTER_FILE), h5py.File(master) as file:
        triggered = stated_shape(
            value_of(file, f"{SETTINGS}/nimages"), value_of(file, f"{SETTINGS}/ntrigger")
        )
        energies = [positive_number(value_of(file, name)) for name in ENERGIES]
        mask = next((file[name][()] != 0 for name in PIXEL_MASKS if name in file), None)
    planned = triggered or microscope.shape
    n_planned = None if planned is None else math.prod(planned)
    shape = given or _scan_shape(microscope.shape, triggered, None if remark else n_frames)
    if shape is None:
        raise ValueError(
            f"{master.name} contains {n_frames} patterns, which is not a square scan or not all "
            f"of it: {GIVE_THE_SHAPE}. {remark}".strip()
        )
    columns = shape[0]
    rows = whole_rows(master.name, n_frames, shape, n_planned, remark)
    if options:
        from dask.array import from_array

        frames = _processed_by_hyperspy(master, n_frames, parts[0].dataset.dtype, options)
        scan = frames[: rows * columns].reshape(rows, columns, *frames.shape[1:])
        patterns = from_array(scan, chunks=("auto", "auto", -1, -1), name=False)
    else:
        patterns = _lazy_scan(parts, columns, rows)
    step_x, step_y = microscope.steps_nm
    detector_axes = [{"name": name, "units": "px"} for name in ("qx", "qy")]
    has_mask = mask is not None and mask.shape == patterns.shape[2:] and mask.any()
    return Recording(
        patterns,
        [scan_axis("y", step_y), scan_axis("x", step_x), *detector_axes],
        # The camera only knows the energy that it was told, for its threshold.
        next(filter(None, [microscope.voltage, *energies]), None),
        mask if has_mask else None,
        has_given_shape=True,
    )


def _scan_shape(
    stated: Shape | None, triggered: Shape | None, n_frames: int | None
) -> Shape | None:
    """Return the shape that the microscope states, or that of the triggers, or a square.

    `triggered` is the number of frames per trigger and of triggers; `n_frames` is None if files are
    missing.
    """
    n_planned = None if triggered is None else math.prod(triggered)
    if stated is not None and n_planned in (None, math.prod(stated)):
        return stated
    if triggered is not None and min(triggered) > 1:  # one trigger for each row
        return triggered
    # A camera may be armed for more triggers than the scan has positions.
    for count in (n_planned, n_frames):
        if count and (side := math.isqrt(count)) ** 2 == count:
            return side, side
    return None


def _data_files(master: Path) -> dict[Path, str]:
    """Return the files with frames in their order, each with the name of its dataset."""
    prefix = master.stem.removesuffix("_master")
    if not h5py.is_hdf5(master):
        return {master.with_stem(f"{prefix}_data_000001"): "entry/data/data"}
    with whole_file(master, MASTER_FILE), h5py.File(master) as file:
        group = file["entry/data"]
        links = [group.get(name, getlink=True) for name in sorted(group)]
        named = {link.filename: link.path for link in links if isinstance(link, h5py.ExternalLink)}
        if not named:
            frames = group["data" if "data" in group else "data_000001"]
            if not frames.is_virtual:  # all frames are in the master file
                return {master: frames.name}
            sources = frames.virtual_sources()  # the format "v2024.2"
            named = dict(sorted((source.file_name, source.dset_name) for source in sources))
    linked = {master.parent / name: dataset for name, dataset in named.items()}
    # Links keep their names when the files are renamed, and may then lead to a later scan.
    renamed = {
        master.with_name(f"{prefix}_data_{path.name.rpartition('_data_')[2]}"): dataset
        for path, dataset in linked.items()
    }
    return renamed if next(iter(renamed)).exists() else linked


def _written_parts(master: Path) -> tuple[list[_Part], str]:
    """Return the data files up to the last whole one, and a sentence on those after it."""
    datasets = _data_files(master)
    paths = list(datasets)
    present = [path for path in paths if path.exists()]
    missing = [path.name for path in paths if path not in present]
    if not present or present != paths[: len(present)]:
        raise ValueError(
            f"{master.name} only describes the data, of which {', '.join(missing)} is not next to "
            "it. Copy all data files to the same folder."
        )
    remark = ""
    if missing:
        later = ", nor is any later file" if len(missing) > 1 else ""
        remark = f"{missing[0]} is not next to it{later}. "
    parts: list[_Part] = []
    for path in present:
        try:
            with whole_file(path, "data file of a Dectris camera"), h5py.File(path) as file:
                dataset = file[datasets[path]]
                n_frames = _count_written(dataset) if path == present[-1] else len(dataset)
                parts.append(_Part(ClosedDataset(dataset), n_frames))
        except ValueError:
            if not parts or path != present[-1]:
                raise
            remark = f"{path.name} is not whole, and is left out. {remark}"
    return parts, remark


def _count_written(dataset: h5py.Dataset) -> int:
    """Return the number of frames in a dataset that may have room for more."""
    if dataset.chunks is None:
        return len(dataset)
    chunks_per_frame = int(np.ceil(np.divide(dataset.shape[1:], dataset.chunks[1:])).prod())
    return min(dataset.id.get_num_chunks() // chunks_per_frame * dataset.chunks[0], len(dataset))


def _lazy_scan(parts: list[_Part], columns: int, rows: int) -> da.Array:
    """Return the scan in blocks of frames that follow each other: whole rows, or parts of one."""
    import dask.array as da

    dtype, frame_shape = parts[0].dataset.dtype, parts[0].dataset.shape[-2:]
    per_block = max(BLOCK_BYTES // (math.prod(frame_shape) * dtype.itemsize), 1)
    block = (max(per_block // columns, 1), min(per_block, columns), *frame_shape)
    return da.map_blocks(
        partial(_read_block, tuple(parts)),
        chunks=da.core.normalize_chunks(block, (rows, columns, *frame_shape)),
        meta=np.empty((0, 0, 0, 0), dtype),
    )


def _read_block(parts: tuple[_Part, ...], block_info: dict) -> np.ndarray:
    """Return the patterns of one block, which may lie in several files; of the first threshold."""
    block = block_info[None]
    (row, _), (column, _) = block["array-location"][:2]
    start = row * block["shape"][1] + column
    stop = start + math.prod(block["chunk-shape"][:2])
    pieces = []
    for part in parts:
        if start < part.n_frames and stop > 0:
            frames = slice(max(start, 0), min(stop, part.n_frames))
            pieces.append(part.dataset[(frames, 0) if part.dataset.ndim == 4 else (frames,)])
        start -= part.n_frames
        stop -= part.n_frames
    return np.concatenate(pieces).reshape(block["chunk-shape"])


def _processed_by_hyperspy(
    master: Path, n_frames: int, dtype: np.dtype, options: dict[str, Any]
) -> np.ndarray:
    """Return the frames (N, H, W) as HyperSpy's reader bins and corrects them."""
    from rsciio.arina import file_reader

    options = {"dtype": dtype, **options}  # or it cuts counts to 16 bits
    (read,) = file_reader(master, navigation_shape=(1, n_frames), **options)
    return read["data"][0]


def _microscope_files(master: Path) -> list[Path]:
    prefix = master.stem.removesuffix("_master")
    return [master.with_stem(f"{prefix}_em_metadata"), master.with_stem(prefix)]


def _read_microscope(master: Path) -> _Microscope:
    """Return what either kind of file about the microscope says."""
    for path in filter(h5py.is_hdf5, _microscope_files(master)):
        with whole_file(path, "HDF5 file"), h5py.File(path) as file:
            if (scan := file.get("electron_microscope/scan_controller/regular_scan")) is not None:
                voltage = value_of(file, "electron_microscope/electron_source/accelerating_voltage")
                return _Microscope(
                    stated_shape(value_of(scan, "n_pixels_x"), value_of(scan, "n_pixels_y")),
                    (_length_nm(scan, "pixel_size_x"), _length_nm(scan, "pixel_size_y")),
                    positive_number(voltage),
                )
            if (scan := file.get("STEM Metadata")) is not None:
                step = _calibrated_step(scan, path.name)
                return _Microscope(
                    stated_shape(value_of(scan, "NumPixelsX"), value_of(scan, "NumPixelsY")),
                    (step, step),
                    positive_number(value_of(scan, "High Tension")),
                )
    return _Microscope()


def _calibrated_step(scan: h5py.Group, file_name: str) -> float | None:
    """Return the step in nm, unless the file says that it is only a nominal one."""
    step = positive_number(value_of(scan, "Pixel Size"))
    flag = value_of(scan, "IsPixelSizeCalibrated")
    if step is None or flag in (None, 1) or str(flag).lower() in ("1", "true"):
        return step
    report_doubt(
        f"{file_name} says that its scan step of {step:.4g} nm is not calibrated, so lengths are "
        "in px. Set scale and units of both scan axes, or give --pixel.",
        CalibrationWarning,
    )
    return None


def _length_nm(group: h5py.Group, name: str) -> float | None:
    """Return the length in a dataset that names its unit."""
    length = positive_number(value_of(group, name))
    units = length_name(value_of(group[name], "units")) if name in group else None
    return length * METRES[units] / METRES["nm"] if length and units else None
