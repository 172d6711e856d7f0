"""Blur and shift stacks of images; outside they are 0.

The light field has a hundred views, each needed in a dozen planes. These kernels keep one image in
the processor's cache, and are several times faster than those of SciPy and PyTorch.
"""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.runtime.compiled import compiled, compiled_part

GAUSSIAN_RADIUS = 4.0  # sigmas
LANCZOS_RADIUS = 4  # px


def blur(images: np.ndarray, sigma: float, binning: int = 1) -> np.ndarray:
    """Blur images (..., H, W) by a Gaussian of `sigma` px, and bin them."""
    centre = (binning - 1) / 2
    first = int(np.ceil(centre - GAUSSIAN_RADIUS * sigma))
    distance = np.arange(first, binning - first) - centre
    taps = np.exp(-0.5 * (distance / sigma) ** 2) / (sigma * np.sqrt(2 * np.pi))
    height, width = images.shape[-2:]
    stack = np.ascontiguousarray(images, np.float32).reshape(-1, height * width)
    result = np.empty((len(stack), height // binning, width // binning), np.float32)
    buffers = np.zeros(width + 2 * len(taps), np.float32), np.empty(width, np.float32)
    _blur(stack, taps.astype(np.float32), first, binning, buffers, result)
    return result.reshape(*images.shape[:-2], *result.shape[1:])


def shifted_sums(
    views: np.ndarray, weights: np.ndarray, shift_x: np.ndarray, shift_y: np.ndarray, margin: int
) -> np.ndarray:
    """Return weighted sums (n, R, h, w) over the columns of shifted views, without a margin.

    Parameters
    ----------
    views : (R, C, H, W) float32 ndarray
        Images in rows and columns.
    weights : (n, R, C) ndarray
        Weight of each view in each of the sums.
    shift_x, shift_y : (R, C) and (R,) ndarray
        Shift of each view along x, and of each row of views along y, px.
    margin : int
        Pixels to leave out on all sides.
    """
    _, n_columns, height, width = views.shape
    kept_width = width - 2 * margin
    result = np.empty((*weights.shape[:2], height - 2 * margin, kept_width), np.float32)
    along_x, along_y = _lanczos(margin - shift_x), _lanczos(margin - shift_y)
    padding = margin + int(np.abs(shift_x).max()) + 2 * LANCZOS_RADIUS
    buffers = (
        np.zeros(width + 2 * padding, np.float32),
        np.empty(n_columns * kept_width, np.float32),
        np.empty((len(weights), height * kept_width), np.float32),
    )
    weights = np.ascontiguousarray(weights, np.float32)
    _shifted_sums(views, weights, along_x, along_y, buffers, result)
    return result


def _lanczos(positions: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Return the taps (..., n) that interpolate at positions, and the pixel of the first."""
    first = np.floor(positions).astype(np.int64) - LANCZOS_RADIUS + 1
    distance = first[..., None] + np.arange(2 * LANCZOS_RADIUS) - positions[..., None]
    taps = np.sinc(distance) * np.sinc(distance / LANCZOS_RADIUS)
    return (taps / taps.sum(axis=-1, keepdims=True)).astype(np.float32), first


# Counting the references to slices would take longer than the sums: the kernels get their buffers.


@compiled(nogil=True, _nrt=False, fastmath=True)
def _blur(images, taps, first, binning, buffers, result):
    padded, line = buffers
    width, margin = len(line), len(taps)
    height = images.shape[1] // width
    for number in range(len(images)):
        pixels = images[number]
        for y in range(result.shape[1]):
            top = binning * y + first
            inside = taps[max(-top, 0) : max(height - top, 0)]
            _correlate(pixels[max(top, 0) * width :], width, inside, padded[margin:-margin])
            out = result[number, y]
            _correlate(padded[margin + first :], 1, taps, out if binning == 1 else line)
            if binning > 1:
                for x in range(len(out)):
                    out[x] = line[binning * x]


@compiled(nogil=True, _nrt=False, fastmath=True)
def _shifted_sums(views, weights, along_x, along_y, buffers, result):
    taps_x, first_x = along_x
    taps_y, first_y = along_y
    padded, shifted, sums = buffers
    n_rows, n_columns, height, width = views.shape
    n_sums, _, kept_height, kept_width = result.shape
    margin = (len(padded) - width) // 2
    inner = padded[margin:-margin]
    for row in range(n_rows):
        for y in range(height):
            for column in range(n_columns):
                pixels = views[row, column, y]
                for x in range(width):
                    inner[x] = pixels[x]
                out = shifted[column * kept_width : (column + 1) * kept_width]
                _correlate(padded[margin + first_x[row, column] :], 1, taps_x[row, column], out)
            for k in range(n_sums):
                out = sums[k, y * kept_width : (y + 1) * kept_width]
                _correlate(shifted, kept_width, weights[k, row], out)
        for y in range(kept_height):
            top = y + first_y[row]
            inside = taps_y[row, max(-top, 0) : max(height - top, 0)]
            for k in range(n_sums):
                rows_below = sums[k, max(top, 0) * kept_width :]
                _correlate(rows_below, kept_width, inside, result[k, row, y])


@compiled_part(_nrt=False, fastmath=True)
def _correlate(values, stride, taps, out):
    """Set out[x] to the sum of taps[k] * values[x + k * stride], four taps in each pass."""
    for x in range(len(out)):
        out[x] = 0
    in_fours = len(taps) // 4 * 4
    for k in range(0, in_fours, 4):
        a, b = values[k * stride :], values[(k + 1) * stride :]
        c, d = values[(k + 2) * stride :], values[(k + 3) * stride :]
        wa, wb, wc, wd = taps[k], taps[k + 1], taps[k + 2], taps[k + 3]
        for x in range(len(out)):
            out[x] += wa * a[x] + wb * b[x] + wc * c[x] + wd * d[x]
    for k in range(in_fours, len(taps)):
        a, wa = values[k * stride :], taps[k]
        for x in range(len(out)):
            out[x] += wa * a[x]
