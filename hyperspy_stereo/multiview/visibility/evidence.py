"""All evidence for the vectors of a field, which corrects the law of contrast for itself."""

from __future__ import annotations

import json
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import NamedTuple

import numpy as np
from scipy.special import expit, logit, softmax

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.image.modes import is_scanned
from hyperspy_stereo.multiview.geometry import Geometry
from hyperspy_stereo.multiview.polylines import Polylines
from hyperspy_stereo.multiview.visibility import arrangement
from hyperspy_stereo.multiview.visibility.candidates import list_candidates, tabulate_indices
from hyperspy_stereo.multiview.visibility.contrast_law import ContrastLaw, Contrasts, compute_terms
from hyperspy_stereo.multiview.visibility.cutting import cut_lines
from hyperspy_stereo.multiview.visibility.measuring import measure_visibility
from hyperspy_stereo.multiview.visibility.sides import measure_sides

CALIBRATION_FILE = Path(__file__).with_name("calibration.json")
OWN_SOURCES = ("contrast", "glide", "energy", "side")
SOURCES = (*OWN_SOURCES, "nodes", "companions", "population")
CUES = ("constant", "length", "confidence", "fit", "trust", "decidedness", "sigma")
N_ROUNDS = 4  # of weighing the vectors and correcting the law
MAX_COUNTED_TILTS = 2  # of one reflection; further ones make its evidence no stronger
CONFIDENCE_LIMITS = 0.02, 0.98
MAX_CUE_POINTS = 40  # beyond this length a segment is no likelier to be one dislocation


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
        return among_candidates * expit(self.cues @ calibration.cue_weights)[:, None]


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
        self._vectors = np.array([candidate.vector for candidate in self.candidates])
        self._visibility = measure_visibility(geometry, self.lines, list(indexed))
        # An annular detector adds up beams whose images are on opposite sides of the core.
        self._visibility.offset_weights[[modes[view] == "ADF-STEM" for view in indexed]] = 0

        # The tilts of one reflection err alike, so that only their mean counts.
        conditions = np.array(
            [(*foil.g, is_scanned(modes[view])) for view, foil in indexed.items()]
        )
        distinct = np.unique(conditions, axis=0)
        self._members = (distinct[:, None] == conditions).all(axis=2)
        self._g = conditions[:, :3] @ first.crystal.reciprocal @ crystal_to_foil.T
        #: (R,): 0 for a reflection in TEM, and 1 in STEM.
        self.law_index = distinct[:, 3].astype(int)
        by_reflection = [self._average_views(is_member) for is_member in self._members]
        features, weights, terms = zip(*by_reflection, strict=True)
        self.contrasts = Contrasts(np.array(features), np.array(weights), np.stack(terms, axis=1))

    def cut(self, calibration: Calibration) -> Polylines:
        """Return the points of the lines as segments of one vector each."""
        density = self._general_law(calibration).log_density(self.contrasts)
        return cut_lines(self.lines, (self.contrasts.weights * density).sum(axis=1).T)

    def weigh(self, segments: Polylines, calibration: Calibration) -> Evidence:
        """Return the evidence for the vectors of segments that consist of the lines' points."""
        contrasts = self.contrasts.average(segments)
        signed = np.vstack([self._vectors, -self._vectors])
        sides = measure_sides(self._visibility, segments, signed, self._g, self._members)
        glide = arrangement.weigh_glide(segments, self.candidates)
        energy = arrangement.weigh_energy(segments, self.candidates)
        confidence = self._confidence[segments.starts].clip(*CONFIDENCE_LIMITS)
        uvw = tabulate_indices(self.candidates)

        law = general_law = self._general_law(calibration)
        probability = np.zeros((len(glide), len(uvw)))
        for _ in range(N_ROUNDS):
            contrast, gain = law.weigh(contrasts)
            unsigned = np.tile(np.dstack([contrast.T, glide, energy]), (1, 2, 1))
            own = np.dstack([unsigned, sides.weigh(probability)])
            alone = softmax(own @ calibration.source_weights[: len(OWN_SOURCES)], axis=1)
            nodes = arrangement.weigh_nodes(segments, alone, uvw)
            companions = arrangement.weigh_companions(segments, alone)
            sources = np.dstack([own, nodes, companions, arrangement.weigh_population(alone)])
            probability = softmax(sources @ calibration.source_weights, axis=1)
            of_either_sign = np.add(*np.split(probability.T, 2))
            law = general_law.adapt(contrasts, confidence * of_either_sign, gain)

        fit = (of_either_sign * contrast).sum(axis=0) / (contrasts.trust.sum(axis=0) + 1e-6)
        cues = (
            np.ones(len(glide)),
            np.log(segments.sizes.clip(max=MAX_CUE_POINTS)),
            logit(confidence),
            np.arcsinh(fit - np.median(fit)),
            contrasts.trust.mean(axis=0),
            of_either_sign.max(axis=0),
            np.log(segments.mean(self._sigmas)),
        )
        return Evidence(sources, np.column_stack(cues))

    def _general_law(self, calibration: Calibration) -> ContrastLaw:
        index = self.law_index
        return ContrastLaw(calibration.coefficients[index], calibration.covariances[index])

    def _average_views(self, is_member: np.ndarray) -> tuple[np.ndarray, ...]:
        """Return the features (N, F), weights (N,) and terms (C, N, T) of one reflection."""
        weights = self._visibility.weights[is_member] + 1e-9
        fractions = weights / weights.sum(axis=0)
        features = np.einsum("sn,sfn->nf", fractions, self._visibility.features[is_member])
        lengths = (fractions * self._visibility.lengths[is_member]).sum(axis=0)
        terms = compute_terms(self._vectors, self._g[is_member][0], self.lines.tangents, lengths)
        return features, np.sort(weights, axis=0)[-MAX_COUNTED_TILTS:].sum(axis=0), terms
