"""Lines fitted from any start, and views predicted from them: the joint fit without a network."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.geometry.views import as_incidence
from hyperspy_stereo.image.smoothing import gaussian
from hyperspy_stereo.lines.fit.depth import line_start
from hyperspy_stereo.lines.fit.ignored import warn_of_ignored
from hyperspy_stereo.lines.fit.refine import RefinedLines, refine_lines, with_parallax
from hyperspy_stereo.lines.fit.reprojection import (
    Projection,
    in_reference_view,
    in_space,
    reprojection,
)
from hyperspy_stereo.lines.fit.residuals import drawn_strips, pattern_in_views
from hyperspy_stereo.lines.fit.strips import counting_variance, real_views
from hyperspy_stereo.lines.fit.view_errors import displaced, find_view_errors
from hyperspy_stereo.runtime.superseded import warn_superseded


@dataclass(frozen=True, eq=False)
class FittedCurves:
    """Lines fitted to V views; L lines of n_i points each.

    Attributes
    ----------
    lines : list of (n, 3) ndarray
        x and y in px of the reference view, depth z in px, points 1.3 px apart. With the default
        reference this is what ``geometry.project`` takes.
    sigma : list of (n,) ndarray
        1-sigma of the depth, px.
    sigma_lateral : list of (n,) ndarray
        1-sigma of the position across the line, px.
    contrast : list of (n,) ndarray
        Share of the background that is missing in the middle of the line; negative if bright.
    asymmetry : list of (n,) ndarray
        Amplitude of the antisymmetric part of the profile.
    width : (L,) ndarray
        Standard deviation of the profile, px.
    chi2 : (L,) ndarray
        Variance of what the views do not share over that of the counting noise.
    aligned : list of (n,) bool ndarray
        The line runs along the parallax (``|n.t|`` < 0.35): its depth is hardly seen.
    crossing : list of (n,) bool ndarray
        Another line lies within 4 px in the reference view.
    shifts, shifts_sigma : (V, 2) ndarray
        Residual shift of each view, px, its mean 0, and 1-sigma of it.
    wander, incidence, projection
        As given to ``fit_curves``.
    scene : RefinedLines
        The fit, for ``predicted_views``.
    kappa, gains, rotation, rotation_sigma, converged, unknowns, shared
        Not computed, and kept for programs written for 0.1.0: four times NaN, None, and two empty
        arrays. ``scene.fitted`` says which points were fitted.
    """

    lines: list[np.ndarray]
    sigma: list[np.ndarray]
    sigma_lateral: list[np.ndarray]
    contrast: list[np.ndarray]
    asymmetry: list[np.ndarray]
    width: np.ndarray
    kappa: np.ndarray
    gains: np.ndarray
    chi2: np.ndarray
    aligned: list[np.ndarray]
    crossing: list[np.ndarray]
    shifts: np.ndarray
    shifts_sigma: np.ndarray
    rotation: float
    rotation_sigma: float
    wander: tuple[float, float]
    converged: None
    incidence: np.ndarray
    projection: Projection
    scene: RefinedLines
    unknowns: np.ndarray
    shared: np.ndarray


def fit_curves(
    views: ArrayLike,
    incidence: ArrayLike,
    start: Sequence[ArrayLike],
    *,
    geometry: str = "tiltless",
    centre: tuple[float, float] | None = None,
    reference: tuple[float, float] = (0.0, 0.0),
    parallax_azimuth: float = 0.0,
    variance: ArrayLike | None = None,
    width: float = 2.0,
    wander: tuple[float, float] | None = None,
    shift_sigma: float | None = None,
    rotation_sigma: float = 0.0,
    background_sigma: float = 5.0,
) -> FittedCurves:
    """Fit lines to all views jointly: :func:`refine_lines` with lines in the frame of a view.

    Superseded by :func:`refine_lines`, and by ``DislocationNetwork.refine`` for a network.

    Parameters
    ----------
    views, incidence, geometry, centre, parallax_azimuth
        As in :func:`refine_lines`.
    start : sequence of (n, 3) array-like
        x, y (px of the reference view) and depth z (px) along each line, to about 1 px across the
        line and a disparity within the width of the line; gaps are bridged.
    reference : (theta_x, theta_y)
        Incidence of the view in which x and y are given, mrad. Default (0, 0), as in
        ``geometry.project``.
    variance : float, (V,) or (V, H, W) array-like, optional
        Of a pixel, in units of the views squared. Default: counting noise whose scale is estimated
        from each view.
    width : float
        Standard deviation of a line's profile, px: a start may be off by such a disparity. Default
        2, what lines of 5 px FWHM have.
    shift_sigma : float, optional
        0 holds the views in place; otherwise shifts of three views or more are found and taken out.
        Default 0 for "tiltless", 0.3 for "tilt".
    wander, rotation_sigma, background_sigma
        Without effect, and warned of; kept for programs written for 0.1.0. `background_sigma` (px)
        must still be at least twice `width`.

    Raises
    ------
    TypeError
        If views are complex, or `start` is no list of lines.
    ValueError
        If shapes do not fit, lines are too short, or no view is displaced along the parallax.

    Examples
    --------
    >>> import numpy as np
    >>> from hyperspy_stereo.geometry import incidence_pair
    >>> y, x = np.mgrid[:48, :48]
    >>> disparity = incidence_pair(8)[0, 0] / 1000 * 10
    >>> views = [100 - 30 * np.exp(-0.5 * ((x - 24 + s * disparity) / 2) ** 2) for s in (1, -1)]
    >>> fit = fit_curves(views, incidence_pair(8), [[[24, 6, 6.0], [24, 42, 6.0]]], variance=1.0)
    >>> bool(np.abs(fit.lines[0][:, 2] - 10).max() < 0.3)
    True
    """
    warn_superseded("fit_curves()", "refine_lines() and DislocationNetwork.refine()")
    theta = as_incidence(incidence)
    images = _bright_views(views, len(theta))
    _check_numbers(width, wander, shift_sigma, rotation_sigma, background_sigma)
    warn_of_ignored(
        "fit_curves",
        wander=wander is not None,
        rotation_sigma=rotation_sigma != 0,
        background_sigma=background_sigma != 5.0,
    )
    _as_variance(variance, images)
    x, y = ((images.shape[2] - 1) / 2, (images.shape[1] - 1) / 2) if centre is None else centre
    frame = Projection(geometry, (x, y), (reference[0], reference[1]), float(parallax_azimuth))
    per_depth = with_parallax(theta, frame).per_depth
    lines, sigma = [], []
    for line in _checked_start(start):
        begin = line_start(line, np.ones(len(line)))
        lines.append(in_space(np.column_stack([begin.base, begin.depth]), frame))
        sigma.append(np.full(len(begin.base), width / per_depth))
    fitted = partial(
        refine_lines,
        images,
        theta,
        lines,
        sigma,
        geometry=geometry,
        centre=(x, y),
        parallax_azimuth=parallax_azimuth,
        reference=frame.reference,
    )
    fit, shifts, shifts_sigma = fitted(), np.zeros((len(theta), 2)), np.zeros((len(theta), 2))
    slack = (0.3 if geometry == "tilt" else 0.0) if shift_sigma is None else shift_sigma
    if slack and len(theta) > 2:
        errors = find_view_errors(fit, images, theta)
        shifts, shifts_sigma = errors.values[:, :2], errors.sigma[:, :2]
        if errors.applied:
            fit = fitted(view_errors=errors)
    contrast, asymmetry, widths = [], [], []
    for line, pattern in zip(fit.lines, fit.patterns, strict=True):
        if pattern is None:
            contrast.append(np.full(len(line), np.nan))
            asymmetry.append(np.full(len(line), np.nan))
            widths.append(np.nan)
            continue
        dip = pattern.profile[..., [0, -1]].mean(axis=(0, 2)) - pattern.profile.mean(axis=0).T
        middle = len(dip) // 2
        at = np.linspace(0, dip.shape[1] - 1, len(line))
        contrast.append(np.interp(at, np.arange(dip.shape[1]), dip[middle]))
        sides = 0.5 * (dip[middle + 2] - dip[middle - 2])
        asymmetry.append(np.interp(at, np.arange(dip.shape[1]), sides))
        # Area and height of a Gaussian give its width; the splines have widened it by 0.58 px.
        area, height = dip.sum(axis=0).mean(), dip[middle].mean() or np.nan
        widths.append(np.sqrt(max(area**2 / (2 * np.pi * height**2) - 1 / 3, 0.0)))
    return FittedCurves(
        lines=[in_reference_view(line, frame) for line in fit.lines],
        sigma=fit.sigma,
        # The mean of two places is known twice as well as their difference.
        sigma_lateral=[0.5 * per_depth * error for error in fit.sigma],
        contrast=contrast,
        asymmetry=asymmetry,
        width=np.array(widths),
        kappa=np.full(len(lines), np.nan),
        gains=np.full((len(lines), len(theta)), np.nan),
        chi2=fit.chi2,
        aligned=fit.aligned,
        crossing=fit.crossing,
        shifts=shifts - shifts.mean(axis=0),
        shifts_sigma=shifts_sigma,
        rotation=np.nan,
        rotation_sigma=np.nan,
        wander=(0.3, 0.1) if wander is None else wander,
        converged=None,
        incidence=theta,
        projection=frame,
        scene=fit,
        unknowns=np.zeros(0),
        shared=np.zeros(0),
    )


def predicted_views(fitted: FittedCurves, incidence: ArrayLike | None = None) -> np.ndarray:
    """Views (V, H, W) of the fitted lines as a transmittance: 1 where there is no line.

    Superseded by :func:`residual_maps`, which compares a fit with any views.

    `incidence` is (V, 2) in mrad; by default that of the views that were fitted.

    Raises
    ------
    ValueError
        If incidences are not valid.

    Examples
    --------
    >>> import numpy as np
    >>> y, x = np.mgrid[:32, :32]
    >>> view = 100 - 30 * np.exp(-0.5 * ((x - 16) / 2) ** 2)
    >>> line = [[16, 4, 0.0], [16, 28, 0.0]]
    >>> fit = fit_curves([view, view], [[50, 0], [-50, 0]], [line], variance=1.0)
    >>> bool(abs(predicted_views(fit, [[0, 0]])[0, 16, 16] - 0.7) < 0.06)
    True
    """
    warn_superseded("predicted_views()", "residual_maps()")
    theta = fitted.incidence if incidence is None else as_incidence(incidence)
    fit = fitted.scene
    seen = displaced(reprojection(theta, fit.projection), theta, fit.projection, fit.view_errors)
    shape = tuple(fit.shape or ())
    out = np.ones((len(theta), *shape))
    for pattern in fit.patterns:
        if pattern is not None:
            shown = pattern_in_views(pattern, seen)
            # The rim of a strip shows the background.
            dip = shown - shown[:, [0, -1]].mean(axis=(1, 2), keepdims=True)
            drawn = drawn_strips([pattern], [dip], seen, shape)
            out *= 1.0 + np.where(np.isfinite(drawn), drawn, 0.0)
    return out


def residual_views(
    fitted: FittedCurves,
    views: ArrayLike,
    incidence: ArrayLike | None = None,
    *,
    variance: ArrayLike | None = None,
    background_sigma: float = 5.0,
) -> np.ndarray:
    """Residuals in sigma, also of views that were not used: noise where the lines are right.

    Superseded by :func:`residual_maps`.

    Parameters
    ----------
    fitted, incidence
        As in ``predicted_views``.
    views : array-like of shape (V, H, W)
        Images of the size that was fitted, any scale.
    variance : float or array-like, optional
        As in ``fit_curves``.
    background_sigma : float
        Over which the background is smooth, px.

    Returns
    -------
    (V, H, W) float64 ndarray
        (view / background - prediction) / sigma; NaN where there is no datum.

    Raises
    ------
    ValueError
        If the views have another size, or shapes do not fit.

    Examples
    --------
    >>> import numpy as np
    >>> y, x = np.mgrid[:32, :32]
    >>> view = 100 - 30 * np.exp(-0.5 * ((x - 16) / 2) ** 2)
    >>> line = [[16, 4, 0.0], [16, 28, 0.0]]
    >>> fit = fit_curves([view, view], [[50, 0], [-50, 0]], [line], variance=1.0)
    >>> bool(np.abs(residual_views(fit, [view], [[0, 0]], variance=1.0)[0, 10:22]).max() < 3)
    True
    """
    warn_superseded("residual_views()", "residual_maps()")
    theta = fitted.incidence if incidence is None else as_incidence(incidence)
    images = _bright_views(views, len(theta))
    if images.shape[1:] != fitted.scene.shape:
        raise ValueError(
            f"The lines were fitted to views of {fitted.scene.shape}; views of {images.shape[1:]} "
            "were given. Resample them to the same grid first."
        )
    noise = _as_variance(variance, images)
    rest = np.empty(images.shape)
    for v, (image, model) in enumerate(zip(images, predicted_views(fitted, theta), strict=True)):
        there = np.isfinite(image)
        weight, filled = np.where(there, model, 0.0), np.where(there, image, 0.0)
        share = np.maximum(gaussian(weight**2, background_sigma), 1e-3)
        level = gaussian(filled * weight, background_sigma) / share
        # What is left over, smoothed again, follows shorter waves ("twicing", J. W. Tukey).
        for _ in range(2):
            level = level + gaussian((filled - level * weight) * weight, background_sigma) / share
        rest[v] = np.where(there, (filled - level * model) / np.sqrt(noise[v]), np.nan)
    return rest


def _bright_views(views: ArrayLike, number: int) -> np.ndarray:
    """Views (V, H, W) with a positive background."""
    images = real_views(views, number)
    for v, image in enumerate(images):
        if not np.nanmedian(np.where(np.isfinite(image), image, np.nan)) > 0:
            raise ValueError(
                f"View {v} has no positive background (median not above 0). Dark-field images or "
                "images with an offset taken off need a positive mean; add the offset back."
            )
    return images


def _checked_start(start: Sequence[ArrayLike]) -> list[np.ndarray]:
    """Start lines (n, 3), long enough to be fitted."""
    if isinstance(start, np.ndarray) and start.ndim == 2:
        raise TypeError("`start` is a list of (n, 3) lines; for a single line give [line].")
    lines = [np.asarray(line, dtype=np.float64) for line in start]
    if not lines:
        raise ValueError("There are no lines to fit: `start` is empty. Match the views first.")
    for index, points in enumerate(lines):
        if points.ndim != 2 or points.shape[1] != 3 or len(points) < 2:
            raise ValueError(
                f"Start line {index} has shape {points.shape}; a line is an (n, 3) array of x, y, "
                "z in px with at least two points."
            )
        if not np.isfinite(points).all():
            raise ValueError(
                f"Start line {index} holds NaN or infinite coordinates: leave out points without a "
                "match; the gap is bridged."
            )
        if (length := arc_length(points[:, :2])[-1]) < 6.0:
            raise ValueError(
                f"Start line {index} is {length:.1f} px long in the image; the fit "
                "needs 6 px. Leave it out, or join it to its neighbour."
            )
    return lines


def _check_numbers(width, wander, shift_sigma, rotation_sigma, background_sigma) -> None:
    if not width > 0:
        raise ValueError(f"`width` is the standard deviation of a line in px, above 0; {width!r}.")
    if wander is not None and (np.shape(wander) != (2,) or not np.all(np.asarray(wander) > 0)):
        raise ValueError(
            f"`wander` is two positive numbers in px, of depth and of offset; {wander!r} was "
            "given. None estimates them."
        )
    if (shift_sigma is not None and shift_sigma < 0) or rotation_sigma < 0:
        raise ValueError("`shift_sigma` (px) and `rotation_sigma` (rad) are 0 or positive.")
    if not background_sigma >= 2 * width:
        raise ValueError(
            f"background_sigma={background_sigma!r} px is less than two widths of a line "
            f"({width!r} px): the background would follow the lines. Take 2.5 widths or more."
        )


def _as_variance(variance: ArrayLike | None, images: np.ndarray) -> np.ndarray:
    """Variance of every pixel of every view."""
    if variance is None:
        return np.stack([counting_variance(image) for image in images])
    given = np.asarray(variance, dtype=np.float64)
    if given.ndim == 1:
        given = given[:, None, None]
    if given.ndim not in (0, 3) or (given.ndim == 3 and len(given) not in (1, len(images))):
        raise ValueError(
            f"`variance` is a number, one per view, or one per pixel of {images.shape}; shape "
            f"{np.shape(variance)} was given. None estimates it from the views."
        )
    if not (given > 0).all():
        raise ValueError(
            "`variance` must be positive everywhere; None estimates it from the views."
        )
    return np.broadcast_to(given, images.shape)
