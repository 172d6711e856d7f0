"""The persistent homology of a network, filtered by how closely another network follows it.

A point enters the filtration at the smallest tolerance within which the other network can be
walked, without a jump, beside the point's whole neighbourhood: a local Fréchet distance (H. Alt and
M. Godau, Int. J. Comput. Geom. Appl. 5 (1995) 75). At a tolerance of 1, a component that has yet to
merge was cut by the other network, and a cycle that is not yet closed is open in it.
All distances are in tolerances.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
from scipy import sparse
from scipy.spatial import cKDTree

from hyperspy_stereo.topology.networks import label_components
from hyperspy_stereo.topology.samples import STEP, Samples

MAX_DISTANCE = 1.5  # at which all that is left enters the filtration
# A line that wanders just beyond the tolerance loses that length, but is not cut there.
MIN_BREAK_DISTANCE = 1.25
N_FOLLOWED_STEPS = 4  # to either side: twice the tolerance, so that a cut of no width is seen
MAX_SPEED = 2  # steps on the other network for each step; noise makes a line longer


class Coverage(NamedTuple):
    """What another network has of the `samples` of one network."""

    samples: Samples
    is_matched: np.ndarray  # (n,) whether a point of the other network is within the tolerance
    breaks: np.ndarray  # the samples at which the other network does not connect what this does
    n_missing_pieces: int
    n_open_loops: int  # among the breaks

    def find_unmatched_parts(self) -> tuple[np.ndarray, np.ndarray]:
        """Return the middle sample and the length of each connected part that is not matched."""
        parts = _label_parts(self.samples, ~self.is_matched)
        middles = _find_middles(self.samples.points, parts)
        middles = middles[~self.is_matched[middles]]
        return middles, np.bincount(parts, self.samples.lengths)[parts[middles]]


def match_networks(one: Samples, other: Samples) -> tuple[Coverage, Coverage]:
    """Return what the other network has of each of two networks."""
    own, others, distances = _find_close_pairs(one.points, other.points)
    along_one = _step_along(one, own, others)
    along_other = _step_along(other, others, own)
    return (
        _cover(one, own, distances, _follow(distances, along_one, along_other)),
        _cover(other, others, distances, _follow(distances, along_other, along_one)),
    )


def _find_close_pairs(
    points: np.ndarray, others: np.ndarray
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Return the two indices and the distance of all pairs of points that a walk can pass."""
    pairs = cKDTree(points).sparse_distance_matrix(
        cKDTree(others), MAX_DISTANCE + STEP, p=np.inf, output_type="ndarray"
    )
    offsets = points[pairs["i"]] - others[pairs["j"]]
    distances = np.maximum(np.hypot(offsets[:, 0], offsets[:, 1]), np.abs(offsets[:, 2]))
    return pairs["i"], pairs["j"], distances


def _step_along(samples: Samples, moving: np.ndarray, resting: np.ndarray) -> np.ndarray:
    """Return from which pair to which pair (2, n) each step of the `moving` point leads.

    A step that parts the two points too far leads to the number of pairs.
    """
    n_points, n_pairs = len(samples.points), len(moving)
    if n_pairs == 0:
        return np.zeros((2, 0), int)
    links = sparse.csr_array((np.ones(len(samples.edges)), samples.edges.T), (n_points, n_points))
    starts, neighbours = (links + links.T)[moving].nonzero()
    keys = resting * np.int64(n_points) + moving
    wanted = resting[starts] * np.int64(n_points) + neighbours
    order = np.argsort(keys)
    stops = order[np.searchsorted(keys[order], wanted).clip(max=n_pairs - 1)]
    return np.stack([starts, np.where(keys[stops] == wanted, stops, n_pairs)])


def _follow(distances: np.ndarray, leader: np.ndarray, follower: np.ndarray) -> np.ndarray:
    """Return for each pair how close a follower can stay to a leader who takes any few steps."""
    own_distances = np.append(distances, MAX_DISTANCE)
    needed = own_distances
    for _ in range(N_FOLLOWED_STEPS):
        after_reply = needed.copy()
        for _ in range(MAX_SPEED):
            np.minimum.at(after_reply, follower[0], after_reply[follower[1]])
        needed = own_distances.copy()
        np.maximum.at(needed, leader[0], after_reply[leader[1]])
    return needed[:-1]


def _cover(
    samples: Samples, owners: np.ndarray, distances: np.ndarray, followed_within: np.ndarray
) -> Coverage:
    """Return the coverage of a network from the pairs, whose `owners` are its samples."""
    is_matched = np.zeros(len(samples.points), bool)
    is_matched[owners[distances <= 1]] = True
    filtration = np.full(len(samples.points), MAX_DISTANCE)
    np.minimum.at(filtration, owners, followed_within)
    merges, closing_points = _compute_persistence(samples, filtration)

    births, deaths = filtration[merges].T
    cuts = merges[(births <= 1) & (deaths > MIN_BREAK_DISTANCE), 1]
    openings = closing_points[filtration[closing_points] > MIN_BREAK_DISTANCE]
    _, pieces = label_components(samples.edges, len(samples.points))
    is_piece_followed = np.bincount(pieces, filtration <= 1) > 0
    openings = openings[is_piece_followed[pieces[openings]]]
    breaks = np.concatenate([cuts, openings])

    # Persistence names any point of a gap, and the reader wants its middle.
    gaps = _label_parts(samples, filtration > 1)
    breaks = _find_middles(samples.points, gaps)[gaps[breaks]]
    is_piece_matched = np.bincount(pieces, is_matched) > 0
    n_missing_pieces = int(np.sum(~is_piece_matched))
    return Coverage(samples, is_matched, breaks, n_missing_pieces, len(openings))


def _compute_persistence(samples: Samples, filtration: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Return the points at which components are born and merge (n, 2), and where loops close."""
    from gudhi import SimplexTree

    no_points = np.zeros(0, int)
    if len(filtration) == 0:
        return no_points.reshape(0, 2), no_points
    tree = SimplexTree()
    tree.insert_batch(np.arange(len(filtration))[None], filtration)
    tree.insert_batch(samples.edges.T, filtration[samples.edges].max(axis=1))
    tree.compute_persistence(persistence_dim_max=True)
    finite, essential = tree.lower_star_persistence_generators()
    merges = finite[0] if finite else no_points.reshape(0, 2)
    return merges, essential[1] if len(essential) > 1 else no_points


def _label_parts(samples: Samples, is_chosen: np.ndarray) -> np.ndarray:
    """Number the connected parts of the chosen samples; each other sample is a part by itself."""
    edges = samples.edges[is_chosen[samples.edges].all(axis=1)]
    return label_components(edges, len(samples.points))[1]


def _find_middles(points: np.ndarray, parts: np.ndarray) -> np.ndarray:
    """Return the point of each part that is nearest to its centre."""
    sizes = np.bincount(parts)
    centres = np.column_stack([np.bincount(parts, axis) / sizes for axis in points.T])
    order = np.lexsort([np.linalg.norm(points - centres[parts], axis=1), parts])
    return order[sizes.cumsum() - sizes]
