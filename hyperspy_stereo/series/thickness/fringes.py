"""The fit of Kossel–Möllenstedt fringes by two-beam theory.

Both discs oscillate as cos(2π t √(s² + 1/ξ²)), with opposite signs (P. M. Kelly et al., Phys.
Status Solidi A 31 (1975) 771). Absorption, diffuse scattering and the response of the camera change
only the smooth parts, which are fitted freely. So the thickness rests on the positions of fringes.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
from scipy import ndimage, optimize

from hyperspy_stereo.series.thickness.discs import Profiles

THICKNESS_LIMITS_NM = (15.0, 900.0)
MIN_PERIOD_PX = 2.0  # of the fringes that are sought
MIN_SURE_PERIOD_PX = 4.0  # the camera blurs closer fringes, and with them their order
# Further beams shorten the extinction distance, by up to a fifth for the lowest orders.
XI_PRIOR_FACTOR, XI_SIGMA = 0.95, 0.12
MIN_XI_FACTOR = 0.78  # a shorter one stands in for a lower order of the fringes
MAX_XI_FACTOR = 1.15  # a longer one stands in for a longer g than the given one
XI_FACTORS = np.linspace(0.7, 1.3, 9)
SEPARATION_SIGMA = 0.03  # relative, between that of the discs and that of their fringes
N_BRAGG_POSITIONS = 61
N_STARTS = 5
DIRECT_WEIGHT = 0.5  # that disc is brighter, and often saturated
N_INDEPENDENT = 30  # samples of a profile; its errors are those of the model, and are correlated
MIN_RIVAL_DIFFERENCE = 0.04  # relative, from which another thickness is another solution
MIN_LEAD = 12.0  # in chi-square, over such a solution
MIN_EXPLAINED = 0.6  # of what the smooth parts leave of the diffracted disc
MIN_FRINGES = 4
MODEL_ERROR = 0.015  # relative, by further beams


class Fringes(NamedTuple):
    """A fit: lengths in nm, and for both discs `s` (2, n) in 1/nm and the `model` (2, n)."""

    thickness: float
    error: float
    extinction_distance: float
    s: np.ndarray
    model: np.ndarray


class _Problem:
    """Parameters are the thickness, the extinction distance, and both Bragg positions in px."""

    def __init__(self, profiles: Profiles, xi: float, s_between_discs: float) -> None:
        self.profiles, self.xi, self.s_between_discs = profiles, xi, s_between_discs
        self.is_known = np.isfinite(profiles.intensities)
        self.x = profiles.positions / profiles.positions.max()

    def deviation(self, bragg: np.ndarray) -> np.ndarray:
        """Return s (2, n) in 1/nm; the Bragg lines are one g apart, like the discs."""
        separation = self.profiles.separation + bragg[1] - bragg[0]
        return (bragg[:, None] - self.profiles.positions) * self.s_between_discs / separation

    def split(self, disc: int, s: np.ndarray, xi: float) -> tuple[np.ndarray, ...]:
        """Return the weights, the envelope and an orthonormal basis of the weighted smooth part."""
        envelope = 1 / (1 + (s * xi) ** 2)
        # The faint outer fringes tell the thickness, and have less noise.
        weights = self.is_known[disc] * envelope**-0.25 * (1.0 if disc else DIRECT_WEIGHT)
        smooth = [*(self.x**power for power in range(4)), envelope, envelope**0.5, envelope**2]
        smooth += [s * xi * envelope, s * xi * envelope**0.5]
        return weights, envelope, np.linalg.qr((weights * smooth).T)[0]

    def fit_disc(self, disc: int, s: np.ndarray, t: float, xi: float) -> tuple[np.ndarray, ...]:
        """Return the weighted residuals with and without the fringes, and the weights."""
        weights, envelope, basis = self.split(disc, s, xi)
        wave = np.cos(2 * np.pi * t * np.hypot(s, 1 / xi)) * (-1 if disc else 1)
        waves = _remove(basis, (weights * wave * envelope ** np.array([[0.5], [1], [2]])).T)
        detrended = _remove(basis, weights * np.nan_to_num(self.profiles.intensities[disc]))
        return detrended - waves @ optimize.nnls(waves, detrended)[0], detrended, weights

    def residuals(self, parameters: np.ndarray, noise: float) -> np.ndarray:
        t, xi, *bragg = parameters
        s = self.deviation(np.array(bragg))
        of_discs = [self.fit_disc(disc, s[disc], t, xi)[0] / noise for disc in (0, 1)]
        of_xi = np.log(xi / (XI_PRIOR_FACTOR * self.xi)) / XI_SIGMA
        of_separation = (bragg[1] - bragg[0]) / self.profiles.separation / SEPARATION_SIGMA
        return np.concatenate([*of_discs, [of_xi, of_separation]])

    def list_starts(self) -> list[np.ndarray]:
        """Return the best parameters of several orders of the fringes, by a search on a grid."""
        positions, diffracted = self.profiles.positions, np.nan_to_num(self.profiles.intensities[1])
        peak = positions[ndimage.gaussian_filter1d(diffracted, len(positions) / 16).argmax()]
        s_per_px = self.s_between_discs / self.profiles.separation
        thickest = min(THICKNESS_LIMITS_NM[1], 1 / (MIN_PERIOD_PX * s_per_px))
        grid = np.arange(THICKNESS_LIMITS_NM[0], thickest, 1 / (12 * s_per_px * positions.max()))
        costs, best = np.full(len(grid), np.inf), np.zeros((len(grid), 2))
        for bragg in peak + 0.3 * positions.max() * np.linspace(-1, 1, N_BRAGG_POSITIONS):
            s = (bragg - positions) * s_per_px
            for xi in self.xi * XI_FACTORS:
                weights, envelope, basis = self.split(1, s, xi)
                phases = 2 * np.pi * np.outer(np.hypot(s, 1 / xi), grid)
                waves = _remove(basis, -(weights * envelope)[:, None] * np.cos(phases))
                detrended = _remove(basis, weights * diffracted)
                explained = (detrended @ waves).clip(0) ** 2 / (waves**2).sum(axis=0)
                unexplained = 1 - explained / (detrended @ detrended)
                best[unexplained < costs] = xi, bragg
                costs = np.minimum(costs, unexplained)
        is_minimum = costs == ndimage.minimum_filter1d(costs, 3)
        ranked = np.flatnonzero(is_minimum)[np.argsort(costs[is_minimum])][:N_STARTS]
        return [self._place_direct(grid[n], *best[n]) for n in ranked]

    def _place_direct(self, t: float, xi: float, bragg: float) -> np.ndarray:
        shifts = 2.5 * SEPARATION_SIGMA * self.profiles.separation * np.linspace(-1, 1, 41)
        s = self.deviation(np.array([bragg, bragg]))[0]
        fits = (self.fit_disc(0, s - np.diff(s)[0] * shift, t, xi)[0] for shift in shifts)
        shift = shifts[np.argmin([each @ each for each in fits])]
        scale = 1 - shift / self.profiles.separation  # keeps the fringes where they are
        return np.array([t * scale, xi * scale, bragg + shift, bragg])

    def solve(self, start: np.ndarray, noise: float) -> optimize.OptimizeResult:
        limits = [1, 0.4 * self.xi, -np.inf, -np.inf], [np.inf, 2 * self.xi, np.inf, np.inf]
        return optimize.least_squares(
            self.residuals, start, bounds=limits, x_scale=(3, 5, 1, 1), args=(noise,)
        )

    def estimate_noise(self, parameters: np.ndarray) -> float:
        return float(np.linalg.norm(self.residuals(parameters, 1.0)[:-2]) / np.sqrt(N_INDEPENDENT))


def fit_fringes(profiles: Profiles, xi: float, s_between_discs: float) -> Fringes:
    """Fit both discs, for a theoretical `xi` in nm; `s_between_discs` is λg² in 1/nm."""
    problem = _Problem(profiles, xi, s_between_discs)
    if problem.is_known.mean(axis=1).min() < 0.5:
        raise ValueError(
            "Most of a disc is outside of the pattern, or is covered by the other one."
        )
    starts = problem.list_starts()
    for _ in range(2):  # the noise is that of the best fit
        noise = min(map(problem.estimate_noise, starts))
        fits = sorted((problem.solve(start, noise) for start in starts), key=lambda fit: fit.cost)
        starts = [fit.x for fit in fits]
    t, fitted_xi, *bragg = fits[0].x
    s = problem.deviation(np.array(bragg))
    parts = [problem.fit_disc(disc, s[disc], t, fitted_xi) for disc in (0, 1)]

    residual, detrended, _ = parts[1]
    if 1 - (residual @ residual) / (detrended @ detrended) < MIN_EXPLAINED:
        raise ValueError(
            "The disc of g shows no fringes that two-beam theory explains. Check the crystal, g "
            "and the energy. The foil must be flat and free of defects under the probe."
        )
    if (period := 1 / abs(t * np.diff(s[1])[0])) < MIN_SURE_PERIOD_PX:
        raise ValueError(
            f"The fringes are only {period:.1f} px apart, which does not decide their order. "
            "Record them with a longer camera length."
        )
    s_in_disc = s[1][problem.is_known[1]]
    orders = np.floor(t * np.hypot([s_in_disc.min(), 0, s_in_disc.max()], 1 / fitted_xi))
    rivals = [
        fit.x[0]
        for fit in fits
        if abs(fit.x[0] / t - 1) > MIN_RIVAL_DIFFERENCE and 2 * (fit.cost - fits[0].cost) < MIN_LEAD
    ]
    crosses_bragg = s_in_disc.min() < 0 < s_in_disc.max()
    n_fringes = orders[0] + orders[2] - 2 * orders[1] if crosses_bragg else 0
    if rivals or n_fringes < MIN_FRINGES or fitted_xi < MIN_XI_FACTOR * xi:
        either = f" Both {t:.0f} and {rivals[0]:.0f} nm fit them." if rivals else ""
        raise ValueError(
            f"The pattern does not decide the order of its fringes.{either} Record more fringes, "
            "by a wider probe or a longer g, with the Bragg condition in the middle of the disc."
        )
    if fitted_xi > MAX_XI_FACTOR * xi:
        raise ValueError(
            f"The fringes need an extinction distance of {fitted_xi:.0f} nm, but this g has "
            f"{xi:.0f} nm. Check g, the crystal and the energy: the thickness depends on them."
        )
    sigma = np.sqrt(np.linalg.pinv(fits[0].jac.T @ fits[0].jac)[0, 0])
    misfits = np.array([each / np.where(weights, weights, 1) for each, _, weights in parts])
    error = float(np.hypot(sigma, MODEL_ERROR * t))
    return Fringes(float(t), error, float(fitted_xi), s, profiles.intensities - misfits)


def _remove(basis: np.ndarray, values: np.ndarray) -> np.ndarray:
    return values - basis @ (basis.T @ values)
