"""Lines that a user points out: their path and their depths, from the volume of cores."""

from __future__ import annotations

from dataclasses import dataclass, replace

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.light_field.paths.linking import MEETING_PX
from hyperspy_stereo.engines.light_field.reconstruction import EDGE_PX, smoothed_path
from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
from hyperspy_stereo.geometry.affine import apply_affine, invert_affine
from hyperspy_stereo.geometry.polyline import evenly, tangents

# A voxel costs 1 / (probability + this): a path takes a detour of twenty times a gap's length.
EMPTY_PROBABILITY = 0.05
PLANE_LENGTH_PX = 0.7  # what a step to the next plane of depth costs, as a length in the image
MIN_MARGIN_PX = 12  # of the window that is searched; a line bows out by less than its chord
CREST_OFFSETS_PX = np.linspace(-1.5, 1.5, 7)
ANCHOR_POINTS = 8  # of an existing line, which give a new stretch its depth and its slope
ANCHOR_SIGMA_BINS = 0.5


@dataclass(frozen=True, eq=False)
class Trace:
    """A line in the frame and the unit of its scan: points (n, 3), and two values for each."""

    points: np.ndarray
    sigma: np.ndarray
    confidence: np.ndarray

    @classmethod
    def joined(cls, *traces: Trace) -> Trace:
        """Return one trace after the other."""
        columns = zip(*(vars(trace).values() for trace in traces), strict=True)
        return cls(*map(np.concatenate, columns))

    def __getitem__(self, part: slice) -> Trace:
        return Trace(self.points[part], self.sigma[part], self.confidence[part])

    def __len__(self) -> int:
        return len(self.points)

    @property
    def is_loop(self) -> bool:
        """Whether it ends at its first point."""
        return np.array_equal(self.points[0], self.points[-1])


def drawn_trace(cores: ScanCores, start: np.ndarray, end: np.ndarray, others: np.ndarray) -> Trace:
    """Return the line between two positions (2,), among the points (m, 3) of `others`.

    Like a traced line, it has the sense for which the contrast suggests g·b > 0.
    """
    xy = _path_between(cores, np.append(start, np.nan), np.append(end, np.nan))
    trace = _with_depths(cores, xy, others, np.full(len(xy), np.nan))
    sign = cores.section(xy).sign(cores.bins_of(trace.points[:, 2]))
    return trace if sign >= 0 else trace[::-1]


def continuation(cores: ScanCores, line: Trace, end: np.ndarray, others: np.ndarray) -> Trace:
    """Return the stretch that leads from the last point of a line to a position (2,)."""
    known = line.points[-ANCHOR_POINTS:]
    xy = _path_between(cores, known[-1], np.append(end, np.nan))[1:]
    depths = np.append(known[:, 2], np.full(len(xy), np.nan))
    return _with_depths(cores, np.vstack([known[:, :2], xy]), others, depths)[len(known) :]


def connection(cores: ScanCores, first: Trace, second: Trace, others: np.ndarray) -> Trace:
    """Return the points between the end of one line and the start of another; maybe none."""
    before, after = first.points[-ANCHOR_POINTS:], second.points[:ANCHOR_POINTS]
    xy = _path_between(cores, before[-1], after[0])[1:-1]
    depths = np.concatenate([before[:, 2], np.full(len(xy), np.nan), after[:, 2]])
    whole = _with_depths(cores, np.vstack([before[:, :2], xy, after[:, :2]]), others, depths)
    return whole[len(before) : len(before) + len(xy)]


