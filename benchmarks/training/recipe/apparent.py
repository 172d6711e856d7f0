"""Where the images of lines run, which is offset from their cores."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import ndimage as ndi

from hyperspy_stereo.geometry.views import project
from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.simulation.truth import Truth

STEP = 0.5  #: px, of the offsets of an image from its line that are tried


@dataclass(frozen=True, eq=False)
class ApparentLines:
    """All points of all lines, one line after the other, as each view shows them."""

    # (V, N, 2): x, y of the image of each point, px.
    placed: np.ndarray
    # (V, N) bool: Where it is visible.
    seen: np.ndarray
    # (N,): Number of the line.
    owner: np.ndarray
    # (N,): Length along the line, px.
    along: np.ndarray
    # (N,): x_last - x_first in px, and nm: those of the line itself.
    disparity: np.ndarray
    depth: np.ndarray


def apparent_lines(truth: Truth) -> ApparentLines | None:
    """Find where the images of the lines run in each view; None if there are no lines.

    In each view the offset of the image along the line's normal is measured. It is the path near
    the line, and no nearer to another, along which the lines change the picture most; it bends
    little and stays on the line where there is no contrast. Each point is then moved by the same
    vector in all views, the one that fits these offsets best. A separate vector for each view would
    change the disparity: a climbing line has different normals in the two views, and its disparity
    varies along it.

    Parameters
    ----------
    truth : Truth
        Truth of views on a regular or nearly regular grid, with its `reference`.

    Raises
    ------
    ValueError
        If the truth has no reference.
    """
    if truth.reference is None:
        raise ValueError(
            "the truth has no images without lines: make it by stereo_views() or tilt_views()."
        )
    if not truth.lines:
        return None
    points, pixel_size = np.concatenate(truth.lines), truth.pixel_size
    owner = np.repeat(np.arange(len(truth.lines)), [len(line) for line in truth.lines])
    step = np.linalg.norm(np.diff(points, axis=0, prepend=points[:1]), axis=1)
    shape = truth.clean.shape[1:]
    middle = tuple(0.5 * pixel_size * (np.array(shape[::-1]) - 1))
    exact = project(points, truth.incidence, truth.geometry, middle) / pixel_size
    seen = np.concatenate(truth.visible, axis=1)
    # Least squares of the offsets in all views. The ridge keeps what no view can see, the shift
    # along the line, at 0.
    square = np.broadcast_to(0.05 * np.eye(2), (len(owner), 2, 2)).copy()
    right = np.zeros((len(owner), 2))
    slow = max(5.0, 10.0 / pixel_size)  # px; above this size a change is strain
    blur = max(1.5, 4.0 / pixel_size)  # px; it makes one image of dark and bright parts
    for view, (clean, reference) in enumerate(zip(truth.clean, truth.reference, strict=True)):
        # relative to the surroundings of both: a bright line on dark background must not saturate
        level = ndi.gaussian_filter(np.maximum(clean, reference), 2 * slow)
        change = (clean - reference) / np.maximum(level, 0.05 * np.median(reference))
        change -= ndi.gaussian_filter(change, slow)
        strength = np.sqrt(ndi.gaussian_filter(change**2, blur))
        offset, normal = _offsets(exact[view], seen[view], owner, strength, pixel_size)
        square += normal[:, :, None] * normal[:, None, :]
        right += offset[:, None] * normal
    placed = exact + np.linalg.solve(square, right[..., None])[..., 0]
    shift = exact[-1, :, 0] - exact[0, :, 0]
    return ApparentLines(placed, seen, owner, np.cumsum(step) / pixel_size, shift, points[:, 2])


def _offsets(
    xy: np.ndarray, seen: np.ndarray, owner: np.ndarray, strength: np.ndarray, pixel_size: float
) -> tuple[np.ndarray, np.ndarray]:
    """Offset of the image of each point along the normal, and the normal; 0 where hidden."""
    offsets, normals = np.zeros(len(xy)), np.zeros_like(xy)
    height, width = strength.shape
    nearest = np.full(strength.shape, -1, np.int32)  # number of the line nearest to each pixel
    column, row = np.rint(xy).astype(int).T
    inside = (row >= 0) & (column >= 0) & (row < height) & (column < width)
    nearest[row[inside], column[inside]] = owner[inside]
    if inside.any():
        near = ndi.distance_transform_edt(nearest < 0, return_distances=False, return_indices=True)
        nearest = nearest[tuple(near)]
    reach = min(max(6.0, 15.0 / pixel_size), 16.0)  # px to either side
    across = np.arange(-reach, reach + STEP / 2, STEP)
    for number in np.unique(owner[seen]):
        part = np.nonzero(owner == number)[0]
        if len(part) < 3:
            continue
        line = xy[part]
        tangent = ndi.gaussian_filter1d(np.gradient(line, axis=0), 3.0, axis=0, mode="nearest")
        length = np.linalg.norm(tangent, axis=1, keepdims=True)
        normal = np.column_stack([-tangent[:, 1], tangent[:, 0]]) / np.maximum(length, 1e-6)
        # strength across the line; zero where another line is nearer, and between the visible
        # parts, which must not be pulled by what lies there
        where = line[:, None] + across[:, None] * normal[:, None]
        columns = np.clip(np.rint(where[..., 0]).astype(int), 0, width - 1)
        rows = np.clip(np.rint(where[..., 1]).astype(int), 0, height - 1)
        positions = [where[..., 1], where[..., 0]]
        profile = ndi.map_coordinates(strength, positions, order=1, mode="nearest")
        profile = np.where(nearest[rows, columns] == number, profile, 0.0) * seen[part, None]
        spacing = max(float(np.median(np.linalg.norm(np.diff(line, axis=0), axis=1))), 1e-3)
        along = max(3.0, 6.0 / pixel_size)  # px, over which dots are smoothed out
        profile = ndi.gaussian_filter1d(profile, along / spacing, axis=0, mode="nearest")
        # a strong dot must not pull all of the line, and an offset as large as the reach costs 0.3
        usual = np.sqrt(np.mean(profile.max(axis=1) ** 2)) + 1e-9
        gain = np.minimum(profile / usual, 1.5) - 0.3 * (across / across[-1]) ** 2
        path = across[_best_path(np.ascontiguousarray(gain) * spacing, 2.0 / spacing)]
        offsets[part] = ndi.gaussian_filter1d(path, 3.0 / spacing, mode="nearest")
        normals[part] = normal
    return offsets, normals


@compiled()
def _best_path(gain: np.ndarray, bend: float) -> np.ndarray:
    """Index at each of n points, with the largest sum of (n, k) gains less the cost of bends."""
    n, k = gain.shape
    before = np.zeros((n, k), np.int8)
    total = gain[0].copy()
    for i in range(1, n):
        following = np.empty(k)
        for j in range(k):
            best, way = -np.inf, 0
            for move in range(-2, 3):
                if 0 <= j + move < k:
                    value = total[j + move] - bend * move * move
                    if value > best:
                        best, way = value, move
            following[j] = best + gain[i, j]
            before[i, j] = way
        total = following
    path = np.empty(n, np.int64)
    j = int(np.argmax(total))
    for i in range(n - 1, -1, -1):
        path[i] = j
        j += before[i, j]
    return path
