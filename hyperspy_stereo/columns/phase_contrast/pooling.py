"""The mean of a film's frames, and whether the crystal stays in place in them."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable

import numpy as np
from scipy import ndimage as ndi

#: Standard deviations of the two Gaussians whose difference keeps lattice fringes, Angstrom.
FRINGE_SIGMAS_ANGSTROM = (0.3, 1.5)
#: Fraction of the fringes of neighbouring frames that all frames of a still film share.
MIN_SHARED_FRACTION = 0.7
#: Standard errors by which a film must miss that fraction to count as moving.
MIN_SIGNIFICANCE = 3.0


def pool_frames(
    frames: Iterable[np.ndarray], pixel: float, lag: int = 1
) -> tuple[np.ndarray, bool]:
    """Return the mean of two or more frames, and whether they show one lattice in one place.

    The frames are read once, and not kept. `pixel` is in Angstrom. Frames that are `lag` apart
    have independent noise.
    """
    total = fringe_total = np.zeros(())
    earlier: deque[np.ndarray] = deque([total], maxlen=lag)
    with_previous, with_earlier = [], []
    for frame in frames:
        image = np.asarray(frame, float)
        fine, coarse = (ndi.gaussian_filter(image, each / pixel) for each in FRINGE_SIGMAS_ANGSTROM)
        fringes = (fine - coarse) / max(abs(image.mean()), 1e-30)
        # The noise of different frames drops out of their products.
        with_previous.append(np.sum(fringes * earlier[0]))
        with_earlier.append(np.sum(fringes * fringe_total))
        total, fringe_total = total + image, fringe_total + fringes
        earlier.append(fringes)

    n_frames, neighbours = len(with_previous), np.array(with_previous[lag:])
    all_pairs = np.sum(with_earlier) / (n_frames * (n_frames - 1) / 2)
    standard_error = neighbours.std() / np.sqrt(len(neighbours))
    least = MIN_SHARED_FRACTION * (neighbours.mean() - MIN_SIGNIFICANCE * standard_error)
    return total / n_frames, bool(all_pairs >= min(least, neighbours.mean()))