def _path_between(cores: ScanCores, start: np.ndarray, end: np.ndarray) -> np.ndarray:
    """Return the path (n, 2) along the most probable cores; the ends' depths may be NaN.

    It is searched in 3D, so that it does not turn onto a line that crosses at another depth.
    """
    from skimage.graph import MCP_Geometric

    volume = cores.cores
    ends = apply_affine(cores.to_voxels, np.array([start[:2], end[:2]]))
    chord = np.hypot(*(ends[1] - ends[0]))
    if chord < MEETING_PX:
        return np.array([start[:2], end[:2]])
    pixels = np.rint(ends).astype(int).clip(0, np.array(volume.probability.shape[:0:-1]) - 1)
    margin = max(int(chord), MIN_MARGIN_PX)
    corner, beyond = np.maximum(pixels.min(axis=0) - margin, 0), pixels.max(axis=0) + margin
    window = volume.probability[:, corner[1] : beyond[1], corner[0] : beyond[0]]
    by_plane = window.reshape(-1, volume.bins_per_plane, *window.shape[1:]).sum(axis=1)
    # A core whose depth is unsure spreads over planes, and is as much of a core.
    by_plane = ndimage.convolve1d(by_plane, [0.5, 1, 0.5], axis=0, mode="constant").clip(0, 1)

    def voxels_at(pixel: np.ndarray, depth: float) -> list[tuple[int, int, int]]:
        planes = np.arange(len(by_plane))
        if np.isfinite(depth):
            planes = planes[[np.abs(planes - volume.plane_of(cores.bins_of(depth))).argmin()]]
        column, row = pixel - corner
        return [(plane, row, column) for plane in planes.tolist()]

    search = MCP_Geometric(1 / (by_plane + EMPTY_PROBABILITY), sampling=(PLANE_LENGTH_PX, 1, 1))
    targets = voxels_at(pixels[1], end[2])
    costs, _ = search.find_costs(voxels_at(pixels[0], start[2]), targets, find_all_ends=False)
    voxels = np.array(search.traceback(min(targets, key=lambda voxel: costs[voxel])))
    path = _on_crest(by_plane, voxels) + corner
    is_anchored = np.isfinite([start[2], end[2]])
    path = smoothed_path(evenly(path, 1.0))
    path[[0, -1]] = np.where(is_anchored[:, None], ends, path[[0, -1]])
    return apply_affine(invert_affine(cores.to_voxels), evenly(path, 1.0))


def _on_crest(volume: np.ndarray, voxels: np.ndarray) -> np.ndarray:
    """Return x and y (n, 2) of a path (n, 3) of whole voxels, moved to the middle of its ridge."""
    voxels = voxels[np.append(True, np.diff(voxels[:, 1:], axis=0).any(axis=1))]
    xy = voxels[:, :0:-1].astype(float)
    normals = tangents(xy)[:, ::-1] * (-1, 1)
    x, y = np.moveaxis(xy + CREST_OFFSETS_PX[:, None, None] * normals, -1, 0)
    across = ndimage.map_coordinates(volume, np.broadcast_arrays(voxels[:, 0], y, x), order=1)
    weights = across**2 + EMPTY_PROBABILITY**2
    return xy + (CREST_OFFSETS_PX @ weights / weights.sum(axis=0))[:, None] * normals


def _with_depths(cores: ScanCores, xy: np.ndarray, others: np.ndarray, known: np.ndarray) -> Trace:
    """Fit the depths along a path as the tracing does, through those that are `known` (not NaN)."""
    section, is_known = cores.section(xy), np.isfinite(known)
    known_bins = cores.bins_of(known[is_known])
    offsets = (np.arange(len(cores.depths)) - known_bins[:, None]) / ANCHOR_SIGMA_BINS
    peaks = np.exp(-0.5 * offsets**2) + 1e-5
    profiles, presence = section.profiles.copy(), np.where(is_known, 1.0, section.presence)
    profiles[is_known] = peaks / peaks.sum(axis=1, keepdims=True)

    distances, _ = cKDTree(others[:, :2]).query(xy)
    is_shared = (distances < MEETING_PX * cores.voxel_size) & ~is_known
    from_edge = ndimage.distance_transform_edt(np.pad(cores.cores.inside, 1))[1:-1, 1:-1]
    room = ndimage.map_coordinates(from_edge, section.xy.T[::-1], order=0, mode="nearest")
    is_free = (room > EDGE_PX) & ~is_shared & ~is_known
    anchored = replace(section, profiles=profiles, presence=presence)
    free_ends = [end for end in (0, -1) if is_free[end]]
    bins = anchored.fitted_depth(cores.voxel_size / cores.bin_height, is_shared, free_ends)
    if is_known.any():  # the fit may miss them by a little, which would leave a step
        misses = known_bins - bins[is_known]
        bins += np.interp(np.arange(len(xy)), np.flatnonzero(is_known), misses)
    points = np.column_stack([xy, cores.depth_of(bins)])
    return Trace(points, cores.bin_height * section.sigma(bins), section.presence.clip(0, 1))
