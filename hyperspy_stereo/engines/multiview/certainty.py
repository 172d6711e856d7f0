"""The probability that a traced point is on a dislocation, and the error of its depth.

Both are regressions on simulated fields, which ``python -m benchmarks fields lines`` fits.
"""

from __future__ import annotations

import json
from functools import cache
from pathlib import Path
from typing import NamedTuple

import numpy as np
from scipy.spatial import cKDTree
from scipy.special import expit

from hyperspy_stereo.engines.multiview.adjustment import Equations
from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.sightings import Sightings
from hyperspy_stereo.engines.multiview.slab import Slab
from hyperspy_stereo.engines.multiview.views.crests import angles_of, oriented_keys
from hyperspy_stereo.runtime.threads import in_threads

FILE = Path(__file__).with_suffix(".json")
SIGMA_POINTS = 4.0  # of the means along a line
SHARED_CREST_PX = 4.5  # within which two lines have one image, or two lobes of one
MIN_OWNER_MATCH = 0.2
MIN_OWN_MATCH = 0.1  # mean along a line
MAX_COUNTED_VIEWS = 8
N_RANKED_VIEWS = 4
PINNED_PRECISION = 100.0  # per px², of a point along its line
MAX_SIGMA_PX = 100.0
NODE_RADIUS_PX = 6.0
FACE_RADIUS_PX = 10.0


class Certainty(NamedTuple):
    """The `features` (N, F) of N points, and the error (N,) of their depths by parallax alone.

    A point `is_double` if its line has crests of its own in fewer than two views.
    """

    features: np.ndarray
    parallax_sigmas: np.ndarray
    is_double: np.ndarray

    @property
    def probabilities(self) -> np.ndarray:
        """Probability (N,) that each point is on a dislocation, and no chance match."""
        return expit(self._predict("probability"))

    @property
    def sigmas(self) -> np.ndarray:
        """Standard deviation (N,) of each depth, px."""
        return np.exp(self._predict("log_sigma"))

    def _predict(self, name: str) -> np.ndarray:
        intercept, *weights = _read_regressions()[name]
        return intercept + self.features @ weights


@cache
def _read_regressions() -> dict[str, list[float]]:
    return json.loads(FILE.read_text(encoding="utf-8"))


def assess_lines(
    lines: Polylines, sightings: Sightings, cameras: np.ndarray, groups: np.ndarray, faces: Slab
) -> Certainty:
    """Describe each point by what speaks for it, nearby and along its whole line."""
    matches = lines.smooth(sightings.matches, SIGMA_POINTS)
    is_shared = _find_shared(lines, sightings, matches)
    own_matches = lines.smooth(sightings.matches * ~is_shared, SIGMA_POINTS)
    in_group = np.array([matches[groups == group].max(axis=0) for group in groups])
    n_views = min(len(groups), MAX_COUNTED_VIEWS)
    parallax_sigmas = _parallax_sigmas(lines, Equations(lines, sightings, cameras, groups))
    top, bottom = faces.depths(lines.points)
    beyond_faces = np.maximum(top - lines.points[:, 2], lines.points[:, 2] - bottom)
    bends = np.linalg.norm(lines.tangents[lines.neighbours(1)] - lines.tangents, axis=1)
    nearby = np.array(
        [
            *_ranked(matches),
            *_ranked(own_matches),
            np.mean((in_group - matches) * sightings.is_inside, axis=0),
            np.log(parallax_sigmas),
            np.abs(lines.tangents[:, 2]),
            np.sqrt(lines.smooth(bends, SIGMA_POINTS)),
            expit(beyond_faces / 2),
        ]
    )
    steps = np.arange(len(lines.points)) - lines.starts[lines.line]
    from_end = np.minimum(steps, lines.sizes[lines.line] - 1 - steps)
    of_lines = np.array(
        [*lines.mean(nearby), np.log(lines.sizes), _count_natural_ends(lines, beyond_faces)]
    )
    features = [
        *nearby,
        *of_lines[:, lines.line],
        np.exp(-from_end / SIGMA_POINTS),
        np.full(len(steps), 1 / n_views),
    ]
    second_best = lines.mean(_ranked(own_matches)[-2])
    is_double = second_best[lines.line] < MIN_OWN_MATCH
    return Certainty(np.column_stack(features), parallax_sigmas, is_double)


def _ranked(matches: np.ndarray) -> np.ndarray:
    """Return the matches (4, N) of the views that show each point best."""
    padded = np.pad(matches, ((0, N_RANKED_VIEWS), (0, 0)))
    return np.sort(padded, axis=0)[-N_RANKED_VIEWS:]


def _find_shared(lines: Polylines, sightings: Sightings, matches: np.ndarray) -> np.ndarray:
    """Return in which views (S, N) a point runs beside a line that has more support."""
    support = (lines.sum(matches.sum(axis=0)) / np.sqrt(lines.sizes))[lines.line]
    is_shared = np.zeros(matches.shape, bool)

    def mark_in(view: int) -> None:
        keys = oriented_keys(sightings.positions[view], angles_of(sightings.normals[view]))
        pairs = cKDTree(keys).query_pairs(SHARED_CREST_PX, output_type="ndarray")
        point, rival = np.vstack([pairs, pairs[:, ::-1]]).T
        is_taken = (support[rival] > support[point]) & (matches[view, rival] > MIN_OWNER_MATCH)
        is_shared[view, point[is_taken]] = True

    in_threads(mark_in, range(len(matches)))
    return is_shared


def _parallax_sigmas(lines: Polylines, equations: Equations) -> np.ndarray:
    """Return the error (N,) of each depth across its line, if its neighbours were one sighting."""
    sliding = lines.tangents[:, :, None] * lines.tangents[:, None]
    own = equations.information + PINNED_PRECISION * sliding + np.eye(3) / MAX_SIGMA_PX**2
    return lines.smooth(np.linalg.eigvalsh(own)[:, 0], SIGMA_POINTS) ** -0.5


def _count_natural_ends(lines: Polylines, beyond_faces: np.ndarray) -> np.ndarray:
    """Return how many ends (L,) of each line are at a face or on another line."""
    ends = np.concatenate([lines.starts, lines.starts + lines.sizes - 1])
    near = cKDTree(lines.points).query_ball_point(lines.points[ends], NODE_RADIUS_PX)
    is_at_node = np.array([np.ptp(lines.line[indices]) > 0 for indices in near])
    is_natural = is_at_node | (beyond_faces[ends] > -FACE_RADIUS_PX)
    return is_natural.reshape(2, -1).sum(axis=0)
