"""Verdicts on the visibility of L lines in S images, which know nothing of Burgers vectors."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.visibility.appearance import Appearance
from hyperspy_stereo.engines.multiview.visibility.reader import (
    list_inputs,
    load_readers,
    read_segments,
)
from hyperspy_stereo.lines.series.verdicts import EXTINCT, MIN_JUDGED_FRACTION, SHOWN, Verdict

MIN_SHOWN_LOG_ODDS = 0.3
CLEAR_LOG_ODDS = 1.5  # from that threshold, beyond which a line is judged in spite of obstacles
MIN_JUDGED_LOG_ODDS = 1.0  # from that threshold, without any obstacle
REFLECTION_WEIGHT = 0.5  # of the mean of all tilts of a reflection, in the verdict on one
MIN_INSIDE_POINTS = 2
MAX_BLANK_FRACTION = 0.5  # of a line that can be called extinct
MIN_CLEARANCE = 0.7  # mean along a line that is not overlapped
# Relative to the amplitude of the visible lines nearby:
MIN_STRONG_AMPLITUDE = 1.15
MIN_RESIDUAL_AMPLITUDE = 0.35
MIN_CONTOUR_BACKGROUND = 0.8
MIN_RESIDUAL_DETECTION = 0.3
RADIUS_PX = 70.0  # within which lines are neighbours
STRIDE_POINTS = 4
MIN_NEIGHBOURS = 4  # lines, with the judged one
MAX_SHOWN_FRACTION = 0.1  # of their length
MIN_MINORITY_FRACTION = 0.2  # of their length, that another image shows unlike the rest
# Backgrounds, in amplitudes of the visible lines nearby:
MIN_DROWNING_BACKGROUND = 1.2
SAME_BACKGROUND = 0.4

Neighbours = list[tuple[np.ndarray, np.ndarray]]


class Judgement(NamedTuple):
    """The `verdicts` (L, S), and `margins` (L, S): log odds of being shown, or 0 if unjudged."""

    verdicts: np.ndarray
    margins: np.ndarray


def judge_lines(
    appearance: Appearance,
    lines: Polylines,
    modes: Sequence[str],
    reflections: np.ndarray,
    trust: np.ndarray | float = 1.0,
    is_blank: np.ndarray | bool = False,
    is_covered: np.ndarray | bool = False,
) -> Judgement:
    """Judge each line as a whole; of the `reflections` (S, 3), it only matters which are equal.

    The `trust` (S, L) is below 1 where the position of a line in an image is uncertain. A line is
    not called extinct in an image that `is_blank` or `is_covered` (S, N) at most of its points.
    """
    inputs = list_inputs(appearance, lines, modes)
    n_inside = lines.sum(inputs.is_inside)
    is_in_view = n_inside >= np.maximum(MIN_JUDGED_FRACTION * lines.sizes, MIN_INSIDE_POINTS)

    def average(values: np.ndarray, weights: np.ndarray) -> np.ndarray:
        return lines.sum(values * weights) / (lines.sum(weights) + 1e-9)

    own = read_segments(load_readers(), inputs, lines).log_odds - MIN_SHOWN_LOG_ODDS
    is_same = (reflections[:, None] == reflections).all(axis=2) & reflections.any(axis=1)
    tilts = np.maximum(is_same, np.eye(len(reflections)))
    of_reflection = tilts @ (own * is_in_view) / np.maximum(tilts @ is_in_view, 1)
    margins = trust * (own + REFLECTION_WEIGHT * (of_reflection - own))
    is_shown = is_in_view & (margins > 0)
    is_extinct = is_in_view & ~is_shown

    is_unclear = np.abs(margins) < CLEAR_LOG_ODDS
    is_crowded = average(appearance.clearance, inputs.is_inside) < MIN_CLEARANCE
    background = average(appearance.background, appearance.clearance)
    is_shaded = background > MIN_CONTOUR_BACKGROUND
    neighbours = list_neighbours(lines)
    is_drowned = is_extinct & find_drowning_areas(neighbours, background, is_shown & ~is_unclear)
    is_blanked = average(is_blank * inputs.is_inside, inputs.is_inside) > MAX_BLANK_FRACTION
    is_faint = is_blanked | find_faint_areas(neighbours, is_shown, is_extinct)
    amplitude = average(appearance.strengths[:, 2], appearance.clearance) ** 2
    detection = average(appearance.detection, appearance.clearance)
    is_hidden = lines.sum(is_covered * ~inputs.is_inside) > n_inside
    conditions = {
        Verdict.OUTSIDE: ~is_in_view | (is_extinct & is_hidden),
        Verdict.OVERLAPPED: is_unclear & is_crowded,
        Verdict.BEND_CONTOUR: (is_unclear & is_shaded) | is_drowned,
        Verdict.FAINT_AREA: is_extinct & is_faint,
        Verdict.UNCLEAR: (np.abs(margins) < MIN_JUDGED_LOG_ODDS) | (margins * of_reflection < 0),
        Verdict.STRONG: (margins > 0) & (amplitude > MIN_STRONG_AMPLITUDE),
        Verdict.VISIBLE: margins > 0,
        Verdict.RESIDUAL: (amplitude > MIN_RESIDUAL_AMPLITUDE)
        | (detection > MIN_RESIDUAL_DETECTION),
    }
    verdicts = np.select(list(conditions.values()), list(conditions), Verdict.INVISIBLE)
    is_judged = np.isin(verdicts, [verdict for verdict in Verdict if verdict.is_judged])
    return Judgement(verdicts.T.astype(np.uint8), (is_judged * margins).T)


def with_known_margins(judgement: Judgement, known: Mapping[int, np.ndarray]) -> Judgement:
    """Return a judgement in which some lines have other margins (S,); NaN is beyond an image."""
    verdicts, margins = judgement.verdicts.copy(), judgement.margins.copy()
    for line, own in known.items():
        is_shown, is_extinct = own >= MIN_JUDGED_LOG_ODDS, own <= -MIN_JUDGED_LOG_ODDS
        before = verdicts[line]
        verdicts[line] = np.select(
            [np.isnan(own), is_shown, is_extinct],
            [
                Verdict.OUTSIDE,
                np.where(np.isin(before, SHOWN), before, Verdict.VISIBLE),
                np.where(np.isin(before, EXTINCT), before, Verdict.RESIDUAL),
            ],
            Verdict.UNCLEAR,
        )
        margins[line] = np.where(is_shown | is_extinct, own, 0)
    return Judgement(verdicts, margins)


def list_neighbours(lines: Polylines) -> Neighbours:
    """Return for each line the indices of the lines around it, and how much of each is near."""
    tree = cKDTree(lines.points[::STRIDE_POINTS, :2])
    line_of = lines.line[::STRIDE_POINTS]
    neighbours = []
    for own in lines.split(lines.points[:, :2]):
        nearby = np.concatenate(tree.query_ball_point(own[::STRIDE_POINTS], RADIUS_PX))
        neighbours.append(np.unique(line_of[nearby.astype(int)], return_counts=True))
    return neighbours


def find_faint_areas(
    neighbours: Neighbours, is_shown: np.ndarray, is_extinct: np.ndarray
) -> np.ndarray:
    """Return in which images (S, L) all lines around a line are faint, although they differ in b.

    Lines that come and go together in all images, as those of a pile-up do, may truly vanish.
    """
    is_faint = np.zeros(is_shown.shape, bool)
    for line, (nearby, lengths) in enumerate(neighbours):
        shown = is_shown[:, nearby] @ lengths / lengths.sum()
        extinct = is_extinct[:, nearby] @ lengths / lengths.sum()
        if np.minimum(shown, extinct).max() >= MIN_MINORITY_FRACTION:
            are_many = is_extinct[:, nearby].sum(axis=1) >= MIN_NEIGHBOURS
            is_faint[:, line] = are_many & (shown <= MAX_SHOWN_FRACTION)
    return is_faint


def find_drowning_areas(
    neighbours: Neighbours, background: np.ndarray, is_clear: np.ndarray
) -> np.ndarray:
    """Return in which images (S, L) the `background` of a line may hide it.

    It does not if a neighbour `is_clear` on a background that is about as strong.
    """
    is_drowning = background > MIN_DROWNING_BACKGROUND
    for line, (nearby, _) in enumerate(neighbours):
        is_alike = background[:, nearby] > background[:, [line]] - SAME_BACKGROUND
        is_drowning[:, line] &= ~(is_alike & is_clear[:, nearby]).any(axis=1)
    return is_drowning
