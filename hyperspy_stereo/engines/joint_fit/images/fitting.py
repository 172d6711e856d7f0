"""From the registered images of an area to the joint fit of their contrast."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.engines.joint_fit.images import face_layers
from hyperspy_stereo.engines.joint_fit.images.area import Area
from hyperspy_stereo.engines.joint_fit.images.courses import Course, find_unexplained, list_courses
from hyperspy_stereo.engines.joint_fit.images.detecting import Detection, detect_lines
from hyperspy_stereo.engines.joint_fit.images.placement import Placement
from hyperspy_stereo.engines.joint_fit.images.quality import measure_coverage
from hyperspy_stereo.engines.joint_fit.images.registering import Registration
from hyperspy_stereo.engines.joint_fit.images.search import ImageSearch
from hyperspy_stereo.engines.joint_fit.images.start import (
    Part,
    choose_parts,
    empty_state,
    frame_of_fit,
)
from hyperspy_stereo.engines.joint_fit.joint.evidence import Evidence
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.moves.imaging_search import with_measured_gains
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.polylines import resample
from hyperspy_stereo.engines.multiview.reconstruction import reconstruct_geometry
from hyperspy_stereo.engines.multiview.validation import check_by_prediction
from hyperspy_stereo.lines.series.prediction import Prediction, regrid_prediction
from hyperspy_stereo.runtime.progress import counted
from hyperspy_stereo.runtime.solvers import skip_if_solver_fails
from hyperspy_stereo.runtime.threads import one_blas_thread

# A face that no texture shows begins far beyond the lines, or its fringes would draw them to wrong
# depths. The directions of the probe are sampled for a face that is nearer.
FITTED_SPARE_NM = 100.0
SAMPLED_SPARE_NM = 45.0
MIN_EXPLAINED = 0.08  # mean fraction of the contrast, below which the model moves no line
MAX_MODELLED_NM = 600.0  # in a thicker foil, inelastic scattering decides the contrast


class UnexplainedError(ValueError):
    """The model does not describe some images; the message is a clause that says why."""


class ImageFit(NamedTuple):
    """The outcome of `fit_images`.

    Attributes
    ----------
    area : Area
        The placed images, with their texture.
    state : JointState
        The last state, in the frame of the fitted part of the first image.
    evidence : list of Evidence
        That of its arms.
    unexplained : list of Course
        Lines that only their parallax gives.
    parts : list of Part
        What was fitted of each image.
    has_face : (2,) bool ndarray
        Which faces their texture shows; if neither, the lines have registered the images.
    is_texture_removed : bool
        Whether the texture of the faces was subtracted from the images.
    prediction : Prediction
        The check of the fitted lines, in the pixels of the parts.
    """

    area: Area
    state: JointState
    evidence: list[Evidence]
    unexplained: list[Course]
    parts: list[Part]
    has_face: np.ndarray
    is_texture_removed: bool
    prediction: Prediction


@one_blas_thread()
def fit_images(
    registration: Registration,
    detected: Mapping[int, Detection],
    device: str | None = None,
    thickness: float | None = None,
) -> ImageFit:
    """Fit one network to registered images; a measured thickness is in nm along the first beam.

    Raises
    ------
    UnexplainedError
        If the model cannot improve on the geometry.
    """
    area, placement, has_face, is_of_field = registration
    if area.orientations.n_reflections < 2:
        raise UnexplainedError("the placed images have only one reflection")
    if (thickness or placement.thickness) >= MAX_MODELLED_NM:
        raise UnexplainedError(f"the foil is thicker than {MAX_MODELLED_NM:.0f} nm")
    detections = [detected[index] for index in area.indices]
    removes_texture = bool(has_face.any()) and len(area.images) >= face_layers.MIN_IMAGES
    cleaned = area
    if removes_texture:
        images = face_layers.remove_face_texture(area.images, detections, placement)
        cleaned = replace(area, images=images)
        detections = [detect_lines(image, device) for image in images]
    parts = choose_parts(area, detections, placement)
    geometry = _trace_again(cleaned, placement, device)

    outwards = ~has_face * np.array([-1, 1])
    empty = empty_state(cleaned, detections, parts, placement.lowered(SAMPLED_SPARE_NM * outwards))
    start = _with_faces_moved(empty, (FITTED_SPARE_NM - SAMPLED_SPARE_NM) * outwards)
    to_foil = frame_of_fit(placement, parts)[0]
    courses = list_courses(geometry, to_foil.inverse, start)
    rivals = [list(filter(None, foils)) for foils in area.orientations.open_rivals]
    search = ImageSearch(start, [course.points for course in courses], has_face, rivals, thickness)
    for stage in counted(search.stages, "Fitting", show=False):
        with skip_if_solver_fails(stage.__name__):
            stage()
    state = search.state
    explained = mean_explained(state) if state.arms else 0.0
    if explained < MIN_EXPLAINED:
        raise UnexplainedError(f"the model explains only {explained:.0%} of it")

    unexplained = find_unexplained(state, courses)
    fitted = [arm.points for arm in state.arms] + [course.points for course in unexplained]
    if geometry.lines:  # otherwise there is nothing to predict from
        lines = [resample(to_foil.forward(points) / geometry.pixel_size) for points in fitted]
        geometry = replace(geometry, lines=lines)
    prediction = check_by_prediction(
        geometry,
        area.orientations.contradicts_holder,
        has_known_poses=is_of_field or bool(has_face.any()),
    )
    # The sigmas of the geometry say nothing of fitted lines, whose depths `reproduced` tests.
    prediction = replace(prediction, at_depth=measure_coverage(state))
    corners = placement.steps[:, None] * [part.corner for part in parts]
    return ImageFit(
        area=area,
        state=state,
        evidence=search.weigh_arms(),
        unexplained=unexplained,
        parts=parts,
        has_face=has_face,
        is_texture_removed=removes_texture,
        prediction=regrid_prediction(prediction, corners, placement.steps),
    )


def _trace_again(area: Area, placement: Placement, device: str | None) -> Geometry:
    """Return all lines under known poses; tilts bring those beside a region into its images."""
    return reconstruct_geometry(
        area.images,
        area.orientations.rotations,
        area.orientations.groups,
        device=device,
        cameras=placement.cameras,
        faces=placement.slab,
    )


def mean_explained(state: JointState) -> float:
    """Return the mean fraction of an image's contrast above the noise that is explained."""
    return float(np.mean([np.clip(each.fit.explained, 0, 1) for each in state.simulations]))


def _with_faces_moved(state: JointState, distances: np.ndarray) -> JointState:
    if not distances.any():
        return state
    terms = state.faces.terms + np.outer(distances, np.eye(state.faces.terms.shape[1])[0])
    return with_measured_gains(state.with_faces(replace(state.faces, terms=terms, expected=terms)))
