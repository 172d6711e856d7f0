"""Particles of any shape, by their outlines."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np
from numpy.typing import NDArray
from scipy import ndimage

from hyperspy_stereo.particles.detection.ground import bright_particles, noise_level
from hyperspy_stereo.particles.detection.scale import find_shape
from hyperspy_stereo.particles.profile import Detections, ParticleShape


def outlined_particles(
    image: NDArray, diameter: float | None = None, polarity: str = "auto", blur: float = 1.5
) -> Detections:
    """Find particles of any shape, each with its `outline`: regions, split at their necks.

    Otsu's threshold, then a watershed of the distance from the outline (scikit-image).

    Parameters
    ----------
    image, diameter, polarity
        As in :func:`detect_particles`; regions much smaller than the diameter count as noise.
    blur : float
        1-sigma of the Gaussian before the threshold, px.

    Examples
    --------
    >>> y, x = np.mgrid[:80, :80]
    >>> rod = (abs(x - 40) < 16) & (abs(y - 30) < 4)
    >>> noisy = rod + np.random.default_rng(0).normal(0, 0.1, rod.shape)
    >>> outlined_particles(noisy, diameter=8).positions.round().tolist()
    [[40.0, 30.0]]
    """
    from skimage.filters import threshold_otsu
    from skimage.measure import label
    from skimage.morphology import local_maxima, reconstruction
    from skimage.segmentation import watershed

    shape = find_shape(image, diameter, polarity, any_shape=True)
    if shape is None:
        return Detections.none(noise_level(image))
    flat = bright_particles(image, shape)
    smooth = ndimage.gaussian_filter(flat, blur)
    regions = ndimage.binary_fill_holes(smooth > threshold_otsu(smooth))
    # the outline's roughness must not look like necks
    distance = ndimage.gaussian_filter(ndimage.distance_transform_edt(regions), 1.0)
    labels, count = label(regions, return_num=True)
    # A neck splits a region if it is narrower by a quarter of the typical half width.
    half_width = np.median(ndimage.maximum(distance, labels, range(1, count + 1))) if count else 1.0
    filled = reconstruction(np.maximum(distance - max(0.25 * half_width, 0.5), 0), distance)
    seeds = label(local_maxima(filled) & regions)
    found = labelled_particles(flat, watershed(-distance, seeds, mask=regions), sign=1)
    if found.outline is None:  # nothing rises above the threshold
        return found
    found = found.take(found.outline[:, 0] >= 0.25 * np.pi * shape.radius**2)
    return found.of_sign(shape.sign)


def labelled_particles(image: NDArray, labels: NDArray, sign: int = 0) -> Detections:
    """Particles from a label image (0 is background); a `sign` of 0 is read from the image."""
    from skimage.measure import regionprops

    noise, background = noise_level(image), float(np.median(image[labels == 0]))
    regions = regionprops(labels, np.asarray(image, float))
    if not regions:
        return Detections.none(noise)
    height = np.array([region.intensity_mean - background for region in regions])
    sign = sign or (1 if np.median(height) >= 0 else -1)
    area = np.array([float(region.area) for region in regions])
    perimeter = np.array([_perimeter(region.image) for region in regions])
    outline = np.column_stack(
        [
            area,
            [region.axis_major_length for region in regions],
            [region.axis_minor_length for region in regions],
            # skimage measures from the vertical
            [(90 - np.degrees(region.orientation)) % 180 for region in regions],
            np.minimum(4 * np.pi * area / perimeter**2, 1.0),
        ]
    )
    radius = np.sqrt(area / np.pi)
    height = np.maximum(sign * height, 1e-12)
    # pixelation and noise move each piece of the outline
    sigma = np.hypot(0.3, noise / height) / np.sqrt(perimeter)
    positions = np.array([region.centroid[::-1] for region in regions])
    size = float(np.median(radius))
    shape = ParticleShape(size, float(np.std(radius)), sign=sign)
    significance = height * np.sqrt(area) / max(noise, 1e-12)
    pair = np.column_stack([sigma, sigma])
    return Detections(
        positions, pair, radius, height, significance, 0.0, noise, shape, None, outline
    )


def _perimeter(mask: NDArray[np.bool_]) -> float:
    """Length of an outline, px; the same for all orientations, unlike a count of pixels."""
    from skimage.measure import find_contours

    soft = ndimage.gaussian_filter(np.pad(mask, 4).astype(float), 0.8)
    steps = [np.diff(contour, axis=0) for contour in find_contours(soft, 0.5)]
    return max(float(np.hypot(*np.concatenate(steps).T).sum()) if steps else 0.0, 1.0)


def as_labels(masks: Any, shape: tuple[int, int]) -> NDArray[np.int64]:
    """Label image of a view, given as labels, bool masks or Segment Anything's dictionaries."""
    if isinstance(masks, Sequence) and (len(masks) == 0 or isinstance(masks[0], dict)):
        masks = [mask["segmentation"] for mask in masks]
    array = np.asarray(masks)
    if array.shape == shape and array.dtype.kind in "iu":
        return array.astype(np.int64)
    if array.size == 0:
        return np.zeros(shape, np.int64)
    if array.ndim != 3 or array.shape[1:] != shape:
        raise ValueError(
            f"the masks of a view are whole numbers of its shape {shape}, 0 for background, or one "
            f"mask of that shape for each particle; got {array.dtype} of shape {array.shape}."
        )
    labels = np.zeros(shape, np.int64)
    for number in np.argsort(-(array > 0).sum(axis=(1, 2))):  # smaller ones lie in front
        labels[array[number] > 0] = number + 1
    return labels
