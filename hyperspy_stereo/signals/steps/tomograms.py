"""From a tilt series to a tomogram as a signal, in the frame of the series' other results."""

from __future__ import annotations

import os
import re
from dataclasses import replace
from typing import Any

import numpy as np
from hyperspy.signals import BaseSignal
from skimage.transform import resize_local_mean
from tqdm import tqdm

from hyperspy_stereo.engines.tomography import cleaning, consistency
from hyperspy_stereo.engines.tomography.reconstruction import TiltSeries, reconstruct_volume
from hyperspy_stereo.engines.tomography.time_resolved import reconstruct_over_time
from hyperspy_stereo.geometry.lengths import Length, as_length
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import AlignmentWarning, ImageQualityWarning
from hyperspy_stereo.signals import checks
from hyperspy_stereo.signals.tomogram import Tomogram
from hyperspy_stereo.signals.view_stack import ViewStack

METHODS = ("wbp", "sirt")
DEFAULT_DEPTH = 0.5  # of the width of the images
MIN_AGREEMENT = 0.1  # correlation between the views and the projections of their tomogram
# Fraction of the views' detail that no volume explains. Registered real series leave 0 to 0.02,
# and views that are displaced by the size of their objects 0.1 or more.
MAX_MISFIT = 0.08
MIN_SIDE_PX = 16  # of views whose fit is judged
MIN_WINDOW_COVERAGE = 0.4  # of the range of tilts, that a window should span
TIME_UNITS = ("ms", "s", "min", "h")
POLARITY_VIEWS = 3  # the least tilted ones, of which one may be blocked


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
    windows = [np.arange(series.n_views)] if window is None else _windows(series, window)
    tilts, is_usable, record = _usable_views(series, polarity, window)
    for views in windows:
        if len(np.unique(tilts.incidence[views[is_usable[views]], 0])) < 2:
            raise ValueError(
                f"A volume needs two tilts or more, but views {views[0]} to {views[-1]} have fewer "
                "that are not blank: check files and tilts, or give a longer window."
            )
    is_usable = _fitting_views(tilts, is_usable, windows)
    if not is_usable.all():
        record["left_out"] = np.flatnonzero(~is_usable)

    hidden = not checks.wanted(show_progressbar)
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


def _windows(series: ViewStack, window: int) -> list[np.ndarray]:
    """Return the numbers of the views of each volume; the last one takes what is left."""
    n_views = series.n_views
    if not isinstance(window, int | np.integer) or not 2 <= window <= n_views / 2:
        raise ValueError(
            "window is the number of views for each volume, a whole number from 2 to half of the "
            f"{n_views} views; got {window!r}. Leave it out for one volume from all views."
        )
    # Views that are left over are shared out, so that the volumes are evenly spaced in time.
    edges = np.linspace(0, n_views, round(n_views / window) + 1).round().astype(int)
    windows = np.split(np.arange(n_views), edges[1:-1])
    tilts_deg = np.degrees(series.incidence[:, 0] / 1000)
    covered_deg = min(np.ptp(tilts_deg[views]) for views in windows)
    if covered_deg < MIN_WINDOW_COVERAGE * np.ptp(tilts_deg):
        report_doubt(
            f"A window of {window} views covers only {covered_deg:.0f} of {np.ptp(tilts_deg):.0f} "
            "degrees of tilt, so changes along the beam are not resolved. Keep the views in the "
            "order of recording, with interleaved or repeated tilts, or give a longer window.",
            ImageQualityWarning,
        )
    return windows


def placed_tomogram(series: ViewStack, volume: Any, axes: str) -> Tomogram:
    """See `StereoPair.place_tomogram`."""
    if isinstance(volume, str | os.PathLike):
        import hyperspy.api as hs

        volume = hs.load(os.fspath(volume))
    values = np.asarray(volume.data if isinstance(volume, BaseSignal) else volume, np.float32)
    names = re.findall("-?[xyz]", axes)
    if values.ndim != 3 or "".join(names) != axes or sorted(n[-1] for n in names) != list("xyz"):
        raise ValueError(
            'A volume has three axes, named in their order such as axes="zyx", with a minus '
            f"before reversed ones; got the shape {values.shape} and axes={axes!r}."
        )
    values = np.flip(values, tuple(number for number, name in enumerate(names) if "-" in name))
    values = values.transpose([[name[-1] for name in names].index(axis) for axis in "zyx"])
    width, height = series.axes_manager.signal_shape
    binning = width / values.shape[2]
    if abs(height / binning - values.shape[1]) > 1:
        raise ValueError(
            f"With axes={axes!r} the volume is {values.shape[2]} x {values.shape[1]} voxels across "
            f"the beam, which does not fit images of {width} x {height} px: check the order of its "
            "axes, and reconstruct it from the whole of these images."
        )

    tilts, is_usable, _ = _usable_views(series, "auto")
    shape = (series.n_views, *values.shape[1:])
    integrals = resize_local_mean(tilts.integrals, shape, preserve_range=True)
    axis_column = (tilts.axis_column + 0.5) / binning - 0.5
    tilts = replace(tilts, integrals=integrals, axis_column=axis_column)[is_usable]
    as_given = consistency.agreement(values, tilts)
    mirrored = consistency.agreement(values[::-1], tilts)
    if abs(mirrored) > 1.1 * abs(as_given) or not abs(as_given) > MIN_AGREEMENT:
        report_doubt(
            f"Projections of this volume have a correlation of {as_given:.2f} with the views, and "
            f"of {mirrored:.2f} if z is reversed: check axes={axes!r}, and that the volume was "
            "made from these images as they are registered now.",
            AlignmentWarning,
        )
    record = {"method": "placed", "polarity": "dark" if as_given < 0 else "bright"}
    return _as_signal(series, -values if as_given < 0 else values, record)


