"""The uneven amorphous layers on both faces of a foil."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.compiled import compiled
from hyperspy_stereo.simulation.contrast.strain_volume import Rays, smooth_noise
from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil

GRAIN_SIGMAS_NM = 2.5, 12.0  # correlation lengths of a layer lie between these
MIN_SIGMA_PX = 0.8


def shade_dirt(images: np.ndarray, foil: PreparedFoil, rays: Rays, pixel_size: float) -> None:
    """Darken the images (n, ny, nx) of n rays by the dirt of a foil, in place."""
    if not foil.dirt:
        return
    rng = np.random.default_rng([foil.seed, 2])
    y, x = pixel_size * np.indices(images.shape[1:])
    for face in foil.faces_at(x, y):
        margin = int(np.abs(rays.at(np.array([face.min(), face.max()]))).max() / pixel_size) + 2
        shape = np.add(face.shape, 2 * margin).tolist()
        sigmas = [log_uniform(rng, *GRAIN_SIGMAS_NM) / pixel_size for _ in range(2)]
        layer = sum(smooth_noise(rng, shape, max(sigma, MIN_SIGMA_PX)) for sigma in sigmas)
        if foil.rim is not None:
            rows, columns = pixel_size * (np.indices(shape) - margin)
            layer = layer * (foil.rim.distance(columns, rows) > 0)
        transmission = np.exp(-foil.dirt * layer / np.sqrt(2)).astype(np.float32)
        origins = rays.origins / pixel_size + margin
        _shade(images, transmission, face / pixel_size, origins, rays.slopes)


@compiled(fastmath=True, _nrt=False)
def _shade(images, transmission, face, origins, slopes):
    """Multiply images by a picture where their rays cross a face; lengths in px."""
    for n in range(len(images)):
        for row in range(images.shape[1]):
            for column in range(images.shape[2]):
                x = column + origins[n, 0] + slopes[n, 0] * face[row, column]
                y = row + origins[n, 1] + slopes[n, 1] * face[row, column]
                left, top = int(x), int(y)
                right, down = x - left, y - top
                upper, lower = transmission[top], transmission[top + 1]
                above = upper[left] + right * (upper[left + 1] - upper[left])
                below = lower[left] + right * (lower[left + 1] - lower[left])
                images[n, row, column] *= above + down * (below - above)
