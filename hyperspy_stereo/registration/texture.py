"""The faint texture of a foil's faces, by which two tilted images correlate at two shifts."""

from __future__ import annotations

import numpy as np
from scipy import fft, ndimage

FINE_SIGMA_PX, COARSE_SIGMA_PX = 0.7, 2.5  # between which the detail of the texture lies
POWER_SIGMA_PX = 1.5  # over which the strength of the detail is measured
USUAL_POWER_QUANTILE = 0.3  # stronger detail is that of lines and boundaries, and is weakened
SPECTRUM_SIGMA_FRACTION = 1 / 60  # of the spectrum's width, over which its power is measured
USUAL_SPECTRUM_QUANTILE = 0.75  # stronger frequencies are those of straight lines


def isolate_texture(image: np.ndarray, is_valid: np.ndarray | None = None) -> np.ndarray:
    """Return the fine detail between the lines, with unit variance, and 0 where it is not valid.

    The result does not depend on the brightness and the offset of the image.
    """
    image = np.asarray(image, float)
    is_valid = np.ones(image.shape, bool) if is_valid is None else is_valid
    fine = ndimage.gaussian_filter(image, FINE_SIGMA_PX)
    detail = fine - ndimage.gaussian_filter(image, COARSE_SIGMA_PX)
    power = ndimage.gaussian_filter(detail**2, POWER_SIGMA_PX)
    usual_power = np.quantile(power[is_valid], USUAL_POWER_QUANTILE)
    detail *= is_valid / (power + usual_power + np.finfo(float).tiny)

    spectrum = fft.fft2(detail)
    sigmas = SPECTRUM_SIGMA_FRACTION * np.array(image.shape)
    power = ndimage.gaussian_filter(np.abs(spectrum) ** 2, sigmas, mode="wrap")
    usual_power = np.quantile(power, USUAL_SPECTRUM_QUANTILE)
    texture = is_valid * fft.ifft2(spectrum / np.sqrt(power + usual_power + 1e-300)).real
    return (texture / (texture[is_valid].std() + 1e-300)).astype(np.float32)
