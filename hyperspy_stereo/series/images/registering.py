"""Finds the poses of the images and the faces of their foil, or names the image that fits nowhere.

The lines give the shifts to a few nm in any foil. The texture of the faces, where it is clear,
gives them to a nm, and the faces too.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

import numpy as np
from scipy import ndimage

from hyperspy_stereo.multiview.recorded import RecordedImage
from hyperspy_stereo.registration.texture import isolate_texture
from hyperspy_stereo.series.images.by_lines import MIN_PROBABILITY, register_by_lines
from hyperspy_stereo.series.images.by_texture import TextureRegistration, register_by_texture
from hyperspy_stereo.series.images.detecting import Detection
from hyperspy_stereo.series.images.placement import MAX_SHIFT_FRACTION, Placement

NEAR_LINES_PX = 4  # within which the texture is searched about the shifts of the lines
# The lines span less than the foil: it is thicker by this factor, and by so many nm at most.
MIN_THICKNESS_FACTOR, MAX_THICKNESS_FACTOR, MAX_THICKNESS_EXCESS_NM = 0.9, 1.4, 100.0
# In standard deviations: of both faces together, of one that counts as seen, and of each image.
# Without any texture, the best of all shifts of six images reaches up to 10 and 7.
MIN_FACES_SIGMAS, MIN_FACE_SIGMAS, MIN_IMAGE_SIGMAS = 12.0, 6.5, 5.0
# Of the correlation of a usual image; the second for one whose lines do not fit either.
MIN_IMAGE_FRACTION, MIN_DOUBTED_FRACTION = 0.35, 0.65
MIN_COHESION = 0.6  # below it, the lines may have misled a group of images
MIN_GAIN_FRACTION = 0.5  # of the score of a like image, below which the lines of one do not fit
PAIR_FACTOR = 0.7  # on those for two images, which leave a search less freedom
MIN_LINE_MARGIN = 1.5  # logarithm of the odds against the next best shift of an image
MIN_EXCHANGE_IMAGES = 5  # so that the other images outnumber an exchanged pair
SUSPECT_FRACTION = 0.9  # of the other images' correlation, below which a pair is tried exchanged
MIN_EXCHANGE_FACTOR = 1.15  # by which that exchange must raise the correlation of all images


class Registration(NamedTuple):
    """A `placement`, and which (2,) of its faces the texture shows.

    If it shows neither, the shifts are those of the lines, and the faces enclose most of them.
    """

    placement: Placement
    has_face: np.ndarray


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
        If neither the texture nor the lines are sure of the position of an image, or if the texture
        shows that the two tilts of a reflection are exchanged.
    """
    textures = [_texture_between_lines(*each) for each in zip(images, detections, strict=True)]
    by_lines = register_by_lines([each.lines for each in detections], is_same_g, unshifted)
    is_doubted = np.zeros(len(images), bool)
    searches = []
    if by_lines is not None:
        is_doubted = _find_doubted(by_lines.gains, is_same_g)
        start = by_lines.placement.centred_on(centre)
        thickest = MAX_THICKNESS_FACTOR * start.thickness + MAX_THICKNESS_EXCESS_NM
        limits = MIN_THICKNESS_FACTOR * start.thickness, thickest
        searches.append(register_by_texture(textures, start, NEAR_LINES_PX, limits))
    if not any(_is_sure(each, is_doubted) and each.cohesion > MIN_COHESION for each in searches):
        max_shift = int(MAX_SHIFT_FRACTION * unshifted.field_px)
        searches.append(register_by_texture(textures, unshifted, max_shift))
    if sure := [each for each in searches if _is_sure(each, is_doubted)]:
        clearest = max(sure, key=lambda each: each.by_face.sum())
        if pair := _find_exchanged(textures, clearest, is_same_g, unshifted):
            raise ValueError(
                f"{images[pair[0]].name} and {images[pair[1]].name} seem to be exchanged: the "
                "texture of the foil fits much better if each has the holder angles of the other. "
                "Check the order of the files, and that of their notes."
            )
        return _of_texture(clearest, centre, 0.0 if by_lines is None else start.thickness)
    if by_lines is not None and by_lines.margins.min() > MIN_LINE_MARGIN and not is_doubted.any():
        return Registration(start, np.zeros(2, bool))

    anywhere = searches[-1]
    by_image = anywhere.by_image if by_lines is None or _has_faces(anywhere) else by_lines.gains
    worst = int(by_image.argmin())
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


