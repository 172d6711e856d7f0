"""What the fitted curves are worth: their support, their errors, and their Burgers vectors."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy.special import softmax

from hyperspy_stereo.crystallography.likelihood import energy_likelihood, glide_likelihood
from hyperspy_stereo.refinement.curves import Curve, turns_of
from hyperspy_stereo.refinement.depth_search import sign_rival
from hyperspy_stereo.refinement.glide import GlidePlane
from hyperspy_stereo.refinement.judging import Judge, node_support
from hyperspy_stereo.refinement.misfit import Fit, Window
from hyperspy_stereo.refinement.relaxation import Linearised
from hyperspy_stereo.refinement.vectors import (
    SPLIT_WIDTHS_NM,
    VECTOR_WINDOW_NM,
    Vectors,
    compare_vectors,
)

# Errors of the model grow with a line's contrast. These fractions of its energy, plus that of the
# noise, are the differences of chi squared that change a likelihood by a factor of e.
VECTOR_SCALE, SIGN_SCALE, NOISE_SCALE = 0.012, 0.04, 1.0
# The probability that a curve is none, or mixes two lines, at some values of its support.
DOUBT_BY_SUPPORT = (0.4, 0.6, 0.75, 1.15, 1.3), (0.9, 0.1, 0.01, 0.01, 0.2)
DOUBT_BY_LENGTH = (25.0, 55.0), (0.5, 0.0)  # nm
GLIDE_SIGMA_NM = 3.0
MIN_PART_NODES = 4
CHANGE_OF_VECTOR = 2.0  # scales that two vectors along a curve must gain over one


@dataclass(frozen=True, eq=False)
class Verdict:
    """A curve, or a part of one with its own Burgers vector.

    Attributes
    ----------
    curve : Curve
        Its nodes, in the order of a positive g.b.
    support : float
        Fraction of its energy that it repays.
    worth : float
        Fall of chi squared by it, in units of the judge's noise.
    node_support, sigma, off_plane : (n,) ndarray
        For each node: its support, the statistical error of its depth in nm, and how far it is out
        of the slip plane from 0 to 1.
    evidence : dict of (2 K,) ndarray
        Likelihoods of the K `Vectors.candidates` and then of their opposites, by source.
    """

    curve: Curve
    support: float
    worth: float
    node_support: np.ndarray
    sigma: np.ndarray
    off_plane: np.ndarray
    evidence: dict[str, np.ndarray]


def judge_curve(
    fit: Fit, curve: Curve, judge: Judge, vectors: Vectors, split_width: float
) -> list[Verdict]:
    """Return the verdict on a curve; two, if its vector changes along it, as at a junction."""
    narrow, window = fit.window_of(curve), fit.window_of(curve, VECTOR_WINDOW_NM)
    if narrow is None or window is None:
        return []
    sign_margin = sign_rival(narrow, judge, vectors.means).cost - narrow.current.cost
    sign_scale = SIGN_SCALE * narrow.current.energy + NOISE_SCALE * judge.noise

    # Partials move the contrast much as another vector does: each vector gets its better width.
    widths = [split_width]
    if vectors.foil.crystal.face_centred:
        widths.append(
            min({0.0, *SPLIT_WIDTHS_NM} - {split_width}, key=lambda w: abs(w - widths[0]))
        )
    linear = Linearised(window, window.current)
    comparisons = compare_vectors(window, linear, vectors, widths)
    costs = np.array([comparison.costs for comparison in comparisons])
    numbers, best = comparisons[0].numbers, comparisons[0].best
    owner = window.nearest(curve.nodes)
    energies = np.bincount(owner, best.energies, len(curve.nodes))
    worths = -np.bincount(owner, best.costs, len(curve.nodes))
    supports, sigma = node_support(window, best), _depth_errors(window, linear)

    verdicts = []
    for part in _parts(curve, costs[0], _scale(energies.sum(), judge)):
        piece, energy = curve.part(part), energies[part].sum()
        by_width = costs[:, :, part].sum(axis=2) / _scale(energy, judge)
        contrast = np.zeros(2 * len(vectors.candidates))
        contrast[numbers] = softmax(-by_width).sum(axis=0)
        support = float(worths[part].sum() / max(energy, 1.0))
        length = fit.model.foil.contains(piece.sampled(1.0)).sum()
        doubt = np.interp(support, *DOUBT_BY_SUPPORT) + np.interp(length, *DOUBT_BY_LENGTH)
        doubt = min(doubt + softmax([0.0, sign_margin / sign_scale])[0], 1.0)
        evidence = {
            "contrast": (1 - doubt) * contrast + doubt / len(contrast),
            "energy": np.tile(energy_likelihood(vectors.candidates), 2),
            "glide plane": np.tile(_glide_evidence(piece, sigma[part], vectors), 2),
        }
        off_plane = GlidePlane.of(piece.nodes, fit.model.glide_normals).outside
        worth = float(worths[part].sum() / judge.noise)
        verdicts.append(
            Verdict(piece, support, worth, supports[part], sigma[part], off_plane, evidence)
        )
    return verdicts


def _scale(energy: float, judge: Judge) -> float:
    return VECTOR_SCALE * energy + NOISE_SCALE * judge.noise


def _parts(curve: Curve, costs: np.ndarray, scale: float) -> list[np.ndarray]:
    """Return the nodes of one or two parts, from the costs (candidates, nodes) of each vector."""
    nodes = np.arange(len(curve.nodes))
    if curve.closed or len(nodes) < 2 * MIN_PART_NODES:
        return [nodes]
    before = costs.cumsum(axis=1)
    in_two = before.min(axis=0) + (before[:, -1:] - before).min(axis=0)
    cut = MIN_PART_NODES - 1 + int(in_two[MIN_PART_NODES - 1 : -MIN_PART_NODES].argmin())
    if in_two[cut] > in_two[-1] - CHANGE_OF_VECTOR * scale:
        return [nodes]
    turns = np.linalg.norm(turns_of(curve), axis=1)
    cut += int(turns[cut - 1 : cut + 3].argmax()) - 1  # a junction is at the corner
    return [nodes[: cut + 1], nodes[cut:]]


def _depth_errors(window: Window, linear: Linearised) -> np.ndarray:
    stiffness, _ = linear.with_shape(window.replacing, window.fit)
    variances = window.fit.temperature * np.diag(np.linalg.inv(stiffness))[1::2]
    # Beside the true line, a steep one is further off in depth than across its direction.
    return np.sqrt(variances) / np.maximum(np.abs(linear.directions[:, 1, 2]), 0.3)


def _glide_evidence(curve: Curve, sigma: np.ndarray, vectors: Vectors) -> np.ndarray:
    errors = np.hypot(sigma, GLIDE_SIGMA_NM)
    return glide_likelihood(vectors.candidates, curve.nodes, errors, GLIDE_SIGMA_NM, curve.closed)
