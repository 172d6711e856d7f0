"""The thickness of a foil as a disparity, from the two shifts at which its texture correlates."""

from __future__ import annotations

from itertools import product
from typing import NamedTuple

import numpy as np
from scipy import fft, ndimage, signal

from hyperspy_stereo.registration.texture import isolate_texture

TILE_PX = 256  # within which the faces of a usual wedge keep their disparities
MAX_ROW_SHIFT_PX = 2  # that a registration may have left
MIN_DISTANCE_PX = 4  # of two peaks that can be told apart
MIN_PEAK_SIGMAS, BESIDE_PX = 4.5, 21  # of each peak, above the median of so many shifts about it
MIN_CLEAR_TILES, MIN_CLEAR_FRACTION = 2, 0.4
MIN_VALID_FRACTION = 0.3  # of a tile
PEAK_ERROR_PX = 0.5  # the texture is a layer, and its peaks are found to whole pixels


class FaceParallax(NamedTuple):
    """The mean `distance` of the two faces in px of disparity, and its standard `error`."""

    distance: float
    error: float


def measure_face_parallax(images: np.ndarray, is_clear: np.ndarray) -> FaceParallax | None:
    """Return the parallax of the faces, or None unless much of the field shows both clearly.

    The two `images` (2, H, W) have their parallax along the rows, and `is_clear` marks their pixels
    between the lines.
    """
    edges = [np.linspace(0, side, max(round(side / TILE_PX), 1) + 1) for side in images.shape[1:]]
    spans = [
        list(map(slice, each[:-1].astype(int), each[1:].astype(int), strict=True)) for each in edges
    ]
    distances = []
    for rows, columns in product(*spans):
        tile = np.s_[:, rows, columns]
        if is_clear[tile].mean(axis=(1, 2)).min() >= MIN_VALID_FRACTION:
            distances.append(_distance_of_peaks(images[tile], is_clear[tile]))
    clear = np.array([each for each in distances if each is not None])
    if len(clear) < max(MIN_CLEAR_TILES, MIN_CLEAR_FRACTION * len(distances)):
        return None
    error = np.hypot(clear.std(ddof=1) / np.sqrt(len(clear)), PEAK_ERROR_PX)
    return FaceParallax(float(clear.mean()), float(error))


def _distance_of_peaks(images: np.ndarray, is_clear: np.ndarray) -> int | None:
    """Return that of the correlation along the rows of one tile, if it has two clear ones."""
    left, right = map(isolate_texture, images, is_clear, strict=True)
    product_of_spectra = fft.rfft2(left).conj() * fft.rfft2(right)
    correlation = fft.fftshift(fft.irfft2(product_of_spectra, left.shape), axes=1)
    rows = correlation.take(range(-MAX_ROW_SHIFT_PX, MAX_ROW_SHIFT_PX + 1), axis=0, mode="wrap")
    along_rows = rows[rows.max(axis=1).argmax()]
    # The remains of lines correlate at all depths between the faces, and so give no sharp peak.
    sharpness = along_rows - ndimage.median_filter(along_rows, BESIDE_PX)
    height = MIN_PEAK_SIGMAS * correlation.std()
    peaks, properties = signal.find_peaks(sharpness, height, distance=MIN_DISTANCE_PX)
    if len(peaks) < 2:
        return None
    return int(np.ptp(peaks[np.argsort(properties["peak_heights"])[-2:]]))
