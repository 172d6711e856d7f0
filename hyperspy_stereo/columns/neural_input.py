"""The input of the network that finds columns, in training and in use."""

from __future__ import annotations

import numpy as np

#: Pixel of the images that the network sees, Angstrom.
PIXEL = 0.25
#: Most atoms in a column that the network distinguishes; thicker ones count as this many.
MOST = 12
#: Highest signal-to-noise ratio that it has learned from.
CLEAREST = 8.0
#: Contrast of a column, as a share of the vacuum's intensity.
CONTRAST = 0.3


def network_input(image: np.ndarray, noise: float) -> np.ndarray:
    """(2, H, W) input of the network: the image, 1 in vacuum, and its noise level."""
    # scaling to a noise of one would hide the dose, which decides how a column looks
    scale = np.hypot(noise, CONTRAST)
    level = np.full(image.shape, noise / scale, np.float32)
    return np.stack([((image - 1) / scale).astype(np.float32), level])
