"""From measured columns to numbers of atoms with their probabilities."""

from __future__ import annotations

import numpy as np
from scipy.sparse.csgraph import connected_components
from scipy.spatial import cKDTree
from scipy.special import logsumexp, softmax

#: Spread of cross-sections from probe, vibration and neighbours, as a share of one atom.
SCATTER = (0.25, 0.3, 0.4)
#: Scales of a curve that are tried, in its standard deviations.
SCALE_SIGMAS = np.linspace(-3, 3, 25)
MAX_INDEPENDENT_COLUMNS = 50
MIN_OFFSET_SIGMA = 0.01  # atoms; so little changes no probability
#: How unlikely a step of 0, 1, 2 or more atoms is (-log), to a nearest neighbour, which stands half
#: an atom higher anyway, and to a second one; chosen on simulated particles.
STEPS = ((0.0, 0.1, 0.8, 1.3), (0.0, 0.6, 1.1, 1.5))


def count_by_cross_section(
    cross_section: np.ndarray, sigma: np.ndarray, curve: np.ndarray, curve_error: float = 0.0
) -> np.ndarray:
    """Probability of each number of atoms, from what columns scatter.

    Parameters
    ----------
    cross_section, sigma : (N,) array
        Measured ones and their standard deviations, square Angstrom.
    curve : (M + 1,) array
        Of 0, 1, 2, ... M atoms, from `hyperspy_stereo.columns.cross_sections`.
    curve_error : float
        Relative standard deviation of the whole curve. Each scale of it counts by how well it
        explains all columns.

    Returns
    -------
    (N, M + 1) array
        Rows add up to one. That of 0 atoms is 0, since a column was found.

    Examples
    --------
    >>> count_by_cross_section([0.021], [0.001], np.arange(5) / 100).argmax(axis=1)
    array([2])
    """
    measured, sigma = np.asarray(cross_section, float), np.asarray(sigma, float)
    deviations = SCALE_SIGMAS if curve_error else np.zeros(1)

    def weigh(fraction: float, deviation: float) -> np.ndarray:
        scaled = (1 + curve_error * deviation) * np.asarray(curve, float)
        spread = np.hypot(sigma[:, None], fraction * np.gradient(scaled))
        log = -(((measured[:, None] - scaled) / spread) ** 2) / 2 - np.log(spread)
        log[:, 0] = -np.inf
        return log

    evidence = np.array(
        [[logsumexp(weigh(f, each), axis=1).sum() for each in deviations] for f in SCATTER]
    )
    # The columns of a particle share their departures from the curve, so that they are no more
    # evidence for a scale than a few independent ones.
    tempered = (
        evidence * min(MAX_INDEPENDENT_COLUMNS / max(len(measured), 1), 1) - deviations**2 / 2
    )
    best = int(logsumexp(tempered, axis=1).argmax())  # the spread that explains all columns best
    by_scale = (
        weight * softmax(weigh(SCATTER[best], deviation), axis=1)
        for weight, deviation in zip(softmax(tempered[best]), deviations, strict=True)
    )
    return np.asarray(sum(by_scale))


def with_neighbours(probability: np.ndarray, noise: np.ndarray, places: np.ndarray) -> np.ndarray:
    """Let the terraces of a particle decide what counting noise, (N,) in atoms, leaves open."""
    options = np.arange(probability.shape[1])
    terraces = np.array(STEPS)[:, np.minimum(np.abs(options[:, None] - options), 3)]
    support = np.log(probability @ np.exp(-terraces))
    log = np.array([support[shell, near].sum(axis=0) for near, shell in _shells(places)])
    # in a clear image each column speaks for itself, so that no vacancy is smoothed away
    weight = noise**2 / (noise**2 + SCATTER[0] ** 2)
    chance = probability * np.exp(weight[:, None] * log)
    return chance / chance.sum(axis=1, keepdims=True)


def _shells(places: np.ndarray) -> list[tuple[np.ndarray, np.ndarray]]:
    """The neighbours of each column, and their rows of `STEPS`."""
    both = zip(neighbours_of(places, 1.3), neighbours_of(places, 1.08), strict=True)
    return [(near, 1 - np.isin(near, nearest)) for near, nearest in both]


