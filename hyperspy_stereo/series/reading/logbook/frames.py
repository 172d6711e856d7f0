"""The mean of repeated exposures, between which the specimen may have drifted."""

from __future__ import annotations

from typing import Any

import numpy as np
from scipy import ndimage as ndi
from scipy.signal import unit_impulse
from skimage.filters import difference_of_gaussians, window
from skimage.registration import phase_cross_correlation

from hyperspy_stereo.engines.multiview.preparing import binned
from hyperspy_stereo.runtime.cluster import read_locally

COMPARED_SIDE_PX = 256
DETAIL_SIGMAS_PX = (1.5, 6.0)
STEPS_PER_PX = 4  # to which the drift is measured
TAPER = ("tukey", 0.3)
MAX_CHANGE = 0.2  # power of the difference of two frames beyond their noise, over what they share
NOISE_ALLOWANCE = 1.5  # as the noise of a camera is not quite white


def average_frames(frames: Any) -> np.ndarray | None:
    """Return the mean of frames (N, H, W) at the position of the first; None if they differ.

    The frames may be lazy, and are read one at a time.
    """
    total = np.array(read_locally(frames[0]), np.float32)
    counts = np.ones(total.shape, np.float32)
    binning = max(1, min(total.shape) // COMPARED_SIDE_PX)
    first = binned(total, binning).copy()
    taper = window(TAPER, first.shape)
    reference = taper * _details(first)
    for index in range(1, len(frames)):
        frame = np.asarray(read_locally(frames[index]), np.float32)
        drift, *_ = phase_cross_correlation(
            reference,
            taper * _details(binned(frame, binning)),
            upsample_factor=STEPS_PER_PX * binning,
            normalization=None,
        )
        aligned = ndi.shift(frame, binning * drift, cval=np.nan)
        if not _are_alike(first, binned(aligned, binning)):
            return None
        total += np.nan_to_num(aligned)
        counts += np.isfinite(aligned)
    return total / counts


def _details(image: np.ndarray) -> np.ndarray:
    return difference_of_gaussians(image, *DETAIL_SIGMAS_PX, mode="reflect")


def _are_alike(first: np.ndarray, aligned: np.ndarray) -> bool:
    """Return whether two frames differ only by noise, where the second is not NaN."""
    is_shared = np.isfinite(aligned)
    overlap = np.ix_(is_shared.any(axis=1), is_shared.any(axis=0))
    difference = (aligned - first)[overlap]
    # The second difference of white noise has six times its variance.
    noise_variance = np.diff(difference, 2).var() / 6
    noise_power = noise_variance * (_details(unit_impulse(difference.shape, "mid")) ** 2).sum()
    change = _details(difference).var() - NOISE_ALLOWANCE * noise_power
    shared_power = np.mean(_details(first[overlap]) * _details(aligned[overlap]))
    return bool(change <= MAX_CHANGE * shared_power)
