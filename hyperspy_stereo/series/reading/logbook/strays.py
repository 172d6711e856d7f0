"""The files of a folder that are no images of its series: figures, copies and overviews."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from itertools import combinations
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.files.kinds import MATPLOTLIB_FIGURE
from hyperspy_stereo.files.stated.stage_tilts import read_stage
from hyperspy_stereo.runtime.cluster import read_locally
from hyperspy_stereo.series.reading.logbook.opening import is_stack
from hyperspy_stereo.series.reading.pixels import has_pixel_size, image_axes, pixel_size_of
from hyperspy_stereo.series.reading.region import MAX_FIELD_RATIO

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

SAME_FIELD_TOLERANCE = 0.1  # relative

Files = Mapping[Path, "Signal2D"]


def find_strays(files: Files, needs_pixel_size: bool) -> dict[Path, str]:
    """Return a sentence on each file that does not belong to the others.

    With `needs_pixel_size`, no notes will add a pixel size, so that a file without one is a stray.
    """
    finders: list[Callable[[Files], dict[Path, str]]] = [
        _find_figures,
        _find_copies,
        _find_other_fields,
    ]
    if needs_pixel_size:
        finders.append(_find_uncalibrated)
    strays: dict[Path, str] = {}
    for find in finders:
        strays |= find({path: signal for path, signal in files.items() if path not in strays})
    return strays


def _count_images(signals: Iterable[Signal2D]) -> int:
    return sum(len(signal.data) if is_stack(signal) else 1 for signal in signals)


def _is_series(files: Files) -> bool:
    """Return whether some files have two or more images, for which others may be left out."""
    return _count_images(files.values()) >= 2


def _find_figures(files: Files) -> dict[Path, str]:
    others = {path: files[path] for path in files if not MATPLOTLIB_FIGURE.is_in(path)}
    if not _is_series(others):  # the micrographs themselves were saved with Matplotlib
        return {}
    return {path: "It is a figure of Matplotlib." for path in files if path not in others}


def _find_uncalibrated(files: Files) -> dict[Path, str]:
    others = {path: signal for path, signal in files.items() if has_pixel_size(signal)}
    if not _is_series(others):
        return {}
    reason = "Unlike the other files, it states neither a pixel size nor a tilt."
    return {
        path: reason
        for path, signal in files.items()
        if path not in others and read_stage(signal)[0] is None
    }


def _find_copies(files: Files) -> dict[Path, str]:
    """Of files with the same pixels, keep the one that states most, or has the shortest name."""
    rows = {path: _read_middle_row(signal) for path, signal in files.items()}
    by_merit = sorted(
        files,
        key=lambda path: (
            read_stage(files[path]).count(None),
            not has_pixel_size(files[path]),
            len(path.stem),
        ),
    )
    copies: dict[Path, str] = {}
    for kept, other in combinations(by_merit, 2):
        if np.array_equal(rows[kept], rows[other]) and _is_copy(files[other], files[kept]):
            copies.setdefault(other, f"It is a copy of {kept.name}.")
    return copies


def _read_middle_row(signal: Signal2D) -> np.ndarray:
    middle = tuple(size // 2 for size in signal.data.shape[:-1])
    row = np.asarray(read_locally(signal.data[middle]))
    return row[row.dtype.names[0]] if row.dtype.names else row


def _is_copy(copy: Signal2D, original: Signal2D) -> bool:
    # The same pixels at another tilt are a mistake, and nobody knows which file is right.
    if read_stage(copy) not in (read_stage(original), [None, None]):
        return False
    if copy.data.shape != original.data.shape or copy.data.dtype.names != original.data.dtype.names:
        return False
    # Of a stack or a scan, the frame in the middle tells enough.
    middle = tuple(size // 2 for size in copy.data.shape[:-2])
    return np.array_equal(read_locally(copy.data[middle]), read_locally(original.data[middle]))


def _find_other_fields(files: Files) -> dict[Path, str]:
    """Return the files whose field is far wider or narrower than that of most images."""
    fields = {
        path: pixel_size_of(signal) * max(axis.size for axis in image_axes(signal))
        for path, signal in files.items()
        if has_pixel_size(signal)
    }

    def find_alike(field: float) -> dict[Path, Signal2D]:
        return {
            path: files[path]
            for path, other in fields.items()
            if field / MAX_FIELD_RATIO <= other <= field * MAX_FIELD_RATIO
        }

    def count_same(field: float) -> int:
        return _count_images(
            files[path] for path in fields if np.isclose(fields[path], field, SAME_FIELD_TOLERANCE)
        )

    if not fields:
        return {}
    usual = max(sorted(fields.values()), key=count_same)  # of equally common fields, the narrowest
    alike = find_alike(usual)
    if not _is_series(alike):
        return {}
    return {
        path: f"It spans {field:.0f} nm, and the other images {usual:.0f} nm: it is "
        f"{'an overview' if field > usual else 'a detail'}, or its pixel size is wrong."
        for path, field in fields.items()
        if path not in alike
    }
