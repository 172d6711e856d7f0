"""Reads images and scans through HyperSpy, with the checks that its readers leave out."""

from __future__ import annotations

import logging
import struct
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import h5py
import hyperspy.api as hs
import numpy as np

from hyperspy_stereo.files import hdf5, hdf5_scan, nexus
from hyperspy_stereo.files.axes import restore_pixel_sizes
from hyperspy_stereo.files.companions import data_files
from hyperspy_stereo.files.lazy_sources import require_whole_files
from hyperspy_stereo.files.merlin import check_frames
from hyperspy_stereo.files.paths import whole_file
from hyperspy_stereo.files.pictures import as_grey_signal, picture, stack_of_files, without_previews
from hyperspy_stereo.files.readers import arina, empad
from hyperspy_stereo.files.recording import Recording, Shape, positive_number
from hyperspy_stereo.files.stated.segment_titles import TITLES, find_segments, name_detector
from hyperspy_stereo.files.truncation import describe_truncation, refuse_truncated
from hyperspy_stereo.runtime.provenance import BEAM_ENERGY
from hyperspy_stereo.runtime.units import ENERGY_LIMITS_KEV, length_name

SCAN_TYPE = "Diffraction4D-Stereo"
# Formats whose readers cannot leave the data on disk.
MIN_SEGMENTS = 4  # images of one shape, from which a file may be that of a segmented detector
PICTURES = {".png", ".jpg", ".jpeg", ".bmp", ".gif"}
MRC_ENDINGS = {"st", "mrcs", "preali"}  # of tomography programs, unknown to HyperSpy
DIRECT_ELECTRON_VOLTAGE = "de_metadata.Instrument Accelerating Voltage (V)"
# Start of a .blo file: ID, MAGIC, offsets of the map and of the patterns, flags, pattern size,
# rotation, columns and rows of the scan.
BLO_HEADER = struct.Struct("<6sHIIIHHHH")
FORMAT_ARGUMENTS = ("file_format", "reader")


class SeveralDataSetsError(ValueError):
    """A file contains several `signals`, such as the images of all inserted detectors."""

    def __init__(self, message: str, signals: Sequence[hs.signals.BaseSignal] = ()) -> None:
        super().__init__(message)
        self.signals = list(signals)


def read_signal(
    paths: list[Path], shape: tuple[int, int] | None, lazy: bool, reader_arguments: dict
) -> tuple[Any, tuple[int, int] | None]:
    """Return the signal in some files, and the `shape` of the scan unless a reader has used it."""
    path = paths[0]
    _check_companion(path)
    refuse_truncated(path)
    recording = read_recording(path, shape, reader_arguments) if len(paths) == 1 else None
    if recording is not None:
        signal = _as_signal(recording, lazy)
        if recording.has_given_shape:
            shape = None
    else:
        known = _reader_arguments(path, shape)
        if {"reader", "file_format"} & set(reader_arguments):
            known.pop("file_format", None)
        signal = _read(path, known, reader_arguments, lazy and path.suffix.lower() not in PICTURES)
        require_whole_files(signal.data)
        _state_energy(signal, signal.original_metadata.get_item(DIRECT_ELECTRON_VOLTAGE))
        if path.suffix.lower() == ".tvips":  # whose reader leaves it in eV
            _state_energy(signal, signal.metadata.get_item(BEAM_ENERGY))
    if not signal.metadata.get_item("General.original_filename"):
        signal.metadata.set_item("General.original_filename", path.name)
    if path.suffix.lower() == nexus.SUFFIX:
        with whole_file(path, "NeXus file"):
            signal = nexus.restore_metadata(path, signal)
    if len(paths) > 1:
        while signal.axes_manager.navigation_size == 1:  # a series of one image
            signal = signal.inav[0]
        if signal.axes_manager.navigation_dimension:
            raise ValueError(
                f"{path.name} contains {signal}, more than one image: load such files one by one."
            )
        stack = stack_of_files(paths, signal.data)
        signal = restack(signal, stack if lazy else stack.compute(), ["z"])
    return signal, shape


