"""From a volume of cores to a network of lines: trace, fit depths, and ask both halves."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.light_field.cores import INCLUSION, CoreVolume
from hyperspy_stereo.engines.light_field.paths import linking
from hyperspy_stereo.engines.light_field.paths.depths import Section
from hyperspy_stereo.engines.light_field.paths.loops import Loop, find_loops
from hyperspy_stereo.engines.light_field.paths.tracing import (
    MIN_POINTS,
    directions_of,
    trace_ridges,
)
from hyperspy_stereo.engines.light_field.record.quality import Quality, quality_features
from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.geometry.views import ViewGeometry
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.summary import CONFIRMED, TOO_SMALL, UNCONFIRMED

MIN_LENGTH_PX = 6.0
PATH_SIGMA_PX = 1.1  # by which a path is smoothed in the image
RIGHT_DEPTH = 0.12  # of the thickness of the foil; a point within it counts as right
# A half of the electrons confirms a point by this probability within a pixel and a plane.
HALF_PROBABILITY = 0.25
# A true line is clear somewhere: its best tenth must exceed the least confidence by this factor.
BEST_TENTH_FACTOR = 1.3
MIN_LOOP_POINTS, CLOSED_PX = 10, 1.5  # a line whose ends are nearer is a loop
LOOP_CONFIDENCE_FACTOR = 0.8  # on the least confidence: an unsure centre is spread over pixels
EDGE_PX = 4.0  # a line that ends nearer to the edge of what was searched goes on beyond it
JUNCTION_PX, JUNCTION_BINS = 4.0, 3.0  # an end this near to another line meets it
FACE_BINS = 2.0  # an end this near to a face leaves the foil, and meets no other line
MIN_SIGN_LOGIT = 0.7  # a path is cut where g.b changes its sign, so surely on both sides


@dataclass(frozen=True, eq=False)
class _Line:
    voxels: np.ndarray  # (n, 3): x, y, bin
    sigma: np.ndarray  # bins
    presence: np.ndarray  # probability of a core
    right: np.ndarray  # probability that its depth is right
    confirmed: np.ndarray  # bool, by both halves
    from_face: np.ndarray  # bins to the nearer face; negative beyond it

    def reversed(self) -> _Line:
        return _Line(**{name: values[::-1] for name, values in vars(self).items()})


def lines_from_cores(
    cores: CoreVolume,
    geometry: ViewGeometry,
    convergence_angle: float,
    min_confidence: float = 0.5,
    min_length: float | None = None,
) -> tuple[LineSet, Quality | None]:
    """Trace the lines of a volume, and keep those that are long and probable.

    Parameters
    ----------
    cores : CoreVolume
        Probabilities of a core.
    geometry : ViewGeometry
        Frame of the views that the volume was made from.
    convergence_angle : float
        Semi-angle of the disc, mrad.
    min_confidence : float
        Least mean probability of a core along a line.
    min_length : float, optional
        Shortest line as seen in the image, in the units of `geometry`; by default 6 px. A
        small loop of a smaller circumference is only counted, as too small to tell; so is
        one that may be a precipitate.

    Returns
    -------
    DislocationNetwork
    Quality or None
        How much of it is estimated to be right; None without lines.
    """
    voxel_size = cores.binning * geometry.pixel_size
    min_length = MIN_LENGTH_PX * voxel_size if min_length is None else min_length
    tan_angle = np.tan(convergence_angle / 1000)
    reasons = CONFIRMED, UNCONFIRMED, "too short", "low confidence"
    tally = defaultdict(lambda: np.zeros(2), {reason: np.zeros(2) for reason in reasons})
    lines, rings = [], []
    loops = find_loops(cores, LOOP_CONFIDENCE_FACTOR * min_confidence)
    tolerance = RIGHT_DEPTH * cores.thickness / cores.bin_depth
    for loop in loops:
        circumference = np.pi * loop.diameter * voxel_size
        if circumference < min_length or loop.may_be_inclusion:
            tally[TOO_SMALL] += 1, circumference
        else:
            rings.append(_ring_of(loop, tan_angle / cores.bin_depth, tolerance))
            tally[CONFIRMED] += len(rings[-1].voxels), circumference
    for line in _traced_lines(cores, tan_angle, tolerance):
        if any(loop.covers(line.voxels) for loop in loops):
            continue
        length = arc_length(line.voxels[:, :2])[-1] * voxel_size
        size, fraction = np.array([len(line.voxels), length]), line.confirmed.mean()
        best_tenth = np.quantile(line.presence, 0.9)
        is_faint = best_tenth < min(BEST_TENTH_FACTOR * min_confidence, (1 + min_confidence) / 2)
        if length < min_length:
            tally["too short"] += size
        elif is_faint or line.presence.mean() < min_confidence:
            tally["low confidence"] += size
        else:
            tally[CONFIRMED] += fraction * size
            tally[UNCONFIRMED] += (1 - fraction) * size
            lines.append(line)
    _meet_at_junctions(lines)
    lines += rings
    if cores.n_segments:
        del tally[UNCONFIRMED]

    def joined(name: str) -> np.ndarray:
        return np.concatenate([getattr(line, name) for line in lines] or [np.zeros(0)])

    depth_per_px = geometry.pixel_size / tan_angle
    points = cores.in_views(joined("voxels").reshape(-1, 3))
    network = LineSet.seen_by(
        geometry,
        points * (geometry.pixel_size, geometry.pixel_size, depth_per_px),
        np.repeat(np.arange(len(lines)), [len(line.voxels) for line in lines]),
        joined("sigma") * cores.binning * cores.bin_depth * depth_per_px,
        joined("presence") * np.where(joined("confirmed"), 1.0, 0.5),
        rejected={
            reason: (round(count), float(length)) for reason, (count, length) in tally.items()
        },
    )
    if not lines:
        return network, None
    clutter = _clutter_at(joined("voxels"), cores)
    features = quality_features(joined("right"), joined("presence"), clutter)
    coverage = len(clutter) / int(cores.searched.sum())
    return network, Quality.estimate(features, coverage, cores.calibration)


def _ring_of(loop: Loop, bins_per_px: float, tolerance: float) -> _Line:
    voxels = loop.ring(bins_per_px)
    right = loop.probability_within(tolerance)
    values = loop.sigma, loop.probability, right, True, np.inf
    return _Line(voxels, *(np.full(len(voxels), value) for value in values))


def _clutter_at(voxels: np.ndarray, cores: CoreVolume) -> np.ndarray:
    """Return how probable (n,) it is that something else than a line shows at some voxels."""
    inclusions = ndimage.maximum_filter(cores.spots[INCLUSION], 5)
    clutter = np.maximum(cores.regions.max(axis=0), inclusions)
    return ndimage.map_coordinates(clutter, voxels.T[1::-1], order=0, mode="nearest")


def _traced_lines(cores: CoreVolume, tan_angle: float, tolerance: float) -> list[_Line]:
    """Return all lines of a volume, however short or faint; `tolerance` is in bins."""
    directions, bins_per_px = directions_of(cores, tan_angle), tan_angle / cores.bin_depth
    paths = _whole_paths(cores, directions, bins_per_px)
    by_both = _shown_by_both_halves(cores)
    from_edge = ndimage.distance_transform_edt(np.pad(cores.searched, 1))[1:-1, 1:-1]
    lines = []
    for xy, shared in zip(paths, linking.is_shared(paths), strict=True):
        is_closed = len(xy) > MIN_LOOP_POINTS and np.hypot(*(xy[0] - xy[-1])) < CLOSED_PX
        room = ndimage.map_coordinates(from_edge, xy.T[::-1], order=0, mode="nearest")
        free_ends = [end for end in (0, -1) if room[end] > EDGE_PX and not shared[end]]
        section = Section.along(xy, cores, directions)
        depth = section.fitted_depth(bins_per_px, shared, () if is_closed else free_ends)
        voxels = np.column_stack([xy, depth])
        if is_closed:
            voxels[[0, -1]] = (voxels[0] + voxels[-1]) / 2
        places = [cores.plane_of(depth), *xy.T[::-1]]
        line = _Line(
            voxels,
            section.sigma(depth),
            section.presence.clip(0, 1),
            section.probability_within(depth, tolerance),
            ndimage.map_coordinates(by_both, places, order=0, mode="nearest"),
            np.minimum(depth - section.faces[0], section.faces[1] - depth),
        )
        lines.append(line if section.sign(depth) >= 0 else line.reversed())
    return sorted(lines, key=lambda line: -line.presence.sum())


def _shown_by_both_halves(cores: CoreVolume) -> np.ndarray:
    """Return where (planes, h, w) both halves of the electrons show a core; segments have none."""
    if cores.n_segments:
        return np.ones(cores.halves.shape[1:], bool)
    by_halves = ndimage.convolve1d(cores.halves, np.ones(3), axis=1, mode="constant")
    return ndimage.maximum_filter(by_halves, (1, 1, 3, 3)).min(axis=0) > HALF_PROBABILITY


def _whole_paths(cores: CoreVolume, directions: np.ndarray, bins_per_px: float) -> list[np.ndarray]:
    """Trace the ridges, cut them wherever they may have strayed, and link the pieces anew."""
    paths = [smoothed_path(path[:, :2]) for path in trace_ridges(cores.probability, directions)]
    pieces = []
    for path, shared in zip(paths, linking.is_shared(paths), strict=True):
        whole_section = Section.along(path, cores, directions)
        jumps = np.union1d(whole_section.jumps(), whole_section.changes_of_sign(MIN_SIGN_LOGIT))
        for whole, part in linking.cut_at_meetings(shared, jumps):
            section = Section.along(path[part], cores, directions)
            depth = section.fitted_depth(bins_per_px, shared[part])
            voxels = np.column_stack([path[part], depth])
            trimmed = path[whole.start : part.start][::-1], path[part.stop : whole.stop]
            pieces.append(
                linking.Piece(voxels, section.sigma(depth), section.sign(depth), *trimmed)
            )
    paths = linking.linked(pieces, cores.probability.sum(axis=0))
    return [smoothed_path(path) for path in paths if len(path) >= MIN_POINTS]


def smoothed_path(path: np.ndarray) -> np.ndarray:
    """Return a path (n, 2) without its steps from pixel to pixel."""
    # Continued straight beyond its ends, a line does not shrink when it is smoothed.
    padded = np.pad(path, ((6, 6), (0, 0)), mode="reflect", reflect_type="odd")
    return ndimage.gaussian_filter1d(padded, PATH_SIGMA_PX, axis=0)[6:-6]


def _meet_at_junctions(lines: list[_Line]) -> None:
    """Move each end that lies next to a line that is longer onto that line, in place."""
    if len(lines) < 2:
        return
    scale = np.array([1 / JUNCTION_PX, 1 / JUNCTION_PX, 1 / JUNCTION_BINS])
    points = np.concatenate([line.voxels for line in lines])
    starts = np.cumsum([0] + [len(line.voxels) for line in lines])
    tree = cKDTree(points * scale)
    for number, line in enumerate(lines):
        if np.array_equal(line.voxels[0], line.voxels[-1]):
            continue
        for voxels, from_face in zip(
            (line.voxels, line.voxels[::-1]), line.from_face[[0, -1]], strict=True
        ):
            near = [k for k in tree.query_ball_point(voxels[0] * scale, 1.0) if k < starts[number]]
            if near and from_face > FACE_BINS:
                nearest = near[np.linalg.norm((points[near] - voxels[0]) * scale, axis=1).argmin()]
                fade = np.linspace(1, 0, min(6, len(voxels) // 2), endpoint=False)
                voxels[: len(fade)] += fade[:, None] * (points[nearest] - voxels[0])
        points[starts[number] : starts[number + 1]] = line.voxels
