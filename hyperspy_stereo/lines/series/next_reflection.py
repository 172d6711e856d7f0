"""The further reflection that would decide most of the open Burgers vectors of a series."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np
from scipy.spatial.distance import cdist

from hyperspy_stereo.crystal.indices import is_positive, plane_label
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.open_signs import MAX_INDEX_ERROR, vectors_up_to_sign
from hyperspy_stereo.lines.series.verdicts import MIN_VISIBLE_G_DOT_B

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

GOOD_ENOUGH = 0.9  # of the lines that the best reflection decides, for a more convenient one


def advise_reflection(network: LineSet) -> str:
    """Return a phrase that names the reflection to record next; "" if none would decide a line."""
    series, frame = network.series, network.crystal_frame
    reachable = np.reshape(SeriesMetadata(network).reachable_g, (-1, 3))
    if series is None or frame is None or len(reachable) == 0:
        return ""
    firsts = np.searchsorted(network.line_index, range(network.n_lines))
    undecided = firsts[np.isnan(vectors_up_to_sign(network, firsts)[:, 0])]
    uvw = np.array(list(filter(is_positive, series.candidates)))
    distances = np.minimum(cdist(series.candidates, uvw), cdist(series.candidates, -uvw))
    probability = series.probability[undecided] @ (distances < MAX_INDEX_ERROR)
    shows = np.abs(reachable @ uvw.T) > MIN_VISIBLE_G_DOT_B
    counts = count_decided(probability, shows, SeriesMetadata(network).min_probability)
    chosen = np.argmax(counts >= GOOD_ENOUGH * counts.max())
    if round(counts[chosen]) == 0:
        return ""
    return (
        f"g = {plane_label(reachable[chosen].tolist(), frame.hexagonal)} would decide about "
        f"{counts[chosen]:.0f} of the lines without a vector"
    )


def count_decided(probability: np.ndarray, shows: np.ndarray, min_probability: float) -> np.ndarray:
    """Return the expected number (R,) of lines that get a vector from each further reflection.

    The `probability` (L, C) is that of ±b, and each reflection `shows` (R, C) some candidates. The
    doubt that a line is a dislocation at all remains.
    """
    by_outcome = np.array([shows, ~shows])[:, :, None] * probability
    of_outcome = by_outcome.sum(axis=3)
    afterwards = probability.sum(axis=1) * by_outcome.max(axis=3) / (of_outcome + 1e-12)
    is_decided = (afterwards >= min_probability) & (probability.max(axis=1) < min_probability)
    return (of_outcome * is_decided).sum(axis=(0, 2))
