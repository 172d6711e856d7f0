"""From the fit to stated errors and probabilities, by regressions on the proving ground.

The posterior of the fit is too sure, as the model lacks free faces, anisotropy, other bands and
dirt. So its figures only enter regressions, which are part of the `Calibration` of the weights.
A value counts as right if it is so for 70 % of its line, at its true depth.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
from scipy.special import expit, logit, softmax

from hyperspy_stereo.crystallography.likelihood import (
    Candidate,
    energy_likelihood,
    glide_likelihood,
)
from hyperspy_stereo.engines.light_field.calibration import Calibration, predicted
from hyperspy_stereo.engines.refinement.moves.burgers import Comparison
from hyperspy_stereo.engines.refinement.prior import SIDEWAYS_SIGMA_NM
from hyperspy_stereo.engines.refinement.vectors import Vectors
from hyperspy_stereo.geometry.polyline import arc_length

# The error of a fitted depth, when it is weighed against the traced one: a factor on the sigma of
# its posterior, and the fraction of the thickness that the model adds at a perfect match.
POSTERIOR_FACTOR, MODEL_ERROR = 0.5, 0.03
MIN_SIGN_PROBABILITY = 1e-4  # the U-Net is never surer of a sign
VECTOR_MODEL_ERROR = 0.02  # fraction of a line's contrast that changes a likelihood by a factor e


class Evidence(NamedTuple):
    """What the fit says of one piece of a line."""

    comparison: Comparison
    nodes: np.ndarray  # (m, 3), nm
    sigma: np.ndarray  # (m,), nm
    move: float  # mean distance in depth from where it was traced, nm
    height: float  # mean, above the exit face, nm
    order: int  # its g.b
    sign_probability: float  # of its sign, by the U-Net alone
    thickness: float  # of the foil, nm
    explained: float  # by all lines of the scan
    spherical_shift: float  # of its views, px; without a corrector, depths are wrong more often

    @property
    def support(self) -> float:
        """The fraction of its simulated contrast that the scan confirms."""
        totals = self.comparison.misfits.sum(axis=2)
        return float(-totals.min() / (self.comparison.energies.flat[totals.argmin()] + 1e-9))


def calibrated_sigma(
    of_posterior: np.ndarray, as_traced: np.ndarray, calibration: Calibration
) -> np.ndarray:
    """Return the standard deviation of depths."""
    factors = calibration.refined_sigma_factors
    return np.hypot(factors[0] * of_posterior, factors[1] * as_traced)


def weigh_move(
    of_posterior: np.ndarray, as_traced: np.ndarray, thickness: float, explained: float
) -> np.ndarray:
    """Return the fraction (n,) of its fitted move that each node makes, from both sigmas in nm.

    A depth stays as traced where that is surer than the fit, which a poor match makes unsure.
    """
    of_model = MODEL_ERROR * thickness / explained
    return as_traced**2 / (as_traced**2 + (POSTERIOR_FACTOR * of_posterior) ** 2 + of_model**2)


def order_features(evidence: Evidence) -> np.ndarray:
    """Return what tells whether the g.b of a piece is right; small terms keep logarithms finite."""
    sign_probability = np.clip(
        evidence.sign_probability, MIN_SIGN_PROBABILITY, 1 - MIN_SIGN_PROBABILITY
    )
    contrast_per_node = evidence.comparison.energies.mean() / len(evidence.nodes)
    return np.array(
        [
            np.clip(evidence.support, 0, 1),
            np.log(contrast_per_node + 0.01),
            np.log(evidence.sigma.mean() / evidence.thickness),
            evidence.move / evidence.thickness,
            evidence.height / evidence.thickness,
            logit(sign_probability),
            np.log1p(evidence.spherical_shift),
        ]
    )


def vector_features(evidence: Evidence, vectors: Vectors) -> tuple[np.ndarray, np.ndarray]:
    """Return what tells whether its likeliest vector is right, and the odds of each."""
    comparison = evidence.comparison
    candidates = [vectors.candidates[number] for number in comparison.numbers]
    is_loop = np.array_equal(*evidence.nodes[[0, -1]])
    glide = glide_likelihood(candidates, evidence.nodes, evidence.sigma, SIDEWAYS_SIGMA_NM, is_loop)
    odds = _by_contrast(comparison) * glide * energy_likelihood(candidates)
    margin = np.log1p(np.log1p(odds.max() / (odds.sum() - odds.max() + 1e-12 * odds.max())))
    support = np.clip(evidence.support, 0, 1)
    # A line that runs through a junction has two vectors: it is bent there, and leaves its plane.
    chord = np.linalg.norm(evidence.nodes[-1] - evidence.nodes[0])
    bend = np.log(1.01 - chord / arc_length(evidence.nodes)[-1])
    off_plane = np.log(0.5 + _distance_from_planes(evidence.nodes, candidates[odds.argmax()]))
    return np.array([margin, support, evidence.explained, bend, off_plane]), odds


def probabilities(
    evidence: Evidence, vectors: Vectors, calibration: Calibration
) -> tuple[np.ndarray, np.ndarray]:
    """Return (2 K,) for the K candidates and their opposites: by contrast alone, and by all.

    What the second lacks of 1 is the probability that the line itself is wrong.
    """
    of_order = expit(predicted(calibration.order_fit, order_features(evidence)))
    features, odds = vector_features(evidence, vectors)
    # The regression may doubt the likeliest vector, but does not rank it below the others.
    of_best = max(expit(predicted(calibration.vector_fit, features)), 1 / len(odds))
    is_best = np.arange(len(odds)) == odds.argmax()
    rivals = (1 - of_best) * _normalised(np.sqrt(odds / odds.max() + 1e-12) * ~is_best)
    among_same = np.where(is_best, of_best, np.minimum(rivals, of_best))

    n_candidates = len(vectors.candidates)
    has_order = np.zeros(2 * n_candidates, bool)
    has_order[evidence.comparison.numbers + n_candidates * (evidence.order < 0)] = True
    # Doubt of one g.b is no evidence for another: mostly the line is false, or at a wrong depth.
    of_other = min((1 - of_order) / np.sum(~has_order), of_order / np.sum(has_order))
    results = np.full((2, 2 * n_candidates), of_other)
    results[0, has_order] = of_order * _by_contrast(evidence.comparison)
    results[1, has_order] = of_order * _normalised(among_same)
    return _normalised(results[0]), results[1]


def _distance_from_planes(nodes: np.ndarray, candidate: Candidate) -> float:
    """Return the standard deviation of nodes (m, 3) about a vector's best glide plane, nm."""
    return min(np.std(nodes @ candidate.glide_normals.T, axis=0), default=SIDEWAYS_SIGMA_NM)


def _by_contrast(comparison: Comparison) -> np.ndarray:
    """Return the likelihood of each vector, at whichever width of dissociation."""
    scale = 1 + VECTOR_MODEL_ERROR * comparison.energies.mean()
    return softmax(-comparison.misfits.sum(axis=2) / scale).sum(axis=0)


def _normalised(values: np.ndarray) -> np.ndarray:
    return values / (values.sum() or 1.0)
