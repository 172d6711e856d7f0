"""The sign of b: the image of a line is lopsided, towards the side that (g·b) s decides.

Every excitation error s is taken as positive. That is tested on the field as a whole, in which the
reflections must agree on the signs more often than by chance.
"""

from __future__ import annotations

import numpy as np

# From a field whose sides count for nothing to one in which they count fully:
AGREEMENT_SIGMAS = 1.5, 3.0
AGREEMENT_RATIOS = 0.2, 0.6  # of the agreement that the odds of the sides let one expect
MIN_WEIGHT = 0.01  # which only keeps the likelier sign
FULL_VOTE = 1.5  # log likelihood under one reflection


def weigh_sides(by_reflection: np.ndarray, likeliest: np.ndarray) -> np.ndarray:
    """Return the log likelihood (M, K), from that (C, R, M) of each +b under each reflection.

    `likeliest` (M,) is the candidate that each segment has without regard to its sides.
    """
    votes = np.tanh(by_reflection[likeliest, :, np.arange(len(likeliest))] / FULL_VOTE)
    first, second = np.triu_indices(votes.shape[1], 1)
    agreement = votes[:, first] * votes[:, second]
    ratio, error = measure_agreement(agreement)
    weight = min(
        np.interp(ratio / error, AGREEMENT_SIGMAS, (MIN_WEIGHT, 1)),
        np.interp(ratio, AGREEMENT_RATIOS, (MIN_WEIGHT, 1)),
    )
    of_positive = weight * by_reflection.sum(axis=1).T
    return np.hstack([of_positive, -of_positive])


def measure_agreement(products: np.ndarray) -> tuple[float, float]:
    """Return the agreement of votes over the expected one, and its standard error.

    The `products` (M, P) are those of the votes of M segments under P pairs of reflections. A
    lopsidedness that has nothing to do with g·b shifts all votes of a pair alike, so that more
    segments do not average it out. The error therefore grows with the scatter between the pairs,
    by their Birge ratio.
    """
    expected = np.sum(products**2, axis=0) + 1e-12
    ratios = products.sum(axis=0) / expected
    ratio = float(products.sum() / (expected.sum() + 1e-12))
    chi2 = np.sum(expected * (ratios - ratio) ** 2)
    reduced_chi2 = chi2 / max(len(expected) - 1, 1)
    return ratio, float(np.sqrt(max(reduced_chi2, 1.0) / (expected.sum() + 1e-12)))
