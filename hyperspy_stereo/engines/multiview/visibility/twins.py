"""Reflections of one zone fit a crystal and its twin alike; glide planes do not."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.notes.orienting import Orientations
from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.visibility.arrangement import weigh_glide
from hyperspy_stereo.engines.multiview.visibility.candidates import list_candidates

MIN_LOG_ODDS = 6.0  # of an indexing over the next, for the lines to decide
TWIN_WARNING = (
    "The acquisition parameters fit the crystal and its twin about the zone axis alike. Lines get "
    "only the vectors on which both agree, and the indices of planes may be the twin's. A "
    "reflection from a second zone decides, and so do indices with the signs of the Kikuchi "
    "pattern."
)


def choose_twin(geometry: Geometry, orientations: Orientations) -> Orientations:
    """Return the indexing in whose glide planes the lines are, without rivals if that is clear."""
    if not orientations.rivals or orientations.crystal_to_foil is None or not geometry.lines:
        return orientations
    indexings = [orientations.foils, *orientations.rivals]
    firsts = [next(filter(None, foils), None) for foils in indexings]
    if firsts[0] is None:
        return orientations
    image_to_foil = orientations.crystal_to_foil @ firsts[0].matrix.T
    rotations = [image_to_foil @ foil.matrix for foil in filter(None, firsts)]
    lines, log_likelihoods = Polylines(geometry.lines), []
    for rotation in rotations:
        ratios = np.exp(weigh_glide(lines, list_candidates(firsts[0], rotation)))
        log_likelihoods.append(np.log(ratios.mean(axis=1)).sum())
    second, best = np.argsort(log_likelihoods)[-2:]
    if log_likelihoods[best] - log_likelihoods[second] < MIN_LOG_ODDS:
        return orientations
    return orientations._replace(foils=indexings[best], crystal_to_foil=rotations[best], rivals=())
