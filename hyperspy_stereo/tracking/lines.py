"""Follow dislocation lines from frame to frame, and measure the area that they sweep."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from numpy.typing import NDArray
from scipy.spatial import cKDTree

from hyperspy_stereo.geometry.polyline import evenly, point_lengths
from hyperspy_stereo.tracking.assignment import choose_links

SAMPLING_PX = 0.5
MAX_STRIDE_PX = 100
CLOSED_PX = 2.0  # between the ends of a loop


def link_lines(
    frames: Sequence[Sequence[NDArray]], reach: float, gap: int = 1
) -> tuple[list[NDArray[np.int64]], list[NDArray[np.float64]]]:
    """Give lines the same number in all frames.

    Parameters
    ----------
    frames : sequence of sequences of (N, 2) or (N, 3) ndarray
        Lines of each frame in px; they are linked by x and y.
    reach : float
        Farthest that a line moves between two frames, on average over its length.
    gap : int
        Frames in which a line may be missing. Default 1.

    Returns
    -------
    numbers : list of (lines,) int ndarray
        From 0 in the order in which they appear.
    swept : list of (lines,) ndarray
        Area between each line and where it was seen last; NaN where it is new.

    Examples
    --------
    >>> line = np.column_stack([np.arange(50.0), np.zeros(50)])
    >>> numbers, swept = link_lines([[line], [line + (0, 3)]], reach=10)
    >>> numbers[1].tolist(), swept[1].round().tolist()
    ([0], [147.0])
    """
    numbers, swept = [], []
    last: list[NDArray] = []
    seen: list[int] = []
    for frame, lines in enumerate(frames):
        found, area = np.full(len(lines), -1), np.full(len(lines), np.nan)
        alive = [k for k in range(len(last)) if frame - seen[k] <= gap + 1]
        if alive and len(lines):
            for row, column in _find_links([last[k] for k in alive], lines, reach):
                found[column] = alive[row]
                area[column] = swept_area(last[alive[row]], lines[column])
        for k, line in enumerate(lines):
            if found[k] < 0:
                found[k] = len(last)
                last.append(line)
                seen.append(frame)
            last[found[k]], seen[found[k]] = line, frame
        numbers.append(found)
        swept.append(area)
    return numbers, swept


def _find_links(old: Sequence[NDArray], new: Sequence[NDArray], reach: float) -> NDArray:
    """Return the indices (n, 2) of the old and the new lines that are the same."""
    before, after = ([cKDTree(evenly(line[:, :2], 1.0)) for line in side] for side in (old, new))
    # Lines within the reach on average have two points within it, and so two of these samples.
    stride = int(np.clip(reach / 2, 1, MAX_STRIDE_PX))
    samples = [[tree.data[::stride] for tree in side] for side in (before, after)]
    owners = [np.repeat(np.arange(len(side)), list(map(len, side))) for side in samples]
    first, second = (cKDTree(np.vstack(side)) for side in samples)
    near = first.sparse_distance_matrix(second, reach + 2 * stride, output_type="ndarray")
    pairs = np.unique(np.column_stack([owners[0][near["i"]], owners[1][near["j"]]]), axis=0)
    distances = np.array([_distance(before[row], after[column]) for row, column in pairs])
    return pairs[choose_links(pairs[:, 0], pairs[:, 1], distances, reach)]


def _distance(one: cKDTree, other: cKDTree) -> float:
    """Mean distance in the image of the shorter line from the longer one: a part is found again."""
    short, long = sorted((one, other), key=lambda tree: tree.n)
    return float(long.query(short.data)[0].mean())


def swept_area(before: NDArray, after: NDArray) -> float:
    """Area between two lines (N, 2) or (N, 3) in px, over the length that both have."""
    return swept_ribbon(before, after)[0]


def swept_ribbon(before: NDArray, after: NDArray) -> tuple[float, float]:
    """Return the area and the length of the ribbon between two lines, in px.

    Each piece of one line sweeps its length times its distance from the other, to whichever side.
    """
    before, after = evenly(before, SAMPLING_PX), evenly(after, SAMPLING_PX)
    area, length = np.mean([_swept_by(before, after), _swept_by(after, before)], axis=0)
    return float(area), float(length)


def _swept_by(line: NDArray, other: NDArray) -> tuple[float, float]:
    """Return the area that `line` sweeps on its way to `other`, and how much of it does."""
    nearest = cKDTree(other).query(line)[1]
    tangent = np.gradient(other, axis=0)[nearest]
    tangent /= np.maximum(np.linalg.norm(tangent, axis=1, keepdims=True), 1e-12)
    offset = line - other[nearest]
    along = np.sum(offset * tangent, axis=1)
    distance = np.linalg.norm(offset - along[:, None] * tangent, axis=1)
    # What lies beyond the other's end was not swept, but found or lost there.
    is_closed = np.linalg.norm(other[0] - other[-1]) < CLOSED_PX
    beyond = np.isin(nearest, (0, len(other) - 1)) & (np.abs(along) > SAMPLING_PX / 2)
    lengths = point_lengths(line, np.zeros(len(line))) * (is_closed | ~beyond)
    return float(lengths @ distance), float(lengths.sum())
