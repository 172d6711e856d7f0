"""What posed views say for and against a line: log odds for each pixel and each direction.

The odds are those of a visible line against the chance of a crest in that neighbourhood. A line
*claims* the crests that it explains, which then speak neither for nor against another line.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.views.crests import N_DIRECTIONS
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.runtime.compiled import compiled, compiled_part
from hyperspy_stereo.runtime.threads import in_threads

LEVELS_PER_NAT = 16  # in which log odds are stored as int8
DIRECTION_SIGMA_RAD = 0.21  # between a line and its crest
DIRECTION_RADIUS = 3  # steps of direction, over which a claim extends
MISS_PROBABILITY = 0.15  # that the detector misses a point of a visible line
HIDDEN_PROBABILITY = 0.6  # that it misses the point where another line crosses
MIN_CHANCE = 0.012  # of a crest at any position and direction
CHANCE_CELL_PX = 16
CHANCE_SIGMA_CELLS = 1.2
CHANCE_PER_CREST = 4.5  # pixels and directions that a crest covers, per px of tolerance
CLAIM_RADIUS_PX = 2.4
CLAIMED_LOG_ODDS = 0.4
MIN_SHOWN_LOG_ODDS = 0.3  # mean over the views of a reflection that shows a line
SHOWN_SIGMA_POINTS = 3.0
MAX_INDEPENDENT_VIEWS = 4  # of one reflection; more share this weight


@dataclass(frozen=True, eq=False)
class Evidence:
    """The `levels` (S, H, W, directions) of log odds, with the `cameras` and `groups` (S,)."""

    levels: np.ndarray
    cameras: np.ndarray
    groups: np.ndarray

    @classmethod
    def of_views(
        cls, views: Sequence[LineView], cameras: np.ndarray, groups: np.ndarray, tolerance: float
    ) -> Evidence:
        """Return the evidence for lines that may be `tolerance` px beside their crests."""
        height, width = np.max([view.image.shape for view in views], axis=0)
        levels = np.zeros((len(views), height, width, N_DIRECTIONS), np.int8)
        in_threads(lambda n: _fill_levels(levels[n], views[n], tolerance), range(len(views)))
        numbers = np.unique(groups, return_inverse=True)[1].astype(np.int64)
        return cls(levels, np.ascontiguousarray(cameras), numbers)

    @cached_property
    def weights(self) -> np.ndarray:
        """The weight (S,) of each view's log odds in their sum."""
        return np.minimum(MAX_INDEPENDENT_VIEWS / np.bincount(self.groups)[self.groups], 1.0)

    def copy(self) -> Evidence:
        """Return evidence whose claims leave this one unchanged."""
        return replace(self, levels=self.levels.copy())

    def read(self, points: np.ndarray, tangents: np.ndarray) -> np.ndarray:
        """Return the log odds (S, n) of a line at points (n, 3); they are 0 outside of a view."""
        log_odds = np.zeros((len(self.cameras), len(points)))
        _read(self.levels, self.cameras, points, tangents, log_odds)
        return log_odds

    def find_shown(self, lines: Polylines) -> np.ndarray:
        """Return whether the reflection of each view shows the line around each point, (S, N)."""
        log_odds = self.read(lines.points, lines.tangents)
        is_same = self.groups[:, None] == self.groups
        in_group = is_same @ log_odds / is_same.sum(axis=1, keepdims=True)
        return lines.smooth(in_group, SHOWN_SIGMA_POINTS) > MIN_SHOWN_LOG_ODDS

    def claim(self, points: np.ndarray, tangents: np.ndarray, is_shown: np.ndarray) -> None:
        """Cap the odds along points (n, 3) in the views (S, n) that show them."""
        _claim(self.levels, self.cameras, points, tangents, np.ascontiguousarray(is_shown))

    def left_by(self, lines: Sequence[np.ndarray]) -> Evidence:
        """Return a copy in which some lines have claimed their crests."""
        remaining, stacked = self.copy(), Polylines(lines)
        remaining.claim(stacked.points, stacked.tangents, self.find_shown(stacked))
        return remaining