def _as_signal(recording: Recording, lazy: bool):
    """Return a signal with all that the files of a camera or a program state."""
    patterns = recording.patterns
    axes = [{**axis, "size": n} for axis, n in zip(recording.axes, patterns.shape, strict=True)]
    for number, axis in enumerate(axes):
        axis["navigate"] = number < patterns.ndim - 2
    signal = hs.signals.LazySignal2D(patterns, axes=axes)
    for name, value in recording.metadata.items():
        signal.metadata.set_item(name, value)
    for name, value in recording.original_metadata.items():
        signal.original_metadata.set_item(name, value)
    if recording.dead_pixels is not None:
        signal.metadata.set_item("Stereo.dead_pixels", recording.dead_pixels)
    _state_energy(signal, recording.voltage)
    signal.set_signal_type(signal.metadata.Signal.signal_type)
    if not lazy:
        signal.compute(show_progressbar=False)
    return signal


def _state_energy(signal, voltage: object) -> None:
    """Write the beam energy of a voltage in kV or V, unless no microscope has it in either unit."""
    lowest, highest = ENERGY_LIMITS_KEV
    number = positive_number(voltage) or 0.0
    for energy in (number, number / 1000):
        if lowest <= energy <= highest:
            signal.metadata.set_item(BEAM_ENERGY, energy)


def _largest_stack(path: Path) -> np.ndarray:
    """Return the largest array of an ``.npz`` that is a scan or a series of patterns."""
    with np.load(path, allow_pickle=False) as archive:
        arrays = dict(archive)
    stacks = [array for array in arrays.values() if array.ndim in (3, 4)]
    if not stacks:
        shapes = {name: array.shape for name, array in arrays.items()}
        raise ValueError(f"no array is (rows, columns, height, width): {shapes}")
    return max(stacks, key=np.size)


def _check_companion(path: Path) -> None:
    """Refuse a file whose data lie in another one that is not next to it."""
    stem = path.stem
    if path.suffix.lower() == ".hdr" and path.read_bytes()[:4] == b"HDR,":
        mibs = (file for file in path.parent.iterdir() if file.suffix.lower() == ".mib")
        name = min((file.name for file in mibs if file.stem.startswith(stem)), default=None)
        advice = (
            f"load {name}" if name else f"copy {stem}.mib to the same folder, and load that one"
        )
        raise ValueError(f"{path.name} is the header of a Merlin acquisition: {advice}.")
    if missing := [file for file in data_files(path) if not file.exists()]:
        name = missing[0].name
        raise ValueError(
            f"{path.name} only describes the data: they are in {name}, which is not next to it. "
            f"Copy {name} to the same folder."
        )


def _reader_arguments(path: Path, shape: tuple[int, int] | None) -> dict:
    """Arguments for the file's reader, after checks that it does not make itself."""
    ending = path.suffix.lower().lstrip(".")
    if ending == "mib":
        check_frames(path, shape)
        return {} if shape is None else {"navigation_shape": shape}
    if path.suffix.lower() == nexus.SUFFIX:  # else each array of the metadata is a data set
        return {"nxdata_only": True}
    if ending in MRC_ENDINGS:
        return {"file_format": "MRC"}
    if ending == "tvips":
        if not path.stem.endswith("000"):
            raise ValueError(
                f"{path.name} is a later part of a series: load the file that ends in _000.tvips; "
                "the other parts are read with it."
            )
        return {} if shape is None else {"scan_shape": shape[::-1]}
    if ending == "blo":  # the reader fills a truncated one with zeros, or fails much later
        size = path.stat().st_size
        if size < BLO_HEADER.size:
            raise ValueError(
                f"{path.name} has {size} bytes, which is not even the header of a .blo file: copy "
                "or export it again."
            )
        with path.open("rb") as stream:
            *_, offset, _, side, _, columns, rows = BLO_HEADER.unpack(stream.read(BLO_HEADER.size))
        whole = offset + columns * rows * (side**2 + 6)  # each pattern follows a mark of 6 bytes
        if side * columns * rows == 0 or size < whole:
            raise ValueError(
                f"{path.name} is cut short or damaged: its header announces {columns} x {rows} "
                f"patterns of {side} x {side} px, {whole} bytes, and the file has {size}. Copy or "
                "export it again."
            )
    if path.suffix.lower() in hdf5.SUFFIXES and h5py.is_hdf5(path):  # endings of several formats
        name = hdf5_scan.stated_format(path)
        return {} if name is None else {"file_format": name}
    return {}


