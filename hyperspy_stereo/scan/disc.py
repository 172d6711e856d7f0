"""Where the bright-field disc lies in the patterns, to a small fraction of a pixel."""

from __future__ import annotations

from dataclasses import dataclass
from functools import lru_cache

import numpy as np
from scipy import fft, ndimage
from scipy.special import erfc
from skimage.measure import label, regionprops

from hyperspy_stereo.image.bad_pixels import filled
from hyperspy_stereo.runtime.threads import one_blas_thread
from hyperspy_stereo.scan.dead_pixels import bright_level, find_dead_pixels, without_hot_pixels

# Fractions of a pattern's brightness: a disc near a zone axis is brighter than the first nearly
# everywhere, and than the second in places; a diffuse background is not.
DIMMEST_FRACTION, PATCHY_FRACTION = 0.04, 0.15
MIN_OUTER_RADIUS = 1.6  # radii of the patch; diffracted discs that overlap a disc reach less far
MIN_OUTER_SCORE = 0.65  # see `_strongest_ring`
MIN_TWO_BEAM_SCORE = 0.55  # in the logarithm of the pattern
MAX_TWO_BEAM_EDGE = 0.15  # disc radii; a circle through an oblong disc has a wider edge
DARKEST_FRACTION = 0.02  # of the brightness; it is added before the logarithm is taken
MIN_CLEAR_RIM = 0.65  # fraction of the rim; a diffracted disc may cover the rest
_WHOLE = (
    "Keep more of the patterns if they were cropped; else move the disc to the middle of the "
    "detector, or record at a smaller camera length if it is larger than that."
)


@dataclass(frozen=True)
class Disc:
    """The bright-field disc of a pattern.

    Attributes
    ----------
    centre
        (x, y), px: column and row; the middle of the first pixel is (0, 0).
    radius, edge_width
        px: where the brightness has fallen to half, and the standard deviation of the rim's blur.
    centre_sigma
        Standard error of either coordinate of the centre, px.
    visible
        Share of the rim inside the frame, 0 to 1.
    """

    centre: tuple[float, float]
    radius: float
    edge_width: float
    centre_sigma: float = float("nan")
    visible: float = 1.0


