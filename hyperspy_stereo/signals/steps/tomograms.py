"""From a tilt series to a tomogram as a signal, in the frame of the series' other results."""

from __future__ import annotations

import os
from typing import Any

import numpy as np
from hyperspy.signals import BaseSignal
from tqdm import tqdm

from hyperspy_stereo.engines.tomography.foreign_volumes import correlate_with_views, order_axes
from hyperspy_stereo.engines.tomography.reconstruction import TiltSeries, reconstruct_volume
from hyperspy_stereo.engines.tomography.time_resolved import reconstruct_over_time
from hyperspy_stereo.engines.tomography.usable_views import (
    find_fitting_views,
    prepare_views,
    split_into_windows,
)
from hyperspy_stereo.geometry.lengths import Length, as_length
from hyperspy_stereo.runtime.progress import shows_progress
from hyperspy_stereo.signals.tomogram import Tomogram
from hyperspy_stereo.signals.view_stack import ViewStack

METHODS = ("wbp", "sirt")
DEFAULT_DEPTH = 0.5  # of the width of the images
TIME_UNITS = ("ms", "s", "min", "h")


def tomogram_of(
    series: ViewStack,
    method: str,
    thickness: Length | None,
    polarity: str,
    iterations: int,
    show_progressbar: bool | None,
    window: int | None = None,
) -> Tomogram:
    """See `StereoPair.tomogram`."""
    if str(method).lower() not in METHODS:
        raise ValueError(f"method must be one of {METHODS}, got {method!r}.")
    if not isinstance(iterations, int | np.integer) or iterations < 1:
        raise ValueError(f"iterations must be a whole number above 0, got {iterations!r}.")
    pixel_size, units = series._image_axes()
    width, height = series.axes_manager.signal_shape
    depth = round(DEFAULT_DEPTH * width)
    if thickness is not None:
        thickness = as_length(thickness, "thickness", units)
        depth = round(thickness / pixel_size)
    if not 2 <= depth <= 4 * width:
        raise ValueError(
            f"thickness is {thickness!r} {units}, or {depth} px; it must be between 2 px and four "
            "times the width of the images. Give it in the unit of their axes."
        )
    series._check_images(2)
    windows = (
        [np.arange(series.n_views)]
        if window is None
        else split_into_windows(series.incidence, window)
    )
    tilts, is_usable, record = _usable_views(series, polarity, window)
    is_usable = find_fitting_views(tilts, is_usable, windows)
    if not is_usable.all():
        record["left_out"] = np.flatnonzero(~is_usable)

    hidden = not shows_progress(show_progressbar)
    with tqdm(total=height, desc="Slices", delay=2.0, disable=hidden) as bar:
        parts = [tilts[views[is_usable[views]]] for views in windows]
        if window is not None:
            record |= {"method": "total variation", "iterations": iterations, "window": window}
            values = reconstruct_over_time(parts, depth, iterations, bar.update)
        elif method.lower() == "sirt":
            record |= {"method": "sirt", "iterations": int(iterations)}
            values = reconstruct_volume(parts[0], depth, iterations, bar.update)
        else:
            record["method"] = "wbp"
            values = reconstruct_volume(parts[0], depth, None, bar.update)
    return _as_signal(series, values, record)


def placed_tomogram(series: ViewStack, volume: Any, axes: str) -> Tomogram:
    """See `StereoPair.place_tomogram`."""
    if isinstance(volume, str | os.PathLike):
        import hyperspy.api as hs

        volume = hs.load(os.fspath(volume))
    values = np.asarray(volume.data if isinstance(volume, BaseSignal) else volume, np.float32)
    values = order_axes(values, axes, series.axes_manager.signal_shape)

    tilts, is_usable, _ = _usable_views(series, "auto")
    as_given = correlate_with_views(values, tilts, is_usable, axes)
    record = {"method": "placed", "polarity": "dark" if as_given < 0 else "bright"}
    return _as_signal(series, -values if as_given < 0 else values, record)


def _usable_views(
    series: ViewStack, polarity: str, window: int | None = None
) -> tuple[TiltSeries, np.ndarray, dict[str, Any]]:
    """Return the line integrals of all views, which of them are usable, and a record of it."""
    series._check_images(2)
    images = np.asarray(series._recorded())
    geometry = series.incidence, series.geometry, series._axis_column()
    return prepare_views(images, *geometry, polarity, window)


def _as_signal(series: ViewStack, values: np.ndarray, record: dict[str, Any]) -> Tomogram:
    """Return a volume that covers the images, or one for each window, as a calibrated signal."""
    pixel_size, units = series._image_axes()
    voxel = pixel_size * series.axes_manager.signal_shape[0] / values.shape[-1]
    offsets = (-voxel * (values.shape[-3] - 1) / 2, *[(voxel - pixel_size) / 2] * 2)
    axes = [
        {"name": name, "size": size, "scale": voxel, "offset": offset, "units": units}
        for name, size, offset in zip("zyx", values.shape[-3:], offsets, strict=True)
    ]
    if "window" in record:
        axes.insert(0, _time_axis(series, len(values)))
    tomogram = Tomogram(values, axes=axes)
    tomogram.metadata.General.title = f"tomogram of {series.metadata.General.title or 'a series'}"
    tomogram.metadata.set_item("Stereo.Tomogram", record)
    return tomogram


def _time_axis(series: ViewStack, size: int) -> dict[str, Any]:
    """Return the axis of the windows' middles: in views, unless the series' own axis is a time."""
    axis = series.axes_manager.navigation_axes[0]
    scale, offset, units = 1.0, 0.0, "views"
    if axis.is_uniform and axis.units in TIME_UNITS:
        scale, offset, units = axis.scale, axis.offset, axis.units
    window = series.n_views / size
    offset += scale * (window - 1) / 2
    return {"name": "time", "size": size, "scale": scale * window, "offset": offset, "units": units}
