"""How the lines that were found in a simulated scan compare with the true ones."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import compress
from typing import TYPE_CHECKING, NamedTuple

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.geometry.polyline import evenly

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet

# In the image, between a point and the line that it belongs to: a third of the extinction distance.
MAX_DISTANCE_PX = 4.3
DEPTH_TOLERANCE = 0.12  # fraction of the foil's thickness


class Score(NamedTuple):
    """How a reconstruction compares with the true lines; see ``docs/measured/index.md``."""

    found: float  # fraction of the visible length in the scan that is found at the right depth
    right: float  # fraction of the reported points that are on a true line, at its depth
    depth_error: float  # nm, median of the points that are on a true line in the image
    offset: float  # nm by which all lines together are too deep; the others are without it

    def __repr__(self) -> str:
        return (
            f"Score(found={self.found:.2f}, right={self.right:.2f}, "
            f"depth_error={self.depth_error:.1f} nm, offset={self.offset:.1f} nm)"
        )


@dataclass(frozen=True, eq=False)
class TrueFoil:
    """The dislocations behind the scan, and the settings that a calibration should find."""

    lines: list[np.ndarray]  # each (n, 3), nm: x, y from the first position, z from the focus
    thickness: float  # nm, in the middle of the field
    step: float  # nm
    scan_shape: tuple[int, int]  # rows, columns
    scan_rotation: float  # degrees
    is_visible: np.ndarray  # for each line, whether g·b is other than 0
    burgers: np.ndarray | None = None  # (n_lines, 3), nm, for the order of each line's points

    def score(self, network: LineSet) -> Score:
        """Compare the lines that were found in the scan with the true ones.

        Of a series that begins with this scan, the lines that the scan hides are asked for too.
        """
        is_wanted = self.is_visible | (network.series is not None)
        true_lines = [evenly(line / self.step, 0.5) for line in self.lines]
        true_points = np.vstack([np.zeros((0, 3)), *compress(true_lines, is_wanted)])
        last_position = np.array(self.scan_shape[::-1]) - 1
        in_scan = ((true_points[:, :2] >= 0) & (true_points[:, :2] <= last_position)).all(axis=1)
        points = network.points_in_scan
        offsets = _depth_offsets(points, true_lines)
        if not np.isfinite(offsets).any():
            return Score(0.0, 0.0, np.nan, np.nan)
        offset = float(np.median(offsets[np.isfinite(offsets)]))
        points = points - (0, 0, offset)
        found_lines = [points[network.line_index == line] for line in range(network.n_lines)]

        missed_by = self.step * np.abs(_depth_offsets(true_points[in_scan], found_lines))
        errors = self.step * np.abs(_depth_offsets(points, true_lines))
        tolerance = DEPTH_TOLERANCE * self.thickness
        return Score(
            found=float(np.mean(missed_by < tolerance)) if len(missed_by) else np.nan,
            right=float(np.mean(errors < tolerance)),
            depth_error=float(np.median(errors[np.isfinite(errors)])),
            offset=self.step * offset,
        )


def _depth_offsets(points: np.ndarray, lines: list[np.ndarray]) -> np.ndarray:
    """Return how far each point is below the nearest of the lines that pass it; inf if none."""
    offsets = np.full(len(points), np.inf)
    for line in lines:
        in_image, nearest = cKDTree(line[:, :2]).query(points[:, :2])
        below = points[:, 2] - line[nearest, 2]
        is_nearer = (in_image <= MAX_DISTANCE_PX) & (np.abs(below) < np.abs(offsets))
        offsets[is_nearer] = below[is_nearer]
    return offsets
