"""All evidence for the vectors of a field, which corrects the law of contrast for itself."""

from __future__ import annotations

import json
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import NamedTuple

import numpy as np
from scipy.spatial import cKDTree
from scipy.special import logsumexp, softmax

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.engines.multiview.cameras import project
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.polylines import MIN_POINTS, Polylines
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.engines.multiview.visibility import arrangement
from hyperspy_stereo.engines.multiview.visibility.appearance import Appearance, measure_appearance
from hyperspy_stereo.engines.multiview.visibility.arrangement import DEPTH_WEIGHTS, NODE_RADIUS_PX
from hyperspy_stereo.engines.multiview.visibility.candidates import (
    list_candidates,
    tabulate_indices,
)
from hyperspy_stereo.engines.multiview.visibility.reader import (
    N_ODD_TERMS,
    Reader,
    expand_terms,
    list_inputs,
    read_segments,
)
from hyperspy_stereo.image.inputs.modes import is_scanned
from hyperspy_stereo.lines.series.verdicts import MIN_VISIBLE_G_DOT_B
from hyperspy_stereo.runtime.threads import in_threads

CALIBRATION_FILE = Path(__file__).with_name("calibration.json")
FEATURES = ("narrow ridge", "wide ridge", "amplitude", "detection")  # of the law of contrast
UNSIGNED_SOURCES = ("contrast", "profile", "glide", "energy")
OWN_SOURCES = (*UNSIGNED_SOURCES, "side")
SOURCES = (*OWN_SOURCES, "nodes", "companions", "sequels", "population")
CUES = ("constant", "decidedness", "planarity", "changes", "sigma")
BESIDE_PX = np.mgrid[-1:2, -1:2].reshape(2, -1)  # the image of a line is a little beside its core
N_ROUNDS = 4  # of weighing the vectors and correcting the law
MAX_COUNTED_TILTS = 2  # of one reflection; further ones make its evidence no stronger
CONFIDENCE_LIMITS = 0.02, 0.98
MAX_PROBABILITY = 0.98  # a thousand examples cannot support more
# The cues would otherwise count a poor segment against its vector twice. Given vectors exceed both.
MIN_DECIDEDNESS = 0.58
MIN_LINE_PROBABILITY = 0.25
CHANGE_SIGMA_POINTS = 3.0  # of a stretch that may prefer another vector than its segment
# In the log likelihood of single points, which are far from independent:
CUT_COST = 70.0
NODE_CUT_COST = 10.0  # at a kink, or beside another line
KINK_RAD = 0.15, 0.5  # from a smooth line to a kink
KINK_POINTS = 2  # before and after a point, between which the line turns
N_NEIGHBOURS = 12  # points among which another line is sought
# From a field whose sides count for nothing to one in which they count fully:
AGREEMENT_SIGMAS = 1.5, 3.0
AGREEMENT_RATIOS = 0.2, 0.6  # of the agreement that the odds of the sides let one expect
MIN_WEIGHT = 0.01  # which only keeps the likelier sign
FULL_VOTE = 1.5  # log likelihood under one reflection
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


class Calibration(NamedTuple):
    """What `python -m benchmarks fields calibration` fits.

    `coefficients` and `covariances` are the `ContrastLaw` of TEM and that of STEM. The
    `source_weights` belong to the `SOURCES`, and the `cue_weights` to the `CUES`.
    """

    coefficients: np.ndarray
    covariances: np.ndarray
    source_weights: np.ndarray
    cue_weights: np.ndarray


@cache
def load_calibration() -> Calibration:
    """Read the calibration of the package."""
    stored = json.loads(CALIBRATION_FILE.read_text(encoding="utf-8"))
    return Calibration(*(np.array(stored[name]) for name in Calibration._fields))


class Evidence(NamedTuple):
    """Log likelihoods of the `sources` (M, K, n), and `cues` (M, n) that a segment is one line."""

    sources: np.ndarray
    cues: np.ndarray

    def combine(self, calibration: Calibration) -> np.ndarray:
        """Return probabilities (M, K); the remainder is that of a false or a mixed segment."""
        among_candidates = softmax(self.sources @ calibration.source_weights, axis=1)
        return among_candidates * weigh_cues(self.cues, calibration.cue_weights)[:, None]


def weigh_cues(cues: np.ndarray, weights: np.ndarray) -> np.ndarray:
    """Return the probability (M,) of one true line; a logistic link promises too much near 60 %."""
    probability = -MAX_PROBABILITY * np.expm1(-np.exp(cues @ weights))
    return probability.clip(MIN_LINE_PROBABILITY)


