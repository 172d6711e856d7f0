"""The one rule by which a Burgers vector is determined, from a table of evidence.

The table has an entry for each source: "energy", "visibility", "glide plane", "conservation" or
"contrast". An entry is an array (lines, candidates) of likelihoods, in any scale for each line.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

import numpy as np

MIN_PROBABILITY = 0.95


@dataclass(frozen=True, eq=False)
class Decision:
    """The `probability` (lines, candidates) of each Burgers vector, and what follows from it."""

    probability: np.ndarray

    @property
    def is_determined(self) -> np.ndarray:
        """Whether the likeliest candidate of each line has at least `MIN_PROBABILITY`."""
        return self.probability.max(axis=1) >= MIN_PROBABILITY

    def remaining(self, line: int) -> np.ndarray:
        """Return the likeliest candidates that together have `MIN_PROBABILITY`, with their ties."""
        order = np.argsort(-self.probability[line].round(3), kind="stable")
        ranked = self.probability[line, order]
        last = ranked[: np.searchsorted(ranked.cumsum(), MIN_PROBABILITY) + 1].min()
        return order[ranked >= last * (1 - 1e-6)]


def decide(evidence: Mapping[str, np.ndarray]) -> Decision:
    """Combine the likelihoods of independent sources by Bayes' rule.

    Examples
    --------
    >>> evidence = {"visibility": [[1, 1, 0.04]], "glide plane": [[30, 0.1, 0.1]]}
    >>> decide(evidence).remaining(0).tolist()
    [0]
    """
    product = np.prod(list(evidence.values()), axis=0)
    return Decision(product / product.sum(axis=1, keepdims=True))
