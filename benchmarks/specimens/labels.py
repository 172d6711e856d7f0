"""A training image of the U-Net for features, with what is known of its pixels."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy import ndimage

from hyperspy_stereo.lines.detection.features import Origin
from hyperspy_stereo.lines.detection.neural_detector import unet_probability

UNKNOWN = 255
CORE_PX = 2.5  # from a dislocation, within which a ridge is its image
CLEAR_PX = 5.5  # from it, beyond which a ridge is something else
CLEAR_OF_PLANE_PX = 4.0  # the same for fringes, which end on their partials
MIN_DETECTION = 0.15
FAR_PX = 99.0


class Example(NamedTuple):
    """An image and its labels; `UNKNOWN` marks pixels that teach nothing.

    Attributes
    ----------
    image : (H, W) float32 ndarray
        Lines are dark, and have a contrast of about 1.
    origin, plane : (H, W) uint8 ndarray
        The `Origin` of a ridge, and whether a planar defect shows.
    is_detected : (H, W) bool ndarray
        Where the detector sees a line, so that the origin matters most.
    loops : (n, 7) ndarray
        For each loop x and y; xx, yy and xy of its shape; whether its g·b is not 0, or NaN; and
        whether it can be seen.
    has_all_loops : bool
        Whether there is no other loop.
    """

    image: np.ndarray
    origin: np.ndarray
    plane: np.ndarray
    is_detected: np.ndarray
    loops: np.ndarray
    has_all_loops: bool = True


def detect(image: np.ndarray) -> np.ndarray:
    """Return the probability of a line, as the views of a series have it."""
    return unet_probability(image, scales=1.0, straight_boundaries=False)[0]


def measure_distances(positions: np.ndarray, shape: tuple[int, int]) -> np.ndarray:
    """Return the distance (H, W) of each pixel from some positions (n, 2), px."""
    pixels = np.rint(positions).astype(int)
    x, y = pixels[((pixels >= 0) & (pixels < shape[::-1])).all(axis=1)].T
    is_free = np.ones(shape, bool)
    is_free[y, x] = False
    return ndimage.distance_transform_edt(is_free) if len(x) else np.full(shape, FAR_PX)


def label_origins(distances: np.ndarray, masks: Sequence[tuple[Origin, np.ndarray]]) -> np.ndarray:
    """Return the origins, from the `distances` of the dislocations; a later mask prevails."""
    origins = np.full(distances.shape, UNKNOWN, np.uint8)
    for origin, mask in masks:
        clearance = CLEAR_OF_PLANE_PX if origin == Origin.PLANE else CLEAR_PX
        origins[mask & (distances > clearance)] = origin
    origins[distances <= CORE_PX] = Origin.DISLOCATION
    return origins


def describe_loop(outline: np.ndarray, is_shown: float, is_seen: bool) -> list[float]:
    """Return a row of `Example.loops` for positions (n, 2) at even steps around a loop."""
    squares, directions = np.linalg.eigh(2 * np.cov(outline.T, bias=True))
    shape = directions * np.sqrt(squares.clip(0)) @ directions.T
    return [*outline.mean(axis=0), *shape[(0, 1, 0), (0, 1, 1)], is_shown, is_seen]
