"""The state from which the joint fit of images begins: an empty foil under their poses."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.joint_fit.images.area import MIN_SIDE_PX, Area, RegionError
from hyperspy_stereo.engines.joint_fit.images.detecting import Detection
from hyperspy_stereo.engines.joint_fit.images.placement import Placement
from hyperspy_stereo.engines.joint_fit.joint.faces import Faces
from hyperspy_stereo.engines.joint_fit.joint.placed_scan import PlacedScan
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.joint.vector_set import VectorSet
from hyperspy_stereo.engines.joint_fit.moves.imaging_search import with_measured_gains
from hyperspy_stereo.engines.joint_fit.registration import Pose
from hyperspy_stereo.engines.multiview.result.line_map import LineMap
from hyperspy_stereo.engines.refinement.beams import Row
from hyperspy_stereo.engines.refinement.foil import Foil, legendre_degrees
from hyperspy_stereo.engines.refinement.image_model import (
    ImageModel,
    choose_direction_step,
    image_views,
    measure_images,
)

# Smaller than the error of the holder's angles: all tilts together trade against the scale of the
# depths, and errors of the model would draw them further off than the notes are.
TILT_SIGMA_DEG = 0.15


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
