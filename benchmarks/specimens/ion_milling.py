"""What a focused ion beam leaves on a lamella: curtains in both faces, and damage under them."""

from __future__ import annotations

from dataclasses import dataclass, replace

import numpy as np
from scipy import ndimage

from hyperspy_stereo.simulation.contrast.strain_volume import smooth_noise
from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.simulation.specimens.preparation import Inclusion, PreparedFoil
from hyperspy_stereo.simulation.specimens.remounting import RemountedFoil

GROOVE_SIGMAS_NM = (2.0, 6.0), (8.0, 30.0)  # ranges of the two correlation lengths across them
GROOVE_HEIGHTS_NM = 2.0, 8.0  # range of the standard deviation
STEP_ALONG_NM = 150.0, 700.0  # range of the distance over which a groove changes
PROFILE_SHAPE = 8, 2048  # steps along the grooves, and nm across them; a profile is periodic
CLUSTER_SPACINGS_NM = 18.0, 55.0
CLUSTER_DEPTHS_NM = 2.0, 12.0  # below a face
CLUSTER_RADII_NM = 1.2, 2.6  # range of the median
CLUSTER_MISFITS = 0.015, 0.05


@dataclass(frozen=True, eq=False)
class Curtains:
    """The `heights` (2, steps, nm) of the grooves in both faces, which run along an `angle` in rad.

    The rows of the heights are `step` nm apart.
    """

    heights: np.ndarray
    angle: float
    step: float

    @classmethod
    def draw(cls, rng: np.random.Generator) -> Curtains:
        """Draw grooves of two widths, which are deep in some bands and shallow in others."""
        heights = np.zeros((2, *PROFILE_SHAPE))
        for face in heights:
            for limits in GROOVE_SIGMAS_NM:
                sigma = log_uniform(rng, *limits)
                face += [smooth_noise(rng, face.shape[1:], sigma) for _ in face]
            face[:] = ndimage.gaussian_filter1d(face, 0.8, axis=0, mode="wrap")
            face *= np.exp(0.5 * smooth_noise(rng, face.shape[1:], 60.0))
        heights *= log_uniform(rng, *GROOVE_HEIGHTS_NM) / heights.std()
        return cls(heights, rng.uniform(0, np.pi), log_uniform(rng, *STEP_ALONG_NM))

    def map_relief(
        self, foil: RemountedFoil, shape: tuple[int, int], pixel_size: float
    ) -> np.ndarray:
        """Return what the grooves add to the depth (2, rows, columns) of each face, nm."""
        y, x = pixel_size * np.indices(shape)
        middle = np.divide(foil.specimen.size, 2)
        cosine, sine = np.cos(self.angle), np.sin(self.angle)
        relief = []
        for heights, depth in zip(self.heights, foil.faces_at(*middle), strict=True):
            z = depth + foil.slope[0] * (x - middle[0]) + foil.slope[1] * (y - middle[1])
            first_x, first_y, _ = foil.in_first(x, y, z)
            along = (cosine * first_x + sine * first_y) / self.step
            across = cosine * first_y - sine * first_x
            relief.append(
                ndimage.map_coordinates(heights, [along, across], order=1, mode="grid-wrap")
            )
        return np.array(relief)


def with_ion_damage(rng: np.random.Generator, foil: PreparedFoil) -> PreparedFoil:
    """Return a foil with small strained clusters under both faces, which show as black dots."""
    count = int(2 * np.prod(foil.specimen.size) / log_uniform(rng, *CLUSTER_SPACINGS_NM) ** 2)
    x, y = rng.uniform(0, foil.specimen.size, (count, 2)).T
    top, bottom = foil.faces_at(x, y)
    below = rng.uniform(*CLUSTER_DEPTHS_NM, count)
    z = np.where(rng.random(count) < 0.5, top + below, bottom - below)
    radii = rng.uniform(*CLUSTER_RADII_NM) * rng.lognormal(0, 0.25, count)
    misfits = log_uniform(rng, *CLUSTER_MISFITS) * rng.choice([-1, 1], count)
    clusters = map(Inclusion, np.column_stack([x, y, z]), radii, misfits, strict=True)
    return replace(foil, inclusions=(*foil.inclusions, *clusters))
