"""How far lines are from the ridges of a tomogram."""

from __future__ import annotations

import numpy as np
from scipy import ndimage

from hyperspy_stereo.geometry.polyline import tangents
from hyperspy_stereo.geometry.volume import Volume

SIDEWAYS_VOXELS, DEPTH_VOXELS = 5.0, 14.0  # how far to either side of a line its ridge is sought
SAMPLE_VOXELS = 0.5
ALONG_POINTS = 9  # over which cross-sections are averaged
MIN_SIGNIFICANCE = 2.0  # robust standard deviations of the volume by which a ridge stands out


def ridge_offsets(line: np.ndarray, volume: Volume, background: tuple[float, float]) -> np.ndarray:
    """Return (n, 3) offsets of a line's points from the ridge: sideways, in depth, and shortest.

    NaN where no ridge is near. `background` is the volume's median and robust standard deviation.
    """
    lateral, axial = abs(volume.step[0]), abs(volume.step[2])
    sideways = lateral * np.arange(-SIDEWAYS_VOXELS, SIDEWAYS_VOXELS + 0.1, SAMPLE_VOXELS)
    deeper = axial * np.arange(-DEPTH_VOXELS, DEPTH_VOXELS + 0.1, SAMPLE_VOXELS)
    along = tangents(line)
    normal = np.column_stack([-along[:, 1], along[:, 0], np.zeros(len(line))])
    plane = sideways[:, None, None] * normal[:, None, None] + deeper[:, None] * np.array([0, 0, 1])
    indices = volume.indices(line[:, None, None] + plane)
    sections = ndimage.map_coordinates(volume.values, indices, order=1, cval=background[0])
    sections = ndimage.uniform_filter1d(sections, ALONG_POINTS, axis=0, mode="nearest")
    sections = ndimage.gaussian_filter(sections, (0, 1 / SAMPLE_VOXELS, 1 / SAMPLE_VOXELS))

    flat = sections.reshape(len(line), -1)
    row, column = np.unravel_index(flat.argmax(axis=1), sections.shape[1:])
    is_found = flat.max(axis=1) > background[0] + MIN_SIGNIFICANCE * background[1]
    is_found &= (row % (len(sideways) - 1) > 0) & (column % (len(deeper) - 1) > 0)
    # An offset in depth moves a steep line mostly along itself.
    smooth = ndimage.uniform_filter1d(line, ALONG_POINTS, axis=0, mode="nearest")
    steps = np.gradient(smooth, axis=0) if len(line) > 1 else np.array([[1.0, 0, 0]])
    cosine = np.hypot(*steps[:, :2].T) / np.maximum(np.linalg.norm(steps, axis=1), 1e-300)
    shortest = np.hypot(sideways[row], cosine * deeper[column])
    offsets = np.column_stack([-sideways[row], -deeper[column], shortest])
    return np.where(is_found[:, None], offsets, np.nan)


def background_of(volume: Volume) -> tuple[float, float]:
    """Return the median of a volume, and the robust standard deviation of its smoothed values."""
    sample = ndimage.gaussian_filter(
        volume.values[:, :: len(volume.values[0]) // 32 + 1], (1, 0, 1)
    )
    median = float(np.median(sample))
    return median, max(1.4826 * float(np.median(np.abs(sample - median))), 1e-3 * np.ptp(sample))
