"""The one image that is meant, of a file with several detectors or frames."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import numpy as np
from hyperspy.signals import BaseSignal, Signal2D
from scipy import ndimage as ndi
from scipy.signal import unit_impulse
from skimage.filters import difference_of_gaussians, window
from skimage.registration import phase_cross_correlation

from hyperspy_stereo.engines.multiview.preparing import binned
from hyperspy_stereo.files.axes import restore_pixel_sizes
from hyperspy_stereo.files.pictures import without_previews
from hyperspy_stereo.files.readers.hyperspy_readers import SCAN_TYPE, SeveralDataSetsError
from hyperspy_stereo.image.inputs.modes import has_dark_lines, read_possible_modes
from hyperspy_stereo.runtime.cluster import choose_reading_scheduler, read_locally
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.provenance import name_sources, sources_of
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.series.reading.logbook.tilt_stacks import (
    is_tilt_series,
    read_side_files,
    take_frame,
)
from hyperspy_stereo.signals.loading import load_as_stored

COMPARED_SIDE_PX = 256
DETAIL_SIGMAS_PX = (1.5, 6.0)
STEPS_PER_PX = 4  # to which the drift is measured
TAPER = ("tukey", 0.3)
MAX_CHANGE = 0.2  # power of the difference of two frames beyond their noise, over what they share
NOISE_ALLOWANCE = 1.5  # as the noise of a camera is not quite white


def open_recording(
    source: Any,
    detector: str | None = None,
    frame: int | None = None,
    mode: str | None = None,
    scan_shape: Sequence[int] | None = None,
) -> Any:
    """Return the image or the scan in a file, or in whatever ``hs.load`` has made of a file.

    A `frame` counts from 1. Anything else is returned as it is, for the series to refuse.
    """
    if isinstance(source, str | os.PathLike):
        source = load_data_sets(Path(source), scan_shape)
    if isinstance(source, list) and source and all(isinstance(s, BaseSignal) for s in source):
        source = _choose_data_set(source, detector, mode)
    return _choose_frame(source, frame) if is_stack(source) else source


def open_pattern(source: Any) -> Any:
    """Return the diffraction pattern in a file; its frames are averaged."""
    if isinstance(source, str | os.PathLike):
        data_sets = load_data_sets(Path(source))
        if len(data_sets) > 1:
            raise ValueError(
                f"{Path(source).name} contains {len(data_sets)} images, and is given as a pattern. "
                "Save the pattern in a file of its own."
            )
        source = data_sets[0]
    return source.mean() if is_stack(source) else source


def load_data_sets(
    path: Path, scan_shape: Sequence[int] | None = None, lazy: bool = True
) -> list[Signal2D]:
    """Return all images, stacks and scans of a file, without its spectra and Fourier transforms."""
    try:
        data_sets = [load_as_stored(path, scan_shape, lazy)]
    except SeveralDataSetsError as several:
        data_sets = several.signals
        for signal in data_sets:
            restore_pixel_sizes(signal)
    data_sets = [signal for signal in data_sets if isinstance(signal, Signal2D)]
    if not data_sets:
        raise ValueError(f"{path.name} contains no image and no scan: give a microscope's file.")
    if path.exists():  # a name with wildcards has its sources already
        for signal in data_sets:
            name_sources(signal, [path])
            if is_stack(signal):
                read_side_files(signal, path)
    return data_sets


def is_stack(signal: Any) -> bool:
    """Return whether a signal is a row of frames, and not one of a 4D camera's patterns."""
    if not isinstance(signal, Signal2D) or signal.metadata.Signal.signal_type == SCAN_TYPE:
        return False
    return signal.axes_manager.navigation_dimension == 1


def name_detector(signal: Signal2D) -> str:
    """Return what a file calls one of its images."""
    return str(signal.metadata.get_item("General.title", "")).strip()


def find_default_detector(images: Sequence[Signal2D], mode: str | None = None) -> Signal2D | None:
    """Return the only image whose name suits a mode, by default bright field; else None."""
    is_bright_field = mode is None or has_dark_lines(mode)
    suitable = [
        image
        for image in images
        if set(map(has_dark_lines, read_possible_modes(image))) == {is_bright_field}
    ]
    return suitable[0] if len(suitable) == 1 else None


