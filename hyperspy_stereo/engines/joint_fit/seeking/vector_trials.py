"""Tries a known course with each vector, moved to where that vector fits best.

The image of a line lies beside its core, on the side that the sign of g.b gives. So another vector
needs another course, and no small step leads from one to the other.
"""

from __future__ import annotations

from dataclasses import dataclass
from itertools import product

import numpy as np

from hyperspy_stereo.engines.joint_fit.joint.arms import resample
from hyperspy_stereo.engines.joint_fit.seeking.following import STEP_NM, Follower, Paths
from hyperspy_stereo.engines.refinement.curves import unit

# Moves across the line that are tried, in the plane of the images and along their mean beam, and
# the standard deviations of their change from one step to the next.
OFFSETS_NM = np.array(list(product(np.linspace(-6.4, 6.4, 9), np.linspace(-13.5, 13.5, 7))))
OFFSET_CHANGE_NM = np.array([1.3, 3.4])
N_FOLLOWED = 2  # vectors with which a line is followed beyond its ends


@dataclass(frozen=True, eq=False)
class KnownCourse:
    """The `points` (m, 3) of a line that was found without any model, by its parallax alone."""

    points: np.ndarray
    opened: tuple[int, ...] = ()

    def find_line(self, follower: Follower) -> Paths:
        """Return the best line near the course, which may go on beyond its ends."""
        return follower.follow_both_ways(try_vectors(follower, self.points).best(N_FOLLOWED))


def try_vectors(follower: Follower, points: np.ndarray) -> Paths:
    """Return a path near a polyline for each vector that glides."""
    state = follower.state
    points, vectors = resample(points, STEP_NM), state.vectors.gliding
    tangents = unit(np.gradient(points, axis=0))
    sideways = unit(np.cross(tangents, np.mean([scan.beam for scan in state.scans], axis=0)))
    normals = np.stack([sideways, np.cross(sideways, tangents)], axis=1)
    nodes = points[:, None] + OFFSETS_NM @ normals
    segments = np.stack([nodes[:-1], nodes[1:]], axis=2).reshape(-1, 2, 3)
    gains = follower.judge(np.tile(segments, (len(vectors), 1, 1)), vectors.repeat(len(segments)))
    by_step = gains.scores.reshape(len(vectors), -1, len(OFFSETS_NM)).swapaxes(0, 1)

    chosen, scores = _best_offsets(by_step.astype(np.float32))
    of_steps = OFFSETS_NM[np.vstack([chosen[:1], chosen, chosen[-1:]])]
    of_points = (of_steps[1:] + of_steps[:-1]) / 2
    return Paths(points + (of_points @ normals).swapaxes(0, 1), vectors, scores)


def _best_offsets(gains: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Return the offsets (steps, K) and scores (K,) for gains (steps, K, offsets), by Viterbi."""
    changes = (OFFSETS_NM[:, None] - OFFSETS_NM) / OFFSET_CHANGE_NM
    costs = np.square(changes).sum(axis=2, dtype=np.float32) / 2
    totals = [gains[0]]
    for of_step in gains[1:]:
        totals.append((totals[-1][:, None] - costs).max(axis=2) + of_step)
    chosen = [totals[-1].argmax(axis=1)]
    for earlier in totals[-2::-1]:
        chosen.append((earlier - costs[chosen[-1]]).argmax(axis=1))
    return np.array(chosen[::-1]), totals[-1].max(axis=1).astype(float)