class MeasuredField:
    """The lines of a geometry as its reflections show them; arguments are as in `name_vectors`."""

    def __init__(
        self,
        geometry: Geometry,
        foils: Sequence[FoilOrientation | None],
        modes: Sequence[str],
        crystal_to_foil: np.ndarray,
    ) -> None:
        indexed = {view: foil for view, foil in enumerate(foils) if foil is not None}
        first = next(iter(indexed.values()))
        self.lines = Polylines(geometry.lines)
        self.candidates = list_candidates(first, crystal_to_foil)
        self._confidence = geometry.confidence[self.lines.line]
        self._sigmas = np.concatenate(geometry.sigmas)

        def measure_view(index: int) -> Appearance:
            view = geometry.views[index]
            positions = project(geometry.cameras[index], self.lines.points)
            return measure_appearance(
                view.image, self.lines, positions, read_detection(view, positions)
            )

        appearance = Appearance.stack(in_threads(measure_view, list(indexed)))
        self.inputs = list_inputs(appearance, self.lines, [modes[view] for view in indexed])

        # The tilts of one reflection err alike, so that only their mean counts.
        conditions = np.array(
            [(*foil.g, is_scanned(modes[view])) for view, foil in indexed.items()]
        )
        distinct = np.unique(conditions, axis=0)
        #: (R, S): which views have each reflection.
        self.members = (distinct[:, None] == conditions).all(axis=2)
        #: (R,): 0 for a reflection in TEM, and 1 in STEM.
        self.law_index = distinct[:, 3].astype(int)
        g = distinct[:, :3] @ first.crystal.reciprocal @ crystal_to_foil.T
        vectors = np.array([candidate.vector for candidate in self.candidates])
        self.g_dot_b = vectors @ g.T
        self.contrasts = self._average_views(appearance, vectors, g)

    def cut(self, calibration: Calibration) -> Polylines:
        """Return the points of the lines as segments of one vector each."""
        return cut_lines(self.lines, self._weigh_points(calibration).T)

    def weigh(
        self, segments: Polylines, calibration: Calibration, readers: Sequence[Reader]
    ) -> Evidence:
        """Return the evidence for the vectors of segments that consist of the lines' points."""
        contrasts = self.contrasts.average(segments)
        profile, sides = self._read(segments, contrasts, readers)
        glide = arrangement.weigh_glide(segments, self.candidates)
        energy = arrangement.weigh_energy(segments, self.candidates)
        confidence = self._confidence[segments.starts].clip(*CONFIDENCE_LIMITS)
        uvw = tabulate_indices(self.candidates)

        law = general_law = self._general_law(calibration)
        for _ in range(N_ROUNDS):
            contrast, gain = law.weigh(contrasts)
            unsigned = np.dstack([contrast.T, profile, glide, energy])
            likeliest = np.argmax(unsigned @ calibration.source_weights[: len(UNSIGNED_SOURCES)], 1)
            own = np.dstack([np.tile(unsigned, (1, 2, 1)), weigh_sides(sides, likeliest)])
            alone = softmax(own @ calibration.source_weights[: len(OWN_SOURCES)], axis=1)
            of_others = (
                arrangement.weigh_nodes(segments, alone, uvw),
                arrangement.weigh_companions(segments, alone),
                arrangement.weigh_sequels(segments, alone),
                arrangement.weigh_population(alone),
            )
            sources = np.dstack([own, *of_others])
            probability = softmax(sources @ calibration.source_weights, axis=1)
            of_either_sign = np.add(*np.split(probability.T, 2))
            law = general_law.adapt(contrasts, confidence * of_either_sign, gain)

        of_stretches = segments.smooth(self._weigh_points(calibration), CHANGE_SIGMA_POINTS)
        regrets = segments.mean(of_stretches.max(axis=0) - of_stretches)
        cues = np.broadcast_arrays(
            1.0,
            of_either_sign.max(axis=0).clip(MIN_DECIDEDNESS),
            (of_either_sign * glide.T).sum(axis=0),
            (of_either_sign * np.sqrt(regrets)).sum(axis=0),
            np.log(segments.mean(self._sigmas)),
        )
        return Evidence(sources, np.column_stack(cues))

    def _weigh_points(self, calibration: Calibration) -> np.ndarray:
        """Return the log likelihood (C, N) of each ±b at each point by itself."""
        density = self._general_law(calibration).log_density(self.contrasts)
        return (self.contrasts.weights * density).sum(axis=1)

    def _general_law(self, calibration: Calibration) -> ContrastLaw:
        index = self.law_index
        return ContrastLaw(calibration.coefficients[index], calibration.covariances[index])

    def _read(
        self, segments: Polylines, contrasts: Contrasts, readers: Sequence[Reader]
    ) -> tuple[np.ndarray, np.ndarray]:
        """Return the log likelihood (M, C) of ±b by the profiles, and (C, R, M) of +b by sides."""
        factors = read_segments(readers, self.inputs, segments).factors
        n_tilts = self.members @ (segments.sum(self.inputs.is_inside) > 0).astype(int)
        weights = np.sqrt(n_tilts.clip(max=MAX_COUNTED_TILTS)) / n_tilts.clip(1)
        factors = weights[..., None] * np.tensordot(self.members, factors, 1)
        products = factors * expand_terms(contrasts.terms, self.g_dot_b)
        even, odd = np.split(products, [-N_ODD_TERMS], axis=3)
        return even.sum(axis=(1, 3)).T, odd.sum(axis=3)

    def _average_views(
        self, appearance: Appearance, vectors: np.ndarray, g: np.ndarray
    ) -> Contrasts:
        """Return the contrasts of all points under each `g` (R, 3), for `vectors` (C, 3)."""
        of_views = np.hstack([appearance.strengths, appearance.detection[:, None]])
        view_weights = appearance.weights + 1e-9
        features, weights, terms = [], [], []
        for is_member, own_g in zip(self.members, g, strict=True):
            fractions = view_weights[is_member] / view_weights[is_member].sum(axis=0)
            features.append(np.einsum("sn,sfn->nf", fractions, of_views[is_member]))
            weights.append(np.sort(view_weights[is_member], 0)[-MAX_COUNTED_TILTS:].sum(axis=0))
            lengths = (fractions * appearance.lengths[is_member]).sum(axis=0)
            terms.append(compute_terms(vectors, own_g, self.lines.tangents, lengths))
        return Contrasts(np.array(features), np.array(weights), np.stack(terms, axis=1))


