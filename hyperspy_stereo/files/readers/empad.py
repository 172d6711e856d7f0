"""Scans of the EMPAD: the frames of a ``.raw`` file, and the ``.xml`` file that describes them."""

from __future__ import annotations

import glob
import math
import re
from pathlib import Path, PureWindowsPath
from typing import Any
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

import numpy as np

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
from hyperspy_stereo.runtime.units import METRES
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, RecordedWarning

SIDE_PX = 128
FRAME = np.dtype([("data", "<f4", (SIDE_PX, SIDE_PX)), ("footer", "<f4", (2, SIDE_PX))])
# The file has the settings of both modes, and does not say which one was used; the likelier first.
MODES = ("acquire", "search")
SHAPE_IN_NAME = re.compile(r"_x(\d+)_y(\d+)")


def raw_file(header: Path) -> Path | None:
    """Return the ``.raw`` file of an ``.xml``, whether it is there or not; None if it has none."""
    return next(iter(_raw_candidates(header)), None)


def _raw_candidates(header: Path) -> list[Path]:
    """Return the files that a header may describe, the likeliest first; else the one it names.

    The camera gives all scans of one shape the same name, which the header keeps when both files
    are renamed. A file with the header's own stem is therefore likelier than the named one.
    """
    text = header.read_text("utf-8", "replace")
    named = re.search(r"""<raw_file[^>]*\bfilename=["']([^"']+)""", text)
    if named is None:
        return []
    beside = header.with_name(PureWindowsPath(named[1]).name)  # it may name a folder, too
    renamed = sorted(header.parent.glob(f"{glob.escape(header.stem)}.[rR][aA][wW]"))
    as_named = [file for file in (beside, header.parent / named[1]) if file.exists()]
    return list(dict.fromkeys(renamed[:1] + as_named[:1])) or [beside]


def _headers_of(raw: Path) -> list[Path]:
    return sorted(file for file in raw.parent.glob("*.[xX][mM][lL]") if raw_file(file) == raw)


def _warn_of_unsure_pair(header: Path) -> None:
    """Warn if a header could belong to another ``.raw`` file, or its file to another header."""
    raw, *others = _raw_candidates(header)
    rivals = [file.name for file in _headers_of(raw) if file != header]
    if others and not _headers_of(others[0]):
        fact = f"{header.name} names {others[0].name}, but is read with {raw.name}"
    elif rivals and raw.stem != header.stem:
        fact = f"{header.name} is read with {raw.name}, which {', '.join(rivals)} names too"
    else:
        return
    message = f"{fact}. If that is another scan, give each .xml and its .raw the same name."
    report_doubt(message, RecordedWarning)


def header_file(raw: Path) -> Path | None:
    """Return the ``.xml`` file that describes a ``.raw`` file, if there is one in its folder."""
    headers = _headers_of(raw)
    headers = [file for file in headers if file.stem == raw.stem] or headers
    if len(headers) > 1:
        raise ValueError(
            f"{raw.name} is named in {', '.join(file.name for file in headers)}: load the one of "
            "these that describes it."
        )
    return headers[0] if headers else None


def read_empad(
    path: Path,
    given: Shape | None,
    q_calibration: float | None = None,
    remove_nans: bool = False,
) -> Recording:
    """Return the scan or series of either file; the options are those of HyperSpy's reader."""
    from rsciio.utils.file import memmap_distributed

    header = path if path.suffix.lower() == ".xml" else header_file(path)
    raw = path if header is None else raw_file(header) or path
    root = Element("root")
    if header is not None:
        with whole_file(header, ".xml file of the EMPAD"):
            root = ElementTree.parse(header).getroot()
    n_frames = raw.stat().st_size // FRAME.itemsize
    n_in_series = _series_length(root)
    planned = None if n_in_series else _planned_shape(root, raw, n_frames)
    shape = given or planned
    _check_frames(raw, shape, has_header=header is not None)
    if header is not None:
        _warn_of_unsure_pair(header)
    if shape is not None:
        n_planned = n_in_series if planned is None else math.prod(planned)
        positions: tuple[int, ...] = (whole_rows(raw.name, n_frames, shape, n_planned), shape[0])
        step = None if n_in_series else _step(root, planned or shape, path.name)
        axes = [scan_axis("scan_y", step), scan_axis("scan_x", step)]
    elif n_in_series:
        positions = (whole_rows(raw.name, n_frames, (1, n_in_series), n_in_series),)
        axes = [{"name": "series_count", "units": "ms"}]
    else:
        raise ValueError(f"{path.name} does not state the shape of the scan: {GIVE_THE_SHAPE}.")

    chunks = ("auto",) * len(positions) + (-1, -1)
    patterns = memmap_distributed(str(raw), FRAME, shape=positions, chunks=chunks, key="data")
    if positions == (1,):  # one pattern, such as that of the vacuum
        patterns, axes = patterns[0], []
    entries = _entries(root, root.tag)
    metadata = {"General.title": path.stem, "Signal.signal_type": "electron_diffraction"}
    if timestamp := entries.get("root.timestamp.isoformat"):
        metadata["General.date"], _, metadata["General.time"] = timestamp.partition("T")
    return Recording(
        np.nan_to_num(patterns) if remove_nans else patterns,
        axes + _detector_axes(root, q_calibration),
        positive_number(root.findtext("iom_measurements/high_voltage")),
        has_given_shape=True,
        metadata=metadata,
        original_metadata=entries,
    )


