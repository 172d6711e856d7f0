"""From a volume of cores to a network of lines: trace, fit depths, and ask both halves."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import ndimage
from scipy.spatial import cKDTree

from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.geometry.views import ViewGeometry
from hyperspy_stereo.lines.light_field.boundaries import is_boundary
from hyperspy_stereo.lines.light_field.cores import CoreVolume
from hyperspy_stereo.lines.light_field.texture import is_texture
from hyperspy_stereo.lines.light_field.tracing import MIN_POINTS, trace_ridges
from hyperspy_stereo.lines.network import DislocationNetwork
from hyperspy_stereo.lines.summary import CONFIRMED, UNCONFIRMED

MIN_LENGTH_PX = 6.0
PATH_SIGMA_PX = 1.5  # by which a path is smoothed in the image
# Neighbouring pixels share most of what they know: each counts as this fraction of a measurement.
PIXEL_EVIDENCE = 0.4
DEPTH_STEP_BINS = 0.8  # standard deviation of the change of depth from one pixel to the next
# A path may have strayed onto another line: it is cut where its depth jumps by this many bins.
JUMP_PROBABILITY, JUMP_BINS = 1e-2, 3.0
MODE_WIDTH_BINS = 4.0  # beyond it a depth belongs to another line
# Most dislocations lie in a plane. Before the data are seen, these are the standard deviations of
# its slope (bins per px) and of the departure from it, which changes over this length.
PLANE_SLOPE_STD, DEPARTURE_STD_BINS, DEPARTURE_LENGTH_PX = 0.4, 2.0, 12.0
OUTLIER_BINS = 2.0  # a depth this far from the line counts half: it may be that of a crossing one
# Where the views say little, the network falls back on the middle of the foil. Along a line that
# pull does not average out as noise does, so this much of it is undone.
PRIOR_CORRECTION, MAX_STRETCH = 0.2, 1.4
# The network is taught a width of its own, which is no error; and errors of neighbours add up.
TAUGHT_VARIANCE_BINS, SIGMA_SCALE, MIN_SIGMA_BINS = 0.25, 0.8, 0.25
# A half of the electrons confirms a point by this probability within a pixel and a plane.
HALF_PROBABILITY = 0.35
MIN_CONFIRMED_FRACTION = 0.7  # of a line
# A true line is clear somewhere: its best tenth must exceed the least confidence by this factor.
BEST_TENTH_FACTOR = 1.3
JUNCTION_PX, JUNCTION_BINS = 3.0, 2.0  # an end this near to another line meets it


@dataclass(frozen=True, eq=False)
class _Line:
    voxels: np.ndarray  # (n, 3): x, y, bin
    sigma: np.ndarray  # bins
    presence: np.ndarray  # probability of a core
    confirmed: np.ndarray  # bool, by both halves


def lines_from_cores(
    cores: CoreVolume,
    geometry: ViewGeometry,
    convergence_angle: float,
    min_confidence: float = 0.5,
    min_length: float | None = None,
) -> DislocationNetwork:
    """Trace the lines of a volume, and keep those that are long, probable and confirmed.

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
        Shortest line as seen in the image, in the units of `geometry`; by default 6 px.
    """
    voxel_size = cores.binning * geometry.pixel_size
    min_length = MIN_LENGTH_PX * voxel_size if min_length is None else min_length
    by_halves = ndimage.convolve1d(cores.halves, np.ones(3), axis=1, mode="constant")
    by_both = ndimage.maximum_filter(by_halves, (1, 1, 3, 3)).min(axis=0) > HALF_PROBABILITY
    reasons = ("too short", "low confidence", "halves disagree", "boundary", "texture")
    tally = {reason: np.zeros(2) for reason in (CONFIRMED, UNCONFIRMED, *reasons)}
    prior = _depth_moments(cores.probability)
    lines = []
    paths = trace_ridges(cores.probability)
    for path in (part for whole in paths for part in _cut_at_jumps(whole, cores.probability)):
        line = _fitted_line(path, cores, by_both, prior)
        length = arc_length(line.voxels[:, :2])[-1] * voxel_size
        size, fraction = np.array([len(path), length]), line.confirmed.mean()
        best_tenth = np.quantile(line.presence, 0.9)
        is_faint = best_tenth < min(BEST_TENTH_FACTOR * min_confidence, (1 + min_confidence) / 2)
        if length < min_length:
            tally["too short"] += size
        elif is_faint or line.presence.mean() < min_confidence:
            tally["low confidence"] += size
        elif fraction < MIN_CONFIRMED_FRACTION:
            tally["halves disagree"] += size
        elif cores.levels is not None and is_boundary(line.voxels[:, :2], cores.levels):
            tally["boundary"] += size
        elif _is_texture(line, cores):
            tally["texture"] += size
        else:
            tally[CONFIRMED] += fraction * size
            tally[UNCONFIRMED] += (1 - fraction) * size
            lines.append(_in_positive_sense(line, cores))
    _meet_at_junctions(lines)

    def joined(name: str) -> np.ndarray:
        return np.concatenate([getattr(line, name) for line in lines] or [np.zeros(0)])

    depth_per_px = geometry.pixel_size / np.tan(convergence_angle / 1000)
    points = cores.in_views(joined("voxels").reshape(-1, 3))
    return DislocationNetwork.seen_by(
        geometry,
        points * (geometry.pixel_size, geometry.pixel_size, depth_per_px),
        np.repeat(np.arange(len(lines)), [len(line.voxels) for line in lines]),
        joined("sigma") * cores.binning / cores.bins_per_plane * depth_per_px,
        joined("presence").clip(0, 1) * np.where(joined("confirmed"), 1.0, 0.5),
        rejected={
            reason: (round(count), float(length)) for reason, (count, length) in tally.items()
        },
    )


def _is_texture(line: _Line, cores: CoreVolume) -> bool:
    if cores.zones is None:
        return False
    xy, plane = line.voxels[:, :2], cores.plane_of(line.voxels[:, 2])
    return is_texture(xy, plane, cores.zones)


def _in_positive_sense(line: _Line, cores: CoreVolume) -> _Line:
    """Order the points so that g.b is more likely positive, for g along y (FS/RH)."""
    if cores.orientation is None:
        return line
    x, y, bins = line.voxels.T
    voxels = np.rint([cores.plane_of(bins), y, x]).astype(int)
    nearest = np.ravel_multi_index(tuple(voxels), cores.orientation.shape[1:], mode="clip")
    signed_direction = cores.orientation[2:].reshape(2, -1)[:, nearest].T
    if (signed_direction * np.gradient(line.voxels[:, :2], axis=0)).sum() >= 0:
        return line
    return _Line(**{name: values[::-1] for name, values in vars(line).items()})


def _depth_moments(probability: np.ndarray) -> tuple[float, float]:
    """Return the mean and the variance of the depth of all cores, in bins."""
    weights = probability[:, probability.sum(axis=0) > 0.5].sum(axis=1) + 1e-9
    bins = np.arange(len(weights))
    mean = np.average(bins, weights=weights)
    return float(mean), float(np.average((bins - mean) ** 2, weights=weights))


def _depth_profiles(probability: np.ndarray, xy: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Return the probability (n,) of a core at positions, and those (n, bins) of its depth."""
    planes = [ndimage.map_coordinates(p, xy.T[::-1], order=1, mode="nearest") for p in probability]
    profiles = np.column_stack(planes) + 1e-5
    presence = profiles.sum(axis=1)
    return presence, profiles / presence[:, None]


