"""From a tilt series to a tomogram as a signal, in the frame of the series' other results."""

from __future__ import annotations

import os
import re
import warnings
from dataclasses import replace
from typing import Any

import numpy as np
from hyperspy.signals import BaseSignal, Signal2D
from skimage.transform import resize_local_mean
from tqdm import tqdm

from hyperspy_stereo.signals import checks
from hyperspy_stereo.signals.view_stack import ViewStack
from hyperspy_stereo.tomography import cleaning, consistency
from hyperspy_stereo.tomography.reconstruction import TiltSeries, reconstruct_volume
from hyperspy_stereo.warning_classes import AlignmentWarning, ImageQualityWarning

METHODS = ("wbp", "sirt")
DEFAULT_DEPTH = 0.5  # of the width of the images
MIN_AGREEMENT = 0.1  # correlation between the views and the projections of their tomogram
# Fraction of the views' detail that no volume explains. Registered real series leave 0 to 0.02,
# and views that are displaced by the size of their objects 0.1 or more.
MAX_MISFIT = 0.08
MIN_SIDE_PX = 16  # of views whose fit is judged
POLARITY_VIEWS = 3  # the least tilted ones, of which one may be blocked


def tomogram_of(
    series: ViewStack,
    method: str,
    thickness: float | None,
    polarity: str,
    iterations: int,
    show_progressbar: bool | None,
    window: int | None = None,
) -> Signal2D:
    """See `StereoPair.tomogram`."""
    if str(method).lower() not in METHODS:
        raise ValueError(f"method must be one of {METHODS}, got {method!r}.")
    if not isinstance(iterations, int | np.integer) or iterations < 1:
        raise ValueError(f"iterations must be a whole number above 0, got {iterations!r}.")
    pixel_size, units = series._image_axes()
    width, height = series.axes_manager.signal_shape
    depth = round(DEFAULT_DEPTH * width)
    if thickness is not None:
        depth = round(checks.real_number(thickness, "thickness", units) / pixel_size)
    if not 2 <= depth <= 4 * width:
        raise ValueError(
            f"thickness is {thickness!r} {units}, or {depth} px; it must be between 2 px and four "
            "times the width of the images. Give it in the unit of their axes."
        )
    tilts, is_usable, record = _usable_views(series, polarity)
    if len(np.unique(tilts.incidence[is_usable, 0])) < 2:
        raise ValueError(
            f"A tomogram needs two tilts or more, and too few are left without the blank "
            f"{_named(~is_usable)}: check that the right files were loaded."
        )
    is_usable = _fitting_views(tilts, is_usable)
    if not is_usable.all():
        record["left_out"] = np.flatnonzero(~is_usable)
        tilts = tilts[is_usable]
    record["method"] = method.lower()
    if record["method"] == "sirt":
        record["iterations"] = int(iterations)
    hidden = not checks.wanted(show_progressbar)
    with tqdm(total=height, desc="Slices", delay=2.0, disable=hidden) as bar:
        values = reconstruct_volume(tilts, depth, record.get("iterations"), bar.update)
    return _as_signal(series, values, record)


def placed_tomogram(series: ViewStack, volume: Any, axes: str) -> Signal2D:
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
        warnings.warn(
            f"Projections of this volume have a correlation of {as_given:.2f} with the views, and "
            f"of {mirrored:.2f} if z is reversed: check axes={axes!r}, and that the volume was "
            "made from these images as they are registered now.",
            AlignmentWarning,
            stacklevel=3,
        )
    record = {"method": "placed", "polarity": "dark" if as_given < 0 else "bright"}
    return _as_signal(series, -values if as_given < 0 else values, record)


def _usable_views(
    series: ViewStack, polarity: str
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
            "Each view of the series has one value in every pixel, and shows nothing: check that "
            "the right file was loaded."
        )
    if polarity == "auto":
        polarity = _polarity(views.images[np.argsort(np.abs(incidence[:, 0]))[:POLARITY_VIEWS]])
    integrals = cleaning.line_integrals(views, polarity)
    is_blocked = cleaning.blocked_views(views, integrals, polarity)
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
        warnings.warn(
            f"Objects are taken to be {polarity}, but the images hardly show it: give "
            'polarity="dark" or "bright".',
            ImageQualityWarning,
            stacklevel=5,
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
        warnings.warn(message, ImageQualityWarning, stacklevel=5)


def _fitting_views(tilts: TiltSeries, is_usable: np.ndarray) -> np.ndarray:
    """Return which of the usable views (V,) fit the others; warn if they fit no volume at all."""
    is_outlier = np.zeros_like(is_usable)
    usable = tilts if is_usable.all() else tilts[is_usable]
    if (
        is_usable.sum() < cleaning.MIN_VIEWS_TO_COMPARE
        or min(tilts.integrals.shape[1:]) < MIN_SIDE_PX
    ):
        return is_usable
    misfit = consistency.reprojection_misfit(usable)
    if (angle := consistency.other_tilt_axis(usable.integrals)) is not None:
        message = (
            f"The views agree best with a tilt axis {angle:.0f} degrees from the vertical, so they "
            "are rotated or not registered, and the tomogram is smeared. Call align() first."
        )
    elif misfit.fraction > MAX_MISFIT:
        message = (
            f"The views do not fit one volume: its projections miss {misfit.fraction:.0%} of their "
            "detail. Call align() if they are not registered, and check that the tilts are in the "
            "order of the views. A specimen that changes needs a (shorter) window=."
        )
    elif misfit.is_outlier.any():
        is_outlier[is_usable] = misfit.is_outlier
        message = (
            f"Left out for not fitting the volume that the others show: {_named(is_outlier)}. "
            "Check registration and tilt, or look for a grid bar."
        )
    else:
        return is_usable
    warnings.warn(message, AlignmentWarning, stacklevel=4)
    return is_usable & ~is_outlier


def _named(is_chosen: np.ndarray) -> str:
    numbers = np.flatnonzero(is_chosen)
    return ("view " if len(numbers) == 1 else "views ") + ", ".join(map(str, numbers))


def _as_signal(series: ViewStack, values: np.ndarray, record: dict[str, Any]) -> Signal2D:
    """Return a volume (z, y, x) that covers the images as a calibrated signal."""
    pixel_size, units = series._image_axes()
    voxel = pixel_size * series.axes_manager.signal_shape[0] / values.shape[2]
    offsets = (-voxel * (len(values) - 1) / 2, *[(voxel - pixel_size) / 2] * 2)
    axes = [
        {"name": name, "size": size, "scale": voxel, "offset": offset, "units": units}
        for name, size, offset in zip("zyx", values.shape, offsets, strict=True)
    ]
    tomogram = Signal2D(values, axes=axes)
    tomogram.metadata.General.title = f"tomogram of {series.metadata.General.title or 'a series'}"
    tomogram.metadata.set_item("Stereo.Tomogram", record)
    return tomogram
