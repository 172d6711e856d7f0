"""From the recorded images of an area to their joint fit."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.progress import counted
from hyperspy_stereo.series.images.detecting import detect_lines
from hyperspy_stereo.series.images.face_layers import remove_face_texture
from hyperspy_stereo.series.images.matched_pairs import MatchedPair, match_pairs
from hyperspy_stereo.series.images.orienting import Orientations
from hyperspy_stereo.series.images.parallax_lines import (
    find_unexplained,
    merge_pairs,
    simulate_as_matched,
)
from hyperspy_stereo.series.images.placement import Placement
from hyperspy_stereo.series.images.recorded import ImageSet
from hyperspy_stereo.series.images.registering import register_images
from hyperspy_stereo.series.images.search import ImageSearch
from hyperspy_stereo.series.images.start import Part, choose_parts, empty_state, frame_of_fit
from hyperspy_stereo.series.joint.evidence import Evidence
from hyperspy_stereo.series.joint.state import JointState
from hyperspy_stereo.series.matching import Copies
from hyperspy_stereo.threads import one_blas_thread

STAGES = ("Registering the images", "Matching the pairs", "Fitting all images")
# Faces that no texture shows begin this far beyond the lines: in nm, or as a part of their depth.
MIN_SPARE_NM, SPARE_FRACTION = 45.0, 0.3
MIN_EXPLAINED = 0.15  # mean fraction of the contrast, below which the model moves no line
MAX_MODELLED_NM = 600.0  # in a thicker foil, inelastic scattering decides the contrast
MIN_COURSE_POINTS = 4


class ImageFit(NamedTuple):
    """The outcome of `fit_images`.

    Attributes
    ----------
    state : JointState
        The last state, in the frame of the fitted part of the first image.
    evidence : list of Evidence
        That of its arms; empty unless the lines are `is_by_contrast`.
    matched : list of Copies
        Lines that only their parallax gives, one in each entry.
    parts : list of Part
        What was fitted of each image.
    is_by_texture : bool
        Whether the texture of the faces has registered the images.
    is_by_contrast : bool
        Whether the arms were fitted to the contrast; if not, they only simulate the matched lines.
    indexing_margin : float
        Logarithm of the odds of the indexing against the next that the notes allow.
    """

    state: JointState
    evidence: list[Evidence]
    matched: list[Copies]
    parts: list[Part]
    is_by_texture: bool
    is_by_contrast: bool
    indexing_margin: float


@one_blas_thread()
def fit_images(
    recorded: ImageSet,
    orientations: Orientations,
    begin: Callable[[str], None],
    device: str | None = None,
) -> ImageFit:
    """Register some images and fit one network to them; `begin` is told of each of `STAGES`."""
    images, foils = recorded.images, orientations.foils
    reflections = np.array([foil.g for foil in foils])
    is_same_g = ~np.cross(reflections[:, None], reflections).any(axis=2)

    begin(STAGES[0])
    detections = [detect_lines(image, device) for image in images]
    unshifted = Placement.unshifted(
        np.array([foils[0].matrix @ foil.matrix.T for foil in foils]),
        orientations.normal,
        np.array([image.step for image in images]),
        np.array([image.intensity.shape for image in images]),
    )
    xy = images[0].step * np.argwhere(recorded.region)[:, ::-1]
    centre, size = (xy.min(axis=0) + xy.max(axis=0)) / 2, np.ptp(xy, axis=0)
    placement, is_by_texture = register_images(images, detections, is_same_g, unshifted, centre)
    is_modelled = placement.thickness < MAX_MODELLED_NM and not is_same_g.all()
    if is_by_texture and is_modelled:
        images = remove_face_texture(images, detections, placement)
        detections = [detect_lines(image, device) for image in images]
        recorded = replace(recorded, images=images)
    if not is_by_texture:
        placement = placement.thickened(max(MIN_SPARE_NM, SPARE_FRACTION * placement.thickness))

    begin(STAGES[1])
    parts = choose_parts(recorded, detections, placement)
    to_fit = frame_of_fit(placement, parts)[0].inverse
    intensities = [image.intensity for image in images]
    line_maps = [detection.lines for detection in detections]
    pairs = match_pairs(intensities, line_maps, is_same_g, placement, 0.6 * size.max())
    pairs = [pair._replace(lines=pair.lines.moved(to_fit)) for pair in pairs]

    begin(STAGES[2])
    empty = empty_state(recorded, detections, parts, foils, placement)
    if is_modelled:
        search = ImageSearch(empty, _list_courses(empty, pairs), is_by_texture, orientations.rivals)
        for stage in counted(search.stages, "Fitting", show=False):
            stage()
        state = search.state
        if state.arms and mean_explained(state) >= MIN_EXPLAINED:
            found = state, search.weigh_arms(), find_unexplained(state, pairs)
            return ImageFit(*found, parts, is_by_texture, True, search.indexing_margin)
    lines = merge_pairs(empty, pairs)
    state = simulate_as_matched(empty, lines, is_by_texture)
    return ImageFit(state, [], lines, parts, is_by_texture, False, np.inf)


def mean_explained(state: JointState) -> float:
    """Return the fraction of the contrast above the noise that is explained in a usual image."""
    return float(np.mean([np.clip(each.fit.explained, 0, 1) for each in state.simulations]))


def _list_courses(state: JointState, pairs: Sequence[MatchedPair]) -> list[np.ndarray]:
    """Return the matched lines of which any image fits a part."""
    lines = [pair.lines.points[indices] for pair in pairs for indices in pair.lines.indices]
    return [
        line
        for line in lines
        if np.count_nonzero(state.count_fitting_scans(line)) >= MIN_COURSE_POINTS
    ]