def read_detection(view: LineView, positions: np.ndarray) -> np.ndarray:
    """Return the probability (N,) of a line at or beside positions (N, 2); NaN off valid pixels."""
    rows, columns = np.rint(positions[:, ::-1].T[:, None] + BESIDE_PX[..., None]).astype(int)
    pixels = np.ravel_multi_index((rows, columns), view.probability.shape, mode="clip")
    return np.where(view.contains(positions), view.probability.take(pixels).max(axis=0), np.nan)


def cut_lines(lines: Polylines, log_likelihood: np.ndarray) -> Polylines:
    """Return the same points as segments, for the `log_likelihood` (N, C) of each candidate."""
    scaled = lines.points * DEPTH_WEIGHTS
    distances, nearest = cKDTree(scaled).query(scaled, min(N_NEIGHBOURS, len(scaled)))
    distances[lines.line[nearest] == lines.line[:, None]] = np.inf
    nearness = np.interp(distances.min(axis=1), (NODE_RADIUS_PX / 3, NODE_RADIUS_PX), (1, 0))
    before = lines.tangents[lines.neighbours(-KINK_POINTS)]
    after = lines.tangents[lines.neighbours(KINK_POINTS)]
    sharpness = np.interp(np.linalg.norm(after - before, axis=1), KINK_RAD, (0, 1))
    costs = CUT_COST + (NODE_CUT_COST - CUT_COST) * np.maximum(nearness, sharpness)

    segments = []
    for indices in lines.split(np.arange(len(costs))):
        cuts = _find_changes(log_likelihood[indices], costs[indices])
        segments += np.split(lines.points[indices], cuts)
    return Polylines(segments)


def _find_changes(log_likelihood: np.ndarray, costs: np.ndarray) -> list[int]:
    """Return the points at which the likeliest sequence of candidates changes (Viterbi)."""
    regrets = np.zeros_like(log_likelihood)  # of the best path to each candidate, against the best
    for point, cost in enumerate(costs):
        regret = np.minimum(regrets[point - 1], cost) - log_likelihood[point]
        regrets[point] = regret - regret.min()

    bounds = [len(costs)]
    candidate = regrets[-1].argmin()
    for point in range(len(costs) - 1, MIN_POINTS - 1, -1):
        if regrets[point - 1, candidate] > costs[point]:
            candidate = regrets[point - 1].argmin()
            if bounds[-1] - point >= MIN_POINTS:
                bounds.append(point)
    return bounds[:0:-1]


# The sign of b: the image of a line is lopsided, towards the side that (g·b) s decides. Every
# excitation error s is taken as positive. That is tested on the field as a whole, in which the
# reflections must agree on the signs more often than by chance.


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


# The contrast that a Burgers vector lets one expect: linear in g·b, g·(b × u) and the inclination.
# C counts the candidates without their signs, R the reflections, and M points or segments.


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
