"""Diffraction patterns of few electrons, estimated from those around them.

Each tile of the scan is estimated in several simple ways: by averages over similar neighbours, by
its principal components, and by blurs of these. How to mix the estimates is learned from the tile
itself. Its electrons are split at random into two parts, whose counting noise is independent, and
the mixture is that with which one part predicts the other best (A. Krull et al., WACV (2024) 1528).
"""

from __future__ import annotations

import warnings
from collections.abc import Iterator
from functools import lru_cache, partial
from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import NDArray
from scipy import linalg, ndimage
from scipy.spatial.distance import cdist

from hyperspy_stereo.runtime.compiled import compiled
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.scan.cleaning.camera import Camera

if TYPE_CHECKING:
    from dask.array import Array

TILE_SIDES = (12, 24)  # smallest and largest, in positions without the margin
TILE_MARGIN = 4  # positions
TILE_VALUES = 12e6  # positions times pixels; larger patterns get smaller tiles
STRIP_PIXELS = 1024  # of the detector, whose estimates are in memory at once
MIN_POSITIONS = 16  # of a tile that are not empty; fewer are left as they are
MIN_ELECTRONS = 10  # of the median pattern, above which an empty one is no matter of chance
SECONDS_PER_VALUE = 3.6e-7  # of a tile with its margin, by ``benchmarks scans patterns --time``

INPUT_FRACTION = 0.8  # of the electrons; the others are to be predicted
MAX_COMPONENTS = 96
FINE_BLUR_PX, COARSE_BLUR_PX = 0.8, 2.0
#: Radius in positions, and tolerated difference of patterns relative to that of adjacent ones.
NEAR_AVERAGE, WIDE_AVERAGE = (1.5, 4.0), (8.0, 2.0)
#: Classes of pixels with a mixture of their own: by the electrons expected in them, and by the
#: variance of that number over the tile, relative to the variance of counting.
BRIGHTNESS_EDGES = (0.03, 0.1, 0.3, 1.0, 3.0, 10.0)
VARIATION_EDGES = (0.03, 0.1, 0.5)
N_CLASSES = (len(BRIGHTNESS_EDGES) + 1) * (len(VARIATION_EDGES) + 1)
N_ESTIMATES = 10
RIDGE = 10.0  # inverse of the variance that the weights of a mixture have a priori
COUNTING_NOISE = (0.75, 2.0)  # variance over mean of counts, with some contrast between patterns
MAX_QUIET_MINUTES = 10


def denoise_patterns(stack: NDArray | Array, gain: float, camera: Camera) -> Array:
    """Return the expected value of every pixel of a scan (Ny, Nx, H, W), as a lazy float32 array.

    `gain` is the variance of a pixel over its mean: without a spread, the value of an electron.
    """
    import dask.array as da

    sides = _tiling(stack.shape)
    chunks = (*sides, -1, -1)
    if isinstance(stack, np.ndarray):
        tiles = da.from_array(stack, chunks, name=False)  # a name would hash all the data
    else:
        tiles = da.rechunk(stack, chunks)
    margins = {axis: TILE_MARGIN if len(sides[axis]) > 1 else 0 for axis in (0, 1)}
    meta = np.empty((0, 0, 0, 0), np.float32)
    denoise = partial(_denoise_block, gain=gain, camera=camera, n_tiles=tiles.numblocks[:2])
    return da.map_overlap(denoise, tiles, depth=margins, boundary="none", meta=meta)


def _denoise_block(
    tile: NDArray, gain: float, camera: Camera, n_tiles: tuple[int, int], block_id: tuple[int, ...]
) -> NDArray:
    rows, columns = (
        slice(TILE_MARGIN if index > 0 else 0, -TILE_MARGIN if index < count - 1 else None)
        for index, count in zip(block_id[:2], n_tiles, strict=True)
    )
    return denoise_tile(tile, gain, camera, (rows, columns))


def expected_seconds(shape: tuple[int, ...]) -> float:
    """Return the processor time that a scan of this shape takes, roughly."""
    rows, columns = (sum(sides) + 2 * TILE_MARGIN * (len(sides) - 1) for sides in _tiling(shape))
    return SECONDS_PER_VALUE * rows * columns * shape[2] * shape[3]


