"""Removes what better lines explain: the crests of two lines also meet where no line is."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import compress, pairwise

import numpy as np

from hyperspy_stereo.engines.multiview.certainty import assess_lines
from hyperspy_stereo.engines.multiview.coverage import measure_coverage
from hyperspy_stereo.engines.multiview.polylines import MIN_POINTS, Polylines
from hyperspy_stereo.engines.multiview.sightings import sight_lines
from hyperspy_stereo.engines.multiview.slab import Slab
from hyperspy_stereo.engines.multiview.tracing.evidence import Evidence
from hyperspy_stereo.engines.multiview.views.line_view import LineView

# In log odds.
POINT_COST = 1.3
MIN_SCORE = 11.0
RANK_PRIOR_POINTS = 30  # added to the length of a line, so that long lines come first
MIN_PROBABILITY = 0.45  # of a point that is kept
MAX_PARALLAX_SIGMA_PX = 50.0  # beyond it a line runs along all parallax, or only one view shows it
# Fringes and boundaries leave curves that no line explains, and which match by chance. A line needs
# this many points in other views than its best one, times the unexplained fraction of the curves.
CHANCE_POINTS = 28.0
MAX_BRIDGED_POINTS = 12  # of an uncertain stretch whose depth follows from both of its sides


def prune_lines(lines: Sequence[np.ndarray], evidence: Evidence) -> list[np.ndarray]:
    """Return of each line, the best first, the stretch that better lines leave unexplained."""
    stacked = Polylines(lines)
    is_shown = evidence.find_shown(stacked)
    weights = is_shown * evidence.weights[:, None]
    support = np.sum(weights * evidence.read(stacked.points, stacked.tangents), axis=0)
    ranks = stacked.sum(support) / (stacked.sizes + RANK_PRIOR_POINTS)
    remaining = evidence.copy()
    kept = []
    for number in np.argsort(-ranks):
        indices = stacked.starts[number] + np.arange(stacked.sizes[number])
        log_odds = remaining.read(stacked.points[indices], stacked.tangents[indices])
        gains = np.sum(weights[:, indices] * log_odds, axis=0) - POINT_COST
        totals = np.append(0, np.cumsum(gains))
        stop = np.argmax(totals - np.minimum.accumulate(totals))
        start = np.argmin(totals[: stop + 1])
        if totals[stop] - totals[start] > MIN_SCORE and stop - start >= MIN_POINTS:
            indices = indices[start:stop]
            kept.append(stacked.points[indices])
            remaining.claim(kept[-1], stacked.tangents[indices], is_shown[:, indices])
    return kept


def keep_certain(
    lines: Sequence[np.ndarray],
    views: Sequence[LineView],
    cameras: np.ndarray,
    groups: np.ndarray,
    faces: Slab,
) -> list[np.ndarray]:
    """Return the stretches that are probable, and whose depth the parallax gives."""
    if not lines:
        return []
    stacked = Polylines(lines)
    sightings = sight_lines(stacked, views, cameras)
    certainty = assess_lines(stacked, sightings, cameras, groups, faces)
    is_kept = (certainty.probabilities > MIN_PROBABILITY) & ~certainty.is_double
    is_kept &= certainty.parallax_sigmas < MAX_PARALLAX_SIGMA_PX
    for before, after in pairwise(stacked.stretches(is_kept)):
        last, first = before[-1], after[0]
        if stacked.line[last] == stacked.line[first] and first - last <= MAX_BRIDGED_POINTS:
            is_kept[last:first] = True

    explained, counted = measure_coverage(views, cameras, faces, stacked)
    min_points = CHANCE_POINTS * (1 - explained.sum() / max(counted.sum(), 1))
    support = sightings.matches * sightings.lengths
    runs = stacked.stretches(is_kept)
    by_view = [support[:, run].sum(axis=1) for run in runs]
    is_confirmed = [points.sum() - points.max() > min_points for points in by_view]
    return [stacked.points[run] for run in compress(runs, is_confirmed)]
