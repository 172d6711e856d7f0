"""How the uncertainty of depth blurs distances between particles, and how to undo that."""

from __future__ import annotations

import warnings
from dataclasses import dataclass

import numpy as np
from numpy.typing import ArrayLike, NDArray
from scipy.interpolate import BSpline
from scipy.special import ndtr

from hyperspy_stereo.particles.distribution.first_peak import Peak
from hyperspy_stereo.particles.distribution.pair_counts import FINE


def blur_matrix(edges: ArrayLike, sigma_z: float, thickness: float) -> NDArray:
    """(n, n) share of the pairs of each true distance (columns) that is found in each bin (rows).

    A pair at distance r in direction u = cos(polar angle) is found at
    sqrt(r^2 (1 - u^2) + (r u + e)^2), with e normal of variance 2 sigma_z^2; in a slab, directions
    occur in proportion to ``thickness - r |u|``. Columns sum to 1, minus what leaves the range.

    Parameters
    ----------
    edges : array-like of shape (n + 1,)
        Of the bins.
    sigma_z, thickness : float
        1-sigma of the depth of one particle, and thickness of the slab, in the unit of the edges.

    Examples
    --------
    >>> blur_matrix([0.0, 1.0, 2.0], 0.0, 10.0).round(3).tolist()
    [[1.0, 0.0], [0.0, 1.0]]
    """
    edge = np.asarray(edges, dtype=np.float64)
    bins = len(edge) - 1
    u = (np.arange(48) + 0.5) / 48
    e, weight_e = np.polynomial.hermite_e.hermegauss(24)
    matrix = np.zeros((bins, bins))
    for k in range(bins):
        for part in (1 / 6, 1 / 2, 5 / 6):
            r = edge[k] + part * (edge[k + 1] - edge[k])
            weight_u = np.maximum(thickness - r * u, 0.0)
            if not weight_u.any():
                weight_u = (u < 0.05).astype(float) + 1e-12
            along = r * u[:, None] + np.sqrt(2) * sigma_z * e
            found = np.sqrt(r * r * (1 - u**2)[:, None] + along**2)
            weight = weight_u[:, None] * weight_e
            counts = np.histogram(found, edge, weights=weight)[0]
            matrix[:, k] += counts / weight.sum() / 3
    return matrix


def sharpened(
    counts: ArrayLike, expected: ArrayLike, matrix: NDArray, variance: ArrayLike | None = None
) -> NDArray:
    """g(r) without the blur of depth errors, by Richardson-Lucy iterations."""
    found, random = np.asarray(counts, dtype=np.float64), np.asarray(expected, dtype=np.float64)
    # Pairs that leave the range would be replaced by pairs from beyond it.
    whole = matrix / np.maximum(matrix.sum(axis=0), 1e-12)
    blurred = whole @ random
    target = found * blurred / np.maximum(random, 1e-12)
    spread = np.maximum(found if variance is None else np.asarray(variance), 1.0)
    g = np.ones_like(found)
    for k in range(600):
        model = whole @ (random * g)
        if k >= 30 and ((target - model) ** 2 / spread).mean() < 1:
            break
        g = g * (whole.T @ np.where(model > 0, target / np.maximum(model, 1e-12), 0))
    return g


@dataclass(frozen=True, eq=False)
class LogSpline:
    """ln g(r) as a cubic spline, with the uncertainty of its coefficients.

    Attributes
    ----------
    knots : (m + 4,) ndarray
        Unit of r.
    coefficients : (m,) ndarray
        Of the B-splines.
    covariance : (m, m) ndarray
        Of the coefficients.
    """

    knots: np.ndarray
    coefficients: np.ndarray
    covariance: np.ndarray

    @property
    def end(self) -> float:
        """Distance up to which it is known."""
        return float(self.knots[-4])

    def _basis(self, r: NDArray) -> NDArray:
        return BSpline.design_matrix(r, self.knots, 3).toarray()

    def values(self, r: ArrayLike) -> tuple[NDArray, NDArray]:
        """g and its 1-sigma at distances `r`."""
        basis = self._basis(np.asarray(r, dtype=np.float64))
        g = _exp(basis @ self.coefficients)
        variance = np.einsum("ib,bc,ic->i", basis, self.covariance, basis)
        return g, g * np.sqrt(np.maximum(variance, 0.0))

    def peak(self, low: float, high: float) -> Peak:
        """The maximum between two distances, with errors from draws of the coefficients."""
        r = np.linspace(low, high, 400)
        basis = self._basis(r)
        curve = basis @ self.coefficients
        rng = np.random.default_rng(0)
        draws = rng.multivariate_normal(self.coefficients, self.covariance, 300) @ basis.T
        position, height = r[draws.argmax(axis=1)], np.exp(draws.max(axis=1))
        # The central two thirds of the draws are not affected by rare runaway ones.
        spread = [np.ptp(np.quantile(v, [0.16, 0.84])) / 2 for v in (position, height)]
        # Prefer an interior maximum: at an end, the curve may go on rising into the unknown.
        inner = np.flatnonzero((curve[1:-1] >= curve[:-2]) & (curve[1:-1] > curve[2:])) + 1
        top = int(inner[curve[inner].argmax()]) if len(inner) else int(curve.argmax())
        return Peak(float(r[top]), float(spread[0]), float(np.exp(curve[top])), float(spread[1]))


