"""The Burgers vectors of prismatic loops, from the planes in which they lie and their visibility.

A loop of irradiation lies about normal to its vector. A faulted loop has none of the perfect
candidates, and so takes probability from all of them.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np
from scipy.special import softmax

from hyperspy_stereo.crystal.burgers import burgers_vectors
from hyperspy_stereo.crystal.indices import is_positive
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.engines.multiview.polylines import normalise
from hyperspy_stereo.lines.series.verdicts import MIN_VISIBLE_G_DOT_B

N_NORMALS = 400  # over a hemisphere, about 7° apart
HABIT_SIGMA_DEG = 10.0  # of the normal of a loop from its vector
OTHER_HABIT_PROBABILITY = 0.1  # that it lies anyhow, as after glide
GOLDEN_ANGLE = np.pi * (3 - np.sqrt(5))


def spread_normals(count: int) -> np.ndarray:
    """Return unit vectors (count, 3) that cover the hemisphere of positive z evenly."""
    z = (np.arange(count) + 0.5) / count
    azimuths = GOLDEN_ANGLE * np.arange(count)
    radii = np.sqrt(1 - z**2)
    return np.column_stack([radii * np.cos(azimuths), radii * np.sin(azimuths), z])


NORMALS = spread_normals(N_NORMALS)


@dataclass(frozen=True, eq=False)
class Habits:
    """H kinds of loops in S views.

    Attributes
    ----------
    uvw : (H, 3) ndarray
        Indices of one sign of each vector.
    priors : (H, normals) ndarray
        Probability of each of the `NORMALS`.
    shows : (H, S) ndarray
        1 where g·b is not 0, -1 where it is, and 0 where g is not known.
    g_azimuths : (S,) ndarray
        Angle of g from x towards y in each view, in radians; NaN if it is not known.
    """

    uvw: np.ndarray
    priors: np.ndarray
    shows: np.ndarray
    g_azimuths: np.ndarray

    @classmethod
    def of_crystal(
        cls, foils: Sequence[FoilOrientation | None], crystal_to_foil: np.ndarray | None
    ) -> Habits:
        """Return the habits of a crystal; without its orientation, one that fits any loop."""
        known = [foil for foil in foils if foil is not None]
        x, y, _ = np.array([foil.g_vector() if foil else np.full(3, np.nan) for foil in foils]).T
        g_azimuths = np.arctan2(y, x)
        if not known or crystal_to_foil is None:
            anyhow = np.full((1, N_NORMALS), 1 / N_NORMALS)
            return cls(np.full((1, 3), np.nan), anyhow, np.zeros((1, len(foils))), g_azimuths)
        crystal = known[0].crystal
        gliding = {family.kind for family in crystal.burgers if family.partial and family.planes}
        vectors = [b for b in burgers_vectors(crystal) if b.kind not in gliding]
        uvw = np.array([b.uvw for b in vectors if is_positive(b.uvw)], float)
        directions = normalise(uvw @ crystal.direct @ crystal_to_foil.T)
        angles = np.degrees(np.arccos(np.abs(directions @ NORMALS.T).clip(max=1)))
        prismatic = softmax(-((angles / HABIT_SIGMA_DEG) ** 2) / 2, axis=1)
        priors = prismatic + OTHER_HABIT_PROBABILITY * (1 / N_NORMALS - prismatic)
        reflections = np.array([foil.g if foil else (0, 0, 0) for foil in foils])
        is_shown = np.abs(uvw @ reflections.T) > MIN_VISIBLE_G_DOT_B
        return cls(uvw, priors, (2 * is_shown - 1) * reflections.any(axis=1), g_azimuths)

    def weigh(self, of_normals: np.ndarray, margins: np.ndarray) -> np.ndarray:
        """Return the probability (H, normals) of each habit with each normal.

        `of_normals` are log likelihoods, and `margins` (S,) the log odds that g·b is not 0.
        """
        return softmax(np.log(self.priors) + of_normals + (self.shows @ margins / 2)[:, None])
