"""How fast fine lines move across virtual images as the incidence changes."""

from dataclasses import dataclass

import numpy as np
from scipy import ndimage
from skimage.measure import label
from skimage.morphology import skeletonize

from hyperspy_stereo.runtime.compiled import compiled

MOST_POINTS = 1000  # on lines: more would only sample the same lines again
STEP = 0.5  # px, of the profiles across a line


@dataclass(frozen=True)
class LineShifts:
    """Motion of points on lines, measured across the line."""

    # (n, 2) unit normal of the line at the point.
    normal: np.ndarray
    # (n, 2) px per mrad: the line moves by rate @ incidence along `normal`, incidence in the
    # frame it was given in.
    rate: np.ndarray
    # (n, 2, 2) of `rate`.
    covariance: np.ndarray
    # (n,) number of the line a point belongs to.
    chain: np.ndarray


def measure_line_shifts(views: np.ndarray, incidence: np.ndarray, max_shift: float) -> LineShifts:
    """How points on lines move in views (V, Ny, Nx) with the incidence (V, 2), mrad."""
    # Profiles across the lines of a reference image are taken from all views, which count by their
    # contrast over their noise. The rate at which they line up best is sought on a grid of up to
    # `max_shift` px either way, then by Newton's method.
    smooth, noise = np.empty(views.shape), np.empty(len(views))
    for v, view in enumerate(views):
        relative = relative_to_background(view) - 1
        noise[v] = white_noise(relative)
        smooth[v] = ndimage.gaussian_filter(relative, 1.0)
    contrast = np.sqrt(np.maximum(smooth.var(axis=(1, 2)) - 0.08 * noise**2, 0))
    weight = contrast / np.maximum(noise, 1e-3 * contrast.max() + 1e-12) ** 2
    weight /= weight.max() + 1e-300
    middle = (weight[:, None] * incidence).sum(axis=0) / (weight.sum() + 1e-300)
    theta = incidence - middle
    distance = np.linalg.norm(theta, axis=1)
    # few views in the middle: little blur by parallax, and at least three against the noise
    w = weight * (distance <= max(0.35 * distance.max(), np.sort(distance)[2]))
    w /= w.sum() + 1e-300
    reference = np.tensordot(w, smooth, 1)
    points, normals, chains, sign = _line_points(reference, float(np.linalg.norm(w * noise)))

    half = int(np.ceil(max_shift)) + 6
    profiles = sign * _profiles(smooth, points, normals, int(half / STEP))
    profiles = ndimage.gaussian_filter1d(profiles, 1.0 / STEP, axis=-1)

    # offset of the line and its rate along x and y: where the profiles' sum is largest
    largest = max_shift / distance.max()
    start = _search(profiles, weight, theta, np.linspace(-largest, largest, 21))
    gradient = np.gradient(profiles, STEP, axis=-1)
    curvature = np.gradient(gradient, STEP, axis=-1)
    design = np.column_stack([np.ones(len(theta)), theta])
    found, arrived = start.copy(), np.zeros(len(start), bool)
    hessian = np.zeros((len(start), 3, 3))
    every, view = np.arange(len(start))[:, None], np.arange(len(theta))
    for _ in range(12):
        at = np.clip(found @ design.T / STEP + int(half / STEP), 0, profiles.shape[2] - 1.001)
        k = at.astype(int)
        f = at - k
        g, h = (
            weight * ((1 - f) * slope[every, view, k] + f * slope[every, view, k + 1])
            for slope in (gradient, curvature)
        )
        # a view where the line is not at its top (noise, another line) bends the wrong way
        hessian = np.einsum("nv,vi,vj->nij", np.maximum(-h, 0), design, design)
        size = np.trace(hessian, axis1=1, axis2=2)[:, None, None]
        hessian += (1e-9 * size + 1e-300) * np.eye(3)
        step = np.linalg.solve(hessian, (g @ design)[..., None])[..., 0]
        step[arrived] = 0
        shift = np.abs(step @ design.T).max(axis=1)
        found += step * np.minimum(1.0, 1.0 / (shift + 1e-12))[:, None]
        arrived |= shift < 1e-3
    inverse = np.linalg.inv(hessian)
    # 0.084: white noise after the blurs of image and profile, the mean along the line, a derivative
    spread = (design * ((weight * 0.084 * noise) ** 2)[:, None]).T @ design
    covariance = (inverse @ spread @ inverse)[:, 1:, 1:]
    good = arrived & (np.abs((found - start) @ design.T).max(axis=1) < 4)
    good &= (np.abs(found[:, 0]) < 2) & (np.abs(found[:, 1:]).max(axis=1) < largest)
    return LineShifts(normals[good], found[good, 1:], covariance[good], chains[good])


