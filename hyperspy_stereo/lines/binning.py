"""Binning of views whose lines are many pixels wide."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from itertools import pairwise

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.lines.matches import MatchedLines, MatchStatus, is_ring


def measured_mean(squares: np.ndarray, axis: tuple[int, ...]) -> np.ndarray:
    """Mean of what is finite, NaN where that is less than half."""
    there = np.isfinite(squares)
    if there.all():
        return squares.mean(axis=axis)
    share = there.mean(axis=axis)
    total = np.where(there, squares, 0.0).mean(axis=axis)
    return np.where(share >= 0.5, total / np.maximum(share, 0.5), np.nan)


def binned(
    views: np.ndarray, size: int, reduce: Callable[..., np.ndarray] = measured_mean
) -> np.ndarray:
    """Views (V, H, W) binned by a factor; incomplete bins at the end are cut off."""
    if size == 1:
        return views
    height, width = (n // size for n in views.shape[1:])
    cut = views[:, : height * size, : width * size]
    return reduce(cut.reshape(len(views), height, size, width, size), axis=(2, 4))


def spread_out(maps: np.ndarray, size: int, shape: tuple[int, int]) -> np.ndarray:
    """Maps of binned views on the grid of the full ones, NaN where nothing was binned."""
    if size == 1:
        return maps
    full = maps.repeat(size, axis=1).repeat(size, axis=2)
    rest = [(0, 0), *((0, n - m) for n, m in zip(shape, full.shape[1:], strict=True))]
    return np.pad(full, rest, constant_values=np.nan)


def binned_positions(xy: ArrayLike, size: float) -> np.ndarray:
    """Positions x, y in px of the full views, in px of the binned ones."""
    return (np.asarray(xy) + 0.5) / size - 0.5


def full_positions(xy: ArrayLike, size: float) -> np.ndarray:
    """The inverse of `binned_positions`."""
    return (np.asarray(xy) + 0.5) * size - 0.5


def unbinned(match: MatchedLines, size: int) -> MatchedLines:
    """A match of binned views in the pixels of the full ones, with points about 1 px apart."""
    if size == 1 or len(match.line) == 0:
        return match
    parts = [_between(match.points, *own, size) for own in pairwise(match.bounds)]
    before, after, share = (np.concatenate(part) for part in zip(*parts, strict=True))

    def at(values: np.ndarray) -> np.ndarray:
        return (values[before].T * (1 - share) + values[after].T * share).T

    first, second = match.status[before], match.status[after]
    return replace(
        match,
        points=full_positions(at(match.points), size),
        disparity=size * at(match.disparity),
        sigma=size * at(match.sigma),
        confidence=at(match.confidence),
        line=match.line[before],
        status=np.where(first == MatchStatus.MATCHED, second, first),
    )


def _between(points: np.ndarray, first: int, last: int, size: int) -> tuple[np.ndarray, ...]:
    """Points before and after each place along a chain, and the share of the way between them."""
    closed = is_ring(points[first:last])
    place = np.arange((last - first - 1 + closed) * size + (not closed)) / size
    before = place.astype(int)
    after = np.where(place > before, before + 1, before) % (last - first)
    return first + before, first + after, place - before
