"""The input of the network that finds columns, in training and in use."""

from __future__ import annotations

import numpy as np
from scipy import fft

#: Pixel of the images that the network sees, Angstrom.
PIXEL = 0.25
#: Most atoms in a column that the network distinguishes; thicker ones count as this many.
MOST = 12
#: Highest signal-to-noise ratio that it has learned from.
CLEAREST = 8.0
#: Contrast of a column, as a share of the vacuum's intensity.
CONTRAST = 0.3
#: Side of the windows in which a lattice is sought, px.
WINDOW = 128
#: Power of a Fourier component over that of the noise, at which half of it is kept.
BRAGG_POWER_RATIO = 6.0


def network_input(image: np.ndarray, noise: float) -> np.ndarray:
    """(3, H, W) input of the network: the image, 1 in vacuum, its noise level and its fringes."""
    # scaling to a noise of one would hide the dose, which decides how a column looks
    scale = np.hypot(noise, CONTRAST)
    level = np.full(image.shape, noise / scale, np.float32)
    fringes = filter_fringes(image, noise) / CONTRAST
    return np.stack([(image - 1) / scale, level, fringes], dtype=np.float32)


def filter_fringes(image: np.ndarray, noise: float) -> np.ndarray:
    """Return what stands out of the noise in the Fourier transforms of overlapping windows.

    A lattice shows there at doses at which each of its columns is lost in the noise.
    """
    hop = WINDOW // 2
    padding = [(hop, hop + -size % hop) for size in image.shape]
    padded = np.pad((image - image.mean()).astype(np.float32), padding)
    is_recorded = np.pad(np.ones(image.shape, bool), padding)
    # Applied twice, these windows add up to one.
    taper = np.sin(np.pi * (np.arange(WINDOW, dtype=np.float32) + 0.5) / WINDOW)
    window = np.outer(taper, taper)
    fringes = np.zeros_like(padded)
    for top in range(0, padded.shape[0] - hop, hop):
        for left in range(0, padded.shape[1] - hop, hop):
            part = np.s_[top : top + WINDOW, left : left + WINDOW]
            spectrum = fft.rfft2(padded[part] * window)
            noise_power = np.float32(noise**2) * np.sum(window[is_recorded[part]] ** 2)
            excess = (np.abs(spectrum) ** 2 / (BRAGG_POWER_RATIO * noise_power)) ** 3
            fringes[part] += window * fft.irfft2(spectrum * (1 - 1 / (1 + excess)))
    return fringes[hop : hop + image.shape[0], hop : hop + image.shape[1]]
