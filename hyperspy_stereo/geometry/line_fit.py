"""Straight lines and planes through points whose depth is less certain than their position."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from numpy.typing import ArrayLike

ROUNDS = 30  # of either fit; both settle within some ten
SETTLED_RAD = 1e-7  # change of a direction in one round, at which a fit ends
LEAST_SPREAD = 1e-3  # squared errors; less than noise is no spread at all


@dataclass(frozen=True, eq=False)
class LineFit:
    """A straight line through points.

    Attributes
    ----------
    direction : (3,) ndarray
        Unit vector; its sign is that of the order of the points.
    covariance : (3, 3) ndarray
        Of the direction, rad^2; singular along it.
    centre : (3,) ndarray
        A point of the line.
    chi2 : float
        Mean square of the deviations over their errors, for one degree of freedom: 1 for a straight
        line with right errors, more for a bent one. Where it is above 1 it widens `covariance`.
    """

    direction: np.ndarray
    covariance: np.ndarray
    centre: np.ndarray
    chi2: float


@dataclass(frozen=True, eq=False)
class PlaneFit:
    """A plane through points.

    Attributes
    ----------
    normal : (3,) ndarray
        Unit vector with z not above 0, towards the source of the electrons.
    covariance : (3, 3) ndarray
        Of the normal, rad^2; singular along it. Nearly straight points leave the normal free to
        turn about them: its largest eigenvalue then is large.
    centre : (3,) ndarray
        A point of the plane.
    chi2 : float
        As that of a `LineFit`.
    """

    normal: np.ndarray
    covariance: np.ndarray
    centre: np.ndarray
    chi2: float


def fit_line(
    points: ArrayLike, sigma: ArrayLike, lateral: float, independent: float | None = None
) -> LineFit:
    """Fit a straight line by maximum likelihood.

    Parameters
    ----------
    points : (n, 3) array_like
        x, y, z, in the order of the line; 3 or more.
    sigma : (n,) array_like
        1-sigma of z, in the unit of the points, above 0.
    lateral : float
        1-sigma of x and of y, above 0.
    independent : float, optional
        Number of points with errors of their own; neighbours share theirs where a line was
        smoothed. Default: all.

    Raises
    ------
    ValueError
        If there are too few points, they lie in one place, or an error is not above 0.

    Notes
    -----
    Weighted orthogonal regression (P. T. Boggs, J. E. Rogers, Contemporary Mathematics 112 (1990)
    183): the points' positions along the line and the line itself are improved in turn.

    Examples
    --------
    >>> t = np.linspace(0, 90, 31)
    >>> fit = fit_line(np.outer(t, [0.6, 0.0, 0.8]), np.full(31, 2.0), lateral=0.5)
    >>> fit.direction.round(6).tolist(), round(float(np.degrees(np.sqrt(fit.covariance[0, 0]))), 1)
    ([0.6, 0.0, 0.8], 0.4)
    """
    xyz, weights = _checked(points, sigma, lateral, 3)
    share = _share(independent, len(xyz))
    if not np.ptp(xyz, axis=0).any():
        raise ValueError("the points lie in one place: a direction needs points that differ.")
    along = xyz[-1] - xyz[0]
    if not np.any(along):
        along = np.linalg.svd(xyz - xyz.mean(axis=0))[2][0]
    direction = along / np.linalg.norm(along)
    centre = mean = np.average(xyz, axis=0, weights=weights)
    for _ in range(ROUNDS):
        pull = weights * direction
        t = ((xyz - centre) * pull).sum(axis=1) / (pull * direction).sum(axis=1)
        middle = (weights * t[:, None]).sum(axis=0) / weights.sum(axis=0)
        off = t[:, None] - middle
        slope = (weights * off * xyz).sum(axis=0) / (weights * off**2).sum(axis=0)
        centre = mean - slope * middle
        previous = direction
        direction = slope / np.linalg.norm(slope)
        if _is_settled(direction, previous):
            break
    pull = weights * direction
    t = ((xyz - centre) * pull).sum(axis=1) / (pull * direction).sum(axis=1)
    rest = xyz - centre - t[:, None] * direction
    chi2 = float((weights * rest**2).sum()) / max(2 * len(xyz) - 4, 1)
    middle = (weights * t[:, None]).sum(axis=0) / weights.sum(axis=0)
    variance = 1 / (weights * (t[:, None] - middle) ** 2).sum(axis=0)
    across = np.eye(3) - np.outer(direction, direction)  # only this part rotates a unit vector
    covariance = across @ np.diag(variance) @ across
    return LineFit(direction, covariance * max(chi2, 1.0) / share, centre, chi2)


def fit_plane(
    points: ArrayLike, sigma: ArrayLike, lateral: float, independent: float | None = None
) -> PlaneFit:
    """Fit a plane by maximum likelihood.

    Parameters
    ----------
    points : (n, 3) array_like
        x, y, z; 4 or more.
    sigma, lateral, independent
        As in `fit_line`.

    Raises
    ------
    ValueError
        As `fit_line`.

    Notes
    -----
    The deviation of a point along the normal n has the variance n.C.n of its own errors C, which
    depends on n: the weights follow n until both settle. n is the least generalised eigenvector of
    the scatter against the noise (K. Kanatani, IEEE PAMI 16 (1994) 320); that of the scatter alone
    is biased where the noise is mostly in z.

    Examples
    --------
    >>> x, y = np.meshgrid(np.arange(9.0), np.arange(9.0))
    >>> points = np.column_stack([x.ravel(), y.ravel(), x.ravel()])
    >>> ((fit_plane(points, np.ones(81), 0.1).normal * 2**0.5).round(6) + 0.0).tolist()
    [1.0, 0.0, -1.0]
    """
    xyz, weights = _checked(points, sigma, lateral, 4)
    share = _share(independent, len(xyz))
    normal = np.array([0.0, 0.0, -1.0])
    for _ in range(ROUNDS):
        each = 1 / ((normal**2) / weights).sum(axis=1)
        centre = (each[:, None] * xyz).sum(axis=0) / each.sum()
        off = xyz - centre
        scatter = (each[:, None] * off).T @ off
        noise = np.diag((each[:, None] / weights).sum(axis=0))
        previous = normal
        whitening = noise.diagonal() ** -0.5
        normal = whitening * np.linalg.eigh(whitening[:, None] * scatter * whitening)[1][:, 0]
        normal /= np.linalg.norm(normal)
        if _is_settled(normal, previous):
            break
    normal = normal if normal[2] <= 0 else -normal
    chi2 = float((each * (off @ normal) ** 2).sum()) / max(len(xyz) - 3, 1)
    # An error d of the normal along an axis e of the plane shifts each point by d (e . r). Only the
    # spread beyond what noise may have, by three of its standard errors, counts: a straight line
    # with noise has no plane.
    axes = np.linalg.svd(normal[None])[2][1:]
    most = max(chi2, 1.0) + 3 * np.sqrt(2 / (share * len(xyz)))
    spread, turn = np.linalg.eigh(axes @ (scatter - most * noise) @ axes.T)
    axes = turn.T @ axes
    covariance = axes.T @ np.diag(1 / np.maximum(spread, LEAST_SPREAD)) @ axes
    return PlaneFit(normal, covariance * max(chi2, 1.0) / share, centre, chi2)


def _is_settled(direction: np.ndarray, previous: np.ndarray) -> bool:
    across = direction - (direction @ previous) * previous
    return bool(across @ across < SETTLED_RAD**2)


def _checked(
    points: ArrayLike, sigma: ArrayLike, lateral: float, least: int
) -> tuple[np.ndarray, np.ndarray]:
    """Points and the weights (n, 3) of their coordinates."""
    xyz, error = np.asarray(points, float), np.asarray(sigma, float)
    if xyz.ndim != 2 or xyz.shape[1] != 3 or len(xyz) < least:
        raise ValueError(f"at least {least} points (n, 3) are needed; got the shape {xyz.shape}.")
    if error.shape != (len(xyz),):
        raise ValueError(f"sigma has the shape {error.shape}, but there are {len(xyz)} points.")
    if not (np.isfinite(xyz).all() and np.isfinite(error).all()):
        raise ValueError("points and sigma must be finite: leave out what is NaN.")
    if error.min() <= 0 or not lateral > 0:
        raise ValueError(
            f"errors must be above 0; sigma begins at {error.min():g} and lateral is {lateral!r}."
        )
    return xyz, np.column_stack([np.full((len(xyz), 2), lateral), error]) ** -2.0


def _share(independent: float | None, count: int) -> float:
    """Share of the points that have errors of their own."""
    if independent is None:
        return 1.0
    if not independent > 0:
        raise ValueError(f"independent must be above 0 points; got {independent!r}.")
    return min(float(independent) / count, 1.0)
