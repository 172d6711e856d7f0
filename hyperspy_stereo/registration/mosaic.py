"""Where overlapping images lie in one large image."""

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
    """Register overlapping images of any order.

    Parameters
    ----------
    images : sequence of (H, W) or (C, H, W) arrays
        With pixels of one size, and maybe several channels; they may differ in height and width.
    settings : MosaicSettings, optional
        How overlaps are searched.

    Returns
    -------
    Mosaic

    Raises
    ------
    ValueError
        If an image overlaps with no other one of the group.

    Notes
    -----
    The correlation within the overlap is computed for all shifts at once, and the shift is taken
    whose correlation is least likely by chance.

    Examples
    --------
    >>> import numpy as np
    >>> from scipy import ndimage as ndi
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
            "little there to tell: leave it out, or take images that overlap by a tenth or more."
        )
    while True:
        # all shifts at once, so that no seam is better than another by its order
        rows = np.zeros((len(shifts) + 1, len(flat)))
        for row, (i, j) in enumerate(shifts):
            rows[row, i], rows[row, j] = -1, 1
        rows[-1, 0] = 1
        wanted = np.array([*shifts.values(), (0.0, 0.0)])
        places = np.linalg.lstsq(rows, wanted, rcond=None)[0]
        off = np.linalg.norm(rows[:-1] @ places - wanted[:-1], axis=1)
        if off.max() <= settings.contradiction:
            return Mosaic(places - places.min(axis=0), dict(zip(shifts, off.tolist(), strict=True)))
        # a wrong overlap contradicts the others: the worst one that is not needed goes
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
    """(C, H, W) without the finest noise, or slow changes, which are not the specimen's."""
    image = np.array(image, float, ndmin=3)
    fine, coarse = (ndi.gaussian_filter(image, (0, width, width)) for width in settings.detail)
    return fine - coarse


def _shift(one: np.ndarray, other: np.ndarray, settings: MosaicSettings) -> np.ndarray | None:
    """x and y of the second image in pixels of the first, or None if they do not overlap."""
    # blurs are wrong at the rim of an image, which so counts less
    first, second = (
        np.outer(*(signal.windows.tukey(n, 10 / n) for n in image.shape[1:]))
        for image in (one, other)
    )
    summed = partial(signal.correlate, method="fft")
    area = np.maximum(summed(first, second), 0)
    product = sum(summed(first * a, second * b) for a, b in zip(one, other, strict=True))
    power = summed(first * (one**2).sum(0), second) * summed(first, second * (other**2).sum(0))
    alike = product / np.sqrt(np.maximum(power, 1e-9 * power.max() + 1e-300))
    samples = np.maximum(area / max(_grain(one), _grain(other)) - 3, 0)
    clear = np.arctanh(np.clip(alike, 0, 0.9999)) * np.sqrt(samples)
    clear *= area > settings.least_overlap * min(first.size, second.size)
    clear *= (alike == ndi.maximum_filter(alike, 3)) & (alike > settings.alike)
    if clear.max() < settings.clear:
        return None
    row, column = np.unravel_index(clear.argmax(), clear.shape)
    # the top of a paraboloid through the peak and its neighbours
    y, x = np.mgrid[-1:2, -1:2].reshape(2, -1)
    terms = np.column_stack([x, y, x * x / 2, x * y, y * y / 2, x**0])
    fit = np.linalg.lstsq(terms, alike[row + y, column + x], rcond=None)[0]
    rest = np.linalg.lstsq([fit[2:4], fit[3:5]], -fit[:2], rcond=None)[0]
    return np.array([column, row]) + 1 - second.shape[::-1] + np.clip(rest, -1, 1)


def _grain(image: np.ndarray) -> float:
    """Pixels that tell as much as one pixel of noise would: the sum of squared autocorrelation."""
    power = np.abs(fft.fft2(image)) ** 2
    return float(image[0].size * (power**2).sum() / max(power.sum(), 1e-100) ** 2)
