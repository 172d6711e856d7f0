"""How well the lines of a scan agree with its truth; one definition for all studies of scans."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
import pandas as pd
from scipy.spatial import cKDTree
from scipy.stats import siegelslopes

from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.crystallography.structure.nodes import find_skeleton
from hyperspy_stereo.geometry.polyline import arc_length

SCORES = ("found", "depth", "right", "whole", "length", "stray", "loops", "2sig", "nm")
RADIUS_PX = 3.0  # or a third of the extinction distance, the width of a line's image
DEPTH_TOLERANCE, WHOLE_TOLERANCE = 0.12, 0.15  # of the thickness of the foil
MIN_LINE_NM = 30.0  # in the field, of a line that is expected whole
MIN_COVERED, MIN_FAITHFUL = 0.7, 0.8  # of a true line, and of the reported one that covers it
JUNCTION_NM, MAX_JUNCTIONS = 2.5, 3  # a reported line may run on through so many
JUNCTION_RADIUS_NM = 15.0  # in the image, within which a reported junction is a true one
# Diameters of the loops that are to be found, and of all that are small. One is found by a closed
# line whose centre is within its radius, or within the last.
MIN_LOOP_NM, MAX_LOOP_NM, LOOP_TOLERANCE_NM = 8.0, 25.0, 7.0
MIN_SLOPE_POINTS = 10
LINE_KINDS = ("plain", "overlapping", "steep")
STEEP_DEG = 60.0  # from the plane of the image


@dataclass(frozen=True, eq=False)
class TrueLines:
    """The lines of a scan in nm, with points 1 nm apart."""

    points: list[np.ndarray]
    in_field: list[np.ndarray]
    is_visible: np.ndarray  # g.b is not 0
    is_loop: np.ndarray
    radius: float  # in the image, within which a line counts as found
    thickness: float

    @classmethod
    def of(cls, truth: dict) -> TrueLines:
        lines = [line for line in truth["lines"] if len(line["points_nm"]) > 1]
        return cls(
            [np.array(line["points_nm"]) for line in lines],
            [np.array(line["in_field"]) for line in lines],
            np.array([abs(line["g_dot_b"]) > 0.1 for line in lines]),
            np.array([line.get("kind") == "loop" for line in lines]),
            max(RADIUS_PX * truth["step_nm"], truth["xi_g"] / 3),
            truth["thickness_nm"],
        )

    @property
    def visible_points(self) -> np.ndarray:
        """Points (n, 3) of the visible lines in the field."""
        visible = np.flatnonzero(self.is_visible)
        return np.vstack([np.zeros((0, 3)), *(self.points[k][self.in_field[k]] for k in visible)])

    @property
    def is_wanted(self) -> np.ndarray:
        """Which lines are visible, and long enough to be expected whole."""
        return self.is_visible & (np.array([each.sum() for each in self.in_field]) >= MIN_LINE_NM)


def depth_differences(points: np.ndarray, lines: list[np.ndarray], radius: float) -> np.ndarray:
    """Return how much deeper each point is than each line (points, lines); inf beyond `radius`."""
    differences = np.full((len(points), len(lines)), np.inf)
    for number, line in enumerate(lines):
        distance, nearest = cKDTree(line[:, :2]).query(points[:, :2], distance_upper_bound=radius)
        is_near = np.isfinite(distance)
        differences[is_near, number] = points[is_near, 2] - line[nearest[is_near], 2]
    return differences


def aligned_points(network: DislocationNetwork, truth: dict) -> tuple[np.ndarray, np.ndarray]:
    """Return the points in nm less one constant of depth, and their errors; inf off all lines."""
    true, points = TrueLines.of(truth), network.points_in_scan * truth["step_nm"]
    differences = depth_differences(points, true.points, true.radius)
    is_near = np.isfinite(differences)
    if not is_near.any():
        return points, np.full(len(points), np.inf)
    trials = np.quantile(differences[is_near], np.linspace(0.02, 0.98, 97))
    limit = 2 * DEPTH_TOLERANCE * true.thickness
    costs = [np.abs(differences - trial).min(axis=1).clip(max=limit).sum() for trial in trials]
    offset = trials[np.argmin(costs)]
    return points - (0, 0, offset), np.abs(differences - offset).min(axis=1)


def line_scores(network: DislocationNetwork | None, truth: dict) -> dict[str, float]:
    """Return the `SCORES` of a result; one that was refused, or is empty, has found nothing."""
    if network is None or network.n_lines == 0:
        return dict.fromkeys(SCORES, np.nan) | dict.fromkeys(("found", "depth", "whole"), 0.0)
    true = TrueLines.of(truth)
    points, errors = aligned_points(network, truth)
    reported = [points[network.line_index == number] for number in range(network.n_lines)]
    missed_by = np.abs(depth_differences(true.visible_points, reported, true.radius)).min(axis=1)
    tolerance, is_near = DEPTH_TOLERANCE * true.thickness, np.isfinite(errors)
    return {
        "found": np.isfinite(missed_by).mean(),
        "depth": (missed_by < tolerance).mean(),
        "right": (errors < tolerance).mean(),
        "whole": _whole_fraction(reported, true),
        "length": sum(arc_length(line)[-1] for line in reported) / len(missed_by),
        **_stray_and_loops(reported, true),
        "2sig": (errors < 2 * network.sigma)[is_near].mean(),
        "nm": np.median(errors[is_near]),
    }


def measure_slope(network: DislocationNetwork, truth: dict) -> float:
    """Return the robust slope of the reported against the true depths, where one line is near."""
    if network.n_lines == 0:
        return np.nan
    true, points = TrueLines.of(truth), network.points_in_scan * truth["step_nm"]
    differences = depth_differences(points, true.points, true.radius)
    is_alone = np.isfinite(differences).sum(axis=1) == 1
    if is_alone.sum() < MIN_SLOPE_POINTS:
        return np.nan
    depths = points[is_alone, 2]
    return float(siegelslopes(depths, depths - differences[is_alone].min(axis=1)).slope)


def lengths_by_kind(network: DislocationNetwork, truth: dict) -> dict[str, float]:
    """Return the visible true length in nm of each of `LINE_KINDS`, and how much is at its depth.

    A point overlaps if a visible line at another depth is within 3 px of it in the image. The other
    points are either steep or plain.
    """
    true = TrueLines.of(truth)
    visible = np.flatnonzero(true.is_visible)
    points, tolerance = true.visible_points, DEPTH_TOLERANCE * true.thickness
    lines = [true.points[number] for number in visible]
    apart = np.abs(depth_differences(points, lines, RADIUS_PX * truth["step_nm"]))
    overlaps = (np.isfinite(apart) & (apart > tolerance)).any(axis=1)
    rises = np.concatenate([np.gradient(true.points[k][:, 2])[true.in_field[k]] for k in visible])
    is_steep = np.abs(rises) > np.sin(np.radians(STEEP_DEG))
    kinds = np.select([overlaps, is_steep], ["overlapping", "steep"], "plain")

    reported = network.split_by_line(aligned_points(network, truth)[0])
    is_found = (np.abs(depth_differences(points, reported, true.radius)) < tolerance).any(axis=1)
    lengths = {kind: float(np.sum(kinds == kind)) for kind in LINE_KINDS}
    return lengths | {f"found {kind}": float(is_found[kinds == kind].sum()) for kind in LINE_KINDS}


def describe_kinds(rows: list[dict[str, float]]) -> str:
    """Return the fraction at depth for each kind of line, from some `lengths_by_kind`."""
    totals = pd.DataFrame(rows).sum()
    whole_length = totals[list(LINE_KINDS)].sum()
    cells = [
        f"{kind} {totals[f'found {kind}'] / totals[kind]:.2f} "
        f"({totals[kind] / whole_length:.2f} of the length)"
        for kind in LINE_KINDS
        if totals[kind]
    ]
    return f"at depth: {', '.join(cells)}"


def is_at_node(points: np.ndarray, truth: dict) -> np.ndarray:
    """Return which of some aligned points (n, 3) are where three or more true lines end."""
    true = TrueLines.of(truth)
    ends = np.vstack([true.points[k][[0, -1]] for k in np.flatnonzero(~true.is_loop)])
    n_arms = cKDTree(ends).query_ball_point(ends, JUNCTION_NM, return_length=True)
    scale = np.array([JUNCTION_RADIUS_NM] * 2 + [WHOLE_TOLERANCE * true.thickness])
    distances, _ = cKDTree(ends[n_arms >= 3] / scale).query(points / scale)
    return distances < 1


def junction_counts(network: DislocationNetwork, truth: dict) -> dict[str, float]:
    """Return how many junctions a result reports, how many are true, and how many it expects."""
    stated = find_skeleton(network).probability
    if not stated:
        return {"junctions": 0, "true": 0, "expected": 0.0}
    is_true = is_at_node(aligned_points(network, truth)[0][list(stated)], truth)
    return {"junctions": len(stated), "true": int(is_true.sum()), "expected": sum(stated.values())}


def _stray_and_loops(reported: list[np.ndarray], true: TrueLines) -> dict[str, float]:
    """Return the fraction of the length that is beside all lines, and that of the loops found.

    A small loop accounts only for a closed line, and for none that runs through it.
    """
    centres = np.array([line.mean(axis=0) for line in true.points])
    diameters = np.array([arc_length(line)[-1] / np.pi for line in true.points])
    is_small = true.is_loop & (diameters < MAX_LOOP_NM)
    long_lines = [
        line[:, :2] for line, small in zip(true.points, is_small, strict=True) if not small
    ]
    tree = cKDTree(np.vstack([np.zeros((0, 2)), *long_lines]))
    tolerances = np.maximum(diameters / 2, LOOP_TOLERANCE_NM)
    is_found, stray = np.zeros(len(centres), bool), 0.0
    for line in reported:
        steps = np.linalg.norm(np.diff(line, axis=0), axis=1)
        offsets = centres - line.mean(axis=0)
        distances = np.where(is_small, np.hypot(*offsets[:, :2].T) / tolerances, np.inf)
        is_ring = np.allclose(line[0], line[-1]) and steps.sum() < 2 * np.pi * MAX_LOOP_NM
        if is_ring and distances.min() < 1:
            nearest = distances.argmin()
            is_found[nearest] |= abs(offsets[nearest, 2]) < DEPTH_TOLERANCE * true.thickness
        else:
            stray += steps[tree.query(line[1:, :2])[0] > true.radius].sum()
    is_whole = np.array([in_field.all() for in_field in true.in_field])
    is_wanted = is_small & (diameters >= MIN_LOOP_NM) & true.is_visible & is_whole
    return {
        "stray": stray / sum(arc_length(line)[-1] for line in reported),
        "loops": is_found[is_wanted].mean() if is_wanted.any() else np.nan,
    }


def _whole_fraction(reported: list[np.ndarray], true: TrueLines) -> float:
    """Return the fraction of the true lines that one reported line covers, and keeps to."""
    scale = np.array([true.radius, true.radius, WHOLE_TOLERANCE * true.thickness])
    ends = np.array([line[[0, -1]] for line in true.points])
    gaps = np.linalg.norm(ends[:, None, :, None] - ends[None, :, None], axis=-1)
    meet = (gaps < JUNCTION_NM).any(axis=(2, 3))
    is_connected = np.linalg.matrix_power(meet.astype(int), MAX_JUNCTIONS) > 0
    owner = np.repeat(np.arange(len(true.points)), [len(line) for line in true.points])
    all_lines = cKDTree(np.vstack(true.points) / scale)

    is_whole = np.zeros(len(true.points), bool)
    for line in reported:
        distance, nearest = all_lines.query(line / scale)
        tree = cKDTree(line / scale)
        for number in np.flatnonzero(true.is_wanted & ~is_whole):
            points = true.points[number] / scale
            if (tree.query(points[true.in_field[number]])[0] < 1).mean() >= MIN_COVERED:
                on_it = cKDTree(points).query(line / scale)[0] < 1
                on_neighbours = (distance < 1) & is_connected[number, owner[nearest]]
                is_whole[number] = (on_it | on_neighbours).mean() >= MIN_FAITHFUL
    return is_whole.sum() / max(true.is_wanted.sum(), 1)
