"""From the registered images of an area to the joint fit of their contrast."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

import numpy as np
from scipy import ndimage, sparse
from scipy.sparse.linalg import lsqr
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.joint_fit.images.area import MIN_SIDE_PX, Area, RegionError
from hyperspy_stereo.engines.joint_fit.images.detecting import Detection, detect_lines
from hyperspy_stereo.engines.joint_fit.images.placement import Placement
from hyperspy_stereo.engines.joint_fit.images.quality import measure_coverage
from hyperspy_stereo.engines.joint_fit.images.registering import Registration
from hyperspy_stereo.engines.joint_fit.images.search import ImageSearch
from hyperspy_stereo.engines.joint_fit.joint.arms import with_fine_steps
from hyperspy_stereo.engines.joint_fit.joint.evidence import Evidence
from hyperspy_stereo.engines.joint_fit.joint.faces import Faces
from hyperspy_stereo.engines.joint_fit.joint.placed_scan import PlacedScan
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.joint.vector_set import VectorSet
from hyperspy_stereo.engines.joint_fit.moves.imaging_search import with_measured_gains
from hyperspy_stereo.engines.joint_fit.registration import Pose
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.polylines import resample
from hyperspy_stereo.engines.multiview.reconstruction import reconstruct_geometry
from hyperspy_stereo.engines.multiview.recorded import RecordedImage
from hyperspy_stereo.engines.multiview.result.line_map import LineMap
from hyperspy_stereo.engines.multiview.validation import check_by_prediction
from hyperspy_stereo.engines.refinement.beams import Row
from hyperspy_stereo.engines.refinement.foil import Foil, legendre_degrees
from hyperspy_stereo.engines.refinement.image_model import (
    ImageModel,
    choose_direction_step,
    image_views,
    measure_images,
)
from hyperspy_stereo.geometry.polyline import arc_length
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
MIN_FITTED_POINTS = 3  # of a course that is tried
MIN_CONFIDENCE = 0.7  # of a course that is kept beside the fitted network
MIN_KEPT_NM = 40.0
EXPLAINED_NM = 10.0  # in an image, from a course to the arm that explains it
MIN_FREE_IMAGES = 2  # that show a kept point away from all arms
# Smaller than the error of the holder's angles: all tilts together trade against the scale of the
# depths, and errors of the model would draw them further off than the notes are.
TILT_SIGMA_DEG = 0.15
MIN_IMAGES_FOR_TEXTURE = 4  # three others must tell the two faces apart
LINE_PROBABILITY, LINE_MARGIN_PX = 0.3, 2  # of the pixels that tell nothing of the faces
SLOW_PX = 4.0  # standard deviation of the changes of brightness that are left alone
MAX_SIGMAS = 3.0  # stronger detail is that of lines
DAMPING, N_ITERATIONS = 0.55, 12  # of the least squares for the layers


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
    removes_texture = bool(has_face.any()) and len(area.images) >= MIN_IMAGES_FOR_TEXTURE
    cleaned = area
    if removes_texture:
        images = remove_face_texture(area.images, detections, placement)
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


class Course(NamedTuple):
    """A line of the geometry in the frame of the fit, nm."""

    points: np.ndarray  # (n, 3)
    sigma: np.ndarray  # (n,), of the depth
    confidence: float
    is_shown: np.ndarray  # (S, n), by each image


def list_courses(geometry: Geometry, to_fit: Pose, state: JointState) -> list[Course]:
    """Return the lines of which any image fits a part."""
    courses = []
    for number, line in enumerate(geometry.lines):
        points = to_fit.forward(geometry.pixel_size * line)
        if np.count_nonzero(state.count_fitting_scans(points)) >= MIN_FITTED_POINTS:
            sigma = geometry.pixel_size * geometry.sigmas[number]
            confidence = float(geometry.confidence[number])
            courses.append(Course(points, sigma, confidence, geometry.is_shown[number]))
    return courses


def find_unexplained(state: JointState, courses: Sequence[Course]) -> list[Course]:
    """Return the long and certain stretches that several images show away from all arms."""
    on_arms = np.vstack([np.zeros((0, 3)), *(arm.points for arm in with_fine_steps(state.arms))])
    trees = [cKDTree(scan.pose.backward(on_arms)[:, :2]) for scan in state.scans]
    stretches = []
    for points, sigma, confidence, is_shown in courses:
        if confidence < MIN_CONFIDENCE:
            continue
        n_free_images = np.zeros(len(points), int)
        for scan, tree, is_visible in zip(state.scans, trees, is_shown, strict=True):
            distances, _ = tree.query(scan.pose.backward(points)[:, :2])
            n_free_images += is_visible & scan.is_fitted(points) & (distances > EXPLAINED_NM)
        runs, _ = ndimage.label(state.contains(points) & (n_free_images >= MIN_FREE_IMAGES))
        for (run,) in ndimage.find_objects(runs):
            if arc_length(points[run, :2])[-1] >= MIN_KEPT_NM:
                stretches.append(Course(points[run], sigma[run], confidence, is_shown[:, run]))
    return stretches


class Part(NamedTuple):
    """The `box` of rows and columns of an image that is fitted, and which of its pixels are."""

    box: tuple[slice, slice]
    is_fitted: np.ndarray

    @property
    def corner(self) -> np.ndarray:
        """x and y of its first pixel in the whole image."""
        return np.array([self.box[1].start, self.box[0].start])


def choose_parts(area: Area, detections: Sequence[Detection], placement: Placement) -> list[Part]:
    """Return the part of each image that shows the region of the first, without boundaries.

    Raises
    ------
    RegionError
        If an image shows next to nothing of that region.
    """
    parts = []
    for number, (image, detection) in enumerate(zip(area.images, detections, strict=True)):
        is_fitted = image.is_valid & ~detection.is_boundary
        if not area.region.all():
            is_fitted &= _shows_region(area.region, placement, number, is_fitted.shape)
        boxes = ndimage.find_objects(is_fitted.astype(int))
        if not boxes or min(is_fitted[boxes[0]].shape) < MIN_SIDE_PX:
            raise RegionError(image.name)
        parts.append(Part(boxes[0], is_fitted[boxes[0]]))
    return parts


def _shows_region(
    region: np.ndarray, placement: Placement, number: int, shape: tuple[int, ...]
) -> np.ndarray:
    """Return the pixels of an image whose rays cross the middle of the foil under a region."""
    pose, first = placement.poses[number], placement.poses[0]
    y, x = placement.steps[number] * np.indices(shape)
    points, beam = pose.forward(np.dstack([x, y, 0 * x])), pose.rotation[:, 2]
    in_first = first.backward(points - points[..., 2:] * beam / beam[2]) / placement.step
    return ndimage.map_coordinates(region, [in_first[..., 1], in_first[..., 0]], order=0)


def frame_of_fit(placement: Placement, parts: Sequence[Part]) -> list[Pose]:
    """Return the movement from each part to the frame of the foil."""
    corners = [step * part.corner for step, part in zip(placement.steps, parts, strict=True)]
    return [
        pose.after(Pose(np.eye(3), np.append(corner, 0)))
        for pose, corner in zip(placement.poses, corners, strict=True)
    ]


def empty_state(
    area: Area,
    detections: Sequence[Detection],
    parts: Sequence[Part],
    placement: Placement,
) -> JointState:
    """Return the state without lines, in the frame of the first part."""
    to_foil = frame_of_fit(placement, parts)
    to_fit, aperture = to_foil[0].inverse, 1e-3 * area.optics.convergence_angle
    foils = area.foils
    rows = [Row.of_foil(foil, area.optics.beam_energy) for foil in foils]
    all_views = [
        image_views(image.intensity[part.box], part.is_fitted, image.step, aperture, row)
        for image, part, row in zip(area.images, parts, rows, strict=True)
    ]
    scans = []
    for number, measurement in enumerate(measure_images(all_views, rows)):
        views, row, foil = measurement.views, rows[number], foils[number]
        zeros = np.zeros(len(legendre_degrees(views.size)))
        path = placement.thickness / to_foil[number].rotation[2, 2]
        model = ImageModel(
            views,
            row,
            Foil(views.size, zeros, zeros, zeros),
            foil.crystal.poisson_ratio,
            choose_direction_step(row, path),
            detector=1e-3 * area.optics.collection_angle,
        )
        scan = PlacedScan(
            measurement=measurement,
            model=model,
            vectors=VectorSet(foil),
            cores=None,
            pose=to_fit.after(to_foil[number]),
            indexed_rotation=foils[0].matrix @ foil.matrix.T,
            tilt_sigma=TILT_SIGMA_DEG,
            line_map=LineMap(detections[number].lines[parts[number].box], views.step),
        )
        scans.append(scan)
    corners = placement.sizes.max() * np.array([(-1, -1), (1, -1), (1, 1), (-1, 1)])
    planes = Faces.through(to_fit.forward(placement.on_faces(3 * corners)))
    in_fields = [planes.intersect(scan.pose.forward(scan.grid), scan.beam) for scan in scans]
    faces = Faces.through(np.hstack(in_fields))
    return with_measured_gains(JointState(scans, faces, scans[0].vectors, []).with_faces(faces))


# Removes the texture of the faces from registered images, where it hides faint lines. Each image
# loses what the *other* images show on the two faces, so that its own lines and its own noise stay
# as they are.


def remove_face_texture(
    images: Sequence[RecordedImage], detections: Sequence[Detection], placement: Placement
) -> list[RecordedImage]:
    """Return the images without the texture that they share on the faces of a placement."""
    are_clear = [_find_clear(*each).ravel() for each in zip(images, detections, strict=True)]
    details = [_detail(*each).ravel() for each in zip(images, are_clear, strict=True)]
    scales = [detail[is_clear].std() for detail, is_clear in zip(details, are_clear, strict=True)]
    readings = _reading_matrices(images, placement)

    cleaned = []
    for number, image in enumerate(images):
        others = [n for n in range(len(images)) if n != number and scales[n] > 0]
        matrix = sparse.vstack([readings[n][are_clear[n]] for n in others], "csr")
        values = np.concatenate([details[n][are_clear[n]] / scales[n] for n in others])
        values = values.clip(-MAX_SIGMAS, MAX_SIGMAS)
        layers = lsqr(matrix, values, DAMPING, iter_lim=N_ITERATIONS)[0]
        texture = readings[number] @ layers
        clear = are_clear[number] * texture
        factor = max(clear @ details[number] / (clear @ clear + 1e-12), 0.0)
        intensity = image.intensity - factor * texture.reshape(image.intensity.shape)
        cleaned.append(replace(image, intensity=intensity.astype(np.float32)))
    return cleaned


def _find_clear(image: RecordedImage, detection: Detection) -> np.ndarray:
    is_line = ndimage.binary_dilation(detection.lines > LINE_PROBABILITY, iterations=LINE_MARGIN_PX)
    is_clear = image.is_valid & ~is_line & ~detection.is_boundary
    return is_clear if is_clear.any() else image.is_valid


def _detail(image: RecordedImage, is_clear: np.ndarray) -> np.ndarray:
    """Return an image less the slow brightness of its clear pixels."""
    weights = is_clear.reshape(image.intensity.shape).astype(float)
    slow = ndimage.gaussian_filter(weights * image.intensity, SLOW_PX)
    return image.intensity - slow / (ndimage.gaussian_filter(weights, SLOW_PX) + 1e-12)


def _reading_matrices(images: Sequence[RecordedImage], placement: Placement) -> list:
    """Return for each image the matrix from the px of both layers to its own, by interpolation."""
    positions = []
    for image, pose in zip(images, placement.poses, strict=True):
        y, x = image.step * np.indices(image.intensity.shape).reshape(2, -1)
        starts, beam = pose.forward(np.column_stack([x, y, 0 * x])), pose.rotation[:, 2]
        normals = np.column_stack([-placement.faces[:, 1:], np.ones(2)])
        paths = (placement.faces[:, :1] - normals @ starts.T) / (normals @ beam)[:, None]
        positions.append((starts + paths[..., None] * beam)[..., :2] / placement.step)
    together = np.hstack(positions)
    corner = together.min(axis=(0, 1))
    width, height = (np.ptp(together, axis=(0, 1)) + 2).astype(int)

    matrices = []
    for xy in positions:
        corners = np.floor(xy - corner)[:, :, None] + np.array([(0, 0), (1, 0), (0, 1), (1, 1)])
        weights = (1 - np.abs((xy - corner)[:, :, None] - corners)).prod(axis=3)
        face, pixel, _ = np.indices(weights.shape)
        x, y = np.moveaxis(corners.astype(int), -1, 0)
        columns = (face * height + y) * width + x
        entries = weights.ravel(), (pixel.ravel(), columns.ravel())
        matrices.append(sparse.csr_array(entries, shape=(xy.shape[1], 2 * height * width)))
    return matrices