def _limit(sigmas: float, by_texture: TextureRegistration) -> float:
    return sigmas * float(np.interp(len(by_texture.by_image), (2, 6), (PAIR_FACTOR, 1)))


def _has_faces(by_texture: TextureRegistration) -> bool:
    return bool(np.linalg.norm(by_texture.by_face.clip(0)) > _limit(MIN_FACES_SIGMAS, by_texture))


def _find_doubted(gains: np.ndarray, is_same_g: np.ndarray) -> np.ndarray:
    """Return which images fit by their lines far less than both their partners and a usual one.

    Some lines of any area fit by chance. And a reflection may show few lines, at both its tilts.
    """
    is_partner = is_same_g & ~np.eye(len(gains), dtype=bool)
    of_partners = np.where(is_partner, gains, np.inf).min(axis=1)
    expected = np.minimum(of_partners, np.median(gains))
    return is_partner.any(axis=1) & (gains < MIN_GAIN_FRACTION * expected)


def _is_sure(by_texture: TextureRegistration, is_doubted: np.ndarray) -> bool:
    """Return whether the faces show, and each image correlates about as well as the others."""
    fractions = np.where(is_doubted, MIN_DOUBTED_FRACTION, MIN_IMAGE_FRACTION)
    of_usual_image = np.median(by_texture.by_image)
    limits = np.maximum(_limit(MIN_IMAGE_SIGMAS, by_texture), fractions * of_usual_image)
    return _has_faces(by_texture) and bool((by_texture.by_image > limits).all())


def _find_exchanged(
    textures: Sequence[np.ndarray],
    given: TextureRegistration,
    is_same_g: np.ndarray,
    unshifted: Placement,
) -> list[int] | None:
    """Return two images of one reflection that fit clearly better at each other's tilt, if any.

    Their parallax is reversed, so that only one of their faces can be in register with the others.
    """
    if len(textures) < MIN_EXCHANGE_IMAGES:
        return None
    lacks_face = given.by_face.min() < _limit(MIN_FACE_SIGMAS, given)
    max_shift = int(MAX_SHIFT_FRACTION * unshifted.field_px)
    for pair in np.argwhere(np.triu(is_same_g, 1)).tolist():
        of_others = np.delete(given.by_image, pair).mean()
        if not lacks_face and given.by_image[pair].mean() > SUSPECT_FRACTION * of_others:
            continue
        rotations = unshifted.rotations.copy()
        rotations[pair] = rotations[pair[::-1]]
        trial = register_by_texture(textures, replace(unshifted, rotations=rotations), max_shift)
        has_both_faces = trial.by_face.min() > _limit(MIN_FACE_SIGMAS, trial)
        is_better = trial.by_image.sum() > MIN_EXCHANGE_FACTOR * given.by_image.sum()
        if has_both_faces and is_better and _is_sure(trial, np.ones(len(textures), bool)):
            return pair
    return None


def _of_texture(
    by_texture: TextureRegistration, centre: np.ndarray, depth_of_lines: float
) -> Registration:
    """Return a registration by texture; a face that it does not show lies behind the lines."""
    placement = by_texture.placement
    has_face = by_texture.by_face > _limit(MIN_FACE_SIGMAS, by_texture)
    if not has_face.all():
        excess = max(depth_of_lines - placement.thickness, 0)
        placement = placement.lowered(excess * ~has_face * np.array([-1, 1]))
    return Registration(placement.centred_on(centre), has_face)
