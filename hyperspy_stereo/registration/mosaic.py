"""Positions of overlapping images in one large image."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from itertools import combinations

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
    """

    places: np.ndarray
    seams: dict[tuple[int, int], float]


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
    shifts = {}
    for i, j in combinations(range(len(flat)), 2):
        found = _shift(flat[i], flat[j], settings)
        if found is not None:
            shifts[i, j] = found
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
            return Mosaic(places - places.min(axis=0), dict(zip(shifts, off.tolist(), strict=True)))
        # a wrong overlap contradicts the others: drop the worst one that is not needed
        order = [list(shifts)[k] for k in np.argsort(-off)]
        for pair in order:
            fewer = {other: shift for other, shift in shifts.items() if other != pair}
            if not _unreached(len(flat), fewer):
                shifts = fewer
                break


def _unreached(number: int, shifts: dict) -> list[int]:
    """Images that no chain of overlaps connects with the first."""
    reached = {0}
    for _ in range(number):
        reached |= {k for pair in shifts if reached & set(pair) for k in pair}
    return sorted(set(range(number)) - reached)


def _detail(image: np.ndarray, settings: MosaicSettings) -> np.ndarray:
    """(C, H, W) band-pass, without pixel noise and slow changes of the illumination."""
    image = np.array(image, float, ndmin=3)
    fine, coarse = (ndi.gaussian_filter(image, (0, width, width)) for width in settings.detail)
    return fine - coarse


def _shift(one: np.ndarray, other: np.ndarray, settings: MosaicSettings) -> np.ndarray | None:
    """x and y of the second image in pixels of the first, or None if they do not overlap."""
    # blurs are wrong near the border of an image, so it is given less weight
    first, second = (
        np.outer(*(signal.windows.tukey(n, 10 / n) for n in image.shape[1:]))
        for image in (one, other)
    )
    summed = partial(signal.correlate, method="fft")
    area = np.maximum(summed(first, second), 0)
    product = sum(summed(first * a, second * b) for a, b in zip(one, other, strict=True))
    power = summed(first * (one**2).sum(0), second) * summed(first, second * (other**2).sum(0))
    correlation = product / np.sqrt(np.maximum(power, 1e-9 * power.max() + 1e-300))
    samples = np.maximum(area / max(_grain(one), _grain(other)) - 3, 0)
    significance = np.arctanh(np.clip(correlation, 0, 0.9999)) * np.sqrt(samples)
    significance *= area > settings.least_overlap * min(first.size, second.size)
    peaks = correlation == ndi.maximum_filter(correlation, 3)
    significance *= peaks & (correlation > settings.alike)
    if significance.max() < settings.clear:
        return None
    row, column = np.unravel_index(significance.argmax(), significance.shape)
    # the top of a paraboloid through the peak and its neighbours
    y, x = np.mgrid[-1:2, -1:2].reshape(2, -1)
    terms = np.column_stack([x, y, x * x / 2, x * y, y * y / 2, x**0])
    fit = np.linalg.lstsq(terms, correlation[row + y, column + x], rcond=None)[0]
    rest = np.linalg.lstsq([fit[2:4], fit[3:5]], -fit[:2], rcond=None)[0]
    return np.array([column, row]) + 1 - second.shape[::-1] + np.clip(rest, -1, 1)


def _grain(image: np.ndarray) -> float:
    """Pixels per independent sample: the sum of the squared autocorrelation."""
    power = np.abs(fft.fft2(image)) ** 2
    return float(image[0].size * (power**2).sum() / max(power.sum(), 1e-100) ** 2)
