"""The lines of a lightly deformed grain over microns: pile-ups, single lines and networks."""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.simulation.dislocation import Dislocation
from hyperspy_stereo.simulation.specimens.arrangements import bowed_lines, pile_up, threading_lines
from hyperspy_stereo.simulation.specimens.deformed import random_style
from hyperspy_stereo.simulation.specimens.networks import random_network
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil

LENGTH_FRACTIONS = {"network": 0.45, "pile-up": 0.25, "threading": 0.12, "line": 0.18}
PATCH_NM = 450.0  # side of the square in which one arrangement is drawn
OVERHANG_NM = 10.0  # of an arrangement beyond each face
EXTENSION_NM = 1000.0  # by which the ends of a line go on until they meet a face
HEAD_SPACING_NM = 12.0, 30.0  # range for the first two lines of a pile-up
SAMPLE_SPACING_NM = 5.0
VISIBLE_PROBABILITY = 0.15  # that a line is chosen among those which the first g shows


def fill_with_slip(
    rng: np.random.Generator, foil: PreparedFoil, orientation: FoilOrientation, density: float
) -> PreparedFoil:
    """Return an empty foil with lines of a `density` in 1/nm**2."""
    specimen = foil.specimen
    style = random_style(rng, orientation.crystal, density)
    style = replace(style, density=LENGTH_FRACTIONS["network"] * density)
    lines = random_network(rng, foil, orientation, style)
    kinds = ["network"] * len(lines)
    for kind in ("pile-up", "threading", "line"):
        missing_nm = LENGTH_FRACTIONS[kind] * density * np.prod(specimen.size) * specimen.thickness
        while missing_nm > 0:
            for line in _draw_patch(rng, foil, orientation, kind):
                lines.append(line)
                kinds.append(kind)
                parts = foil.inner_parts(line, SAMPLE_SPACING_NM)
                missing_nm -= SAMPLE_SPACING_NM * sum(map(len, parts))
    return replace(foil, specimen=replace(specimen, dislocations=tuple(lines), kinds=tuple(kinds)))


def _draw_patch(
    rng: np.random.Generator, foil: PreparedFoil, orientation: FoilOrientation, kind: str
) -> list[Dislocation]:
    """Draw a pile-up or one line anywhere in the foil."""
    centre = rng.uniform(0, foil.specimen.size)
    top, bottom = foil.faces_at(*centre)
    patch = (PATCH_NM, PATCH_NM), float(bottom - top) + 2 * OVERHANG_NM, rng, VISIBLE_PROBABILITY
    if kind == "pile-up":
        arrangement = pile_up(orientation, *patch, first_spacing=rng.uniform(*HEAD_SPACING_NM))
    elif kind == "threading":
        arrangement = threading_lines(orientation, 1, *patch)
    else:
        arrangement = bowed_lines(orientation, 1, *patch)

    lines = []
    for line in arrangement.dislocations:
        points = line.points + np.append(centre - PATCH_NM / 2, top - OVERHANG_NM)
        outwards = points[[0, -1]] - points[[1, -2]]
        points[[0, -1]] += EXTENSION_NM * outwards / np.linalg.norm(outwards, axis=1, keepdims=True)
        lines += foil.cut(Dislocation(points, line.burgers, extend=False))
    return lines
