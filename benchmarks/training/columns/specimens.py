"""The specimens that the column finder learns from: particles, slabs, and one on the other."""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from hyperspy_stereo.columns.neural_input import MOST
from hyperspy_stereo.columns.projection import projected
from hyperspy_stereo.crystal import crystal
from hyperspy_stereo.simulation.crystallite import Crystallite, random_crystallite

#: They are drawn in turn. A particle has some edges one atom thin, and a steep one has none.
KINDS = ("particle", "steep", "slab", "particle", "supported")
#: What the specimens are made of, and how often.
CRYSTALS = {"CeO2": 0.76, "Pt": 0.12, "Au": 0.12}
#: Atoms in the thickest column of a slab.
THICKEST_SLAB = 18
#: Distance from the surface of a slab to a particle on it, Angstrom.
GAP = 2.0


def draw_specimen(kind: str, field: float, seed: int) -> Crystallite:
    """Return a random specimen of one of the `KINDS`, in a square of `field` Angstrom."""
    rng = np.random.default_rng([seed, 2])
    material = projected(crystal(str(rng.choice(list(CRYSTALS), p=list(CRYSTALS.values())))))
    if kind in ("particle", "steep"):
        return random_crystallite(material, field, [seed, 0], most=MOST, steep=kind == "steep")

    slab = random_crystallite(material, field, [seed, 0], most=THICKEST_SLAB, slab=True)
    azimuth = rng.uniform(0, 2 * np.pi)
    normal = np.array([np.cos(azimuth), np.sin(azimuth)])
    surface = normal @ (field * rng.uniform(0.3, 0.7, 2))
    if kind == "slab":
        return _cut(slab, normal, surface) if rng.random() < 0.4 else slab

    metal = projected(crystal(str(rng.choice(["Pt", "Au"]))))
    particle = random_crystallite(metal, field, [seed, 3], most=MOST, carbon=0.0, whole=True)
    return place_on_slab(particle, slab, normal, surface)


def place_on_slab(
    particle: Crystallite, slab: Crystallite, normal: np.ndarray, surface: float
) -> Crystallite:
    """Return a slab that ends at `surface` along the `normal`, and a particle beyond that."""
    slab, particle = _cut(slab, normal, surface), _cut(particle, -normal, -surface - GAP)
    return Crystallite(
        np.concatenate([slab.elements, particle.elements]),
        np.vstack([slab.atoms, particle.atoms]),
        np.vstack([slab.columns, particle.columns]),
        slab.spacing,
        particle.debye_waller | slab.debye_waller,
    )


def _cut(specimen: Crystallite, normal: np.ndarray, distance: float) -> Crystallite:
    """Return the part on the inner side of a plane that is parallel to the beam."""
    is_kept = specimen.atoms[:, :2] @ normal < distance
    return replace(
        specimen,
        elements=specimen.elements[is_kept],
        atoms=specimen.atoms[is_kept],
        columns=specimen.columns[specimen.columns[:, :2] @ normal < distance],
    )
