"""Whether the levels of a cleaning still hold for the data, which arithmetic may have changed."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.scan.cleaning.detector_faults import MIN_DARK_FRACTION
from hyperspy_stereo.scan.cleaning.ellipse import disc_radii
from hyperspy_stereo.scan.cleaning.record import CleanScan
from hyperspy_stereo.scan.cleaning.survey import middle_of_scan, sample_of

if TYPE_CHECKING:
    from dask.array import Array

SAMPLE_SHAPE = (2, 8)  # positions
MAX_LEVEL_RATIO = 1.4  # of the disc to what is expected; a crop differs from the whole scan too
DARKEST_FRACTION = 0.08  # of the detector


def levels_hold(stack: np.ndarray | Array, scan: CleanScan) -> bool:
    """Compare a few patterns with the dark level and the brightness that were recorded.

    Only a dark level and a ceiling for spikes depend on them; without these nothing is read.
    """
    cleaning = scan.cleaning
    has_levels = cleaning.dark_level != 0 or cleaning.spike_ceiling is not None
    if not has_levels or cleaning.bright_field is None or not cleaning.bright_field.mean() > 0:
        return True
    sample = np.minimum(sample_of(stack, SAMPLE_SHAPE), cleaning.spike_ceiling or np.inf)
    pattern = sample.mean(axis=0) - cleaning.dark_level
    brightness = cleaning.bright_field[middle_of_scan(stack.shape, SAMPLE_SHAPE)].mean()
    is_good = ~scan.bad_pixels & np.isfinite(pattern)
    in_disc = is_good & (disc_radii(pattern.shape, scan.disc, scan.stretch) < 1)
    darkest = is_good & (scan.pattern <= np.quantile(scan.pattern, DARKEST_FRACTION))
    if not (brightness > 0 and in_disc.any() and darkest.any()):
        return True

    level = scan.pattern[in_disc].mean()
    ratio = pattern[in_disc].mean() / level * cleaning.bright_field.mean() / brightness
    background = scan.pattern[darkest].mean()
    # The background may double or vanish from one part of a specimen to another.
    tolerance = MIN_DARK_FRACTION / 2 * level + abs(background)
    is_floor_kept = abs(pattern[darkest].mean() - background) < tolerance
    return bool(is_floor_kept and 1 / MAX_LEVEL_RATIO < ratio < MAX_LEVEL_RATIO)
