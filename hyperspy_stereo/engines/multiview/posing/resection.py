"""The camera of one view from lines that are known in space, and which stay as they are."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
from scipy import fft

from hyperspy_stereo.engines.multiview.adjustment import (
    CORRELATED_POINTS,
    DAMPING,
    differentiate_by_camera,
)
from hyperspy_stereo.engines.multiview.cameras import (
    camera_precision,
    project,
    project_directions,
    unshifted_cameras,
)
from hyperspy_stereo.engines.multiview.polylines import Polylines
from hyperspy_stereo.engines.multiview.posing.rays import (
    OTHER_G_VISIBILITY,
    direction_indices,
    map_excess,
)
from hyperspy_stereo.engines.multiview.posing.shifts import find_peaks
from hyperspy_stereo.engines.multiview.sightings import TOLERANCE_PX, sight_lines
from hyperspy_stereo.engines.multiview.views.crests import angles_of
from hyperspy_stereo.engines.multiview.views.line_view import LineView

GRID_CELLS = 128  # along a view, in the search of its shift
MIN_CELL_PX = 2
N_PEAKS = 4
MAX_TRIAL_POINTS = 1000
N_STEPS = 4
RIVAL_DISTANCE_PX = 10.0  # from which another camera is no variant of the best one
MATCH_SIGMA_POINTS = 3.0
MIN_SUPPORT = 3.0
RIVAL_FACTOR = 1.5


class Resection(NamedTuple):
    """A `camera`, the `support` that the view gives it, and that of the best other camera.

    The support is about the number of points in stretches that lie on clear crests.
    """

    camera: np.ndarray
    support: float
    rival_support: float

    @property
    def is_unique(self) -> bool:
        """Whether the camera fits far better than any does by chance."""
        return self.support > MIN_SUPPORT + RIVAL_FACTOR * self.rival_support


def resect(view: LineView, lines: Polylines, rotation: np.ndarray) -> Resection:
    """Search all shifts of a view with a noted rotation, and fit its camera."""
    cell = max(round(view.size.max() / GRID_CELLS), MIN_CELL_PX)
    crests, in_view = view.crests, view.is_valid[::cell, ::cell]
    excess = map_excess(crests.positions / cell, crests.angles, crests.strengths**2, in_view, cell)
    log_odds = np.log1p(OTHER_G_VISIBILITY * excess)
    log_odds -= in_view * log_odds.sum(axis=(1, 2), keepdims=True) / max(in_view.sum(), 1)

    unshifted = unshifted_cameras(rotation)
    cells = np.rint(project(unshifted, lines.points) / cell).astype(int)
    last = cells.max(axis=0)
    x, y = (last - cells).T  # mirrored, so that a convolution correlates
    predicted = np.zeros((len(excess), y.max() + 1, x.max() + 1), np.float32)
    directions = direction_indices(angles_of(project_directions(unshifted, lines.tangents)))
    np.add.at(predicted, (directions, y, x), 1)
    shape = [fft.next_fast_len(n, real=True) for n in np.add(in_view.shape, predicted.shape[1:])]
    products = fft.rfft2(log_odds, shape) * fft.rfft2(predicted, shape)
    shifts = cell * (find_peaks(fft.irfft2(products.sum(axis=0), shape), N_PEAKS) - last)

    sample = Polylines(lines.split(lines.points)[:: len(lines.points) // MAX_TRIAL_POINTS + 1])
    starts = [np.column_stack([rotation[:2], shift]) for shift in shifts]
    cameras = np.array([fit_camera(view, sample, start, rotation, cell) for start in starts])
    supports = np.array([measure_support(view, lines, camera) for camera in cameras])
    best = supports.argmax()
    distances = np.linalg.norm(project(cameras - cameras[best], lines.points), axis=2).mean(axis=1)
    rival_support = supports[distances > RIVAL_DISTANCE_PX].max(initial=0)
    camera = fit_camera(view, lines, cameras[best], rotation, 2 * TOLERANCE_PX)
    return Resection(camera, measure_support(view, lines, camera), float(rival_support))


def fit_camera(
    view: LineView, lines: Polylines, camera: np.ndarray, rotation: np.ndarray, error: float
) -> np.ndarray:
    """Return the camera that lays lines on the crests, from one that is `error` px off."""
    prior = CORRELATED_POINTS * camera_precision(rotation)
    for tolerance in np.geomspace(error, TOLERANCE_PX, N_STEPS):
        sightings = sight_lines(lines, [view], camera[None], tolerance)
        matches = sightings.matches[0]
        weights = matches * lines.smooth(matches, MATCH_SIGMA_POINTS) * TOLERANCE_PX / tolerance
        design = differentiate_by_camera(lines.points, sightings.normals[0])
        weighted = design.T * weights
        pull = weighted @ sightings.offsets[0]
        pull -= prior @ (camera - unshifted_cameras(rotation)).ravel()
        change = np.linalg.solve(weighted @ design + prior + DAMPING * np.eye(8), pull)
        camera = camera + change.reshape(2, 4)
    return camera


def measure_support(view: LineView, lines: Polylines, camera: np.ndarray) -> float:
    """Return `Resection.support`, in which scattered matches count for little."""
    matches = sight_lines(lines, [view], camera[None]).matches[0]
    return float(np.sum(lines.smooth(matches, MATCH_SIGMA_POINTS) ** 2))
