"""Boundaries and traces: long, straight, thick or step-like things that are no dislocations."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import ndimage as ndi
from scipy.special import expit
from skimage.measure import label, regionprops
from skimage.morphology import skeletonize
from skimage.transform import hough_line, hough_line_peaks

from hyperspy_stereo.image.ridges import MAD, OrientedResponse, filter_bank, flatten, thin_ridges
from hyperspy_stereo.neural.tiles import binned


@dataclass(frozen=True)
class BoundaryLimits:
    """What makes a boundary or a trace; chosen on simulated views."""

    step: float = 0.25  # degrees between the directions that are tried
    # px from the straight line within which a pixel of a centre line belongs to it
    near: float = 1.25
    covered: float = 0.8  # share of the chord that has to be covered
    longest_gap: float = 0.12  # of the chord, that may be uncovered
    shortest: float = 0.4  # chord, as a share of the shorter side: shorter ones only cut a corner
    most: int = 24  # lines in one view
    widen: float = 2.5  # px to either side of the centre line that are taken with it
    doubt: float = 0.12  # mean probability of a boundary along a chord below which it stays a line
    coarse: int = 256  # px, shorter side of the picture on which boundaries are looked for
    flat: float = 0.06  # of the shorter side, sigma of the background that is taken off
    length: float = 0.07  # Gaussian sigma of the filter along the boundary, of the shorter side
    thin: float = 1.5  # px of the coarse picture, sigma across
    thick: float = 4.0
    seed: float = 7.0  # in units of the filter's noise
    grow: float = 4.0
    long: float = 0.35  # of the shorter side: shortest step or thick band
    thicker: float = 1.6  # a line so much wider than the others is a band ...
    thickest: float = 3.0  # px, ... if its sigma is at least this
    straight: float = 0.012  # rms distance from a straight line, of the length


LIMITS = BoundaryLimits()


def through_lines(
    probability: np.ndarray, boundary: np.ndarray, threshold: float = 0.25
) -> np.ndarray:
    """Find boundaries and traces among what runs straight through the whole view.

    A network sees no farther than its receptive field, in which a thin boundary, a slip trace and
    a straight dislocation look alike. Most dislocations end, bend or leave the foil before they
    have crossed a view; boundaries and traces do not. So what does is no dislocation, unless the
    network was sure that it is.

    Parameters
    ----------
    probability : (H, W) ndarray
        Of lines, 0 to 1.
    boundary : (H, W) ndarray
        Of boundaries, 0 to 1.
    threshold : float, default 0.25
        Above which a pixel takes part; the default is that of candidates.

    Returns
    -------
    (H, W) bool ndarray
        Pixels of lines that deviate by less than 1.25 px from a straight chord of the view and
        cover at least four fifths of it, where the mean of `boundary` is above 0.12.

    References
    ----------
    R. O. Duda, P. E. Hart, Commun. ACM 15 (1972) 11 (Hough transform).

    Examples
    --------
    >>> found = np.zeros((96, 96))
    >>> found[40:43, :] = found[60:63, 20:70] = 1.0
    >>> through = through_lines(found, 0.2 * found)
    >>> bool(through[41, 50]), bool(through[61, 50])
    (True, False)
    """
    called = np.asarray(probability) > threshold
    centre = skeletonize(called)
    result = np.zeros(called.shape, bool)
    if not centre.any():
        return result
    shorter = min(called.shape)
    if boundary[centre].sum() < LIMITS.doubt * LIMITS.covered * LIMITS.shortest * shorter:
        return result  # not enough for any chord; the rest takes time
    angles = np.deg2rad(np.arange(-90, 90, LIMITS.step))
    counts, angles, distances = hough_line(centre, angles)
    min_count = 0.5 * LIMITS.shortest * shorter
    if counts.max() <= min_count:
        return result
    _, tilts, offsets = hough_line_peaks(
        counts,
        angles,
        distances,
        min_distance=3,
        min_angle=6,
        threshold=min_count,
        num_peaks=LIMITS.most,
    )
    rows, columns = np.nonzero(centre)
    xy = np.column_stack([columns, rows]).astype(float)
    for tilt, offset in zip(tilts, offsets, strict=True):
        on = _on_chord(xy, tilt, offset, called.shape)
        if on is not None and boundary[rows[on], columns[on]].mean() >= LIMITS.doubt:
            result[rows[on], columns[on]] = True
    if not result.any():
        return result
    return called & (ndi.distance_transform_edt(~result) <= LIMITS.widen)


def _on_chord(
    xy: np.ndarray, tilt: float, offset: float, shape: tuple[int, ...]
) -> np.ndarray | None:
    """Pixels on the line near a Hough peak; None unless they cover its chord of the view."""
    on = np.abs(xy @ (np.cos(tilt), np.sin(tilt)) - offset) <= 2 * LIMITS.near
    for _ in range(3):
        if on.sum() < 10:
            return None
        middle = xy[on].mean(axis=0)
        direction = np.linalg.svd(xy[on] - middle, full_matrices=False)[2][0]
        on = np.abs((xy - middle) @ (-direction[1], direction[0])) <= LIMITS.near
    # Where the line enters and leaves the view, along itself.
    low, high = -np.inf, np.inf
    for at, step, size in zip(middle, direction, shape[::-1], strict=True):
        if abs(step) > 1e-9:
            ends = sorted((-at / step, (size - 1 - at) / step))
            low, high = max(low, ends[0]), min(high, ends[1])
    if on.sum() < 10 or high - low < LIMITS.shortest * min(shape):
        return None
    bins = np.isin(np.arange(np.ceil(high - low) + 1), np.rint((xy[on] - middle) @ direction - low))
    filled = ndi.binary_closing(np.pad(bins, 4, mode="edge"), np.ones(5))[4:-4]
    longest_gap = np.bincount(ndi.label(~filled)[0])[1:].max(initial=0)
    covered = filled.mean() >= LIMITS.covered and longest_gap <= LIMITS.longest_gap * (high - low)
    return on if covered else None


PARALLEL = np.radians(20)  # lines within a boundary and along it are taken for the boundary


def _straight_pieces(found: OrientedResponse, shortest: float, allowed: np.ndarray):
    """Straight, long, significant and mostly allowed ridges: list of (rows, columns, direction)."""
    labels = label(thin_ridges(found, LIMITS.grow), connectivity=2)
    pieces = []
    for region in regionprops(labels, intensity_image=found.score):
        if region.area < 0.6 * shortest:
            continue
        yx = region.coords
        if np.mean(found.score[yx[:, 0], yx[:, 1]] > LIMITS.seed) < 0.4:
            continue
        if np.mean(allowed[yx[:, 0], yx[:, 1]]) < 0.6:
            continue
        centred = yx - yx.mean(axis=0)
        values, vectors = np.linalg.eigh(centred.T @ centred / len(yx))
        length = np.ptp(centred @ vectors[:, 1])
        if length >= shortest and np.sqrt(max(values[0], 0)) < max(LIMITS.straight * length, 0.7):
            pieces.append((yx[:, 0], yx[:, 1], np.arctan2(vectors[0, 1], vectors[1, 1]) % np.pi))
    return pieces


def _responses(image: np.ndarray, sigma: float, length: float):
    """Line-like and step-like response of one width, in units of their noise."""
    even, odd, angles = filter_bank(image, sigma, length)
    noise = MAD * np.median(np.abs(even[:, ::2, ::2]), axis=(1, 2))
    noise = np.maximum(noise, np.median(noise) or 1.0).astype(np.float32)[:, None, None]
    step, line = np.abs(odd) / noise, (even - np.abs(odd)) / noise
    out = []
    for score in (line, step):
        best = score.argmax(axis=0)
        top = np.take_along_axis(score, best[None], 0)[0]
        size = np.full(top.shape, sigma, np.float32)
        out.append(OrientedResponse(top, angles[best].astype(np.float32), size))
    return out


def boundary_map(
    image: np.ndarray, width: np.ndarray, typical: float
) -> tuple[np.ndarray, np.ndarray]:
    """Where boundaries are, and their direction."""
    factor = max(1, round(min(image.shape) / LIMITS.coarse))
    small = binned(image, factor)
    short = min(small.shape)
    small = flatten(small, LIMITS.flat * short)
    length = max(LIMITS.length * short, 6.0)
    thin_line, step = _responses(small, LIMITS.thin, length)
    thick_line, _ = _responses(small, LIMITS.thick, length)
    # a line has a step on each flank, half as strong as the line itself
    nearby_line = ndi.maximum_filter(thin_line.score, 7)
    coarse_width = width[factor // 2 :: factor, factor // 2 :: factor]
    coarse_width = ndi.median_filter(coarse_width[: small.shape[0], : small.shape[1]], 3)
    pad = [(0, m - n) for m, n in zip(small.shape, coarse_width.shape, strict=True)]
    coarse_width = np.pad(coarse_width, pad, mode="edge")
    thick, band = (
        coarse_width >= LIMITS.thick,
        coarse_width >= max(LIMITS.thickest, LIMITS.thicker * typical),
    )
    centre = np.zeros(small.shape, bool)
    reach = np.zeros(small.shape, np.float32)
    angle = np.zeros(small.shape, np.float32)
    found = (
        (step, step.score > 1.2 * nearby_line, 2.5),
        (thick_line, thick & (thick_line.score > 1.2 * nearby_line), 1.5 * LIMITS.thick),
        (thin_line, band, 3.0),
    )
    for response, allowed, half_width in found:
        for rows, columns, direction in _straight_pieces(response, LIMITS.long * short, allowed):
            centre[rows, columns] = True
            reach[rows, columns] = np.maximum(reach[rows, columns], half_width)
            angle[rows, columns] = direction
    if not centre.any():
        return np.zeros(image.shape, np.float32), np.zeros(image.shape, np.float32)
    distance, (iy, ix) = ndi.distance_transform_edt(~centre, return_indices=True)
    soft = expit(2 * (reach[iy, ix] - distance))
    y, x = (
        np.minimum(np.arange(n) // factor, m - 1)
        for n, m in zip(image.shape, small.shape, strict=True)
    )
    where = np.ix_(y, x)
    return soft[where].astype(np.float32), angle[iy, ix][where]


def parallel_to_boundary(
    boundary: np.ndarray, direction: np.ndarray, angle: np.ndarray
) -> np.ndarray:
    """Pixels of a boundary whose line runs along it; lines that cross it are not among them."""
    turn = np.abs((angle - direction + np.pi / 2) % np.pi - np.pi / 2)
    return (boundary > 0.5) & (turn < PARALLEL)
