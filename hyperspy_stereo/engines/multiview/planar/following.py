"""Takes the curves of each view into all others, and keeps each line once."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple

import numpy as np
from scipy import ndimage
from scipy.signal import find_peaks
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.multiview.overlay.marks import map_positions
from hyperspy_stereo.engines.multiview.planar.ridges import RidgeMap
from hyperspy_stereo.engines.multiview.polylines import POINT_SPACING_PX, Polylines, normalise
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.runtime.threads import in_threads

# Standard deviations of a line from the map of its image:
START_PARALLAX_PX = 7.0
SIDE_SIGMA_PX = 2.5  # another reflection shows a line on another side
N_PROBING_CURVES = 14  # longest ones of each view, which give the parallax
MIN_PROBING_DETECTION = 0.5
SAME_LINE_PX = 4.0
MIN_LINE_POINTS = 7
LONG_LINE_POINTS = 40  # beyond which only its contrast makes a curve a better start
GAP_POINTS = 7  # of the median filter that lets a curve cross known lines
MIN_PART_POINTS = 12
MIN_DETECTION_CHANGE = 0.7  # of the mean in any view, between two parts of a curve
MIN_CLAIMING_DETECTION = 0.2
# Relative to the clear lines of a view:
MIN_START_CONTRAST = 0.25
MAX_START_CONTRAST = 1.5
MAX_ABSENT_CONTRAST = 0.1  # below which a followed ridge is noise
HALF_TRUST_LENGTH = 4.0  # of a line, in standard deviations of the parallax
DISPUTED_TRUST = 0.3  # where the best ridge belongs to a neighbour
MIN_LINK_POINTS = 4
MAX_LINK_POINTS = 20  # a longer one is a line, whose contrast may well fade towards its end
MAX_GAP_HEIGHT = 0.4  # of the ridge, relative to the lower one of its two neighbouring crests
MIN_CORNER_DEG = 45.0
CORNER_POINTS = 2  # before and after a point, between which a curve turns
MIN_LINK_CHANGE = 0.6  # of the mean probability of a line in any view, between two links


class Track(NamedTuple):
    """A line in S views.

    Attributes
    ----------
    paths : (S, n, 2) ndarray
        Its positions in each view.
    source : int
        Index of the view in which it was detected.
    confidence : float
        Mean probability of a line along it there.
    trust : (S,) ndarray
        From 0 to 1; low where the path may have missed the line, or met another.
    """

    paths: np.ndarray
    source: int
    confidence: float
    trust: np.ndarray


class Follower:
    """Follows curves between views.

    Parameters
    ----------
    views : sequence of LineView
        S views of one area.
    maps : (S, 3, 3) ndarray
        Affine maps from a common frame to each view.
    parallax : (S, S, 2, 2) ndarray, optional
        Covariance of the lines of one view about these maps, in another view. By default it is
        fitted to the lines that the two share.
    """

    def __init__(
        self, views: Sequence[LineView], maps: np.ndarray, parallax: np.ndarray | None = None
    ) -> None:
        self.ridges = in_threads(RidgeMap, views)
        self._transfers = maps @ np.linalg.inv(maps)[:, None]
        unknown = np.full((len(views), len(views), 2, 2), np.nan)
        self._parallax = unknown if parallax is None else parallax

    def expect(self, curve: np.ndarray, source: int, target: int) -> np.ndarray:
        """Return a curve of the `source` view in the `target` view, without any parallax."""
        return map_positions(self._transfers[source, target], curve)

    def track(self, curve: np.ndarray, source: int) -> Track:
        """Return the track of a curve of one view."""
        found = [self._find(curve, source, target) for target in range(len(self.ridges))]
        paths, trust = map(np.array, zip(*found, strict=True))
        return Track(paths, source, self.ridges[source].measure_detection(curve), trust)

    def _find(self, curve: np.ndarray, source: int, target: int) -> tuple[np.ndarray, float]:
        """Return the path of a curve in the target, and the trust in it."""
        if target == source:
            return curve, 1.0
        ridges = self.ridges[target]
        expected = self.expect(curve, source, target)
        length = POINT_SPACING_PX * np.count_nonzero(ridges.view.contains(expected))
        if length == 0:
            return expected, 0.0
        parallax = self._parallax[source, target]
        if np.isnan(parallax).any():
            parallax[:] = self._fit_parallax(source, target)
        trust = length / (length + HALF_TRUST_LENGTH * np.sqrt(np.trace(parallax)))

        covariance = parallax + SIDE_SIGMA_PX**2 * np.eye(2)
        path = ridges.follow(expected, covariance)
        is_faint = ridges.measure_contrast(path) < MAX_ABSENT_CONTRAST * ridges.clear_contrast
        if is_faint and ridges.measure_detection(path) < MIN_CLAIMING_DETECTION:
            return expected, trust
        is_unmoved = np.abs(path - expected).mean() < SIDE_SIGMA_PX / 2
        if is_unmoved or self._leads_back(path, curve, source, target, covariance):
            return path, trust
        return ridges.follow(expected, np.eye(2)), DISPUTED_TRUST * trust

    def _leads_back(
        self, path: np.ndarray, curve: np.ndarray, source: int, target: int, covariance: np.ndarray
    ) -> bool:
        """Return whether a path in the target belongs to a curve, and not to its neighbour."""
        linear = self._transfers[target, source, :2, :2]
        expected = self.expect(path, target, source)
        returned = self.ridges[source].follow(expected, linear @ covariance @ linear.T)
        distances, _ = cKDTree(curve).query(returned)
        return bool(np.median(distances) < SAME_LINE_PX)

    def _fit_parallax(self, source: int, target: int) -> np.ndarray:
        """Return the covariance of the shifts of some long lines that two views share."""
        start = START_PARALLAX_PX**2 * np.eye(2)
        scatters = [start / 2]
        for curve in self.ridges[source].view.curves[:N_PROBING_CURVES]:
            expected = self.expect(curve, source, target)
            path = self.ridges[target].follow(expected, start)
            is_seen = self.ridges[target].measure_detection(path) > MIN_PROBING_DETECTION
            if is_seen and self._leads_back(path, curve, source, target, start):
                shifts = path - expected
                scatters.append(shifts.T @ shifts / len(shifts))
        return np.mean(scatters, axis=0)


def collect_tracks(follower: Follower, known: Sequence[np.ndarray] = ()) -> list[Track]:
    """Return the tracks of all lines but those with `known` paths (S, n, 2).

    The clearest curve of a line stands for it.
    """
    claims = [_Claims(each.view) for each in follower.ridges]

    def claim(paths: np.ndarray) -> None:
        for of_view, path in zip(claims, paths, strict=True):
            of_view.add(path)

    for paths in known:
        claim(paths)
    tracks = []
    for source, curve in _rank_curves(follower.ridges):
        for part in claims[source].find_free_parts(curve):
            for track in _track_in_parts(follower, part, source):
                tracks.append(track)
                claim(track.paths)
    return tracks


def _track_in_parts(follower: Follower, curve: np.ndarray, source: int) -> list[Track]:
    """Return the tracks of a curve, which is cut where it runs on into a line of another vector."""
    track = follower.track(curve, source)
    in_views = [
        nearest_values(ridges.view.probability, path)
        for ridges, path in zip(follower.ridges, track.paths, strict=True)
        if ridges.view.contains(path).all()
    ]
    detection = np.reshape(in_views, (-1, len(curve)))
    cuts = _find_largest_change(detection)
    if not cuts:
        cuts = cut_chain(curve, follower.ridges[source].measure_heights(curve), detection)
    if not cuts:
        return [track]
    parts = [curve[first : last + 1] for first, last in pairwise([0, *cuts, len(curve) - 1])]
    return [each for part in parts for each in _track_in_parts(follower, part, source)]


def _find_largest_change(detection: np.ndarray) -> list[int]:
    """Return the point, if any, at which the `detection` (S, n) of a curve changes for long."""
    n_points = detection.shape[1]
    cuts = np.arange(MIN_PART_POINTS, n_points - MIN_PART_POINTS)
    sums = np.cumsum(detection, axis=1)
    before = sums[:, cuts] / (cuts + 1)
    after = (sums[:, -1:] - sums[:, cuts]) / (n_points - cuts - 1)
    changes = np.abs(after - before).max(axis=0, initial=0)
    merits = changes**2 * cuts * (n_points - cuts) * (changes >= MIN_DETECTION_CHANGE)
    return [int(cuts[merits.argmax()])] if merits.any() else []


def list_unexplained_curves(view: LineView, known: Sequence[np.ndarray]) -> list[np.ndarray]:
    """Return the parts of the curves of a view that are on none of the `known` paths (n, 2)."""
    claims = _Claims(view)
    for path in known:
        claims.add(path)
    return [part for curve in view.curves for part in claims.find_free_parts(curve)]


def _rank_curves(ridges: Sequence[RidgeMap]) -> list[tuple[int, np.ndarray]]:
    """Return the view and the points of each distinct curve, the long and clear ones first."""
    rated = []
    for source, each in enumerate(ridges):
        contrasts = each.curve_contrasts / each.clear_contrast
        for curve, contrast in zip(each.view.curves, contrasts, strict=True):
            if contrast >= MIN_START_CONTRAST:
                merit = min(len(curve), LONG_LINE_POINTS) * min(contrast, MAX_START_CONTRAST)
                rated.append((merit, source, curve))
    rated.sort(key=lambda entry: -entry[0])
    return [(source, curve) for _, source, curve in rated]


class _Claims:
    """The pixels of a view that belong to known lines."""

    def __init__(self, view: LineView) -> None:
        self._view = view
        self._is_claimed = np.zeros(view.image.shape, bool)
        square = np.argwhere(np.ones((2 * int(SAME_LINE_PX) + 1,) * 2)) - int(SAME_LINE_PX)
        self._disc = square[np.hypot(*square.T) <= SAME_LINE_PX]

    def add(self, path: np.ndarray) -> None:
        inside = path[self._view.contains(path)]
        detection = self._view.probability.take(self._pixels(inside))
        if len(inside) and detection.mean() > MIN_CLAIMING_DETECTION:
            self._is_claimed.put(self._pixels(inside[:, None] + self._disc), True)

    def find_free_parts(self, curve: np.ndarray) -> list[np.ndarray]:
        is_free = ndimage.median_filter(~self._is_claimed.take(self._pixels(curve)), GAP_POINTS)
        runs = Polylines([curve]).stretches(is_free)
        return [curve[run] for run in runs if len(run) >= MIN_LINE_POINTS]

    def _pixels(self, positions: np.ndarray) -> np.ndarray:
        x, y = np.rint(positions).astype(int).reshape(-1, 2).T
        return np.asarray(np.ravel_multi_index((y, x), self._is_claimed.shape, mode="clip"))


# Where a detected curve is a chain of neighbouring defects, such as loops that are seen on edge. A
# dislocation can have gaps in its contrast, and corners too. But it has one Burgers vector, so that
# the stretches on both sides of such a joint are alike, and vanish in the same images.


def _find_joints(curve: np.ndarray, heights: np.ndarray) -> np.ndarray:
    """Return the indices of the gaps and corners of a curve (n, 2), by its ridge `heights` (n,)."""
    if len(curve) <= 2 * MIN_LINK_POINTS:
        return np.zeros(0, int)
    heights = heights.clip(0)
    dips, of_dips = find_peaks(-heights, prominence=0, wlen=4 * MIN_LINK_POINTS)
    depths = of_dips["prominences"] / (of_dips["prominences"] + heights[dips] + 1e-9)
    sharpness = np.zeros(len(curve))  # above 1 at a joint
    sharpness[dips] = depths / (1 - MAX_GAP_HEIGHT)

    chords = normalise(curve[CORNER_POINTS:] - curve[:-CORNER_POINTS])
    cosines = np.sum(chords[CORNER_POINTS:] * chords[:-CORNER_POINTS], axis=1)
    turns = np.pad(np.degrees(np.arccos(cosines.clip(-1, 1))), CORNER_POINTS)
    sharpness = np.maximum(sharpness, turns / MIN_CORNER_DEG)
    sharpness[:MIN_LINK_POINTS] = sharpness[-MIN_LINK_POINTS:] = 0
    return find_peaks(sharpness, height=1, distance=MIN_LINK_POINTS)[0]


def cut_chain(curve: np.ndarray, heights: np.ndarray, detection: np.ndarray) -> list[int]:
    """Return the indices of the points at which a curve (n, 2) passes from a defect to another.

    These are the joints between short links that differ in the `heights` (n,) of their own ridge,
    or in their `detection` (S, n) in any view.
    """
    joints = _find_joints(curve, heights)
    of_links = np.array([link.mean(axis=1) for link in np.split(detection, joints, axis=1)])
    changes = np.abs(np.diff(of_links, axis=0)).max(axis=1, initial=0)
    contrasts = np.array([np.median(link) for link in np.split(heights, joints)])
    fainter, clearer = np.sort([contrasts[:-1], contrasts[1:]], axis=0)
    is_cut = (changes >= MIN_LINK_CHANGE) | (fainter < MAX_GAP_HEIGHT * clearer)
    is_short = np.diff([0, *joints, len(curve)]) <= MAX_LINK_POINTS
    return joints[is_cut & is_short[:-1] & is_short[1:]].tolist()
