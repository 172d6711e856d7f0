"""From the recorded images of an area to their joint fit."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.multiview.notes.orienting import Orientations
from hyperspy_stereo.multiview.recorded import ImageSet
from hyperspy_stereo.progress import counted
from hyperspy_stereo.series.images import face_layers
from hyperspy_stereo.series.images.detecting import detect_lines
from hyperspy_stereo.series.images.matched_pairs import MatchedPair, match_pairs
from hyperspy_stereo.series.images.parallax_lines import (
    find_unexplained,
    merge_pairs,
    simulate_as_matched,
)
from hyperspy_stereo.series.images.placement import Placement
from hyperspy_stereo.series.images.registering import register_images
from hyperspy_stereo.series.images.search import ImageSearch
from hyperspy_stereo.series.images.start import Part, choose_parts, empty_state, frame_of_fit
from hyperspy_stereo.series.joint.evidence import Evidence
from hyperspy_stereo.series.joint.state import JointState
from hyperspy_stereo.series.matching import Copies
from hyperspy_stereo.series.moves.imaging_search import with_measured_gains
from hyperspy_stereo.threads import one_blas_thread

STAGES = ("Registering the images", "Matching the pairs", "Fitting all images")
# Beyond most of the lines, at a face that no texture shows: how far lines are matched, and where
# the face begins. It is far at first, or its fringes would draw the lines to wrong depths.
MATCHED_SPARE_NM, FITTED_SPARE_NM = 55.0, 110.0
MIN_EXPLAINED = 0.08  # mean fraction of the contrast, below which the model moves no line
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
    has_face : (2,) bool ndarray
        Which faces their texture shows; if neither, the lines have registered the images.
    is_texture_removed : bool
        Whether the texture of the faces was subtracted from the images.
    is_by_contrast : bool
        Whether the arms were fitted to the contrast; if not, they only simulate the matched lines.
    """

    state: JointState
    evidence: list[Evidence]
    matched: list[Copies]
    parts: list[Part]
    has_face: np.ndarray
    is_texture_removed: bool
    is_by_contrast: bool


@one_blas_thread()
def fit_images(
    recorded: ImageSet,
    orientations: Orientations,
    begin: Callable[[str], None],
    device: str | None = None,
    thickness: float | None = None,
) -> ImageFit:
    """Register some images and fit one network to them; `begin` is told of each of `STAGES`."""
    images, foils = recorded.images, orientations.foils
    reflections = np.array([foil.g for foil in foils])
    is_same_g = np.linalg.norm(np.cross(reflections[:, None], reflections), axis=2) == 0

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
    placement, has_face = register_images(images, detections, is_same_g, unshifted, centre)
    is_modelled = placement.thickness < MAX_MODELLED_NM and not is_same_g.all()
    removes_texture = bool(has_face.any()) and is_modelled and len(images) >= face_layers.MIN_IMAGES
    if removes_texture:
        images = face_layers.remove_face_texture(images, detections, placement)
        detections = [detect_lines(image, device) for image in images]
        recorded = replace(recorded, images=images)
    outwards = ~has_face * np.array([-1, 1])
    placement = placement.lowered(MATCHED_SPARE_NM * outwards)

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
        start = _with_faces_moved(empty, (FITTED_SPARE_NM - MATCHED_SPARE_NM) * outwards)
        courses = _list_courses(empty, pairs)
        search = ImageSearch(start, courses, has_face, orientations.open_rivals, thickness)
        for stage in counted(search.stages, "Fitting", show=False):
            stage()
        state = search.state
        if state.arms and mean_explained(state) >= MIN_EXPLAINED:
            evidence, unexplained = search.weigh_arms(), find_unexplained(state, pairs)
            return ImageFit(state, evidence, unexplained, parts, has_face, removes_texture, True)
    lines = merge_pairs(empty, pairs)
    state = simulate_as_matched(empty, lines, has_face)
    return ImageFit(state, [], lines, parts, has_face, removes_texture, False)


def mean_explained(state: JointState) -> float:
    """Return the fraction of the contrast above the noise that is explained in a usual image."""
    return float(np.mean([np.clip(each.fit.explained, 0, 1) for each in state.simulations]))


def _with_faces_moved(state: JointState, distances: np.ndarray) -> JointState:
    if not distances.any():
        return state
    terms = state.faces.terms + np.outer(distances, np.eye(state.faces.terms.shape[1])[0])
    return with_measured_gains(state.with_faces(replace(state.faces, terms=terms, expected=terms)))


def _list_courses(state: JointState, pairs: Sequence[MatchedPair]) -> list[np.ndarray]:
    """Return the matched lines of which any image fits a part."""
    lines = [pair.lines.points[indices] for pair in pairs for indices in pair.lines.indices]
    return [
        line
        for line in lines
        if np.count_nonzero(state.count_fitting_scans(line)) >= MIN_COURSE_POINTS
    ]