def _read(path: Path, known: dict, given: dict, lazy: bool):
    """The signal in a file, read at once where its reader cannot do otherwise."""
    arguments = {**known, **given}
    # `reader` is called `file_format` since HyperSpy 2.4.
    renamed = {"file_format" if n == "reader" else n: v for n, v in arguments.items()}
    # HyperSpy's own message of a failure asks users to report an error.
    logger = logging.getLogger("hyperspy.io")
    was_disabled, logger.disabled = logger.disabled, True
    try:
        if lazy and path.suffix.lower() == ".npy" and np.load(path, mmap_mode="r").flags.fnc:
            renamed.setdefault("order", "F")  # which the lazy reader does not look up
        values = _largest_stack(path) if path.suffix.lower() == ".npz" else picture(path)
        if values is not None:
            general = {"original_filename": path.name}
            signal = hs.signals.Signal2D(values, metadata={"General": general})
            signal.set_signal_type(given.get("signal_type") or "")
        else:
            try:
                signal = hs.load(path, lazy=lazy, **renamed)
            except Exception as error:
                if not lazy or isinstance(error, ImportError | MemoryError | PermissionError):
                    raise
                signal = hs.load(path, lazy=False, **renamed)
    except ImportError as error:
        advice = f": pip install {error.name}" if error.name else ""
        raise ImportError(
            f"{path.name} is read with a package that is not installed ({error}){advice}",
            name=error.name,
        ) from error
    except MemoryError, PermissionError:
        raise
    except Exception as error:  # readers fail in any way on what they do not expect
        if isinstance(error, TypeError) and "keyword argument" in str(error):
            raise
        raise ValueError(_unreadable(path, known, given, error)) from error
    finally:
        logger.disabled = was_disabled
    if isinstance(signal, list):  # images may be saved with a scan
        scans = [s for s in signal if s.data.ndim == 4 and s.axes_manager.signal_dimension > 1]
        meant = scans if len(scans) == 1 else without_previews(signal)
        signal = meant[0] if len(meant) == 1 else signal
    if isinstance(signal, list):
        listed = "; ".join(f"[{i}] {s}" for i, s in enumerate(signal))
        has_scan = any(s.axes_manager.navigation_dimension > 1 for s in signal)
        then = f", and for a scan then set_signal_type({SCAN_TYPE!r})" if has_scan else ""
        raise SeveralDataSetsError(
            f"{path.name} contains {len(signal)} data sets: load it by hs.load(...)[i] with the "
            f"one you need{then}. They are: {listed}.{_advise_on_segments(signal)}",
            signal,
        )
    if signal.axes_manager.signal_dimension > 2:  # a plain array, as of .npy
        signal = signal.transpose(signal_axes=2)
    if signal.axes_manager.signal_dimension == 1:
        raise ValueError(
            f"{path.name} contains spectra ({signal}); patterns or images with two signal axes are "
            "needed."
        )
    return as_grey_signal(signal)


def _advise_on_segments(signals: list[hs.signals.BaseSignal]) -> str:
    """Return how to go on if some signals may be the images or the films of segments."""
    numbers = find_segments([str(signal.metadata.General.title) for signal in signals])
    shapes = Counter(each.data.shape for each in signals if each.data.ndim in (2, 3))
    if not numbers and max(shapes.values(), default=0) < MIN_SEGMENTS:
        return ""
    return (
        " For a segmented detector, list its segments ring by ring from the centre: "
        f"StereoPair.from_segments([signals[i] for i in {numbers or '...'}], ...), with "
        "signals = hs.load(...)."
    )


