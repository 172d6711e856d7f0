"""The uneven amorphous layers on both faces of a foil."""

from __future__ import annotations

import numpy as np
from scipy import ndimage

from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.simulation.contrast.strain_volume import Rays, smooth_noise
from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.simulation.specimens.preparation import PreparedFoil
from hyperspy_stereo.simulation.specimens.remounting import RemountedFoil

GRAIN_SIGMAS_NM = 2.5, 12.0  # correlation lengths of a layer lie between these
MIN_SIGMA_PX = 0.8
LAYER_PER_FIELD = 1.5  # period of a layer that moves with its foil


def shade_dirt(images: np.ndarray, foil: PreparedFoil, rays: Rays, pixel_size: float) -> None:
    """Darken the images (n, ny, nx) of n rays by the dirt of a foil, in place."""
    if not foil.dirt:
        return
    rng = np.random.default_rng([foil.seed, 2])
    y, x = pixel_size * np.indices(images.shape[1:])
    for side, face in enumerate(foil.faces_at(x, y)):
        margin = int(np.abs(rays.at(np.array([face.min(), face.max()]))).max() / pixel_size) + 2
        shape = np.add(face.shape, 2 * margin).tolist()
        sigmas = [log_uniform(rng, *GRAIN_SIGMAS_NM) / pixel_size for _ in range(2)]
        rows, columns = pixel_size * (np.indices(shape) - margin)
        if isinstance(foil, RemountedFoil):  # every tilt shows the same layer, which moves with it
            width, height = np.ceil(
                LAYER_PER_FIELD * np.divide(foil.first.specimen.size, pixel_size)
            )
            whole = _draw_layer(rng, [int(height), int(width)], sigmas)
            on_face = foil.in_first(columns, rows, foil.faces_at(columns, rows)[side])
            layer = ndimage.map_coordinates(whole, on_face[1::-1] / pixel_size, mode="grid-wrap")
        else:
            layer = _draw_layer(rng, shape, sigmas)
        if foil.rim is not None:
            layer = layer * (foil.rim.distance(columns, rows) > 0)
        transmission = np.exp(-foil.dirt * layer / np.sqrt(2)).astype(np.float32)
        origins = rays.origins / pixel_size + margin
        _shade(images, transmission, face / pixel_size, origins, rays.slopes)


def _draw_layer(rng: np.random.Generator, shape: list[int], sigmas: list[float]) -> np.ndarray:
    return np.sum([smooth_noise(rng, shape, max(sigma, MIN_SIGMA_PX)) for sigma in sigmas], axis=0)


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
