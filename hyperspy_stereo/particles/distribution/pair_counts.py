"""Counts of pair distances, and the counts to expect in a box."""

from __future__ import annotations

import numpy as np
from numpy.typing import ArrayLike, NDArray

from hyperspy_stereo.runtime.compiled import compiled

FINE = 4  # subdivisions of a bin along the beam, for expected pairs


@compiled(nogil=True, fastmath=True)
def _neighbour_counts(points, begin, end, width, bins):
    """Count neighbours of points (N, 3) sorted by x; those of i lie from begin[i] to end[i]."""
    once, squares, by_depth = np.zeros(bins), np.zeros(bins), np.zeros((bins, bins))
    own, limit, inverse = np.zeros(bins), (width * bins) ** 2, 1 / width
    for i in range(len(points)):
        own[:] = 0
        for j in range(begin[i], end[i]):
            dx, dy = points[j, 0] - points[i, 0], points[j, 1] - points[i, 1]
            dz = abs(points[j, 2] - points[i, 2])
            across, along = dx * dx + dy * dy, int(dz * inverse)
            if i == j or across >= limit or along >= bins:
                continue
            by_depth[min(int(np.sqrt(across) * inverse), bins - 1), along] += 1
            square = across + dz * dz
            if square < limit:
                own[min(int(np.sqrt(square) * inverse), bins - 1)] += 1
        for k in range(bins):
            once[k] += own[k]
            squares[k] += own[k] * own[k]
    return once, squares, by_depth


def pair_counts(points: ArrayLike, bin_width: float, bins: int) -> tuple[NDArray, NDArray, NDArray]:
    """Pairs by distance, (bins,), the variance of these counts, and :func:`pairs_by_depth`."""
    xyz = np.asarray(points, dtype=np.float64).reshape(-1, 3)
    xyz = xyz[np.argsort(xyz[:, 0], kind="stable")]
    reach, x = float(bin_width) * bins, xyz[:, 0].copy()
    ends = np.searchsorted(x, x - reach), np.searchsorted(x, x + reach, side="right")
    once, squares, by_depth = _neighbour_counts(xyz, *ends, float(bin_width), bins)
    # Every pair was counted twice. In clusters each particle has many neighbours, so pairs are not
    # independent events.
    uneven = np.maximum(squares - once - once**2 / max(len(xyz), 1), 0.0)
    return once / 2, once / 2 + uneven, by_depth / 2


def pairs_by_depth(points: ArrayLike, bin_width: float, bins: int) -> NDArray:
    """Count pairs, each once, by their distance across and along the beam: (bins, bins).

    Parameters
    ----------
    points : array-like of shape (N, 3)
        x, y, z.
    bin_width : float
        In the same unit.
    bins : int
        Starting at distance 0, in both directions.

    Examples
    --------
    >>> pairs_by_depth([[0, 0, 0], [1.5, 0, 0.2]], 1.0, 2).tolist()
    [[0.0, 0.0], [1.0, 0.0]]
    """
    return pair_counts(points, bin_width, bins)[2]


def expected_by_depth(
    count: int, bin_width: float, bins: int, box: ArrayLike, slab: bool = True
) -> NDArray:
    """:func:`pairs_by_depth` expected of random points in a box, (bins, 4 bins).

    Bins along the beam are four times finer. `count`, `box` and `slab` as in
    :func:`expected_pairs`.

    Examples
    --------
    >>> bool(expected_by_depth(10, 1.0, 4, [4.0, 4.0, 4.0]).sum() < 45)
    True
    """
    a, b, c = np.asarray(box, dtype=np.float64).tolist()
    across = bin_width * np.arange(bins + 1)
    along = np.minimum(bin_width / FINE * np.arange(FINE * bins + 1), c if slab else np.inf)
    if slab:
        # Integrals of 2 pi r times the mean over azimuths of (a - |x|)(b - |y|), and of c - |z|.
        flat = np.pi * a * b * across**2 - 4 / 3 * (a + b) * across**3 + across**4 / 2
        deep = c * along - along**2 / 2
    else:
        flat, deep = np.pi * a * b * across**2, c * along
    share = np.diff(flat)[:, None] * 2 * np.diff(deep) / (a * b * c) ** 2
    return count * (count - 1) / 2 * share


def box_overlap(r: ArrayLike, box: ArrayLike) -> NDArray:
    """Volume that a box shares with itself moved by r, averaged over all directions.

    The mean over directions of ``(a - |x|)(b - |y|)(c - |z|)`` where all three are positive: the
    set covariance of a box (D. Stoyan, W. Kendall, J. Mecke, Stochastic Geometry and its
    Applications (1995), section 6.4). Here in closed form also for distances beyond the thickness,
    by integrating first over the azimuth and then over u = cos(polar angle) up to c/r.

    Parameters
    ----------
    r : array-like
        Distances, not above the smaller of the first two sides.
    box : array-like of shape (3,)
        Sides; the third is the thickness and may be smaller than r.

    Raises
    ------
    ValueError
        If a side is not positive or a distance too large.

    Examples
    --------
    >>> box_overlap([0.0], [2.0, 3.0, 1.0]).tolist()
    [6.0]
    """
    a, b, c = np.asarray(box, dtype=np.float64).tolist()
    distance = np.asarray(r, dtype=np.float64)
    if not min(a, b, c) > 0:
        raise ValueError(f"The sides of a box are positive; {[a, b, c]} were given.")
    if distance.max(initial=0.0) > min(a, b) * (1 + 1e-9):
        raise ValueError(
            f"Distances go up to the smaller side of the field of view ({min(a, b):.4g}); "
            f"{distance.max():.4g} was given. Take a smaller r_max."
        )
    u = np.minimum(1.0, c / np.maximum(distance, 1e-300))
    w = np.sqrt(np.maximum(1 - u * u, 0))
    flat = a * b * (c * u - distance * u**2 / 2)
    half = (u * w + np.arcsin(u)) / 2
    edges = 2 * (a + b) * distance / np.pi * (c * half - distance * (1 - w**3) / 3)
    corners = distance**2 / np.pi * (c * (u - u**3 / 3) - distance * (u**2 / 2 - u**4 / 4))
    return flat - edges + corners


def expected_pairs(count: int, edges: ArrayLike, box: ArrayLike, slab: bool = True) -> NDArray:
    """Pairs to expect in each of n bins from random points in a box.

    Parameters
    ----------
    count : int
        Number of points.
    edges : array-like of shape (n + 1,)
        Of the bins.
    box : array-like of shape (3,)
        Sides.
    slab : bool
        Count only the part of each shell that lies in the box; otherwise whole shells, as deep
        inside a large volume.

    Examples
    --------
    >>> whole = expected_pairs(100, [0.0, 1.0], [1e3, 1e3, 1e3], slab=False)
    >>> bool(abs(whole[0] / (4950 * 4 / 3 * np.pi / 1e9) - 1) < 1e-9)
    True
    """
    edge = np.asarray(edges, dtype=np.float64)
    nodes, weights = np.polynomial.legendre.leggauss(6)
    middle, half = (edge[1:] + edge[:-1]) / 2, np.diff(edge) / 2
    r = middle[:, None] + half[:, None] * nodes
    volume = float(np.prod(np.asarray(box, dtype=np.float64)))
    share = box_overlap(r, box) / volume if slab else np.ones_like(r)
    shell = (4 * np.pi * r**2 * share) @ weights * half
    return count * (count - 1) / 2 * shell / volume
