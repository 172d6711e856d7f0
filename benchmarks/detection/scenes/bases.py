"""Measured images with labels, on which further things are painted."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import ndimage

from benchmarks.detection.scenes.foil import (
    HALF_WIDTH_PX,
    IGNORE,
    LINE,
    SIDE_PX,
    UNCHECKED,
    Foil,
    cut_window,
)
from hyperspy_stereo.simulation.specimens.deformed import log_uniform

FAR_PX = 99.0
MIN_FILLING = 0.9  # of the side of a scene; the rest is mirrored
CLEAR_PX = 5.0  # from a line, within which the background is known


@dataclass(frozen=True, eq=False)
class Base:
    """An image (H, W) with dark lines.

    Attributes
    ----------
    to_line : (H, W) ndarray
        Distance from the centre of the nearest dislocation, px.
    label : (H, W) uint8 ndarray
        All bits but `LINE`.
    zooms : (float, float)
        The range of enlargements at which its details have a usual size.
    """

    image: np.ndarray
    to_line: np.ndarray
    label: np.ndarray
    zooms: tuple[float, float]


def measure_distance(mask: np.ndarray) -> np.ndarray:
    """Return the distance of each pixel from a mask, px."""
    distance = ndimage.distance_transform_edt(~mask) if mask.any() else np.full(mask.shape, FAR_PX)
    return distance.astype(np.float32)


def measure_ridges(log: np.ndarray) -> np.ndarray:
    """Return how much darker than their surroundings narrow details are."""
    smooth = ndimage.gaussian_filter(log, 1.0, truncate=2)
    return ndimage.uniform_filter(smooth, 13) - smooth


def paint_base(foil: Foil, base: Base) -> None:
    """Fill a foil with a window of a base, whose lines or texture get the foil's contrast."""
    rng = foil.rng
    zoom = max(log_uniform(rng, *base.zooms), MIN_FILLING * SIDE_PX / min(base.image.shape))
    image = base.image
    if zoom < 0.85:
        image = ndimage.gaussian_filter(image, 0.4 * np.sqrt(zoom**-2 - 1), truncate=2.5)
    bits = [bit for bit in 1 << np.arange(8) if (base.label[::2, ::2] & bit).any()]
    masks = [(base.label & bit > 0).view(np.uint8) for bit in bits]
    image, to_line, *masks = cut_window([image, base.to_line, *masks], zoom, rng)
    for bit, mask in zip(bits, masks, strict=True):
        foil.label[mask > 0.5] |= int(bit)
    # The interpolated distance is about 0.3 px too large on the line itself.
    is_line = (to_line - 0.3) * zoom < HALF_WIDTH_PX - 0.3
    foil.label[to_line * zoom < CLEAR_PX] &= np.uint8(~UNCHECKED & 255)
    foil.label[is_line] = LINE | foil.label[is_line] & IGNORE

    black, white = np.percentile(image[::2, ::2], (0.1, 99.9))
    log = np.log(((image - black) / (white - black + 1e-6)).clip(0) + rng.uniform(0.3, 1))
    ridges = measure_ridges(log)
    gain = rng.uniform(0.1, 0.42) / (ridges.std() + 1e-6)
    if np.count_nonzero(is_line) > 200:
        gain = min(0.5 / max(np.median(ridges[is_line]), 1e-6), 0.6 / ridges.std())
    foil.log += float(foil.contrast * gain) * (log - log.mean())
