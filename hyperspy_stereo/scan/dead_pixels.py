"""What a detector fails to record: dead and hot pixels, seams between chips, lost frames."""

from __future__ import annotations

import numpy as np
from scipy import ndimage

from hyperspy_stereo.image.bad_pixels import filled
from hyperspy_stereo.image.medians import median_of_squares

WIDEST_SEAM = 8  # px
_FACTOR = 2.0  # between the counts of a dead or hot pixel and of its neighbours
_LEAST = 0.3  # of the disc's brightness: darker pixels do no harm
_SURE = 6.0  # standard deviations of the noise
_ROUGHNESS = np.outer([1, -2, 1], [1.0, -2, 1])  # blind to ramps and rims, not to noise


def find_dead_pixels(pattern: np.ndarray) -> np.ndarray:
    """Find the pixels of a mean pattern that would disturb a virtual detector.

    Pixels and small spots are compared with those around them, rows and columns with those on both
    sides. Only differences that are large compared with the brightness of the disc count.

    Parameters
    ----------
    pattern
        (H, W) mean or sum over many frames.

    Returns
    -------
    (H, W) bool
        True where a pixel counts less than half or more than twice of what it should, or is NaN.

    Examples
    --------
    >>> pattern = np.full((16, 16), 100.0)
    >>> pattern[5, 9] = 0
    >>> np.argwhere(find_dead_pixels(pattern))
    array([[5, 9]])
    """
    image = np.asarray(pattern, dtype=np.float64)
    lost = ~np.isfinite(image)
    if min(image.shape) < 8 or lost.all():
        return lost
    image = filled(image, lost)
    middle = median_of_squares(image, 5)
    level = bright_level(middle)
    # in the brighter half, where the noise is that of the disc
    rough = ndimage.convolve(image, _ROUGHNESS, mode="nearest")[middle > 0.5 * level]
    noise = 1.4826 * float(np.median(np.abs(rough))) / 6 if rough.size else 0.0
    least = max(_LEAST * level, _SURE * noise)
    if not least > 0:
        return lost
    seams = np.zeros(image.shape, bool)
    seams[_dead_rows(image, least)] = True
    seams[:, _dead_rows(image.T, least)] = True
    # single pixels and spots: far above or below all but two of the eight around them
    image = filled(image, seams)
    ring = np.array([[1, 1, 1], [1, 0, 1], [1, 1, 1]], bool)
    low = ndimage.rank_filter(image, 2, footprint=ring, mode="nearest")
    high = ndimage.rank_filter(image, 5, footprint=ring, mode="nearest")
    dead = (image < low / _FACTOR) & (low - image > least)
    hot = (image > high * _FACTOR) & (image - high > least)
    return lost | seams | dead | hot


def dead_for_moving_masks(
    odd: np.ndarray, descan: np.ndarray | None, scan_shape: tuple[int, int]
) -> np.ndarray:
    """Pixels of masks, (H, W) bool, that meet a dead pixel somewhere in the scan.

    Masks follow the disc while dead pixels stay where they are. Leaving out all that meet one keeps
    the sensitivity of a detector the same at each position.

    Parameters
    ----------
    odd
        (H, W) bool, True at the dead pixels of the detector.
    descan, scan_shape
        (2, 3) plane from `fit_descan` or None, and (Ny, Nx).

    Examples
    --------
    >>> dead = np.arange(7)[None] == 3
    >>> dead_for_moving_masks(dead, np.array([[0.5, 0, 0], [0, 0, 0]]), (1, 5)).astype(int)
    array([[0, 0, 1, 1, 1, 0, 0]])
    """
    dead = np.asarray(odd, bool)
    if descan is None or not dead.any():
        return dead
    iy, ix = np.indices(scan_shape)
    position = np.stack([ix - (scan_shape[1] - 1) / 2, iy - (scan_shape[0] - 1) / 2], axis=-1)
    shift = position.reshape(-1, 2) @ np.asarray(descan, float)[:, :2].T
    # soft masks move by fractions of a pixel and then spread over both neighbours
    around = np.floor(shift + 0.01), np.ceil(shift - 0.01)
    moves = np.unique([a[:, 0] + 1j * b[:, 1] for a in around for b in around])  # x + iy
    rows, columns = np.nonzero(dead)
    met = np.zeros(dead.shape, bool)
    for move in moves:
        y, x = rows - int(move.imag), columns - int(move.real)
        inside = (y >= 0) & (y < dead.shape[0]) & (x >= 0) & (x < dead.shape[1])
        met[y[inside], x[inside]] = True
    return met


