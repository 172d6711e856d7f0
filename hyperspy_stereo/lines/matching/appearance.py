"""How alike the surroundings of points look in two views: windows or learned descriptors."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
from scipy.ndimage import uniform_filter

from hyperspy_stereo.image.inputs.limits import LARGE_PIXELS
from hyperspy_stereo.image.smoothing import gaussian
from hyperspy_stereo.runtime.compiled import compiled, compiled_part
from hyperspy_stereo.weights.weight_files import file_of, load_weights, stamp_of

if TYPE_CHECKING:
    import torch


_MOST_PARTS = 16  # different parts of a pixel that shifts along a row may have


@compiled_part(fastmath=True, error_model="numpy")
def _corner(x, y, height, width):
    """Column and row of the first of four pixels about a point, and the weights of all four."""
    c, r = min(int(x), width - 2), min(int(y), height - 2)
    u, v = np.float32(x - c), np.float32(y - r)
    return c, r, (1 - u) * (1 - v), u * (1 - v), (1 - u) * v, u * v


@compiled_part(fastmath=True, error_model="numpy")
def _scale(out, square):
    factor = 1 / np.sqrt(max(square, np.float32(1e-12)))
    for k in range(out.size):
        out[k] *= factor


# Two loops for two orders in memory, so that each is compiled for its own.
@compiled_part(fastmath=True, error_model="numpy")
def _at(rows, x, y, out):
    """Unit vector between pixels, bilinear; the field is given as (H, C, W)."""
    height, channels, width = rows.shape
    c, r, a, b, d, e = _corner(x, y, height, width)
    square = np.float32(0)
    for k in range(channels):
        upper, lower = rows[r, k], rows[r + 1, k]
        out[k] = a * upper[c] + b * upper[c + 1] + d * lower[c] + e * lower[c + 1]
        square += out[k] * out[k]
    _scale(out[:channels], square)


@compiled_part(fastmath=True, error_model="numpy")
def _at_pixel(pixels, x, y, out):
    """As `_at`; the field is given as (H, W, C)."""
    height, width, channels = pixels.shape
    c, r, a, b, d, e = _corner(x, y, height, width)
    square = np.float32(0)
    for k in range(channels):
        upper = a * pixels[r, c, k] + b * pixels[r, c + 1, k]
        out[k] = upper + d * pixels[r + 1, c, k] + e * pixels[r + 1, c + 1, k]
        square += out[k] * out[k]
    _scale(out[:channels], square)


@compiled(nogil=True, fastmath=True, error_model="numpy")
def _cosines(ref, other, points, shifts):
    """Cosines for any shifts; fields are given as (H, W, C)."""
    height, width, channels = other.shape
    out = np.empty((points.shape[0], shifts.shape[0]), np.float32)
    here, there = np.empty(channels, np.float32), np.empty(channels, np.float32)
    for i in range(points.shape[0]):
        x0 = min(max(points[i, 0], 0.0), width - 1.0)
        y0 = min(max(points[i, 1], 0.0), height - 1.0)
        _at_pixel(ref, x0, y0, here)
        for k in range(shifts.shape[0]):
            x, y = x0 + shifts[k, 0], y0 + shifts[k, 1]
            if x < 0 or y < 0 or x > width - 1 or y > height - 1:
                out[i, k] = np.nan
                continue
            _at_pixel(other, x, y, there)
            total = np.float32(0)
            for c in range(channels):
                total += here[c] * there[c]
            out[i, k] = total
    return out


@compiled_part(fastmath=True, error_model="numpy")
def _between(upper, lower, v, first, out):
    """Row between two rows, from a column on."""
    w, n = 1 - v, out.shape[1]
    for k in range(upper.shape[0]):
        a, b, row = upper[k][first : first + n], lower[k][first : first + n], out[k]
        for c in range(n):
            row[c] = w * a[c] + v * b[c]


@compiled_part(fastmath=True, error_model="numpy")
def _products(row, here, dot, square, mixed):
    """Products of each column of a row with a vector, with itself, and with the next column."""
    n = row.shape[1]
    dot[:] = 0
    square[:] = 0
    mixed[:] = 0
    # Four channels at once, so that the sums are loaded and stored less often; and in loops
    # of their own, so that each is compiled to vector instructions.
    for k in range(0, row.shape[0], 4):
        a, b, c, d = row[k], row[k + 1], row[k + 2], row[k + 3]
        p, q, r, s = here[k], here[k + 1], here[k + 2], here[k + 3]
        for i in range(n):
            dot[i] += (p * a[i] + q * b[i]) + (r * c[i] + s * d[i])
        for i in range(n):
            square[i] += (a[i] * a[i] + b[i] * b[i]) + (c[i] * c[i] + d[i] * d[i])
        for i in range(n - 1):
            mixed[i] += (a[i] * a[i + 1] + b[i] * b[i + 1]) + (c[i] * c[i + 1] + d[i] * d[i + 1])


@compiled_part(fastmath=True, error_model="numpy")
def _interpolated(u, dot, square, mixed, out):
    """Cosines a fraction of a pixel beyond each column, from `_products`."""
    w, two = 1 - u, 2 * u * (1 - u)
    n = dot.size - 1
    for i in range(n):
        length = w * w * square[i] + u * u * square[i + 1] + two * mixed[i]
        out[i] = (w * dot[i] + u * dot[i + 1]) / np.sqrt(max(length, np.float32(1e-12)))
    out[n] = dot[n] / np.sqrt(max(square[n], np.float32(1e-12)))


@compiled(nogil=True, fastmath=True, error_model="numpy")
def _cosines_in_rows(ref, other, points, by_row, whole, part, parts):
    """For shifts along the rows by whole pixels and few different parts of one; (H, C, W)
    fields."""
    height, channels, width = other.shape
    out = np.empty((points.shape[0], whole.size), np.float32)
    fours = 4 * ((channels + 3) // 4)
    here, work = np.zeros(fours, np.float32), np.zeros(fours * width, np.float32)
    sums, values = np.empty((3, width), np.float32), np.empty((parts.size, width), np.float32)
    start, end = np.empty((2, parts.size), np.int64)
    least, most = whole.min(), whole.max()
    # Row by row, because a row stays in the cache and the whole view does not.
    for i in by_row:
        x0 = min(max(points[i, 0], 0.0), width - 1.0)
        y0 = min(max(points[i, 1], 0.0), height - 1.0)
        _at(ref, x0, y0, here)
        first = min(max(int(x0) + least, 0), width - 1)
        n = min(max(int(x0) + most + 2, 0), width - 1) + 1 - first
        row = work[: fours * n].reshape((fours, n))
        row[channels:] = 0
        r = min(int(y0), height - 2)
        _between(other[r], other[r + 1], np.float32(y0 - r), first, row)
        dot, square, mixed = sums[0, :n], sums[1, :n], sums[2, :n]
        _products(row, here, dot, square, mixed)
        for j in range(parts.size):
            x = x0 + parts[j]
            start[j], end[j] = int(x), width - 1 if x > int(x) else width
            _interpolated(np.float32(x - int(x)), dot, square, mixed, values[j, :n])
        for k in range(whole.size):
            j = part[k]
            c = start[j] + whole[k]
            if c < 0 or c >= end[j]:
                out[i, k] = np.nan
            else:
                out[i, k] = values[j, c - first]
    return out


def cosine_volume(
    ref: np.ndarray, other: np.ndarray, points: np.ndarray, shifts: np.ndarray
) -> np.ndarray:
    """Cosine between the descriptors of points and of shifted points in another view."""
    points, shifts = np.asarray(points, float), np.asarray(shifts, float)
    whole = np.floor(shifts[:, 0])
    parts, part = np.unique(np.round(shifts[:, 0] - whole, 9), return_inverse=True)
    # Two views along a row: labels of half a pixel have two parts, those of 0.3 px have ten.
    in_rows = len(shifts) > 0 and len(parts) <= _MOST_PARTS and not shifts[:, 1].any()
    order = (1, 0, 2) if in_rows else (1, 2, 0)
    fields = (np.ascontiguousarray(field.transpose(order)) for field in (ref, other))
    if in_rows:
        by_row = np.argsort(points[:, 1])  # numba takes seconds to compile a sort
        return _cosines_in_rows(*fields, points, by_row, whole.astype(np.int64), part, parts)
    return _cosines(*fields, points, shifts)


CHANNELS = 24  #: numbers that describe a pixel
WIDTHS = (16, 24, 24)  #: channels of the hidden layers
NAME = "descriptor"  # of the shipped weights
# Kernel and dilation (rows, columns) of the layers: together they see 11 rows and 17 columns.
_LAYERS = (((3, 5), (1, 1)), ((3, 3), (1, 2)), ((3, 3), (2, 2)), ((3, 3), (1, 2)))
_PAD = (5, 8)
_SURROUNDINGS = 12.0  # px, sigma of the surroundings that a picture is normalised by
_CLIP = 4.0
_TILE = 128  # rows at once: what a layer gives of them stays in the cache


def descriptor_input(image: np.ndarray) -> np.ndarray:
    """Return a view with its slow changes of brightness and of contrast taken out."""
    image = np.asarray(image, np.float32)
    image = image - np.float32(image.mean())
    spread = float(image.std())
    if spread <= 1e-12:
        return np.zeros_like(image)
    image = image / np.float32(spread)
    mean = gaussian(image, _SURROUNDINGS, 2.5)
    away = image - mean
    variance = gaussian(away * away, _SURROUNDINGS, 2.5)
    floor = 0.25 * float(np.sqrt(variance.mean()))
    return np.clip(away / np.maximum(np.sqrt(variance), max(floor, 1e-6)), -_CLIP, _CLIP)


def descriptor_network(
    widths: tuple[int, ...] = WIDTHS, channels: int = CHANNELS
) -> torch.nn.Sequential:
    """Build the network, with random weights: (N, 1, H, W) to (N, C, H, W).

    Four convolutions that see 11 rows and 17 columns; the view's rim is repeated outwards. Its
    output is not normalised.

    Parameters
    ----------
    widths : tuple of int, default (16, 24, 24)
        Channels of the three hidden layers.
    channels : int, default 24
        Length of a descriptor.

    Raises
    ------
    ValueError
        If there are not three widths.

    Examples
    --------
    >>> sum(p.numel() for p in descriptor_network().parameters())
    14152
    """
    from torch import nn

    if len(widths) != len(_LAYERS) - 1:
        raise ValueError(
            f"widths={widths!r}: the descriptor has {len(_LAYERS) - 1} hidden layers, so give as "
            "many numbers of channels."
        )
    sizes = (1, *widths, channels)
    layers: list[nn.Module] = [nn.ReplicationPad2d((_PAD[1], _PAD[1], _PAD[0], _PAD[0]))]
    for i, (kernel, dilation) in enumerate(_LAYERS):
        layers.append(nn.Conv2d(sizes[i], sizes[i + 1], kernel, dilation=dilation))
        if i < len(_LAYERS) - 1:
            layers.append(nn.ReLU())
    return nn.Sequential(*layers)


@lru_cache(maxsize=4)
def _built(path: Path, stamp: tuple[int, ...]) -> torch.nn.Module:
    """The network of a file; read once in a process, and again if the file changes."""
    state, info = load_weights(path, "descriptor")
    return _with_state(state, info.get("architecture", {}))


def _with_state(state: Mapping[str, Any], architecture: Mapping[str, Any]) -> torch.nn.Module:
    import torch

    model = descriptor_network(
        tuple(architecture.get("widths", WIDTHS)), int(architecture.get("channels", CHANNELS))
    )
    model.load_state_dict({name: torch.as_tensor(value) for name, value in state.items()})
    for layer in model:
        if isinstance(layer, torch.nn.ReLU):
            layer.inplace = True
    model.eval()
    return model.to(memory_format=torch.channels_last)  # type: ignore[call-overload]  # torch lacks it


def shipped_weights() -> Path | None:
    """Path of the weights that come with the package, or None where there are none."""
    path = Path(__file__).parents[2] / "weights" / f"{NAME}.safetensors"
    return path if path.exists() else None


def describe(
    image: np.ndarray,
    weights: str | Path | Mapping[str, Any] | None = None,
    along_rows: bool = True,
) -> np.ndarray:
    """Describe the surroundings of every pixel by a unit vector.

    Parameters
    ----------
    image : (H, W) ndarray
        View, any units; the network sees it as `descriptor_input` gives it.
    weights : str, Path or mapping, optional
        Name or path of weights, or a state dict of tensors. Default: those of the package.
    along_rows : bool, default True
        Order in memory: suited to shifts along the rows, or to any others.

    Returns
    -------
    (C, H, W) float32 ndarray
        Unit vectors; the scalar product of two is 1 where the surroundings look alike.

    Raises
    ------
    ValueError
        If the image is not two-dimensional, or there are no weights.

    Examples
    --------
    >>> import numpy as np
    >>> state = descriptor_network().state_dict()
    >>> describe(np.eye(32), state).shape
    (24, 32, 32)
    """
    return _descriptors(image, weights, along_rows, as_bytes=False)


def _descriptors(
    image: np.ndarray,
    weights: str | Path | Mapping[str, Any] | None,
    along_rows: bool,
    as_bytes: bool,
) -> np.ndarray:
    """Return what `describe` does; `as_bytes`, as int8 vectors of length 127."""
    import torch

    image = np.asarray(image, np.float32)
    if image.ndim != 2:
        raise ValueError(
            f"The image has the shape {image.shape}; one view (rows, columns) is needed."
        )
    if weights is None:
        weights = shipped_weights()
        if weights is None:
            raise ValueError(
                "No weights of the descriptor come with this installation; install the package "
                "again, or match with "
                'MatchSettings(descriptor="correlation").'
            )
    if isinstance(weights, Mapping):
        model = _with_state(weights, {})
    else:
        path = file_of(weights, "descriptor")
        model = _built(path, stamp_of(path))

    *_, bias = model.parameters()  # of the last layer, one number for each channel
    height, width = image.shape
    padded = np.pad(descriptor_input(image), ((_PAD[0], _PAD[0]), (0, 0)), mode="edge")
    order = (len(bias), width) if along_rows else (width, len(bias))
    out = np.empty((height, *order), np.int8 if as_bytes else np.float32)
    with torch.inference_mode():
        for top in range(0, height, _TILE):
            rows = min(_TILE, height - top)
            # The rows about a tile are given; what the network repeats beyond them is cut off.
            part = torch.from_numpy(padded[top : top + rows + 2 * _PAD[0]])[None, None]
            found = model(part.to(torch.float32, memory_format=torch.channels_last))
            found = torch.nn.functional.normalize(found, dim=1)[0]
            found = found[:, _PAD[0] : _PAD[0] + rows]
            found = (127 * found).round() if as_bytes else found
            out[top : top + rows] = found.permute((1, 0, 2) if along_rows else (1, 2, 0)).numpy()
    return out.transpose((1, 0, 2) if along_rows else (2, 0, 1))


_FLOOR = 1e-6


@dataclass(frozen=True)
class Appearance:
    """One view, ready for correlation at half-pixel positions."""

    # (H, W) float32: Flat-fielded view.
    flat: np.ndarray
    # (2, 2, H', W') float32: The padded view shifted by half a pixel in y (first axis) and x
    # (second axis).
    phases: np.ndarray
    # (2, 2, H', W') float32: Local mean, and local standard deviation, in the window.
    mean: np.ndarray
    norm: np.ndarray
    # (H, W) float32: Flat-fielded view, smoothed to measure the contrast of lines.
    smooth: np.ndarray
    # Half height and half width of the window; also the padding.
    half: tuple[int, int]


@dataclass(frozen=True)
class Described:
    """One view, ready for comparison by learned descriptors."""

    # (H, W) float32: As those of `Appearance`.
    flat: np.ndarray
    smooth: np.ndarray
    # (C, H, W) float32: From `describe`; of large views int8, as only their directions count.
    vectors: np.ndarray


def flat_field(image: np.ndarray, sigma: float = 12.0) -> np.ndarray:
    """Divide by the local mean, or subtract it where the image is not positive."""
    image = np.asarray(image, np.float32)
    local = gaussian(image, sigma)
    if local.min() > 0.02 * max(local.max(), _FLOOR):
        return image / local - 1
    spread = float(image.max() - image.min())
    return (image - local) / max(spread, _FLOOR)


def prepare_appearance(image: np.ndarray, half: tuple[int, int]) -> Appearance:
    """Precompute what `correlation_volume` needs of one view."""
    flat = flat_field(image)
    pad = ((half[0], half[0] + 1), (half[1], half[1] + 1))
    base = np.pad(flat, pad, mode="edge")
    right = _half_shift(base, 1)
    phases = np.stack([[base, right], [_half_shift(base, 0), _half_shift(right, 0)]])
    window = (2 * half[0] + 1, 2 * half[1] + 1)
    size = (1, 1, *window)
    mean = uniform_filter(phases, size, mode="nearest")
    square = uniform_filter(phases * phases, size, mode="nearest")
    norm = np.sqrt(np.maximum(square - mean * mean, _FLOOR**2))
    return Appearance(flat, phases, mean, norm, gaussian(flat, 1.5), half)


def described_appearance(
    image: np.ndarray,
    weights: str | Path | Mapping[str, Any] | None = None,
    along_rows: bool = True,
) -> Described:
    """Precompute what `similarity_volume` needs of one view to compare learned descriptors."""
    flat = flat_field(image)
    vectors = _descriptors(image, weights, along_rows, as_bytes=flat.size > LARGE_PIXELS)
    return Described(flat, gaussian(flat, 1.5), vectors)


def _half_shift(image, axis):
    """Values half a pixel further along an axis, by the four-point cubic."""
    padded = np.pad(image, [(1, 2) if a == axis else (0, 0) for a in (0, 1)], mode="edge")
    n = image.shape[axis]
    a, b, c, d = (np.take(padded, np.arange(k, k + n), axis) for k in range(4))
    return ((9 * (b + c) - a - d) / 16).astype(np.float32)


@compiled(nogil=True, fastmath=True, error_model="numpy")
def _correlate(ref, ref_mean, ref_norm, other, other_mean, other_norm, rows, columns, shifts, half):
    """Correlation at half-pixel positions; NaN outside the other view."""
    half_y, half_x = half
    height = other.shape[2] - 2 * half_y - 1
    width = other.shape[3] - 2 * half_x - 1
    size = np.float32((2 * half_y + 1) * (2 * half_x + 1))
    out = np.empty((rows.size, shifts.shape[0]), np.float32)
    for i in range(rows.size):
        py, px = rows[i] & 1, columns[i] & 1
        y0, x0 = rows[i] >> 1, columns[i] >> 1
        a = ref[py, px]
        mean_a = ref_mean[py, px, y0 + half_y, x0 + half_x]
        norm_a = ref_norm[py, px, y0 + half_y, x0 + half_x]
        for k in range(shifts.shape[0]):
            r, c = rows[i] + shifts[k, 1], columns[i] + shifts[k, 0]
            if r < 0 or c < 0 or r > 2 * (height - 1) or c > 2 * (width - 1):
                out[i, k] = np.nan
                continue
            qy, qx, y1, x1 = r & 1, c & 1, r >> 1, c >> 1
            b = other[qy, qx]
            total = np.float32(0)
            for u in range(2 * half_y + 1):
                row_a, row_b = a[y0 + u], b[y1 + u]
                for v in range(2 * half_x + 1):
                    total += row_a[x0 + v] * row_b[x1 + v]
            mean_b = other_mean[qy, qx, y1 + half_y, x1 + half_x]
            norm_b = other_norm[qy, qx, y1 + half_y, x1 + half_x]
            out[i, k] = (total / size - mean_a * mean_b) / (norm_a * norm_b)
    return out


def correlation_volume(
    ref: Appearance, other: Appearance, points: np.ndarray, shifts: np.ndarray
) -> np.ndarray:
    """Normalised correlation of windows about points with shifted windows of another view."""
    height, width = ref.smooth.shape
    half_points = np.round(2 * points).astype(np.int64)
    columns = np.clip(half_points[:, 0], 0, 2 * (width - 1))
    rows = np.clip(half_points[:, 1], 0, 2 * (height - 1))
    return _correlate(
        ref.phases,
        ref.mean,
        ref.norm,
        other.phases,
        other.mean,
        other.norm,
        rows,
        columns,
        np.round(2 * shifts).astype(np.int64),
        ref.half,
    )


def similarity_volume(
    ref: Appearance | Described,
    other: Appearance | Described,
    points: np.ndarray,
    shifts: np.ndarray,
) -> np.ndarray:
    """Likeness of the surroundings of points to those of shifted points in another view."""
    if isinstance(ref, Described) and isinstance(other, Described):
        return cosine_volume(ref.vectors, other.vectors, points, shifts)
    if isinstance(ref, Appearance) and isinstance(other, Appearance):
        return correlation_volume(ref, other, points, shifts)
    raise TypeError(
        "Views are compared by one kind of appearance: make both with described_appearance, or "
        "both with prepare_appearance."
    )
