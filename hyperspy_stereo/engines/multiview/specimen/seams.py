"""Seams of the camera: rows or columns that stay a line while the specimen moves past them."""

from __future__ import annotations

import numpy as np
from scipy import ndimage
from scipy.stats import median_abs_deviation

from hyperspy_stereo.engines.multiview.cameras import back_project, beam_directions, project
from hyperspy_stereo.engines.multiview.geometry import Geometry

MIN_SEAM_SIGMAS = 3.0  # over the other rows or columns, in each part of every image
N_SEAM_PARTS = 3
MIN_SEAM_SAMPLES = 150  # along a row or a column
SEAM_RADIUS_PX = 2
MIN_SPECIMEN_SHIFT_PX = 5.0  # across a seam; the image of a dislocation moves less with its g
MAX_STROKE_PX, MIN_STROKE_FRACTION = 31, 0.2  # width and length of a mask that hides a seam
N_DEPTHS = 9  # at which a dislocation is tried in place of a seam


def find_seams(geometry: Geometry) -> list[np.ndarray]:
    """Return for each view the mask of the rows and columns that are seams of the camera.

    A seam is a line at the same place in every view, where no line of the specimen could stay.
    """
    views = geometry.views
    masks = [np.zeros(view.image.shape, bool) for view in views]
    for axis in (0, 1):
        of_camera = [round(view.corner[axis]) + np.arange(view.size[axis] + 1) for view in views]
        sigmas = np.zeros((len(views), max(indices[-1] for indices in of_camera) + 1))
        for row, view, indices in zip(sigmas, views, of_camera, strict=True):
            row[indices] = _measure_straight_ridges(np.moveaxis(view.image, axis, 0))
            # A dark seam may have been masked as a drawn line, and that view says nothing.
            row[indices[_find_masked_strokes(np.moveaxis(view.is_valid, axis, 0))]] = np.inf
        is_seam = np.isfinite(sigmas).any(axis=0) & (sigmas.min(axis=0) > MIN_SEAM_SIGMAS)
        for index in np.flatnonzero(is_seam).tolist():
            is_seam[index] = _measure_specimen_shift(geometry, axis, index) > MIN_SPECIMEN_SHIFT_PX
        is_seam = ndimage.binary_dilation(is_seam, iterations=SEAM_RADIUS_PX)
        for mask, indices in zip(masks, of_camera, strict=True):
            mask |= np.expand_dims(is_seam[indices], axis)
    return masks


def _measure_specimen_shift(geometry: Geometry, axis: int, index: int) -> float:
    """Return by how many px a line of the specimen must leave a column (axis 0) or a row (1).

    The line lies on that `index` of the camera in the first view, at the depths where it moves
    least. Views that do not contain it say nothing.
    """
    first, camera = geometry.views[0], geometry.cameras[0]
    pixels = np.outer((np.arange(N_SEAM_PARTS) + 0.5) / N_SEAM_PARTS, first.size)
    pixels[:, axis] = index - first.corner[axis]
    starts = back_project(camera, pixels)
    beam = beam_directions(camera)
    top, bottom = geometry.faces.crossings(starts, beam)
    points = starts + np.linspace(top, bottom, N_DEPTHS)[..., None] * beam

    shifts = np.zeros(N_DEPTHS * N_SEAM_PARTS)
    in_views = project(geometry.cameras, points.reshape(-1, 3))
    for view, positions in zip(geometry.views, in_views, strict=True):
        in_view = np.abs(positions[:, axis] + view.corner[axis] - index)
        shifts = np.maximum(shifts, in_view * view.contains(positions))
    return float(shifts.reshape(N_DEPTHS, N_SEAM_PARTS).min(axis=0).max())


def _find_masked_strokes(is_valid: np.ndarray) -> np.ndarray:
    """Return which columns are masked over much more of their length than those around them."""
    masked = 1 - is_valid.mean(axis=0)
    return ndimage.white_tophat(masked, MAX_STROKE_PX) > MIN_STROKE_FRACTION


def _measure_straight_ridges(image: np.ndarray) -> np.ndarray:
    """Return by how many sigmas each column is a bright line, in the part where it is faintest."""
    sampled = image[:: len(image) // MIN_SEAM_SAMPLES or 1]
    ridges = -ndimage.gaussian_filter1d(sampled, SEAM_RADIUS_PX, axis=1, order=2)
    medians = np.array([np.median(part, axis=0) for part in np.array_split(ridges, N_SEAM_PARTS)])
    medians -= np.median(medians)
    return medians.min(axis=0) / (median_abs_deviation(medians, None, scale="normal") + 1e-9)
