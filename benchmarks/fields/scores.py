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
from benchmarks.scans.series_scores import MIN_STRETCH_POINTS, in_true_indices, is_shared
from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.lines.series.open_signs import vectors_up_to_sign

N_SHARING = 3  # images whose common volume counts
SIGNS = {"either": (1, -1), "signed": (1,)}
MAX_INDEX_ERROR = 0.01
NOTHING = {"depth": 0.0, "right": np.nan, "dz": np.nan, "2sig": np.nan, "offset": 0.0}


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


def score_field(network: DislocationNetwork | None, truths: list[dict]) -> dict[str, float]:
    """Return `score_points` and `count_vectors` of both kinds; None stands for a refusal."""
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
    return scores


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
