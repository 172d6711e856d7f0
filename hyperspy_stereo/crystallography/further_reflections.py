"""The reflection that would tell the remaining Burgers vectors of a line apart."""

from __future__ import annotations

from itertools import product

import numpy as np

from hyperspy_stereo.crystal.extinction import is_allowed
from hyperspy_stereo.crystal.indices import is_positive, plane_label
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystal.strong_reflections import strong_reflections
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.crystallography.likelihood import Candidate

MAX_INDEX = 2
MAX_FURTHER_TILT_DEG = 40.0
TILT_PER_LENGTH_DEG = 30.0  # that is accepted rather than a g longer by that of the shortest used


def low_index_reflections(crystal: Crystal) -> list[tuple[int, int, int]]:
    """Return the allowed reflections with indices up to `MAX_INDEX`, one of each g and -g."""
    indices = range(-MAX_INDEX, MAX_INDEX + 1)
    triples = product(indices, indices, indices)
    return [hkl for hkl in triples if is_positive(hkl) and is_allowed(crystal, hkl)]


def list_reachable(foils: list[FoilOrientation]) -> list[tuple[int, int, int]]:
    """Return the unused low-index or strong reflections in reach, the most convenient first."""
    foil, crystal = foils[0], foils[0].crystal
    used = {each.g for each in foils} | {tuple(-np.array(each.g)) for each in foils}
    shortest = min(np.linalg.norm(each.g_vector()) for each in foils)
    costs = {}
    for hkl in [*low_index_reflections(crystal), *strong_reflections(crystal)]:
        if hkl not in used:
            tilt = np.degrees(np.arcsin(abs(foil.plane_normal(hkl)[2])))
            # Reflections shorter than all that were used are those of a superlattice, and weak.
            length = np.linalg.norm(foil.g_vector(hkl)) / shortest
            if tilt <= MAX_FURTHER_TILT_DEG:
                costs[hkl] = tilt / TILT_PER_LENGTH_DEG + length + (length < 0.8) * 2
    return sorted(costs, key=costs.__getitem__)


class FurtherReflections:
    """The reflections of `list_reachable`, and the candidates that each of them shows."""

    def __init__(self, foils: list[FoilOrientation], candidates: list[Candidate]) -> None:
        reflections = list_reachable(foils)
        self._reflections, self._is_hexagonal = reflections, foils[0].crystal.hexagonal
        uvw = np.array([candidate.uvw for candidate in candidates])
        self._shows = np.abs(np.reshape(reflections, (-1, 3)) @ uvw.T) > 0.34

    def deciding(self, probability: np.ndarray) -> str:
        """Return the label of `deciding_indices`; "" if there are none."""
        hkl = self.deciding_indices(probability)
        return plane_label(hkl, self._is_hexagonal) if any(hkl) else ""

    def deciding_indices(self, probability: np.ndarray) -> tuple[int, int, int]:
        """Return the reflection that best splits the likely vectors into visible and invisible.

        It is (0, 0, 0) if none tells the two likeliest apart.
        """
        likeliest = self._shows[:, np.argsort(-probability, kind="stable")[:2]]
        separates = likeliest[:, 0] != likeliest[:, -1]
        if not separates.any():
            return 0, 0, 0
        imbalance = np.abs(self._shows @ probability - 0.5).round(1)
        return self._reflections[int(np.where(separates, imbalance, np.inf).argmin())]
