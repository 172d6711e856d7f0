"""Images in which many pixels have no electron, so that their noise is far from normal."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
from scipy import ndimage

MIN_EMPTY_FRACTION = 0.003  # of the pixels; that is a mean of about six electrons
MAX_EMPTY_RATIO = 1.6  # between the empty pixels that there are and those that counting predicts
MAX_ROUNDING = 0.15  # electrons, in the mean; values that are no counts need 0.25
LEVEL_SIGMA_PX = 3.0


class Electrons(NamedTuple):
    """The `counts` of some images, each of which adds `gain` to a pixel; that may be negative."""

    counts: np.ndarray
    gain: float

    def draw_thinning(self, rng: np.random.Generator, kept_fraction: float) -> np.ndarray:
        """Return how the images change if a random fraction of the electrons stands for all."""
        kept = rng.binomial(self.counts, kept_fraction)
        return (self.gain * (kept / kept_fraction - self.counts)).astype(np.float32)


def find_sparse_counts(views: np.ndarray, known: np.ndarray) -> Electrons | None:
    """Return the electrons of images (V, H, W), if their `known` pixels (H, W) have only a few."""
    for sign in (1, -1):
        values = sign * views.astype(np.float32)
        values = np.where(known, values - values[:, known].min(), 0)
        is_empty = (values == 0) & known
        # Margins are empty too, but without a single electron.
        is_lit = ndimage.maximum_filter(values, (1, 9, 9)) > 0
        is_counted = known & is_lit
        if not is_counted.any() or is_empty[is_counted].mean() < MIN_EMPTY_FRACTION:
            continue
        gain = _measure_gain(values, is_counted)
        if gain is None:
            continue
        sigma = 0, LEVEL_SIGMA_PX, LEVEL_SIGMA_PX
        weights = ndimage.gaussian_filter(is_counted.astype(np.float32), sigma)
        levels = ndimage.gaussian_filter(values, sigma)[is_counted] / weights[is_counted]
        ratio = is_empty[is_counted].mean() / max(np.exp(-levels / gain).mean(), 1e-30)
        if 1 / MAX_EMPTY_RATIO < ratio < MAX_EMPTY_RATIO:
            return Electrons(np.rint(values / gain).astype(np.int64), sign * gain)
    return None


def _measure_gain(values: np.ndarray, is_counted: np.ndarray) -> float | None:
    """Return the value of one electron, if the values are whole multiples of it."""
    is_pair = is_counted[..., 1:] & is_counted[..., :-1]
    differences = np.diff(values, axis=-1)[is_pair]
    sums = (values[..., 1:] + values[..., :-1])[is_pair]
    # The variance of shot noise is its mean times the gain.
    by_noise = float(np.sum(differences**2) / max(np.sum(sums), 1e-30))
    singles = values[np.abs(values - by_noise) < by_noise / 2]
    if len(singles) == 0:
        return None
    gain = float(np.median(singles))
    few = values[(values > 0) & (values < 3.5 * gain)] / gain
    return gain if np.mean(np.abs(few - np.rint(few))) < MAX_ROUNDING else None