def whole_counts(
    lengths: np.ndarray, measured: np.ndarray, assumed: np.ndarray, places: np.ndarray, most: int
) -> tuple[np.ndarray, float]:
    """(N, most + 1) probabilities of whole counts, and the standard deviation of their sum."""
    # `lengths` were fitted with the inverse covariance `measured` + `assumed`, each (N, N). The
    # assumed part is replaced by the terraces of a crystal; many Gibbs samplers run at once.
    chains, sweeps, rng = 96, 24, np.random.default_rng(0)
    options = np.arange(1, most + 1)
    pull = (measured + assumed) @ lengths
    covariance = np.linalg.inv(measured + assumed)
    drawn = rng.multivariate_normal(lengths, covariance, chains, method="cholesky")
    counts = np.clip(drawn.round(), 1, most).astype(int)
    steps = np.minimum(np.abs(np.arange(most + 1)[:, None] - options), 3)
    terraces = np.array(STEPS)[:, steps]
    near, shells = zip(*_shells(places), strict=True)
    probability = np.zeros((len(lengths), most + 1))

    def misfit(counts: np.ndarray) -> np.ndarray:
        return ((counts @ measured / 2 - pull) * counts).sum(axis=1)

    for sweep in range(sweeps):
        for k, own in enumerate(measured.diagonal()):
            force = pull[k] - counts @ measured[k] + own * counts[:, k]
            log = force[:, None] * options - own * options**2 / 2
            log -= terraces[shells[k], counts[:, near[k]]].sum(axis=1)
            chance = softmax(log, axis=1)
            counts[:, k] = 1 + (chance.cumsum(axis=1)[:, :-1] < rng.random((chains, 1))).sum(axis=1)
            probability[k, 1:] += chance.sum(axis=0) * (sweep >= sweeps // 2)
        # column by column a whole particle would never get an atom thicker
        shifted = counts + rng.choice([-1, 1], (chains, 1))
        taken = misfit(shifted) - misfit(counts) < rng.exponential(size=chains)
        taken &= ((shifted >= 1) & (shifted <= most)).all(axis=1)
        counts[taken] = shifted[taken]
    return probability / probability.sum(axis=1, keepdims=True), float(counts.sum(axis=1).std())


def likely_range(probability: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Lowest and highest count of the central 90 % of the probability, each (N,)."""
    below = np.cumsum(probability, axis=1)
    return (below > 0.05 + 1e-9).argmax(axis=1), (below >= 0.95 - 1e-9).argmax(axis=1)


def total_atoms(probability: np.ndarray) -> tuple[float, float]:
    """Expected sum of the atoms of all columns, and its standard deviation."""
    counts = np.arange(probability.shape[1])
    mean = probability @ counts
    variance = probability @ counts**2 - mean**2
    return float(mean.sum()), float(np.sqrt(variance.sum()))


def neighbours_of(places: np.ndarray, reach: float = 1.45) -> list[np.ndarray]:
    """Numbers of the columns within `reach` usual distances of each, without itself."""
    if len(places) < 2:
        return [np.zeros(0, int) for _ in places]
    tree = cKDTree(places)
    usual = float(np.median(tree.query(places, k=2)[0][:, 1]))
    near = tree.query_ball_point(places, reach * usual)
    return [np.array([j for j in found if j != k], int) for k, found in enumerate(near)]


def particles_among(places: np.ndarray) -> int:
    """Number of groups of ten or more columns with a gap of two columns between them."""
    if len(places) < 2:
        return 0
    tree = cKDTree(places)
    reach = 2.5 * np.median(tree.query(places, k=2)[0][:, 1])
    groups = connected_components(tree.sparse_distance_matrix(tree, reach), directed=False)[1]
    return int((np.bincount(groups) >= 10).sum())


def missing_atoms(
    places: np.ndarray, probability: np.ndarray, false_alarms: float
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Columns with fewer atoms than those around them.

    Parameters
    ----------
    places : (N, 2) array
        x and y.
    probability : (N, M + 1) array
        Probability of each number of atoms.
    false_alarms : float
        Columns that may be reported wrongly, on average in one image.

    Returns
    -------
    numbers, missing, chance : (K,) array
        Indices of the columns, how many atoms they lack, and the probability that they lack none.
    """
    counts = probability.argmax(axis=1)
    found, lack, chances = [], [], []
    for k, near in enumerate(neighbours_of(places)):
        # at an edge or a step the particle is thinner by itself
        if len(near) < 5:
            continue
        least = int(np.sort(counts[near])[len(near) // 4])
        chance = float(probability[k, least:].sum())
        if least > counts[k] and chance < false_alarms / len(places):
            found.append(k)
            lack.append(least - counts[k])
            chances.append(chance)
    return np.array(found, int), np.array(lack, int), np.array(chances)


def blurred_by_scale(probability: np.ndarray, relative_sigma: float) -> np.ndarray:
    """Widen probabilities of counts (N, M + 1) by an error in proportion to the count."""
    counts = np.arange(probability.shape[1])
    wider = np.arange(int(counts[-1] * (1 + 3 * relative_sigma)) + 1)
    deviation = (wider - counts[:, None]) / (relative_sigma * np.maximum(counts[:, None], 1))
    kernel = softmax(np.where(wider > 0, -(deviation**2) / 2, -np.inf), axis=1)
    kernel[0] = wider == 0  # an empty site stays empty
    return probability @ kernel


def blurred_by_offset(probability: np.ndarray, sigma: np.ndarray) -> np.ndarray:
    """Widen probabilities of counts (N, M + 1) by an error (N,) in atoms; none becomes 0 atoms."""
    counts = np.arange(probability.shape[1])
    sigma = np.maximum(sigma, MIN_OFFSET_SIGMA)[:, None]
    widened = np.zeros_like(probability)
    for count in counts:
        log_kernel = np.where(counts > 0, -(((counts - count) / sigma) ** 2) / 2, -np.inf)
        widened += probability[:, [count]] * softmax(log_kernel, axis=1)
    return widened
