"""The drift of a specimen, from the dislocations that rest in it, or else from its texture."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

import numpy as np
from scipy import ndimage, signal
from scipy.spatial import KDTree
from skimage.filters import difference_of_gaussians
from skimage.registration import phase_cross_correlation

from hyperspy_stereo.geometry.polyline import evenly

if TYPE_CHECKING:
    from hyperspy_stereo.lines.record.source_images import SourceImages

RESTING_PX = 1.0  # median distance of a resting line from where it was
MIN_RESTING_LINES, MIN_RESTING_FRACTION = 3, 0.5
# Of the squared chords of the resting lines, along any direction. Below it, they are nearly
# parallel, and may have glided together.
MIN_CROSSING_FRACTION = 0.1
TEXTURE_SIGMAS_PX = 1.0, 4.0  # of the band of a texture
LINE_MARGIN_PX = 6  # around a line, in which its contrast hides the texture
MIN_TEXTURE_SIGNIFICANCE = 8.0  # of the peak of a correlation, in standard deviations
RASTER_SIDE = 512  # cells, in which two frames are correlated
INLIER_PX = 6.0, 3.0, 1.5, 1.5  # in successive steps of the fit


def measure_line_drift(
    frames: Sequence[Sequence[np.ndarray]], sources: Sequence[SourceImages | None]
) -> tuple[np.ndarray, np.ndarray]:
    """Return the drift (frames, 3) of lines (n, 3) in px, and which of its steps are known.

    It is the shift after which most lines are where they were. If those are parallel, they may have
    glided together, and the texture of the `sources` decides. Without one, a step is unknown.
    """
    is_known = np.ones(len(frames), bool)
    drift = np.zeros((len(frames), 3))
    previous: list[np.ndarray] = []
    previous_source = None
    for number, (lines, source) in enumerate(zip(frames, sources, strict=True)):
        drift[number] = drift[max(number - 1, 0)]
        present = [evenly(line, 1.0) for line in lines]
        present = [line for line in present if len(line) > 1]
        if min(len(previous), len(present)) >= MIN_RESTING_LINES:
            step, crossing = _measure_step(previous, present)
            if crossing > MIN_CROSSING_FRACTION:
                drift[number] += step
            elif (shift := _measure_texture_shift(previous_source, source)) is not None:
                drift[number, :2] += shift
            else:
                is_known[number] = np.hypot(*step[:2]) < RESTING_PX
        if present:
            previous, previous_source = present, source
    return drift, is_known


def _measure_texture_shift(
    before: SourceImages | None, after: SourceImages | None
) -> np.ndarray | None:
    """Return the shift (2,) of what two frames show beside their lines, if that is clear."""
    if before is None or after is None:
        return None
    shifts = []
    for view in range(2):
        first, second = _isolate_texture(before, view), _isolate_texture(after, view)
        correlation = signal.correlate(second, first, mode="same", method="fft")
        if not correlation.max() > MIN_TEXTURE_SIGNIFICANCE * correlation.std():
            return None
        shift, _, _ = phase_cross_correlation(second, first, upsample_factor=10, normalization=None)
        shifts.append(shift[::-1])
    return np.mean(shifts, axis=0)


def _isolate_texture(source: SourceImages, view: int) -> np.ndarray:
    texture = difference_of_gaussians(source.filled(view), *TEXTURE_SIGMAS_PX)
    is_line = source.lines[view] > np.iinfo(source.lines.dtype).max / 4
    texture[ndimage.binary_dilation(is_line, iterations=LINE_MARGIN_PX)] = 0
    return texture.clip(*np.quantile(texture, [0.05, 0.95]))  # what is left of lines


def _measure_step(before: list[np.ndarray], after: list[np.ndarray]) -> tuple[np.ndarray, float]:
    """Return the shift (3,) at which most lines rest, or zeros; and how much these cross."""
    old, new = np.vstack(before), np.vstack(after)
    tangents = np.vstack([np.gradient(line[:, :2], axis=0) for line in before])
    normals = tangents[:, ::-1] * (1, -1) / np.maximum(np.hypot(*tangents.T), 1e-9)[:, None]
    line_index = np.repeat(np.arange(len(after)), list(map(len, after)))
    # The bowed lines of a pile-up have all directions, but their chords have one.
    chords = np.array([line[-1, :2] - line[0, :2] for line in after])
    chords /= np.maximum(np.hypot(*chords.T), 1e-9)[:, None]
    tree = KDTree(old[:, :2])

    step, crossing = np.zeros(3), 0.0
    most = max(MIN_RESTING_LINES, MIN_RESTING_FRACTION * min(len(before), len(after))) - 0.1
    for shift in (np.zeros(2), _correlate(old[:, :2], new[:, :2])):
        for limit in INLIER_PX:
            distances, nearest = tree.query(new[:, :2] - shift)
            across = np.sum((new[:, :2] - shift - old[nearest, :2]) * normals[nearest], axis=1)
            weights = np.clip(1 - (distances / limit) ** 2, 0, None)
            design = weights[:, None] * normals[nearest]
            shift = shift + np.linalg.lstsq(design, weights * across, rcond=0.05)[0]
        distances, nearest = tree.query(new[:, :2] - shift)
        is_resting = ndimage.median(distances, line_index, range(len(after))) < RESTING_PX
        is_used = is_resting[line_index] & (distances < RESTING_PX)
        if is_resting.sum() > most:
            most, used = is_resting.sum(), chords[line_index[is_used]]
            crossing = float(np.linalg.eigvalsh(used.T @ used)[0] / len(used))
            step = np.append(shift, np.median(new[is_used, 2] - old[nearest[is_used], 2]))
    return step, crossing


def _correlate(old: np.ndarray, new: np.ndarray) -> np.ndarray:
    """Return the shift (2,) that lays most points (n, 2) of one frame on those of the other."""
    both = np.vstack([old, new])
    cell = max(np.ptp(both, axis=0).max() / RASTER_SIDE, 1.0)
    edges = [np.arange(values.min(), values.max() + 2 * cell, cell) for values in both.T]
    first, second = (
        ndimage.gaussian_filter(np.histogramdd(points, edges)[0], 1.0) for points in (old, new)
    )
    correlation = signal.correlate(second, first, method="fft")
    peak = np.unravel_index(correlation.argmax(), correlation.shape)
    return np.asarray(cell * (np.array(peak) + 1 - first.shape))
