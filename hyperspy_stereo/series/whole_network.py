"""One network from the refined scans of a series: its lines, its junctions and its vectors.

The evidence for a vector is a sum of terms (`scan_evidence`), whose factors are fitted to simulated
series, like the regressions that turn it into stated probabilities: see `Calibration`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

import numpy as np
from scipy.spatial import cKDTree
from scipy.special import expit, log_softmax, logit

from hyperspy_stereo.crystallography.likelihood import Candidate, glide_likelihood
from hyperspy_stereo.crystallography.structure.nodes import MIN_JUNCTION_PROBABILITY
from hyperspy_stereo.geometry.polyline import arc_length, evenly
from hyperspy_stereo.light_field.calibration import Calibration, predicted
from hyperspy_stereo.series.arms import MIN_ARM_LENGTH, Arms, cut_into_arms
from hyperspy_stereo.series.linking import link_arms
from hyperspy_stereo.series.matching import Copies, best_states
from hyperspy_stereo.series.merging import merge_lines
from hyperspy_stereo.series.node_balance import (
    Balance,
    balance_nodes,
    direction_at,
)
from hyperspy_stereo.series.scan_evidence import RefinedScan, Testimony

MIN_PRESENCE = 0.55  # of an arm, summed over the scans; with less it is mostly false
CHANGE_COST = 5.0  # minus the logarithm of the odds that the vector changes at a point of a line
PLANE_LATERAL, MIN_PLANE_SIGMA_NM = 0.7, 2.0  # errors of a line; the first is in tolerances
FULL_BEND_DEG = 40.0
CROWDED_RADIUS = 2.5  # lateral tolerances, within which the contrasts of two lines mix
DISSENT_POINTS = 8  # as so many points each third of a line counts, whatever its length
MIN_VECTOR_PROBABILITY = 0.7  # of those that are given on the development half, 0.9 are right
SURE = 1e-3  # no probability is nearer to 0 or 1


@dataclass(frozen=True, eq=False)
class WholeNetwork:
    """The outcome of `whole_network`, for n lines, K signed vectors and S scans.

    Attributes
    ----------
    arms : Arms
        The lines, longest first, with the nodes at their ends.
    junctions : dict
        The probability of each node that is a junction.
    uvw : (K, 3) ndarray
        The candidates, and then their opposites.
    probability : (n, K) ndarray
        Of each; what they lack of 1 is the probability that the line itself is wrong.
    burgers : (n, 3) ndarray
        The vector of each line; NaN where it is unsure.
    testimonies : list of Testimony
        What each scan shows at the points of the lines.
    """

    arms: Arms
    junctions: dict[int, float]
    uvw: np.ndarray
    probability: np.ndarray
    burgers: np.ndarray
    testimonies: list[Testimony]


@dataclass(frozen=True, eq=False)
class Judge:
    """Weighs the vectors of any lines by all scans of a series."""

    scans: Sequence[RefinedScan]
    candidates: list[Candidate]
    calibration: Calibration

    @property
    def uvw(self) -> np.ndarray:
        """Indices (K, 3) of the candidates, and then of their opposites."""
        return _signed([candidate.uvw for candidate in self.candidates])

    def testimonies(self, lines: Copies) -> list[Testimony]:
        """Return what each scan says of some lines."""
        vectors = _signed([candidate.vector for candidate in self.candidates])
        return [scan.testimony(lines, self.uvw, vectors) for scan in self.scans]

    def terms(self, lines: Copies, testimonies: list[Testimony]) -> np.ndarray:
        """Return the terms (lines, K, F) of all scans together, and last the glide plane."""
        rows = []
        for line in lines.indices:
            points, is_loop = lines.points[line], np.array_equal(*lines.points[line[[0, -1]]])
            errors = lines.sigma[line].clip(MIN_PLANE_SIGMA_NM), PLANE_LATERAL * lines.lateral
            glide = glide_likelihood(
                self.candidates, evenly(points, lines.lateral), *errors, is_loop
            )
            of_scans = np.sum([testimony.pooled(line) for testimony in testimonies], axis=0)
            rows.append(np.column_stack([of_scans, np.tile(np.log(glide), 2)]))
        return np.array(rows)

    def balance(self, arms: Arms, testimonies: list[Testimony]) -> Balance:
        """Return the probabilities of the vectors of arms, with what their nodes say."""
        log_odds = self.terms(arms.lines, testimonies) @ self.calibration.series_factors
        return balance_nodes(arms, log_odds, self.uvw)

    def by_point(self, testimonies: list[Testimony]) -> np.ndarray:
        """Return what each point adds to the logarithm of the odds (N, K) of a short stretch."""
        rates = np.sum([testimony.rates for testimony in testimonies], axis=0)
        return rates @ self.calibration.series_factors[: rates.shape[-1]]


def whole_network(judge: Judge) -> WholeNetwork:
    """Merge the lines of the scans, cut them at junctions, and find their vectors."""
    merged = merge_lines([scan.lines for scan in judge.scans], keeps_order=False)
    arms = cut_into_arms(merged, _changes_of_vector(merged, judge))
    presence = _mean_presence(arms.lines, judge.testimonies(arms.lines))
    is_there = presence >= min(MIN_PRESENCE, presence.max())
    arms, presence = arms.only(is_there), presence[is_there]

    junctions, pairs = _decide_nodes(judge, arms, presence)
    arms = link_arms(arms, pairs, junctions)

    # Linked arms share their errors, and show their glide plane only together: weigh them anew.
    testimonies = judge.testimonies(arms.lines)
    probability = judge.balance(arms.with_nodes(junctions), testimonies).probability
    features = trust_features(judge, arms.lines, testimonies, probability)
    trust = expit([predicted(judge.calibration.trust_fit, each) for each in features])
    probability = probability * np.minimum(trust / probability.max(axis=1), 1)[:, None]
    burgers = _given_vectors(arms.with_nodes(junctions), probability, judge.uvw)
    for node, ends in arms.with_nodes(junctions).ends_by_node().items():
        if _leaves_no_vector(_outwards(burgers, ends)):
            del junctions[node]
    sigma = judge.calibration.series_sigma_factor * arms.lines.sigma
    arms = replace(arms, lines=replace(arms.lines, sigma=sigma))
    return WholeNetwork(arms, junctions, judge.uvw, probability, burgers, testimonies)


def _decide_nodes(
    judge: Judge, arms: Arms, presence: np.ndarray
) -> tuple[dict[int, float], list[tuple[int, ...]]]:
    """Return the junctions with their probabilities, and the pairs of ends that are one line."""
    balance = judge.balance(arms, judge.testimonies(arms.lines))
    junctions = {}
    pairs: list[tuple[int, ...]] = []
    for node, ends in arms.ends_by_node().items():
        groups, probability = balance.groups[node], 0.0
        if len(ends) > 2:
            features = junction_features(arms, ends, groups, presence)
            probability = float(expit(predicted(judge.calibration.junction_fit, features)))
        if probability >= MIN_JUNCTION_PROBABILITY:
            junctions[node] = probability
        else:
            pairs += [group for group in groups if len(group) == 2 and groups[group] > 0.5]
    return junctions, pairs


def junction_features(
    arms: Arms, ends: list[int], groups: dict[tuple, float], presence: np.ndarray
) -> np.ndarray:
    """Return what tells a junction from lines that pass each other, or from a false branch."""
    by_vectors = sum(probability for group, probability in groups.items() if len(group) > 2)
    directions = np.array([direction_at(arms, end) for end in ends])
    # The tensions of the arms balance, so that none runs straight on.
    bend = np.degrees(np.arccos(min(-(directions @ directions.T).min(), 1)))
    weakest = presence[np.array(ends) // 2].min()
    sigma = max(arms.from_end(end).depth_sigma[0] for end in ends)
    return np.array([_logit(by_vectors), min(bend / FULL_BEND_DEG, 1), weakest, np.log(sigma)])


def trust_features(
    judge: Judge, lines: Copies, testimonies: list[Testimony], probability: np.ndarray
) -> np.ndarray:
    """Return for each line what tells whether it is there, and has its likeliest vector."""
    by_point, rows = judge.by_point(testimonies), []
    pairs = cKDTree(lines.points).query_pairs(CROWDED_RADIUS * lines.lateral, output_type="ndarray")
    of_two_lines = pairs[np.diff(lines.line_index[pairs])[:, 0] != 0]
    is_crowded = np.isin(np.arange(len(lines.points)), of_two_lines)
    for line, of_line in zip(lines.indices, probability, strict=True):
        # A line that is traced across two dislocations is bent, and a part of it disagrees.
        points = lines.points[line]
        straightness = np.linalg.norm(points[-1] - points[0]) / arc_length(points)[-1]
        thirds = [by_point[part].mean(axis=0) for part in np.array_split(line, min(3, len(line)))]
        dissent = -log_softmax(DISSENT_POINTS * np.array(thirds), axis=1)[:, of_line.argmax()].min()
        of_shape = np.log(lines.depth_sigma[line].mean()), np.log(1.01 - straightness)
        rows.append([_logit(of_line.max()), *of_shape, np.log1p(dissent), is_crowded[line].mean()])
    return np.array(rows)


def _changes_of_vector(lines: Copies, judge: Judge) -> list[int]:
    """Return the points at which the scans show another vector than before."""
    by_point, changes = judge.by_point(judge.testimonies(lines)), []
    for line in lines.indices:
        is_change = np.diff(best_states(by_point[line], CHANGE_COST)) != 0
        arc = np.cumsum(lines.steps[line])
        is_inner = np.minimum(arc, arc[-1] - arc)[1:] > MIN_ARM_LENGTH
        changes += line[1:][is_change & is_inner].tolist()
    return changes


def _mean_presence(lines: Copies, testimonies: list[Testimony]) -> np.ndarray:
    """Return for each line how many scans show it, to the U-Net or the fit, on average."""
    by_scan = [np.fmax(each.presence, each.support.clip(0, 1)) for each in testimonies]
    presence = np.nansum(by_scan, axis=0)
    lengths = np.bincount(lines.line_index, lines.steps)
    return np.bincount(lines.line_index, lines.steps * presence) / lengths


def _given_vectors(arms: Arms, probability: np.ndarray, uvw: np.ndarray) -> np.ndarray:
    """Return the probable vectors (arms, 3), less the weakest of each node that they unbalance."""
    certainty = probability.max(axis=1)
    is_given = certainty >= MIN_VECTOR_PROBABILITY
    burgers = np.where(is_given[:, None], uvw[probability.argmax(axis=1)], np.nan)
    for ends in arms.ends_by_node().values():
        if np.abs(_outwards(burgers, ends).sum(axis=0)).max() > 1e-6:
            numbers = np.array(ends) // 2
            burgers[numbers[certainty[numbers].argmin()]] = np.nan
    return burgers


def _outwards(burgers: np.ndarray, ends: list[int]) -> np.ndarray:
    """Return the vectors (ends, 3) of arms for the sense that leads away from some ends."""
    numbers, is_last = np.divmod(ends, 2)
    return (1 - 2 * is_last[:, None]) * burgers[numbers]


def _leaves_no_vector(outwards: np.ndarray) -> bool:
    """Return whether the known arms of a node cancel, so that its one other cannot end there."""
    n_unknown = np.isnan(outwards[:, 0]).sum()
    return bool(n_unknown == 1 and np.abs(np.nansum(outwards, axis=0)).max() < 1e-6)


def _logit(probability: float) -> float:
    return float(logit(np.clip(probability, SURE, 1 - SURE)))


def _signed(vectors: list[np.ndarray]) -> np.ndarray:
    return np.vstack([vectors, np.negative(vectors)]) + 0.0
