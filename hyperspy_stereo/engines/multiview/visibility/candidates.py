"""The Burgers vectors that a line may have."""

from __future__ import annotations

from dataclasses import replace
from itertools import combinations

import numpy as np

from hyperspy_stereo.crystal.indices import direction_label, is_positive
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystallography.likelihood import Candidate, candidates_of


def list_candidates(orientation: FoilOrientation, crystal_to_foil: np.ndarray) -> list[Candidate]:
    """Return one sign of each perfect vector and then of each lock, in the frame of the foil."""
    perfect = candidates_of([orientation], None)
    to_foil = orientation.matrix @ crystal_to_foil.T
    return [
        replace(each, vector=each.vector @ to_foil, glide_normals=each.glide_normals @ to_foil)
        for each in [*perfect, *find_locks(perfect, orientation)]
    ]


def find_locks(perfect: list[Candidate], orientation: FoilOrientation) -> list[Candidate]:
    """Return the vectors of Hirth's locks: the sums of two shortest ones at a right angle."""
    lengths = np.array([np.linalg.norm(each.vector) for each in perfect])
    shortest = [perfect[number] for number in np.flatnonzero(np.isclose(lengths, lengths.min()))]
    locks: list[Candidate] = []
    for one, other in combinations(shortest, 2):
        if not np.isclose(one.vector @ other.vector, 0):
            continue
        for total in (one.uvw + other.uvw, one.uvw - other.uvw):
            uvw = total if is_positive(total) else -total
            if not any(np.allclose(uvw, each.uvw) for each in [*perfect, *locks]):
                label = direction_label(uvw, orientation.crystal.hexagonal)
                is_visible = np.array([uvw @ orientation.g != 0])
                vector = orientation.burgers(uvw.tolist())
                locks.append(Candidate(label, "lock", uvw, vector, np.zeros((0, 3)), is_visible))
    return locks


def tabulate_indices(candidates: list[Candidate]) -> np.ndarray:
    """Return the indices (K, 3) of the candidates, and then those of their opposites."""
    uvw = np.reshape([candidate.uvw for candidate in candidates], (-1, 3))
    return np.vstack([uvw, -uvw]) + 0.0
