"""Which views of a tilt series go into its tomogram, with the doubts about the others."""

from __future__ import annotations

from typing import Any

import numpy as np

from hyperspy_stereo.engines.tomography import cleaning, consistency
from hyperspy_stereo.engines.tomography.reconstruction import TiltSeries
from hyperspy_stereo.image.inputs.checks import finite_image
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import AlignmentWarning, ImageQualityWarning

# Fraction of the views' detail that no volume explains. Registered real series leave 0 to 0.02,
# and views that are displaced by the size of their objects 0.1 or more.
MAX_MISFIT = 0.08
MIN_SIDE_PX = 16  # of views whose fit is judged
MIN_WINDOW_COVERAGE = 0.4  # of the range of tilts, that a window should span
POLARITY_VIEWS = 3  # the least tilted ones, of which one may be blocked


def prepare_views(
    images: np.ndarray,
    incidence: np.ndarray,
    geometry: str,
    axis_column: float,
    polarity: str,
    window: int | None,
) -> tuple[TiltSeries, np.ndarray, dict[str, Any]]:
    """Return the line integrals of images (V, H, W), which of them are usable, and a record."""
    if polarity not in ("auto", "bright", "dark"):
        raise ValueError(f'polarity must be "auto", "bright" or "dark"; {polarity!r} was given.')
    spread_x, spread_y = np.ptp(incidence, axis=0)
    if spread_x == 0 or spread_y > 0.01 * spread_x:
        raise ValueError(
            "A tomogram needs views that are tilted about the vertical of the images: call "
            "align(), which rotates the tilt axis there."
        )
    views = cleaning.clean_views(images)
    finite_image(views.images, "the series")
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
    return TiltSeries(integrals, incidence, geometry, axis_column), ~is_blocked, record


def split_into_windows(incidence: np.ndarray, window: int) -> list[np.ndarray]:
    """Return the numbers of the views of each volume; the last one takes what is left."""
    n_views = len(incidence)
    if not isinstance(window, int | np.integer) or not 2 <= window <= n_views / 2:
        raise ValueError(
            "window is the number of views for each volume, a whole number from 2 to half of the "
            f"{n_views} views; got {window!r}. Leave it out for one volume from all views."
        )
    # Views that are left over are shared out, so that the volumes are evenly spaced in time.
    edges = np.linspace(0, n_views, round(n_views / window) + 1).round().astype(int)
    windows = np.split(np.arange(n_views), edges[1:-1])
    tilts_deg = np.degrees(incidence[:, 0] / 1000)
    covered_deg = min(np.ptp(tilts_deg[views]) for views in windows)
    if covered_deg < MIN_WINDOW_COVERAGE * np.ptp(tilts_deg):
        report_doubt(
            f"A window of {window} views covers only {covered_deg:.0f} of {np.ptp(tilts_deg):.0f} "
            "degrees of tilt, so changes along the beam are not resolved. Keep the views in the "
            "order of recording, with interleaved or repeated tilts, or give a longer window.",
            ImageQualityWarning,
        )
    return windows


def find_fitting_views(
    tilts: TiltSeries, is_usable: np.ndarray, windows: list[np.ndarray]
) -> np.ndarray:
    """Return which usable views (V,) fit the others of their window; warn if they fit no volume."""
    for views in windows:
        if len(np.unique(tilts.incidence[views[is_usable[views]], 0])) < 2:
            raise ValueError(
                f"A volume needs two tilts or more, but views {views[0]} to {views[-1]} have fewer "
                "that are not blank: check files and tilts, or give a longer window."
            )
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


def _named(is_chosen: np.ndarray) -> str:
    numbers = np.flatnonzero(is_chosen)
    return ("view " if len(numbers) == 1 else "views ") + ", ".join(map(str, numbers))
