"""Similarity transform between two images of one area, in the presence of parallax."""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

import numpy as np
from numpy.lib.stride_tricks import sliding_window_view
from scipy import ndimage as ndi
from scipy.signal import fftconvolve
from skimage.feature import SIFT, match_descriptors
from skimage.measure import ransac
from skimage.transform import SimilarityTransform

from hyperspy_stereo.geometry.affine import apply_affine, rotation_affine
from hyperspy_stereo.image.ground import high_pass


@dataclass(frozen=True)
class SimilarityLimits:
    """How windows are compared and fitted; lengths are px of the working grid."""

    half: int = 24  # half width of a window
    step: int = 14  # between windows
    least_correlation: float = 0.5
    student_nu: float = 3.0  # tails of the window displacements: about one in ten is wrong
    overlap: float = 12.0  # windows that cover the same part of the image
    sigma_floor: float = 0.2  # no image supports a smaller scatter
    batch: int = 32  # windows that are correlated together: they fit into a CPU's cache


LIMITS = SimilarityLimits()


class Displacements(NamedTuple):
    """Points (N, 2) of the left image, their targets in the right one, and errors (N, 2, 2)."""

    points: np.ndarray
    targets: np.ndarray
    covariance: np.ndarray


class ScatterFit(NamedTuple):
    """A similarity, the scatter along the parallax (px), and the information on (a, b, tx, ty)."""

    matrix: np.ndarray
    sigma_along: float
    information: np.ndarray


