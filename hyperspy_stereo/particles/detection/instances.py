"""From the U-Net's maps to single particles, and the choice among those of several scales."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import combinations

import numpy as np
from scipy import ndimage as ndi
from scipy import sparse
from scipy.special import expit

from hyperspy_stereo.neural.tiles import resized
from hyperspy_stereo.particles.detection.unet_maps import (
    FLOW_X,
    FLOW_Y,
    FOREGROUND,
    INTERIOR,
    LOG_SIZE,
    target_maps,
)

CORE_INTERIOR = 0.7  # above which connected pixels are the core of one particle
FLOW_DOUBLINGS = 7  # each pixel follows the flow for 2^7 steps
ONWARD_STEPS = 40  # of fractions of a pixel, from where those steps end
MIN_AREA_PX = 7  # at the scale of the U-Net
BEST_DIAMETER_PX = 28.0  # at which it draws the best outlines
SAME_PARTICLE_IOU = 0.6  # intersection over union, between two scales
QUALITY_EXPONENT = 3  # so that one clear scale counts for more than several doubtful ones
MAX_OVERLAP = 0.3  # fraction of the smaller of two particles that both may claim
CLEAR_SCORE = 1.3  # of a particle that at least two scales show
MIN_CARRIED_SCORE = 0.5  # lower, as the U-Net tends to take it for a part of the support
MAX_CARRIED_AREA = 0.03  # of a particle on a support, as a fraction of the support's


@dataclass(frozen=True, eq=False)
class Candidates:
    """The particles that one scale shows; index 0 of each array is the background."""

    labels: np.ndarray  # (H, W), at the size of the image
    quality: np.ndarray  # from 0 to 1: how well the maps agree with the particle's own outline
    diameter: np.ndarray  # px at the scale of the U-Net


def follow_flows(maps: np.ndarray) -> np.ndarray:
    """Return a label image in which pixels that flow to the same centre share a label."""
    is_particle = maps[FOREGROUND] > 0
    shape = is_particle.shape
    flow = maps[[FLOW_Y, FLOW_X]]
    step = np.rint(1.2 * flow / (np.hypot(*flow) + 0.02) * is_particle).astype(int)
    target = np.ravel_multi_index(tuple(np.indices(shape) + step), shape, mode="clip").ravel()
    for _ in range(FLOW_DOUBLINGS):
        target = target[target]
    arrivals = np.bincount(target[is_particle.ravel()], minlength=target.size).reshape(shape)
    is_sink = ndi.maximum_filter(_with_onward_paths(arrivals > 2, flow), 2)
    centres, _ = ndi.label(is_sink | (expit(maps[INTERIOR]) > CORE_INTERIOR), np.ones((3, 3)))
    labels = centres.ravel()[target].reshape(shape) * is_particle
    return np.where(np.bincount(labels.ravel())[labels] >= MIN_AREA_PX, labels, 0)


def _with_onward_paths(is_sink: np.ndarray, flow: np.ndarray) -> np.ndarray:
    """Add the paths that lead on from sinks: steps of whole pixels stall on the axis of a rod."""
    points = np.argwhere(is_sink).T.astype(np.float32)
    last = np.subtract(is_sink.shape, 1)[:, None]
    visited = is_sink.copy()
    for _ in range(ONWARD_STEPS):
        step = [ndi.map_coordinates(component, points, order=1) for component in flow]
        points = np.clip(points + np.clip(1.5 * np.array(step), -1, 1), 0, last)
        visited[tuple(np.rint(points).astype(int))] = True
    return visited


def candidates_of(maps: np.ndarray, shape: tuple[int, int]) -> Candidates:
    """Return the particles in the maps of one scale, for an image of a given shape."""
    labels = follow_flows(maps)
    area = np.maximum(np.bincount(labels.ravel()), 1)

    def mean(values: np.ndarray) -> np.ndarray:
        return np.bincount(labels.ravel(), values.ravel()) / area

    expected = target_maps(labels)
    flows = [FLOW_Y, FLOW_X]
    flow_error = mean(((maps[flows] - expected[flows]) ** 2).sum(axis=0))
    flow_power = mean((expected[flows] ** 2).sum(axis=0)) + 1e-6
    size_error = mean(maps[LOG_SIZE] - expected[LOG_SIZE])
    quality = mean(expit(maps[FOREGROUND])) * np.exp(-2 * flow_error / flow_power - size_error**2)
    quality[0] = 0
    return Candidates(
        _enlarged(labels, maps[FOREGROUND], shape), quality, 2 * np.sqrt(area / np.pi)
    )


def _enlarged(labels: np.ndarray, logits: np.ndarray, shape: tuple[int, int]) -> np.ndarray:
    """Resample labels to the image, with outlines as smooth as the foreground's logits."""
    if labels.shape == shape:
        return labels.astype(np.int32)
    grown = np.where(labels > 0, labels, ndi.maximum_filter(labels, 3)).astype(np.int32)
    rows, columns = (
        ((np.arange(size) + 0.5) * own / size).astype(int)
        for size, own in zip(shape, labels.shape, strict=True)
    )
    return grown[np.ix_(rows, columns)] * (resized(logits, shape) > 0)


