"""What the fitted curves are worth: their support, their errors, and their Burgers vectors."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy.special import expit, softmax

from hyperspy_stereo.crystallography.likelihood import energy_likelihood, glide_likelihood
from hyperspy_stereo.refinement.curves import Curve, turns_of
from hyperspy_stereo.refinement.glide import GlidePlane
from hyperspy_stereo.refinement.judging import Judge, node_support
from hyperspy_stereo.refinement.misfit import Fit, Window
from hyperspy_stereo.refinement.moves.depth_search import sign_rival
from hyperspy_stereo.refinement.moves.relaxation import Linearised
from hyperspy_stereo.refinement.vectors import (
    SPLIT_WIDTHS_NM,
    VECTOR_WINDOW_NM,
    Vectors,
    compare_vectors,
)

# Errors of the model grow with a line's contrast, and with what the model leaves unexplained. A
# difference of chi squared changes a likelihood by a factor of e if it is that of the noise, plus
# these fractions of the line's energy: if the model explains all, and if it explains nothing.
VECTOR_SCALES, SIGN_SCALES = (0.002, 0.026), (0.01, 0.13)
# The probability that a curve is none, or mixes two lines.
DOUBT_BY_SUPPORT = (0.4, 0.55, 0.7, 1.3, 1.6), (0.9, 0.05, 0.01, 0.01, 0.1)
POOR_MATCH = 0.45  # fraction explained
DOUBT_BY_MATCH = (0.25, POOR_MATCH + 0.03), (0.5, 0.0)
DOUBT_BY_LENGTH = (25.0, 55.0), (0.5, 0.0)  # nm
DOUBT_BY_WORTH = (0.1, 0.2), (0.2, 0.0)  # relative to that of a typical curve
GLIDE_SIGMA_NM = 3.0
MIN_PART_NODES = 4
CHANGE_OF_VECTOR = 0.025  # fraction of its energy that two vectors along a curve must gain over one


@dataclass(frozen=True, eq=False)
class Verdict:
    """A curve, or a part of one with its own Burgers vector. Chi squared is in units of noise.

    Attributes
    ----------
    curve : Curve
        Its nodes, in the order of a positive g.b.
    length : float
        Its length within the foil and the scan, nm.
    energy, worth : float
        Chi squared of its contrast, and by how much it lowers the misfit.
    sign_margin : float
        How much worse the best curve with another g.b fits.
    vector_costs : (widths, vectors) ndarray
        Misfit of each vector with its g.b, at one or two widths of dissociation.
    node_support, sigma, off_plane : (n,) ndarray
        For each node: its support, the statistical error of its depth in nm, and how far it is out
        of the slip plane from 0 to 1.
    """

    curve: Curve
    length: float
    energy: float
    worth: float
    sign_margin: float
    vector_costs: np.ndarray
    node_support: np.ndarray
    sigma: np.ndarray
    off_plane: np.ndarray

    @property
    def support(self) -> float:
        """Fraction of its energy that the curve repays."""
        return self.worth / max(self.energy, 1e-9)


def judge_curve(
    fit: Fit, curve: Curve, judge: Judge, vectors: Vectors, split_width: float
) -> list[Verdict]:
    """Return the verdict on a curve; two, if its vector changes along it, as at a junction."""
    narrow, window = fit.window_of(curve), fit.window_of(curve, VECTOR_WINDOW_NM)
    if narrow is None or window is None:
        return []
    sign_margin = sign_rival(narrow, judge, vectors.means).cost - narrow.current.cost

    # Partials move the contrast much as another vector does: each vector gets its better width.
    widths = [split_width]
    if vectors.foil.crystal.face_centred:
        others = {0.0, *SPLIT_WIDTHS_NM} - {split_width}
        widths.append(min(others, key=lambda width: abs(width - split_width)))
    linear = Linearised(window, window.current)
    comparisons = compare_vectors(window, linear, vectors, widths)
    costs, best = np.array([each.costs for each in comparisons]), comparisons[0].best
    owner = window.nearest(curve.nodes)
    energies = np.bincount(owner, best.energies, len(curve.nodes))
    worths = -np.bincount(owner, best.costs, len(curve.nodes))
    supports, sigma = node_support(window, best), _depth_errors(window, linear)

    verdicts = []
    for part in _parts(curve, costs[0], CHANGE_OF_VECTOR * best.energy + 2 * judge.noise):
        piece, energy = curve.part(part), energies[part].sum()
        verdict = Verdict(
            curve=piece,
            length=float(fit.model.foil.contains(piece.sampled(1.0)).sum()),
            energy=energy / judge.noise,
            worth=worths[part].sum() / judge.noise,
            sign_margin=sign_margin * energy / max(best.energy, 1.0) / judge.noise,
            vector_costs=costs[:, :, part].sum(axis=2) / judge.noise,
            node_support=supports[part],
            sigma=sigma[part],
            off_plane=GlidePlane.of(piece.nodes, fit.model.glide_normals).outside,
        )
        verdicts.append(verdict)
    return verdicts


def evidence_of(
    verdict: Verdict, vectors: Vectors, explained: float, typical_worth: float
) -> dict[str, np.ndarray]:
    """Return by source the likelihoods (1, 2 K) of the K candidates and of their opposites."""
    vector_scale, sign_scale = (
        1 + verdict.energy * np.interp(1 - explained, (0, 1), fractions)
        for fractions in (VECTOR_SCALES, SIGN_SCALES)
    )
    contrast = np.zeros(2 * len(vectors.candidates))
    contrast[vectors.like(verdict.curve)] = softmax(-verdict.vector_costs / vector_scale).sum(
        axis=0
    )
    doubts = (
        np.interp(verdict.support, *DOUBT_BY_SUPPORT),
        np.interp(explained, *DOUBT_BY_MATCH),
        np.interp(verdict.length, *DOUBT_BY_LENGTH),
        np.interp(verdict.worth / typical_worth, *DOUBT_BY_WORTH),
        expit(-verdict.sign_margin / sign_scale),
    )
    trust = np.prod(1 - np.array(doubts))
    curve, errors = verdict.curve, np.hypot(verdict.sigma, GLIDE_SIGMA_NM)
    glide = glide_likelihood(vectors.candidates, curve.nodes, errors, GLIDE_SIGMA_NM, curve.closed)
    return {
        "contrast": (trust * contrast + (1 - trust) / len(contrast))[None],
        "energy": np.tile(energy_likelihood(vectors.candidates), (1, 2)),
        "glide plane": np.tile(glide, (1, 2)),
    }


def _parts(curve: Curve, costs: np.ndarray, min_gain: float) -> list[np.ndarray]:
    """Return the nodes of one or two parts, from the costs (candidates, nodes) of each vector."""
    nodes = np.arange(len(curve.nodes))
    if curve.closed or len(nodes) < 2 * MIN_PART_NODES:
        return [nodes]
    before = costs.cumsum(axis=1)
    in_two = before.min(axis=0) + (before[:, -1:] - before).min(axis=0)
    cut = MIN_PART_NODES - 1 + int(in_two[MIN_PART_NODES - 1 : -MIN_PART_NODES].argmin())
    if in_two[cut] > in_two[-1] - min_gain:
        return [nodes]
    turns = np.linalg.norm(turns_of(curve), axis=1)
    cut += int(turns[cut - 1 : cut + 3].argmax()) - 1  # a junction is at the corner
    return [nodes[: cut + 1], nodes[cut:]]


def _depth_errors(window: Window, linear: Linearised) -> np.ndarray:
    stiffness, _ = linear.with_shape(window.replacing, window.fit)
    variances = window.fit.temperature * np.diag(np.linalg.inv(stiffness))[1::2]
    # Beside the true line, a steep one is further off in depth than across its direction.
    return np.sqrt(variances) / np.maximum(np.abs(linear.directions[:, 1, 2]), 0.3)
