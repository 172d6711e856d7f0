"""An image as if it had recorded half of the electrons.

If an image has the noise e, and n is drawn from the same normal distribution, then e + n has twice
the variance. That needs no counts, and keeps every pixel.
"""

from __future__ import annotations

import numpy as np
from scipy import ndimage, stats

# Interpolation and a camera's blur hide noise from single pixels, but not from blocks of them.
BLOCK_PX = 2
SECOND_DIFFERENCE_GAIN = 6.0  # of the standard deviation of noise, along both axes together
MAX_LEVELS, MIN_BLOCKS_PER_LEVEL = 8, 400  # of intensity, at each of which noise is measured
MAX_MEASURED_BLOCKS = 20_000


def halve_dose(images: np.ndarray, inside: np.ndarray | None = None) -> np.ndarray:
    """Return images (V, H, W) with twice their variance of noise, as far as they are `inside`."""
    rng = np.random.default_rng(0)
    noisier = images.astype(np.float32)
    for image in noisier:
        image += measure_noise(image, inside) * rng.standard_normal(image.shape, np.float32)
    return noisier


def measure_noise(image: np.ndarray, inside: np.ndarray | None = None) -> np.ndarray:
    """Return the standard deviation of the noise in each pixel, as a function of its intensity."""
    inside = np.ones(image.shape, bool) if inside is None else inside
    blocks = _average_blocks(image)
    residuals = np.diff(np.diff(blocks, 2, axis=0), 2, axis=1)
    levels = ndimage.uniform_filter(blocks, 3)[1:-1, 1:-1]
    # Margins and saturated areas have no noise, and tell nothing of that in the specimen.
    is_blank = ndimage.maximum_filter(blocks, 3) == ndimage.minimum_filter(blocks, 3)
    is_unfit = is_blank | (_average_blocks(inside) < 1)
    is_measured = ~ndimage.maximum_filter(is_unfit, 3)[1:-1, 1:-1]
    if not is_measured.any():
        return np.zeros(image.shape, np.float32)

    stride = 1 + np.count_nonzero(is_measured) // MAX_MEASURED_BLOCKS
    levels, residuals = levels[is_measured][::stride], np.abs(residuals[is_measured][::stride])
    n_levels = np.clip(len(levels) // MIN_BLOCKS_PER_LEVEL, 1, MAX_LEVELS)
    groups = np.array_split(np.argsort(levels), n_levels)
    centres = [levels[group[len(group) // 2]] for group in groups]
    medians = np.array([np.median(residuals[group]) for group in groups])
    sigmas = BLOCK_PX * medians / (SECOND_DIFFERENCE_GAIN * stats.norm.ppf(0.75))

    block_sigmas = np.interp(ndimage.uniform_filter(blocks, 3), centres, sigmas) * ~is_blank
    rows, columns = (np.arange(size) // BLOCK_PX for size in image.shape)
    in_pixels = block_sigmas.take(rows, 0, mode="clip").take(columns, 1, mode="clip")
    return (in_pixels * inside).astype(np.float32)


def _average_blocks(image: np.ndarray) -> np.ndarray:
    height, width = np.array(image.shape) // BLOCK_PX
    whole_blocks = image[: BLOCK_PX * height, : BLOCK_PX * width]
    return whole_blocks.reshape(height, BLOCK_PX, width, BLOCK_PX).mean(axis=(1, 3))