def without_hot_pixels(image: np.ndarray) -> np.ndarray:
    """Replace pixels that stand far above or below all of their neighbourhood."""
    middle = median_of_squares(image, 5)
    level, floor = bright_level(middle), np.percentile(middle, 3)
    # a rim pixel differs from its median by less than the whole step of the rim
    spread = 1.2 * (level - floor) + 6 * np.sqrt(np.maximum(middle, 0))
    return np.where(np.abs(image - middle) > np.maximum(spread, 1e-12), middle, image)


def bright_level(image: np.ndarray) -> float:
    """Level that some twenty pixels reach: the smallest disc, not a speck."""
    return float(np.partition(image, -20, axis=None)[-20])


def _dead_rows(image: np.ndarray, least: float) -> np.ndarray:
    """(H,) rows that count too few or too many over their whole length, up to WIDEST_SEAM."""
    found = np.zeros(len(image), bool)
    lit = image > least
    count = lit.sum(axis=1)
    for width in range(1, WIDEST_SEAM + 1):
        above = np.arange(len(image) - width - 1)
        below = above + width + 1
        both = lit[above] & lit[below]
        shared = both.sum(axis=1)
        possible = shared >= np.maximum(8, 0.7 * np.maximum(count[above], count[below]))
        # between two discs that nearly touch, both widen away from the gap; a seam does not
        outer = count.take(above - 3, mode="clip"), count.take(below + 3, mode="clip")
        possible &= np.minimum(outer[0] - count[above], outer[1] - count[below]) <= 0.1 * shared
        above, below, both = above[possible], below[possible], both[possible]
        between = above[:, None] + 1 + np.arange(width)
        expected = 0.5 * (image[above] + image[below])[:, None]
        for wrong in (image[between] < expected / _FACTOR, image[between] > expected * _FACTOR):
            fraction = (wrong & both[:, None]).sum(axis=2) / shared[possible, None]
            found[between[fraction.min(axis=1) > 0.9]] = True
    return found


def lost_frames(views: np.ndarray) -> np.ndarray:
    """(Ny, Nx) bool: the positions at which all views (V, Ny, Nx) hold next to nothing."""
    total = views.sum(axis=0, dtype=np.float64)
    lost = total <= 0.02 * total.mean()
    recorded = total[~lost]
    if not lost.any() or recorded.size < 2:
        return np.zeros(total.shape, bool)
    # Where counts are within five standard deviations of none, frames are empty by chance.
    noise = np.diff(recorded).std() / np.sqrt(2)
    return lost & (np.median(recorded) > 5 * noise)


def without_lost_frames(views: np.ndarray) -> np.ndarray:
    """Fill lost frames of a scan from their neighbours, as their edges would be taken for lines.

    Parameters
    ----------
    views
        (V, Ny, Nx) sums of counts, from `project`; returned as they are if nothing is lost.

    Examples
    --------
    >>> without_lost_frames(np.array([[[9.0, 0.0, 9.0]]])).round()
    array([[[9., 9., 9.]]])
    """
    lost = lost_frames(views)
    if not lost.any():
        return views
    return np.stack([filled(view, lost) for view in views]).astype(views.dtype, copy=False)


def describe_lost_frames(lost: np.ndarray) -> str:
    """Say which frames of a scan are empty, and how to crop them off where they end it.

    Parameters
    ----------
    lost
        (Ny, Nx) bool, from `lost_frames`.

    Examples
    --------
    >>> describe_lost_frames(np.indices((6, 4))[0] >= 4)
    'Empty patterns in the scan: 8 of 24 (rows: 4 to 5). Crop it, s.inav[:, :4].'
    """
    whole = np.all(lost, axis=1)
    rows, single = np.flatnonzero(whole), np.argwhere(lost & ~whole[:, None])
    where = []
    if rows.size:
        runs = np.split(rows, np.flatnonzero(np.diff(rows) > 1) + 1)
        where.append(
            "rows: " + listed([f"{r[0]} to {r[-1]}" if len(r) > 1 else r[0] for r in runs])
        )
    if len(single):
        where.append("positions (x, y): " + listed([(int(x), int(y)) for y, x in single]))
    text = f"Empty patterns in the scan: {lost.sum()} of {lost.size} ({'; '.join(where)})."
    recorded = np.flatnonzero(~whole)
    first, last = recorded[0], recorded[-1] + 1
    if last - first == len(lost):
        return text
    return f"{text} Crop it, s.inav[:, {first or ''}:{last if last < len(lost) else ''}]."


def listed(items: list) -> str:
    """The first three items, for a message."""
    return ", ".join(str(item) for item in items[:3]) + (" ..." if len(items) > 3 else "")
