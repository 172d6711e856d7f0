"""Large views are matched in bands along the parallax, so that memory grows with the pixels.

The costs of all disparities at all points would grow with the cube of a view's side.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import numpy as np

from hyperspy_stereo.lines.tracing import Chains

MAX_COSTS = 3_000_000  # points times disparities that are held at once, for each view
OVERLAP_PX = 96  # of neighbouring bands; farther along a line, points hardly inform each other
# In larger views the range of disparities is found from strips that add up to this width.
SAMPLED_PX, STRIP_PX = 1250, 64


@dataclass(frozen=True)
class Band:
    """An interval across the parallax, px."""

    direction: np.ndarray  # (2,) unit vector across the parallax
    start: float
    stop: float

    def contains(self, points: np.ndarray, margin: float = 0.0) -> np.ndarray:
        """Return which of the points (N, 2) lie in the band, widened by `margin` px."""
        position = points @ self.direction
        return (position >= self.start - margin) & (position < self.stop + margin)


def across_parallax(offsets: np.ndarray) -> np.ndarray:
    """Return the unit vector at a right angle to the widest parallax of views (V, 2)."""
    baselines = (offsets[:, None] - offsets).reshape(-1, 2)
    x, y = baselines[np.hypot(*baselines.T).argmax()]
    return np.array([-y, x]) / np.hypot(x, y)


def bands(points: Sequence[np.ndarray], direction: np.ndarray, n_labels: int) -> Iterator[Band]:
    """Divide the plane so that each band has few enough of the points (N, 2) of any view."""
    positions = max(points, key=len) @ direction
    n_bands = max(int(np.ceil(len(positions) * n_labels / MAX_COSTS)), 1)
    if n_bands > 1:  # thinner bands would be mostly overlap
        n_bands = min(n_bands, int(np.ptp(positions) / OVERLAP_PX) + 1)
    inner = np.quantile(positions, np.arange(1, n_bands) / n_bands) if n_bands > 1 else []
    for start, stop in zip([-np.inf, *inner], [*inner, np.inf], strict=True):
        yield Band(direction, float(start), float(stop))


def in_strips(points: np.ndarray, direction: np.ndarray, side: int) -> np.ndarray:
    """Return which of the points (N, 2) of a view with `side` px belong to the sample."""
    return (points @ direction) % (STRIP_PX * side / SAMPLED_PX) < STRIP_PX


def part_of_chains(chains: Chains, chosen: np.ndarray) -> Chains:
    """Return the chains of the `chosen` (N,) points; one that leaves and returns becomes two."""
    index = np.flatnonzero(chosen)
    line = chains.line[index]
    begins = (np.diff(index, prepend=-2) > 1) | (np.diff(line, prepend=-1) != 0)
    bounds = np.append(np.flatnonzero(begins), len(index))
    is_whole = np.diff(bounds) == np.diff(chains.bounds)[line[begins]]
    return Chains(
        chains.points[index],
        chains.tangent[index],
        np.cumsum(begins) - 1,
        bounds,
        chains.closed[line[begins]] & is_whole,
        chains.real[index],
        chains.free_end[index],
        chains.joint[index],
    )
