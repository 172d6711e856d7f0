"""Size, brightness and shape of the particles of an image, learned from the image."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
from numpy.typing import NDArray
from scipy import optimize
from scipy.spatial import cKDTree

from hyperspy_stereo.image.bad_pixels import despike, out_of_range
from hyperspy_stereo.image.ground import flattened
from hyperspy_stereo.neural.tiles import binned
from hyperspy_stereo.particles import kernels
from hyperspy_stereo.particles.detection import ground, texture
from hyperspy_stereo.particles.detection.spots import peaks, strongest
from hyperspy_stereo.particles.fit import Cameras, Prior, fit_particles, one_view, own_sigma
from hyperspy_stereo.particles.profile import SETTINGS, ParticleShape, matched_filter, profile_table
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

Image = NDArray[np.float32]
TEXTURED = 1.3  # excess over white noise from which a background counts as textured
CROWD = 100  # spots
BEYOND_TEXTURE = 3.0  # times the threshold: such a spot counts even beside much stronger ones


def check_polarity(polarity: str) -> None:
    """Refuse an unknown polarity."""
    if polarity not in ("auto", "bright", "dark"):
        raise ValueError(f'polarity must be "auto", "bright" or "dark"; {polarity!r} was given.')


def check_diameter(
    diameter: float | None, image_shape: tuple[int, ...], any_size: bool = False
) -> float | None:
    """Return a diameter in px, up to a fifth of an image or with `any_size` all of it; or None."""
    if diameter is None:
        return None
    if isinstance(diameter, bool) or not isinstance(diameter, int | float | np.number):
        raise TypeError(
            f"diameter is one number, or None to find it from the image; {diameter!r} was given."
        )
    most = max(image_shape) if any_size else min(image_shape) / SETTINGS.largest
    if not 2 <= diameter <= most:
        hint = (
            f"is larger than {'' if any_size else 'a fifth of '}the field of view"
            if diameter > most
            else "cannot be distinguished from single pixels"
        )
        raise ValueError(
            f"a diameter of {diameter:.4g} px {hint}: it must lie between 2 and {most:.4g} px. "
            "Check the pixel size and its unit, or leave diameter out to find it from the image."
        )
    return float(diameter)


def find_shape(
    image: NDArray,
    diameter: float | None = None,
    polarity: str = "auto",
    any_shape: bool = False,
) -> ParticleShape | None:
    """Find the size, polarity and profile of the particles in an image.

    Matched filters of growing radius are run over the centre of the image; every spot responds most
    to the one of its own size. The size is that of most significant spots, the polarity is the sign
    with the stronger response, and isolated spots give radius, blur and exponent: see
    :func:`~hyperspy_stereo.particles.detection.scale.learned_shape`.

    Parameters
    ----------
    image, diameter, polarity
        As in :func:`detect_particles`.
    any_shape : bool
        Do not warn if the particles are not round.

    Returns
    -------
    ParticleShape or None
        None if nothing stands out of the noise.

    Raises
    ------
    TypeError, ValueError
        If the diameter is out of range, the polarity is unknown or the particles are too large for
        the image.
    """
    check_polarity(polarity)
    diameter = check_diameter(diameter, image.shape)
    # 1024 x 1024 px hold enough particles.
    first = [max((n - 1024) // 2, 0) for n in image.shape]
    middle = np.ascontiguousarray(image[tuple(slice(n, n + 1024) for n in first)], np.float32)
    if np.ptp(middle) == 0:
        return None
    middle = middle / np.float32(ground.unit_of(middle))
    if diameter is None:
        # Start from the smallest radius that differs from a hot pixel.
        ratio = min(middle.shape) / (2 * SETTINGS.largest) / 1.4
        count = int(np.log(max(ratio, 1)) / np.log(SETTINGS.step)) + 1
        sizes = 1.4 * SETTINGS.step ** np.arange(count)
    else:
        sizes = np.array([diameter / 2])
    signs = {"auto": (1, -1), "bright": (1,), "dark": (-1,)}[polarity]
    # Hot pixels are the clearest of all small spots.
    clean = despike(middle) if out_of_range(middle) else middle
    noise = max(ground.noise_level(middle), 1e-6 * float(np.ptp(middle)), 1e-30)
    found, clusters = _shape_of(middle, clean, sizes, noise, signs)
    if diameter is not None or found is None or not clusters or any_shape:
        return found
    # In smoothed or interpolated images single pixels understate the noise of a spot. Binned pixels
    # then show over 1.5 times as much, which white noise never does.
    in_spots = 4 * ground.noise_level(binned(middle, 4, crop=True))
    if in_spots > 1.5 * noise:
        again, still = _shape_of(middle, clean, sizes, in_spots, signs)
        if again is not None and not still:
            return again
    report_doubt(
        f"No spot looks like a single particle of {2 * found.radius:.3g} px, the size found from "
        "the image. If all particles touch, or the background varies much, give their size: "
        "detect_particles(diameter=...). If they are not round, find them by their outlines: "
        'detect_particles(method="outlines").',
        ImageQualityWarning,
    )
    return found


def _shape_of(
    middle: Image, clean: Image, sizes: NDArray, noise: float, signs: tuple[int, ...]
) -> tuple[ParticleShape | None, bool]:
    """Shape of the spots (`clean` has no hot pixels), and whether all of them are clusters."""
    clear = _spots(clean, sizes, noise, signs)
    if clear is None:
        return None, False
    radius, sign, where = clear
    factor = ground.pixels_to_bin(radius)
    start = ParticleShape(radius, 0.1 * radius, 0.5, min(0.85, 0.3 * radius), sign).binned(factor)
    # If no size is known, steps in the background may be large particles.
    known = len(sizes) == 1
    flat = flattened(
        sign * binned(middle, factor, crop=True), int(SETTINGS.tile * start.radius), steps=known
    )
    where, noise = (where - (factor - 1) / 2) / factor, noise / factor
    half, size = _half(start), np.array(flat.shape[::-1])
    spots = np.zeros((min(len(where), 400), 5))
    spots[:, :2] = where[:400]
    # A spot may be noise, and a single pixel is a noisy height: start all from the median.
    heights = flat[spots[:, 1].astype(int), spots[:, 0].astype(int)]
    spots[:, 3] = max(float(np.median(heights)), noise)
    inside = ((spots[:, :2] >= half) & (spots[:, :2] < size - half)).all(axis=1)
    params, shape = spots[inside], start
    if len(params):
        for _ in range(2):
            params[:, 4] = shape.radius
            params, rest = fitted_to(flat, params, shape, noise)
            misfit, side = _misfit(rest, params, shape)
            # Clusters fit worse than the best quarter. The first guess of the shape and the binning
            # also misfit, by a few per cent of the height; the mean of n squares of noise scatters
            # by sqrt(2 / n).
            least = max(noise, 0.03 * float(np.median(params[:, 3])))
            best = max(float(np.quantile(misfit, 0.25, method="lower")), least**2)
            params = params[misfit < best * (1.3 + 3 * np.sqrt(2) / side)]
            rest = subtracted(flat, params, shape)[None]
            guess, shape = shape, learned_shape(rest, params, one_view(noise), shape)
            if abs(shape.radius - guess.radius) < 0.05 * guess.radius:
                break
    # If no spot is a single particle, the learned shape is that of clusters: even the best quarter
    # then misfits by more than noise and facets explain.
    spots[:, 4] = shape.radius
    params, rest = fitted_to(flat, spots, shape, noise)
    explained = noise**2 + (0.07 * float(np.median(params[:, 3]))) ** 2
    clusters = bool(np.quantile(_misfit(rest, params, shape)[0], 0.25) > 1.5 * explained)
    found = (start if known and clusters else shape).binned(1 / factor)
    # A fit that keeps growing up to the limit has found the rim of something larger.
    is_too_large = clusters and found.radius > max(2.5 * radius, 0.7 * sizes[-1])
    if not known and (is_too_large or _parts_of_larger_ones(flat, where, shape, noise)):
        raise ValueError(
            f"The particles seem to be more than {2 * sizes[-1]:.0f} px across, too large to be "
            "separated from the background of this image. Take a larger field of view; "
            "if the particles are small, give their diameter or their polarity. "
            'Particles of any size are found by method="outlines".'
        )
    return found, clusters


def fitted_to(
    image: Image, params: NDArray, shape: ParticleShape, noise: float, spread: float = 0.1
) -> tuple[NDArray, Image]:
    """Fit particles (n, 5) with a relative `spread` of radii; also the (1, H, W) residual."""
    start = params.copy()
    # Profiles are tabulated only within this range.
    start[:, 4] = np.clip(start[:, 4], 0.5 * shape.radius, SETTINGS.greatest * shape.radius)
    rest, prior = subtracted(image, start, shape)[None], Prior(shape.radius, spread * shape.radius)
    return fit_particles(rest, start, one_view(noise), shape, prior, profile_table(shape)), rest


def subtracted(image: Image, params: NDArray, shape: ParticleShape) -> Image:
    """A copy of an image minus bright particles (n, 5)."""
    rest = image[None].copy()
    kernels.add_to(rest, params, one_view(1.0), profile_table(shape), -1.0)
    return rest[0]


def _misfit(rest: Image, params: NDArray, shape: ParticleShape) -> tuple[NDArray, int]:
    """(N,) mean squared residual in a box around each particle, and the side of the box."""
    half = int(np.ceil(shape.radius + min(shape.reach, shape.radius)))
    pixels = np.rint(params[:, :2]).astype(np.int64)
    return kernels.mean_squares(rest[0], pixels, half), 2 * half + 1


def learned_shape(
    residual: NDArray[np.float32], params: NDArray, cameras: Cameras, shape: ParticleShape
) -> ParticleShape:
    """Shape of a population, from particles that were fitted with nearly this shape.

    Each isolated particle is averaged in rings around its fitted centre, and a profile is fitted to
    the median over particles. Fitting the centres to noise has a known bias, which is corrected:
    with an error of 1-sigma s the mean image is f - s^2 f''/2, sharper than f.

    Parameters
    ----------
    residual : (V, H, W) float32 ndarray
        Views minus background and all particles.
    params : (N, 5) ndarray
        x, y, z, height, radius.
    cameras, shape : Cameras, ParticleShape
        With which the particles were fitted.

    Returns
    -------
    ParticleShape
        With the spread and the sign of `shape`; `shape` itself if no particle is isolated.
    """
    half, size = _half(shape), np.array(residual.shape[:0:-1])
    seen, gap = cameras.seen(params[:, :3]), np.zeros((len(residual), len(params)))
    for v, positions in enumerate(seen):
        gap[v] = cKDTree(positions).query(positions, k=2)[0][:, 1] if len(positions) else 0
        whole = ((positions > half + 1) & (positions < size - half - 2)).all(axis=1)
        gap[v, ~whole | (params[:, 3] <= 0)] = 0
    alone = gap > 3.2 * shape.radius
    # In a crowd, rely on the model of the neighbours. A few hundred particles are enough.
    view, which = np.nonzero(alone if alone.sum() >= 5 else gap > 2 * shape.radius)
    some = slice(None, None, max(1, len(which) // 400))
    view, which = view[some], which[some]
    if len(which) == 0:
        return shape
    table, gains = profile_table(shape), cameras.gains[view]
    # Add each particle back, alone, to the residual of its view.
    position = seen[view, which][..., None, None]
    offset = np.arange(-half, half + 1)
    columns = np.rint(position[:, 0]).astype(int) + offset
    rows = np.rint(position[:, 1]).astype(int) + offset[:, None]
    r = np.hypot(columns - position[:, 0], rows - position[:, 1])
    at = np.clip(
        (params[which, 4] - table.grid[0]) / table.grid[1], 0, len(table.values[0]) - 1.001
    )
    before, share = at.astype(int), (at % 1)[:, None]
    own = (1 - share) * table.values[0, before] + share * table.values[0, before + 1]
    far = np.minimum(np.rint(r**2 / table.grid[2]).astype(int), own.shape[1] - 1)
    profile = own[np.arange(len(which))[:, None, None], far]
    height = (gains * params[which, 3])[:, None, None]
    patches = residual[view[:, None, None], rows, columns] + height * profile
    # Two rings per pixel.
    count = 2 * (half - 1)
    ring = np.minimum((2 * r).astype(int), count)
    key = (ring + (count + 1) * np.arange(len(which))[:, None, None]).ravel()
    number = np.bincount(key, minlength=len(which) * (count + 1)).reshape(-1, count + 1)
    total = np.bincount(key, patches.ravel(), number.size).reshape(number.shape)
    distance = np.bincount(ring.ravel(), r.ravel(), count + 1)
    full = number.sum(axis=0) > 0
    full[-1] = False
    with np.errstate(invalid="ignore", divide="ignore"):
        mean = np.nanmedian((total / number / gains[:, None])[:, full], axis=0)
    pixels = number.sum(axis=0)[full]
    noise = float(np.median(cameras.noise / cameras.gains)) / np.sqrt(pixels)
    prior = Prior(shape.radius, 0.03 * shape.radius, None if len(residual) == 1 else 1e6)
    typical = params[which[np.argsort(params[which, 3])[len(which) // 2]]][None]
    error = own_sigma(kernels.normal_equations(residual, typical, cameras, table)[0], prior)[0, 0]
    return _fitted_profile(distance[full] / pixels, mean, noise, shape, float(error) ** 2)


def _half(shape: ParticleShape) -> int:
    """Half side of a box a little larger than a particle, px."""
    return int(np.ceil(1.3 * shape.radius + min(shape.reach, shape.radius) + 2))


def _fitted_profile(
    r: NDArray, mean: NDArray, noise: NDArray, shape: ParticleShape, variance: float
) -> ParticleShape:
    """The shape whose profile is nearest to a mean profile; `variance` is that of the centres."""
    sharpest = 0.35  # px, blur of a pixel alone
    scale = max(float(mean.max()), 1e-30)
    # Neighbours and the background add a hundredth of the height.
    weight = 1 / np.hypot(noise / scale, 0.01)
    radius, usual = shape.radius, min(0.85, 0.3 * shape.radius)

    def misfit(p: NDArray) -> NDArray:
        # Errors of the centres blur by their variance. But they come from following the noise,
        # which sharpens by twice as much.
        blur = float(np.sqrt(max(p[3] ** 2 - variance, sharpest**2)))
        model = ParticleShape(p[0], 0.0, p[2], blur).values(r, p[0])
        # In noise a blurred disc looks like a sharp cone, so a weak prior favours a sphere.
        likely = [(p[2] - 0.5) / 0.2, (p[3] - usual) / 0.5]
        return np.append(weight * (p[1] * model + p[4] - mean / scale), likely)

    low = np.array([0.5 * radius, 0.2, 0.0, max(sharpest, 0.04 * radius), -0.5])
    high = np.array([1.7 * radius + 1, 3.0, 4.0, max(0.8, 0.5 * radius), 0.5])
    first = np.clip([radius, 1.0, shape.exponent, shape.blur, 0.0], low + 1e-6, high - 1e-6)
    best = optimize.least_squares(
        misfit, first, bounds=(low, high), x_scale=[1, 1, 0.5, 0.5, 0.1], xtol=1e-3, ftol=1e-3
    )
    found, _, exponent, blur, _ = best.x.tolist()
    spread = shape.spread * found / radius
    return replace(shape, radius=found, spread=spread, exponent=exponent, blur=blur)


def _parts_of_larger_ones(flat: Image, where: NDArray, shape: ParticleShape, noise: float) -> bool:
    """Whether most spots are bright all around, and not only towards their neighbours."""
    half = int(np.ceil(max(1.9 * shape.radius, shape.radius + shape.reach + 1.5)))
    y, x = np.mgrid[-half : half + 1, -half : half + 1]
    r = np.hypot(x, y)
    around, within = (r > shape.radius + shape.reach) & (r <= half), r < 0.5 * shape.radius
    padded = np.pad(flat, half, constant_values=np.nan)
    mean, rms = [], []
    pixels = np.rint(where[:: max(1, len(where) // 60)]).astype(int)
    for column, row in pixels.clip(0, np.subtract(flat.shape[::-1], 1)):
        patch = padded[row : row + 2 * half + 1, column : column + 2 * half + 1]
        height, outside = np.nanmean(patch[within]), patch[around]
        mean.append(np.nanmean(outside) / height)
        rms.append(np.sqrt(max(np.nanmean(outside**2) - noise**2, 0.0)) / height)
    return bool(np.median(mean) > 0.25 and np.median(rms) > 0.7)


def _spots(
    image: Image, sizes: NDArray, noise: float, signs: tuple[int, ...]
) -> tuple[float, int, NDArray] | None:
    """Radius, sign and positions of the significant spots of all scales."""
    faint = 4.8  # standard deviations
    # For each sign: x, y, significance, the radius of the filter, and the excess noise at it.
    best = {sign: [np.zeros((0, 5))] for sign in signs}
    last = 0
    for radius in sizes:
        # Large particles are found as well in a binned image, and much faster.
        factor = max(1, int(radius // 2))
        own = radius / factor
        if factor > last:
            coarse, last = binned(image, factor, crop=True), factor
            coarse = flattened(coarse, int(8 * SETTINGS.tile), steps=len(sizes) == 1)
        kernel = matched_filter(ParticleShape(own, blur=min(0.85, 0.4 * own)), noise / factor)
        response, exact = ground.correlate(coarse, kernel), kernel.astype(np.float32)
        level = max(ground.threshold(kernel, coarse.size, 0.01), faint)
        excess = texture.excess_noise(response)
        excess = excess if excess > TEXTURED else 1.0
        for sign in signs:
            where, _ = peaks(sign * response, level)
            # The separable filter leaves ripples around bright particles; the full kernel does not.
            where, height = kernels.climbed(coarse, exact * np.float32(sign), where, 0)
            clear = height > level
            where = factor * where[clear] + (factor - 1) / 2
            of_filter = np.tile([radius, excess], (len(where), 1))
            best[sign].append(np.column_stack([where, height[clear], of_filter])[:4000])
    spots = {sign: np.vstack(rows) for sign, rows in best.items()}
    white = {sign: strongest(rows) for sign, rows in spots.items()}
    clear = {sign: _above_texture(spots[sign], faint, sign * image[::2, ::2]) for sign in signs}
    sign, rows = _stronger_sign(clear)
    if len(sizes) == 1 or not _is_better_than_white(rows, white[sign]):
        sign, rows = _stronger_sign(white, with_excess=False)
    # Noise alone makes one or two faint spots over all scales.
    if len(rows) == 0 or (len(rows) < 3 and rows[:, 2].max() < 6.0):
        return None
    # Faint spots of noise and dirt would pull the size down, so only the strongest count.
    share = np.cumsum(rows[:, 2]) / rows[:, 2].sum()
    radius = _commonest(rows[: int(np.searchsorted(share, 0.8)) + 1, 3], sizes)
    # If there are many clear, much smaller particles away from the edges of others, use those.
    small = rows[:, 3] < radius / SETTINGS.greatest
    if small.sum() >= 10:
        distance, near = cKDTree(rows[:, :2]).query(rows[:, :2], k=4)
        gap = (distance[:, 1:] - rows[near[:, 1:], 3]).min(axis=1)
        alone = small & (gap > 1.5 * rows[:, 3])
        many = alone.sum() >= max(10, 0.25 * np.count_nonzero(~small))
        if many and np.quantile(rows[alone, 2], 0.25) > 3 * faint:
            rows = rows[alone]
            radius = _commonest(rows[:, 3], sizes)
    # Spots of other sizes are clusters of these, or noise.
    like = np.abs(np.log(rows[:, 3] / radius)) < 1.5 * np.log(SETTINGS.step)
    positions = rows[like, :2]
    if len(positions) > 1:
        alone = cKDTree(positions).query(positions, k=2)[0][:, 1] > 3.2 * radius
        positions = positions[alone] if alone.sum() >= 5 else positions
    return radius, sign, positions


def _stronger_sign(spots: dict[int, NDArray], with_excess: bool = True) -> tuple[int, NDArray]:
    """Return the sign of the particles and their spots; a filter finds weaker ones in the gaps."""
    power = {
        sign: float(rows[:, 2] ** 2 @ rows[:, 4] ** with_excess) for sign, rows in spots.items()
    }
    sign = max(power, key=power.__getitem__)
    return sign, spots[sign]


def _above_texture(spots: NDArray, level: float, halved: Image) -> NDArray:
    """Return the strongest spots that stand out of the texture, with their significance in it.

    `halved` is every other pixel of the image, with the sign that makes these spots bright.
    """
    rows = spots[spots[:, 2] > level * spots[:, 4]]
    # Texture grows with the scale. Uncorrected, clusters and their halos win over single particles;
    # fully corrected, the grains within a particle do.
    rows[:, 2] /= np.sqrt(rows[:, 4])
    rows = strongest(rows)
    rows[:, 2] /= np.sqrt(rows[:, 4])
    rows[:, 3] = _best_radius(rows, spots)
    rows = rows[np.argsort(-rows[:, 2], kind="stable")]
    if len(rows) == 0 or np.median(rows[:, 4]) <= TEXTURED:
        return rows
    is_strong = rows[:, 2] > SETTINGS.hidden * np.median(rows[:5, 2])
    rows = rows[is_strong | (rows[:, 2] > BEYOND_TEXTURE * level)]
    x, y = rows[:, :2].astype(int).T // 2
    are_gaps = np.median(halved[y, x]) - np.median(halved[::2, ::2]) < 0.3 * halved.std()
    return rows[:0] if are_gaps else rows


def _is_better_than_white(clear: NDArray, white: NDArray) -> bool:
    """Return whether the spots above the texture differ from those that white noise would allow."""
    if len(clear) < 2:  # a crowd is its own texture
        return False
    if len(clear) > CROWD and 0.5 < len(white) / len(clear) < 1.3:  # nothing hides among so many
        return False
    if len(clear) > len(white) and np.median(clear[:, 4]) == 1:  # the rims of noiseless particles
        return False
    sizes = [np.average(np.log(rows[:, 3]), weights=rows[:, 2] ** 2) for rows in (white, clear)]
    return len(white) > 1.3 * len(clear) or bool(abs(sizes[0] - sizes[1]) > np.log(1.33))


def _best_radius(spots: NDArray, white: NDArray) -> NDArray:
    """Return the radius of the best filter at each spot, which the weighting has biased."""
    if len(spots) == 0:
        return np.zeros(0)
    distance, spot = cKDTree(spots[:, :2]).query(white[:, :2])
    ratio = white[:, 3] / spots[spot, 3]
    is_same = (distance <= 0.3 * white[:, 3]) & (ratio >= 1) & (ratio < 1.1 * SETTINGS.step**2)
    order = np.flatnonzero(is_same)[np.argsort(white[is_same, 2])]
    radius = spots[:, 3].copy()
    radius[spot[order]] = white[order, 3]  # the last, which is the strongest, stays
    return radius


def _commonest(found: NDArray, sizes: NDArray) -> float:
    """The most common radius; clusters in a crowd spread over all the others."""
    count = (np.abs(np.log(found[:, None] / sizes)) < 1e-6).sum(axis=0).astype(float)
    both = np.convolve(count, [0.5, 1.0, 0.5], mode="same")
    middle = int(both.argmax())
    near = slice(max(middle - 1, 0), middle + 2)
    return float(np.exp((count[near] @ np.log(sizes[near])) / count[near].sum()))