def _usable_views(
    series: ViewStack, polarity: str, window: int | None = None
) -> tuple[TiltSeries, np.ndarray, dict[str, Any]]:
    """Return the line integrals of all views, which of them are usable, and a record of it."""
    series._check_images(2)
    if polarity not in ("auto", "bright", "dark"):
        raise ValueError(f'polarity must be "auto", "bright" or "dark"; {polarity!r} was given.')
    incidence = series.incidence
    spread_x, spread_y = np.ptp(incidence, axis=0)
    if spread_x == 0 or spread_y > 0.01 * spread_x:
        raise ValueError(
            "A tomogram needs views that are tilted about the vertical of the images: call "
            "align(), which rotates the tilt axis there."
        )
    views = cleaning.clean_views(np.asarray(series._recorded()))
    checks.finite_image(views.images, "the series")
    if (views.images == views.images[:, :1, :1]).all():
        raise ValueError(
            "Each view of the tilt series has one value in every pixel, and shows nothing: check "
            "that the right file was loaded."
        )
    if polarity == "auto":
        polarity = _polarity(views.images[np.argsort(np.abs(incidence[:, 0]))[:POLARITY_VIEWS]])
    integrals = cleaning.line_integrals(views, polarity)
    is_blocked = cleaning.blocked_views(views, integrals, polarity, window)
    _warn_of_cleaning(views, is_blocked)
    record = {
        "polarity": polarity,
        "blank_fraction": float(views.blank_fractions.mean()),
        "replaced_pixels": views.n_hits,
    }
    axis_column = series._axis_column()
    return TiltSeries(integrals, incidence, series.geometry, axis_column), ~is_blocked, record


def _polarity(images: np.ndarray) -> str:
    """Return whether most of some views show bright or dark objects."""
    skew = np.median([cleaning.object_skew(image) for image in images])
    polarity = "bright" if skew > 0 else "dark"
    if abs(skew) < cleaning.CLEAR_SKEW:
        report_doubt(
            f"Objects are taken to be {polarity}, but the images hardly show it: give "
            'polarity="dark" or "bright".',
            ImageQualityWarning,
        )
    return polarity


def _warn_of_cleaning(views: cleaning.CleanViews, is_blocked: np.ndarray) -> None:
    messages = []
    if is_blocked.any():
        messages.append(
            f"Left out as blank or blocked: {_named(is_blocked)}. Brightness or contrast is far "
            "from that of the others."
        )
    if (blank_fractions := views.blank_fractions[~is_blocked]).any():
        messages.append(
            f"Blank borders of {np.count_nonzero(blank_fractions)} views, up to "
            f"{blank_fractions.max():.1%} of a view, were filled with the background. The edges of "
            "the tomogram rest on fewer views."
        )
    if views.n_hits:
        messages.append(
            f"X-ray hits or hot pixels, {views.n_hits} px in all, were replaced by the median of "
            "their neighbours."
        )
    for message in messages:
        report_doubt(message, ImageQualityWarning)


def _fitting_views(
    tilts: TiltSeries, is_usable: np.ndarray, windows: list[np.ndarray]
) -> np.ndarray:
    """Return which usable views (V,) fit the others of their window; warn if they fit no volume."""
    groups = [views[is_usable[views]] for views in windows]
    groups = [views for views in groups if len(views) >= cleaning.MIN_VIEWS_TO_COMPARE]
    if not groups or min(tilts.integrals.shape[1:]) < MIN_SIDE_PX:
        return is_usable
    angle = consistency.other_tilt_axis(tilts[np.flatnonzero(is_usable)].integrals)
    misfits = [consistency.reprojection_misfit(tilts[views]) for views in groups]
    fraction = np.median([misfit.fraction for misfit in misfits])
    is_outlier = np.zeros_like(is_usable)
    if angle is not None:
        message = (
            f"The views agree best with a tilt axis {angle:.0f} degrees from the vertical, so they "
            "are rotated or not registered, and the tomogram is smeared. Call align() first."
        )
    elif fraction > MAX_MISFIT:
        message = (
            f"The views do not fit one volume: its projections miss {fraction:.0%} of their "
            "detail. Call align() if they are not registered, and check that the tilts are in the "
            "order of the views. If the specimen changes, give a window of few views."
        )
    else:
        is_outlier[np.concatenate(groups)] = np.concatenate([each.is_outlier for each in misfits])
        if not is_outlier.any():
            return is_usable
        message = (
            f"Left out for not fitting the volume that the others show: {_named(is_outlier)}. "
            "Check registration and tilt, or look for a grid bar."
        )
    report_doubt(message, AlignmentWarning)
    return is_usable & ~is_outlier


def _named(is_chosen: np.ndarray) -> str:
    numbers = np.flatnonzero(is_chosen)
    return ("view " if len(numbers) == 1 else "views ") + ", ".join(map(str, numbers))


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