def _tiling(shape: tuple[int, ...]) -> list[tuple[int, ...]]:
    """Return the sizes of the tiles along both axes of a scan, without their margins."""
    n_pixels = shape[2] * shape[3]
    side = int(np.clip(np.sqrt(TILE_VALUES / n_pixels) - 2 * TILE_MARGIN, *TILE_SIDES))
    return [_tile_sides(size, side) for size in shape[:2]]


def _tile_sides(size: int, side: int) -> tuple[int, ...]:
    """Divide an axis evenly; its two ends need no margin."""
    count = max(int(np.ceil((size - 2 * TILE_MARGIN) / side)), 1)
    return tuple(len(part) for part in np.array_split(np.arange(size), count))


def denoise_tile(
    tile: NDArray, gain: float, camera: Camera, inner: tuple[slice, slice] = np.s_[:, :]
) -> NDArray:
    """Return patterns (Ny, Nx, H, W) with the expected value of every pixel of the `inner` ones."""
    if not np.isfinite(tile.sum(dtype=float)):
        raise ValueError(
            "the scan contains pixels that are NaN or infinite: replace them first, for example "
            "by s.data = numpy.nan_to_num(s.data)."
        )
    counts = camera.counts(tile)
    is_lit = np.asarray(tile.any(axis=(2, 3)) & counts.any(axis=(2, 3)))
    if is_lit.any() and np.median(counts.sum(axis=(2, 3))[is_lit]) < MIN_ELECTRONS * gain:
        is_lit[:] = True
    is_wanted = np.zeros_like(is_lit)
    is_wanted[inner] = is_lit[inner]
    if is_lit.sum() < MIN_POSITIONS or not is_wanted.any():
        return tile.astype(np.float32)
    patterns = counts[is_lit] / np.float32(gain)
    del counts
    positions, wanted = np.argwhere(is_lit), np.flatnonzero(is_wanted[is_lit])

    noise_level, weights = _learn_mixtures(patterns, positions, wanted, camera.spread)
    result = tile.astype(np.float32)
    for rows, estimates, classes in _estimates_by_strip(patterns, positions, wanted, noise_level):
        result[is_wanted, rows] = gain * _mix(estimates, classes, weights) + camera.dark_level
    return result


def _part_of_electrons(patterns: NDArray, spread: float) -> NDArray:
    """Return a random `INPUT_FRACTION` of the electrons, each of which covers `spread` px."""
    rng = np.random.default_rng(0)
    if spread:  # single electrons cannot be told apart, so their choice is imitated by noise
        variance = INPUT_FRACTION * (1 - INPUT_FRACTION) * np.maximum(patterns, 0)
        noise = _blur(rng.standard_normal(patterns.shape, np.float32), spread)
        return INPUT_FRACTION * patterns + np.sqrt(variance) * noise / noise.std(axis=0)
    electrons = np.rint(np.maximum(patterns, 0))
    part = INPUT_FRACTION * (patterns - electrons)
    is_hit = electrons > 0
    part[is_hit] += rng.binomial(electrons[is_hit].astype(np.int64), INPUT_FRACTION)
    return part


def _learn_mixtures(
    patterns: NDArray, positions: NDArray, wanted: NDArray, spread: float
) -> tuple[float, NDArray]:
    """Return the power of the strongest component of noise, and the weights for each class."""
    part = _part_of_electrons(patterns, spread)
    # A part differs from its fraction of the whole by counting noise alone.
    noise = _gram_matrix(part - INPUT_FRACTION * patterns, patterns.mean(axis=0))
    noise_level = linalg.eigvalsh(noise)[-1] / (INPUT_FRACTION * (1 - INPUT_FRACTION))

    products = np.zeros((N_CLASSES, N_ESTIMATES, N_ESTIMATES))
    counts = np.zeros(N_CLASSES)
    strips = _estimates_by_strip(part, positions, wanted, noise_level, INPUT_FRACTION)
    for rows, estimates, classes in strips:
        other_part = patterns[wanted, rows] - part[wanted, rows]
        target = other_part * (INPUT_FRACTION / (1 - INPUT_FRACTION))
        flat = estimates.reshape(N_ESTIMATES, -1)
        _add_products(flat, target.ravel(), classes.ravel(), products, counts)

    # Least squares for weights that add up to one. A class of few pixels keeps the first estimate.
    products += np.tril(products, -1).transpose(0, 2, 1)
    ridge = RIDGE * products[:, 0, 0] / np.maximum(counts, 1) + 1e-9
    normal = products[:, 1:, 1:] + ridge[:, None, None] * np.eye(N_ESTIMATES - 1)
    others = np.linalg.solve(normal, products[:, 1:, :1])[..., 0]
    return noise_level, np.column_stack([1 - others.sum(axis=1), others]).astype(np.float32)