def _check_frames(raw: Path, shape: Shape | None, has_header: bool) -> None:
    """Refuse a file of another camera, whose frames would be cut at the wrong bytes."""
    size = raw.stat().st_size
    lacks_footers = shape is not None and size == math.prod(shape) * FRAME["data"].itemsize
    if lacks_footers or (size % FRAME.itemsize and not has_header):
        raise ValueError(
            f"{raw.name} does not consist of the EMPAD's frames, which are 130 x 128 float32. Load "
            "the file that describes it, such as an .rpl, or save its patterns as .npy."
        )


def _series_length(root: Element) -> int | None:
    """Return the number of frames of an acquisition that is no scan."""
    if root.findtext("type") == "scan":
        return None
    count = root.findtext("count") if root.findtext("type") == "series" else None
    length = positive_number(count or root.findtext("scan_parameters/series_count"))
    return int(length) if length else None


def _settings_of_modes(root: Element) -> list[tuple[Shape | None, float | None]]:
    """Return the shape of the scan in each mode, and the fraction of the field that it spans."""
    settings = []
    for mode in MODES:
        if (node := root.find(f"scan_parameters[@mode='{mode}']")) is not None:
            columns, rows = (node.findtext(f"scan_resolution_{axis}") for axis in "xy")
            fraction = positive_number(node.findtext("scan_size"))
            settings.append((stated_shape(columns, rows), fraction))
    return settings


def _planned_shape(root: Element, raw: Path, n_frames: int) -> Shape | None:
    """Return the columns and rows that the scan was to have."""
    if shape := stated_shape(root.findtext("pix_x"), root.findtext("pix_y")):  # before software 1.2
        return shape
    named = root.find("raw_file")
    first_name = raw.name if named is None else PureWindowsPath(named.get("filename", "")).name
    if in_name := SHAPE_IN_NAME.search(first_name):
        return stated_shape(*in_name.groups())
    shapes = [shape for shape, _ in _settings_of_modes(root) if shape]
    filled = [shape for shape in shapes if math.prod(shape) == n_frames]
    return next(iter(filled or shapes), None)


def _field_of_view(root: Element) -> float | None:
    """Return the longer side of the microscope's whole field of view in m."""
    field = root.find("iom_measurements/full_scan_field_of_view")
    if field is not None:  # stated times a factor that does not apply to it
        side = positive_number(field.findtext("x"))
        factor = positive_number(field.findtext("scale_factor"))
        return side / factor if side and factor else None
    for node in root.iter():  # before software 1.2
        if node.tag.endswith("get_full_scan_field_of_view"):
            sides = (node.text or "").strip().strip("[]()").split(",")
            return max(filter(None, map(positive_number, sides)), default=None)
    return None


def _step(root: Element, shape: Shape, name: str) -> float | None:
    """Return the step in nm: the longer side of the scan spans `scan_size` of the field of view."""
    field_of_view = _field_of_view(root)
    if field_of_view is None:
        return None
    modes = _settings_of_modes(root)
    fitting = [mode for mode in modes if mode[0] == shape] or modes
    fractions = [fraction for _, fraction in fitting if fraction] or [1.0]
    steps = [field_of_view / METRES["nm"] * fraction / max(shape) for fraction in fractions]
    if len(set(fractions)) > 1:
        report_doubt(
            f'{name} does not say in which mode it was scanned. The scan_size of "acquire" gives '
            f'the step of {steps[0]:.4g} nm that is used; that of "search" gives {steps[1]:.4g} '
            "nm. If it was a search, set the scale of both scan axes to that.",
            CalibrationWarning,
        )
    return steps[0]


def _detector_axes(root: Element, q_calibration: float | None) -> list[dict[str, Any]]:
    """Return the axes of a pattern, in 1/nm if the size of its pixels is given or stated."""
    stated = positive_number(root.findtext("iom_measurements/calibrated_pixelsize"))
    size = q_calibration or (stated and stated / METRES["nm"])
    scale, units = (size, "1/nm") if size else (1.0, "px")
    calibration = {"scale": scale, "offset": -SIDE_PX / 2 * scale, "units": units}
    return [{"name": name, **calibration} for name in ("height", "width")]


def _entries(node: Element, path: str) -> dict[str, str]:
    """Return the texts and attributes below a node by their dotted paths."""
    entries = {f"{path}.{name}": value for name, value in node.attrib.items()}
    for child in node:
        entries |= _entries(child, f"{path}.{child.tag}")
    return entries or {path: (node.text or "").strip()}
