"""What depth error to expect before anything is recorded: the Cramér–Rao bound of given lines."""

from __future__ import annotations

from collections.abc import Sequence
from numbers import Integral, Real

import numpy as np
from numpy.typing import ArrayLike
from scipy.linalg import solveh_banded

from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.geometry.views import as_incidence, disparity_per_depth, incidence_pair
from hyperspy_stereo.lines.fit.depth import SETTINGS, bend_per_point, line_start, stiffness
from hyperspy_stereo.lines.fit.refine import ALIGNED, with_parallax
from hyperspy_stereo.lines.fit.reprojection import Projection


def expected_depth_sigma(
    dose: float,
    stereo_angle: float,
    *,
    contrast: float = 0.3,
    width: float = 2.0,
    n_views: int = 2,
    azimuth: float = 90.0,
    pixel_size: float = 1.0,
    geometry: str = "tiltless",
) -> float:
    """Depth error that counting noise leaves along an isolated line, before anything is recorded.

    With it an exposure, a stereo angle or a number of views can be chosen. Errors that no dose
    removes come on top: contrast that differs between the views, neighbours, wrong matches.

    Parameters
    ----------
    dose : float
        Counts per pixel of each view, in the background.
    stereo_angle : float
        Between the outermost views, degrees.
    contrast : float
        Share of the background that is missing in the middle of the line. Default 0.3.
    width : float
        Standard deviation of the line's profile, px; 0.42 of its full width at half maximum.
        Default 2.
    n_views : int
        Evenly spaced, 2 or more. Default 2.
    azimuth : float
        Angle between the line and the parallax, degrees. Default 90, where depth is seen best.
    pixel_size : float
        Unit of length per px. Default 1: the error comes in px.
    geometry : {"tiltless", "tilt"}
        See :func:`hyperspy_stereo.geometry.views.projection_matrices`.

    Returns
    -------
    float
        1-sigma of the depth of a point of the line, unit of `pixel_size`.

    Raises
    ------
    ValueError
        If the dose, the angle, the contrast, the width or the pixel size is not positive, there is
        one view, or the line runs along the parallax.

    Examples
    --------
    >>> 1.6 < expected_depth_sigma(250, 6) / expected_depth_sigma(1000, 6) < 2.1
    True
    """
    for name, value in (("dose", dose), ("contrast", contrast), ("width", width)):
        if not isinstance(value, Real) or not value > 0:
            raise ValueError(f"`{name}` must be a positive number; {value!r} was given.")
    if contrast >= 1:
        raise ValueError(
            "`contrast` is the fraction of the background that a line takes away, below 1; "
            f"{contrast:g} was given."
        )
    if not pixel_size > 0 or not isinstance(n_views, Integral) or n_views < 2:
        raise ValueError(
            f"Depth needs two views or more and a positive pixel size; n_views={n_views!r} and "
            f"pixel_size={pixel_size!r} were given."
        )
    along = np.array([np.cos(np.deg2rad(azimuth)), np.sin(np.deg2rad(azimuth))])
    if abs(along[1]) < ALIGNED:
        raise ValueError(
            f"azimuth={azimuth:g} degrees: the line runs along the parallax, and its depth is seen "
            "by the dots of its image only. Rotate the pair, or take a line across it."
        )
    # The ends of a line of 60 px matter little for its middle half.
    side = int(80 + 12 * width)
    points = side / 2 + np.linspace(-30, 30, 61)[:, None] * along
    outer = incidence_pair(stereo_angle)
    theta = outer[1] + np.linspace(1.0, 0.0, n_views)[:, None] * (outer[0] - outer[1])
    sigma = expected_sigma(
        [np.column_stack([points, np.zeros(61)])],
        theta,
        dose**-0.5,
        (side, side),
        contrast=contrast,
        width=width,
        geometry=geometry,
        wander=(SETTINGS.bend / disparity_per_depth(stereo_angle, geometry), 0.1),
    )[0]
    return float(np.sqrt(np.mean(sigma[15:46] ** 2))) * pixel_size


