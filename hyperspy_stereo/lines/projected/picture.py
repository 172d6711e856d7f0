"""The micrograph and the valid area that a result keeps for its figures."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy import ndimage

from hyperspy_stereo.geometry.ellipses import scale_ellipses
from hyperspy_stereo.image.fingerprint import image_fingerprint
from hyperspy_stereo.image.grey_levels import to_grey_levels
from hyperspy_stereo.lines.detection.area.valid_area import fill_missing
from hyperspy_stereo.neural.tiles import binned, unbinned

MAX_PICTURE_PX = 1400  # along a side, beyond which the picture of a result is binned
MIN_SAME_CORRELATION = 0.97  # of two parts of one image, each with its own stretch of contrast
BLANK_PX = 7  # the side of a square of equal pixels, which noise does not leave
EDGE_PX = 9  # beside a blank part, within which all images of that outline look alike
MIN_SPECIMEN_FRACTION = 0.03


class Picture(NamedTuple):
    """A micrograph as a result keeps it.

    Attributes
    ----------
    grey : (h, w) uint8 ndarray
        The image with its contrast stretched.
    is_valid : (h, w) bool ndarray
        The area that counts.
    binning : int
        Pixels of the given image along the side of one of these.
    pixel_size : float
        Size of a pixel of the given image, in the unit of the lines.
    origin, signs : (float, float)
        x and y of the first pixel, and whether they rise (1) or fall (-1) from it.
    all_pixels : (H, W) uint8 ndarray or None
        All pixels of an image that is binned, for the figure of a paper.
    thickness : (h, w) ndarray or None
        A map of the thickness on the pixels of `grey`, in the unit of the lines.
    """

    grey: np.ndarray
    is_valid: np.ndarray
    binning: int
    pixel_size: float
    origin: tuple[float, float] = (0.0, 0.0)
    signs: tuple[float, float] = (1.0, 1.0)
    all_pixels: np.ndarray | None = None
    thickness: np.ndarray | None = None

    @classmethod
    def of_image(cls, image: np.ndarray, is_valid: np.ndarray, pixel_size: float) -> Picture:
        """Return the picture of an image and of its valid area."""
        binning = -(-max(image.shape) // MAX_PICTURE_PX)
        filled = fill_missing(image)
        grey = to_grey_levels(binned(filled, binning))
        picture = cls(grey, is_valid[::binning, ::binning], binning, pixel_size)
        return picture._replace(all_pixels=to_grey_levels(filled)) if binning > 1 else picture

    def at_own_resolution(self) -> Picture:
        """Return the picture with all pixels of its image, if it has kept them."""
        if self.all_pixels is None:
            return self
        is_valid = unbinned(self.is_valid, self.binning, self.all_pixels.shape)
        return Picture(self.all_pixels, is_valid, 1, self.pixel_size, self.origin, self.signs)

    def take_fingerprint(self) -> str:
        """Return a text for `is_same_image`, to which blank parts and their edges add nothing."""
        is_blank = ndimage.morphological_gradient(self.grey, BLANK_PX) == 0
        is_specimen = ~ndimage.maximum_filter(is_blank, BLANK_PX + 2 * EDGE_PX)
        is_drawing = is_specimen.mean() < MIN_SPECIMEN_FRACTION  # which has no noise
        return image_fingerprint(self.grey, None if is_drawing else is_specimen)

    def to_positions(self, lines: Sequence[np.ndarray]) -> list[np.ndarray]:
        """Return lines (n, 2) in px of the given image as positions on its axes."""
        step = self.pixel_size * np.array(self.signs)
        return [line * step + self.origin for line in lines]

    def to_pixels(self, lines: Sequence[np.ndarray]) -> list[np.ndarray]:
        """Undo `to_positions`."""
        step = self.pixel_size * np.array(self.signs)
        return [(line - self.origin) / step for line in lines]

    def place_ellipses(self, ellipses: np.ndarray) -> np.ndarray:
        """Return ellipses (n, 5) in px of the given image as those on its axes."""
        return scale_ellipses(ellipses, self.pixel_size, self.signs) + np.pad(self.origin, (0, 3))

    def ellipses_in_pixels(self, ellipses: np.ndarray) -> np.ndarray:
        """Undo `place_ellipses`."""
        shifted = ellipses - np.pad(self.origin, (0, 3))
        return scale_ellipses(shifted, 1 / self.pixel_size, self.signs)

    def measure_shared_fraction(self, other: Picture) -> float:
        """Return the fraction of the smaller valid area that both have from the same image."""
        step = self.binning * self.pixel_size
        if not np.isclose(step, other.binning * other.pixel_size) or self.signs != other.signs:
            return 0.0
        shift = np.rint(np.subtract(other.origin, self.origin) * self.signs / step)
        shift = shift[::-1].astype(int)
        first = np.maximum(shift, 0)
        last = np.maximum(np.minimum(self.grey.shape, shift + other.grey.shape), first)
        own, theirs = (
            tuple(map(slice, first - each, last - each, strict=True)) for each in (0, shift)
        )
        is_shared = self.is_valid[own] & other.is_valid[theirs]
        greys = self.grey[own][is_shared], other.grey[theirs][is_shared]
        if not is_shared.any() or min(map(np.ptp, greys)) == 0:
            return 0.0
        is_same = np.corrcoef(greys)[0, 1] > MIN_SAME_CORRELATION
        return float(is_same * is_shared.sum() / min(self.is_valid.sum(), other.is_valid.sum()))
