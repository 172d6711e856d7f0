"""The foil from the lines that thread it: its surfaces, its thickness, and so absolute depth.

Parallax measures differences of depth only. A line that threads the foil ends at both of its
surfaces: where several lines end at the same two depths, the surfaces are there.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.geometry.polyline import arc_length

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet


@dataclass(frozen=True)
class SurfaceLimits:
    """When ends of lines lie on a surface of the foil."""

    # px from the border of the image within which a line is cut by it and ends nowhere.
    rim: float = 6.0
    # px of a line from which the depth of its end is taken; noise of a single point counts less.
    end_length: float = 8.0
    # Of the thickness: how far before a surface a line may have been lost, 1-sigma.
    stops: float = 0.05
    # Threading lines below which the surfaces are a guess.
    fewest: int = 4
    # Share of the largest extent in depth that a line must have to thread the foil.
    steep: float = 0.5
    # Fraction of all points that may lie outside the surfaces: more, and the ends are no surfaces.
    beyond: float = 0.02
    # Of the depth that the middle 80 % of the points span: how far the foil may go on at either
    # side. Lines that fill a foil evenly need an eighth.
    overhang: float = 0.2


LIMITS = SurfaceLimits()
OUTLIER_FRACTION = 0.005  # of the points, above and below the foil


@dataclass(frozen=True)
class FoilSurfaces:
    """Surfaces of the foil in the frame of a network, in its units.

    Attributes
    ----------
    lower, upper : float
        z of both surfaces; subtract `lower` from z for absolute depths.
    thickness, sigma : float
        Their distance, and its 1-sigma from the scatter of the ends and their own errors.
    lines : tuple of int
        Lines that thread the foil.
    reliable : bool
        At least four lines agree.
    """

    lower: float
    upper: float
    thickness: float
    sigma: float
    lines: tuple[int, ...]
    reliable: bool


def foil_from_threading_lines(network: LineSet) -> FoilSurfaces:
    """Find the surfaces of the foil from lines that end at both of them.

    Ends are compared in depth: the pair of surfaces is taken at which most lines end. Images fade
    towards a surface, so that lines are lost some way before it: the scatter of their ends shows
    how far.

    Parameters
    ----------
    network : DislocationNetwork
        Of lines with the shape of their images, so that lines cut by the border are known.

    Returns
    -------
    FoilSurfaces
        With `reliable` False if fewer than four lines thread the foil. Where all lines are lost
        equally far from a surface, as in foils thinner than two extinction distances, the
        thickness is still too small.

    Raises
    ------
    TypeError
        If this is no network.
    ValueError
        If no line ends inside the images at both of its ends.

    Examples
    --------
    >>> from hyperspy_stereo.lines import DislocationNetwork
    >>> lines = [[[x, 20.0 + t, 10.0 + 4 * t] for t in range(21)] for x in (20, 30, 40, 50)]
    >>> points = np.concatenate(lines)
    >>> index = np.repeat(range(4), 21)
    >>> network = DislocationNetwork(points, index, np.full(84, 2.0), image_shape=(64, 64))
    >>> foil = foil_from_threading_lines(network)
    >>> round(foil.lower), round(foil.thickness), foil.reliable
    (10, 80, True)
    """
    if not hasattr(network, "n_lines"):
        raise TypeError(
            f"The foil is found from a network of lines, not from {type(network).__name__}: give "
            "what maps.reconstruct() returns."
        )
    ends = {k: found for k in range(network.n_lines) if (found := _ends(network, k)) is not None}
    if not ends:
        raise ValueError(
            "No line ends inside the images at both ends, so that none can thread the foil: "
            "give the thickness by network.set_foil_thickness(thickness)."
        )
    numbers = np.array(list(ends))
    depth, error = np.moveaxis(np.array(list(ends.values())), 1, 0)
    extent = np.ptp(depth, axis=1)
    steep = extent > LIMITS.steep * np.quantile(extent, 0.95)
    numbers, depth, error = numbers[steep], depth[steep], error[steep]
    spread = np.hypot(error, LIMITS.stops * extent[steep].max())
    agree = _most_agree(depth, spread)
    lower, lower_sigma = _surface(depth[agree, 0], spread[agree, 0], -1)
    upper, upper_sigma = _surface(depth[agree, 1], spread[agree, 1], 1)
    return FoilSurfaces(
        lower=lower,
        upper=upper,
        thickness=upper - lower,
        sigma=float(np.hypot(lower_sigma, upper_sigma)),
        lines=tuple(int(k) for k in numbers[agree]),
        reliable=int(agree.sum()) >= LIMITS.fewest,
    )


def _ends(network: LineSet, line: int) -> tuple[list[float], list[float]] | None:
    """Depths (lower, upper) of the ends of a line, and their sigmas; None if the border cuts it."""
    own = network.line_index == line
    points, sigma = network.points[own] / network.pixel_size, network.sigma[own]
    if len(points) < 3:
        return None
    if network.image_shape is not None:
        ends, last = points[[0, -1], :2], np.array(network.image_shape[::-1]) - 1
        if np.minimum(ends, last - ends).min() < LIMITS.rim:
            return None
    arc = arc_length(points[:, :2])
    found = []
    for away in (arc, arc[-1] - arc):
        near = away <= max(LIMITS.end_length, np.partition(away, 2)[2])
        slope = np.polyfit(away[near], points[near, 2], 1)
        found.append((slope[1] * network.pixel_size, float(np.median(sigma[near]))))
    (low, low_sigma), (high, high_sigma) = sorted(found)
    return [low, high], [low_sigma, high_sigma]


def _most_agree(depth: np.ndarray, spread: np.ndarray) -> np.ndarray:
    """Lines whose ends agree with those of the line that most agree with, of ties the longest."""
    best, chosen = (-1, -1.0), np.zeros(len(depth), bool)
    for pair in depth:
        near = (np.abs(depth - pair) < 2 * spread).all(axis=1)
        rank = (int(near.sum()), float(np.ptp(pair)))
        if rank > best:
            best, chosen = rank, near
    return chosen


def _surface(ends: np.ndarray, sigma: np.ndarray, outwards: int) -> tuple[float, float]:
    """Depth of the surface before which lines end, and its error."""
    weight = sigma**-2.0
    mean, own = float(np.average(ends, weights=weight)), float(weight.sum() ** -0.5)
    if len(ends) < 2:
        return mean, own
    variance = np.average((ends - mean) ** 2, weights=weight) * len(ends) / (len(ends) - 1)
    scatter = float(np.sqrt(variance))
    return mean + outwards * scatter, float(np.hypot(own, scatter))


def reliable_surfaces(network: LineSet) -> FoilSurfaces | None:
    """Return the surfaces where enough lines thread the foil, and hardly any lies beyond them."""
    if network.n_lines < LIMITS.fewest or network.image_shape is None:
        return None
    try:
        surfaces = foil_from_threading_lines(network)
    except ValueError:  # no line ends inside the images
        return None
    depth, margin = network.points[:, 2], surfaces.sigma + 2 * network.sigma
    is_beyond = (depth < surfaces.lower - margin) | (depth > surfaces.upper + margin)
    return surfaces if surfaces.reliable and is_beyond.mean() <= LIMITS.beyond else None


def occupied_thickness(depths: np.ndarray) -> float:
    """Return the extent of `depths` without those far from the others; NaN if there are none.

    One falsely matched line lies at any depth, and has a few per cent of the points.
    """
    if len(depths) == 0:
        return float("nan")
    low, high = np.quantile(depths, [0.1, 0.9])
    margin = LIMITS.overhang * (high - low)
    in_foil = depths[(depths >= low - margin) & (depths <= high + margin)]
    return float(np.ptp(np.quantile(in_foil, [0.005, 0.995])))


def estimate_foil_middle(network: LineSet) -> float:
    """Return the z halfway between the surfaces, or else between the outermost lines."""
    if (surfaces := reliable_surfaces(network)) is not None:
        return (surfaces.lower + surfaces.upper) / 2
    if network.n_lines == 0:
        return 0.0
    return float(np.quantile(network.points[:, 2], [OUTLIER_FRACTION, 1 - OUTLIER_FRACTION]).mean())