def normalise(image: np.ndarray) -> np.ndarray:
    """Flatten an image: local mean 0, local spread 1, clipped to ±3."""
    detail = high_pass(np.asarray(image, dtype=np.float32), 12.0)
    # remove scan-line noise: a clipped mean over long stretches of rows spares the specimen
    size = 2 * (image.shape[1] // 8) + 1
    detail = detail - ndi.uniform_filter1d(
        np.clip(detail, *np.percentile(detail, (10, 90))), size, axis=1, mode="nearest"
    )
    spread = np.sqrt(ndi.gaussian_filter(detail * detail, 24.0, mode="nearest"))
    floor = 0.3 * np.median(spread)
    flat = detail / np.maximum(spread, floor if floor > 0 else 1.0)
    return ndi.gaussian_filter(np.clip(flat, -3, 3), 0.7, mode="nearest")


def feature_matches(left: np.ndarray, right: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """SIFT features of two normalised images that are each other's best match."""
    found = []
    for image in (left, right):
        sift = SIFT(upsampling=1, c_dog=0.004)
        try:
            sift.detect_and_extract((image + 3) / 6)
        except RuntimeError:  # scikit-image's way of saying "no feature at all"
            return np.zeros((0, 2)), np.zeros((0, 2))
        found.append(sift)
    pairs = match_descriptors(
        found[0].descriptors, found[1].descriptors, max_ratio=0.9, cross_check=True
    )
    return (
        found[0].positions[pairs[:, 0], ::-1].astype(float),
        found[1].positions[pairs[:, 1], ::-1].astype(float),
    )


def similarity_by_ransac(
    points: np.ndarray, targets: np.ndarray, threshold: float, seed: int = 0
) -> tuple[np.ndarray, np.ndarray]:
    """The similarity most matches agree with, and which ones do."""
    nothing = np.eye(3)[:2], np.zeros(len(points), bool)
    if len(points) < 3:
        return nothing

    def plausible(model, *data) -> bool:
        return bool(np.isfinite(model.params).all() and 0.8 < model.scale < 1.25)

    model, inliers = ransac(
        (points, targets),
        SimilarityTransform,
        min_samples=2,
        residual_threshold=threshold,
        is_model_valid=plausible,
        max_trials=4000,
        rng=seed,
    )
    if inliers is None or not np.any(inliers):
        return nothing
    return np.asarray(model.params)[:2], inliers


def row_similarity_by_ransac(
    points: np.ndarray, targets: np.ndarray, across: float, along: float, seed: int = 0
) -> tuple[np.ndarray, np.ndarray]:
    """The similarity most matches agree with when features move freely along the rows."""
    nothing = np.eye(2, 3), np.zeros(len(points), bool)
    if len(points) < 4:
        return nothing
    trials = np.random.default_rng(seed).integers(0, len(points), (6000, 3))
    rows = np.dstack([points[trials], np.ones(trials.shape)])
    usable = np.abs(np.linalg.det(rows)) > 50.0  # twice the triangle's area, px²
    trials, rows = trials[usable], rows[usable]
    b, a, ty = np.linalg.solve(rows, targets[trials][..., 1:])[..., 0].T
    usable = (np.abs(np.hypot(a, b) - 1) < 0.12) & (np.abs(b) < 0.3)
    if not usable.any():
        return nothing
    a, b, ty, trials = a[usable], b[usable], ty[usable], trials[usable]
    x, y = points.T
    horizontal = targets[:, 0] - a[:, None] * x + b[:, None] * y
    tx = np.median(np.take_along_axis(horizontal, trials, axis=1), axis=1)
    off = targets[:, 1] - b[:, None] * x - a[:, None] * y - ty[:, None]
    agree = (np.abs(off) < across) & (np.abs(horizontal - tx[:, None]) < along)
    best = int(agree.sum(axis=1).argmax())
    matrix = np.array([[a[best], -b[best], tx[best]], [b[best], a[best], ty[best]]])
    return matrix, agree[best]


def warp(
    image: np.ndarray, matrix: np.ndarray, shape: tuple[int, int], order: int = 1
) -> np.ndarray:
    """Sample ``image`` at ``matrix @ (x, y, 1)`` for each pixel of a new (H, W) grid."""
    matrix = np.asarray(matrix, dtype=float)
    swapped = matrix[::-1, [1, 0]]  # SciPy counts (row, column)
    return ndi.affine_transform(
        image, swapped, offset=matrix[::-1, 2], output_shape=shape, order=order, mode="nearest"
    )


def rotation_of(matrix: np.ndarray) -> float:
    """Rotation of a similarity, degrees."""
    return float(np.degrees(np.arctan2(matrix[1, 0], matrix[0, 0])))


def fit_with_scatter(
    data: Displacements, start: np.ndarray, azimuth: float, prior: np.ndarray
) -> ScatterFit:
    """Robust similarity of points that scatter more along `azimuth` (degrees) than across it."""
    # All is solved in the axes of the parallax, in which the common scatter is diagonal.
    axes = rotation_affine(azimuth)[:, :2]
    x, y = data.points.T
    one, zero = np.ones_like(x), np.zeros_like(x)
    design = axes.T @ np.array([[x, -y, one, zero], [y, x, zero, one]]).transpose(2, 0, 1)
    targets, covariance = data.targets @ axes, axes.T @ data.covariance @ axes
    precision = LIMITS.overlap * prior  # of (a, b, tx, ty) about the identity
    residual = targets - apply_affine(start, data.points) @ axes
    # Started from one spread for both axes, a depth that grows along the tilt axis would become a
    # rotation, from which the fit does not recover.
    spread = 1.48 * np.median(np.abs(residual - np.median(residual, axis=0)), axis=0)
    scatter = np.maximum(spread, LIMITS.sigma_floor) ** 2
    for _ in range(60):  # expectation-maximisation with Student's t
        inverse = np.linalg.inv(covariance + np.diag(scatter))
        distance = np.einsum("ni,nij,nj->n", residual, inverse, residual)
        weights = (LIMITS.student_nu + 2) / (LIMITS.student_nu + distance)
        weighted = (weights[:, None, None] * inverse @ design).reshape(-1, 4)
        normal = weighted.T @ design.reshape(-1, 4) + np.diag(precision)
        value = np.linalg.solve(normal, weighted.T @ targets.ravel() + precision * (1, 0, 0, 0))
        residual = targets - design @ value
        common = scatter * np.einsum("nij,nj->ni", inverse, residual)
        unknown = scatter - scatter**2 * np.einsum("nii->ni", inverse)
        scatter = np.mean(weights[:, None] * common**2 + unknown, axis=0) + 1e-12
    a, b, tx, ty = value
    along = max(float(np.sqrt(scatter[0])), LIMITS.sigma_floor)
    return ScatterFit(np.array([[a, -b, tx], [b, a, ty]]), along, normal / LIMITS.overlap)


def _correlations(windows: np.ndarray, areas: np.ndarray) -> np.ndarray:
    """Correlation coefficient of each window at every position in its search area."""
    size = windows[0].size
    windows = windows - windows.mean(axis=(1, 2), keepdims=True)
    areas = areas - areas.mean(axis=(1, 2), keepdims=True)
    product = fftconvolve(areas, windows[:, ::-1, ::-1], mode="valid", axes=(1, 2))
    square = _sums(areas**2, windows.shape[1:]) - _sums(areas, windows.shape[1:]) ** 2 / size
    square *= np.sum(windows**2, axis=(1, 2), dtype=float)[:, None, None]
    return np.where(square > 1e-6 * size**2, product / np.sqrt(np.maximum(square, 1e-12)), 0.0)


def _sums(areas: np.ndarray, shape: tuple[int, int]) -> np.ndarray:
    """Sums over all rectangles of one shape, from integral images."""
    total = np.pad(areas, ((0, 0), (1, 0), (1, 0))).cumsum(axis=1, dtype=float).cumsum(axis=2)
    h, w = shape
    return total[:, h:, w:] - total[:, :-h, w:] - total[:, h:, :-w] + total[:, :-h, :-w]


def _peak(score: np.ndarray) -> tuple[np.ndarray, np.ndarray, float] | None:
    """Sub-pixel position (x, y from the centre), curvature (2, 2) and height of the peak."""
    i, j = np.unravel_index(int(np.argmax(score)), score.shape)
    if not (0 < i < score.shape[0] - 1 and 0 < j < score.shape[1] - 1):
        return None
    c = score[i - 1 : i + 2, j - 1 : j + 2].astype(float)
    mixed = (c[2, 2] + c[0, 0] - c[2, 0] - c[0, 2]) / 4
    xx, yy = c[1, 2] + c[1, 0] - 2 * c[1, 1], c[2, 1] + c[0, 1] - 2 * c[1, 1]
    curve = -np.array([[xx, mixed], [mixed, yy]])
    if np.linalg.eigvalsh(curve)[0] <= 1e-4:
        return None
    shift = np.linalg.solve(curve, [(c[1, 2] - c[1, 0]) / 2, (c[2, 1] - c[0, 1]) / 2])
    if np.abs(shift).max() > 1:
        return None
    centre = (np.array(score.shape[::-1]) - 1) / 2
    return np.array([j, i]) - centre + shift, curve, float(c[1, 1])


def local_displacements(
    left: np.ndarray, right: np.ndarray, matrix: np.ndarray, search: tuple[int, int]
) -> Displacements:
    """Find windows of the left image in the right one, within `search` px of their prediction."""
    (height, width), half = left.shape, LIMITS.half
    mx, my = half + search[0], half + search[1]
    if width <= 2 * mx or height <= 2 * my:
        return Displacements(np.empty((0, 2)), np.empty((0, 2)), np.empty((0, 2, 2)))
    ys, xs = np.mgrid[my : height - my : LIMITS.step, mx : width - mx : LIMITS.step]
    centres = np.c_[xs.ravel(), ys.ravel()]
    corners = apply_affine(matrix, centres[:, None] + [[-mx, -my], [mx, -my], [-mx, my], [mx, my]])
    centres = centres[((corners >= 0) & (corners <= (width - 1, height - 1))).all(axis=(1, 2))]
    windows = sliding_window_view(left, (2 * half + 1,) * 2)
    areas = sliding_window_view(warp(right, matrix, left.shape), (2 * my + 1, 2 * mx + 1))
    x, y = centres.T
    centres = centres[windows[y - half, x - half].std(axis=(1, 2)) >= 0.1]
    found, shifts, covariance = [], [], []
    # a window of n independent pixels: variance of the position = (1 - c²) / (c · curvature · n)
    n_free = (2 * half + 1) ** 2 / 9
    for first in range(0, len(centres), LIMITS.batch):
        some = centres[first : first + LIMITS.batch]
        x, y = some.T
        scores = _correlations(windows[y - half, x - half], areas[y - my, x - mx])
        for centre, score in zip(some, scores, strict=True):
            peak = _peak(score)
            if peak is None or peak[2] < LIMITS.least_correlation:
                continue
            found.append(centre)
            shifts.append(peak[0])
            covariance.append((1 - peak[2] ** 2) / peak[2] / n_free * np.linalg.inv(peak[1]) * 2)
    points = np.reshape(found, (-1, 2)).astype(float)
    targets = apply_affine(matrix, points + np.reshape(shifts, (-1, 2)))
    return Displacements(points, targets, np.reshape(covariance, (-1, 2, 2)))
