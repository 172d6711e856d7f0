"""Whether L lines vanish under S reflections as the Burgers vectors of a crystal do."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.lines.series.verdicts import group_reflections

MISJUDGED_FRACTION = 0.1  # of the lines, whose extinctions are as good as random


def weigh_confirmation(
    visibility: np.ndarray, reflections: np.ndarray, uvw: np.ndarray
) -> np.ndarray:
    """Return the log odds (L,) that lines vanish as the vectors `uvw` do, and not at random.

    The `visibility` (L, S) is 1 where an image shows a line, -1 where it does not, and else 0.
    """
    shows, members = group_reflections(reflections, uvw)
    by_reflection = visibility @ members.T
    kinds, kind_of_line = np.unique(np.sign(by_reflection), axis=0, return_inverse=True)
    log_odds = np.zeros(len(kinds))
    for kind in np.flatnonzero((kinds > 0).any(axis=1)):
        is_judged = kinds[kind] != 0
        patterns = {tuple(each) for each in shows[is_judged].T.tolist() if any(each)}
        n_random_patterns = 2.0 ** is_judged.sum() - 1
        fits = tuple(kinds[kind, is_judged] > 0) in patterns
        gain = fits * n_random_patterns / max(len(patterns), 1)
        log_odds[kind] = np.log((1 - MISJUDGED_FRACTION) * gain + MISJUDGED_FRACTION)
    return log_odds.round(6)[kind_of_line]