def expected_sigma(
    curves: Sequence[ArrayLike],
    incidence: ArrayLike,
    noise: float | ArrayLike,
    shape: tuple[int, int],
    *,
    contrast: float = 0.3,
    width: float = 2.0,
    geometry: str = "tiltless",
    centre: tuple[float, float] | None = None,
    reference: tuple[float, float] = (0.0, 0.0),
    parallax_azimuth: float = 0.0,
    wander: tuple[float, float] = (0.3, 0.1),
) -> list[np.ndarray]:
    """Depth error of lines that a fit reaches at best, without data.

    The Cramér–Rao bound for given lines of Gaussian profile.

    Parameters
    ----------
    curves : sequence of (n, 3) array-like
        x, y (px of the reference view) and z (px).
    incidence : array-like of shape (V, 2)
        mrad.
    noise : float, (V,) or (V, H, W) array-like
        Standard deviation of a pixel of the background, relative to it: 1 / sqrt(counts). In the
        dark of a line counting noise is taken smaller by the root of the transmittance.
    shape : (int, int)
        Height and width of the views.
    contrast, width
        As in :func:`expected_depth_sigma`.
    wander : (float, float)
        Standard deviation of the second difference (points 4 px apart) of depth, px; the second
        number has no effect.
    geometry, centre, reference, parallax_azimuth
        As in :class:`~hyperspy_stereo.lines.fit.Projection`.

    Returns
    -------
    list of (n,) ndarray
        1-sigma of the depth at the given points, px.

    Raises
    ------
    ValueError
        If shapes do not fit, a noise is not positive, or there is no parallax.

    References
    ----------
    S. M. Kay, Fundamentals of Statistical Signal Processing: Estimation Theory (1993), ch. 3.

    Examples
    --------
    >>> from hyperspy_stereo.geometry import incidence_pair
    >>> line = [[24, 4, 0.0], [24, 44, 0.0]]
    >>> low, high = (expected_sigma([line], incidence_pair(6), n, (48, 48)) for n in (0.1, 0.05))
    >>> bool(low[0][0] > high[0][0])
    True
    """
    theta = as_incidence(incidence)
    spread = np.asarray(noise, dtype=np.float64)
    if not np.all(spread > 0):
        raise ValueError(
            "`noise` is the standard deviation of a pixel over its mean, above 0: 1 / sqrt(counts)."
        )
    x, y = ((shape[1] - 1) / 2, (shape[0] - 1) / 2) if centre is None else centre
    frame = Projection(geometry, (x, y), (reference[0], reference[1]), float(parallax_azimuth))
    seen = with_parallax(theta, frame)
    spread = np.broadcast_to(
        spread[:, None, None] if spread.ndim == 1 else spread, (len(theta), *shape)
    )
    # Information on a shift across the line, per px along it, for noise of 1.
    across = np.linspace(-5 * width, 5 * width, 201)
    dip = contrast * np.exp(-0.5 * (across / width) ** 2)
    sharpness = np.trapezoid((across / width**2 * dip) ** 2 / (1 - dip), across)
    out = []
    for curve in curves:
        points = np.asarray(curve, dtype=np.float64)
        line = line_start(points, np.ones(len(points)))
        xy = np.einsum("vij,nj->vni", seen.plane, line.base) + seen.offset[:, None]
        xy += seen.parallax[:, None] * line.depth[:, None]
        column, row = np.clip(np.rint(xy), 0, np.array(shape[::-1]) - 1).astype(int).T
        known = sharpness / spread[np.arange(len(theta)), row, column] ** 2
        # The position of the line itself is free: only differences between views count.
        moved = line.normal @ seen.parallax.T
        moved -= (known * moved).sum(axis=1, keepdims=True) / known.sum(axis=1, keepdims=True)
        bend = bend_per_point(wander[0], line.spacing)
        bands, _ = stiffness(np.full(len(line.base) - 2, bend**-2), line.depth)
        bands[2] += line.spacing * (known * moved**2).sum(axis=1) + 1e-9
        sigma = np.sqrt(solveh_banded(bands, np.eye(len(line.base))).diagonal())
        arc = arc_length(points[:, :2])
        out.append(np.interp(arc / arc[-1], np.linspace(0.0, 1.0, len(sigma)), sigma))
    return out
