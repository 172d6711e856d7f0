"""Cuts all arms, chooses vectors and meetings together, and links the pieces to new arms."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from hyperspy_stereo.engines.joint_fit.joint.arms import LOOSE, Arm
from hyperspy_stereo.engines.joint_fit.joint.evidence import Evidence
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.moves.ends import settle_ends
from hyperspy_stereo.engines.joint_fit.topology.meetings import Ends, Meeting
from hyperspy_stereo.engines.joint_fit.topology.pieces import cut_into_pieces
from hyperspy_stereo.engines.joint_fit.topology.programme import choose_meetings
from hyperspy_stereo.geometry.polyline import arc_length

# Minus the logarithm of the odds of an end: on a face or beyond all fields, beyond some fields, and
# within the crystal.
LEAVING_COST, UNSEEN_COST, LOOSE_COST = 1.5, 4.0, 7.0
FACE_SIGMAS_NM = 13.0, 6.0  # of an end about either face; lines fade below the entrance face
BORDER_NM = 6.0  # within which an end is on the border of a field
BLEND_NM = 12.0  # over which a piece is bent to its node


def relink(state: JointState, evidence: Sequence[Evidence]) -> list[Arm]:
    """Return the likeliest network along the present arms; it conserves b in every junction."""
    if not state.arms:
        return []
    pieces = cut_into_pieces(state.arms, evidence, state.vectors)
    ends = Ends(pieces, state.vectors)
    meetings = list(ends.list_meetings(_costs_alone(state, ends.tips)))
    chosen = choose_meetings(meetings, np.array([piece.log_odds for piece in pieces]))
    node_of = {end: node for node, meeting in enumerate(chosen) for end in meeting.ends}

    arms = []
    for chain in _follow_links(chosen):
        parts = []
        for end in chain:
            backwards = lead_to(ends.inwards[end], chosen[node_of[end]].point)[::-1]
            parts.append(lead_to(backwards, chosen[node_of[end ^ 1]].point)[::-1])
        start = chosen[node_of[chain[0]]]
        vector = state.vectors.outwards(start.vectors[start.ends.index(chain[0])], chain[0] % 2)
        longest = max(chain, key=lambda end: len(ends.inwards[end]))
        split = pieces[longest // 2].splits[state.vectors.outwards(vector, longest % 2)]
        first, last = (
            node if len(chosen[node].ends) > 1 else LOOSE
            for node in (node_of[chain[0]], node_of[chain[-1] ^ 1])
        )
        arms.append(Arm(np.vstack(parts), vector, (first, last), split))
    return settle_ends(state, arms)


def _costs_alone(state: JointState, tips: np.ndarray) -> np.ndarray:
    """Return the cost of each of some ends (n, 3) if it meets no other."""
    is_upper = tips[:, 2] < state.faces.middle(tips)
    off_face = np.maximum(state.faces.clearance(tips), 0) / np.where(is_upper, *FACE_SIGMAS_NM)
    is_seen = np.array([s.is_fitted(tips) & (s.margin(tips) > BORDER_NM) for s in state.scans])
    by_field = np.where(is_seen.all(axis=0), LOOSE_COST, UNSEEN_COST)
    by_field[~is_seen.any(axis=0)] = LEAVING_COST
    return np.minimum(LEAVING_COST + off_face**2 / 2, by_field)


def _follow_links(meetings: Sequence[Meeting]) -> list[list[int]]:
    """Return for each chain of linked pieces the ends at which it enters them."""
    partners: dict[int, int] = {}
    for meeting in meetings:
        if meeting.is_link:
            one, other = meeting.ends
            partners |= {one: other, other: one}
    chains, used = [], set()
    # Chains begin at ends without a link. What is left after them is closed.
    ends = [end for meeting in meetings for end in meeting.ends]
    for start in sorted(ends, key=lambda end: (end in partners, end)):
        chain, end = [], start
        while end >= 0 and end // 2 not in used:
            used.add(end // 2)
            chain.append(end)
            end = partners.get(end ^ 1, -1)
        if chain:
            chains.append(chain)
    return chains


def lead_to(points: np.ndarray, node: np.ndarray) -> np.ndarray:
    """Return a polyline that begins in a node, and is as it was further on."""
    distances = np.linalg.norm(points[: (len(points) + 1) // 2] - node, axis=1)
    points = points[distances.argmin() :]
    n_replaced = np.searchsorted(arc_length(points), min(distances.min(), BLEND_NM))
    return np.vstack([node, points[np.clip(n_replaced, 1, len(points) - 1) :]])
