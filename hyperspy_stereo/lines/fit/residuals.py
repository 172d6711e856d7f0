"""What views show beyond the lines of a joint fit, also views that the fit never saw."""

from __future__ import annotations

import numpy as np
from numpy.typing import ArrayLike
from scipy.ndimage import gaussian_filter1d, zoom

from hyperspy_stereo.geometry.views import as_incidence
from hyperspy_stereo.lines.binning import spread_out
from hyperspy_stereo.lines.fit.pattern import LENGTH
from hyperspy_stereo.lines.fit.refine import Pattern, RefinedLines
from hyperspy_stereo.lines.fit.reprojection import Reprojection, reprojection
from hyperspy_stereo.lines.fit.strips import flat_views, strip_places, strips_along
from hyperspy_stereo.lines.fit.view_errors import displaced


def residual_maps(refined: RefinedLines, views: ArrayLike, incidence: ArrayLike) -> np.ndarray:
    """Difference of views from the fitted lines, in sigma of the counting noise.

    Along each line the pattern that the fitted views share is moved to where the view must show it,
    brought to the view's level and contrast, and taken off. At the right depth noise is left;
    a wrong depth leaves the pattern and its shifted copy.

    Parameters
    ----------
    refined : RefinedLines
        The fit, such as ``lines.fit``.
    views : array-like of shape (V, H, W)
        Images on the grid of those that were fitted; NaN where there is no datum.
    incidence : array-like of shape (V, 2)
        Of these views, mrad.

    Returns
    -------
    (V, H, W) float64 ndarray
        NaN farther than 4 px from the fitted lines; binned px where lines are wide.

    Raises
    ------
    TypeError
        If views are complex, or `refined` is no fit.
    ValueError
        If views and incidences do not pair up, or views have another size than the fitted ones.

    Examples
    --------
    >>> import numpy as np
    >>> from hyperspy_stereo.lines.fit import refine_lines
    >>> y, x = np.mgrid[:48, :48]
    >>> theta = [[70.0, 0.0], [0.0, 0.0], [-70.0, 0.0]]
    >>> views = [100 - 30 * np.exp(-0.5 * ((x - 24 + s) / 2) ** 2) for s in (0.7, 0, -0.7)]
    >>> views = views + np.random.default_rng(0).normal(size=(3, 48, 48))
    >>> line = [[24, y, 10.0] for y in range(6, 43)]
    >>> fit = refine_lines(views[::2], theta[::2], [line], [np.full(37, 3.0)])
    >>> rest = residual_maps(fit, views[1:2], theta[1:2])
    >>> bool(np.nanstd(rest) < 2)
    True
    """
    if not hasattr(refined, "patterns"):
        raise TypeError(
            f"residual maps need the fit of lines, not {type(refined).__name__}: give "
            'lines.fit of lines = maps.reconstruct(refine="joint"); networks that were not refined '
            "have none."
        )
    theta = as_incidence(incidence)
    shape = np.shape(views)[1:]
    if len(shape) == 2 and refined.shape not in (None, shape):
        raise ValueError(
            f"views of {shape[0]} x {shape[1]} px, but the lines were fitted to views of "
            f"{refined.shape[0]} x {refined.shape[1]} px: cut or resample them to the same grid."
        )
    flat = flat_views(views, len(theta), refined.binning)
    seen, errors = reprojection(theta, refined.projection), refined.view_errors
    if errors is not None:
        seen = displaced(seen, theta, refined.projection, errors.enlarged(1 / errors.binning))
    rest: list[np.ndarray | None] = []
    for pattern in refined.patterns:
        if pattern is None:
            rest.append(None)
            continue
        line = (pattern.base, pattern.normal, pattern.depth)
        strips = strips_along(flat.fine, flat.there, line, seen)
        shown = pattern_in_views(pattern, seen)
        left = _left_over(strips.values, strips.seen, shown, LENGTH / pattern.spacing)
        rest.append(np.where(strips.seen > 0, left, np.nan))
    drawn = drawn_strips(refined.patterns, rest, seen, flat.there.shape[1:])
    return spread_out(np.where(flat.there, drawn, np.nan) / flat.noise, refined.binning, shape)


def pattern_in_views(pattern: Pattern, seen: Reprojection) -> np.ndarray:
    """(V, D, n) pattern of the row of views that is nearest to each view."""
    nearest = np.abs(pattern.across - seen.across[:, None]).argmin(axis=1)
    return pattern.profile[nearest].swapaxes(1, 2)


def drawn_strips(
    patterns: list[Pattern | None],
    strips: list[np.ndarray | None],
    seen: Reprojection,
    shape: tuple[int, ...],
) -> np.ndarray:
    """Draw strips (V, D, n) of lines into views (V, H, W), NaN where none is.

    Where strips overlap the mean of both is shown.
    """
    total, count = np.zeros((2, len(seen.across), *shape))
    for pattern, values in zip(patterns, strips, strict=True):
        if pattern is None or values is None:
            continue
        places = strip_places(pattern.base, pattern.normal, pattern.depth, seen)
        for v, parts in enumerate(zip(values, places[..., 0], places[..., 1], strict=True)):
            value, x, y = (zoom(part, 4, order=1, mode="nearest") for part in parts)
            column, row = np.rint(x).astype(int), np.rint(y).astype(int)
            use = np.isfinite(value) & (column >= 0) & (column < shape[1])
            use &= (row >= 0) & (row < shape[0])
            np.add.at(total[v], (row[use], column[use]), value[use])
            np.add.at(count[v], (row[use], column[use]), 1.0)
    return np.where(count > 0, total / np.maximum(count, 1), np.nan)


def _left_over(values, there, pattern, length: float) -> np.ndarray:
    """Strips (V, D, n) without the pattern at the level and the contrast of each view."""

    def nearby(strips: np.ndarray) -> np.ndarray:
        return gaussian_filter1d(strips.sum(axis=1), length, mode="nearest")[:, None]

    mass = np.maximum(nearby(there), 1e-9)
    shape = (pattern - nearby(there * pattern) / mass) * there
    gain = nearby(shape * values) / np.maximum(nearby(shape**2), 1e-12)
    return values - nearby(there * values) / mass - gain * shape
