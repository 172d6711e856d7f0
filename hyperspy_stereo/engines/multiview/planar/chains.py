"""Where a detected curve is a chain of neighbouring defects, such as loops that are seen on edge.

A dislocation can have gaps in its contrast, and corners too. But it has one Burgers vector, so that
the stretches on both sides of such a joint are alike, and vanish in the same images.
"""

from __future__ import annotations

import numpy as np
from scipy.signal import find_peaks

from hyperspy_stereo.engines.multiview.polylines import normalise

MIN_LINK_POINTS = 4
MAX_LINK_POINTS = 20  # a longer one is a line, whose contrast may well fade towards its end
MAX_GAP_HEIGHT = 0.4  # of the ridge, relative to the lower one of its two neighbouring crests
MIN_CORNER_DEG = 45.0
CORNER_POINTS = 2  # before and after a point, between which a curve turns
MIN_LINK_CHANGE = 0.6  # of the mean probability of a line in any view, between two links


def _find_joints(curve: np.ndarray, heights: np.ndarray) -> np.ndarray:
    """Return the indices of the gaps and corners of a curve (n, 2), by its ridge `heights` (n,)."""
    if len(curve) <= 2 * MIN_LINK_POINTS:
        return np.zeros(0, int)
    heights = heights.clip(0)
    dips, of_dips = find_peaks(-heights, prominence=0, wlen=4 * MIN_LINK_POINTS)
    depths = of_dips["prominences"] / (of_dips["prominences"] + heights[dips] + 1e-9)
    sharpness = np.zeros(len(curve))  # above 1 at a joint
    sharpness[dips] = depths / (1 - MAX_GAP_HEIGHT)

    chords = normalise(curve[CORNER_POINTS:] - curve[:-CORNER_POINTS])
    cosines = np.sum(chords[CORNER_POINTS:] * chords[:-CORNER_POINTS], axis=1)
    turns = np.pad(np.degrees(np.arccos(cosines.clip(-1, 1))), CORNER_POINTS)
    sharpness = np.maximum(sharpness, turns / MIN_CORNER_DEG)
    sharpness[:MIN_LINK_POINTS] = sharpness[-MIN_LINK_POINTS:] = 0
    return find_peaks(sharpness, height=1, distance=MIN_LINK_POINTS)[0]


def cut_chain(curve: np.ndarray, heights: np.ndarray, detection: np.ndarray) -> list[int]:
    """Return the indices of the points at which a curve (n, 2) passes from a defect to another.

    These are the joints between short links that differ in the `heights` (n,) of their own ridge,
    or in their `detection` (S, n) in any view.
    """
    joints = _find_joints(curve, heights)
    of_links = np.array([link.mean(axis=1) for link in np.split(detection, joints, axis=1)])
    changes = np.abs(np.diff(of_links, axis=0)).max(axis=1, initial=0)
    contrasts = np.array([np.median(link) for link in np.split(heights, joints)])
    fainter, clearer = np.sort([contrasts[:-1], contrasts[1:]], axis=0)
    is_cut = (changes >= MIN_LINK_CHANGE) | (fainter < MAX_GAP_HEIGHT * clearer)
    is_short = np.diff([0, *joints, len(curve)]) <= MAX_LINK_POINTS
    return joints[is_cut & is_short[:-1] & is_short[1:]].tolist()
