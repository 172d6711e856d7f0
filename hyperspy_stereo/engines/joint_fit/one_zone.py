"""What a series cannot tell if all its reflections lie in one zone."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import combinations

import numpy as np

from hyperspy_stereo.crystal.burgers import BurgersVector, burgers_vectors
from hyperspy_stereo.crystal.indices import direction_label, is_positive, plane_label
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystal.strong_reflections import shared_zone_axis, strong_reflections
from hyperspy_stereo.crystal.symmetry import dot
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

MAX_NAMED_PAIRS = 4


def warn_of_one_zone(foils: Sequence[FoilOrientation]) -> None:
    """Name the hidden and the confusable vectors, and the nearest reflection that helps."""
    material, reflections = foils[0].crystal, [foil.g for foil in foils]
    zone_axis = shared_zone_axis(reflections)
    if zone_axis is None:
        return
    by_contrast: dict[tuple, list[BurgersVector]] = {}
    for b in burgers_vectors(material):
        if not b.partial:
            by_contrast.setdefault(tuple(dot(g, b.uvw) for g in reflections), []).append(b)
    hidden = [b.label for b in by_contrast.pop((0,) * len(reflections), []) if is_positive(b.uvw)]
    pairs = [
        f"{one.label} with {other.label}"
        for g_dot_b, vectors in by_contrast.items()
        if is_positive(g_dot_b)  # the opposite vectors make the same pairs
        for one, other in combinations(vectors, 2)
    ]
    if not hidden and not pairs:
        return

    zone = direction_label(zone_axis, material.hexagonal)
    sentences = [f"All reflections lie in the zone {zone}."]
    if hidden:
        sentences.append(f"Lines with b = ±{' or ±'.join(hidden)} are invisible in all of them.")
    if pairs:
        further = ", among others" if len(pairs) > MAX_NAMED_PAIRS else ""
        sentences.append(f"Their g·b confuses {', '.join(pairs[:MAX_NAMED_PAIRS])}{further}.")
    tilts = {
        hkl: np.degrees(np.arcsin(min(abs(foils[0].plane_normal(hkl)[2]), 1)))
        for hkl in strong_reflections(material)
        if np.dot(hkl, zone_axis) != 0
    }
    if tilts:
        nearest = min(tilts, key=tilts.__getitem__)
        sentences.append(
            f"Add the reflection {plane_label(nearest, material.hexagonal)}, whose band is "
            f"{tilts[nearest]:.0f}° from the first recording."
        )
    report_doubt(" ".join(sentences), ImageQualityWarning, DoubtCode.ONE_ZONE)
