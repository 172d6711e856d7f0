"""From diffraction patterns as signals, arrays or files to their spots and their calibration."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
from hyperspy.signals import Signal2D

from hyperspy_stereo.crystal.extinction import electron_wavelength
from hyperspy_stereo.engines.multiview.patterns.recorded import RecordedPattern
from hyperspy_stereo.engines.multiview.patterns.spots import find_spots
from hyperspy_stereo.files.pictures import has_channels
from hyperspy_stereo.files.stated.stage_tilts import read_stages
from hyperspy_stereo.lines.series.names import prefix_refusals
from hyperspy_stereo.runtime.cluster import choose_reading_scheduler
from hyperspy_stereo.runtime.provenance import sources_of
from hyperspy_stereo.runtime.units import METRES, length_name
from hyperspy_stereo.series.reading.logbook.opening import is_stack, open_pattern
from hyperspy_stereo.series.reading.pixels import image_of, is_image

MIN_SIDE_PX = 48
FIELD_LIMITS = (3.0, 300.0)  # 1/nm across a pattern; any other calibration is a placeholder
RADIANS = {"rad": 1.0, "mrad": 1e-3, "deg": np.pi / 180, "°": np.pi / 180}
INVERSE_LENGTH = re.compile(r"1/(.+)|(.+?)(?:\^?-1|⁻¹)")


def open_patterns(patterns: Any) -> list[Signal2D | None]:
    """Return a signal or None for each entry; entries with the same pixels share one signal."""
    if is_stack(patterns):
        patterns = [patterns.inav[index] for index in range(len(patterns.data))]
    is_one = isinstance(patterns, str | os.PathLike | Signal2D) or getattr(patterns, "ndim", 0) == 2
    if is_one or not np.iterable(patterns):
        raise TypeError(
            f"patterns is one {type(patterns).__name__}. Give a list with a signal, an array, a "
            "file or None for each image; the same pattern may stand in it several times."
        )
    opened: dict[Any, Signal2D] = {}
    signals: list[Signal2D | None] = []
    for number, entry in enumerate(list(patterns), 1):
        key = Path(entry) if isinstance(entry, str | os.PathLike) else id(entry)
        if entry is not None and key not in opened:
            signal = _open(entry, number)
            copies = (each for each in opened.values() if np.array_equal(each.data, signal.data))
            opened[key] = next(copies, signal)
        signals.append(opened.get(key))
    if not opened:
        raise ValueError("patterns contains no pattern. Give at least one; three or more are best.")
    return signals


def read_patterns(
    signals: Sequence[Signal2D | None],
    modes: Sequence[str | None],
    holder_angles: np.ndarray,
    beam_energy: float,
) -> list[RecordedPattern]:
    """Return the distinct patterns of S images, which have some `holder_angles` (S, 2)."""
    distinct = list({id(signal): signal for signal in signals if signal is not None}.values())
    stages = read_stages(distinct)
    # Files have zeros for an axis, or for a whole stage, that was not read out.
    is_zero = np.nan_to_num(stages) == 0
    stages[is_zero.all(axis=0) | is_zero.all(axis=1, keepdims=True)] = np.nan

    patterns = []
    for signal, stage in zip(distinct, stages, strict=True):
        images = [index for index, each in enumerate(signals) if each is signal]
        name = name_pattern(images[0], signal)
        with prefix_refusals(name):
            spots = find_spots(image_of(signal))
        pixel_size = read_pixel_size(signal, beam_energy)
        pattern = RecordedPattern(name, spots, images, modes[images[0]], None, pixel_size)
        if np.isfinite(stage[0]):
            nearest = min(holder_angles[images], key=lambda angles: abs(angles[0] - stage[0]))
            pattern = replace(pattern, holder_angles=np.where(np.isnan(stage), nearest, stage))
        patterns.append(pattern)
    return patterns


def name_pattern(index: int, signal: Signal2D | None) -> str:
    """Return how messages call the pattern of an image, such as "pattern 3 (c.dm4)"."""
    files = [] if signal is None else sources_of(signal)
    return f"pattern {index + 1}" + (f" ({files[0]})" if files else "")


def read_pixel_size(signal: Signal2D, beam_energy: float) -> float | None:
    """Return the pixel of a pattern in 1/nm, or None if its axes state no plausible one."""
    axis = signal.axes_manager.signal_axes[0]
    units = re.sub(r"[ ${}]", "", str(axis.units)).replace(r"\AA", "Å")
    inverse = INVERSE_LENGTH.fullmatch(units)
    if inverse and (length := length_name(inverse[1] or inverse[2])):
        size = abs(axis.scale) * METRES["nm"] / METRES[length]
    elif units in RADIANS:
        size = abs(axis.scale) * RADIANS[units] / electron_wavelength(beam_energy)
    else:
        return None
    is_plausible = FIELD_LIMITS[0] < size * axis.size < FIELD_LIMITS[1] and axis.scale != 1
    return float(size) if is_plausible else None


def _open(entry: Any, number: int) -> Signal2D:
    if isinstance(entry, np.ndarray) and entry.ndim >= 2:
        entry = Signal2D(entry[..., :3].mean(axis=-1) if has_channels(entry) else entry)
    signal = open_pattern(entry)
    if not is_image(signal):
        raise TypeError(
            f"Pattern {number} is a {type(signal).__name__}, and not one picture. Give a signal, "
            "an array, a file or None; the mean pattern of a scan is s.mean()."
        )
    if min(signal.data.shape) < MIN_SIDE_PX:
        raise ValueError(
            f"Pattern {number} has {signal.data.shape[::-1]} px, and {MIN_SIDE_PX} px are needed "
            "on each side. Give it as the camera recorded it."
        )
    if signal._lazy:
        signal = signal.deepcopy()
        signal.compute(show_progressbar=False, scheduler=choose_reading_scheduler(signal.data))
    return signal
