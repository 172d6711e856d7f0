"""A network whose depths were refined after matching."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import ArrayLike
from scipy.ndimage import binary_dilation

from hyperspy_stereo.geometry.points import as_number
from hyperspy_stereo.geometry.views import as_incidence, project
from hyperspy_stereo.lines.binning import binned_positions, full_positions
from hyperspy_stereo.lines.detection.scale import binning_factor
from hyperspy_stereo.lines.fit.azimuth import find_azimuth
from hyperspy_stereo.lines.fit.refine import refine_lines
from hyperspy_stereo.lines.fit.strips import flat_views
from hyperspy_stereo.lines.fit.view_errors import find_view_errors
from hyperspy_stereo.runtime.doubt_records import add_doubts
from hyperspy_stereo.runtime.doubts import watch_doubts
from hyperspy_stereo.runtime.solvers import skip_if_solver_fails
from hyperspy_stereo.scan.rectified import inside_scan

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import AnyLines


# Times the sigma of a match: from there on a fit gives way to it. From view to view the excitation
# error changes, and with it the pattern that the fit takes for unchanged; most of all by a tilt.
LESS_SURE = {"tilt": 1.0, "tiltless": 2.0}
WIDTH_WINDOW_PX = 512


def refine_network(
    network: AnyLines,
    views: ArrayLike,
    incidence: ArrayLike,
    parallax_azimuth: float = 0.0,
    show_progressbar: bool = False,
    only: ArrayLike | None = None,
) -> AnyLines:
    """Fit the depths of a network to views, all at once; also to others than were matched.

    Lines are found best in two views far apart, each seen by a large detector; more views may hold
    more about their depth. So match the first, and refine by the second.

    Views that lie a little off where their incidence says are found by all lines together, and
    where that is beyond chance, depths are fitted again with it taken out.

    Parameters
    ----------
    network : DislocationNetwork
        As matched.
    views : array-like of shape (V, H, W)
        Images on the grid of those that were matched; NaN where there is no datum. For example
        ``band.data`` of ``virtual_stereo(layout="band")``.
    incidence : array-like of shape (V, 2)
        Of the views, mrad, such as ``band.incidence``.
    parallax_azimuth : float
        Direction of the Kikuchi line in the views, degrees. Default 0, along their rows.
    show_progressbar : bool, default False
        Show how many lines are done, where it takes longer than 2 s.
    only : array-like of int, optional
        Numbers of the lines to fit; the others stay, and show where the faces of the foil lie.

    Returns
    -------
    DislocationNetwork
        With ``fit``, a :class:`~hyperspy_stereo.lines.fit.refine.RefinedLines`, whose
        ``view_errors`` give shift, rotation and scale of each view.

    Raises
    ------
    ValueError
        If the views have another size than those that were matched, or show no parallax.
    """
    azimuth = as_number(parallax_azimuth, "The azimuth of the Kikuchi line", "degrees")
    shape = np.shape(views)[-2:]
    if network.image_shape is not None and shape != network.image_shape:
        raise ValueError(
            f"The lines were matched in images of {network.image_shape}, the views have {shape}: "
            "make both with the same rotation and direction, so that they share one grid."
        )
    theta, views = as_incidence(incidence), np.asarray(views)
    if network.scan_shape is not None and network.image_shape is not None:
        # What lies beyond the scan was extrapolated when the views were rotated.
        inside = inside_scan(network.to_scan, network.image_shape, network.scan_shape)
        views = views if inside.all() else np.where(inside, views, np.nan)
    traced = network.incidence[0] if len(network.incidence) else theta[0]
    centre = (np.array(shape[::-1]) - 1) / 2
    xyz, size = network.points / network.pixel_size, 1
    if views.ndim == 3 and len(views) == len(theta) and network.n_lines:  # else refused below
        nearest = views[np.hypot(*(theta - traced).T).argmin()]
        xy = project(xyz, traced, network.geometry, centre)
        if only is not None:  # an editor waits for this, and the middle of a large view is enough
            corner = np.maximum(np.array(shape) - WIDTH_WINDOW_PX, 0) // 2
            nearest = nearest[corner[0] :, corner[1] :][:WIDTH_WINDOW_PX, :WIDTH_WINDOW_PX]
            xy = xy - corner[::-1]
        size = _binning(nearest, xy)
    flat = flat_views(views, len(theta), size)
    fit = partial(
        refine_lines,
        flat,
        theta,
        network.split_by_line(
            np.column_stack([binned_positions(xyz[:, :2], size), xyz[:, 2] / size])
        ),
        network.split_by_line(network.sigma / network.pixel_size / size),
        geometry=network.geometry,
        centre=tuple(binned_positions(centre, size)),
        parallax_azimuth=azimuth,
        reference=tuple(traced),
        show_progressbar=show_progressbar,
        only=only,
    )
    refined = None
    with watch_doubts() as doubts, skip_if_solver_fails("fit the depths to the views"):
        refined = fit()
        if len(theta) > 2 and only is None:  # two views cannot separate their errors from depth
            errors = find_azimuth(refined, flat, theta, find_view_errors(refined, flat, theta))
            clear = errors.applied or errors.azimuth_applied
            refined = fit(view_errors=errors) if clear else replace(refined, view_errors=errors)
    if refined is None:
        return add_doubts(network.replaced(), "refine", doubts)
    found = np.concatenate([*refined.lines, np.zeros((0, 3))])
    found = np.column_stack([full_positions(found[:, :2], size), found[:, 2] * size])
    sigma = np.concatenate([*refined.sigma, np.zeros(0)]) * size
    if network.geometry == "tilt" or len(theta) > 2:
        limit = LESS_SURE[network.geometry] * network.sigma / network.pixel_size
        found = steadied(xyz, found, sigma / np.maximum(limit, 1e-9))
    fitted = network.replaced(points=found * network.pixel_size, sigma=sigma * network.pixel_size)
    fitted.fit = replace(
        refined,
        lines=network.split_by_line(found),
        sigma=network.split_by_line(sigma),
        binning=size,
        shape=shape,
        view_errors=None if refined.view_errors is None else refined.view_errors.enlarged(size),
    )
    return add_doubts(fitted, "refine", doubts)


def _binning(view: np.ndarray, xy: np.ndarray) -> int:
    """Binning factor for a view that shows lines at points (N, 2), px."""
    column, row = np.rint(xy).astype(int).T
    inside = (column >= 0) & (row >= 0) & (column < view.shape[1]) & (row < view.shape[0])
    mask, there = np.zeros(view.shape, bool), np.isfinite(view)
    mask[row[inside], column[inside]] = True
    filled = np.where(there, view, np.median(view[there]) if there.any() else 0.0)
    return binning_factor(filled, binary_dilation(mask, np.ones((3, 3))))


def steadied(matched: np.ndarray, fitted: np.ndarray, doubt: np.ndarray) -> np.ndarray:
    """Fitted points (N, 3), drawn back to their match where the `doubt` (N,) passes 1."""
    return matched + (fitted - matched) / (1 + doubt[:, None] ** 4)
