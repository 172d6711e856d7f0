"""Numbers of atoms from the histogram of cross-sections, without any simulation.

Columns of equal thickness form one Gaussian component (S. Van Aert et al., Nature 470 (2011) 374).
"""

from __future__ import annotations

import warnings
from dataclasses import dataclass

import numpy as np
from scipy.cluster.hierarchy import fcluster, ward
from scipy.special import softmax, xlogy

MAX_COMPONENTS = 25
MIN_COLUMNS_PER_COMPONENT = 3
#: Percentiles between which the means of the components start, evenly spaced.
STARTS = ((0, 100), (1, 99), (4, 96))
MAX_CLUSTERED = 3000  # columns, from whose clusters the means start too
#: Means of components that are resolved are at least so many standard deviations apart.
MIN_SEPARATION = 4.0
#: In steps between two components. The first atoms of a channelling column scatter less than later
#: ones, and the sigma of their number is a constant plus a fraction of it.
CHANNELLING_ATOMS, FIRST_SIGMA = 0.25, (0.15, 0.07)
#: Sigma of the distance of two components in steps, from uneven steps and per width of a peak; and
#: the log-odds that they are one atom apart.
GAP_SIGMA, LOG_ODDS_OF_ONE = (0.3, 1.5), 1.5
MIN_PROBABILITY = 1e-3  # of a count that is listed


@dataclass(frozen=True, eq=False)
class Mixture:
    """Gaussians of one width that describe a histogram, in the order of their means."""

    means: np.ndarray
    weights: np.ndarray
    sigma: float
    icl: float  # integrated classification likelihood criterion: lower is better

    @property
    def atoms(self) -> np.ndarray:
        """The likeliest number of atoms of each component."""
        return np.asarray(self._number_components().argmax(axis=1))

    def probability(self, cross_section: np.ndarray) -> np.ndarray:
        """Return the (N, M + 1) probabilities of 0 to M atoms."""
        deviation = (cross_section[:, None] - self.means) / self.sigma
        membership = softmax(np.log(self.weights) - deviation**2 / 2, axis=1)
        return np.asarray(membership @ self._number_components())

    def _number_components(self) -> np.ndarray:
        """Return the probabilities (components, M + 1) of the atoms of each component.

        The first has about as many as steps fit below it. Each further one has one more, unless
        it lies on the same peak, or a peak is missing between them.
        """
        step = np.median(np.diff(self.means)) if len(self.means) > 1 else self.means[0]
        step = max(step, 0.02 * self.means[0])
        first, *gaps = np.diff(self.means, prepend=0) / step
        gap_sigma = np.hypot(GAP_SIGMA[0], GAP_SIGMA[1] * self.sigma / step)
        first += CHANNELLING_ATOMS
        sigma = FIRST_SIGMA[0] + FIRST_SIGMA[1] * first
        counts = np.arange(1, max(first + 3 * sigma, 2))
        rows = [np.append(0, softmax(-(((counts - first) / sigma) ** 2) / 2))]
        for gap in gaps:
            added = np.arange(round(gap) + 2)
            log = -(((added - gap) / gap_sigma) ** 2) / 2 + LOG_ODDS_OF_ONE * (added == 1)
            rows.append(np.convolve(rows[-1], softmax(log)))
        table = np.array([np.pad(row, (0, len(rows[-1]) - len(row))) for row in rows])
        table = table[:, : 1 + np.flatnonzero(table.max(axis=0) > MIN_PROBABILITY).max()]
        return np.asarray(table / table.sum(axis=1, keepdims=True))


def max_components(n_columns: int) -> int:
    """Return the largest number of components that so many columns can determine."""
    return min(MAX_COMPONENTS, n_columns // MIN_COLUMNS_PER_COMPONENT)


def fit_mixture(cross_section: np.ndarray, components: int) -> Mixture:
    """Fit a given number of components to the cross-sections (N,)."""
    from sklearn.exceptions import ConvergenceWarning
    from sklearn.mixture import GaussianMixture

    unit = float(np.abs(cross_section).max())
    values = cross_section[:, None] / unit
    models = []
    ranges = [np.percentile(values, percentiles) for percentiles in STARTS]
    starts = [np.linspace(low, high, components)[:, None] for low, high in ranges]
    # Even steps miss the peaks of thick columns, which lie closer together.
    groups = fcluster(ward(values), components, "maxclust") if len(values) <= MAX_CLUSTERED else []
    if len(labels := np.unique(groups)) == components:
        starts.append(np.sort([values[groups == label].mean() for label in labels])[:, None])
    for means in starts:
        model = GaussianMixture(
            components,
            covariance_type="tied",
            means_init=means,
            weights_init=np.full(components, 1 / components),
            precisions_init=[[(3 * components / max(np.ptp(values), 1e-3)) ** 2]],
            init_params="random_from_data",
            random_state=0,
        )
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", ConvergenceWarning)  # overlapping components creep
            models.append(model.fit(values))
    best = max(models, key=lambda model: model.lower_bound_)
    membership = best.predict_proba(values)
    icl = best.bic(values) - 2 * xlogy(membership, membership).sum()
    order = np.argsort(best.means_[:, 0])
    sigma = unit * float(np.sqrt(best.covariances_[0, 0]))
    return Mixture(unit * best.means_[order, 0], best.weights_[order], sigma, float(icl))


def fit_mixtures(cross_section: np.ndarray) -> list[Mixture]:
    """Return the mixtures of 1, 2, ... components."""
    counts = range(1, max_components(len(cross_section)) + 1)
    return [fit_mixture(cross_section, components) for components in counts]


def resolved_mixture(cross_section: np.ndarray) -> Mixture | None:
    """Return the best mixture if it has separate, evenly spaced peaks; else None."""
    best = min(fit_mixtures(cross_section), key=lambda mixture: mixture.icl, default=None)
    if best is None or len(best.means) < 3:  # two peaks are more likely two elements
        return None
    steps = np.diff(best.means)
    is_resolved = steps.min() > MIN_SEPARATION * best.sigma and steps.max() < 1.6 * steps.min()
    return best if is_resolved else None