def common_motion(views: np.ndarray, theta: np.ndarray, max_shift: float) -> np.ndarray:
    """(2, 2) px per mrad: shift of the whole image with the incidence, zero if it is small."""
    # Only a large defocus needs this. A small one is left to the lines, each with its own depth.
    # Every second pixel of blurred images is enough.
    small = np.stack([ndimage.gaussian_filter(v.astype(float), 1.5)[::2, ::2] for v in views])
    flat = [v / np.maximum(ndimage.gaussian_filter(v, 5), 1e-12) - 1 for v in small]
    shape = np.array(small.shape[1:])
    spectra = np.fft.rfft2(flat * np.outer(*(np.hanning(n) for n in shape)))
    distance = np.linalg.norm(theta[:, None] - theta[None], axis=2)
    # neighbours in the disc look alike; their shift is small even where that of the ends is not
    np.fill_diagonal(distance, np.inf)
    steps, shifts = [], []
    for v, other in zip(
        np.repeat(np.arange(len(views)), 4), np.argsort(distance)[:, :4].ravel(), strict=True
    ):
        product = np.fft.irfft2(spectra[v] * np.conj(spectra[other]), s=small.shape[1:])
        top = np.array(np.unravel_index(np.argmax(product), shape))
        around = (top[:, None] + (-1, 0, 1)) % shape[:, None]
        low, middle, high = np.stack([product[around[0], top[1]], product[top[0], around[1]]], 1)
        shift = top + 0.5 * (low - high) / (low - 2 * middle + high - 1e-300)
        shifts.append(2 * ((shift + shape / 2) % shape - shape / 2)[::-1])
        steps.append(theta[v] - theta[other])
    step, shift = np.array(steps), np.array(shifts)
    matrix = np.zeros((2, 2))
    keep = np.ones(len(step), bool)
    for _ in range(5):
        matrix = np.linalg.lstsq(step[keep], shift[keep], rcond=None)[0].T
        off = np.linalg.norm(shift - step @ matrix.T, axis=1)
        keep = off <= max(2 * np.median(off), 0.3)
    reach = np.linalg.norm(theta - theta.mean(axis=0), axis=1).max()
    mean_rate = np.sqrt(abs(np.linalg.det(matrix)))
    return matrix if mean_rate * reach > 0.6 * max_shift else np.zeros((2, 2))


def relative_to_background(image: np.ndarray) -> np.ndarray:
    """An image over its local mean (8 px), so that thick, dark parts count as much as thin ones."""
    local = ndimage.gaussian_filter(image.astype(np.float64), 8.0, mode="nearest")
    return image / np.maximum(local, 0.05 * abs(float(image.mean())) + 1e-300)


def band_pass(image: np.ndarray, fine: float, coarse: float) -> np.ndarray:
    """What lies between two Gaussian blurs, px."""
    return ndimage.gaussian_filter(image, fine) - ndimage.gaussian_filter(image, coarse)


def white_noise(image: np.ndarray) -> float:
    """Noise per pixel (Immerkaer), from an operator that is blind to lines and ramps."""
    rough = np.diff(np.diff(image, 2, axis=0), 2, axis=1)
    return float(1.4826 * np.median(np.abs(rough)) / 6)


