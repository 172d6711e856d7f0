"""The contrast that a Burgers vector lets one expect: linear in g·b, g·(b × u) and the inclination.

C counts the candidates without their signs, R the reflections, and M points or segments.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
from scipy.special import logsumexp

from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.lines.series.verdicts import MIN_VISIBLE_G_DOT_B

TERMS = (
    *("invisible", "visible", "g.b above 1", "edge part", "inclination"),
    *("g.bxu if visible", "g.bxu if invisible", "edge part if invisible"),
)
MAX_EDGE_TERM = 2.0  # of g·(b × u) and of the edge part of g·b, beyond which contrast saturates
DEGREES_OF_FREEDOM = 6.0
GAINS = np.array([0.6, 0.72, 0.84, 0.92, 1.0, 1.1, 1.22])  # of a line in all images at once
GAIN_PROBABILITIES = np.array([0.02, 0.05, 0.13, 0.22, 0.32, 0.2, 0.06])
HALF_TRUST_POINTS = 4.0  # clear points at which a reflection gives half of its evidence
FIELD_PRIOR_SEGMENTS = 8.0  # as so many segments the general law counts in that of a field
REFLECTION_PRIOR_SEGMENTS = 3.0  # and the law of a field in that of a reflection
COVARIANCE_PRIOR_SEGMENTS = 30.0


class Contrasts(NamedTuple):
    """Measured `features` (R, M, F), their `weights` (R, M), and the `terms` (C, R, M, T)."""

    features: np.ndarray
    weights: np.ndarray
    terms: np.ndarray

    @property
    def trust(self) -> np.ndarray:
        """Fraction (R, M) of the evidence that a long and clear line would give."""
        return self.weights / (self.weights + HALF_TRUST_POINTS)

    def average(self, segments: Polylines) -> Contrasts:
        """Return the weighted means over the points of each segment."""
        weights = self.weights + 1e-9
        totals = segments.sum(weights)
        fractions = (weights / totals[:, segments.line]).astype(np.float32)[..., None]
        features = np.add.reduceat(fractions * self.features, segments.starts, axis=1)
        terms = np.add.reduceat(fractions * self.terms, segments.starts, axis=2)
        return Contrasts(features, totals, terms)


class ContrastLaw(NamedTuple):
    """`coefficients` (R, T, F), and `covariances` (R, 2, F, F) of invisible and visible lines."""

    coefficients: np.ndarray
    covariances: np.ndarray

    def log_density(self, contrasts: Contrasts, gain: float = 1.0) -> np.ndarray:
        """Return Student's log density (C, R, M) of the features, but for a constant."""
        residuals = contrasts.features - gain * contrasts.terms @ self.coefficients
        exponent = (DEGREES_OF_FREEDOM + residuals.shape[-1]) / 2
        density = np.zeros(residuals.shape[:-1])
        for state, covariance in enumerate(self.covariances.swapaxes(0, 1)):
            chi2 = np.einsum("...i,...i", residuals @ np.linalg.inv(covariance), residuals)
            log_volume = np.linalg.slogdet(covariance)[1][:, None] / 2
            misfit = exponent * np.log1p(chi2 / DEGREES_OF_FREEDOM) + log_volume
            density -= contrasts.terms[..., state] * misfit
        return density

    def weigh(self, contrasts: Contrasts) -> tuple[np.ndarray, np.ndarray]:
        """Return the log likelihood (C, M) of each candidate, and the gain that it implies."""
        by_gain = np.array([self.log_density(contrasts, gain) for gain in GAINS])
        by_gain = (contrasts.trust * by_gain).sum(axis=2) + np.log(GAIN_PROBABILITIES)[
            :, None, None
        ]
        total = logsumexp(by_gain, axis=0)
        return total, np.tensordot(GAINS, np.exp(by_gain - total), 1)

    def adapt(self, contrasts: Contrasts, probability: np.ndarray, gain: np.ndarray) -> ContrastLaw:
        """Return this law corrected by segments whose candidates have a `probability` (C, M)."""
        weights = (probability[:, None] * contrasts.trust**2)[..., None]
        terms = gain[:, None, :, None] * contrasts.terms
        weighted = (weights * terms).swapaxes(2, 3)
        normal = (weighted @ terms).sum(axis=0)
        gradient = (weighted @ contrasts.features).sum(axis=0) - normal @ self.coefficients
        identity = np.eye(len(TERMS))
        of_field = np.linalg.solve(normal.sum(0) + FIELD_PRIOR_SEGMENTS * identity, gradient.sum(0))
        gradient -= normal @ of_field
        of_reflection = np.linalg.solve(normal + REFLECTION_PRIOR_SEGMENTS * identity, gradient)
        coefficients = self.coefficients + of_field + of_reflection

        residuals = contrasts.features - terms @ coefficients
        by_state = weights * contrasts.terms[..., :2]
        scatter = np.einsum("crms,crmi,crmj->sij", by_state, residuals, residuals, optimize=True)
        counts = by_state.sum(axis=(0, 1, 2))[:, None, None] + COVARIANCE_PRIOR_SEGMENTS
        covariances = (scatter + COVARIANCE_PRIOR_SEGMENTS * self.covariances) / counts
        return ContrastLaw(coefficients, covariances)


def compute_terms(
    vectors: np.ndarray, g: np.ndarray, tangents: np.ndarray, lengths: np.ndarray
) -> np.ndarray:
    """Return the `TERMS` (C, N, T) under one g, for unit tangents with projected `lengths`."""
    g_dot_b = (vectors @ g)[:, None]
    is_visible = np.abs(g_dot_b) > MIN_VISIBLE_G_DOT_B
    edge_part = g_dot_b - (vectors @ tangents.T) * (tangents @ g)
    edge_part = edge_part.clip(-MAX_EDGE_TERM, MAX_EDGE_TERM)
    buckling = np.abs(np.cross(g, vectors) @ tangents.T).clip(max=MAX_EDGE_TERM) * lengths**2
    terms = (
        ~is_visible,
        is_visible,
        np.clip(np.abs(g_dot_b) - 1, 0, 1),
        is_visible * np.sign(g_dot_b) * edge_part,
        is_visible * (1 - lengths),
        is_visible * buckling,
        ~is_visible * buckling,
        ~is_visible * np.abs(edge_part),
    )
    return np.stack(np.broadcast_arrays(*terms), axis=-1, dtype=np.float32)
