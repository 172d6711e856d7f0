"""Which of a few views of one exposure show dislocations with the same contrast.

The contrast of a line follows the excitation error, which is the same along the Kikuchi line and
changes across it. Images of a line from two positions across it differ by more than parallax, and
give wrong depths. Two sums of segments that straddle the line equally agree again.
"""

from __future__ import annotations

from dataclasses import dataclass
from itertools import combinations

import numpy as np
from numpy.typing import ArrayLike, NDArray
from scipy import ndimage

from hyperspy_stereo.geometry.views import as_incidence
from hyperspy_stereo.scan.line_shifts import band_pass

MIN_SAME_LIKENESS = 0.8  # of views whose contrast is the same whatever their direction


@dataclass(frozen=True)
class ContrastLimits:
    """When segments show the same contrast; chosen on simulated foils."""

    # px, standard deviations between which the images of lines lie.
    fine: float = 1.6
    coarse: float = 8.0
    # Of the size of the images, largest shift of one against the other.
    farthest: float = 0.125
    # px by which depth may move lines either way about that shift, and the width of what moves as a
    # whole.
    parallax: int = 8
    window: int = 25
    # px of the middle of the images that are used: enough lines, in little time.
    patch: int = 384
    # Least distance of a pair of views that is compared, relative to the largest.
    distance: float = 0.7
    # By which likeness must change with the direction, relative to its mean, to reveal a line.
    least_change: float = 0.05
    # Likeness of images that show more than noise, which reaches 0.2.
    least_likeness: float = 0.25
    # Degrees from the Kikuchi line up to which a segment belongs to one end of it. If a quadrant is
    # farther away, another one is nearer.
    angle: float = 67.0
    # Distance of the two ends across the line, over that along it. Complete rings stay below;
    # where segments are missing, the best two alone are worth more.
    askew: float = 0.45


LIMITS = ContrastLimits()


def likeness(one: NDArray, other: NDArray, direction: NDArray) -> float:
    """How much detail at the scale of lines two images share, wherever parallax has moved it."""
    bands = []
    for image in (one, other):
        image = np.asarray(image, dtype=float)
        band = band_pass(image / max(abs(image.mean()), 1e-300), LIMITS.fine, LIMITS.coarse)
        bands.append((band - band.mean()) / max(band.std(), 1e-300))
    first, second = bands
    product = np.fft.irfft2(np.fft.rfft2(first) * np.conj(np.fft.rfft2(second)), s=first.shape)
    for axis, size in enumerate(first.shape):
        far = np.abs(np.fft.fftfreq(size)) > LIMITS.farthest
        product[(far, slice(None)) if axis == 0 else (slice(None), far)] = -np.inf
    middle = np.unravel_index(product.argmax(), product.shape)
    x, y = direction / np.hypot(*direction)
    shared = np.full(first.shape, -np.inf)
    for step in range(-LIMITS.parallax, LIMITS.parallax + 1):
        shift = np.add(middle, np.rint([step * y, step * x]).astype(int))
        moved = np.roll(second, tuple(shift), axis=(0, 1))
        np.maximum(shared, ndimage.uniform_filter(first * moved, LIMITS.window), out=shared)
    return float(shared.mean())


def kikuchi_from_images(images: ArrayLike, incidence: ArrayLike) -> tuple[float | None, float]:
    """Azimuth along which views are most alike, if any, and their mean likeness."""
    theta, views = as_incidence(incidence), np.asarray(images)
    pairs = np.array(list(combinations(range(len(theta)), 2)))
    steps = theta[pairs[:, 0]] - theta[pairs[:, 1]]
    length = np.hypot(*steps.T)
    far = length >= LIMITS.distance * length.max()
    pairs, steps, length = pairs[far], steps[far], length[far]
    rows, columns = (
        slice(max(n - LIMITS.patch, 0) // 2, (n + min(n, LIMITS.patch)) // 2)
        for n in views.shape[1:]
    )
    views = views[:, rows, columns]
    alike = [likeness(views[i], views[j], d) for (i, j), d in zip(pairs, steps, strict=True)]
    # Views that lie farther from each other differ more, whatever the direction.
    twice = 2 * np.arctan2(*steps.T[::-1])
    terms = [np.ones(len(pairs)), np.cos(twice), np.sin(twice), length - length.mean()]
    mean, cosine, sine, _ = np.linalg.lstsq(np.column_stack(terms), alike, rcond=None)[0]
    if not (mean >= LIMITS.least_likeness and np.hypot(cosine, sine) >= LIMITS.least_change * mean):
        return None, float(mean)
    return float(np.degrees(np.arctan2(sine, cosine)) / 2 % 180), float(mean)


def sides_alike(incidence: ArrayLike, azimuth: float) -> NDArray[np.bool_]:
    """Views whose means show dislocations alike from the two ends of the Kikuchi line."""
    theta, angle = as_incidence(incidence), np.radians(azimuth)
    along = theta @ (np.cos(angle), np.sin(angle))
    across = theta @ (-np.sin(angle), np.cos(angle))
    # Rounding must not choose among equals.
    gain = (along[:, None] - along - np.abs(across[:, None] - across)).round(6)
    ends = np.arange(len(theta)) == np.array(np.unravel_index(gain.argmax(), gain.shape))[:, None]
    if gain.max() <= 0:
        return np.zeros_like(ends)
    near = np.abs(along) >= np.cos(np.radians(LIMITS.angle)) * np.hypot(*theta.T)
    sides = np.stack([near & (along > 0), near & (along < 0)])
    if not sides.any(axis=1).all():
        return ends
    length, askew = (
        values[sides[0]].mean() - values[sides[1]].mean() for values in (along, across)
    )
    return sides if abs(askew) <= LIMITS.askew * length else ends
