"""The likelihood of poses, before any line is matched.

Each point of a line in one view is a ray through the foil. Under the right poses the ray has one
depth at which other views show a line too, in a like direction. The views are *flattened*:
projected on the plane z = 0 by their noted rotations, with their middles at the origin.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import product
from typing import NamedTuple

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.multiview.cameras import (
    ROTATION_SIGMA_RAD,
    back_project,
    project,
    stereo_angles,
    unshifted_cameras,
)
from hyperspy_stereo.engines.multiview.slab import INCLINATION_SIGMA, Slab
from hyperspy_stereo.engines.multiview.views.crests import angles_of
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.runtime.compiled import compiled, compiled_part
from hyperspy_stereo.runtime.threads import in_threads

N_DIRECTIONS = 8
DIRECTION_SIGMA_RAD = 0.3
ASKEW_FRACTION = 0.05  # of the lines, which have quite another direction in another view
BLUR_CELLS = 0.7
MIN_DENSITY_PER_PX = 0.002  # of lines in one direction, so that one short line is no proof
NEIGHBOURHOOD_PX = 120  # side of the square whose lines give half of the chance of a match
MAX_KEPT_FLATTENINGS = 3  # of a view, for the folds of the check: one for each size of the cells
MAX_RAYS = 300  # of each view
RAY_SPACING_PX = 6.0
CORRELATED_PX = 16.0  # length of a line whose rays count as one
# Probability that a view shows a line of another view.
SAME_G_VISIBILITY = 0.85
OTHER_G_VISIBILITY = 0.55
SAME_LOOK_RAD = 1.0  # tilt at which that has fallen to a third
DEPTH_STEP_CELLS = 1.4  # of parallax
MAX_DEPTHS = 120


@dataclass(frozen=True, eq=False)
class Guess:
    """Poses of some of S flattened views, and a foil.

    View s shows the point (x, y, z) at (x, y) + warps[s] @ (x, y, 1) + z * parallax[s]. The middle
    of the foil is at z = slope @ (x, y).
    """

    warps: np.ndarray
    placed: tuple[int, ...]
    thickness: float
    slope: np.ndarray

    def with_shift(self, view: int, shift: np.ndarray) -> Guess:
        """Return the guess with one more view, or with that view elsewhere."""
        warps = self.warps.copy()
        warps[view, :, 2] = shift
        return replace(self, warps=warps, placed=tuple(sorted({*self.placed, view})))

    def without(self, view: int) -> Guess:
        """Return the guess without one view."""
        return replace(self, placed=tuple(other for other in self.placed if other != view))

    @property
    def faces(self) -> Slab:
        """The faces of the foil."""
        return Slab.between(-self.thickness / 2, self.thickness / 2, self.slope)


class Looseness(NamedTuple):
    """How far poses may be from their notes: standard deviations of two things that differ most.

    These are the `inclination` of the foil as a slope, and the `rotation` of a view in rad.
    """

    inclination: float = INCLINATION_SIGMA
    rotation: float = ROTATION_SIGMA_RAD

    def list_starts(self, n_views: int, first: int, thickness: float) -> list[Guess]:
        """Return guesses of one view, from which a fit reaches all poses that are likely."""
        slopes = np.zeros((1, 2))
        if self.inclination > INCLINATION_SIGMA:
            slopes = self.inclination * np.vstack([slopes, np.eye(2), -np.eye(2)])
        angles = [0.0]
        if self.rotation > ROTATION_SIGMA_RAD:
            angles += [-2 * self.rotation, 2 * self.rotation]
        starts = []
        for slope, angle in product(slopes, angles):
            warps = np.tile([[0, -angle / 2, 0], [angle / 2, 0, 0]], (n_views, 1, 1))
            warps[first] *= -1
            starts.append(Guess(warps, (first,), thickness, slope))
        return starts


AS_NOTED = Looseness()


class FlatViews:
    """Flattened views on a grid of square cells, and a sample of their rays.

    Attributes
    ----------
    parallax : (S, 2) ndarray
        Movement of a point in each flattened view, per depth.
    rough_shifts : (S, 2) ndarray or None
        The flattened `anchors`, which are about the same point of the foil in each view.
    excess : (S, directions, n, n) float32 ndarray
        The likelihood of a line against chance, less 1. The origin is in the cell `radius`.
    sources, directions, weights : (R,) ndarray
        The view of each ray, the index of its line's direction, and its weight in the score.
    starts : (R, 3) ndarray
        x and y of each ray in its flattened view, and 1.
    """

    def __init__(
        self,
        views: Sequence[LineView],
        rotations: np.ndarray,
        groups: np.ndarray,
        cell: float,
        anchors: np.ndarray | None = None,
        looseness: Looseness = AS_NOTED,
    ) -> None:
        self.cell = cell
        self.looseness = looseness
        self._centred = unshifted_cameras(rotations)
        self._centred[:, :, 3] = [view.size / 2 for view in views]
        self.rough_shifts = None
        if anchors is not None:
            self.rough_shifts = np.array(
                list(map(back_project, self._centred, anchors, strict=True))
            )[:, :2]
        self.parallax = np.linalg.solve(rotations[:, :2, :2], rotations[:, :2, 2:])[..., 0]
        self.radius = int(0.55 * max(view.size.max() for view in views) / cell) + 2
        visibility = np.where(groups[:, None] == groups, SAME_G_VISIBILITY, OTHER_G_VISIBILITY)
        self.visibility = visibility * np.exp(-((stereo_angles(rotations) / SAME_LOOK_RAD) ** 2))
        np.fill_diagonal(self.visibility, 0)

        def flatten_once(index: int) -> tuple[np.ndarray, ...]:
            view, camera = views[index], self._centred[index]
            kept, key = view.crests.derived, (camera.tobytes(), cell, self.radius)
            flattened = kept.get(key) or self._flatten(view, camera)
            if len(kept) < MAX_KEPT_FLATTENINGS:
                kept[key] = flattened
            return flattened

        excess, starts, directions, weights = zip(
            *in_threads(flatten_once, range(len(views))), strict=True
        )
        self.excess, self.starts = np.array(excess), np.concatenate(starts)
        self.directions, self.weights = np.concatenate(directions), np.concatenate(weights)
        self.sources = np.repeat(np.arange(len(views), dtype=np.int64), list(map(len, weights)))

    @cached_property
    def depth_step(self) -> float:
        """Distance of the depths that are tried."""
        differences = np.linalg.norm(self.parallax[:, None] - self.parallax, axis=2)
        return float(DEPTH_STEP_CELLS * self.cell / max(differences.max(), 1e-3))

    def list_depths(self, thickness: float) -> np.ndarray:
        """Return the depths that are tried, from the middle of a foil."""
        count = min(int(thickness / self.depth_step) + 2, MAX_DEPTHS)
        return thickness * ((np.arange(count) + 0.5) / count - 0.5)

    def cameras_of(self, guess: Guess) -> np.ndarray:
        """Return the cameras (S, 2, 4) of a guess."""
        cameras = self._centred.copy()
        cameras[:, :, [0, 1, 3]] += self._centred[:, :, :2] @ guess.warps
        return cameras

    def transfer(self, guess: Guess) -> np.ndarray:
        """Return maps (S, S, 2, 3) from one view to the cells of another, at the foil's middle."""
        warps = guess.warps + self.parallax[:, :, None] * np.append(guess.slope, 0)
        from_foil = np.eye(3) + np.eye(3, 2) @ warps
        maps = (from_foil @ np.linalg.inv(from_foil)[:, None])[:, :, :2] / self.cell
        maps[..., 2] += self.radius
        return maps

    def weigh(self, guess: Guess, depths: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
        """Return the likelihood (R, depths) of the rays, and the score's gradient by `transfer`."""
        is_placed = np.bincount(guess.placed, minlength=len(self.parallax))
        visibility = self.visibility * np.outer(is_placed, is_placed)
        transfer = self.transfer(guess)
        likelihood = np.ones((len(self.sources), len(depths)), np.float32)
        gradient = np.zeros(transfer.shape)
        rays = self.sources, self.starts, self.directions, self.weights / len(guess.placed)
        views = self.excess, visibility, transfer, self.parallax / self.cell

        def weigh_rays_of(source: int) -> None:
            rates = np.zeros((len(visibility), len(depths), 2), np.float32)
            chosen = np.flatnonzero(self.sources == source)
            _weigh_rays(views, rays, chosen, depths, rates, likelihood, gradient)

        in_threads(weigh_rays_of, guess.placed)
        return likelihood, gradient

    def score(self, guess: Guess) -> float:
        """Return the logarithm of the likelihood of a guess against chance."""
        return self.score_with_gradient(guess)[0]

    def score_with_gradient(self, guess: Guess) -> tuple[float, np.ndarray]:
        """Return the `score`, and its gradient by the maps of `transfer`."""
        likelihood, gradient = self.weigh(guess, self.list_depths(guess.thickness))
        total = self.weights @ np.log(likelihood.mean(axis=1))
        return float(total) / len(guess.placed), gradient

    def _flatten(self, view: LineView, camera: np.ndarray) -> tuple[np.ndarray, ...]:
        """Return the `excess` of one view, and the starts, directions and weights of its rays."""
        crests = view.crests
        starts = back_project(camera, crests.positions)
        angles = angles_of(back_project(camera, crests.positions + crests.tangents) - starts)
        strengths = crests.strengths**2
        side = 2 * self.radius + 1
        y, x = self.cell * (np.indices((side, side)).reshape(2, -1) - self.radius)
        in_view = view.contains(project(camera, np.column_stack([x, y, np.zeros(len(x))])))
        cells = starts[:, :2] / self.cell + self.radius
        excess = map_excess(cells, angles, strengths, in_view.reshape(side, side), self.cell)

        length = strengths.sum()
        n_rays = min(int(length / RAY_SPACING_PX), MAX_RAYS)
        order = np.random.default_rng(0).permutation(len(strengths))
        quantiles = np.linspace(0, length, n_rays, endpoint=False)
        chosen = np.sort(order[np.searchsorted(np.cumsum(strengths[order]), quantiles)])
        weights = np.full(n_rays, min(length / max(n_rays, 1) / CORRELATED_PX, 1.0))
        starts[:, 2] = 1
        return excess, starts[chosen], direction_indices(angles[chosen]), weights


def direction_indices(angles: np.ndarray) -> np.ndarray:
    """Return the index of the direction of `map_excess` that is nearest to each angle."""
    return np.rint(N_DIRECTIONS * angles / np.pi).astype(np.int64) % N_DIRECTIONS


def map_excess(
    cells: np.ndarray, angles: np.ndarray, strengths: np.ndarray, in_view: np.ndarray, cell: float
) -> np.ndarray:
    """Return by how much a line (directions, H, W) is likelier than by chance, less 1.

    The crests are at `cells` (n, 2) of a grid whose valid part is `in_view` (H, W).
    """
    directions = np.pi * np.arange(N_DIRECTIONS)[:, None] / N_DIRECTIONS
    askew = np.sin(angles - directions) / DIRECTION_SIGMA_RAD
    amounts = strengths * (ASKEW_FRACTION + np.exp(-(askew**2) / 2)) / cell**2
    corners = np.floor(cells).astype(int) + np.array(list(product((0, 1), repeat=2)))[:, None]
    fractions = (1 - np.abs(cells - corners)).prod(axis=2)
    fractions *= ((corners >= 0) & (corners < in_view.shape[::-1])).all(axis=2)
    slots = np.ravel_multi_index((corners[..., 1], corners[..., 0]), in_view.shape, mode="clip")
    sums = [np.bincount(slots.ravel(), (fractions * row).ravel(), in_view.size) for row in amounts]
    density = np.array(sums, np.float32).reshape(-1, *in_view.shape)
    density = ndimage.gaussian_filter(density, (0, BLUR_CELLS, BLUR_CELLS), truncate=3)

    overall = density.sum(axis=(1, 2), keepdims=True) / np.float32(max(in_view.sum(), 1))
    side = 2 * round(NEIGHBOURHOOD_PX / cell / 2) + 1
    chance = (overall + ndimage.uniform_filter(density, (1, side, side))) / 2
    return in_view * (density - chance) / (chance + np.float32(MIN_DENSITY_PER_PX))


@compiled_part(fastmath=True, _nrt=False, error_model="numpy", inline="always")
def _spline(before, middle, after, offset):
    """Return value and slope of a quadratic B-spline, `offset` cells from the middle one."""
    slope, bend = (after - before) / 2, before + after - 2 * middle
    return middle + bend / 8 + offset * (slope + offset * bend / 2), slope + offset * bend


@compiled_part(fastmath=True, _nrt=False, error_model="numpy", inline="always")
def _interpolate(grid, x, y):
    """Return the value of a grid at a position, and its slopes along x and y.

    The slopes of a bilinear interpolation jump between cells. A fit magnifies such jumps a
    thousand times, so that rounding would decide which lines are found.
    """
    left, top = np.uint32(x - 0.5), np.uint32(y - 0.5)
    along, down = x - left - 1, y - top - 1
    upper = _spline(grid[top, left], grid[top, left + 1], grid[top, left + 2], along)
    middle = _spline(grid[top + 1, left], grid[top + 1, left + 1], grid[top + 1, left + 2], along)
    lower = _spline(grid[top + 2, left], grid[top + 2, left + 1], grid[top + 2, left + 2], along)
    value, by_y = _spline(upper[0], middle[0], lower[0], down)
    return value, _spline(upper[1], middle[1], lower[1], down)[0], by_y


@compiled(nogil=True, fastmath=True, _nrt=False, error_model="numpy")
def _weigh_rays(views, rays, chosen, depths, rates, likelihood, gradient):
    """Multiply the `likelihood` of some rays by each other view, and add up the `gradient`."""
    excess, visibility, transfer, parallax = views
    sources, starts, directions, weights = rays
    last = excess.shape[2] - 1
    for ray in chosen:
        source, start = sources[ray], starts[ray]
        for view in range(len(excess)):
            if visibility[source, view] == 0:
                continue
            grid, to_view = excess[view, directions[ray]], transfer[source, view]
            middle_x = to_view[0, 0] * start[0] + to_view[0, 1] * start[1] + to_view[0, 2]
            middle_y = to_view[1, 0] * start[0] + to_view[1, 1] * start[1] + to_view[1, 2]
            for step in range(len(depths)):
                x = middle_x + depths[step] * (parallax[view, 0] - parallax[source, 0])
                y = middle_y + depths[step] * (parallax[view, 1] - parallax[source, 1])
                if not (0.5 <= x < last - 0.5 and 0.5 <= y < last - 0.5):
                    rates[view, step, 0] = rates[view, step, 1] = 0
                    continue
                value, by_x, by_y = _interpolate(grid, x, y)
                factor = 1 + visibility[source, view] * value
                likelihood[ray, step] *= factor
                rate = visibility[source, view] / factor
                rates[view, step, 0], rates[view, step, 1] = rate * by_x, rate * by_y
        total = 0.0
        for step in range(len(depths)):
            total += likelihood[ray, step]
        for view in range(len(excess)):
            if visibility[source, view] == 0:
                continue
            for axis in range(2):
                pull = np.float32(0)
                for step in range(len(depths)):
                    pull += likelihood[ray, step] * rates[view, step, axis]
                for term in range(3):
                    gradient[source, view, axis, term] += weights[ray] * pull / total * start[term]
