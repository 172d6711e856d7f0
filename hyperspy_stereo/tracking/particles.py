"""Follow particles, or other points, from frame to frame."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from numpy.typing import NDArray
from scipy.spatial import cKDTree

from hyperspy_stereo.tracking.assignment import choose_links

MIN_POINTS_FOR_JUMP = 4  # that must share a step
MAX_VOTES = 50_000  # pairs of points that are compared to find it


def link_points(
    frames: Sequence[NDArray],
    sigmas: Sequence[NDArray] | None = None,
    reach: float | None = None,
    gap: int = 1,
) -> tuple[list[NDArray[np.int64]], NDArray]:
    """Give points the same number in all frames, by the least sum of squared steps.

    Parameters
    ----------
    frames : sequence of (N, D) ndarray
        Points of each frame.
    sigmas : sequence of (N, D) ndarray, optional
        1-sigma of each coordinate: a poorly measured one, such as depth, counts less.
    reach : float, optional
        Farthest that a point moves between two frames, in addition to the drift. By default the
        median distance between neighbours.
    gap : int
        Frames in which a point may be missing.

    Returns
    -------
    numbers : list of (N,) int ndarray
        Of each point, from 0 in order of appearance.
    drift : (frames, D) ndarray
        Common movement since the first frame, which is subtracted before points are compared. It
        may jump by any distance, as long as most points stay in view.

    Examples
    --------
    >>> frames = [np.array([[0.0, 0], [10, 0]]), np.array([[11.0, 0], [1, 0]])]
    >>> [numbers.tolist() for numbers in link_points(frames)[0]]
    [[0, 1], [1, 0]]
    """
    points = [np.asarray(frame, float) for frame in frames]
    dimensions = next((frame.shape[1] for frame in points if frame.size), 3)
    if reach is None:
        near = [cKDTree(p).query(p, k=2)[0][:, 1] for p in points if len(p) > 1]
        reach = float(np.median(np.concatenate(near))) if near else np.inf
    errors = [np.zeros_like(p) for p in points] if sigmas is None else sigmas
    drift, numbers = np.zeros((len(points), dimensions)), []
    # of each track: position without the drift, error, and the last frame in which it was seen
    tracks, spread, last = np.zeros((0, dimensions)), np.zeros((0, dimensions)), np.zeros(0, int)
    for frame, (own, error) in enumerate(zip(points, errors, strict=True)):
        drift[frame] = drift[max(frame - 1, 0)]
        found = np.full(len(own), -1)
        alive = np.flatnonzero(frame - last <= gap + 1)
        if len(own) and len(alive):
            # a change of focus may move all depths by more than particles move
            focus = drift[frame].copy()
            focus[2:] = np.median(own, axis=0)[2:] - np.median(tracks[alive], axis=0)[2:]
            best = np.zeros(0, int), np.zeros(0, int)
            least = np.inf
            starts = [drift[frame].copy(), focus]
            if (jump := _common_step(tracks[alive, :2], own[:, :2], reach)) is not None:
                starts.append(np.append(jump, focus[2:]))
            for shift in starts:
                for _ in range(3):  # links give the drift, and the drift gives better links
                    old, new, cost = _pairs(tracks[alive], own - shift, spread[alive], error, reach)
                    if cost < least:
                        least, best, drift[frame] = cost, (old, new), shift
                    if len(new) >= 3:  # fewer cannot separate drift from their own movement
                        shift = np.median(own[new] - tracks[alive[old]], axis=0)
            found[best[1]] = alive[best[0]]
        born = found < 0
        found[born] = len(tracks) + np.arange(born.sum())
        tracks = np.concatenate([tracks, np.zeros((born.sum(), dimensions))])
        spread = np.concatenate([spread, np.zeros((born.sum(), dimensions))])
        last = np.concatenate([last, np.zeros(born.sum(), int)])
        tracks[found], spread[found], last[found] = own - drift[frame], error, frame
        numbers.append(found)
    return numbers, drift


def _common_step(old: NDArray, new: NDArray, reach: float) -> NDArray | None:
    """Return the step in the plane that most points share, such as a jump of the stage; or None."""
    if min(len(old), len(new)) < MIN_POINTS_FOR_JUMP:
        return None
    voters = old[:: len(old) * len(new) // MAX_VOTES + 1]
    steps = (new - voters[:, None]).reshape(-1, 2)
    spacing = float(np.median(cKDTree(new).query(new, k=2)[0][:, 1]))
    tolerance = 0.2 * min(reach, spacing)
    tree = cKDTree(steps)
    votes = tree.query_ball_point(steps, tolerance, return_length=True)
    if votes.max() < max(MIN_POINTS_FOR_JUMP, 0.4 * min(len(voters), len(new))):
        return None
    return np.median(steps[tree.query_ball_point(steps[votes.argmax()], tolerance)], axis=0)


def _pairs(
    old: NDArray, new: NDArray, old_error: NDArray, new_error: NDArray, reach: float
) -> tuple[NDArray, NDArray, float]:
    """Which points of two frames are the same, each used once, and what these links cost."""
    usual = 0.5 * min(reach, 1e9)
    weight = usual / np.sqrt(
        usual**2 + np.median(old_error, axis=0) ** 2 + np.median(new_error, axis=0) ** 2
    )
    near = cKDTree(old * weight).sparse_distance_matrix(
        cKDTree(new * weight), reach, output_type="ndarray"
    )
    # leaving a point unlinked costs as much as the longest step
    links = near[choose_links(near["i"], near["j"], near["v"] ** 2, reach**2)]
    n_unlinked = min(len(old), len(new)) - len(links)
    cost = np.sum(links["v"] ** 2) + (n_unlinked * reach**2 if n_unlinked else 0.0)
    return links["i"], links["j"], float(cost)
