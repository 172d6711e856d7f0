"""The atoms of a crystal in the other packings of metals, whose strongest bands look the same."""

from __future__ import annotations

from dataclasses import replace
from itertools import product

import numpy as np

from hyperspy_stereo.crystal.structure import PRESETS, Crystal

PACKINGS = {"f.c.c.": PRESETS["ni"], "b.c.c.": PRESETS["fe"], "h.c.p.": PRESETS["ti"]}
MIN_BOND_NM = 0.05  # nearer sites share one position


def other_packings(material: Crystal) -> list[Crystal]:
    """Return crystals of its main element with its bond length, each named by its packing."""
    element = max(material.elements, key=lambda name: _n_atoms(material, name))
    debye_waller = ((element, dict(material.debye_waller)[element]),)
    others = []
    for name, model in PACKINGS.items():
        if name == _packing(material):
            continue
        factor = bond_length(material) / bond_length(model)
        lattice = (*np.multiply(model.lattice[:3], factor), *model.lattice[3:])
        sites = tuple(replace(site, element=element) for site in model.sites)
        others.append(Crystal(name, lattice, sites, model.space_group, debye_waller))
    return others


def presets_packed_as(packing: str) -> list[str]:
    """Return the names of the built-in crystals that have one of the `PACKINGS`."""
    space_group = PACKINGS[packing].space_group
    alike = (preset for preset in PRESETS.values() if preset.space_group == space_group)
    return [preset.name for preset in alike if _packing(preset) == packing]


def _packing(material: Crystal) -> str | None:
    """Return how the atoms are packed, whatever their elements."""
    if len({site.position for site in material.sites}) == 2:
        return "h.c.p." if material.hexagonal else "b.c.c."
    return material.packing


def _n_atoms(material: Crystal, element: str) -> float:
    return sum(site.occupancy for site in material.sites if site.element == element)


def bond_length(material: Crystal) -> float:
    """Return the distance between the nearest atoms, nm."""
    positions = np.array([site.position for site in material.sites])
    cells = np.array(list(product((-1, 0, 1), repeat=3)))
    steps = (positions[:, None] - positions)[:, :, None] + cells
    distances = np.linalg.norm(steps @ material.direct, axis=-1)
    return float(distances[distances > MIN_BOND_NM].min())
