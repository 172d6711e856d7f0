"""The part of the images of segments in which their geometry is measured."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.scan.segments import amplifiers

MIN_SIDE_PX, MAX_SIDE_PX = 32, 256  # of the part of the images that is compared
MAX_DEAD_FRACTION = 0.25  # of the segments
MAX_BLANK_CORRELATION, MIN_CLEAR_CORRELATION = 0.03, 0.2  # of neighbouring rows of an image


def sample_middle(images: np.ndarray, side: int, binning: int) -> np.ndarray | None:
    """Return the binned middle (S, h, w) of the recorded images; None if one of them is unfit."""
    binning = max(min(binning, min(images.shape[1:]) // MIN_SIDE_PX), 1)
    height, width = (min(size // binning, side) for size in images.shape[1:])
    top, left = (np.array(images.shape[1:]) - (binning * height, binning * width)) // 2
    part = images[:, top : top + binning * height, left : left + binning * width]
    part = np.asarray(part, np.float32).reshape(-1, height, binning, width, binning)
    part = part.mean(axis=(2, 4))
    is_dead = np.ptp(part, axis=(1, 2)) == 0
    if not np.isfinite(part).all() or is_dead.mean() > MAX_DEAD_FRACTION:
        return None  # the detection says what is wrong
    part[is_dead] = _draw_stand_ins(part[~is_dead], is_dead.sum())
    if (opposite := amplifiers.find_opposite_images(part)) is not None:
        raise ValueError(
            f"Images {opposite[0]} and {opposite[1]} are each other's negatives, as differences "
            "of segments such as A-C and C-A are. Depths need the intensity of each segment: save "
            "and give those."
        )
    return part


def replace_blank(images: np.ndarray) -> None:
    """Put stand-ins in the place of a few images (S, h, w) that show only noise."""
    # Noise fits any direction badly, and would push the other segments out of their places.
    is_blank = _find_blank(images)
    if is_blank.mean() <= MAX_DEAD_FRACTION:
        images[is_blank] = _draw_stand_ins(images[~is_blank], is_blank.sum())


def _find_blank(images: np.ndarray) -> np.ndarray:
    """Return which images show only noise, where most of them clearly show something."""
    centred = images - images.mean(axis=(1, 2), keepdims=True)
    covariance = np.mean(centred[:, 1:] * centred[:, :-1], axis=(1, 2))
    correlation = covariance / centred.var(axis=(1, 2))
    return (correlation < MAX_BLANK_CORRELATION) & (np.median(correlation) > MIN_CLEAR_CORRELATION)


def _draw_stand_ins(images: np.ndarray, count: int) -> np.ndarray:
    """Return images for dead segments that favour no direction: the others' mean, in noise."""
    noise = np.median(np.abs(np.diff(images, axis=2)))
    shape = count, *images.shape[1:]
    return images.mean(axis=0) + noise * np.random.default_rng(0).standard_normal(shape)
