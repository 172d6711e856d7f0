"""One indexing for the orientations that a grain has had in a double-tilt holder.

Each pattern gives an orientation only up to the symmetry of the crystal, and some cannot exclude a
twin. But a holder tilts by some tens of degrees at most, and hardly turns about the beam.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.crystal.symmetry import proper_rotations

MAX_TILT_DEG, MAX_TWIST_DEG = 45.0, 20.0  # from the first scan, within one grain
TILT_SIGMA_DEG, TWIST_SIGMA_DEG = 20.0, 5.0  # between two recordings; the twist is about the beam


class Option(NamedTuple):
    """An orientation (3, 3) of a pattern, and minus the logarithm of its odds against the best."""

    matrix: np.ndarray
    cost: float


class Indexing(NamedTuple):
    """Which of its options a pattern has, and how that follows from the first pattern's."""

    choice: int
    costs: np.ndarray  # of each option by all patterns, relative to the chosen one
    symmetry: np.ndarray  # (3, 3): the chosen matrix times this has the indices of the first
    tilt: float  # degrees
    twist: float


def index_alike(material: Crystal, options: Sequence[Sequence[Option]]) -> list[Indexing]:
    """Choose one of the options of each pattern."""
    symmetries = proper_rotations(material)
    firsts = np.array([option.matrix for option in options[0]])
    # For each pattern, arrays over the options of the first, its own options, and the symmetries.
    angles, costs = [], []
    for of_pattern in options:
        settings = np.array([option.matrix @ symmetries for option in of_pattern])
        angles.append(tilt_and_twist(np.einsum("osij,fkj->fosik", settings, firsts)))
        of_holder = np.square(angles[-1] / (TILT_SIGMA_DEG, TWIST_SIGMA_DEG)).sum(axis=-1) / 2
        costs.append(of_holder + np.array([[option.cost] for option in of_pattern]))
    costs[0][~np.eye(len(firsts), dtype=bool)] = np.inf
    totals = np.sum([cost.min(axis=(1, 2)) for cost in costs], axis=0)
    first = int(totals.argmin())

    indexings = []
    for cost, own_angles in zip(costs, angles, strict=True):
        choice, symmetry = np.unravel_index(cost[first].argmin(), cost[first].shape)
        of_other_patterns = totals - cost.min(axis=(1, 2))
        by_option = (of_other_patterns[:, None] + cost.min(axis=2)).min(axis=0) - totals[first]
        tilt, twist = own_angles[first, choice, symmetry].tolist()
        indexings.append(Indexing(int(choice), by_option, symmetries[symmetry], tilt, twist))
    return indexings


def tilt_and_twist(rotations: np.ndarray) -> np.ndarray:
    """Return by how many degrees (..., 2) rotations (..., 3, 3) tilt the beam and turn about it."""
    tilt = np.arccos(np.clip(rotations[..., 2, 2], -1, 1))
    sine = rotations[..., 1, 0] - rotations[..., 0, 1]
    cosine = rotations[..., 0, 0] + rotations[..., 1, 1]
    return np.degrees(np.stack([tilt, np.abs(np.arctan2(sine, cosine))], axis=-1))
