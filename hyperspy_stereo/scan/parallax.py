"""Direction of the parallax in a scan, from views that share one diffraction condition.

Across the Kikuchi line the excitation error changes, and with it where the contrast of a line lies;
along it nothing but parallax moves. Only views in one narrow row along the line are compared here.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import ndimage
from threadpoolctl import threadpool_limits

from hyperspy_stereo.compiled import compiled
from hyperspy_stereo.scan.line_shifts import band_pass, relative_to_background, white_noise
from hyperspy_stereo.threads import in_threads


@dataclass(frozen=True)
class ParallaxSettings:
    """How the direction is searched for; lengths in scan px. Limits are from simulated scans."""

    # Images are band-passed between these two blurs; no window lies near the edge of the scan.
    blur: float = 1.6
    background: float = 8.0
    margin: int = 7
    # Standard deviation and distance of the windows, the side of the part of a large scan that is
    # used, and the largest number of windows in it.
    window: float = 2.2
    spacing: int = 5
    part: int = 256
    most_windows: int = 1500
    # By how much a window may move against the rest over half the disc, and the step of the motions
    # that are tried; they are interpolated `finer` times.
    largest: float = 5.0
    step: float = 1.0
    finer: int = 4
    # Errors of the model over half the disc that are integrated over, and the largest one accepted.
    model_errors: tuple[float, ...] = (0.1, 0.2, 0.4, 0.8)
    largest_residual: float = 0.6
    # Share of windows where something else moves, and the least spread of the windows' motion.
    outliers: float = 0.1
    slowest: float = 0.3
    # In log likelihood: noise alone reaches 8, the poorest scan of lines 25.
    least_gain: float = 12.0
    # In log likelihood, of the motion of the whole image: noise alone reaches 13.
    sure_motion: float = 30.0
    # Errors of ten simulated scans over what their own likelihood says.
    sigma_scale: float = 1.5
    # Where lines lie at an angle to the foil, their oscillating contrast slides along them when the
    # beam tilts. If all are parallel (from 0 to 1), that passes for parallax where this is within
    # some degrees of the lines. Its error is then at least as many.
    mixed: float = 0.7
    parallel: float = 0.9
    along: float = 15.0


SETTINGS = ParallaxSettings()
ANGLES = np.arange(0.0, 180.0, 2.0)  # degrees


@dataclass(frozen=True)
class ParallaxDirection:
    """Direction in which the parallax along the Kikuchi line runs."""

    # Degrees in the scan, in [0, 180).
    azimuth: float
    # Standard error, degrees: the larger of that of the posterior and of a bootstrap over the
    # windows, times SETTINGS.sigma_scale. Above 50 where nothing is known.
    sigma: float
    # Median over the windows of their motion per incidence along `azimuth`, negated,
    # so that positive is beyond focus; px per unit of the incidence.
    depth: float
    # Its standard error.
    depth_sigma: float
    # Standard deviation of what else moves a window at the rim of the incidences, scan px.
    residual: float
    # How many windows were used.
    n_windows: int


@dataclass(frozen=True)
class FilteredRow:
    """Band-passed images of a row of views."""

    # (V, Ny, Nx) contrast at the scale of lines.
    images: np.ndarray
    # (V,) incidence along the row, from -1 to 1.
    position: np.ndarray
    # (V,) strength of the contrast, and one over the variance of its noise.
    gain: np.ndarray
    inverse: np.ndarray


def filtered_rows(rows: list[tuple[np.ndarray, np.ndarray]], reach: float) -> list[FilteredRow]:
    """Band-pass the rows, and leave out those without contrast."""
    found = []
    for views, incidence in rows:
        if len(views) < 5:
            continue
        relative = [relative_to_background(view) - 1 for view in np.asarray(views, float)]
        images = np.array([band_pass(r, SETTINGS.blur, SETTINGS.background) for r in relative])
        noise = np.array([white_noise(r) for r in relative])
        noise = np.maximum(noise / np.sqrt(4 * np.pi * SETTINGS.blur**2), 1e-4)  # after the blur
        inner = images[:, SETTINGS.margin : -SETTINGS.margin, SETTINGS.margin : -SETTINGS.margin]
        signal = np.sqrt(np.maximum(inner.var(axis=(1, 2)) - noise**2, 1e-12))
        gain = np.maximum(signal, 0.3 * signal.max())
        inverse = 1 / (noise**2 + (0.15 * signal) ** 2)
        row = FilteredRow(images, np.asarray(incidence) / reach, gain, inverse)
        found.append((np.median(signal), row))
    best = max((contrast for contrast, _ in found), default=0.0)
    return [row for contrast, row in found if contrast > max(0.25 * best, 1e-4)]


def parallax_direction(rows: list[tuple[np.ndarray, np.ndarray]]) -> ParallaxDirection:
    """Find the one direction along which every part of the image moves, each by its own depth."""
    height, width = rows[0][0].shape[1:]
    if max(height, width) > (part := SETTINGS.part):  # the part with most contrast
        total = np.sum([views.mean(axis=0, dtype=np.float64) for views, _ in rows], axis=0)
        lines = band_pass(total, SETTINGS.blur, SETTINGS.background) ** 2
        lines = ndimage.uniform_filter(lines, part, mode="constant")
        y, x = (int(at) for at in np.unravel_index(np.argmax(lines), lines.shape))
        y, x = (max(min(at - part // 2, n - part), 0) for at, n in ((y, height), (x, width)))
        rows = [(views[:, y : y + part, x : x + part], incidence) for views, incidence in rows]
    reach = max(float(np.abs(incidence).max()) for _, incidence in rows)
    used = filtered_rows(rows, reach)
    if not used:
        raise ValueError(
            "No row of views along the Kikuchi line shows contrast. Give the scan rotation."
        )
    start = _common_motion(used)
    grid = np.arange(-SETTINGS.largest, SETTINGS.largest + SETTINGS.step / 2, SETTINGS.step)
    density, pitch = _densities(_misfit(used, start, grid, SETTINGS.window))
    curves = _likelihoods(density, pitch, start)
    overlap = max(4 * np.pi * SETTINGS.window**2 / SETTINGS.spacing**2, 1.0)
    gain = (curves.sum(axis=2, dtype=np.float64).max() - _at_rest(density, pitch, start)) / overlap
    if gain < SETTINGS.least_gain:
        raise ValueError(
            f"Nothing moves with the incidence (log likelihood {gain:.1f} above rest). "
            "Give the scan rotation."
        )
    azimuth, sigma = _posterior(curves / overlap)
    alike, along = _common_line(used)
    if alike > SETTINGS.mixed and abs((azimuth - along + 90) % 180 - 90) < SETTINGS.along:
        if alike > SETTINGS.parallel:
            raise ValueError(
                f"All lines run in one direction ({along:.0f} degrees in the scan): how they move "
                "along it cannot be measured. Give the scan rotation."
            )
        sigma = max(sigma, SETTINGS.along / SETTINGS.sigma_scale)
    rng, n = np.random.default_rng(0), curves.shape[2]
    off = []
    for _ in range(50):
        # a share of the windows: neighbours overlap
        count = np.bincount(rng.integers(0, n, max(int(n / overlap), 2)), minlength=n)
        other = _posterior(curves @ count.astype(np.float32))[0]
        off.append((other - azimuth + 90) % 180 - 90)
    sigma = SETTINGS.sigma_scale * max(sigma, float(np.sqrt(np.mean(np.square(off)))))
    # The motion of each window along that direction over half the disc; depth is its negative.
    motion, index = _along(start, np.deg2rad(azimuth), pitch)
    blurred = ndimage.gaussian_filter(density, (0, 0.2 / pitch, 0.2 / pitch))
    depth = -motion[np.argmax(_sampled(blurred, index), axis=1)]
    depth = depth if azimuth == azimuth % 180 else -depth  # the direction is reported reversed
    error = 1.25 * 1.48 * np.median(np.abs(depth - np.median(depth))) / np.sqrt(n / overlap)
    fits = curves.sum(axis=2, dtype=np.float64).max(axis=1) / overlap
    share = np.exp(fits - fits.max())
    residual = float(share @ SETTINGS.model_errors / share.sum())
    if residual > SETTINGS.largest_residual:
        raise ValueError(
            f"The parts of the image do not move along one direction: {residual:.1f} px stay "
            "unexplained at the rim of the disc. Give the scan rotation."
        )
    median = float(np.median(depth)) / reach
    return ParallaxDirection(azimuth % 180, sigma, median, float(error) / reach, residual, n)


def _common_line(rows) -> tuple[float, float]:
    """How much alike the directions of all lines are, 0 to 1, and their mean, degrees."""
    tensor = np.zeros((2, 2))
    for row in rows:
        image = ndimage.gaussian_filter(row.images.mean(axis=0), 1.0)[4:-4, 4:-4]
        slope = np.stack(np.gradient(image)[::-1]).reshape(2, -1)
        tensor += slope @ slope.T
    (low, high), vectors = np.linalg.eigh(tensor)
    azimuth = np.degrees(np.arctan2(vectors[1, 0], vectors[0, 0])) % 180
    return float((high - low) / (high + low)), float(azimuth)


def _common_motion(rows) -> np.ndarray:
    """(2,) motion x, y of the whole image over half the disc, scan px, to half a pixel."""
    row = max(rows, key=lambda r: np.median(r.gain**2 * r.inverse))
    small = np.stack([ndimage.gaussian_filter(v, 1.5)[::2, ::2] for v in row.images])
    grid = np.arange(-8.0, 8.25, 0.5)
    if min(small.shape[1:]) < 24:
        return np.zeros(2)
    half = FilteredRow(small, row.position, row.gain, row.inverse)
    total = _misfit([half], np.zeros(2), grid, 2 * SETTINGS.window).sum(axis=2)
    y, x = np.unravel_index(np.argmin(total), total.shape)
    middle = len(grid) // 2
    if total[middle, middle] - total[y, x] < SETTINGS.sure_motion:
        return np.zeros(2)
    return 2 * np.array([grid[x], grid[y]])


@threadpool_limits.wrap(limits=1, user_api="blas")  # the cores are busy with a motion each
def _misfit(rows, start, grid, window) -> np.ndarray:
    """(Vy, Vx, n) minus log likelihood of each motion in each window."""
    vy, vx = np.meshgrid(grid + start[1], grid + start[0], indexing="ij")
    motions = np.column_stack([vx.ravel(), vy.ravel()])
    # independent pixels of a window after the blur, half of them for the model's sake
    weight = 0.5 * window**2 / (2 * SETTINGS.blur**2)
    # The mean of each window as a product of matrices: most of a blurred image would go unused.
    cut = slice(SETTINGS.margin, -SETTINGS.margin, SETTINGS.spacing)
    down, across = (
        ndimage.gaussian_filter1d(np.eye(n), window, axis=0)[cut] for n in rows[0].images.shape[1:]
    )

    def one(motion):
        total = 0.0
        for row in rows:
            rest = _residual(row.images, row.position, row.gain, row.inverse, motion[0], motion[1])
            rest = (down @ rest @ across.T).ravel()
            n = len(row.position)
            total = total + weight * (n - 1) * np.log(rest + 0.02 * n)
        return total

    return np.reshape(in_threads(one, motions), (len(grid), len(grid), -1))


@compiled(nogil=True, fastmath=True)
def _residual(images, position, gain, inverse, vx, vy):
    """(Ny, Nx) weighted squares that one image, moving with the incidence, leaves over."""
    n, height, width = images.shape
    cross, square = np.zeros((height, width)), np.zeros((height, width))
    norm = 0.0
    for k in range(n):
        norm += gain[k] * gain[k] * inverse[k]
        dx, dy = vx * position[k], vy * position[k]
        ix, iy = int(np.floor(dx)), int(np.floor(dy))
        fx, fy = dx - ix, dy - iy
        a, b, c, d = (1 - fx) * (1 - fy), fx * (1 - fy), (1 - fx) * fy, fx * fy
        for y in range(height):
            y0 = min(max(y + iy, 0), height - 1)
            y1 = min(max(y + iy + 1, 0), height - 1)
            for x in range(width):
                x0 = min(max(x + ix, 0), width - 1)
                x1 = min(max(x + ix + 1, 0), width - 1)
                value = a * images[k, y0, x0] + b * images[k, y0, x1]
                value += c * images[k, y1, x0] + d * images[k, y1, x1]
                cross[y, x] += gain[k] * inverse[k] * value
                square[y, x] += inverse[k] * value * value
    return square - cross * cross / norm


def _densities(misfit) -> tuple[np.ndarray, float]:
    """(n, Vy, Vx) density of the motion of each window on the finer grid, and the grid's pitch."""
    spread = np.ptp(misfit.reshape(-1, misfit.shape[2]), axis=0)
    chosen = np.sort(np.argsort(-spread)[: SETTINGS.most_windows])
    size = (misfit.shape[0] - 1) * SETTINGS.finer + 1
    pitch = SETTINGS.step / SETTINGS.finer
    # Cubic interpolation along one axis, as a matrix for all windows.
    nodes = np.eye(len(misfit))
    zoom = np.transpose([ndimage.zoom(node, size / len(node), mode="nearest") for node in nodes])
    cost = zoom @ np.moveaxis(misfit, 2, 0)[chosen] @ zoom.T
    likelihood = np.exp(cost.min(axis=(1, 2), keepdims=True) - cost)
    density = likelihood / (likelihood.sum(axis=(1, 2), keepdims=True) * pitch**2)
    return density.astype(np.float32), pitch


