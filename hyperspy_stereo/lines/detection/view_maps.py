"""One view of a pair, or a single image, from its preparation to its maps."""

from __future__ import annotations

from enum import IntEnum
from typing import Any, NamedTuple

import numpy as np
from skimage.morphology import skeletonize

from hyperspy_stereo.image.burnt_in import picture_rows
from hyperspy_stereo.image.ridge_detector import STRICT, ridge_probability
from hyperspy_stereo.lines.detection.drawings import find_drawings
from hyperspy_stereo.lines.detection.neural_detector import detect_image
from hyperspy_stereo.lines.detection.polarity import AUTOMATIC, Polarity, find_polarity


class Removed(IntEnum):
    """Why a pixel has no line: it shows no specimen, or a line that is no dislocation."""

    NOTHING = 0
    DRAWING = 1
    LOOK_ALIKE = 2


class ViewMaps(NamedTuple):
    """The probabilities (H, W) of lines and boundaries, and what was `Removed` at each pixel.

    The `polarity` is None unless it was measured.
    """

    line: np.ndarray
    boundary: np.ndarray
    removed: np.ndarray
    polarity: Polarity | None


def detect_view(
    image: np.ndarray,
    other: np.ndarray | None,
    valid: np.ndarray | None,
    method: str,
    settings: dict[str, Any],
) -> ViewMaps:
    """Return the maps of an image by the `method` "unet" or "ridge", with its `settings`.

    Drawings are sought if there is an `other` image, which may be the image itself. Otherwise the
    image is the view of a scan, and `valid` may say which of its pixels were scanned.
    """
    device = settings.get("device")
    line, boundary = np.zeros((2, *image.shape), np.float32)
    removed = np.zeros(image.shape, np.uint8)
    rows = slice(None)
    if other is not None:
        is_drawn = find_drawings(image, other, device)
        removed[is_drawn] = Removed.DRAWING
        rows = picture_rows(is_drawn)
        valid = ~is_drawn[rows]
    if method == "ridge":
        line[rows], boundary[rows] = ridge_probability(image[rows], valid=valid, **settings)
        return ViewMaps(line, boundary, removed, None)

    polarity = None
    if settings["polarity"] == AUTOMATIC:
        polarity = find_polarity(image[rows], valid, device)
        settings = settings | {"polarity": polarity.name}
    detection = detect_image(image[rows], valid=valid, **settings)
    line[rows], boundary[rows] = detection.line, detection.boundary
    removed[rows][detection.removed > STRICT] = Removed.LOOK_ALIKE
    return ViewMaps(line, boundary, removed, polarity)


def measure_removed_fraction(is_line: np.ndarray, removed: np.ndarray) -> float:
    """Return the fraction of all detected length that was removed as look-alikes."""
    is_look_alike = removed == Removed.LOOK_ALIKE
    if not is_look_alike.any():
        return 0.0
    removed_length = np.count_nonzero(skeletonize(is_look_alike))
    return removed_length / (removed_length + np.count_nonzero(skeletonize(is_line)))