def fit_disc(pattern: np.ndarray) -> Disc:
    """Find the `Disc` in a vacuum pattern or in the mean pattern of a scan.

    The brightness inside may vary smoothly (illumination, a Kikuchi band), and the background may
    be a ramp. Hot and dead pixels and the seams between chips get no weight. A disc that the frame
    cuts is fitted as long as more than 40 % of its rim is visible.

    Parameters
    ----------
    pattern
        (H, W) counts. A sum or mean over many frames is better than one frame.

    Raises
    ------
    TypeError, ValueError
        If the pattern is complex, not 2-D, constant or saturated, has NaN, or shows no disc.

    Notes
    -----
    Model near the rim: background + brightness times erfc((r - R) / (sqrt(2) e)) / 2, with six
    waves of brightness around it, each linear in the radius; Gauss-Newton with Cauchy weights.

    Examples
    --------
    >>> y, x = np.mgrid[:64, :64]
    >>> disc = fit_disc(100.0 * (np.hypot(x - 30.25, y - 33.5) < 20))
    >>> np.allclose(disc.centre, (30.25, 33.5), atol=0.1), round(disc.radius)
    (True, 20)
    """
    raw = np.asarray(pattern)
    if raw.ndim != 2 or min(raw.shape) < 8:
        raise ValueError(
            f"fit_disc needs one pattern (H, W) of at least 8 x 8 px; got shape {raw.shape}. Sum "
            "or average a stack over the scan first."
        )
    if np.iscomplexobj(raw):
        raise TypeError("fit_disc needs counts, not complex amplitudes; pass abs(pattern)**2.")
    image = raw.astype(np.float64)
    bad = int((~np.isfinite(image)).sum())
    if bad:
        raise ValueError(
            f"The pattern has {bad} NaN or infinite pixels. Replace them first, for example by the "
            "median of their neighbours."
        )
    top = image.max()
    if top <= image.min():
        raise ValueError(
            f"The pattern is constant ({top:g}): there is no disc in it. Is the detector on, and "
            "is this the right frame?"
        )
    # A mean over frames that are all clipped is a whole number too, whatever its type. A few pixels
    # that always read the full scale are hot, not a saturated disc.
    full_scales = [2**n - 1 for n in (6, 8, 10, 12, 14, 16, 24, 32)]
    if top in full_scales and bright_level(ndimage.median_filter(image, size=3)) == top:
        clipped = (image == top).sum() / (image > 0.5 * top).sum()
        if clipped > 0.1:
            raise ValueError(
                f"The pattern is saturated: {clipped:.0%} of the bright pixels read {top:g}, the "
                "counter's full scale. The rim cannot be measured; use a shorter exposure."
            )

    dead = find_dead_pixels(image)
    clean = without_hot_pixels(filled(image, dead))
    x, y, radius = _first_circle(clean)
    visible = visible_rim((x, y), radius, image.shape)
    if visible < 0.4:
        raise ValueError(
            f"The frame of {image.shape} px cuts the disc: about {int(100 * visible)} % of its rim "
            f"is visible, 40 % are needed. {_WHOLE}"
        )
    fitted, covariance = fit_rim(clean, (x, y, radius, 1.0), dead)
    plausible = (
        np.isfinite(fitted).all()
        and np.hypot(fitted[0] - x, fitted[1] - y) < max(0.25 * radius, 3)
        and 0.7 < fitted[2] / radius < 1.4
        and fitted[3] < 0.4 * fitted[2] < 0.8 * max(image.shape)
    )
    if not (plausible and _has_step(clean, fitted)):
        raise ValueError(
            "No disc with a clear rim was found. Pass a vacuum pattern or the mean over many "
            f"frames. If it is bright up to the frame, the disc lies partly outside. {_WHOLE}"
        )
    sigma = float(np.sqrt(0.5 * (covariance[0, 0] + covariance[1, 1])))
    x, y, radius, edge = (float(v) for v in fitted)
    return Disc((x, y), radius, edge, sigma, visible_rim((x, y), radius, image.shape))


def visible_rim(centre: tuple[float, float], radius: float, shape: tuple[int, int]) -> float:
    """Share of a circle that lies inside a frame."""
    angle = np.linspace(0, 2 * np.pi, 720, endpoint=False)
    x, y = centre[0] + radius * np.cos(angle), centre[1] + radius * np.sin(angle)
    inside = (x >= -0.5) & (x <= shape[1] - 0.5) & (y >= -0.5) & (y <= shape[0] - 0.5)
    return float(inside.mean())


def _has_step(image, fitted) -> bool:
    """Whether the pattern is clearly brighter inside the rim than outside, mostly all round."""
    rows, columns = np.indices(image.shape)
    dx, dy = columns - fitted[0], rows - fitted[1]
    gap = np.hypot(dx, dy) - fitted[2]
    near = max(2 * fitted[3], 1.0)
    far = near + max(0.15 * fitted[2], 2.0)
    inner, outer = (gap < -near) & (gap > -far), (gap > near) & (gap < far)
    if min(inner.sum(), outer.sum()) < 8:
        return False
    step = image[inner].mean() - image[outer].mean()
    error = np.hypot(
        image[inner].std() / np.sqrt(inner.sum()), image[outer].std() / np.sqrt(outer.sum())
    )
    sector = np.floor((np.arctan2(dy, dx) + np.pi) / (2 * np.pi) * 11.999).astype(int)
    up = [
        image[inner & (sector == k)].mean() > image[outer & (sector == k)].mean()
        for k in range(12)
        if (inner & (sector == k)).sum() > 1 and (outer & (sector == k)).sum() > 1
    ]
    return bool(step > 8 * error and np.mean(up) > MIN_CLEAR_RIM)