def _cut_at_jumps(path: np.ndarray, probability: np.ndarray) -> list[np.ndarray]:
    """Return the parts of a path between the jumps of its most probable depth."""
    _, profiles = _depth_profiles(probability, path[:, :2])
    depth = _depth_posterior(profiles, JUMP_PROBABILITY).argmax(axis=1)
    parts = np.split(path, np.flatnonzero(np.abs(np.diff(depth)) >= JUMP_BINS) + 1)
    return [part for part in parts if len(part) >= MIN_POINTS]


def _fitted_line(
    path: np.ndarray, cores: CoreVolume, by_both: np.ndarray, prior: tuple[float, float]
) -> _Line:
    """Smooth a traced path, and give it the smooth depth that all its points agree on."""
    closed = len(path) > 10 and np.hypot(*(path[0, :2] - path[-1, :2])) < 1.5
    # Continued straight beyond its ends, a line does not shrink when it is smoothed.
    padded = np.pad(path[:, :2], ((6, 6), (0, 0)), mode="reflect", reflect_type="odd")
    xy = ndimage.gaussian_filter1d(padded, PATH_SIGMA_PX, axis=0)[6:-6]
    presence, profiles = _depth_profiles(cores.probability, xy)
    bins = np.arange(profiles.shape[1])

    guide = _depth_posterior(profiles, 1e-12) @ bins
    mode = profiles * np.exp(-((((bins - guide[:, None]) / MODE_WIDTH_BINS) ** 2) ** 2) / 2) + 1e-12
    mass = mode.sum(axis=1)
    mean = mode @ bins / mass
    variance = (mode * (bins - mean[:, None]) ** 2).sum(axis=1) / mass
    prior_mean, prior_variance = prior
    pull = PRIOR_CORRECTION * np.maximum(variance - TAUGHT_VARIANCE_BINS, 0) / (prior_variance + 1)
    mean = prior_mean + (mean - prior_mean) / np.maximum(1 - pull, 1 / MAX_STRETCH)
    depth = _nearly_planar(xy, mean, PIXEL_EVIDENCE * mass * presence / (variance + 0.1) + 1e-6)
    squared_error = variance + (mean - depth) ** 2 + (1 - mass) * MODE_WIDTH_BINS
    sigma = SIGMA_SCALE * np.sqrt(np.maximum(squared_error - TAUGHT_VARIANCE_BINS, 0))
    sigma = np.hypot(ndimage.gaussian_filter1d(sigma, 2.0), MIN_SIGMA_BINS)

    voxels = np.column_stack([xy, depth])
    if closed:
        voxels[[0, -1]] = (voxels[0] + voxels[-1]) / 2
    plane = cores.plane_of(depth)
    confirmed = ndimage.map_coordinates(by_both, [plane, *xy.T[::-1]], order=0, mode="nearest")
    return _Line(voxels, sigma, presence, confirmed)


