"""Views along a line: straightened strips that follow the line's image in each view."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from numpy.typing import ArrayLike
from scipy import ndimage as ndi

from hyperspy_stereo.image.smoothing import gaussian
from hyperspy_stereo.lines.binning import binned
from hyperspy_stereo.lines.fit.reprojection import Reprojection
from hyperspy_stereo.runtime.compiled import compiled

# px on each side of a line that are compared; farther out the images of neighbours begin.
HALF_WIDTH = 4
# Standard deviation of white noise in a cubic B-spline whose coefficients are pixels: its square,
# the sum of the squared weights, is 0.48 along each axis on average.
SPLINE_NOISE = 0.48


@dataclass(frozen=True, eq=False)
class FlatViews:
    """V views relative to the mean of their surroundings, minus 1."""

    # (V, H + 3, W + 3) float32: Coefficients, with a rim of 1 px before and 2 px behind; the
    # second smoothed by 1 px more.
    fine: np.ndarray
    coarse: np.ndarray
    # (V, H, W) bool: Pixels whose neighbourhood holds data, so that smoothing brings in nothing
    # extrapolated.
    there: np.ndarray
    # Standard deviation that white noise leaves in the fine ones.
    noise: float


@dataclass(frozen=True, eq=False)
class OtherLines:
    """Lines that lie on the pixels of V views."""

    # (V, H, W) float32: Least and greatest depth of the lines within 3 px, px; infinite where
    # there is none.
    nearest: np.ndarray
    farthest: np.ndarray
    # Difference of depth, px, from which on a line is another one, which moves against this one.
    tolerance: float


@dataclass(frozen=True, eq=False)
class Strips:
    """Strips of V views along a line; D px across it, n points along it."""

    # (V, D, n) float32: Of the views, and their derivatives by depth, per px; 0 where nothing is
    # seen.
    values: np.ndarray
    slopes: np.ndarray
    # (V, D, n) float32: 1 where views show the strip, 0 elsewhere.
    seen: np.ndarray


def real_views(views: ArrayLike, number: int) -> np.ndarray:
    """Views as (V, H, W) float64, after checks of type, shape and number; any level will do."""
    if np.iscomplexobj(views):
        raise TypeError("Views are real images; take the modulus or the intensity first.")
    images = np.asarray(views, dtype=np.float64)
    if images.ndim != 3:
        raise ValueError(
            f"Views are one (views, H, W) array; an array of shape {images.shape} was given."
        )
    if len(images) != number:
        raise ValueError(f"{len(images)} views came with {number} incidences; each needs one.")
    return images


def flat_views(views: ArrayLike | FlatViews, number: int, binning: int = 1) -> FlatViews:
    """Divide the surroundings out of views (V, H, W) of a number of incidences."""
    if isinstance(views, FlatViews):
        return views
    images = binned(real_views(views, number), binning)
    shape = (len(images), images.shape[1] + 3, images.shape[2] + 3)
    fine, coarse = np.empty(shape, np.float32), np.empty(shape, np.float32)
    there, rough = np.isfinite(images), []
    for v, view in enumerate(images):
        known = there[v]
        values = view[known]
        if values.size == 0 or values.min() == values.max():
            what = "holds one value only" if values.size else "holds no finite pixel"
            raise ValueError(
                f"view {v} {what}, and lines cannot be fitted to it: leave it out, or take the "
                "depths as matched, reconstruct(refine=None)."
            )
        scale = float(np.median(values))
        if scale <= 0:
            view, scale = 1.0 + 0.1 * (view - values.mean()) / values.std(), 1.0
        # Over 10 px, twice what images of lines measure across.
        # A wild pixel must not darken what lies around it.
        relative = np.where(known, np.clip(view / scale, -10.0, 10.0), 0.0)
        share = 1.0 if known.all() else np.maximum(gaussian(known, 10.0), 1e-3)
        flat = np.where(known, relative / np.maximum(gaussian(relative, 10.0) / share, 0.01) - 1, 0)
        # Second differences along both axes are blind to lines.
        bend = np.diff(np.diff(flat, n=2, axis=0), n=2, axis=1)
        if not known.all():
            there[v] = ndi.binary_erosion(known, iterations=2, border_value=1)
            inner = there[v, 1:-1, 1:-1]
            bend = bend[inner] if inner.any() else bend
        rough.append(1.4826 * np.median(np.abs(bend)) / 6.0)
        fine[v] = np.pad(flat, (1, 2), mode="edge")
        coarse[v] = np.pad(gaussian(flat, 1.1), (1, 2), mode="edge")
    noise = max(float(np.sqrt(np.mean(np.square(rough)))) * SPLINE_NOISE, 1e-6)
    return FlatViews(fine, coarse, there, noise)


def strip_places(
    base: np.ndarray, normal: np.ndarray, depth: np.ndarray, seen: Reprojection
) -> np.ndarray:
    """(V, D, n, 2) x, y in each view of the strips along a line at a depth (n,), px."""
    across = np.arange(-HALF_WIDTH, HALF_WIDTH + 1.0)[:, None, None]
    moved = seen.parallax[:, None] * depth[:, None] + seen.offset[:, None]
    return (base + across * normal) @ seen.plane.swapaxes(1, 2)[:, None] + moved[:, None]


def strips_along(
    coefficients: np.ndarray,
    there: np.ndarray,
    line: tuple[np.ndarray, np.ndarray, np.ndarray],
    seen: Reprojection,
    towards: np.ndarray | None = None,
    others: OtherLines | None = None,
) -> Strips:
    """Read views at the positions of :func:`strip_places`; `line` is its base, normal and depth."""
    none = np.zeros((0, 0, 0), np.float32)
    hidden = OtherLines(none, none, 0.0) if others is None else others
    along = np.zeros((0, 2)) if towards is None else towards
    frame = (seen.plane, seen.parallax, seen.offset)
    # numba would compile the kernel again for each combination of memory layouts.
    geometry = [np.ascontiguousarray(array) for array in (*line, *frame)]
    shape = len(there), 2 * HALF_WIDTH + 1, len(line[0])
    out = tuple(np.zeros((3, *shape), np.float32))
    _read(
        coefficients,
        there,
        *geometry,
        np.ascontiguousarray(along, np.float32),
        (hidden.nearest, hidden.farthest, hidden.tolerance),
        out,
    )
    return Strips(*out)


@compiled(nogil=True, fastmath=True, error_model="numpy")
def _read(coefficients, there, base, normal, depth, plane, parallax, offset, towards, hidden, out):
    low, high, tolerance = hidden
    values, slopes, seen = out
    _, height, width = there.shape
    size, stride = coefficients.shape[1:]
    flat = coefficients.reshape(-1)
    third, two_thirds, half = np.float32(1 / 6), np.float32(2 / 3), np.float32(0.5)
    one, two, more = np.float32(1), np.float32(2), np.float32(1.5)
    for v, d, i in np.ndindex(values.shape):
        x0, y0 = base[i, 0], base[i, 1]
        x0, y0 = x0 + (d - HALF_WIDTH) * normal[i, 0], y0 + (d - HALF_WIDTH) * normal[i, 1]
        x = plane[v, 0, 0] * x0 + plane[v, 0, 1] * y0 + parallax[v, 0] * depth[i] + offset[v, 0]
        y = plane[v, 1, 0] * x0 + plane[v, 1, 1] * y0 + parallax[v, 1] * depth[i] + offset[v, 1]
        if not (x >= 0 and y >= 0 and x <= width - 1 and y <= height - 1):
            continue
        row, column = int(y + 0.5), int(x + 0.5)
        if not there[v, row, column]:
            continue
        if len(low) and low[v, row, column] < depth[i] - tolerance:
            continue
        if len(low) and high[v, row, column] > depth[i] + tolerance:
            continue
        left, top = int(x), int(y)
        p, q = np.float32(x - left), np.float32(y - top)
        r, s = one - p, one - q
        # Weights of the four pixels around a position, along x and along y.
        a0, a3 = third * r * r * r, third * p * p * p
        a1, a2 = two_thirds - p * p * (one - half * p), two_thirds - r * r * (one - half * r)
        b0, b3 = third * s * s * s, third * q * q * q
        b1, b2 = two_thirds - q * q * (one - half * q), two_thirds - s * s * (one - half * s)
        # One flat array: a view of a row would cost more than its four pixels.
        a = (v * size + top) * stride + left
        b, c, e = a + stride, a + 2 * stride, a + 3 * stride
        columns = (
            b0 * flat[a] + b1 * flat[b] + b2 * flat[c] + b3 * flat[e],
            b0 * flat[a + 1] + b1 * flat[b + 1] + b2 * flat[c + 1] + b3 * flat[e + 1],
            b0 * flat[a + 2] + b1 * flat[b + 2] + b2 * flat[c + 2] + b3 * flat[e + 2],
            b0 * flat[a + 3] + b1 * flat[b + 3] + b2 * flat[c + 3] + b3 * flat[e + 3],
        )
        values[v, d, i] = a0 * columns[0] + a1 * columns[1] + a2 * columns[2] + a3 * columns[3]
        seen[v, d, i] = one
        if len(towards) == 0:
            continue
        right = p * (more * p - two) * columns[1] - half * r * r * columns[0]
        right += r * (two - more * r) * columns[2] + half * p * p * columns[3]
        slope = towards[v, 0] * right
        if towards[v, 1] != 0:
            b0, b3 = -half * s * s, half * q * q
            b1, b2 = q * (more * q - two), s * (two - more * s)
            down = a0 * (b0 * flat[a] + b1 * flat[b] + b2 * flat[c] + b3 * flat[e])
            a, b, c, e = a + 1, b + 1, c + 1, e + 1
            down += a1 * (b0 * flat[a] + b1 * flat[b] + b2 * flat[c] + b3 * flat[e])
            a, b, c, e = a + 1, b + 1, c + 1, e + 1
            down += a2 * (b0 * flat[a] + b1 * flat[b] + b2 * flat[c] + b3 * flat[e])
            a, b, c, e = a + 1, b + 1, c + 1, e + 1
            down += a3 * (b0 * flat[a] + b1 * flat[b] + b2 * flat[c] + b3 * flat[e])
            slope += towards[v, 1] * down
        slopes[v, d, i] = slope


def lines_on_pixels(
    lines: list[np.ndarray], geometry: Reprojection, shape: tuple[int, ...], disparity: float
) -> OtherLines:
    """Lay lines on the pixels of views; others move against them from a `disparity` (px) on."""
    low = np.full((len(geometry.across), *shape), np.inf, np.float32)
    high = np.full(low.shape, -np.inf, np.float32)
    points = np.concatenate([*lines, np.zeros((0, 3))])
    places = np.einsum("vij,nj->vni", geometry.plane, points[:, :2]) + geometry.offset[:, None]
    _paint(places + geometry.parallax[:, None] * points[:, 2:], points[:, 2], low, high)
    return OtherLines(low, high, disparity / geometry.per_depth)


@compiled(nogil=True, error_model="numpy")
def _paint(places, depth, low, high):
    height, width = low.shape[1:]
    for v, i in np.ndindex(places.shape[:2]):
        x, y = int(np.floor(places[v, i, 0] + 0.5)), int(np.floor(places[v, i, 1] + 0.5))
        for row in range(max(y - 3, 0), min(y + 4, height)):
            for column in range(max(x - 3, 0), min(x + 4, width)):
                if (row - y) ** 2 + (column - x) ** 2 <= 9:
                    low[v, row, column] = min(low[v, row, column], depth[i])
                    high[v, row, column] = max(high[v, row, column], depth[i])
