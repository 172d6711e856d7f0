"""The best links between two frames, among the few that are short enough."""

from __future__ import annotations

import numpy as np
from scipy import sparse
from scipy.sparse.csgraph import min_weight_full_bipartite_matching


def choose_links(
    old: np.ndarray, new: np.ndarray, costs: np.ndarray, unlinked_cost: float
) -> np.ndarray:
    """Return the indices of the candidate links of least total cost that use no object twice.

    Candidate n joins the objects ``old[n]`` and ``new[n]``. An old object without a link costs
    `unlinked_cost`. Time and memory grow with the number of candidates.
    """
    candidates = np.flatnonzero(costs < unlinked_cost)
    if len(candidates) == 0:
        return candidates
    rows, columns = (np.unique(side[candidates], return_inverse=True)[1] for side in (old, new))
    n_rows, n_columns = rows.max() + 1, columns.max() + 1
    limit = unlinked_cost if np.isfinite(unlinked_cost) else 1 + costs[candidates].sum()
    # Each old object may also go to a column of its own. A weight of 0 would be no edge.
    weights = 1 + np.append(costs[candidates] / limit, np.ones(n_rows))
    unlinked = np.arange(n_rows)
    edges = (
        np.append(rows, unlinked).astype(np.int32),
        np.append(columns, n_columns + unlinked).astype(np.int32),
    )
    _, partners = min_weight_full_bipartite_matching(sparse.csr_array((weights, edges)))
    return candidates[partners[rows] == columns]