def depth_weights(
    expected: NDArray, bin_width: float, sigma_z: float
) -> tuple[NDArray, NDArray, int]:
    """Pairs to expect, by distance across and along the beam, from g = 1 at each true distance.

    Parameters
    ----------
    expected : (n, FINE n) ndarray
        Pairs of random points without errors: in n bins across the beam, and in bins FINE times
        finer along it.
    bin_width, sigma_z : float
        Width of the n bins, and 1-sigma of the depth of one particle, in one unit.

    Returns
    -------
    weights : numpy.ndarray
        (n, m, k): for each bin across, each of m bins of measured distance along the beam, and each
        interval of r; the last interval is everything beyond the range.
    r : numpy.ndarray
        (k - 1,) centres of the intervals.
    along : int
        Width of the m bins, in units of `bin_width`.
    """
    bins = len(expected)
    spread = np.sqrt(2) * sigma_z
    fine = bin_width / FINE * (np.arange(FINE * bins) + 0.5)
    # Bins along the beam need not be finer than the errors. The last ones are left out, because
    # they receive pairs from beyond the range.
    along = min(max(1, int(0.4 * spread / bin_width)), bins)
    number = max(int((bins - 4 * spread / bin_width) // along), 1)
    edges = along * bin_width * np.arange(number + 1)
    if spread > 0:
        below = ndtr((edges[:, None] - fine) / spread) + ndtr((edges[:, None] + fine) / spread)
    else:
        below = (edges[:, None] > fine).astype(float)
    moved = np.diff(below, axis=0)
    parts = 2 * bins  # intervals in which g is taken as constant
    weights = np.zeros((bins, number, parts + 1))
    at = np.arange(len(fine))
    for i in range(bins):
        for q in (1 / 8, 3 / 8, 5 / 8, 7 / 8):  # positions across the bin
            across = bin_width * (i + q)
            part = (2 * np.hypot(across, fine) / bin_width).astype(int)
            spot = np.zeros((len(fine), parts + 1))
            spot[at, np.minimum(part, parts)] = expected[i] * (i + q) / (i + 0.5) / 4
            weights[i] += moved @ spot
    return weights, bin_width / 2 * (np.arange(parts) + 0.5), along


def fitted_law(
    counts: NDArray, expected: NDArray, bin_width: float, sigma_z: float, least: float = 0.0
) -> LogSpline:
    """g(r) by penalised maximum likelihood from pairs counted across and along the beam.

    ln g is a spline with a knot at each bin; it may end before the last bin. Its second differences
    are normal, with a 1-sigma that decays with the square of the distance, like the order in a
    fluid. The size of this sigma is twice that of the largest evidence (Laplace's approximation:
    I. J. Good & R. A. Gaskins, Biometrika 58 (1971) 255; D. J. C. MacKay, Neural Comput. 4 (1992)
    415), because the best value for the whole curve flattens its peak.

    Parameters
    ----------
    counts : (n, n) ndarray
        Pairs found, by distance across and along the beam.
    expected, bin_width, sigma_z
        As in :func:`depth_weights`.
    least : float
        Smallest distance across the beam that is used; closer particles may hide each other.

    Warns
    -----
    UserWarning
        If no function of distance alone explains the pairs: the particles have a preferred
        direction, as in one ordered domain, or fill the slab unevenly.
    """
    # Limit the fit to about 200 bins. The distant ones go first: they show no blur.
    keep = min(len(counts), max(200, int(np.ceil(20 * np.sqrt(2) * sigma_z / bin_width))))
    factor = -(-keep // 200)
    n = keep // factor
    keep, bin_width = n * factor, factor * bin_width
    counts = counts[:keep, :keep].reshape(n, factor, n, factor).sum(axis=(1, 3))
    expected = expected[:keep, : FINE * keep].reshape(n, factor, FINE * n, factor).sum(axis=(1, 3))
    weights, r, along = depth_weights(expected, bin_width, sigma_z)
    number = weights.shape[1]
    found = counts[:, : number * along].reshape(n, number, along).sum(axis=2)
    used = bin_width * np.arange(n) >= least - 1e-9
    model, observed = weights[used].reshape(-1, weights.shape[2]), found[used].ravel()
    some = model.sum(axis=1) > 0
    model, observed = model[some], observed[some]
    knots = bin_width * np.arange(-3, n + 5)
    basis = BSpline.design_matrix(r, knots, 3).toarray()
    second = np.diff(np.eye(basis.shape[1]), 2, axis=0)
    # Most structure is expected near the first neighbours.
    pairs, random = counts.sum(axis=1), expected.sum(axis=1)
    first = bin_width * (int(np.argmax((pairs - random) / np.sqrt(random + 1))) + 0.5)
    distance = bin_width * np.maximum(np.arange(len(second)), 1e-9)
    fading = np.minimum(1.0, (first / distance) ** 2)

    def fit(stiffness: float, start: NDArray) -> tuple[NDArray, NDArray, float]:
        prior = (second.T / (stiffness * fading) ** 2) @ second
        # Where there are no pairs at all a coefficient is hardly constrained.
        return _newton(model, observed, basis, prior + 1e-4 * np.eye(len(start)), start)

    coefficients, likeliest, best = np.zeros(basis.shape[1]), 0.0, -np.inf
    for stiffness in 0.075 * 2.0 ** np.arange(7):
        coefficients, _, evidence = fit(stiffness, coefficients)
        if evidence < best:
            break
        likeliest, best = stiffness, evidence
    coefficients, hessian, _ = fit(2 * likeliest, coefficients)
    explained = model @ np.append(_exp(basis @ coefficients), 1.0)
    off = (observed - explained) ** 2
    # In fluids, 0.3 % of the squared counts remain unexplained.
    left = (off - explained).sum() / (explained**2).sum()
    if (off / np.maximum(explained, 1.0)).mean() > 3 and left > 0.03:
        warnings.warn(
            "The deconvolved g(r) is withheld here: pairs of one distance lie in some directions "
            "far more often than in others, as in one ordered domain or an unevenly filled slab, "
            "but the fit takes all directions as alike. Use g(r) as found, or combine fields of "
            "view whose domains lie differently (RadialDistribution.combine).",
            UserWarning,
            stacklevel=3,
        )
        coefficients = np.full(len(coefficients), np.nan)
    return LogSpline(knots, coefficients, np.linalg.inv(hessian))


def _exp(curve: NDArray) -> NDArray:
    """g from ln g, clipped to a safe range."""
    return np.exp(np.clip(curve, -8.0, 8.0))


def _newton(
    model: NDArray, observed: NDArray, basis: NDArray, prior: NDArray, start: NDArray
) -> tuple[NDArray, NDArray, float]:
    """Coefficients of the largest posterior, its second derivatives, and the log-evidence."""

    def at(c: NDArray) -> tuple[NDArray, NDArray, float]:
        g = _exp(basis @ c)
        mu = model[:, :-1] @ g + model[:, -1] + 1e-9
        return g, mu, float((mu - observed * np.log(mu)).sum() + 0.5 * c @ prior @ c)

    c, (g, mu, loss) = start, at(start)
    for _ in range(60):
        slope = model[:, :-1] @ (g[:, None] * basis)
        hessian = (slope.T / mu) @ slope + prior
        step, share = np.linalg.solve(hessian, slope.T @ (1 - observed / mu) + prior @ c), 1.0
        while share > 1e-4 and at(c - share * step)[2] >= loss:
            share /= 2
        if share <= 1e-4:
            break
        c, before = c - share * step, loss
        g, mu, loss = at(c)
        if before - loss < 1e-9 * max(abs(before), 1.0):
            break
    evidence = -loss - 0.5 * np.linalg.slogdet(hessian)[1] + 0.5 * np.linalg.slogdet(prior)[1]
    return c, hessian, float(evidence)