def _estimates_by_strip(
    patterns: NDArray,
    positions: NDArray,
    wanted: NDArray,
    noise_level: float,
    fraction: float = 1.0,
) -> Iterator[tuple[slice, NDArray, NDArray]]:
    """Yield h rows of the detector, estimates (E, n, h, W) of them, and the class of each pixel.

    `patterns` (N, H, W) are that `fraction` of the electrons recorded at `positions` (N, 2).
    All of them inform the estimates, which are made for the `wanted` ones (n,).
    """
    mean = patterns.mean(axis=0)
    power, maps = linalg.eigh(_gram_matrix(patterns, mean), driver="evd")
    significant = np.flatnonzero(power > noise_level)[-MAX_COMPONENTS:]
    power, maps = power[significant], maps[:, significant]
    signal_fraction = 1 - noise_level / power
    scores = maps * np.sqrt(power * signal_fraction)
    near_weights, wide_weights = (
        each[wanted] for each in _weights_of_neighbours(positions, scores)
    )

    near = np.tensordot(near_weights, patterns, 1)
    wide = np.tensordot(wide_weights, patterns, 1)
    # The mean pattern is one more component, of equal weight at all positions.
    maps = np.column_stack([maps, np.full(len(maps), len(maps) ** -0.5)]).astype(np.float32)
    loadings = np.tensordot(maps.T, patterns, 1)
    loadings[:-1] *= np.sqrt(signal_fraction)[:, None, None]
    near_maps = near_weights @ maps
    for rows in _strips(mean.shape):
        estimates = np.empty((N_ESTIMATES, *near[:, rows].shape), np.float32)
        estimates[0] = wide[:, rows]
        estimates[1] = blurred_wide = _blur(wide, FINE_BLUR_PX, rows)
        estimates[2] = near[:, rows]
        estimates[3] = blurred_near = _blur(near, FINE_BLUR_PX, rows)
        estimates[4] = _blur(near, COARSE_BLUR_PX, rows)
        estimates[5] = np.tensordot(maps[wanted], loadings[:, rows], 1)
        estimates[6] = np.tensordot(near_maps, loadings[:, rows], 1)
        estimates[7] = np.tensordot(near_maps, _blur(loadings, FINE_BLUR_PX, rows), 1)
        estimates[8] = mean[rows]
        estimates[9] = patterns[wanted, rows]

        brightness = (blurred_near + blurred_wide) / (2 * fraction)
        variation = brightness.var(axis=0) / (np.abs(brightness.mean(axis=0)) + 1 / len(patterns))
        levels = sum((brightness >= edge).view(np.uint8) for edge in BRIGHTNESS_EDGES)
        classes = levels * (len(VARIATION_EDGES) + 1)
        yield rows, estimates, classes + np.digitize(variation, VARIATION_EDGES)


def _weights_of_neighbours(positions: NDArray, scores: NDArray) -> list[NDArray]:
    """Return the weights (N, N) of a near and a wide average over patterns of similar scores."""
    distance = cdist(positions, positions, "sqeuclidean")
    difference = cdist(scores, scores, "sqeuclidean")
    is_adjacent = distance == distance[distance > 0].min()
    difference /= np.median(difference[is_adjacent]) + 1e-12
    averages = []
    for radius, tolerance in (NEAR_AVERAGE, WIDE_AVERAGE):
        weights = np.exp(-distance / (2 * radius**2) - difference / tolerance).astype(np.float32)
        weights[weights < 1e-8] = 0  # denormal numbers would slow the products down
        averages.append(weights / weights.sum(axis=1, keepdims=True))
    return averages


def _gram_matrix(patterns: NDArray, mean: NDArray) -> NDArray:
    """Return the products (N, N) of centred patterns, in units of the noise of `mean` electrons."""
    variance = np.maximum(mean, _blur(mean, FINE_BLUR_PX)).clip(min=0) + 1 / len(patterns)
    whitened = patterns - patterns.mean(axis=0)
    whitened /= np.sqrt(variance)
    gram = np.zeros((len(patterns), len(patterns)), np.float32)
    for rows in _strips(mean.shape):
        flat = _blur(whitened, FINE_BLUR_PX, rows).reshape(len(patterns), -1)
        gram += flat @ flat.T
    return gram


