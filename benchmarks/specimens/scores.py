"""Scores of what a specimen has besides lines, within the volume that its first three images share.

A true loop is found if one closed line follows 70 % of it, within `fields.scores`' distance
sideways and 0.15 of the thickness in depth. A closed line that follows no true loop is false. A
true fault is found if an outline lies on it. A true partial, or a line of another grain, has a
vector if a third of it has one.
"""

from __future__ import annotations

from collections import Counter

import numpy as np
from scipy.spatial import cKDTree

from benchmarks.fields.scores import N_SHARING, depth_differences
from benchmarks.scans.line_scores import DEPTH_TOLERANCE, MIN_COVERED, RADIUS_PX, WHOLE_TOLERANCE
from benchmarks.scans.series_scores import in_true_indices, is_shared
from hyperspy_stereo import DislocationNetwork
from hyperspy_stereo.lines.series.findings import Kind, Role, line_roles, list_sheets
from hyperspy_stereo.lines.series.open_signs import match_up_to_sign, vectors_up_to_sign

LARGE_LOOP_NM = 25.0
MAX_RADIUS_NM = 15.0
MIN_LINE_NM = 30
MIN_FAULT_POINTS = 40  # of the truth in the shared volume
FAULT_RADIUS_NM = 25.0
MAX_PLANE_ERROR_DEG = 10.0


class Comparison:
    """A network beside the `truths` of its images, less the `offset` of its depths in nm."""

    def __init__(self, network: DislocationNetwork, truths: list[dict], offset: float) -> None:
        self.network, self.first, self.sharing = network, truths[0], truths[:N_SHARING]
        self.offset = np.array([0, 0, offset])
        self.points = network.points_in_scan * self.first["step_nm"] - self.offset
        self.radius = min(
            max(RADIUS_PX * self.first["step_nm"], self.first["xi_g"] / 3), MAX_RADIUS_NM
        )
        self.scale = np.array(
            [self.radius, self.radius, WHOLE_TOLERANCE * self.first["thickness_nm"]]
        )
        self.uvw = in_true_indices(vectors_up_to_sign(network), network, self.first)

    def true_lines(self, kind: str) -> list[tuple[np.ndarray, np.ndarray]]:
        """Return the points and the vector of each true line of a kind."""
        lines = [each for each in self.first["lines"] if each["kind"] == kind]
        return [(np.array(each["points_nm"]), np.array(each["burgers_uvw"])) for each in lines]

    def match_loops(self) -> tuple[list[tuple[int | None, np.ndarray, np.ndarray]], Counter]:
        """Return the true loops, and the counts of the reported and the false ones.

        Each true loop has the line that follows it or None, its points and its vector.
        """
        lines = self.network.small_loops().lines
        rings = [self.points[self.network.line_index == line] for line in lines]
        trees = [cKDTree(ring / self.scale) for ring in rings]
        is_reported = np.array([is_shared(ring, self.sharing).all() for ring in rings], bool)
        is_false, matches = is_reported.copy(), []
        for points, burgers in self.true_lines("loop"):
            covered = [np.mean(tree.query(points / self.scale)[0] < 1) for tree in trees]
            is_false &= np.less(covered, MIN_COVERED / 2)
            if is_shared(points, self.sharing).all():
                is_found = max(covered, default=0) >= MIN_COVERED
                matches.append((lines[np.argmax(covered)] if is_found else None, points, burgers))
        return matches, Counter(reported=int(is_reported.sum()), false=int(is_false.sum()))

    def count_loops(self) -> tuple[Counter, list[float]]:
        """Return the counts of loops, and the logarithm of each diameter over the true one."""
        loops = self.network.small_loops()
        diameters = dict(zip(loops.lines, loops.diameters, strict=True))
        matches, counts = self.match_loops()
        errors = []
        for line, points, burgers in matches:
            diameter = len(points) / np.pi
            size = "large" if diameter >= LARGE_LOOP_NM else "small"
            counts[size] += 1
            if line is not None:
                uvw = self.uvw[self.network.line_index == line][:1]
                counts[f"{size} found"] += 1
                counts[f"{size} given"] += bool(np.isfinite(uvw).all())
                counts[f"{size} right"] += bool(match_up_to_sign(uvw, burgers[None]).any())
                errors.append(float(np.log(diameters[line] / diameter)))
        return counts, errors

    def count_sheets(self) -> Counter:
        """Return the counts of faults and their partials, and of the lines of another grain."""
        counts = Counter(f"{each.kind.name.lower()} regions" for each in list_sheets(self.network))
        faults = [each for each in list_sheets(self.network) if each.kind == Kind.FAULT]
        outlines = [each.points * self.first["step_nm"] - self.offset for each in faults]
        is_false = np.ones(len(faults), bool)
        for true in self.first.get("faults", []):
            points = np.array(true["points_nm"])
            is_on = [
                np.median(cKDTree(points).query(each)[0]) < FAULT_RADIUS_NM for each in outlines
            ]
            is_false &= ~np.array(is_on, bool)
            if is_shared(points, self.sharing).sum() >= MIN_FAULT_POINTS:
                counts["faults"] += 1
                counts["faults found"] += any(is_on)
            for fault in (each for each, is_its in zip(faults, is_on, strict=True) if is_its):
                cosine = abs(fault.area_vector @ true["normal"]) / np.linalg.norm(fault.area_vector)
                has_plane = fault.error <= MAX_PLANE_ERROR_DEG / 2
                counts["planes given"] += has_plane
                is_right = cosine > np.cos(np.radians(MAX_PLANE_ERROR_DEG))
                counts["planes right"] += int(has_plane and is_right)
        counts["faults false"] = int(is_false.sum())
        counts["grain boundaries"] = bool(self.first.get("other_lines"))
        others = map(np.array, self.first.get("other_lines", []))
        partials = (points for points, _ in self.true_lines("partial"))
        for name, role, lines in (
            ("partials", Role.PARTIAL, partials),
            ("beyond", Role.OTHER_GRAIN, others),
        ):
            for points in lines:
                counts += self._count_line(name, role, points[is_shared(points, self.sharing)])
        return counts

    def _count_line(self, name: str, role: Role, points: np.ndarray) -> Counter:
        if len(points) < MIN_LINE_NM:
            return Counter()
        distances, nearest = cKDTree(self.points / self.scale).query(points / self.scale)
        nearest = nearest[distances < 1]
        roles = line_roles(self.network)[self.network.line_index[nearest]]
        n_points = {
            name: len(points),
            f"{name} called so": np.sum(roles == role),
            f"{name} with a vector": np.isfinite(self.uvw[nearest, 0]).sum(),
        }
        return Counter(key for key, count in n_points.items() if count >= len(points) / 3)

    def measure_right(self) -> float:
        """Return the fraction of right points, for which the lines of another grain count too."""
        lines = [each["points_nm"] for each in self.first["lines"]]
        lines += self.first.get("other_lines", [])
        index = np.repeat(np.arange(len(lines)), list(map(len, lines)))
        points = self.points[is_shared(self.points, self.sharing)]
        errors = np.abs(depth_differences(points, np.vstack(lines), index, self.radius)).min(axis=1)
        return float(np.mean(errors < DEPTH_TOLERANCE * self.first["thickness_nm"]))
