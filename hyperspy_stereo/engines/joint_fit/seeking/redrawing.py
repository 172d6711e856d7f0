"""Draws an arm anew under its image: at any depths, and with any vector of the same g.b.

Contrast repeats with the distance from the exit face, so a line may sit on a wrong fringe, which
no small step leaves. Viterbi's algorithm finds the best of all smooth profiles.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from hyperspy_stereo.engines.joint_fit.joint.arms import resample
from hyperspy_stereo.engines.joint_fit.seeking.following import STEP_NM, Follower, Paths, turn_cost
from hyperspy_stereo.engines.refinement.curves import unit

SHIFTS_NM = np.linspace(-56, 56, 29)  # along the beam
RISES = np.arange(-3, 4)  # by how many of these shifts a step can rise against the present one


@dataclass(frozen=True, eq=False)
class DoubtedArm:
    """The one arm that is `opened`, and the `scan` that shows it best."""

    scan: int
    opened: tuple[int, ...]

    def find_line(self, follower: Follower) -> Paths:
        """Return the best line that has the same image in that scan."""
        state = follower.state
        arm, scan = state.arms[self.opened[0]], state.scans[self.scan]
        nodes = resample(arm.points, STEP_NM)[:, None] + np.outer(SHIFTS_NM, scan.beam)
        origins = np.clip(np.arange(len(SHIFTS_NM))[:, None] - RISES, 0, len(SHIFTS_NM) - 1)
        # (steps, shifts at which they end, rises, 2, 3)
        segments = np.stack(np.broadcast_arrays(nodes[:-1, origins], nodes[1:, :, None]), axis=3)
        directions = unit(segments[..., 1, :] - segments[..., 0, :])
        cosines = np.einsum("szri,szrqi->szrq", directions[1:], directions[:-1, origins])
        costs = turn_cost(cosines)

        alike = np.flatnonzero(scan.orders == scan.orders[arm.vector])
        vectors = np.union1d(np.intersect1d(alike, state.vectors.gliding), [arm.vector])
        lines, scores, flat = [], [], segments.reshape(-1, 2, 3)
        for vector in vectors:
            gains = follower.judge(flat, np.full(len(flat), vector)).scores
            shifts, score = _best_profile(gains.reshape(segments.shape[:3]), costs, origins)
            lines.append(nodes[np.arange(len(nodes)), shifts])
            scores.append(score)
        return Paths(np.array(lines), vectors, np.array(scores)).best(1)


def _best_profile(
    gains: np.ndarray, turn_costs: np.ndarray, origins: np.ndarray
) -> tuple[list[int], float]:
    """Return the number of the shift at each node, and the score of that profile."""
    totals, earlier_rises = gains[0], []
    for of_step, costs in zip(gains[1:], turn_costs, strict=True):
        options = totals[origins] - costs
        earlier_rises.append(options.argmax(axis=2))
        totals = options.max(axis=2) + of_step
    shift, rise = divmod(int(totals.argmax()), len(RISES))
    shifts = [shift]
    for earlier in earlier_rises[::-1]:
        shift, rise = origins[shift, rise], earlier[shift, rise]
        shifts.append(shift)
    return [origins[shift, rise], *shifts[::-1]], float(totals.max())
