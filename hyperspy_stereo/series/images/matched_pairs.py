"""The lines that two images of one reflection give by their parallax, without any model."""

from __future__ import annotations

import warnings
from collections.abc import Sequence
from dataclasses import replace
from itertools import combinations
from typing import NamedTuple

import numpy as np
from scipy.spatial.transform import Rotation

from hyperspy_stereo.geometry.views import ViewGeometry
from hyperspy_stereo.lines.detected_views import DetectedViews
from hyperspy_stereo.lines.reconstruction import reconstruct_lines
from hyperspy_stereo.series.images.placement import Placement
from hyperspy_stereo.series.matching import Copies
from hyperspy_stereo.series.registration import MIN_LATERAL_NM
from hyperspy_stereo.warning_classes import RecordedWarning

MIN_PARALLAX = 0.03  # per depth, of a pair that is matched: 1.7 degrees
ENLARGEMENT, MAX_ENLARGED_PX = 2, 900  # the matcher is made for lines of several px
THRESHOLD, CANDIDATE_THRESHOLD = 0.4, 0.15  # probabilities of a line, and of its counterpart
MIN_CONFIDENCE = 0.3
BEYOND_FACES_PX = 2.0  # of disparity, that is searched too


class MatchedPair(NamedTuple):
    """The numbers of two `images`, and their `lines` in the frame of the foil."""

    images: tuple[int, int]
    lines: Copies


def match_pairs(
    images: Sequence[np.ndarray],
    line_maps: Sequence[np.ndarray],
    is_same_g: np.ndarray,
    placement: Placement,
    radius: float,
) -> list[MatchedPair]:
    """Match the lines within `radius` nm of the foil's origin, for each pair that shows any.

    Each reflection has one pair. An image that has no partner is matched with all others.
    """
    parallax = np.linalg.norm(placement.parallax[:, None] - placement.parallax, axis=2)
    is_alone = (is_same_g & (parallax > MIN_PARALLAX)).sum(axis=1) == 0
    pairs = []
    for one, other in combinations(range(len(images)), 2):
        is_widest = parallax[one, other] == parallax[np.ix_(is_same_g[one], is_same_g[one])].max()
        is_chosen = (is_same_g[one, other] and is_widest) or is_alone[one] or is_alone[other]
        if is_chosen and parallax[one, other] > MIN_PARALLAX:
            lines = _match_pair(images, line_maps, [one, other], placement, radius)
            pairs += [] if lines is None else [MatchedPair((one, other), lines)]
    return pairs


def _match_pair(
    images: Sequence[np.ndarray],
    line_maps: Sequence[np.ndarray],
    pair: list[int],
    placement: Placement,
    radius: float,
) -> Copies | None:
    """Flatten two images with their parallax along the rows, and match them as a stereo pair."""
    difference = placement.parallax[pair[1]] - placement.parallax[pair[0]]
    turn = Rotation.from_euler("z", np.arctan2(difference[1], difference[0])).as_matrix()
    is_small = 2 * ENLARGEMENT * radius / placement.step < MAX_ENLARGED_PX
    step = placement.step / (ENLARGEMENT if is_small else 1)
    rotated = replace(
        placement,
        rotations=placement.rotations[pair] @ turn,
        origins=placement.origins[pair],
        steps=placement.steps[pair],
    )
    radius_px = int(radius / step)
    views = rotated.flatten([images[n] - np.median(images[n]) for n in pair], radius_px, step)
    maps = rotated.flatten([line_maps[n] for n in pair], radius_px, step)

    per_depth = float(np.linalg.norm(difference))
    incidence = 1e3 * np.arctan(per_depth / 2) * np.array([(1, 0), (-1, 0)])
    seen = ViewGeometry(incidence, "tiltless", views.shape[1:], step, "nm")
    detected = DetectedViews(
        maps, views + 5 * views.std(), seen, THRESHOLD, CANDIDATE_THRESHOLD, True
    )
    depths = placement.on_faces(radius * np.array([(1, 0), (0, 1), (-1, 0), (0, -1)]))[..., 2]
    max_disparity = np.abs(depths).max() * per_depth / step + BEYOND_FACES_PX
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", RecordedWarning)  # the series judges these lines itself
        network = reconstruct_lines(detected, (-max_disparity, max_disparity), MIN_CONFIDENCE)
    if network.n_lines == 0:
        return None

    # The pair's depths run along its mean beam, which is inclined to the normal of the foil.
    beam = np.append(-placement.parallax[pair].mean(axis=0), 1)
    in_plane = (network.points * (1, 1, 0) - step * radius_px * np.array([1, 1, 0])) @ turn.T
    points = in_plane + np.outer(network.points[:, 2], beam)
    beams = np.tile(beam / np.linalg.norm(beam), (len(points), 1))
    values = network.sigma, network.confidence, network.line_index
    return Copies(points, beams, *values, max(MIN_LATERAL_NM, placement.step))
