"""Registration of two views by their lines, where corners are few or change with the tilt."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np
from scipy import fft, sparse
from scipy import ndimage as ndi
from scipy.linalg import block_diag
from scipy.spatial import cKDTree
from skimage.measure import label
from skimage.morphology import skeletonize

from hyperspy_stereo.geometry.affine import apply_affine, rotation_affine
from hyperspy_stereo.registration.similarity import (
    Displacements,
    feature_matches,
    row_similarity_by_ransac,
    similarity_by_ransac,
)


@dataclass(frozen=True)
class LineLimits:
    """How the lines of two views are overlaid; chosen on simulated pairs."""

    step: int = 2  # px of the views per pixel of the grid that is correlated
    blur: float = 2.0  # px of that grid by which parallax and a coarse rotation may separate lines
    farthest: float = 0.4  # of the frame, largest shift
    # share of the lines that must meet: single lines cross somewhere in any two views
    least: float = 0.3
    separation: int = 16  # px of the grid, beyond which the second-best shift is a rival
    block: int = 128  # px, longest piece of line with one affine disparity
    shift_prior: float = 20.0  # px, spread of disparity
    slope_prior: float = 0.1  # spread of the disparity's gradient along a line
    tolerance: float = 0.012  # of the frame: parallax that one rigid fit must tolerate
    feature_sigma: float = 1.0  # px of the working grid, error of a SIFT position
    elsewhere: float = 0.04  # of the frame: features this far from the lines' fit are misleading


LIMITS = LineLimits()


DIRECTIONS = 4  # maps over which lines are distributed by their direction
ROTATIONS = np.arange(-10.0, 10.1, 1.0)  # degrees
DISTINCT = 1.5  # overlap over the next best, above which lines fit in one way only
DEEP = 0.07  # of the frame, largest horizontal parallax in a deep scene
VARIANCE = 4 * 0.8**2  # px² of a point of a centre line: four neighbours share an error of 0.8 px

# Points (N, 2) of centre lines, their normals (N, 2), and the piece of line that each belongs to.
Lines = tuple[np.ndarray, np.ndarray, np.ndarray]


class Overlay(NamedTuple):
    """The best overlay of two sets of lines."""

    # (2, 3): Rotation and shift, left to right, px.
    matrix: np.ndarray
    # Overlap relative to that at the best rival shift: near 1 for views of different areas, above
    # `DISTINCT` where the fit is unique, 0 where few of the lines meet at all.
    distinct: float
    # Overlap relative to the best one without a rotation.
    rotation_gain: float


def overlay_lines(
    left: tuple[np.ndarray, ...], right: tuple[np.ndarray, ...], shape: tuple[int, int]
) -> Overlay:
    """Find the rotation and shift that map the lines of one view onto those of the other."""
    if not (len(left[0]) and len(right[0])):
        return Overlay(np.eye(2, 3), 0.0, 1.0)
    size = fft.next_fast_len(
        int(np.ceil((1 + LIMITS.farthest) * max(shape) / LIMITS.step)), real=True
    )
    centre = (np.array(shape[::-1]) - 1) / 2
    blur = ndi.fourier_gaussian(np.ones((size, size // 2 + 1), np.float32), LIMITS.blur, size)
    there = _unit_spectra(_drawn(right[0] - centre, right[1], size), blur).conj()
    shifts = LIMITS.step * size * fft.fftfreq(size)
    allowed = (np.abs(shifts)[:, None] < LIMITS.farthest * shape[0]) & (
        np.abs(shifts) < LIMITS.farthest * shape[1]
    )
    # the smaller the common area, the fewer lines can meet in it
    common = (1 - np.abs(shifts)[:, None] / shape[0]) * (1 - np.abs(shifts) / shape[1])
    weight = np.where(allowed, 1 / np.sqrt(np.maximum(common, 0.3)), 0).astype(np.float32)
    best, most, found, upright = np.zeros_like(weight), 0.0, (0.0, 0, 0), 1e-9
    for degrees in ROTATIONS:
        rotation = rotation_affine(degrees)[:, :2]
        maps = _drawn(left[0] @ rotation.T - rotation @ centre, left[1] @ rotation.T, size)
        product = (_unit_spectra(maps, blur) * there).sum(axis=0).conj()
        overlap = fft.irfft2(product, s=(size, size)) * weight
        top = np.unravel_index(int(overlap.argmax()), overlap.shape)
        if overlap[top] > most:
            most, found = float(overlap[top]), (degrees, int(top[0]), int(top[1]))
        best = np.maximum(best, overlap)
        if degrees == 0:
            upright = max(float(overlap.max()), upright)
    if most < LIMITS.least:
        return Overlay(np.eye(2, 3), 0.0, 1.0)
    degrees, row, column = found
    far = np.maximum(_around(row, size)[:, None], _around(column, size)) > LIMITS.separation
    rotation = rotation_affine(degrees)[:, :2]
    shift = centre - rotation @ centre + (shifts[column], shifts[row])
    second = max(float(best[far].max()), 1e-9)
    return Overlay(np.c_[rotation, shift], most / second, most / upright)


def _around(index: int, size: int) -> np.ndarray:
    """Distance of all indices of a periodic axis from one of them."""
    away = np.abs(np.arange(size) - index)
    return np.minimum(away, size - away)


def _drawn(points: np.ndarray, normals: np.ndarray, size: int) -> np.ndarray:
    """Maps (DIRECTIONS, size, size) of points, one for each range of directions."""
    x, y = np.round(points.T / LIMITS.step).astype(int) % size
    direction = np.arctan2(normals[:, 1], normals[:, 0]) % np.pi / np.pi * DIRECTIONS
    lower = np.floor(direction).astype(int)
    maps = np.zeros((DIRECTIONS, size, size), np.float32)
    for channel, share in ((lower, 1 + lower - direction), (lower + 1, direction - lower)):
        np.add.at(maps, (channel % DIRECTIONS, y, x), share.astype(np.float32))
    return maps


def _unit_spectra(maps: np.ndarray, blur: np.ndarray) -> np.ndarray:
    """Return the real Fourier transforms of blurred maps, scaled as if these had a norm of 1."""
    spectra = fft.rfft2(maps)
    spectra *= blur
    # Parseval's theorem. Each column but the first stands for two; the last is blurred away.
    power = 2 * np.vdot(spectra, spectra).real - (np.abs(spectra[..., 0]) ** 2).sum()
    spectra *= maps.shape[-1] / np.sqrt(power)
    return spectra


class LineFit(NamedTuple):
    """A similarity that was fitted to lines."""

    matrix: np.ndarray  # (2, 3)
    azimuth: float  # of the parallax in the right view, degrees
    agreement: float  # of the lines, from 0 (nothing was fitted) to 1
    misfit: np.ndarray = np.zeros(1)  # of each piece of line


def thinned(lines: Lines, n_points: int) -> Lines:
    """Every n-th point, so that about ``n_points`` are left."""
    step = max(1, len(lines[0]) // n_points)
    points, normals, piece = (values[::step] for values in lines)
    return points, normals, np.unique(piece, return_inverse=True)[1].ravel()


class Pieces:
    """Sums over the points of each piece of line."""

    def __init__(self, piece: np.ndarray) -> None:
        self.piece, self.size = piece, np.bincount(piece)[piece]
        self._sums = sparse.csr_array((np.ones(len(piece)), (piece, np.arange(len(piece)))))

    def summed(self, values: np.ndarray) -> np.ndarray:
        """(P, ...) from (N, ...)."""
        return (self._sums @ values.reshape(len(values), -1)).reshape(-1, *values.shape[1:])

    def affine_terms(self, points: np.ndarray) -> np.ndarray:
        """(N, 3): 1, and x and y from the centre of the point's piece."""
        centres = self.summed(points)[self.piece] / self.size[:, None]
        return np.column_stack([np.ones(len(points)), points - centres])


