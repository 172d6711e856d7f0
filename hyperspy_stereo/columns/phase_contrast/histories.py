"""The count of each column over time, as a hidden Markov chain that seldom changes.

The mean image tells a column's mean count over time, and each frame its deviation from that.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy.special import logsumexp

#: Probabilities that a column changes between two frames; the film chooses one of them.
CHANGE_RATES = (0.001, 0.004, 0.012, 0.03, 0.1)
#: Factor by which a change is rarer for each further atom.
FURTHER_ATOM_FACTOR = 0.3
#: Mean counts that are tried, in atoms from the most probable one.
MEAN_OFFSETS = np.arange(-3, 3.01, 0.125)
#: A mean count is not known better than this, atoms.
MIN_MEAN_SIGMA = 0.2
#: Probability above which a column is reported to change.
MIN_CHANGE_PROBABILITY = 0.7
#: Columns and frames on which the rate of changes is chosen, at most.
MAX_RATE_COLUMNS, MAX_RATE_FRAMES = 100, 200
TINY = 1e-12


@dataclass(frozen=True, eq=False)
class Histories:
    """Result of `follow_counts`."""

    probability: np.ndarray  # (frames, columns, most + 1) of each number of atoms
    atoms: np.ndarray  # (frames, columns) the reported counts
    change_probability: np.ndarray  # (columns,) that the count changes during the film


def follow_counts(
    mean_probability: np.ndarray, deviations: np.ndarray, sigma: np.ndarray
) -> Histories:
    """Give each column a count in each frame, which changes only where the data demand it.

    Parameters
    ----------
    mean_probability : (columns, most + 1) array
        Probability of each number of atoms, from the mean of the frames.
    deviations : (frames, columns) array
        Measured differences from that mean, in atoms; NaN in a frame that tells nothing.
    sigma : (columns,) array
        Their standard deviations.

    Examples
    --------
    >>> deviations = np.repeat([[0.5], [-0.5]], 3, axis=0)
    >>> follow_counts(np.array([[0, 0, 0.5, 0.5, 0]]), deviations, np.array([0.1])).atoms.T
    array([[3, 3, 3, 2, 2, 2]])
    """
    columns = list(zip(mean_probability, deviations.T, sigma, strict=True))
    n_counts = mean_probability.shape[1]
    sample = columns[:: 1 + len(columns) // MAX_RATE_COLUMNS]
    chains = [_Chain(mean, own[:MAX_RATE_FRAMES], noise) for mean, own, noise in sample]
    transition = max(
        (_transition(rate, n_counts) for rate in CHANGE_RATES),
        key=lambda tried: sum(logsumexp(chain.filter(tried)[1]) for chain in chains),
    )
    smoothed = [_Chain(*column).smooth(transition) for column in columns]
    probability = np.stack([own for own, _ in smoothed], axis=1)
    change_probability = np.array([change for _, change in smoothed])
    constant = probability.mean(axis=0).argmax(axis=1)
    is_changing = change_probability > MIN_CHANGE_PROBABILITY
    atoms = np.where(is_changing, probability.argmax(axis=2), constant)
    return Histories(probability, atoms, change_probability)


def _transition(rate: float, n_counts: int) -> np.ndarray:
    """Return the probability of each count (columns) after each count (rows)."""
    jumps = np.abs(np.arange(n_counts)[:, None] - np.arange(n_counts))
    changes = np.where(jumps > 0, FURTHER_ATOM_FACTOR ** (jumps - 1.0), 0)
    changes *= rate * (1 - FURTHER_ATOM_FACTOR) / 2
    return changes + np.diag(1 - changes.sum(axis=1))


def _interpolate_log(probability: np.ndarray, counts: np.ndarray) -> np.ndarray:
    """Return log-probabilities between whole counts, by parabolas through the nearest three."""
    log = np.log(np.pad(probability, 1, mode="edge") + TINY)
    nearest = np.round(counts).astype(int)
    below, middle, above = log[nearest], log[nearest + 1], log[nearest + 2]
    steepest = 1 / MIN_MEAN_SIGMA**2
    below, above = (np.maximum(each, middle - steepest / 2) for each in (below, above))
    fraction = counts - nearest
    curvature = np.minimum(above + below - 2 * middle, 0)
    return middle + fraction * (above - below) / 2 + curvature * fraction**2 / 2


class _Chain:
    """One column; its arrays run over frames, mean counts and counts."""

    def __init__(self, mean_probability: np.ndarray, deviations: np.ndarray, sigma: float) -> None:
        counts = np.arange(len(mean_probability))
        means = mean_probability.argmax() + MEAN_OFFSETS
        means = means[(means >= 0) & (means <= counts[-1])]
        self.log_prior = _interpolate_log(mean_probability, means)
        residuals = deviations[:, None, None] - (counts - means[:, None])
        self.likelihood = np.exp(-(np.nan_to_num(residuals / sigma) ** 2) / 2) + TINY

    def filter(self, transition: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        """Return probabilities of counts given earlier frames, and the log-weight of each mean."""
        filtered = np.empty_like(self.likelihood)
        expected, log_weight = np.ones(filtered.shape[1:]), self.log_prior.copy()
        for frame, likelihood in enumerate(self.likelihood):
            joint = expected * likelihood
            evidence = joint.sum(axis=1)
            filtered[frame] = joint / evidence[:, None]
            log_weight += np.log(evidence)
            expected = filtered[frame] @ transition
        return filtered, log_weight

    def smooth(self, transition: np.ndarray) -> tuple[np.ndarray, float]:
        """Return probabilities (frames, counts) given all frames, and that of any change."""
        posterior, log_weight = self.filter(transition)
        later = np.ones(posterior.shape[1:])
        for frame in range(len(posterior) - 2, -1, -1):
            later = (later * self.likelihood[frame + 1]) @ transition.T
            later /= later.sum(axis=1, keepdims=True)
            posterior[frame] *= later
        posterior /= posterior.sum(axis=2, keepdims=True)
        log_evidence = logsumexp(log_weight)
        log_staying = (len(posterior) - 1) * np.log(transition.diagonal())
        log_constant = self.log_prior[:, None] + np.log(self.likelihood).sum(axis=0) + log_staying
        change_probability = max(1 - np.exp(logsumexp(log_constant) - log_evidence), 0.0)
        return np.exp(log_weight - log_evidence) @ posterior, float(change_probability)
