"""Burgers vectors sum to zero at a junction: that corrects and completes them, and gives signs."""

from __future__ import annotations

from itertools import product

import networkx as nx
import numpy as np

from hyperspy_stereo.crystallography.structure.nodes import Skeleton

FAULTY_ARMS = 0.3  # fraction of true junctions that lack an arm, or whose arm is traced astray
N_ROUNDS = 5
MAX_ARMS = 8


def conservation_likelihood(
    probability: np.ndarray, uvw: np.ndarray, skeleton: Skeleton
) -> np.ndarray:
    """Return what its junctions say of each segment, (S, C), by belief propagation.

    `probability` (S, C) is that of the vectors `uvw` (C, 3) by all other evidence. A junction
    counts as far as it is probable.
    """
    a, b, c = uvw[:, None, None], uvw[None, :, None], uvw[None, None, :]
    sums = [a + i * b + j * c for i, j in product((1, -1), repeat=2)]
    is_conserved = np.any([np.abs(total).max(axis=-1) < 1e-6 for total in sums], axis=0)
    if not is_conserved.any():
        return np.ones_like(probability)
    triples, factors = [], []
    for node, node_arms in skeleton.arms().items():
        arms = [number for number, _ in node_arms]
        if len(arms) == len(set(arms)) == 3:
            weight = skeleton.probability[node] * (1 - FAULTY_ARMS)
            triples.append(arms)
            factors.append(1 - weight + weight * is_conserved / is_conserved.mean())
    messages = np.ones((len(triples), 3, len(uvw)))
    likelihood = np.ones_like(probability)
    for _ in range(N_ROUNDS):
        for arms, factor, message in zip(triples, factors, messages, strict=True):
            likelihood[arms] /= message
            incoming = probability[arms] * likelihood[arms]
            incoming /= incoming.sum(axis=1, keepdims=True)
            # The factor is the same for every order of the arms.
            message[:] = [factor @ incoming[arm - 1] @ incoming[arm - 2] for arm in range(3)]
            likelihood[arms] *= message
    return likelihood


def signed_vectors(
    vectors: np.ndarray,
    certainty: np.ndarray,
    skeleton: Skeleton,
    has_sign: np.ndarray | None = None,
) -> np.ndarray:
    """Give vectors (S, 3) the signs that conserve them at every node whose arms are all known.

    Where no signs do, the least certain arm becomes unknown (NaN), unless the junction itself is
    less certain still. Vectors that already `has_sign` (S,) keep it.
    """
    vectors = vectors.copy()
    is_fixed = np.zeros(len(vectors), bool) if has_sign is None else has_sign.copy()
    graph = nx.Graph((segment.start, segment.end) for segment in skeleton.segments)
    arms_of = skeleton.arms()
    # In the order of a search, a node has as few fixed arms as possible.
    for node in nx.dfs_preorder_nodes(graph):
        numbers, senses = np.array(arms_of[node]).T
        if len(numbers) < 3 or np.isnan(vectors[numbers]).any():
            continue
        free = np.unique(numbers[~is_fixed[numbers]])[:MAX_ARMS]
        for signs in product((1, -1), repeat=len(free)):
            trial = vectors.copy()
            trial[free] *= np.array(signs, float)[:, None]
            if np.abs(senses @ trial[numbers]).max() < 1e-6:
                vectors, is_fixed[numbers] = trial, True
                break
        else:
            weakest = numbers[certainty[numbers].argmin()]
            if certainty[weakest] <= skeleton.probability[node]:
                vectors[weakest] = np.nan
    return vectors