def stack_quadrants(signals: list[hs.signals.BaseSignal]) -> hs.signals.BaseSignal | None:
    """Return the stack of a detector's segments, if they are among some signals."""
    titles = [str(signal.metadata.General.title) for signal in signals]
    numbers = find_segments(titles)
    quadrants = [signals[number] for number in numbers]
    if not quadrants or any(each.data.ndim != 2 for each in quadrants):
        return None
    restore_pixel_sizes(quadrants[0])
    stack = restack(quadrants[0], np.stack([each.data for each in quadrants]), ["segment"])
    stack.metadata.General.title = name_detector(titles[numbers[0]])
    stack.metadata.set_item(TITLES, "\n".join(titles[number] for number in numbers))
    return stack


def _unreadable(path: Path, known: dict, arguments: dict, error: Exception) -> str:
    """What a reader failed with, and what can be done."""
    from rsciio import IO_PLUGINS

    if cause := describe_truncation(path, error):
        return f"{path.name} cannot be read: {cause}."
    kind = type(error)
    name = kind.__name__ if kind.__module__ == "builtins" else f"{kind.__module__}.{kind.__name__}"
    reason = next(iter(str(error).strip().splitlines()), "no message")
    text = f"{path.name} cannot be read ({name}: {reason})"
    given = next((name for name in ("file_format", "reader") if name in arguments), None)
    if given is not None:
        named = f"{given}={arguments[given]!r}"
        return f"{text} by {named}: leave `{given}` out, or name another one."
    ending = path.suffix.lower().lstrip(".")
    readers = [plugin["name"] for plugin in IO_PLUGINS if ending in plugin["file_extensions"]]
    if ending == "npz":
        return f"{text}: save the scan by numpy.savez as one array with these four axes."
    if not readers:
        return (
            f"{text}: HyperSpy has no reader for files that end in {path.suffix!r}. Export the "
            'data as .mib, .dm4, .hspy or .tif, or name the format by file_format="...".'
        )
    if path.suffix.lower() in hdf5.SUFFIXES:
        readers = sorted({*readers, "EMD", "HSPY", "NeXus"})
    if len(readers) > 1 and "file_format" not in known:
        return (
            f"{text}. Files that end in {path.suffix!r} are of several kinds: say which by "
            f"file_format=, one of {', '.join(map(repr, readers))}."
        )
    return (
        f"{text}: it may be damaged, cut short, or of a kind that HyperSpy's reader does not know; "
        "copy it again from where it was recorded, or export it again."
    )


def restack(signal, data, names: Sequence[str]):
    """Other data with the same images, and navigation axes of these names."""
    scan = [
        {"name": name, "size": size, "navigate": True}
        for name, size in zip(names, data.shape, strict=False)
    ]
    detector = [axis.get_axis_dictionary() for axis in signal.axes_manager.signal_axes[::-1]]
    kind = type(signal)
    if hasattr(data, "dask") and not signal._lazy:
        kind = type(signal.as_lazy())
    result = kind(data, axes=[*scan, *detector])
    result.metadata.add_dictionary(signal.metadata.as_dictionary())
    result.original_metadata.add_dictionary(signal.original_metadata.as_dictionary())
    return result


def reshape_scan(signal: Any, shape: tuple[int, int], path: Path) -> Any:
    """Return the patterns of a file as a scan of so many columns and rows."""
    axes = signal.axes_manager
    columns, rows = shape
    if axes.navigation_size != columns * rows:
        raise ValueError(
            f"{path.name} contains {axes.navigation_size} patterns (scan "
            f"{axes.navigation_shape}), which is not a scan of {columns} columns x {rows} "
            f"rows = {columns * rows}."
        )
    data = signal.data.reshape((rows, columns, *signal.data.shape[-2:]))
    signal = restack(signal, data, ["y", "x"])
    steps = {(axis.scale, axis.units) for axis in axes.navigation_axes if axis.is_uniform}
    step, units = steps.pop() if len(steps) == 1 else (1.0, None)
    if axes.navigation_dimension == 2 and length_name(units):
        for axis in signal.axes_manager.navigation_axes:
            axis.scale = step
            axis.units = units
    return signal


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