def _choose_data_set(signals: list[Any], detector: str | None, mode: str | None) -> Any:
    images = without_previews([each for each in signals if isinstance(each, Signal2D)]) or signals
    if len(images) == 1:
        return images[0]
    names = [name_detector(image) for image in images]
    if detector is not None:
        named = [image for image in images if name_detector(image).lower() == detector.lower()]
        if len(named) == 1:
            return named[0]
        if detector.isdecimal() and 1 <= int(detector) <= len(images):
            return images[int(detector) - 1]
    elif (default := find_default_detector(images, mode)) is not None:
        report_doubt(
            f"Of the images {', '.join(sorted(names))} in a file, {name_detector(default)} is "
            "used. The column 'detector' of the acquisition table chooses another.",
            ImageQualityWarning,
        )
        return default
    listed = ", ".join(f"{number}: {name}" for number, name in enumerate(names, 1))
    not_found = f", not {detector!r}" if detector else ""
    raise ValueError(
        f"{_name_file(images[0])} contains several images ({listed}). Give the name or the number "
        f"of one in the column 'detector' of the acquisition table{not_found}."
    )


def _choose_frame(stack: Signal2D, frame: int | None) -> Signal2D:
    count = stack.axes_manager.navigation_size
    if frame is not None and not 1 <= frame <= count:
        raise ValueError(
            f"{_name_file(stack)} has the frames 1 to {count}; the column 'frame' has {frame}."
        )
    image = take_frame(stack, (frame or 1) - 1)
    if frame is not None or count == 1:
        return image
    may_be_alike = not (stack.data.dtype.names or is_tilt_series(stack))
    mean = average_frames(stack.data) if may_be_alike else None
    if mean is None:
        raise ValueError(
            f"{_name_file(stack)} has {count} frames that differ, as in a tilt series. Give each "
            "frame a row of the acquisition table, with its number in the column 'frame'. In "
            "Python, one frame is s.inav[0]."
        )
    report_doubt(
        f"The {count} frames of a file are aligned and averaged. The column 'frame' of the "
        "acquisition table chooses a single one.",
        ImageQualityWarning,
    )
    if image._lazy:
        image.compute(show_progressbar=False, scheduler=choose_reading_scheduler(image.data))
    image.data = mean
    return image


def _name_file(signal: Signal2D) -> str:
    return next(iter(sources_of(signal)), repr(signal))


def average_frames(frames: Any) -> np.ndarray | None:
    """Return the mean of frames (N, H, W) at the position of the first; None if they differ.

    The frames may be lazy, and are read one at a time.
    """
    total = np.array(read_locally(frames[0]), np.float32)
    counts = np.ones(total.shape, np.float32)
    binning = max(1, min(total.shape) // COMPARED_SIDE_PX)
    first = binned(total, binning).copy()
    taper = window(TAPER, first.shape)
    reference = taper * _details(first)
    for index in range(1, len(frames)):
        frame = np.asarray(read_locally(frames[index]), np.float32)
        drift, *_ = phase_cross_correlation(
            reference,
            taper * _details(binned(frame, binning)),
            upsample_factor=STEPS_PER_PX * binning,
            normalization=None,
        )
        aligned = ndi.shift(frame, binning * drift, cval=np.nan)
        if not _are_alike(first, binned(aligned, binning)):
            return None
        total += np.nan_to_num(aligned)
        counts += np.isfinite(aligned)
    return total / counts


def _details(image: np.ndarray) -> np.ndarray:
    return difference_of_gaussians(image, *DETAIL_SIGMAS_PX, mode="reflect")


def _are_alike(first: np.ndarray, aligned: np.ndarray) -> bool:
    """Return whether two frames differ only by noise, where the second is not NaN."""
    is_shared = np.isfinite(aligned)
    overlap = np.ix_(is_shared.any(axis=1), is_shared.any(axis=0))
    difference = (aligned - first)[overlap]
    # The second difference of white noise has six times its variance.
    noise_variance = np.diff(difference, 2).var() / 6
    noise_power = noise_variance * (_details(unit_impulse(difference.shape, "mid")) ** 2).sum()
    change = _details(difference).var() - NOISE_ALLOWANCE * noise_power
    shared_power = np.mean(_details(first[overlap]) * _details(aligned[overlap]))
    return bool(change <= MAX_CHANGE * shared_power)