def _fill_levels(levels: np.ndarray, view: LineView, tolerance: float) -> None:
    crests = view.crests
    height, width = view.image.shape
    columns, rows = (crests.positions.clip(0, view.size) // CHANCE_CELL_PX).astype(int).T
    directions = np.rint(crests.angles / np.pi * N_DIRECTIONS).astype(int) % N_DIRECTIONS
    density = np.zeros((height // CHANCE_CELL_PX + 1, width // CHANCE_CELL_PX + 1, N_DIRECTIONS))
    np.add.at(density, (rows, columns, directions), crests.strengths / CHANCE_CELL_PX**2)
    sigmas = CHANCE_SIGMA_CELLS, CHANCE_SIGMA_CELLS, 1.0
    density = ndimage.gaussian_filter(density, sigmas, mode=("reflect", "reflect", "wrap"))
    chance = MIN_CHANCE + CHANCE_PER_CREST * tolerance * density[rows, columns, directions]

    missed = np.where(view.is_valid, MISS_PROBABILITY + HIDDEN_PROBABILITY * view.probability, 1)
    levels[:height, :width] = np.rint(LEVELS_PER_NAT * np.log(missed)).astype(np.int8)[..., None]
    turns = np.pi * np.arange(N_DIRECTIONS) / N_DIRECTIONS - crests.angles[:, None]
    askew = np.sin(turns.astype(np.float32)) / DIRECTION_SIGMA_RAD
    log_odds = np.log(crests.strengths / chance + HIDDEN_PROBABILITY)[:, None] - askew**2 / 2
    peaks = np.rint(LEVELS_PER_NAT * log_odds).astype(np.int16)
    _draw_crests(levels, crests.positions, peaks, tolerance)


@compiled(nogil=True, fastmath=True, _nrt=False)
def _draw_crests(levels, positions, peaks, tolerance):
    """Raise the levels to the logarithm of a Gaussian about each crest."""
    radius = int(3 * tolerance + 0.5)
    height, width, _ = levels.shape
    curvature = LEVELS_PER_NAT / (2 * tolerance**2)
    for crest in range(len(positions)):
        x, y = positions[crest, 0], positions[crest, 1]
        for row in range(max(round(y) - radius, 0), min(round(y) + radius + 1, height)):
            for column in range(max(round(x) - radius, 0), min(round(x) + radius + 1, width)):
                loss = int(curvature * ((column - x) ** 2 + (row - y) ** 2))
                pixel, peak = levels[row, column], peaks[crest]
                for direction in range(len(pixel)):
                    pixel[direction] = max(pixel[direction], np.int16(peak[direction] - loss))


@compiled_part(fastmath=True)
def project_vector(cameras, view, x, y, z):
    """Return the image of a vector in one view; that of a point also needs the shift."""
    return (
        cameras[view, 0, 0] * x + cameras[view, 0, 1] * y + cameras[view, 0, 2] * z,
        cameras[view, 1, 0] * x + cameras[view, 1, 1] * y + cameras[view, 1, 2] * z,
    )


@compiled_part(fastmath=True)
def direction_index(dx, dy):
    """Return the nearest stored direction, by an arc tangent that is right to 0.005 rad."""
    ratio = min(abs(dx), abs(dy)) / (max(abs(dx), abs(dy)) + 1e-12)
    half_turns = ratio * (0.25 + 0.0869 * (1 - ratio))
    if abs(dy) > abs(dx):
        half_turns = 0.5 - half_turns
    if dx * dy < 0:
        half_turns = 1 - half_turns
    return int(N_DIRECTIONS * half_turns + 0.5) % N_DIRECTIONS


@compiled_part(fastmath=True)
def log_odds_at(levels, cameras, view, point, tangent):
    """Return the log odds in one view, for a point and a tangent that are tuples."""
    x, y = project_vector(cameras, view, *point)
    x += cameras[view, 0, 3] + 0.5
    y += cameras[view, 1, 3] + 0.5
    if not (0 <= x < levels.shape[2] and 0 <= y < levels.shape[1]):
        return 0.0
    direction = direction_index(*project_vector(cameras, view, *tangent))
    return levels[view, int(y), int(x), direction] / LEVELS_PER_NAT


@compiled_part()
def vector_at(vectors, index):
    """Return a row of an array (n, 3) as a tuple."""
    return vectors[index, 0], vectors[index, 1], vectors[index, 2]


@compiled(nogil=True, _nrt=False)
def _read(levels, cameras, points, tangents, log_odds):
    for view in range(len(cameras)):
        for index in range(len(points)):
            point, tangent = vector_at(points, index), vector_at(tangents, index)
            log_odds[view, index] = log_odds_at(levels, cameras, view, point, tangent)


@compiled(nogil=True, _nrt=False)
def _claim(levels, cameras, points, tangents, is_shown):
    cap = int(LEVELS_PER_NAT * CLAIMED_LOG_ODDS)
    radius = int(CLAIM_RADIUS_PX + 1)
    height, width = levels.shape[1], levels.shape[2]
    for view in range(len(cameras)):
        for index in range(len(points)):
            if not is_shown[view, index]:
                continue
            x, y = project_vector(cameras, view, *vector_at(points, index))
            x += cameras[view, 0, 3]
            y += cameras[view, 1, 3]
            dx, dy = project_vector(cameras, view, *vector_at(tangents, index))
            half_side = CLAIM_RADIUS_PX * np.sqrt(dx * dx + dy * dy)
            middle = direction_index(dx, dy)
            for row in range(max(round(y) - radius, 0), min(round(y) + radius + 1, height)):
                for column in range(max(round(x) - radius, 0), min(round(x) + radius + 1, width)):
                    along = (column - x) * dx + (row - y) * dy
                    across = (row - y) * dx - (column - x) * dy
                    if max(abs(along), abs(across)) > half_side:
                        continue
                    for step in range(middle - DIRECTION_RADIUS, middle + DIRECTION_RADIUS + 1):
                        at = view, row, column, step % N_DIRECTIONS
                        levels[at] = min(levels[at], cap)
