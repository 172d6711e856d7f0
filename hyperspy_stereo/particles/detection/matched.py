"""Particles of one view: matched filter, joint fit, and further passes over the residual."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
from numpy.typing import NDArray
from scipy import ndimage

from hyperspy_stereo.image.ground import flattened
from hyperspy_stereo.neural.tiles import binned
from hyperspy_stereo.particles import kernels
from hyperspy_stereo.particles.detection import ground
from hyperspy_stereo.particles.detection.scale import (
    find_shape,
    fitted_to,
    learned_shape,
    subtracted,
)
from hyperspy_stereo.particles.detection.search import Search
from hyperspy_stereo.particles.detection.spots import peaks, strongest
from hyperspy_stereo.particles.fit import one_view
from hyperspy_stereo.particles.profile import (
    SETTINGS,
    Detections,
    ParticleShape,
    matched_filter,
    profile_table,
)

MAX_FRACTION_AT_LIMIT = 0.15  # of the radii, at the largest that the profile is tabulated for
# Radius of the largest filter in each search for large particles, over that of those found so far.
# Their own size is tried before the next, whose filter takes two that touch for one.
RADIUS_RATIOS = (np.inf, SETTINGS.step**0.5, SETTINGS.step)


def detect_particles(
    image: NDArray,
    diameter: float | None = None,
    polarity: str = "auto",
    false_alarms: float = 0.01,
    shape: ParticleShape | None = None,
) -> Detections:
    """Find round particles in an image, to a fraction of a pixel; none if all is noise.

    The maxima of a matched filter (Turin, IRE Trans. Inf. Theory 6 (1960) 311) are fitted jointly,
    and the residual is searched again to find particles under others.

    Parameters
    ----------
    image : (H, W) ndarray
        One view, without NaN.
    diameter : float, optional
        Approximate, px. Estimated from the image by default.
    polarity : {"auto", "bright", "dark"}
        Of the particles relative to their background.
    false_alarms : float
        Share of the detections that may be noise, above 0 and below 1. A lower value misses more
        faint particles; clear ones are found with hardly any false alarm at any value.
    shape : ParticleShape, optional
        If it is known, for example from another view.

    Raises
    ------
    TypeError, ValueError
        If an argument is out of range.

    Examples
    --------
    >>> from hyperspy_stereo.simulation.particles import particle_views
    >>> view = particle_views([[20, 16, 0]], 2.4, [[0, 0]], (80, 100), noise=0.1)
    >>> detect_particles(view.images[0], diameter=12).positions.round(0).tolist()
    [[50.0, 40.0]]
    """
    ground.check_false_alarms(false_alarms)
    view = np.asarray(image, dtype=np.float32, order="C")  # or the kernels are compiled again
    if view.ndim != 2:
        raise ValueError(
            f"detect_particles takes one view, (H, W), and was given {view.shape}. "
            "Call it for each view, or StereoPair.detect_particles() for all."
        )
    if not np.isfinite(view.sum()):
        raise ValueError("Some pixels are NaN or infinite: fill them, or cut them off.")
    if shape is None:
        shape = find_shape(view, diameter, polarity)
    if shape is None:
        return Detections.none(ground.noise_level(view))
    unit = ground.unit_of(view)
    bright = view * np.float32(shape.sign / unit)
    found = _of_one_size(bright, shape, false_alarms)
    found, known, larger = _separate_large_particles(bright, found, false_alarms)
    if larger is not None:
        factor = ground.pixels_to_bin(larger.radius)
        search = Search(
            binned(without(bright, found), factor, crop=True), larger.binned(factor), false_alarms
        )
        known[:, :2] -= (factor - 1) / 2
        search.begin(known / (factor, factor, 1, 1, factor))
        search.learn()
        found = found.with_larger(search.result().enlarged(factor, larger))
    else:
        found = _with_wider_range(bright, found, false_alarms)
    return found.scaled(unit)


def _separate_large_particles(
    image: NDArray[np.float32], small: Detections, false_alarms: float
) -> tuple[Detections, NDArray, ParticleShape | None]:
    """Replace clusters of small detections by the large particles that they really are.

    Returns the remaining small particles, the large ones (n, 5), and the shape of those, if any.
    """
    large = np.zeros((0, 5))
    large_shape: ParticleShape | None = None
    for ratio in RADIUS_RATIOS:
        if small.shape is None or len(small) == 0:
            break
        max_radius = np.inf if large_shape is None else ratio * large_shape.radius
        proposal = _find_larger(image, small.shape, small.height, max_radius)
        if proposal is not None:
            candidates, candidate_shape = proposal
            residual = subtracted(image, candidates, candidate_shape)
            # The clusters biased the typical height, so the small particles are detected anew.
            remaining = _of_one_size(residual, small.shape, false_alarms)
            # A real large particle reduces the total count; anything else adds detections.
            if len(remaining) + len(candidates) < len(small):
                image = residual
                small = remaining
                large = np.vstack([large, candidates])
                large_shape = large_shape or candidate_shape
        if large_shape is None:
            break
    return small, large, large_shape


def _with_wider_range(
    bright: NDArray[np.float32], found: Detections, false_alarms: float
) -> Detections:
    """Search again if the size is the smallest of many, so that large particles came out split."""
    if found.shape is None or len(found) == 0:
        return found
    radius = found.shape.radius
    if np.mean(found.radius > 0.98 * SETTINGS.greatest * radius) <= MAX_FRACTION_AT_LIMIT:
        return found
    again = _of_one_size(bright, found.shape.with_radius(1.5 * radius, 0.4 * radius), false_alarms)
    return again if 0 < len(again) < len(found) else found


def _of_one_size(
    bright: NDArray[np.float32], shape: ParticleShape, false_alarms: float
) -> Detections:
    """Detect the particles of a view, assuming that all are about the same size."""
    factor = ground.pixels_to_bin(shape.radius)
    image = binned(bright, factor, crop=True)
    found = Search(image, shape.binned(factor), false_alarms).run()
    if found.excess > 1.5 and len(found.params) >= 20:
        # The residual is much larger than white noise. The cause is a textured background or a
        # crowd of particles: test for a crowd, first on a part of the view.
        half = int(25 * found.shape.radius)
        middle = np.median(found.params[:, 1::-1], axis=0).astype(int)
        part = image[tuple(slice(max(m - half, 0), m + half) for m in middle)]
        rough = Search(part, found.shape, false_alarms, 1.0).run()
        own = learned_shape(rough.residual, rough.params, rough.camera, rough.shape)
        refined = Search(part, own, false_alarms, 1.0).run()
        if refined.explained() or rough.explained():
            start = own if refined.explained() else found.shape
            crowd = Search(image, start, false_alarms, 1.0).run()
            if crowd.explained():
                found, shape = crowd, crowd.shape.binned(1 / factor)
    return found.result().enlarged(factor, shape)


def _find_larger(
    view: NDArray[np.float32],
    shape: ParticleShape,
    heights: NDArray,
    max_radius: float,
) -> tuple[NDArray, ParticleShape] | None:
    """Find single particles about twice the typical size or larger, and their shape."""
    # Bin until the bumps of a cluster are just resolved.
    typical, factor = float(np.median(heights)), max(1, int(shape.radius / 2.5))
    image, own = binned(view, factor, crop=True), shape.binned(factor)
    largest = min(image.shape) / (2 * SETTINGS.largest)
    smallest = SETTINGS.greatest * own.radius
    if largest < smallest:
        return None
    image = flattened(image, int(SETTINGS.tile * largest), steps=False)
    if not _has_plateau(image, 0.75 * smallest, 0.45 * typical):
        return None
    largest_filter = min(largest, max_radius / factor)
    noise = max(ground.noise_level(image), 1e-3 * typical)
    rows = [np.zeros((0, 4))]
    for k in range(int(np.log(largest_filter / smallest) / np.log(SETTINGS.step)) + 1):
        radius = smallest * SETTINGS.step**k
        coarser = max(1, int(radius / 2))
        size = replace(own, radius=radius, spread=0.0).binned(coarser)
        kernel = matched_filter(size, noise / coarser)
        where, significance = peaks(
            ground.correlate(binned(image, coarser, crop=True), kernel), 8.0
        )
        position = coarser * where + (coarser - 1) / 2
        rows.append(np.column_stack([position, significance, np.full(len(where), radius)]))
    x, y, _, radius = strongest(np.vstack(rows)).T
    smooth = ndimage.uniform_filter(image, 3)  # a single pixel is too noisy for the test below
    height = smooth[np.rint(y).astype(int), np.rint(x).astype(int)]
    # A larger particle is about as high as a typical one or higher; background is lower.
    spots = np.column_stack([x, y, 0 * x, height, radius])[height > 0.9 * typical]
    if len(spots) == 0:
        return None
    middle = float(np.exp(np.average(np.log(spots[:, 4]), weights=spots[:, 3])))
    start = replace(own, radius=middle, spread=0.1 * middle)
    params, rest = fitted_to(image, spots, start, noise, 0.5)
    # Clusters of small particles leave bumps. Small particles in front of or behind a large one
    # cover a minority of its pixels. The rim is left out, where position and profile matter.
    bumps = np.full(len(params), np.inf)
    for i, (x, y, _, _, radius) in enumerate(params):
        top, left = max(int(y - radius), 0), max(int(x - radius), 0)
        box = rest[0, top : int(y + radius) + 2, left : int(x + radius) + 2]
        row, column = np.indices(box.shape)
        inside = np.hypot(column + left - x, row + top - y) < 0.9 * radius
        if inside.any():
            bumps[i] = 1.4826 * float(np.median(np.abs(box[inside])))
    height, larger = params[:, 3], params[:, 4] / own.radius
    # The height of a sphere grows with its radius, that of a uniform disc does not; clusters have
    # gaps.
    solid = 0.7 * np.maximum(larger, 1.0) ** min(2 * own.exponent, 1.0)
    single = (larger > SETTINGS.greatest) & (params[:, 4] <= largest)
    single &= height > typical * np.maximum(solid, 0.9)
    single &= bumps < 1.5 * np.hypot(noise, 0.07 * height)
    if not single.any():
        return None
    # Clusters must not influence the shape of the larger particles.
    kernels.add_to(rest, params[~single], one_view(noise), profile_table(start), 1.0)
    found = learned_shape(rest, params[single], one_view(noise), start)
    params, _ = fitted_to(image, params[single], found, noise, 0.5)
    params[:, :2] = factor * params[:, :2] + (factor - 1) / 2
    params[:, 4] *= factor
    return params, found.binned(1 / factor)


def _has_plateau(image: NDArray, radius: float, level: float) -> bool:
    """Return whether an image is above a level at some point and all around it, a radius away."""
    step = max(int(radius / 2), 1)
    smooth = ndimage.uniform_filter(binned(image, step, crop=True), 2)
    half = int(np.ceil(radius / step))
    y, x = np.indices((2 * half + 1, 2 * half + 1)) - half
    ring = np.abs(np.hypot(x, y) - radius / step + 0.3) <= 0.5
    ring[half, half] = True
    return bool(ndimage.binary_erosion(smooth > level, ring, border_value=1).any())


def without(image: NDArray[np.float32], found: Detections) -> NDArray[np.float32]:
    """A copy of an image minus the bright particles that were detected in it."""
    if found.shape is None:
        return image
    params = np.column_stack([found.positions, 0 * found.radius, found.height, found.radius])
    return subtracted(image, params, found.shape)