def _first_circle(image: np.ndarray) -> tuple[float, float, float]:
    """Centre (x, y) and radius to a few per cent: a ring of slopes, or else a round outline."""
    score, x, y, radius = _strongest_ring(image)
    if (outer := _rim_around_patch(image, (x, y), radius)) is not None:
        return outer
    if score > 0.65:  # a whole disc with diffracted ones over it; noise reaches 0.5
        return x, y, radius
    # Under a small probe, half of the disc is dark, and a diffracted disc hides a third of its rim.
    lifted = image - image.min()
    score, x, y, radius = _strongest_ring(np.log(lifted + DARKEST_FRACTION * lifted.max()))
    if score > MIN_TWO_BEAM_SCORE and visible_rim((x, y), radius, image.shape) > 0.9:
        x, y, radius, edge = fit_rim(image, (x, y, radius, 1.0), np.zeros(image.shape, bool))[0]
        if edge < MAX_TWO_BEAM_EDGE * radius:
            return x, y, radius
    # Of a disc that the frame cuts only an outline is left.
    smooth = ndimage.median_filter(image, size=3, mode="nearest")
    smooth = ndimage.gaussian_filter(smooth, 0.7)
    low, high = smooth.min(), bright_level(smooth)
    best = (0.0, 0.0, 0.0, 0.0)
    for share in (0.5, 0.35, 0.25, 0.15, 0.65):
        regions = regionprops(label(smooth > low + share * (high - low)))
        if not regions:
            continue
        region = max(regions, key=lambda r: r.area)
        mask = np.zeros(image.shape, bool)
        mask[region.slice] = ndimage.binary_fill_holes(region.image)
        found = _outline_circle(mask)
        if found[0] > best[0] + 0.02:
            best = found
    if best[0] < 0.6 or best[3] < 2.5:
        raise ValueError(
            "No disc was found in the pattern: no threshold gives a round outline. Pass a vacuum "
            "pattern or the mean over many frames."
        )
    return best[1], best[2], best[3]


def _rim_around_patch(
    image: np.ndarray, centre: tuple[float, float], radius: float
) -> tuple[float, float, float] | None:
    """Return the disc around a circle, if that is only one of its bright patches."""
    floor = np.quantile(image, 0.05)
    relative = (image - floor) / max(bright_level(image) - floor, 1e-300)
    score, x, y, outer_radius = _strongest_ring(relative.clip(0, DIMMEST_FRACTION))
    contains_patch = np.hypot(x - centre[0], y - centre[1]) + radius < 1.15 * outer_radius
    if score < MIN_OUTER_SCORE or outer_radius < MIN_OUTER_RADIUS * radius or not contains_patch:
        return None
    rows, columns = np.indices(image.shape)
    beyond = (np.hypot(columns - x, rows - y) - outer_radius) / max(0.08 * outer_radius, 2.0)
    inside, outside = (relative[np.abs(beyond - side) < 0.5] for side in (-1.2, 1.2))
    if not len(outside) or np.quantile(inside, 0.8) < PATCHY_FRACTION:
        return None
    return (x, y, outer_radius) if np.median(inside) > 4 * np.median(outside) else None


@lru_cache(maxsize=1)  # the parts of a scan are searched one after the other
def _ring_spectra(height: int, width: int) -> list[tuple[float, np.ndarray]]:
    """Return radii, each with the conjugate spectra of x and y of its ring's outward normals."""
    size = 2 * height, 2 * width
    x = np.fft.fftfreq(size[1], 1 / size[1])
    y = np.fft.fftfreq(size[0], 1 / size[0])[:, None]
    distance = np.hypot(x, y) + 1e-9
    normals = np.stack([x / distance, y / distance])
    rings = []
    for radius in np.geomspace(2.5, 0.6 * max(height, width), 44):
        ring = np.clip(1.2 - np.abs(distance - radius), 0, None)
        rings.append((float(radius), np.fft.rfft2(normals * ring / ring.sum()).conj()))
    return rings


