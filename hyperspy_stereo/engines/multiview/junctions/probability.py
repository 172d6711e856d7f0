"""The probability that lines have reacted at a site, and do not merely pass each other.

At a junction the tensions of the arms balance, so that no line runs straight on, and so do their
Burgers vectors. The weights of these cues come from ``python -m benchmarks fields junctions``.
"""

from __future__ import annotations

from bisect import bisect
from collections.abc import Callable, Sequence
from itertools import combinations, pairwise

import numpy as np
from scipy.special import expit

from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.junctions.contacts import AXIS_WEIGHTS
from hyperspy_stereo.engines.multiview.junctions.rebuilding import Stretch, with_stretches
from hyperspy_stereo.engines.multiview.junctions.sites import Arm, Site
from hyperspy_stereo.engines.multiview.polylines import MIN_POINTS, normalise
from hyperspy_stereo.engines.multiview.visibility.naming import NamedLines
from hyperspy_stereo.geometry.polyline import arc_length

WEIGHTS = {
    "constant": 0.57,
    "deflection": 1.62,  # of the straightest way through the site
    "balance": 3.56,  # probability that three of the vectors can add up
    "sameness": -2.99,  # probability that the two most different arms have one vector
    "steepness": -1.83,  # of the arms: the tracing bends ends along the beam
    "clearance": 2.02,  # from the faces, at which lines may end by themselves
    "gap": -0.28,
}
DEFLECTION_ERROR_RAD = 0.1
FULL_CLEARANCE_PX = 15.0


def estimate_probabilities(cues: np.ndarray) -> np.ndarray:
    """Return the probability (n,) of a junction for each row of `measure_cues`."""
    return expit(cues @ list(WEIGHTS.values()))


def measure_cues(
    geometry: Geometry, sites: Sequence[Site], name: Callable[..., NamedLines]
) -> np.ndarray:
    """Return the cues (n, F) of the `WEIGHTS`; they are NaN if the images give no vectors."""
    cues = np.full((len(sites), len(WEIGHTS)), np.nan)
    if not sites:
        return cues
    stretches = _cut_at_sites(geometry, sites)
    named = name(with_stretches(geometry, stretches), may_cut=False)
    if not named.probability.any():
        return cues
    unsigned = np.add(*np.split(named.probability, 2, axis=1))
    unsigned /= unsigned.sum(axis=1, keepdims=True) + 1e-12
    first, second, third = _find_reactions(named.candidates)
    starts = [(stretch.line, stretch.arcs[0]) for stretch in stretches]

    for row, site in zip(cues, sites, strict=True):
        vectors = unsigned[[bisect(starts, (arm.line, arm.arc)) - 1 for arm in site.arms]]
        deflection = min(_measure_deflection(*pair) for pair in combinations(site.arms, 2))
        chords = np.array([arm.points[-1] - site.contact.position for arm in site.arms])
        top, bottom = geometry.faces.depths(site.position[None])[:, 0]
        clearance = min(site.position[2] - top, bottom - site.position[2])
        row[:] = (
            1,
            np.log(deflection + DEFLECTION_ERROR_RAD),
            max(np.sum(a[first] * b[second] * c[third]) for a, b, c in combinations(vectors, 3)),
            min(a @ b for a, b in combinations(vectors, 2)),
            np.sort(np.abs(normalise(chords)[:, 2]))[2],
            np.clip(clearance / FULL_CLEARANCE_PX, 0, 1),
            site.contact.gap,
        )
    return cues


def _cut_at_sites(geometry: Geometry, sites: Sequence[Site]) -> list[Stretch]:
    """Return the stretches between all sites in their order, so that each arm is named alone."""
    arcs = [arc_length(line) for line in geometry.lines]
    cuts: list[list[int]] = [[] for _ in arcs]
    for site in sites:
        for line, arc in site.contact.arcs.items():
            cuts[line].append(int(np.abs(arcs[line] - arc).argmin()))
    stretches = []
    for line, points in enumerate(geometry.lines):
        starts = [0]
        for cut in sorted(cuts[line]):
            if starts[-1] + MIN_POINTS <= cut < len(points) - MIN_POINTS:
                starts.append(cut)
        for start, last in pairwise([*starts, len(points) - 1]):
            stretches.append(Stretch(line, arcs[line][start : last + 1], points[start : last + 1]))
    return stretches


def _find_reactions(candidates: np.ndarray) -> np.ndarray:
    """Return the indices (3, n) of all vectors of the first half that add up with some signs."""
    sums = candidates[:, None, None] + candidates[:, None] + candidates
    signed = np.argwhere(np.isclose(sums, 0).all(axis=3))
    return np.unique(signed % (len(candidates) // 2), axis=0).T


def _measure_deflection(one: Arm, other: Arm) -> float:
    """Return by how much a line would turn from one arm into another, about in rad."""
    bridge = normalise(AXIS_WEIGHTS * (one.points[0] - other.points[0]))
    return float(np.linalg.norm(one.heading - bridge) + np.linalg.norm(other.heading + bridge))