def _line_points(image: np.ndarray, noise: float):
    """Points on ridges, their normals, their line's number, and the sign that makes them bright."""
    xx, yy, xy = (
        ndimage.gaussian_filter(image, 2.0, order=o, mode="nearest")
        for o in ((0, 2), (2, 0), (1, 1))
    )
    # larger eigenvalue of the Hessian in magnitude, and its direction: across the line
    mean, split = (xx + yy) / 2, np.hypot((xx - yy) / 2, xy)
    strong = np.where(mean >= 0, mean + split, mean - split)
    weak = 2 * mean - strong
    angle = 0.5 * np.arctan2(2 * xy, xx - yy) + np.where(mean >= 0, 0.0, np.pi / 2)
    sign = -1.0 if (strong[strong > 0] ** 2).sum() >= (strong[strong < 0] ** 2).sum() else 1.0
    height = -sign * strong
    rows, columns = np.indices(image.shape, dtype=float)
    nx, ny = np.cos(angle), np.sin(angle)
    sides = [
        ndimage.map_coordinates(height, [rows + s * ny, columns + s * nx], order=1, mode="nearest")
        for s in (-1, 1)
    ]
    peak = (height > sides[0]) & (height >= sides[1]) & (np.abs(weak) < 0.4 * np.abs(strong))
    # 0.022: norm of the second derivative of both blurs together
    threshold = max(4 * 0.022 * noise, 0.2 * np.percentile(height, 99.5))
    ridges = peak & (height > threshold)
    ridges &= np.pad(np.ones(np.subtract(image.shape, 12), bool), 6)  # so that profiles stay inside
    thin = skeletonize(ridges)
    # cut where lines meet: each shifts its contrast in its own way
    neighbours = ndimage.convolve(thin.astype(int), np.ones((3, 3), int)) - 1
    meeting = ndimage.binary_dilation(thin & (neighbours > 2), np.ones((3, 3)), iterations=3)
    number = label(thin & ~meeting, connectivity=2)
    size = np.bincount(number.ravel())
    size[0] = 0
    r, c = np.nonzero((size >= 10)[number])
    # line by line, every second pixel or less
    chosen = np.argsort(number[r, c], kind="stable")[:: max(2, -(-len(r) // MOST_POINTS))]
    r, c = r[chosen], c[chosen]
    # to the top of the ridge, by the parabola through three points across it
    low, top, high = sides[0][r, c], height[r, c], sides[1][r, c]
    shift = np.clip(0.5 * (high - low) / np.maximum(2 * top - low - high, 1e-12), -1, 1)
    normals = np.stack([nx[r, c], ny[r, c]], axis=1)
    points, chains = np.stack([c, r], axis=1) + shift[:, None] * normals, number[r, c]
    for k in np.unique(chains):  # the normals of each line point to the same side of it
        own = chains == k
        axis = np.linalg.eigh(normals[own].T @ normals[own])[1][:, 1]
        normals[own] *= np.where(normals[own] @ axis < 0, -1.0, 1.0)[:, None]
    return points, normals, chains, sign


@compiled(nogil=True)
def _profiles(images, points, normals, reach):
    """(n, V, 2 reach + 1) profiles across lines, the mean of three points along them."""
    out = np.zeros((len(points), len(images), 2 * reach + 1))
    height, width = images.shape[1:]
    for t in range(len(points)):
        nx, ny = normals[t]
        for s in range(-reach, reach + 1):
            for along in (-2.5, 0.0, 2.5):
                x = points[t, 0] + STEP * s * nx - along * ny
                y = points[t, 1] + STEP * s * ny + along * nx
                i, j = int(np.floor(x)), int(np.floor(y))
                if i < 0 or j < 0 or i + 1 >= width or j + 1 >= height:
                    continue
                fx, fy = x - i, y - j
                for v in range(len(images)):
                    upper = (1 - fx) * images[v, j, i] + fx * images[v, j, i + 1]
                    lower = (1 - fx) * images[v, j + 1, i] + fx * images[v, j + 1, i + 1]
                    out[t, v, s + reach] += ((1 - fy) * upper + fy * lower) / 3
    return out


@compiled(nogil=True)
def _search(profiles, weight, theta, grid):
    """Best (offset, rate) of each point on a grid."""
    n, views, samples = profiles.shape
    middle = (samples - 1) / 2
    out = np.zeros((n, 3))
    for t in range(n):
        best = -1e300
        for a in grid:
            for b in grid:
                for offset in (-1.0, 0.0, 1.0):
                    total = 0.0
                    for v in range(views):
                        where = (offset + a * theta[v, 0] + b * theta[v, 1]) / STEP + middle
                        k = int(where)
                        if where >= 0 and k + 1 < samples:
                            f = where - k
                            total += weight[v] * (
                                (1 - f) * profiles[t, v, k] + f * profiles[t, v, k + 1]
                            )
                    if total > best:
                        best = total
                        out[t, 0], out[t, 1], out[t, 2] = offset, a, b
    return out
