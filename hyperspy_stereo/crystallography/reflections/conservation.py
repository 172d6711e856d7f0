"""Burgers vectors sum to zero at a junction: that corrects and completes them, and gives signs."""

from __future__ import annotations

from itertools import product

import networkx as nx
import numpy as np

from hyperspy_stereo.crystallography.structure.nodes import Skeleton

FALSE_JUNCTIONS = 0.15  # fraction of nodes of three arms that are none, or lack a fourth
N_ROUNDS = 5
MAX_ARMS = 8


def conserved_probabilities(
    probability: np.ndarray, uvw: np.ndarray, skeleton: Skeleton
) -> np.ndarray:
    """Update the probabilities (S, C) of vectors `uvw` (C, 3) by belief propagation over nodes."""
    a, b, c = uvw[:, None, None], uvw[None, :, None], uvw[None, None, :]
    sums = [a + i * b + j * c for i, j in product((1, -1), repeat=2)]
    is_conserved = np.any([np.abs(total).max(axis=-1) < 1e-6 for total in sums], axis=0)
    if not is_conserved.any():
        return probability
    factor = FALSE_JUNCTIONS + (1 - FALSE_JUNCTIONS) * is_conserved / is_conserved.mean()
    triples = [[number for number, _ in arms] for arms in skeleton.arms().values()]
    triples = [arms for arms in triples if len(arms) == len(set(arms)) == 3]
    messages = np.ones((len(triples), 3, len(uvw)))
    belief = probability.copy()
    for _ in range(N_ROUNDS):
        for arms, message in zip(triples, messages, strict=True):
            incoming = belief[arms] / message
            incoming /= incoming.sum(axis=1, keepdims=True)
            # The factor is the same for every order of the arms.
            message[:] = [factor @ incoming[arm - 1] @ incoming[arm - 2] for arm in range(3)]
            belief[arms] = incoming * message
    return belief / belief.sum(axis=1, keepdims=True)


def signed_vectors(vectors: np.ndarray, certainty: np.ndarray, skeleton: Skeleton) -> np.ndarray:
    """Give vectors (S, 3) the signs that conserve them at every node whose arms are all known.

    Where no signs do, the least certain arm becomes unknown (NaN).
    """
    vectors, is_fixed = vectors.copy(), np.zeros(len(vectors), bool)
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
            vectors[numbers[certainty[numbers].argmin()]] = np.nan
    return vectors