def _depth_posterior(profiles: np.ndarray, jump: float) -> np.ndarray:
    """Return the probabilities (n, bins) of the depth of each point, given those of all others."""
    bins = np.arange(profiles.shape[1])
    transition = np.exp(-0.5 * ((bins[:, None] - bins) / DEPTH_STEP_BINS) ** 2) + jump
    evidence = profiles**PIXEL_EVIDENCE
    posterior = evidence.copy()
    for order in (range(len(profiles)), range(len(profiles) - 1, -1, -1)):
        message = np.ones(len(bins))
        for point in order:
            posterior[point] *= message
            message = transition @ (message * evidence[point])
            message /= message.max()
    return posterior / posterior.sum(axis=1, keepdims=True)


def _nearly_planar(xy: np.ndarray, depth: np.ndarray, weights: np.ndarray) -> np.ndarray:
    """Return the depths along a path (n, 2) that fit weighted ones and stay near one plane."""
    along = np.arange(len(xy))[:, None] / DEPARTURE_LENGTH_PX
    bumps = np.exp(-((along - np.arange(-1, along.max() + 2)) ** 2))
    # Each term is scaled by its standard deviation, so that all are held back alike.
    plane = np.column_stack([np.ones(len(xy)), PLANE_SLOPE_STD * (xy - xy.mean(axis=0))])
    terms = np.hstack([plane, DEPARTURE_STD_BINS * bumps])
    prior = np.diag(1.0 * (np.arange(terms.shape[1]) > 0))  # the mean depth is free
    fitted = depth
    for _ in range(5):
        weighted = terms.T * weights / (1 + ((depth - fitted) / OUTLIER_BINS) ** 2)
        fitted = terms @ np.linalg.solve(weighted @ terms + prior, weighted @ depth)
    return fitted


def _meet_at_junctions(lines: list[_Line]) -> None:
    """Move each end that lies next to a line that was traced before it onto that line, in place."""
    if len(lines) < 2:
        return
    scale = np.array([1 / JUNCTION_PX, 1 / JUNCTION_PX, 1 / JUNCTION_BINS])
    points = np.concatenate([line.voxels for line in lines])
    starts = np.cumsum([0] + [len(line.voxels) for line in lines])
    tree = cKDTree(points * scale)
    for number, line in enumerate(lines):
        if np.array_equal(line.voxels[0], line.voxels[-1]):
            continue
        for voxels in (line.voxels, line.voxels[::-1]):
            near = [k for k in tree.query_ball_point(voxels[0] * scale, 1.0) if k < starts[number]]
            if near:
                nearest = near[np.linalg.norm((points[near] - voxels[0]) * scale, axis=1).argmin()]
                fade = np.linspace(1, 0, min(6, len(voxels) // 2), endpoint=False)
                voxels[: len(fade)] += fade[:, None] * (points[nearest] - voxels[0])
        points[starts[number] : starts[number + 1]] = line.voxels
