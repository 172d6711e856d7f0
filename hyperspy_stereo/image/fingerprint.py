"""A few hundred bytes by which an image is recognised, whatever its gain, offset or type."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from functools import lru_cache

import numpy as np
from scipy import ndimage

DETAIL_SIGMAS_PX = (0.7, 3.0)  # slower changes are shared by all images of one microscope
MAX_SAMPLES = 64  # along each side
MIN_AGREEMENT = 0.8  # fraction of the samples; unrelated images agree in 0.45 to 0.6


def image_fingerprint(image: np.ndarray, mask: np.ndarray | None = None) -> str:
    """Return the shape of an image, and which pixels of a mask are brighter than their surround."""
    values = np.nan_to_num(np.asarray(image, np.float32))
    row_step, column_step = -(-np.array(values.shape) // MAX_SAMPLES)

    def sample_blurred(sigma: float) -> np.ndarray:
        columns = ndimage.gaussian_filter1d(values, sigma, axis=1)[:, ::column_step]
        return ndimage.gaussian_filter1d(columns, sigma, axis=0)[::row_step]

    is_bright = np.greater(*map(sample_blurred, DETAIL_SIGMAS_PX))
    if mask is not None:
        is_bright &= mask[::row_step, ::column_step]
    return f"{values.shape[0]}x{values.shape[1]} {np.packbits(is_bright).tobytes().hex()}"


def is_same_image(first: str, second: str) -> bool:
    """Return whether two fingerprints are those of one image."""
    first_shape, first_bits, n_samples = _parse(first)
    second_shape, second_bits, _ = _parse(second)
    if first_shape != second_shape:
        return False
    # Half of the samples are bright, but none in blank parts, whose agreement says nothing.
    n_telling = min(first_bits.bit_count() + second_bits.bit_count(), n_samples)
    return (first_bits ^ second_bits).bit_count() <= (1 - MIN_AGREEMENT) * n_telling


@lru_cache(maxsize=4096)  # a study compares all its images after each click
def _parse(fingerprint: str) -> tuple[str, int, int]:
    shape, digits = fingerprint.split()
    return shape, int(digits, 16), 4 * len(digits)  # 4 samples in a hexadecimal digit


def digest_of(values: Iterable[object]) -> str:
    """Return a short text that changes with any bit of some arrays and plain values."""
    digest = hashlib.blake2b(digest_size=8)
    for value in values:
        if isinstance(value, np.ndarray):
            digest.update(repr(value.shape).encode())
            digest.update(np.ascontiguousarray(value).ravel().view(np.uint8).data)
        else:
            digest.update(repr(value).encode())
    return digest.hexdigest()