def _strips(shape: tuple[int, ...]) -> list[slice]:
    """Divide the rows of the detector into strips of about `STRIP_PIXELS`."""
    count = int(np.clip(round(shape[0] * shape[1] / STRIP_PIXELS), 1, shape[0]))
    return [slice(rows[0], rows[-1] + 1) for rows in np.array_split(np.arange(shape[0]), count)]


def _blur(patterns: NDArray, sigma: float, rows: slice = slice(None)) -> NDArray:
    """Return some rows of blurred patterns; products of matrices are faster than a filter."""
    height, width = patterns.shape[-2:]
    along_y = _blurring_matrix(height, sigma)[rows]
    first, last = np.flatnonzero(along_y.any(axis=0))[[0, -1]]
    strip = along_y[:, first : last + 1] @ patterns[..., first : last + 1, :]
    return (strip.reshape(-1, width) @ _blurring_matrix(width, sigma)).reshape(strip.shape)


@lru_cache(maxsize=8)
def _blurring_matrix(size: int, sigma: float) -> NDArray:
    return ndimage.gaussian_filter1d(np.eye(size, dtype=np.float32), sigma)


@compiled(nogil=True, fastmath=True)
def _add_products(
    estimates: NDArray, target: NDArray, classes: NDArray, products: NDArray, counts: NDArray
) -> None:
    """Add up, by class, the products of target and later estimates, each less the first estimate.

    Only the lower triangle of `products` is written.
    """
    values = np.empty(N_ESTIMATES)
    for pixel in range(len(target)):
        values[0] = target[pixel] - estimates[0, pixel]
        for row in range(1, N_ESTIMATES):
            values[row] = estimates[row, pixel] - estimates[0, pixel]
        number = classes[pixel]
        counts[number] += 1
        for row in range(N_ESTIMATES):
            for column in range(row + 1):
                products[number, row, column] += values[row] * values[column]


def _mix(estimates: NDArray, classes: NDArray, weights: NDArray) -> NDArray:
    """Return the weighted sum of the estimates; no pixel expects fewer than zero electrons."""
    mixture = np.zeros_like(estimates[0])
    for estimate, weight in zip(estimates, weights.T, strict=True):
        mixture += estimate * weight.take(classes)
    return np.maximum(mixture, 0)


def choose_gain(camera: Camera) -> float:
    """Return the value of one electron as the noise shows it, and warn unless that is 1."""
    advice = (
        f"Give the value of one electron; the noise suggests denoise(gain={camera.noise_gain:.2g})."
    )
    if camera.noise_gain and not camera.quantum:
        raise ValueError(
            f"the patterns are not counts of electrons: values are not whole. {advice}"
        )
    lowest, highest = COUNTING_NOISE
    if camera.quantum > 1 and camera.noise_gain > lowest * camera.quantum:
        gain = camera.quantum
        fact = f"All values are multiples of {gain:g}, which is taken as the gain."
    elif camera.spread:
        return camera.noise_gain
    elif 0 < camera.noise_gain < lowest:
        gain = camera.noise_gain
        fact = f"The pixels have {gain:.2g} times the variance of counts, taken as their gain."
    elif camera.noise_gain > highest:
        gain = 1.0
        fact = (
            f"Adjacent patterns differ {camera.noise_gain:.2g} times as much (in variance) as "
            "counted electrons would, and this is kept as contrast."
        )
    else:
        return 1.0
    report_doubt(f"{fact} {advice}", ImageQualityWarning)
    return gain


def warn_if_slow(shape: tuple[int, ...]) -> None:
    from dask.system import CPU_COUNT

    minutes = expected_seconds(shape) / CPU_COUNT / 60
    if minutes > MAX_QUIET_MINUTES:
        warnings.warn(
            f"Denoising this scan will take about {minutes:.0f} minutes on {CPU_COUNT} cores. Bin "
            "the patterns by s.rebin(scale=(1, 1, 2, 2)), or take a part by s.inav[...].",
            UserWarning,
            stacklevel=4,
        )
