"""Evidence from the arrangement of M segments: glide planes, nodes, pile-ups and active slip.

The second half of the K candidates is opposite to the first.
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from scipy import sparse
from scipy.sparse.csgraph import connected_components
from scipy.spatial import cKDTree

from hyperspy_stereo.crystallography.likelihood import OFF_GLIDE_PLANE, Candidate, energy_likelihood
from hyperspy_stereo.engines.multiview.polylines import Polylines, normalise

DEPTH_WEIGHTS = np.array([1, 1, 0.4])  # of x, y and z in a distance: depths are less certain
NODE_RADIUS_PX = 8.0
FALSE_NODE_PROBABILITY = 0.3
POSITION_SIGMAS_PX = np.array([0.35, 0.35, 1.0])  # of points about their plane
# Of lines about their planes, with the error of the orientation; a field takes the likeliest.
WANDERS_RAD = 0.01, 0.02, 0.04, 0.08
DEPTH_ERROR_PER_WANDER = 1.5  # relative error of the scale of depths, per rad
N_RANDOM_PLANES = 600
MIN_GLIDING_ABUNDANCE = 0.75  # of a long vector that glides, such as c + a, against the shortest
N_COMPANIONS = 6  # nearest segments, which may belong to the same pile-up
COMPANION_DISTANCE_PX = 70.0
COMPANION_ANGLE_RAD = 0.25
COMPANION_PROBABILITY = 0.85  # that close and parallel segments of one length share their vector
POPULATION_PRIOR_SEGMENTS = 2.0  # for each candidate
N_SEQUELS = 6  # nearest ends, at which a segment may go on
# Standard deviations across a gap in one dislocation:
GAP_PX = 20.0
GAP_OFFSET_PX = 5.0
GAP_ANGLE_RAD = 0.4
SEQUEL_ODDS = 3.0  # that two segments which meet head on have one vector


def weigh_glide(segments: Polylines, candidates: Sequence[Candidate]) -> np.ndarray:
    """Return the log ratio (M, C) by which a candidate's planes fit better than random planes."""
    centred = segments.points.T - segments.mean(segments.points.T)[:, segments.line]
    scatter = segments.mean(centred[:, None] * centred)
    by_wander = [_compare_planes(scatter, candidates, wander) for wander in WANDERS_RAD]
    return np.log(max(by_wander, key=lambda ratios: np.log(ratios.mean(axis=1)).sum()))


def _compare_planes(
    scatter: np.ndarray, candidates: Sequence[Candidate], wander: float
) -> np.ndarray:
    """Return the likelihood ratios (M, C) of segments whose points have a `scatter` (3, 3, M)."""
    variances = POSITION_SIGMAS_PX[:, None] ** 2 + wander**2 * np.trace(scatter)
    variances[2] += (DEPTH_ERROR_PER_WANDER * wander) ** 2 * scatter[2, 2]

    def fit_planes(normals: np.ndarray) -> np.ndarray:
        squared_distance = np.tensordot(normals[:, None] * normals[..., None], scatter)
        chi2 = squared_distance / (normals**2 @ variances)
        return np.mean((1 + chi2 / 3) ** -2.5, axis=0)  # Student's, for the two angles of a plane

    by_chance = fit_planes(normalise(np.random.default_rng(0).normal(size=(N_RANDOM_PLANES, 3))))
    ratios = np.ones((len(candidates), len(by_chance)))
    gliding = [index for index, each in enumerate(candidates) if len(each.glide_normals)]
    if gliding:
        fits = np.array([fit_planes(candidates[index].glide_normals) for index in gliding])
        ratios[:] = fits.mean(axis=0) / by_chance  # a lock is in the planes of its parents
        ratios[gliding] = fits / by_chance
    return OFF_GLIDE_PLANE + (1 - OFF_GLIDE_PLANE) * ratios.T


def weigh_energy(segments: Polylines, candidates: Sequence[Candidate]) -> np.ndarray:
    """Return a log prior (M, C): long vectors mostly arise in reactions, on short segments."""
    abundance = energy_likelihood(list(candidates))
    can_glide = np.array([len(candidate.glide_normals) > 0 for candidate in candidates])
    abundance = np.maximum(abundance / abundance.max(), MIN_GLIDING_ABUNDANCE * can_glide)
    return np.outer(np.log(segments.sizes), np.log(abundance))