def _along(start, azimuth, pitch):
    """Motions along a direction, and where they lie on the grid (y, x)."""
    middle = np.rint((start @ (np.cos(azimuth), np.sin(azimuth))) / pitch) * pitch
    motion = middle + np.arange(-SETTINGS.largest, SETTINGS.largest + pitch / 2, pitch)
    x = (motion * np.cos(azimuth) - start[0] + SETTINGS.largest) / pitch
    y = (motion * np.sin(azimuth) - start[1] + SETTINGS.largest) / pitch
    return motion, np.stack([y, x])


def _sampled(density, index):
    """(n, m) bilinear samples of maps (n, Vy, Vx); zero outside."""
    size = density.shape[1]
    low = np.floor(index).astype(int)
    (fy, fx), inside = index - low, ((low >= 0) & (low < size - 1)).all(axis=0)
    y, x = np.clip(low, 0, size - 2)
    value = density[:, y, x] * ((1 - fy) * (1 - fx)) + density[:, y, x + 1] * ((1 - fy) * fx)
    value += density[:, y + 1, x] * (fy * (1 - fx)) + density[:, y + 1, x + 1] * (fy * fx)
    return value * inside


def _likelihoods(density, pitch, start) -> np.ndarray:
    """(errors, angles, n) log likelihood of each direction, whatever the depth of the window."""
    floor = SETTINGS.outliers / (2 * SETTINGS.largest) ** 2
    out = np.empty((len(SETTINGS.model_errors), len(ANGLES), len(density)), np.float32)
    for e, error in enumerate(SETTINGS.model_errors):
        blurred = ndimage.gaussian_filter(density, (0, error / pitch, error / pitch))
        middle, width = None, None
        for a, angle in enumerate(np.deg2rad(ANGLES)):
            motion, index = _along(start, angle, pitch)
            value = (1 - SETTINGS.outliers) * _sampled(blurred, index)
            if middle is None:
                middle, width = motion.mean(), 2.0
            # the next direction starts from where this one ends
            middle = np.clip(middle, motion[0], motion[-1])
            for _ in range(4):
                prior = np.exp(-0.5 * ((motion - middle) / width) ** 2) + 1e-6
                prior /= prior.sum()
                likelihood = value @ prior + floor
                share = prior * ((1 / likelihood) @ value)
                share /= share.sum() + 1e-300
                middle = float(share @ motion)
                width = max(float(np.sqrt(share @ (motion - middle) ** 2)), SETTINGS.slowest)
            out[e, a] = np.log(likelihood)
    return out


def _at_rest(density, pitch, start) -> float:
    """Largest log likelihood of windows none of which moves by more than SETTINGS.slowest or so."""
    index = ((SETTINGS.largest - start[::-1]) / pitch)[:, None]
    floor, found = SETTINGS.outliers / (2 * SETTINGS.largest) ** 2, []
    for error in SETTINGS.model_errors:
        width = np.hypot(error, SETTINGS.slowest) / pitch
        value = _sampled(ndimage.gaussian_filter(density, (0, width, width)), index)
        found.append(np.log((1 - SETTINGS.outliers) * value + floor).sum())
    return float(max(found))


def _posterior(curves) -> tuple[float, float]:
    """Mean direction about the most likely one, and standard error, degrees."""
    total = curves.sum(axis=2, dtype=np.float64) if curves.ndim == 3 else curves
    share = np.exp(total - total.max()).sum(axis=0)
    share /= share.sum()
    best = ANGLES[int(np.argmax(share))]
    off = (ANGLES - best + 90) % 180 - 90
    mean = float(share @ off)
    return float(best + mean), float(np.sqrt(share @ (off - mean) ** 2 + 4 / 12))
