"""Scores of a whole field, within the volume that its first three images share.

`depth` is the fraction of all true length that is found within 0.12 of the thickness, `right` the
fraction of the points that are so near to a true line, `dz` their median error in nm, and `2sig`
the fraction within two sigmas. A true line of 30 nm or more has its vector if 70 % of it has; a
given vector is right if it is so for 70 % of its line. `either` ignores the sign.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
from scipy.spatial import cKDTree

from benchmarks.scans.line_scores import (
    DEPTH_TOLERANCE,
    MIN_COVERED,
    MIN_LINE_NM,
    RADIUS_PX,
    WHOLE_TOLERANCE,
)
from benchmarks.scans.series_scores import (
    MIN_STRETCH_POINTS,
    describe_verdicts,
    in_true_indices,
    is_shared,
)
from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.crystallography.structure.doubtful import find_doubtful_lines
from hyperspy_stereo.lines.series.answers import list_answers
from hyperspy_stereo.lines.series.open_signs import match_up_to_sign, vectors_up_to_sign
from hyperspy_stereo.lines.series.verdicts import (
    DOUBTED,
    EXTINCT,
    MIN_VISIBLE_G_DOT_B,
    SHOWN,
    Verdict,
    fits_no_candidate,
    line_verdicts,
    undoubted_verdicts,
)

N_SHARING = 3  # images whose common volume counts
SIGNS = {"either": (1, -1), "signed": (1,)}
MAX_INDEX_ERROR = 0.01
NOTHING = {"depth": 0.0, "offset": 0.0} | dict.fromkeys(("right", "dz", "1sig", "2sig"), np.nan)


class TruePoints(NamedTuple):
    """The points of all true lines, 1 nm apart; `scale` (3,) is the tolerance for vectors, nm."""

    points: np.ndarray
    line: np.ndarray
    burgers: np.ndarray
    is_counted: np.ndarray
    scale: np.ndarray

    @classmethod
    def of(cls, truths: list[dict]) -> TruePoints:
        first = truths[0]
        lines = [each for each in first["lines"] if len(each["points_nm"]) > 1]
        points = np.vstack([each["points_nm"] for each in lines])
        line = np.repeat(np.arange(len(lines)), [len(each["points_nm"]) for each in lines])
        burgers = np.array([each["burgers_uvw"] for each in lines])[line]
        radius = RADIUS_PX * first["step_nm"]
        scale = np.array([radius, radius, WHOLE_TOLERANCE * first["thickness_nm"]])
        return cls(points, line, burgers, is_shared(points, truths[:N_SHARING]), scale)

    @property
    def lengths(self) -> np.ndarray:
        """Length of each line that counts, nm."""
        return np.bincount(self.line, self.is_counted)

    def vectors_at(self, points: np.ndarray, line_index: np.ndarray) -> np.ndarray:
        """Return the true vector (n, 3) for the sense of some lines; NaN away from true lines."""
        distance, nearest = cKDTree(self.points / self.scale).query(points / self.scale)
        cosine = (_senses(points, line_index) * _senses(self.points, self.line)[nearest]).sum(1)
        return self.burgers[nearest] * np.where(distance < 1, np.sign(cosine), np.nan)[:, None]


def score_points(
    points_nm: np.ndarray,
    line_index: np.ndarray,
    truths: list[dict],
    sigma_nm: np.ndarray | None = None,
) -> dict[str, float]:
    """Return `depth`, `right`, `dz`, `2sig` and the depth `offset` of points in the first image."""
    true, first = TruePoints.of(truths), truths[0]
    radius = max(RADIUS_PX * first["step_nm"], first["xi_g"] / 3)
    tolerance = DEPTH_TOLERANCE * first["thickness_nm"]
    differences = depth_differences(points_nm, true.points, true.line, radius)
    if not np.isfinite(differences).any():
        return dict(NOTHING)
    trials = np.quantile(differences[np.isfinite(differences)], np.linspace(0.02, 0.98, 97))
    costs = [
        np.abs(differences - each).min(axis=1).clip(max=2 * tolerance).sum() for each in trials
    ]
    offset = trials[np.argmin(costs)]
    points = points_nm - (0, 0, offset)
    is_counted = is_shared(points, truths[:N_SHARING])
    errors = np.abs(differences - offset).min(axis=1)
    is_near = is_counted & np.isfinite(errors)
    if not is_near.any():
        return dict(NOTHING)
    missed_by = depth_differences(
        true.points[true.is_counted], points[is_counted], line_index[is_counted], radius
    )
    return {
        "depth": (np.abs(missed_by).min(axis=1) < tolerance).mean(),
        "right": (errors[is_counted] < tolerance).mean(),
        "dz": np.median(errors[is_near]),
        "2sig": np.nan if sigma_nm is None else (errors < 2 * sigma_nm)[is_near].mean(),
        "1sig": np.nan if sigma_nm is None else (errors < sigma_nm)[is_near].mean(),
        "offset": offset,
    }


def count_vectors(
    points: np.ndarray, line_index: np.ndarray, uvw: np.ndarray, truths: list[dict], kind: str
) -> dict[str, int]:
    """Return the numbers of true `lines`, and of vectors of a kind that are found, right and given.

    The points are in nm, less their `offset`; `uvw` (n, 3) is in the true indices, or NaN.
    """

    def agree(stated: np.ndarray, wanted: np.ndarray) -> np.ndarray:
        errors = [np.abs(stated - sign * wanted).max(axis=1) for sign in SIGNS[kind]]
        return np.min(errors, axis=0) < MAX_INDEX_ERROR

    true = TruePoints.of(truths)
    reported = true._replace(points=points, line=line_index, burgers=uvw)
    is_covered = true.is_counted & agree(reported.vectors_at(true.points, true.line), true.burgers)
    is_wanted = true.lengths >= MIN_LINE_NM
    is_found = np.bincount(true.line, is_covered) >= MIN_COVERED * true.lengths
    is_counted = is_shared(points, truths[:N_SHARING])
    n_given = np.bincount(line_index, is_counted & np.isfinite(uvw[:, 0]))
    n_right = np.bincount(line_index, is_counted & agree(uvw, true.vectors_at(points, line_index)))
    is_given = n_given >= MIN_STRETCH_POINTS
    return {
        "lines": int(is_wanted.sum()),
        f"{kind}_found": int(np.sum(is_found & is_wanted)),
        f"{kind}_right": int(np.sum(is_given & (n_right >= MIN_COVERED * n_given))),
        f"{kind}_given": int(is_given.sum()),
    }


def score_field(network: DislocationNetwork | None, truths: list[dict]) -> dict:
    """Return `score_points`, `count_vectors` and the `claims`; None stands for a refusal."""
    scores = NOTHING | {"lines": int(np.sum(TruePoints.of(truths).lengths >= MIN_LINE_NM))}
    scores |= {f"{kind}_{count}": 0 for kind in SIGNS for count in ("found", "right", "given")}
    if network is None or not network.n_lines:
        return scores
    points = network.points_in_scan * truths[0]["step_nm"]
    scores |= score_points(points, network.line_index, truths, network.sigma)
    if network.burgers is None or network.crystal_frame is None:
        return scores
    points = points - (0, 0, scores["offset"])
    for kind, vectors in (("either", vectors_up_to_sign(network)), ("signed", network.burgers)):
        uvw = in_true_indices(vectors, network, truths[0])
        scores |= count_vectors(points, network.line_index, uvw, truths, kind)
    return scores | {"claims": compare_claims(network, points, truths)}


def compare_claims(network: DislocationNetwork, points: np.ndarray, truths: list[dict]) -> dict:
    """Return the claims of a network beside the truth; `points` are as in `count_vectors`.

    `either` and `signed` are pairs of a stated probability and its outcome. `verdicts` are pairs of
    a verdict and whether g·b is 0, for the lines that have one true vector.
    """
    series = network.series
    starts = np.searchsorted(network.line_index, range(network.n_lines))
    is_counted = is_shared(points, truths[:N_SHARING])
    n_counted = np.bincount(network.line_index, is_counted)
    lines = np.flatnonzero(n_counted >= MIN_STRETCH_POINTS)
    true_uvw = TruePoints.of(truths).vectors_at(points, network.line_index)
    errors = in_true_indices(series.candidates, network, truths[0]) - true_uvw[:, None]
    is_true = is_counted[:, None] & (np.abs(errors).max(axis=2) < MAX_INDEX_ERROR)
    fractions = np.add.reduceat(is_true, starts, dtype=int)[lines] / n_counted[lines, None]
    is_opposite = np.isclose(series.candidates[:, None], -series.candidates).all(axis=2)
    same = np.eye(len(is_opposite))

    claims = {}
    for kind, pooling in (("signed", same), ("either", same + is_opposite)):
        stated = series.probability[starts[lines]] @ pooling
        likeliest = np.arange(len(lines)), stated.argmax(axis=1)
        is_right = fractions @ pooling >= MIN_COVERED
        claims[kind] = np.column_stack([stated[likeliest], is_right[likeliest]])
    has_vector = is_right.any(axis=1)
    g_dot_b = series.candidates[is_right[has_vector].argmax(axis=1)] @ series.reflections.T
    verdicts = undoubted_verdicts(network)[lines[has_vector]]
    is_given = np.isfinite(vectors_up_to_sign(network, starts)[:, 0])
    answers = list_answers(network)
    sets = [
        (
            answers[line].set_probability,
            match_up_to_sign(answers[line].vectors, series.candidates[true]).any(),
        )
        for line, true in zip(lines[has_vector], is_right[has_vector], strict=True)
        if len(answers[line].vectors) and not is_given[line]
    ]
    return claims | {
        "sets": np.reshape(sets, (-1, 2)),
        "contradicted": np.isin(line_verdicts(network), DOUBTED).any(axis=1)[is_given],
        "verdicts": np.column_stack([verdicts.ravel(), abs(g_dot_b.ravel()) < MIN_VISIBLE_G_DOT_B]),
        "doubtful": np.isin(range(network.n_lines), list(find_doubtful_lines(network))),
        "foreign": fits_no_candidate(network),
    }


def describe_claims(rows: list[dict]) -> str:
    """Return how well the probabilities, verdicts and sigmas hold, for rows of `score_field`."""
    by_field = [row["claims"] for row in rows if "claims" in row]
    if not by_field:
        return "no field has vectors"
    claims = {key: np.concatenate([each[key] for each in by_field]) for key in by_field[0]}
    verdicts, is_zero = claims["verdicts"].T
    is_judged = np.isin(verdicts, SHOWN + EXTINCT)
    of_zeros = np.isin(verdicts[is_judged & (is_zero == 1)], EXTINCT)
    of_others = np.isin(verdicts[is_judged & (is_zero == 0)], EXTINCT)
    texts = [
        describe_verdicts("±b", claims["either"]),
        describe_verdicts("signed", claims["signed"]),
        f"invisible or residual: {of_zeros.mean():.2f} of {len(of_zeros)} with g·b = 0, "
        f"{of_others.mean():.3f} of {len(of_others)} others",
        f"judged: {is_judged[verdicts != Verdict.OUTSIDE].mean():.2f} of the entries in view",
        f"lines: doubtful {claims['doubtful'].mean():.2f}, "
        f"without a fitting candidate {claims['foreign'].mean():.3f}",
        f"given vectors with a doubted verdict: {claims['contradicted'].mean():.2f}",
        "sets of undecided true lines: stated {:.2f}, right {:.2f}".format(*claims["sets"].mean(0)),
        f"one sigma of depth covers {np.nanmean([row['1sig'] for row in rows]):.2f}",
    ]
    return "\n".join(texts)


def format_row(name: str, rows: list[dict[str, float]]) -> str:
    """Return the mean fractions of some fields, and their vectors together if they were counted."""
    cells = [f"{name:20s}"]
    for key in ("depth", "right", "dz", "2sig"):
        if values := [row[key] for row in rows if np.isfinite(row[key])]:
            cells.append(f"{key} {np.mean(values):.{1 if key == 'dz' else 2}f}")
    if n_lines := sum(row.get("lines", 0) for row in rows):
        cells.append(f"lines {n_lines}")
        for kind, label in zip(SIGNS, ("±b", "signed"), strict=True):
            counts = [[row[f"{kind}_{key}"] for key in ("found", "right", "given")] for row in rows]
            found, right, given = np.sum(counts, axis=0)
            cells.append(f"{label} {found / n_lines:.2f} ({right / max(given, 1):.2f} of {given})")
    return "  ".join(cells)


def _senses(points: np.ndarray, line_index: np.ndarray) -> np.ndarray:
    """Return a vector (n, 3) along its line at each point."""
    steps = np.diff(points, axis=0) * (np.diff(line_index) == 0)[:, None]
    steps = np.pad(steps, ((1, 1), (0, 0)))
    return steps[1:] + steps[:-1]


def depth_differences(
    points: np.ndarray, others: np.ndarray, line_index: np.ndarray, radius: float
) -> np.ndarray:
    """Return how much deeper each point is than the lines within `radius`, padded with inf."""
    pairs = cKDTree(points[:, :2]).sparse_distance_matrix(
        cKDTree(others[:, :2]), radius, output_type="ndarray"
    )
    pairs = pairs[np.argsort(pairs["v"])]
    keys = pairs["i"] * (line_index.max() + 1) + line_index[pairs["j"]]
    nearest = pairs[np.unique(keys, return_index=True)[1]]
    point, other = nearest["i"], nearest["j"]
    slot = np.arange(len(point)) - np.searchsorted(point, point)
    differences = np.full((len(points), slot.max(initial=0) + 1), np.inf)
    differences[point, slot] = points[point, 2] - others[other, 2]
    return differences