def weigh_nodes(segments: Polylines, probability: np.ndarray, uvw: np.ndarray) -> np.ndarray:
    """Return the log likelihood (M, K) that vectors add up wherever just three segments end."""
    ends = np.vstack(_find_ends(segments)) * DEPTH_WEIGHTS
    pairs = cKDTree(ends).query_pairs(NODE_RADIUS_PX, output_type="ndarray")
    links = sparse.coo_matrix((np.ones(len(pairs)), tuple(pairs.T)), shape=(len(ends),) * 2)
    _, node = connected_components(links, directed=False)
    by_node = np.argsort(node, kind="stable")
    arms = by_node[np.bincount(node)[node[by_node]] == 3].reshape(-1, 3)
    arms = arms[np.diff(np.sort(arms % len(probability))).all(axis=1)]

    outwards = np.vstack([probability, reverse_sense(probability)])
    conserving = np.argwhere(np.isclose(uvw[:, None, None] + uvw[:, None], -uvw).all(axis=3))
    first, second, third = conserving.T
    of_others = (
        outwards[np.roll(arms, 1, 1)][..., first] * outwards[np.roll(arms, 2, 1)][..., second]
    )
    ratios = of_others @ np.eye(len(uvw))[third] * len(uvw) ** 3 / max(len(conserving), 1)
    evidence = np.zeros_like(outwards)
    evidence[arms] = np.log(FALSE_NODE_PROBABILITY + (1 - FALSE_NODE_PROBABILITY) * ratios)
    at_start, at_end = np.split(evidence, 2)
    return at_start + reverse_sense(at_end)


def weigh_companions(segments: Polylines, probability: np.ndarray) -> np.ndarray:
    """Return the log likelihood (M, K) from like segments nearby, as a pile-up has them."""
    starts, ends = _find_ends(segments)
    middles = (starts + ends) / 2
    distances, nearest = cKDTree(middles).query(middles, range(2, N_COMPANIONS + 2))
    nearest = nearest.clip(max=len(middles) - 1)  # missing neighbours are infinitely far away
    directions = normalise(ends - starts)
    cosines = np.einsum("mi,mni->mn", directions, directions[nearest])
    misfit = (1 - cosines**2) / COMPANION_ANGLE_RAD**2 + (distances / COMPANION_DISTANCE_PX) ** 2
    misfit += np.log(segments.sizes[nearest] / segments.sizes[:, None]) ** 2
    kinship = COMPANION_PROBABILITY * np.exp(-misfit / 2)[..., None]
    theirs = probability[nearest]
    theirs = np.where(cosines[..., None] > 0, theirs, reverse_sense(theirs))
    evidence = np.log(1 - kinship + kinship * theirs * probability.shape[1]).sum(axis=1)
    return evidence / np.sqrt(np.maximum(kinship.sum(axis=1), 1))  # companions err alike


def weigh_sequels(segments: Polylines, probability: np.ndarray) -> np.ndarray:
    """Return the log likelihood (M, K) from the segments that go on where a segment ends."""
    ends = np.vstack(_find_ends(segments)) * DEPTH_WEIGHTS
    tangents = normalise(segments.tangents * DEPTH_WEIGHTS)
    headings = np.vstack(
        [-tangents[segments.starts], tangents[segments.starts + segments.sizes - 1]]
    )
    distances, nearest = cKDTree(ends).query(ends, min(N_SEQUELS, len(ends)))
    offsets = np.cross(ends[nearest] - ends[:, None], headings[:, None]) / GAP_OFFSET_PX
    bends = (headings[nearest] + headings[:, None]) / GAP_ANGLE_RAD
    misfit = (distances / GAP_PX) ** 2 + (offsets**2 + bends**2).sum(axis=2)
    is_other = (nearest - np.arange(len(ends))[:, None]) % len(probability) != 0
    odds = SEQUEL_ODDS * is_other * np.exp(-misfit / 2)
    inwards = np.vstack([reverse_sense(probability), probability]) * probability.shape[1]
    at_start, at_end = np.split(np.log1p(np.einsum("en,enk->ek", odds, inwards[nearest])), 2)
    return at_start + reverse_sense(at_end)


def weigh_population(probability: np.ndarray) -> np.ndarray:
    """Return the logarithm (M, K) of how many of the other segments have each ±b."""
    of_either_sign = probability + reverse_sense(probability)
    return np.log(of_either_sign.sum(axis=0) - of_either_sign + POPULATION_PRIOR_SEGMENTS)


def reverse_sense(values: np.ndarray) -> np.ndarray:
    """Return values (..., K) of the candidates for the opposite sense of a line."""
    return np.roll(values, values.shape[-1] // 2, axis=-1)


def _find_ends(segments: Polylines) -> tuple[np.ndarray, np.ndarray]:
    return segments.points[segments.starts], segments.points[segments.starts + segments.sizes - 1]
