"""Sharpens the poses that the lines have given, by the texture of the foil's faces.

Where the texture is clear, it gives the shifts to a nm, and the faces too. It also places the
images of a small area whose few lines are misleading.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.joint_fit.images.area import Area
from hyperspy_stereo.engines.joint_fit.images.by_texture import (
    THICKNESS_RANGE_NM,
    TextureRegistration,
    register_by_texture,
)
from hyperspy_stereo.engines.joint_fit.images.detecting import Detection
from hyperspy_stereo.engines.joint_fit.images.placement import MAX_SHIFT_FRACTION, Placement
from hyperspy_stereo.engines.multiview.recorded import RecordedImage
from hyperspy_stereo.registration.texture import isolate_texture

LINE_PROBABILITY = 0.35  # of a pixel that tells nothing of the faces
NEAR_LINES_PX = 4  # within which the texture is searched about the shifts of the lines
# The range of thicknesses that is searched, about that of the lines or a measured one.
MIN_THICKNESS_FACTOR = 0.7
MAX_THICKNESS_FACTOR = 1.4
MAX_EMPTY_DEPTH_NM = 100.0  # that the lines may leave besides
# Without any texture, the best of all shifts of six images reaches about 10 sigma.
MIN_FACES_SIGMAS = 12.0
MIN_LONE_FACE_SIGMAS = 15.0  # in place of that if only one face shows, as level lines mimic one
MIN_FACE_SIGMAS = 6.5
MIN_IMAGE_SIGMAS = 5.0
PAIR_FACTOR = 0.7  # on those four for two images, which leave a search less freedom
MIN_IMAGE_FRACTION = 0.35  # of the median correlation of an image
MIN_DOUBTED_FRACTION = 0.65  # the same for an image that its lines have not placed
MIN_COHESION = 0.6  # below it, the lines may have misled a group of images
MIN_EXCHANGE_IMAGES = 5  # so that the other images outnumber an exchanged pair
SUSPECT_FRACTION = 0.9  # of the other images' correlation, below which a pair is tried exchanged
MIN_EXCHANGE_FACTOR = 1.15  # by which that exchange must raise the correlation of all images


class Registration(NamedTuple):
    """The placed images of an `area`, their `placement`, and which faces (2,) show a texture.

    It `is_of_field` if the lines of a wider field have given the poses.
    """

    area: Area
    placement: Placement
    has_face: np.ndarray = np.zeros(2, bool)
    is_of_field: bool = False


class _Search(NamedTuple):
    """The `outcome` of a search of the texture in an `area`, from a `min_thickness` in nm on."""

    area: Area
    outcome: TextureRegistration
    min_thickness: float

    @property
    def leniency(self) -> float:
        return float(np.interp(len(self.area.images), (2, 6), (PAIR_FACTOR, 1)))

    @property
    def has_face(self) -> np.ndarray:
        return self.outcome.by_face > self.leniency * MIN_FACE_SIGMAS

    @property
    def has_texture(self) -> bool:
        # What is left of the lines correlates at depths within the foil, and mimics a thinner one.
        is_plausible = self.has_face.all() and self.outcome.placement.thickness > self.min_thickness
        min_sigmas = MIN_FACES_SIGMAS if is_plausible else MIN_LONE_FACE_SIGMAS
        return bool(np.linalg.norm(self.outcome.by_face.clip(0)) > self.leniency * min_sigmas)

    def find_outliers(self, trusted: np.ndarray) -> np.ndarray:
        """Return which images correlate far less than the others; `trusted` are some indices."""
        is_trusted = np.isin(self.area.indices, trusted)
        fractions = np.where(is_trusted, MIN_IMAGE_FRACTION, MIN_DOUBTED_FRACTION)
        return self.outcome.by_image <= fractions * np.median(self.outcome.by_image)

    def is_clear(self, trusted: np.ndarray) -> bool:
        """Return whether the faces show in every image."""
        is_faint = self.outcome.by_image <= self.leniency * MIN_IMAGE_SIGMAS
        return self.has_texture and not (is_faint | self.find_outliers(trusted)).any()


def register_images(
    by_lines: Registration | None,
    as_noted: Area | None,
    detections: Mapping[int, Detection],
    thickness: float | None = None,
) -> Registration | None:
    """Return the registration by the texture if that is clear, and else the one by the lines.

    Parameters
    ----------
    by_lines : Registration or None
        The images that the geometry has placed.
    as_noted : Area or None
        All images, whose shifts are searched widely if those of the lines are in doubt. Without
        them, no image is left out or given other notes.
    detections : dict of Detection
        The lines of each image, by its index in the series.
    thickness : float, optional
        A measured thickness along the first beam, nm.
    """

    def search(area: Area, start: Placement | None = None) -> _Search:
        return _search_texture(area, detections, start, thickness)

    trusted = np.zeros(0, int)
    searches = []
    if by_lines is not None:
        trusted = by_lines.area.indices
        searches.append(search(by_lines.area, by_lines.placement))
    if as_noted is not None and not any(_confirms_notes(each, as_noted) for each in searches):
        searches.append(search(as_noted))
    if as_noted is not None and not any(each.is_clear(trusted) for each in searches):
        rests = [_leave_out_outlier(each, trusted) for each in searches]
        searches = [search(rest.area, rest.placement) for rest in rests if rest is not None]
    searches = [each for each in searches if each.is_clear(trusted)]
    if not searches:
        return by_lines

    best = max(searches, key=lambda each: (len(each.area.images), each.outcome.by_face.sum()))
    for exchanged in _list_exchanges(best) if as_noted is not None else []:
        trial = search(exchanged)
        gain = trial.outcome.by_image.sum() / best.outcome.by_image.sum()
        if gain > MIN_EXCHANGE_FACTOR and trial.has_face.all() and trial.is_clear(trusted[:0]):
            best = trial
            break

    # A face that the texture does not show lies behind the lines.
    placement = best.outcome.placement
    if by_lines is not None:
        excess = max(by_lines.placement.thickness - placement.thickness, 0)
        placement = placement.lowered(excess * ~best.has_face * np.array([-1, 1]))
    # The search has levelled the foil, whereas the crystal is known in the frame of the cradle.
    placement = placement.rotated(placement.rotations[0].T @ best.area.orientations.rotations[0])
    placement = placement.centred_on(best.area.outline.mean(axis=0))
    return Registration(best.area, placement, best.has_face)


def _search_texture(
    area: Area,
    detections: Mapping[int, Detection],
    start: Placement | None,
    thickness: float | None,
) -> _Search:
    """Search the shifts near a start, or all of them without one."""
    textures = [
        _texture_between_lines(image, detections[index])
        for image, index in zip(area.images, area.indices, strict=True)
    ]
    if start is None:
        start = area.unshifted
        max_shift = int(MAX_SHIFT_FRACTION * start.field_px)
        limits = THICKNESS_RANGE_NM
    else:
        start = start.levelled()
        max_shift = NEAR_LINES_PX
        thickest = MAX_THICKNESS_FACTOR * start.thickness + MAX_EMPTY_DEPTH_NM
        limits = MIN_THICKNESS_FACTOR * start.thickness, thickest
    if thickness is not None:
        along_normal = thickness * start.rotations[0, 2, 2]
        limits = MIN_THICKNESS_FACTOR * along_normal, MAX_THICKNESS_FACTOR * along_normal
    return _Search(area, register_by_texture(textures, start, max_shift, limits), limits[0])


def _texture_between_lines(image: RecordedImage, detection: Detection) -> np.ndarray:
    is_line = ndimage.binary_dilation(detection.lines > LINE_PROBABILITY)
    is_clear = image.is_valid & ~is_line & ~detection.is_boundary
    return isolate_texture(image.intensity, is_clear if is_clear.any() else image.is_valid)


def _confirms_notes(search: _Search, as_noted: Area) -> bool:
    """Return whether a search has placed all images beyond doubt, each under its own notes."""
    is_complete = np.array_equal(search.area.notes_of, as_noted.notes_of)
    is_cohesive = search.outcome.cohesion > MIN_COHESION
    return is_complete and is_cohesive and search.is_clear(as_noted.indices)


def _leave_out_outlier(search: _Search, trusted: np.ndarray) -> Registration | None:
    """Return the other images, if one image lacks a texture that all of them share."""
    is_outlier = search.find_outliers(trusted)
    bears_region = is_outlier[0] and not search.area.region.all()
    if not search.has_texture or is_outlier.sum() != 1 or bears_region:
        return None
    kept = np.flatnonzero(~is_outlier)
    return Registration(search.area.select(kept, kept), search.outcome.placement.select(kept))


def _list_exchanges(search: _Search) -> list[Area]:
    """Return the area with the notes exchanged, for each suspect pair of one reflection.

    Exchanged tilts reverse the parallax, so that only one face is in register with the others.
    """
    by_image = search.outcome.by_image
    if len(by_image) < MIN_EXCHANGE_IMAGES:
        return []
    groups = search.area.orientations.groups
    in_order = np.arange(len(groups))
    exchanges = []
    for pair in np.argwhere(np.triu(groups[:, None] == groups, 1)):
        is_faint = by_image[pair].mean() <= SUSPECT_FRACTION * np.delete(by_image, pair).mean()
        if is_faint or not search.has_face.all():
            notes = in_order.copy()
            notes[pair] = pair[::-1]
            exchanges.append(search.area.select(in_order, notes))
    return exchanges
