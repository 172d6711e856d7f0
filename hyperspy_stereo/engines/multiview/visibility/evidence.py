"""All evidence for the vectors of a field, which corrects the law of contrast for itself."""

from __future__ import annotations

import json
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import NamedTuple

import numpy as np
from scipy.special import softmax

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.engines.multiview.cameras import project
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.engines.multiview.visibility import arrangement
from hyperspy_stereo.engines.multiview.visibility.appearance import Appearance, measure_appearance
from hyperspy_stereo.engines.multiview.visibility.candidates import (
    list_candidates,
    tabulate_indices,
)
from hyperspy_stereo.engines.multiview.visibility.contrast_law import (
    ContrastLaw,
    Contrasts,
    compute_terms,
)
from hyperspy_stereo.engines.multiview.visibility.cutting import cut_lines
from hyperspy_stereo.engines.multiview.visibility.reader import (
    N_ODD_TERMS,
    Reader,
    expand_terms,
    list_inputs,
    read_segments,
)
from hyperspy_stereo.engines.multiview.visibility.sides import weigh_sides
from hyperspy_stereo.image.inputs.modes import is_scanned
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
