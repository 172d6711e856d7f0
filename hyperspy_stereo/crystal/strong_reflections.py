"""The reflections that show dislocations well, however large the cell and their indices."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from itertools import combinations

import numpy as np

from hyperspy_stereo.crystal.extinction import structure_factor
from hyperspy_stereo.crystal.indices import is_positive, plane_label
from hyperspy_stereo.crystal.reflectors import reflectors_of
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

Indices = tuple[int, int, int]

# Extinction distances relative to that of the strongest reflection, which hardly depend on the
# energy. Up to the first a reflection is advised, and beyond the second it is faint.
MAX_STRONG_RATIO, MIN_FAINT_RATIO = 1.9, 2.5
NOMINAL_ENERGY_KEV = 200.0
N_ROWS_SEARCHED = 30  # for a zone with three reflections


def strong_reflections(material: Crystal, beam_energy: float = NOMINAL_ENERGY_KEV) -> list[Indices]:
    """Return the leading reflection of each strong Kikuchi band, the strongest first."""
    return [hkl for hkl, ratio in _rows(material, beam_energy).items() if ratio <= MAX_STRONG_RATIO]


def relative_strength(material: Crystal, hkl: Sequence[int]) -> float:
    """Return the structure factor of a reflection over that of the strongest."""
    strongest = strong_reflections(material)[0]
    return abs(structure_factor(material, hkl) / structure_factor(material, strongest))


def is_faint(material: Crystal, hkl: Sequence[int]) -> bool:
    """Return whether a reflection is forbidden, or too weak to record dislocations with."""
    return relative_strength(material, hkl) < 1 / MIN_FAINT_RATIO


def warn_if_faint(material: Crystal, hkl: Sequence[int]) -> None:
    """Warn of a faint reflection, and name the strongest."""
    if is_faint(material, hkl):
        given = plane_label(material.plane_indices(hkl), material.hexagonal)
        strongest = plane_label(strong_reflections(material)[0], material.hexagonal)
        report_doubt(
            f"{given} of {material.name} is a faint reflection, and shows dislocations poorly. It "
            f"has {relative_strength(material, hkl):.0%} of the structure factor of {strongest}.",
            ImageQualityWarning,
        )


def strongest_zone(material: Crystal) -> list[tuple[Indices, Indices]]:
    """Return the three strongest reflections that share a zone, each as (zone axis, g)."""
    rows = list(_rows(material, NOMINAL_ENERGY_KEV))[:N_ROWS_SEARCHED]
    for n_stronger, weakest in enumerate(rows):
        for first, second in combinations(rows[:n_stronger], 2):
            zone_axis = shared_zone_axis([first, second, weakest])
            if zone_axis is not None:
                return [(zone_axis, g) for g in (first, second, weakest)]
    raise ValueError(
        f"No zone of {material.name} has three strong reflections: name the reflections yourself."
    )


def shared_zone_axis(reflections: Sequence[Sequence[int]]) -> Indices | None:
    """Return the one zone axis of some reflections; None if they have none, or are one row."""
    if np.linalg.matrix_rank(np.array(reflections)) != 2:
        return None
    normals = np.cross(reflections[0], reflections)
    return _reduced(normals[normals.any(axis=1)][0])


@lru_cache(maxsize=32)
def _rows(material: Crystal, beam_energy: float) -> dict[Indices, float]:
    """Return the relative extinction distance of the leader of each row, in ascending order."""
    reflectors = reflectors_of(material, beam_energy)
    ratios = (reflectors.elastic.max() / reflectors.elastic).round(4)
    leaders: dict[Indices, tuple[Indices, float]] = {}
    for number in np.argsort(ratios, kind="stable"):
        hkl = reflectors.hkl[number]
        if is_positive(hkl.tolist()):
            leaders.setdefault(_reduced(hkl), (tuple(hkl.tolist()), float(ratios[number])))
    return dict(leaders.values())


def _reduced(indices: np.ndarray) -> Indices:
    sign = 1 if is_positive(indices.tolist()) else -1
    u, v, w = (sign * indices // np.gcd.reduce(indices)).tolist()
    return u, v, w
