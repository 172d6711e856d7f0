"""Masks of particles in the forms that other programs give them, and what is measured of each."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray
from scipy import ndimage

from hyperspy_stereo.particles.detection.ground import noise_level
from hyperspy_stereo.particles.profile import CONTOUR_POINTS, Detections, ParticleShape
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

RING_PX = 6  # width of the surroundings from which a particle's background is taken
RIM_PX = 2.5  # by which an outline may move to an edge
MIN_STEP_SIGNIFICANCE = 4.0  # of that edge, in standard deviations of the pixels beside it


class Mask(NamedTuple):
    """One particle: its bounding box in the image, and which pixels of the box it covers."""

    box: tuple[slice, slice]
    inside: np.ndarray


def masks_of_labels(labels: NDArray) -> list[Mask]:
    """Return the particles of a label image, in the order of their labels; 0 is the background."""
    boxes = enumerate(ndimage.find_objects(labels), start=1)
    return [Mask(box, labels[box] == number) for number, box in boxes if box is not None]


def as_labels(masks: Any, shape: tuple[int, int]) -> NDArray[np.int64]:
    """Return the label image of a view given as labels, a binary mask, or one mask per particle."""
    if isinstance(masks, Sequence) and (len(masks) == 0 or isinstance(masks[0], dict)):
        masks = [mask["segmentation"] for mask in masks]
    array = np.asarray(masks)
    if array.shape == shape:
        values = np.unique(array)
        if len(values) <= 2 and np.isfinite(values).all():
            return _labels_of_binary(array > (values[0] if len(values) == 2 else 0))
        if array.dtype.kind in "iu":
            return np.searchsorted(values[values > 0], array, side="right")
    if array.size == 0:
        return np.zeros(shape, np.int64)
    if array.ndim != 3 or array.shape[1:] != shape:
        raise ValueError(
            f"the masks of a view are whole numbers of its shape {shape}, 0 for background, or one "
            f"mask of that shape for each particle; got {array.dtype} of shape {array.shape}."
        )
    labels = np.zeros(shape, np.int64)
    for number in np.argsort(-(array > 0).sum(axis=(1, 2))):  # smaller ones lie in front
        if is_background(array[number] > 0):
            _warn("One mask surrounds the others, and is taken as the background")
        else:
            labels[array[number] > 0] = number + 1
    return labels


def is_background(mask: NDArray[np.bool_]) -> bool:
    """Return whether a mask covers much of the image and runs along most of its border."""
    border = np.concatenate([mask[0], mask[-1], mask[:, 0], mask[:, -1]])
    return bool(border.mean() > 0.5 and mask.mean() > 0.25)


def _labels_of_binary(mask: NDArray[np.bool_]) -> NDArray[np.int64]:
    """Return the connected regions of a thresholded image, which may be black on white."""
    if is_background(mask) and ndimage.label(~mask)[1] >= ndimage.label(mask)[1]:
        _warn("The mask marks the background and not the particles, so it is inverted")
        mask = ~mask
    return ndimage.label(mask)[0].astype(np.int64)


def _warn(fact: str) -> None:
    report_doubt(f"{fact}. Check the result with plot_particles().", ImageQualityWarning)


def snapped_to_edges(image: NDArray, labels: NDArray) -> NDArray:
    """Move outlines, by up to `RIM_PX`, to half the height of the step where that is clear.

    People draw outlines a little generously, and the U-Net has learned that from them.
    """
    smooth = ndimage.gaussian_filter(np.asarray(image, np.float32), 0.7)
    result = labels.copy()
    for number, box in enumerate(ndimage.find_objects(labels), start=1):
        if box is None:
            continue
        around = tuple(slice(max(side.start - RING_PX, 0), side.stop + RING_PX) for side in box)
        own, values = labels[around] == number, smooth[around]
        depth = ndimage.distance_transform_edt(own) - ndimage.distance_transform_edt(~own)
        is_free = ~ndimage.binary_dilation((labels[around] > 0) & ~own, iterations=2)
        rim = min(RIM_PX, 0.6 * depth.max())
        inner = values[(depth > rim) & (depth < rim + 2)]
        is_ring = (depth < -1) & (depth > -RIM_PX - 2)
        outer = values[is_ring & is_free]
        if len(inner) < 4 or len(outer) < 0.5 * is_ring.sum():
            continue
        step = np.median(inner) - np.median(outer)
        if abs(step) < MIN_STEP_SIGNIFICANCE * max(inner.std(), outer.std()):
            continue
        is_high = (values - np.median(outer)) / step > 0.5
        snapped = np.where((np.abs(depth) <= rim) & is_free, is_high, own)
        pieces, _ = ndimage.label(ndimage.binary_fill_holes(snapped) & (own | is_free))
        result[around][own] = 0
        result[around][pieces == pieces.flat[depth.argmax()]] = number
    return result


def measure_masks(image: NDArray, masks: Sequence[Mask], polarity: str = "auto") -> Detections:
    """Measure position, outline and contrast; drop particles clearly against a given `polarity`."""
    noise = noise_level(image)
    if not masks:
        return Detections.none(noise)
    contrast = _contrasts(image, masks)
    sign = {"bright": 1, "dark": -1}.get(polarity, 1 if np.median(contrast) >= 0 else -1)
    positions, outline, contours = (
        np.array(values) for values in zip(*map(_measure, masks), strict=True)
    )
    area, circularity = outline[:, 0], outline[:, 4]
    radius = np.sqrt(area / np.pi)
    height = np.maximum(np.abs(contrast), 1e-12)
    # Pixelation and noise move each piece of the outline.
    perimeter = np.sqrt(4 * np.pi * area / circularity)
    sigma = np.hypot(0.3, np.minimum(noise / height, 3.0)) / np.sqrt(perimeter)
    found = Detections(
        positions=positions,
        sigma=np.column_stack([sigma, sigma]),
        radius=radius,
        height=height,
        significance=height * np.sqrt(area) / max(noise, 1e-12),
        threshold=0.0,
        noise=noise,
        shape=ParticleShape(float(np.median(radius)), float(np.std(radius)), sign=sign),
        outline=outline,
        contours=contours,
    )
    return found if polarity == "auto" else found.take(sign * contrast > -0.5 * np.median(height))


def _contrasts(image: NDArray, masks: Sequence[Mask]) -> NDArray:
    """Return the mean of each particle over the background around it."""
    is_free = np.ones(image.shape, bool)
    for box, inside in masks:
        is_free[box] &= ~inside
    overall = np.median(image[is_free] if is_free.any() else image)
    contrasts = []
    for box, inside in masks:
        around = tuple(slice(max(side.start - RING_PX, 0), side.stop + RING_PX) for side in box)
        ring = image[around][is_free[around]]
        background = np.median(ring) if len(ring) >= 12 else overall
        contrasts.append(image[box][inside].mean(dtype=float) - background)
    return np.array(contrasts)


def _measure(mask: Mask) -> tuple[NDArray, list[float], NDArray]:
    """Return the centre, the values of `OUTLINE`, and the contour of one particle."""
    from skimage.measure import find_contours

    corner = np.array([mask.box[1].start, mask.box[0].start])
    pixels = np.argwhere(mask.inside)[:, ::-1]
    centre = pixels.mean(axis=0)
    variances, axes = np.linalg.eigh((pixels - centre).T @ (pixels - centre) / len(pixels))
    width, length = 4 * np.sqrt(np.maximum(variances, 1 / 12))
    orientation = np.degrees(np.arctan2(axes[1, 1], axes[0, 1])) % 180

    # A smoothed outline has the same length at all orientations, unlike a count of pixels.
    margin = 4
    soft = ndimage.gaussian_filter(np.pad(mask.inside, margin).astype(float), 0.8)
    contours = find_contours(soft, min(0.5, 0.7 * soft.max()))
    arcs = [np.append(0, np.cumsum(np.hypot(*np.diff(each, axis=0).T))) for each in contours]
    perimeter = max(sum(arc[-1] for arc in arcs), 1.0)
    outer = int(np.argmax([arc[-1] for arc in arcs]))
    stations = np.linspace(0, arcs[outer][-1], CONTOUR_POINTS, endpoint=False)
    contour = [np.interp(stations, arcs[outer], contours[outer][:, axis]) for axis in (1, 0)]
    circularity = min(4 * np.pi * len(pixels) / perimeter**2, 1.0)
    outline = [float(len(pixels)), length, width, orientation, circularity]
    return centre + corner, outline, np.transpose(contour) + corner - margin
