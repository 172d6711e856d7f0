"""Finds the poses of the images and the faces of their foil, or names the image that fits nowhere.

The lines give the shifts to a few nm in any foil. The texture of the faces, where it is clear,
gives them to a nm, and the faces too.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy import ndimage

from hyperspy_stereo.registration.texture import isolate_texture
from hyperspy_stereo.series.images.by_lines import MIN_PROBABILITY, register_by_lines
from hyperspy_stereo.series.images.by_texture import TextureRegistration, register_by_texture
from hyperspy_stereo.series.images.detecting import Detection
from hyperspy_stereo.series.images.placement import MAX_SHIFT_FRACTION, Placement
from hyperspy_stereo.series.images.recorded import RecordedImage

NEAR_LINES_PX = 4  # within which the texture is searched about the shifts of the lines
# The lines span less than the foil: it is thicker by this factor, and by so many nm at most.
MIN_THICKNESS_FACTOR, MAX_THICKNESS_FACTOR, MAX_THICKNESS_EXCESS_NM = 0.9, 1.4, 100.0
# In standard deviations. The best of all shifts reaches 10 for six images without any texture.
MIN_FACE_SIGMAS, MIN_PAIR_FACE_SIGMAS, MIN_IMAGE_SIGMAS = 12.5, 6.0, 5.0
MIN_LINE_MARGIN = 1.5  # logarithm of the odds against the next best shift of an image


class Registration(NamedTuple):
    """A `placement`, and whether it is that of the texture, which also gives the faces."""

    placement: Placement
    is_by_texture: bool


def register_images(
    images: Sequence[RecordedImage],
    detections: Sequence[Detection],
    is_same_g: np.ndarray,
    unshifted: Placement,
    centre: np.ndarray,
) -> Registration:
    """Place some images; `centre` (2,) is the middle in nm of what is fitted in the first.

    Raises
    ------
    ValueError
        If neither the texture nor the lines are sure of the position of an image.
    """
    textures = [_texture_between_lines(*each) for each in zip(images, detections, strict=True)]
    by_lines = register_by_lines([each.lines for each in detections], is_same_g, unshifted)
    if by_lines is not None:
        start = by_lines.placement.centred_on(centre)
        thickest = MAX_THICKNESS_FACTOR * start.thickness + MAX_THICKNESS_EXCESS_NM
        limits = MIN_THICKNESS_FACTOR * start.thickness, thickest
        nearby = register_by_texture(textures, start, NEAR_LINES_PX, limits)
        if _is_sure(nearby):
            return Registration(nearby.placement, True)
    max_shift = int(MAX_SHIFT_FRACTION * unshifted.field_px)
    anywhere = register_by_texture(textures, unshifted, max_shift)
    if _is_sure(anywhere):
        return Registration(anywhere.placement.centred_on(centre), True)
    if by_lines is not None and by_lines.margins.min() > MIN_LINE_MARGIN:
        return Registration(start, False)

    has_faces = by_lines is None or anywhere.by_face.min() > _min_face_sigmas(len(images))
    worst = np.argmin(anywhere.by_image if has_faces or by_lines is None else by_lines.margins)
    raise ValueError(
        f"{images[worst].name} cannot be placed among the other images: neither its lines nor the "
        "texture of the foil fit at any shift up to a third of the field. Check that it shows the "
        "same area at the same magnification and scan rotation, and that its holder angles are "
        "right. If it does, leave it out, or record a wider field."
    )


def _texture_between_lines(image: RecordedImage, detection: Detection) -> np.ndarray:
    is_line = ndimage.binary_dilation(detection.lines > MIN_PROBABILITY)
    is_clear = image.is_valid & ~is_line & ~detection.is_boundary
    return isolate_texture(image.intensity, is_clear if is_clear.any() else image.is_valid)


def _min_face_sigmas(n_images: int) -> float:
    """Return the significance that no search reaches by chance; more images give it freedom."""
    return float(np.interp(n_images, (2, 6), (MIN_PAIR_FACE_SIGMAS, MIN_FACE_SIGMAS)))


def _is_sure(found: TextureRegistration) -> bool:
    has_both_faces = found.by_face.min() > _min_face_sigmas(len(found.by_image))
    return bool(has_both_faces and found.by_image.min() > MIN_IMAGE_SIGMAS)