def line_points(mask: np.ndarray) -> Lines:
    """Centre-line points of a mask, their normals, and the piece each belongs to."""
    centre = skeletonize(mask)
    neighbours = ndi.convolve(centre.astype(int), np.ones((3, 3), int), mode="constant") - 1
    pieces = label(centre & (neighbours <= 2), connectivity=2)
    ys, xs = np.nonzero(pieces)
    block = (ys // LIMITS.block) * (mask.shape[1] // LIMITS.block + 1) + xs // LIMITS.block
    _, piece, count = np.unique(
        np.c_[pieces[ys, xs], block], axis=0, return_inverse=True, return_counts=True
    )
    piece = piece.ravel()
    keep = count[piece] >= 10
    points, piece = np.c_[xs, ys][keep].astype(float), piece[keep]
    if len(points) == 0:
        return points, points.copy(), piece
    piece = np.unique(piece, return_inverse=True)[1]
    near = cKDTree(np.c_[points, 1e4 * piece]).query(np.c_[points, 1e4 * piece], k=9)[1]
    around = points[near] - points[near].mean(axis=1, keepdims=True)
    normals = np.linalg.eigh(np.einsum("nki,nkj->nij", around, around))[1][:, :, 0]
    smooth = points[near].mean(axis=1)
    points = points + np.sum((smooth - points) * normals, axis=1, keepdims=True) * normals
    return points, normals, piece


def refine_by_lines(
    left: Lines,
    right: Lines,
    matrix: np.ndarray,
    azimuth: float,
    information: np.ndarray,
    azimuth_sigma: float = 1e-3,
    judged: np.ndarray | None = None,
) -> LineFit:
    """Iterative closest point fit, with a free affine parallax for each piece of line."""
    points, normals, piece = left
    nothing = LineFit(np.asarray(matrix, float), azimuth, 0.0)
    if min(len(points), len(right[0])) < 30:
        return nothing
    tree, pieces, angle = cKDTree(right[0]), Pieces(piece), np.radians(azimuth)
    terms, (x, y), parallax = pieces.affine_terms(points), points.T, np.zeros(len(points))
    a, b, tx, ty = start = np.array([matrix[0, 0], matrix[1, 0], matrix[0, 2], matrix[1, 2]])
    # Five unknowns are shared: a, b, tx, ty and the change of the azimuth. Each piece has three.
    shared_prior = block_diag(information, np.radians(azimuth_sigma) ** -2)
    own_prior = np.diag([LIMITS.shift_prior**-2, LIMITS.slope_prior**-2, LIMITS.slope_prior**-2])
    for limit in (14, 14, 10, 10, 8, 8, 6, 6, 5, 5, 4, 4, 4, 4, 3, 3, 3, 3):  # px
        along, linear = np.array([np.cos(angle), np.sin(angle)]), np.array([[a, b], [-b, a]])
        moved = points @ linear + (tx, ty) + parallax[:, None] * along
        distance, index = tree.query(moved)
        target, normal = right[0][index], right[1][index]
        facing = np.abs(np.sum(normals @ linear * normal, axis=1)) > 0.85
        off = np.sum((moved - target) * normal, axis=1)
        found = (distance < limit) & facing
        if found.sum() < 30:
            return nothing
        weight = found / (1 + (off / (0.25 * limit)) ** 2) / VARIANCE

        nx, ny = normal.T
        by_azimuth = parallax * (normal @ (-along[1], along[0]))
        shared = [nx * x + ny * y, -nx * y + ny * x, nx, ny, by_azimuth]
        own = (normal @ along)[:, None] * terms
        rows = np.column_stack([*shared, np.sum(target * normal, axis=1)])
        # The unknowns of the pieces are eliminated from the normal equations (Schur complement).
        weighted = (weight[:, None] * own)[:, :, None]
        mixed = pieces.summed(weighted * rows[:, None])
        parts = np.linalg.solve(pieces.summed(weighted * own[:, None]) + own_prior, mixed)
        system = (weight * rows.T) @ rows - mixed.reshape(-1, 6).T @ parts.reshape(-1, 6)
        right_side = system[:5, 5] + shared_prior @ (*start, 0)
        value = np.linalg.solve(system[:5, :5] + shared_prior, right_side)
        a, b, tx, ty, change = value
        angle += float(np.clip(change, -0.1, 0.1))
        parallax = np.sum((parts[:, :, 5] - parts[:, :, :5] @ value)[piece] * terms, axis=1)
    refined = np.array([[a, -b, tx], [b, a, ty]])
    loss = np.where(facing, np.minimum(np.hypot(off, distance / 4) / 2, 1), 1.0)
    counts = np.ones(len(points)) if judged is None or not judged.any() else judged.astype(float)
    agreement = float(1 - np.average(loss, weights=counts))
    return LineFit(refined, float(np.degrees(angle)), agreement, np.bincount(piece, loss * counts))


class NoAgreementError(ValueError):
    """Neither the features nor the overlaid lines of two images agree on one transform."""


def first_fit(
    left: np.ndarray,
    right: np.ndarray,
    lines: Sequence[tuple[np.ndarray, ...]],
    min_inliers: int,
    seed: int,
) -> tuple[np.ndarray, Displacements, int]:
    """The similarity that features agree on, or else lines; its features, and all matches."""
    points, targets = feature_matches(left, right)
    size = max(left.shape)
    matrix, inliers = similarity_by_ransac(
        points, targets, threshold=LIMITS.tolerance * size, seed=seed
    )
    deep, deep_inliers = row_similarity_by_ransac(
        points, targets, across=LIMITS.tolerance / 2 * size, along=DEEP * size, seed=seed
    )
    if deep_inliers.sum() > 1.2 * inliers.sum() + 2:
        matrix, inliers = deep, deep_inliers
    overlay, distinct, _ = overlay_lines(lines[0][:2], lines[1][:2], left.shape)
    centre = (np.array(left.shape[::-1]) - 1) / 2
    distance = np.hypot(*(apply_affine(matrix, centre) - apply_affine(overlay, centre)))
    few = inliers.sum() < min_inliers
    if distinct > DISTINCT and (few or distance > LIMITS.elsewhere * size):
        matrix = overlay
        inliers = (
            np.hypot(*(targets - apply_affine(overlay, points)).T) < 2 * LIMITS.tolerance * size
        )
    elif few:
        raise NoAgreementError(
            f"The two images could not be aligned: of {len(points)} feature matches only "
            f"{inliers.sum()} agree with one rotation, scale and shift; at least {min_inliers} are "
            "needed, or lines that fit in one way only. Check that both show the same area at the "
            "same magnification and with similar contrast; crop them to the common area, or bin "
            "noisy images (for example image.rebin(scale=(2, 2))) and try again."
        )
    errors = np.tile(LIMITS.feature_sigma**2 * np.eye(2), (int(inliers.sum()), 1, 1))
    return matrix, Displacements(points[inliers], targets[inliers], errors), len(points)