def choose_particles(scales: list[Candidates], min_score: float) -> tuple[np.ndarray, np.ndarray]:
    """Return one label image, and the score of each label from 1 on.

    A particle scores by its quality at all scales that show it. Of overlapping ones the best stays.
    """
    first = np.cumsum([0] + [len(scale.quality) for scale in scales])
    level = np.repeat(np.arange(len(scales)), np.diff(first))
    quality = np.concatenate([scale.quality for scale in scales])
    area = np.concatenate(
        [np.bincount(scale.labels.ravel(), minlength=len(scale.quality)) for scale in scales]
    )
    one, other, shared = _intersections(scales, first)
    is_same = shared > SAME_PARTICLE_IOU * (area[one] + area[other] - shared)
    evidence = quality**QUALITY_EXPONENT
    support = evidence + np.bincount(one[is_same], evidence[other[is_same]], len(quality))

    diameter = np.concatenate([scale.diameter for scale in scales])
    preference = quality * np.exp(-0.1 * np.log(diameter / BEST_DIAMETER_PX) ** 2)
    conflicts = shared > MAX_OVERLAP * np.minimum(area[one], area[other])
    rivals = _graph(one[conflicts], other[conflicts], len(quality))
    twins = _graph(one[is_same], other[is_same], len(quality))
    is_free = (support > min_score) & (area > 0)
    is_free &= ~_are_supports(one, other, shared, area, support)
    labels = np.zeros_like(scales[0].labels)
    boxes = [ndi.find_objects(scale.labels) for scale in scales]
    scores: list[float] = []
    for index in np.argsort(-support, kind="stable"):
        if not is_free[index]:
            continue
        versions = np.append(_neighbours(twins, index), index)
        versions = versions[is_free[versions]]
        best = versions[preference[versions].argmax()]
        is_free[versions] = False
        is_free[_neighbours(rivals, best)] = False
        number = best - first[level[best]]
        box = boxes[level[best]][number - 1]
        scores.append(float(support[index]))
        labels[box][(scales[level[best]].labels[box] == number) & (labels[box] == 0)] = len(scores)
    return labels, np.array(scores)


def _are_supports(
    one: np.ndarray, other: np.ndarray, shared: np.ndarray, area: np.ndarray, score: np.ndarray
) -> np.ndarray:
    """Return which candidates merely carry particles of a kind that is also found beside them."""
    is_clear = score > CLEAR_SCORE
    nested = is_clear[one] & (score[other] > MIN_CARRIED_SCORE) & (shared > 0.9 * area[other])
    nested &= area[other] < MAX_CARRIED_AREA * area[one]
    is_outside = is_clear.copy()
    is_outside[other[nested]] = False
    outside = np.sort(area[is_outside])
    low, high = (np.searchsorted(outside, factor * area[other[nested]]) for factor in (0.6, 1.6))
    is_support = np.zeros(len(area), bool)
    is_support[one[nested][high - low > max(0.3 * len(outside), 10)]] = True
    return is_support


def _intersections(
    scales: list[Candidates], first: np.ndarray
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Return the indices of overlapping candidates, in both orders, and their common area."""
    rows = [np.zeros((0, 3), int)]
    for a, b in combinations(range(len(scales)), 2):
        both = (scales[a].labels > 0) & (scales[b].labels > 0)
        pairs = scales[a].labels[both], scales[b].labels[both]
        shape = len(scales[a].quality), len(scales[b].quality)
        counts = sparse.csr_array((np.ones(len(pairs[0]), int), pairs), shape).tocoo()
        rows.append(np.column_stack([counts.row + first[a], counts.col + first[b], counts.data]))
    one_way = np.vstack(rows)
    one, other, shared = np.vstack([one_way, one_way[:, [1, 0, 2]]]).T
    return one, other, shared


def _graph(one: np.ndarray, other: np.ndarray, size: int) -> sparse.csr_array:
    return sparse.csr_array((np.ones(len(one), bool), (one, other)), (size, size))


def _neighbours(graph: sparse.csr_array, index: int) -> np.ndarray:
    return graph.indices[graph.indptr[index] : graph.indptr[index + 1]]
