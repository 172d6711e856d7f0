"""Positions of overlapping images in one large image."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import combinations
from typing import Any, NamedTuple

import numpy as np
from scipy import fft, signal
from scipy import ndimage as ndi


@dataclass(frozen=True)
class MosaicSettings:
    """How overlaps are searched."""

    least_overlap: float = 0.03  # of an image's area
    detail: tuple[float, float] = (1.0, 5.0)  # px, blurs whose difference is compared
    alike: float = 0.1  # least correlation within an overlap
    clear: float = 5.0  # the same in standard deviations of chance
    rival: float = 0.85  # significance of another shift, relative to the best, that leaves doubt
    contradiction: float = 1.5  # px by which overlaps may disagree


SETTINGS = MosaicSettings()


@dataclass(frozen=True, eq=False)
class Mosaic:
    """Result of `place_images`.

    Attributes
    ----------
    places : (N, 2) array
        x and y of the first pixel of each image, px of the mosaic; the smallest are 0.
    seams : dict of (int, int) to float
        For two images that overlap, how far their own shift is from that of the mosaic, px.
    doubtful : list of (int, int)
        Overlaps that had to be used although another shift fits nearly as well.
    """

    places: np.ndarray
    seams: dict[tuple[int, int], float]
    doubtful: list[tuple[int, int]] = field(default_factory=list)


def place_images(images: Sequence[np.ndarray], settings: MosaicSettings = SETTINGS) -> Mosaic:
    """Register overlapping images given in any order.

    The correlation within the overlap is computed for all shifts at once, and the shift whose
    correlation is least likely by chance is taken.

    Parameters
    ----------
    images : sequence of (H, W) or (C, H, W) arrays
        With pixels of one size; they may differ in height and width.
    settings : MosaicSettings, optional
        How overlaps are searched.

    Raises
    ------
    ValueError
        If an image overlaps with none of the others.

    Examples
    --------
    >>> whole = ndi.gaussian_filter(np.random.default_rng(0).random((60, 100)), 1)
    >>> place_images([whole[:, :60], whole[:, 45:]]).places.round(1).tolist()
    [[0.0, 0.0], [45.0, 0.0]]
    """
    flat = [_detail(image, settings) for image in images]
    pairs = combinations(range(len(flat)), 2)
    tried = {(i, j): _overlap(flat[i], flat[j], settings) for i, j in pairs}
    overlaps = {pair: overlap for pair, overlap in tried.items() if overlap is not None}
    shifts = {pair: overlap.shift for pair, overlap in overlaps.items() if overlap.is_unique}
    doubtful = []
    for pair in sorted(overlaps, key=lambda pair: -overlaps[pair].significance):
        if pair[1] in _unreached(len(flat), shifts, start=pair[0]):
            shifts[pair] = overlaps[pair].shift
            doubtful.append(pair)
    alone = _unreached(len(flat), shifts)
    if alone:
        raise ValueError(
            f"image {', '.join(map(str, alone))} does not overlap with the others, or shows too "
            "little detail there: leave it out, or take images that overlap by a tenth or more."
        )
    while True:
        # solve for all shifts at once, so that the order of the images favours no seam
        rows = np.zeros((len(shifts) + 1, len(flat)))
        for row, (i, j) in enumerate(shifts):
            rows[row, i], rows[row, j] = -1, 1
        rows[-1, 0] = 1
        wanted = np.array([*shifts.values(), (0.0, 0.0)])
        places = np.linalg.lstsq(rows, wanted, rcond=None)[0]
        off = np.linalg.norm(rows[:-1] @ places - wanted[:-1], axis=1)
        if off.max() <= settings.contradiction:
            seams = dict(zip(shifts, off.tolist(), strict=True))
            return Mosaic(places - places.min(axis=0), seams, doubtful)
        # a wrong overlap contradicts the others: drop the worst one that is not needed
        order = [list(shifts)[k] for k in np.argsort(-off)]
        for pair in order:
            fewer = {other: shift for other, shift in shifts.items() if other != pair}
            if not _unreached(len(flat), fewer):
                shifts = fewer
                break


def _unreached(number: int, shifts: dict, start: int = 0) -> list[int]:
    """Images that no chain of overlaps connects with the image `start`."""
    reached = {start}
    for _ in range(number):
        reached |= {k for pair in shifts if reached & set(pair) for k in pair}
    return sorted(set(range(number)) - reached)


def _detail(image: np.ndarray, settings: MosaicSettings) -> np.ndarray:
    """(C, H, W) band-pass, without pixel noise and slow changes of the illumination."""
    image = np.array(image, float, ndmin=3)
    fine, coarse = (ndi.gaussian_filter(image, (0, width, width)) for width in settings.detail)
    return fine - coarse


class _Overlap(NamedTuple):
    """The best shift between two images."""

    shift: np.ndarray  # x and y of the second image in pixels of the first
    significance: float
    is_unique: bool


def _overlap(one: np.ndarray, other: np.ndarray, settings: MosaicSettings) -> _Overlap | None:
    """Return how two images overlap, or None if they do not."""
    # blurs are wrong near the border of an image, so it is given less weight
    first, second = (
        np.outer(*(signal.windows.tukey(n, 10 / n) for n in image.shape[1:]))
        for image in (one, other)
    )
    summed = partial(signal.correlate, method="fft")
    area = np.maximum(summed(first, second), 0)
    product = sum(summed(first * a, second * b) for a, b in zip(one, other, strict=True))
    squares = (one**2).sum(0)
    energy = summed(first * squares, second)
    power = energy * summed(first, second * (other**2).sum(0))
    correlation = product / np.sqrt(np.maximum(power, 1e-9 * power.max() + 1e-300))
    samples = np.maximum(area / max(_grain(one), _grain(other)) - 3, 0)
    significance = np.arctanh(np.clip(correlation, 0, 0.9999)) * np.sqrt(samples)
    significance *= area > settings.least_overlap * min(first.size, second.size)
    peaks = correlation == ndi.maximum_filter(correlation, 3)
    significance *= peaks & (correlation > settings.alike)
    if significance.max() < settings.clear:
        return None
    # Between shifts, empty background is no evidence: only the area with contrast counts. The
    # factor makes that the whole overlap for a Gaussian texture.
    fourth = summed(first * squares**2, second)
    filled = 3 * energy**2 / np.maximum(fourth, 1e-9 * fourth.max() + 1e-300)
    significance *= significance >= settings.clear
    significance *= np.sqrt(np.minimum(filled / np.maximum(area, 1), 1))
    row, column = np.unravel_index(significance.argmax(), significance.shape)
    # the top of a paraboloid through the peak and its neighbours
    y, x = np.mgrid[-1:2, -1:2].reshape(2, -1)
    terms = np.column_stack([x, y, x * x / 2, x * y, y * y / 2, x**0])
    fit = np.linalg.lstsq(terms, correlation[row + y, column + x], rcond=None)[0]
    rest = np.linalg.lstsq([fit[2:4], fit[3:5]], -fit[:2], rcond=None)[0]
    shift = np.array([column, row]) + 1 - second.shape[::-1] + np.clip(rest, -1, 1)
    best = float(significance[row, column])
    significance[max(row - 3, 0) : row + 4, max(column - 3, 0) : column + 4] = 0
    is_unique = best >= settings.clear and significance.max() < settings.rival * best
    return _Overlap(shift, best, bool(is_unique))


def _grain(image: np.ndarray) -> float:
    """Pixels per independent sample: the sum of the squared autocorrelation."""
    power = np.abs(fft.fft2(image)) ** 2
    return float(image[0].size * (power**2).sum() / max(power.sum(), 1e-100) ** 2)


def join_arrays(arrays: Sequence[Any], corners: np.ndarray) -> Any:
    """Return images or scans as one, with their `corners` (n, 2) at a row and a column."""
    import dask.array as da

    is_lazy = hasattr(arrays[0], "dask")
    sizes = np.array([array.shape[:2] for array in arrays])
    shape = tuple((corners + sizes).max(axis=0).tolist())
    # Each pixel belongs to the array whose middle is nearest.
    owner, nearest = np.full(shape, -1), np.full(shape, np.inf)
    windows = [np.s_[y : y + h, x : x + w] for (y, x), (h, w) in zip(corners, sizes, strict=True)]
    for number, (window, size) in enumerate(zip(windows, sizes, strict=True)):
        distance = np.linalg.norm(np.indices(size) - (size[:, None, None] - 1) / 2, axis=0)
        owner[window][distance < nearest[window]] = number
        nearest[window] = np.minimum(nearest[window], distance)
    pattern = arrays[0].shape[2:]
    data = (da if is_lazy else np).zeros((*shape, *pattern), dtype=arrays[0].dtype)
    for number, (array, window) in enumerate(zip(arrays, windows, strict=True)):
        if is_lazy:
            widths = [(int(w.start), int(n - w.stop)) for w, n in zip(window, shape, strict=True)]
            padded = da.pad(da.asarray(array), widths + [(0, 0)] * len(pattern))
            own = da.from_array((owner == number).reshape(shape + (1,) * len(pattern)))
            data = da.where(own, padded, data)
        else:
            own = owner[window] == number
            data[window][own] = np.asarray(array)[own]
    return data