def _strongest_ring(image: np.ndarray) -> tuple[float, float, float, float]:
    """The circle along which a pattern grows brighter inwards: score, centre, radius."""
    # A Hough transform by correlation. Unlike an outline at one brightness, the circle may cross a
    # Kikuchi line or diffracted discs. Its score is the mean cosine between the gradient and the
    # direction to the centre; among equals, the one nearest to the middle of the frame wins.
    step = int(np.ceil(max(image.shape) / 96))  # the circle is needed to some per cent
    height, width = (n // step for n in image.shape)
    small = image[: height * step, : width * step].reshape(height, step, width, step).mean((1, 3))
    down, right = (
        ndimage.gaussian_filter(small, 1.0, order=order, mode="nearest")
        for order in ((1, 0), (0, 1))
    )
    slope = np.hypot(down, right)
    top = float(np.partition(slope, -min(20, slope.size), axis=None)[-min(20, slope.size)])
    if not top > 0:
        return 0.0, 0.0, 0.0, 0.0
    # a weak part of the rim counts less than a strong one, by the root of its strength
    weight = 1 / np.sqrt(np.maximum(slope, 1e-3 * top) * top)
    size = 2 * height, 2 * width
    spectra = np.fft.rfft2(np.stack([right, down]) * weight, size)
    rows, columns = np.indices(small.shape)
    middle = (height - 1) / 2, (width - 1) / 2
    away = np.hypot(rows - middle[0], columns - middle[1]) / np.hypot(*middle)
    best, found = -np.inf, (0.0, 0.0, 0.0, 0.0)
    for radius, ring_spectra in _ring_spectra(height, width):
        product = spectra[0] * ring_spectra[0] + spectra[1] * ring_spectra[1]
        rows_within = fft.ifft(product, axis=0, overwrite_x=True)[:height]
        score = -fft.irfft(rows_within, size[1])[:, :width]
        # a ring of noise scores two over the root of its length
        rank = score - 0.2 * away - 2 / np.sqrt(2 * np.pi * radius)
        at = np.unravel_index(np.argmax(rank), rank.shape)
        if rank[at] > best:
            row, column = (float(n * step + (step - 1) / 2) for n in at)
            best, found = rank[at], (float(score[at]), column, row, float(radius * step))
    return found


def _outline_circle(mask: np.ndarray) -> tuple[float, float, float, float]:
    """Share of the outline on a circle, and the circle; the frame's border is no outline."""
    outline = mask & ~ndimage.binary_erosion(mask, border_value=1)
    rows, columns = np.nonzero(outline)
    if len(rows) < 12:
        return 0.0, 0.0, 0.0, 0.0
    keep = np.ones(len(rows), bool)
    x = y = radius = 0.0
    for _ in range(6):
        # algebraic circle (Kasa), outliers left out from the second round on
        a = np.column_stack([columns[keep], rows[keep], np.ones(keep.sum())]).astype(float)
        b = (a[:, :2] ** 2).sum(axis=1)
        p = np.linalg.lstsq(a, b, rcond=None)[0]
        x, y = p[0] / 2, p[1] / 2
        radius = float(np.sqrt(max(p[2] + x * x + y * y, 0.0)))
        off = np.abs(np.hypot(columns - x, rows - y) - radius)
        keep = off <= max(1.5, 2 * np.median(off))
        if keep.sum() < 12:
            return 0.0, 0.0, 0.0, 0.0
    tolerance = max(1.5, 0.06 * radius)
    # the outline lies on the inside of the rim, by about half a pixel
    return float((off <= tolerance).mean()), float(x), float(y), radius + 0.5


@one_blas_thread()
def fit_rim(
    image: np.ndarray,
    start: tuple[float, float, float, float] | np.ndarray,
    dead: np.ndarray,
    waves: int = 6,
    most: int = 20_000,
    tolerance: float = 1e-4,
) -> tuple[np.ndarray, np.ndarray]:
    """Fit centre x, y, radius and edge width, px, and their covariance, near a first guess."""
    p = np.array(start, float)
    rows, columns = np.indices(image.shape)
    out = np.hypot(columns - p[0], rows - p[1]) - p[2]
    near = (out > -max(0.25 * p[2], 4.0)) & (out < max(0.2 * p[2], 4.0)) & ~dead
    # Of more than `most` pixels every n-th will do.
    chosen = np.flatnonzero(near)[:: int(np.ceil(near.sum() / most))]
    x, y, values = (axis.ravel()[chosen].astype(float) for axis in (columns, rows, image))
    # Waves around the rim follow a ramp and a Kikuchi band. Each is linear in the radius: a free
    # polynomial in x and y bends so fast across the rim that it mimics a larger radius.
    rho, angle = np.hypot(x - p[0], y - p[1]) / p[2] - 1, np.arctan2(y - p[1], x - p[0])
    harmonics = [wave(m * angle) for m in range(1, waves + 1) for wave in (np.cos, np.sin)]
    basis = np.stack([w * f for w in (np.ones(len(x)), *harmonics) for f in (1.0, rho)])
    # other discs or their glow lie around it, so that the background varies too
    background = np.concatenate([basis[:2], basis[2::2]])
    n = len(basis)
    # The weighted derivatives by all parameters, one in each row; the linear ones come first.
    design = np.empty((n + len(background) + 4, len(values)))
    linear, nonlinear = design[:-4], design[-4:]
    normal = np.empty((len(design), len(design)))

    level = max(float(np.percentile(values, 95)), 1e-12)
    weight = 1 / np.sqrt(np.maximum(np.abs(values), 0.03 * level))
    weight = np.minimum(weight, 3 * np.median(weight))
    robust = np.ones_like(values)
    step = np.zeros(4)
    for _ in range(40):
        dx, dy = x - p[0], y - p[1]
        r = np.sqrt(dx * dx + dy * dy) + 1e-9
        q = (r - p[2]) / p[3]
        inside = 0.5 * erfc(q / np.sqrt(2))
        w = weight * robust
        np.multiply(basis, w * inside, out=linear[:n])
        np.multiply(background, w * (1 - inside), out=linear[n:])
        normal[:-4, :-4] = linear @ linear.T
        coefficients = np.linalg.solve(_damped(normal[:-4, :-4]), linear @ (values * w))
        outer_level = coefficients[n:] @ background
        step_up = coefficients[:n] @ basis - outer_level
        residual = values - outer_level - inside * step_up
        slope = w * step_up * np.exp(-0.5 * q * q) / (np.sqrt(2 * np.pi) * p[3])
        nonlinear[:] = slope * dx / r, slope * dy / r, slope, slope * q
        normal[-4:] = nonlinear @ design.T
        normal[:, -4:] = normal[-4:].T
        solution = np.linalg.solve(_damped(normal), design @ (residual * w))
        last, step = step, np.clip(solution[-4:], -0.7, 0.7)
        if step @ last < 0:  # the robust weights answer each step by one back
            step = 0.55 * step
        p += step
        p[3] = min(max(p[3], 0.08), 0.5 * p[2])
        scaled = residual * weight
        spread = 1.4826 * np.median(np.abs(scaled)) + 1e-9 * level
        # square root of the Cauchy weight: it multiplies residuals, not their squares
        robust = 1 / np.sqrt(1 + (scaled / (5 * spread)) ** 2)
        if np.abs(step).max() < tolerance:
            break
    noise = float(np.sum((residual * w) ** 2)) / max(len(values) - len(design), 1)
    return p, np.linalg.inv(_damped(normal))[-4:, -4:] * noise


def _damped(normal: np.ndarray) -> np.ndarray:
    """Return a normal matrix with a trace of damping, so that it is never singular."""
    return normal + np.diag(1e-9 * np.maximum(np.diag(normal), 1e-200))
