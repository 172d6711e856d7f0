"""The disc of a whole scan, and how it wanders from position to position."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import ArrayLike
from scipy import ndimage

from hyperspy_stereo.image.bad_pixels import filled
from hyperspy_stereo.image.medians import median_of_squares
from hyperspy_stereo.image.sampling import shifted_linearly
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.threads import one_blas_thread
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.cleaning.blocks import block_edges
from hyperspy_stereo.scan.cleaning.survey import block_sums
from hyperspy_stereo.scan.dead_pixels import find_dead_pixels, without_hot_pixels
from hyperspy_stereo.scan.direct_reading import untouched_file
from hyperspy_stereo.scan.disc import Disc, fit_disc, fit_rim

if TYPE_CHECKING:
    from dask.array import Array

MAX_CENTROID_OFFSET = 0.05  # disc radii, of the bright area of an evenly lit disc
# Disc radii. More motion darkens views; a half dark disc seems to move as the foil bends.
MAX_MOTION, MAX_MOTION_OF_HALF_DARK = 0.03, 0.08
MAX_FITTED_RADIUS_PX = 36.0
RIM_HALF_WIDTH = 0.2  # disc radii
MAX_RIM_RESIDUAL = 0.25  # of a part that is the shifted mean pattern, relative to its contrast


@dataclass(frozen=True, eq=False)
class ScanParts:
    """Sums of the patterns over parts of a scan, in which the disc and its descan are found.

    Attributes
    ----------
    places
        (n, 2) middle of each part, x and y, from -0.5 to 0.5 over the scan.
    sums, mean
        (n, H, W) float64 sums of the patterns, and (H, W) mean pattern of the whole scan.
    shape
        Rows and columns of the scan.
    """

    places: np.ndarray
    sums: np.ndarray
    mean: np.ndarray
    shape: tuple[int, int]


def moving_disc(
    disc: Disc, parts: ScanParts | None, vacuum: np.ndarray | Array | None, mean: np.ndarray | None
) -> tuple[Disc, np.ndarray | None]:
    """Return the disc in the middle of a scan and its descan, which needs the scan's `parts`.

    `disc` is that of the `vacuum` if there is one, else that of the scan's `mean` pattern.
    """
    plane = None
    if parts is not None and vacuum is not None and vacuum.ndim == 4:
        disc, plane = fit_moving_disc(sum_parts(vacuum), disc, parts.shape)

    # The disc of a vacuum pattern must agree with that of the scan, if the scan shows one.
    own = _disc_if_any(mean) if vacuum is not None and mean is not None else None
    if own is not None:
        shift = np.hypot(*np.subtract(own.centre, disc.centre))
        least, wider = max(1.0, 0.05 * disc.radius), abs(own.radius - disc.radius)
        if wider > max(least, 2 * own.edge_width) and own.visible == 1:
            raise ValueError(
                f"The disc has a radius of {own.radius:.1f} px in the scan but of "
                f"{disc.radius:.1f} px in the vacuum pattern, which would make all depths wrong by "
                f"{wider / own.radius:.0%}. Give a vacuum pattern of the scan's own camera length, "
                "or none."
            )
        if shift >= least >= wider:
            report_doubt(
                f"The disc lies {shift:.1f} px away from that of the vacuum pattern: its position "
                "is taken from the scan, its size and edge from the vacuum.",
                CalibrationWarning,
                DoubtCode.VACUUM_DIFFERS,
            )
            disc = replace(disc, centre=own.centre)

    if parts is not None and plane is None:
        sharpened, plane = fit_moving_disc(parts, disc)
        disc = sharpened if vacuum is None else disc  # that of a vacuum pattern is sharp already
    return disc, plane


def mean_pattern(frames: np.ndarray | Array) -> np.ndarray:
    """Mean over all navigation axes, without a float copy of the stack."""
    if frames.ndim == 4 and untouched_file(frames) is not None:
        return sum_parts(frames).mean
    total = frames.sum(axis=tuple(range(frames.ndim - 2)), dtype=np.float64)
    return np.asarray(total) / (int(np.prod(frames.shape[:-2])) or 1)


def fit_descan(
    frames: np.ndarray | Array, disc: Disc, scan_shape: tuple[int, int] | None = None
) -> np.ndarray:
    """Fit the plane along which the disc wanders: `sum_parts`, then `fit_moving_disc`.

    Parameters
    ----------
    frames, disc, scan_shape
        As for these two functions, whose errors it raises.

    Returns
    -------
    (2, 3) float64
        centre(ix, iy) = disc.centre + D[:, :2] @ (ix - (Nx-1)/2, iy - (Ny-1)/2). The last column is
        0: `disc` is by definition the disc of the middle of the scan.

    Examples
    --------
    >>> y, x = np.mgrid[:32, :32]
    >>> still = np.broadcast_to(100.0 * (np.hypot(x - 15, y - 16) < 9), (4, 4, 32, 32))
    >>> bool(np.abs(fit_descan(still, fit_disc(still[0, 0]))).max() < 1e-6)
    True
    """
    return fit_moving_disc(sum_parts(frames), disc, scan_shape)[1]


def sum_parts(frames: np.ndarray | Array, bins: int = 8) -> ScanParts:
    """Sum the patterns of a scan over `bins` x `bins` parts, in one pass over the data.

    Parameters
    ----------
    frames
        (Ny, Nx, H, W) patterns, NumPy or dask: the scan itself or a vacuum scan.
    bins
        Parts along each side of the scan; fewer are made where there are few electrons.

    Raises
    ------
    ValueError
        If `frames` is not a 4-D scan.

    Examples
    --------
    >>> len(sum_parts(np.ones((16, 16, 4, 4))).sums)
    4
    """
    if getattr(frames, "ndim", 0) != 4 or min(frames.shape) < 1:
        raise ValueError(
            "fit_descan needs a scan of patterns (Ny, Nx, H, W); got shape "
            f"{getattr(frames, 'shape', None)}. A series of frames without a scan has no descan: "
            "skip this step, or reshape the series to its scan."
        )
    return parts_of(block_sums(frames, bins), frames.shape[:2])


def parts_of(
    grid: np.ndarray, shape: tuple[int, int], bad: np.ndarray | None = None, dark_level: float = 0.0
) -> ScanParts:
    """Return the parts of a scan from its `block_sums`, without `bad` pixels and dark level."""
    ny, nx = shape
    y_edges, x_edges = (block_edges(n, count) for n, count in zip(shape, grid.shape, strict=False))
    n_patterns = np.outer(np.diff(y_edges), np.diff(x_edges))
    grid = grid - dark_level * n_patterns[..., None, None]
    if bad is not None and bad.any():
        nearest = ndimage.distance_transform_edt(bad, return_distances=False, return_indices=True)
        grid = grid[:, :, nearest[0], nearest[1]]
    middles = ((edges[1:] + edges[:-1] - 1) / 2 for edges in (x_edges, y_edges))
    places = np.stack(np.meshgrid(*middles), axis=-1)
    # fewer and larger parts where their counts are too few to find a rim in
    while (count := len(grid) * len(grid[0])) > 4 and grid.sum() / count < 1e5:
        down, across = (2 if n > 2 and n % 2 == 0 else 1 for n in grid.shape[:2])
        if down == across == 1:
            break
        merged = (len(grid) // down, down, len(grid[0]) // across, across)
        places = places.reshape(*merged, 2).mean(axis=(1, 3))
        grid = grid.reshape(*merged, *grid.shape[2:]).sum(axis=(1, 3))
    # in units of the whole scan, so that a coarse vacuum scan serves a fine one
    places = (places.reshape(-1, 2) + 0.5) / (nx, ny) - 0.5
    patterns = grid.reshape(-1, *grid.shape[2:])
    return ScanParts(places, patterns, patterns.sum(axis=0) / (ny * nx), (ny, nx))


@one_blas_thread()
def fit_moving_disc(
    parts: ScanParts, disc: Disc, scan_shape: tuple[int, int] | None = None
) -> tuple[Disc, np.ndarray]:
    """Locate the disc in each part of a scan, and fit a plane to its centres robustly.

    Parameters
    ----------
    parts, disc
        From `sum_parts`, and from `fit_disc` of the mean pattern.
    scan_shape
        Rows and columns of the scan that the plane is for, if `parts` are of a coarser or finer
        scan over the same field of view.

    Returns
    -------
    Disc
        That of the middle of the scan: `disc` itself unless it moves by more than its rim is wide,
        else that of the mean pattern without the smear of the descan.
    (2, 3) float64
        The plane, see `fit_descan`.

    Raises
    ------
    ValueError
        If the disc is found in too few parts of the scan.

    Examples
    --------
    >>> y, x = np.mgrid[:64, :64]
    >>> scan = np.stack([[100.0 * (np.hypot(x - 25 - i, y - 32) < 16)] * 2 for i in range(16)], 1)
    >>> disc, plane = fit_moving_disc(sum_parts(scan), fit_disc(scan.mean((0, 1))))
    >>> round(disc.radius), float(plane[0, 0].round(1))
    (16, 1.0)
    """
    rows, columns = parts.shape if scan_shape is None else scan_shape
    dead = find_dead_pixels(parts.sums.mean(axis=0))
    sums = _repaired(parts.sums, dead)
    centres, min_parts = _circles_of_parts(sums, disc, dead)[:, :2], max(3, 0.5 * len(sums))
    if np.isfinite(centres).all(axis=1).sum() < min_parts:
        centres = _registered_centres(sums, disc)
    good = np.isfinite(centres).all(axis=1)
    if good.sum() < min_parts:
        raise ValueError(
            f"The disc was found in only {good.sum()} of {len(sums)} parts of the scan. Check the "
            f"disc (centre {disc.centre}, radius {disc.radius:.1f} px), pass a vacuum scan, or "
            "do without descan (descan=False)."
        )
    # slopes and offset of a plane, outliers given little weight
    places, centres = parts.places[good], centres[good]
    design = np.column_stack([places, np.ones(len(places))])
    design[:, :2] *= np.ptp(places, axis=0) > 0  # one row or column has no slope across it
    weight = np.ones((len(places), 1))
    for _ in range(10):
        fitted = np.linalg.lstsq(design * weight, centres * weight, rcond=None)[0]
        off = np.linalg.norm(centres - design @ fitted, axis=1)
        weight = 1 / np.sqrt(1 + (off / (3 * np.median(off) + 1e-9)) ** 2)[:, None]
    slopes = fitted[:2].T
    moves = parts.places @ slopes.T
    if 2 * np.abs(moves).max() > disc.edge_width:
        # `disc` may be sharper than both: that of a vacuum pattern
        before, after = _disc_if_any(sums.mean(axis=0)), _disc_if_any(_moved_back(sums, moves))
        width = np.inf if after is None else after.edge_width
        if before is not None and width > 1.2 * before.edge_width:
            slopes = np.zeros((2, 2))  # moving back blurs the disc: the motion was noise
        elif after is not None and all(width < d.edge_width for d in (disc, before) if d):
            disc = after
    # The residual that neighbouring parts share (rms); their noise is independent.
    rest = centres - places @ slopes.T
    rest -= np.median(rest, axis=0)
    distance = np.linalg.norm(places[:, None] - places, axis=2)
    np.fill_diagonal(distance, np.inf)
    one, other = np.nonzero(distance < 1.1 * distance.min())
    uneven = np.sqrt(max(np.mean(np.sum(rest[one] * rest[other], axis=1)), 0.0))
    is_even = _is_evenly_lit(sums.mean(axis=0), disc)
    if uneven > disc.radius * (MAX_MOTION if is_even else MAX_MOTION_OF_HALF_DARK):
        report_doubt(
            f"The disc moves during the scan by {uneven:.1f} px (rms) about the plane that "
            "the detectors follow: views get dark where the rim reaches a detector. Calibrate a "
            "part of the scan, s.inav[...], or place detectors far from the rim (positions=...).",
            CalibrationWarning,
        )
    return disc, np.column_stack([slopes / (columns, rows), np.zeros(2)])


def steady_mean(parts: ScanParts, plane: np.ndarray, odd: np.ndarray) -> np.ndarray:
    """Mean pattern of a scan without the smear of its descan, as in the middle of the scan.

    Parameters
    ----------
    parts, plane
        From `sum_parts` and `fit_moving_disc`.
    odd
        (H, W) bool, dead pixels: they do not move with the disc, and are filled first.

    Examples
    --------
    >>> y, x = np.mgrid[:32, :32]
    >>> scan = np.stack([[1e4 * (np.hypot(x - 8 - i, y - 16) < 6)] * 8 for i in range(16)], 1)
    >>> pattern = steady_mean(sum_parts(scan), np.array([[1.0, 0, 0], [0, 0, 0]]), x < 0)
    >>> int((pattern[16] > 2e3).sum())
    12
    """
    moves = parts.places @ (np.asarray(plane, float)[:, :2] * parts.shape[::-1]).T
    sums = _repaired(parts.sums, np.asarray(odd, bool))
    return _moved_back(sums, moves) * len(sums) / np.prod(parts.shape)


def _disc_if_any(pattern: np.ndarray) -> Disc | None:
    try:
        return fit_disc(pattern)
    except ValueError:  # no rim is clear
        return None


def _moved_back(sums: np.ndarray, moves: np.ndarray) -> np.ndarray:
    """Mean of the parts of a scan, each moved back by (x, y) px."""
    total = np.zeros(sums.shape[1:])
    for pattern, move in zip(sums, moves, strict=True):
        total += shifted_linearly(pattern, -move)
    return total / len(sums)


def _repaired(sums: np.ndarray, dead: np.ndarray) -> np.ndarray:
    """Return the patterns (n, H, W) of the parts of a scan without NaN and dead pixels."""
    if not np.isfinite(sums).all():
        sums = np.nan_to_num(sums)
    return np.stack([filled(pattern, dead) for pattern in sums]) if dead.any() else sums


def _circles_of_parts(sums: np.ndarray, disc: Disc, dead: np.ndarray) -> np.ndarray:
    """Return the `_shifted_circle` (n, 4) of each part; a large disc is binned first."""
    binning = int(np.ceil(disc.radius / MAX_FITTED_RADIUS_PX))
    height, width = (n // binning for n in dead.shape)

    def binned(image: np.ndarray) -> np.ndarray:
        blocks = image[: height * binning, : width * binning].reshape(height, binning, -1, binning)
        return blocks.sum(axis=1).sum(axis=2)

    x, y = (np.add(disc.centre, 0.5) / binning - 0.5).tolist()
    small = replace(disc, centre=(x, y), radius=disc.radius / binning)
    small = replace(small, edge_width=disc.edge_width / binning)
    small_dead = binned(dead) > binning**2 / 2
    parts = [without_hot_pixels(binned(part)) for part in sums]
    is_even = _is_evenly_lit(np.mean(parts, axis=0), small)
    starts = [_bright_circle(part, small) if is_even else (x, y, small.radius) for part in parts]
    pairs = zip(parts, starts, strict=True)
    circles = binning * np.stack([_shifted_circle(*pair, small, small_dead) for pair in pairs])
    circles[:, :2] += (binning - 1) / 2
    return circles


def _registered_centres(sums: np.ndarray, disc: Disc) -> np.ndarray:
    """Return the centre (n, 2) of each part by its shift against the mean, or NaN if unlike it.

    Near a zone axis, diffracted discs and dark bands make the rim no circle.
    """
    mean = sums.mean(axis=0)
    y, x = np.indices(mean.shape)
    from_centre = np.hypot(x - disc.centre[0], y - disc.centre[1]) / disc.radius
    on_rim = np.abs(from_centre - 1) < RIM_HALF_WIDTH
    down, right = np.gradient(mean)
    design = np.column_stack([-right[on_rim], -down[on_rim], mean[on_rim]])
    rims = sums[:, on_rim].T
    fitted = np.linalg.lstsq(design, rims, rcond=None)[0]
    is_alike = (rims - design @ fitted).std(axis=0) < MAX_RIM_RESIDUAL * rims.std(axis=0)
    shifts = fitted[:2] / np.where(is_alike, fitted[2], np.nan)
    return disc.centre + shifts.T


def _is_evenly_lit(pattern: np.ndarray, disc: Disc) -> bool:
    """Return whether the bright area shows the centre; under a small probe, one half is dark."""
    offset = _bright_circle(pattern, disc)[:2] - disc.centre
    return bool(np.hypot(*offset) < MAX_CENTROID_OFFSET * disc.radius)


def _bright_circle(pattern: np.ndarray, disc: Disc) -> np.ndarray:
    """Return centre and radius of the bright area about a disc; those of the disc if unsure."""
    rows, columns = np.indices(pattern.shape, dtype=float)
    radii = np.hypot(columns - disc.centre[0], rows - disc.centre[1]) / disc.radius
    circle = np.array([*disc.centre, disc.radius])
    if disc.visible < 1 or not (radii < 0.8).any():
        return circle
    bright = median_of_squares(pattern, 3) > 0.5 * np.median(pattern[radii < 0.8])
    near = bright & (radii < 1.5)
    if near.any():
        centroid = np.array([columns[near].mean(), rows[near].mean()])
        if np.hypot(*(centroid - disc.centre)) < 0.5 * disc.radius:
            # the mean over a disc that moves is larger than the disc
            circle[:] = *centroid, min(disc.radius, np.sqrt(near.sum() / np.pi))
    return circle


def _shifted_circle(
    clean: np.ndarray, circle: ArrayLike, disc: Disc, dead: np.ndarray
) -> np.ndarray:
    """Centre, radius and edge width of the disc near a `circle`; NaN where it is not found."""
    radius = disc.radius
    rows, columns = np.indices(clean.shape, dtype=float)
    inside = np.hypot(columns - disc.centre[0], rows - disc.centre[1]) < 0.8 * radius
    if not inside.any() or clean[inside].mean() <= 0:
        return np.full(4, np.nan)
    start = np.append(circle, max(disc.edge_width, 0.3))
    # noise moves the disc of a part by more than the tolerance
    fitted, _ = fit_rim(clean, start, dead, waves=4, most=6000, tolerance=3e-3)
    nearby = np.hypot(*(fitted[:2] - start[:2])) < 0.3 * radius
    return fitted if nearby and 0.7 < fitted[2] / start[2] < 1.4 else np.full(4, np.nan)
