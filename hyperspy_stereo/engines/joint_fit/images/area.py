"""The images of a small area, binned and cropped for the fit of their contrast."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import NamedTuple

import numpy as np
from scipy import linalg

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.engines.joint_fit.images.placement import Placement
from hyperspy_stereo.engines.multiview.cameras import back_project, beam_directions, project
from hyperspy_stereo.engines.multiview.notes.orienting import Orientations
from hyperspy_stereo.engines.multiview.preparing import binned
from hyperspy_stereo.engines.multiview.recorded import RecordedImage
from hyperspy_stereo.engines.multiview.slab import Slab

CONTEXT_NM = 40.0  # about a region, whose texture helps to register it
MIN_SIDE_PX = 16  # of the part of an image that is fitted


class Optics(NamedTuple):
    """The energy in keV, and the semi-angles of probe and detector in mrad."""

    beam_energy: float
    convergence_angle: float
    collection_angle: float


@dataclass(frozen=True, eq=False)
class Area:
    """S bright-field STEM images; positions in them count from their own first pixels.

    Attributes
    ----------
    images : list of RecordedImage
        The binned images or parts of them.
    corners : (S, 2) ndarray
        x and y of their first pixels, in nm of the images as they were given.
    orientations : Orientations
        The crystal in each image.
    region : (H, W) bool ndarray
        The pixels of the first image that are to be fitted.
    optics : Optics
        The setting of the microscope.
    indices, notes_of : (S,) int ndarray
        Index of each image, and of its notes, in the whole series.
    """

    images: list[RecordedImage]
    corners: np.ndarray
    orientations: Orientations
    region: np.ndarray
    optics: Optics
    indices: np.ndarray
    notes_of: np.ndarray

    @classmethod
    def of_images(
        cls,
        images: list[RecordedImage],
        orientations: Orientations,
        region: np.ndarray,
        optics: Optics,
    ) -> Area:
        """Bin all images of a series, and the mask of a region in the first."""
        coarse = [image.binned() for image in images]
        return cls(
            images=[replace(image, binning=1) for image in coarse],
            corners=np.array([(image.origin, image.origin) for image in coarse]),
            orientations=orientations,
            region=binned(region, coarse[0].binning // images[0].binning) >= 0.5,
            optics=optics,
            indices=np.arange(len(images)),
            notes_of=np.arange(len(images)),
        )

    @property
    def foils(self) -> list[FoilOrientation]:
        """The orientation of each image that has a reflection."""
        return [foil for foil in self.orientations.foils if foil is not None]

    @property
    def outline(self) -> np.ndarray:
        """The corners (4, 2) of the box about the region, nm."""
        positions = self.images[0].step * np.argwhere(self.region)[:, ::-1]
        left, top = positions.min(axis=0)
        right, bottom = positions.max(axis=0)
        return np.array([(left, top), (right, top), (right, bottom), (left, bottom)])

    @property
    def unshifted(self) -> Placement:
        """The placement by the notes alone."""
        steps = np.array([image.step for image in self.images])
        shapes = np.array([image.intensity.shape for image in self.images])
        return Placement.unshifted(self.orientations.rotations, steps, shapes)

    def select(self, images: np.ndarray, notes: np.ndarray) -> Area:
        """Return some images, each with the notes of an index; the region goes with the first."""
        first = self.images[images[0]]
        return replace(
            self,
            images=[self.images[index] for index in images],
            corners=self.corners[images],
            orientations=self.orientations.select(notes),
            region=self.region if images[0] == 0 else np.ones_like(first.is_valid),
            indices=self.indices[images],
            notes_of=self.notes_of[notes],
        )

    def place(self, cameras: np.ndarray, faces: Slab) -> Placement:
        """Return the rigid poses and plane faces that are nearest to a geometry in the region.

        The cameras (S, 2, 4) lead to the images as they were given, and all lengths are in nm.
        """
        on_faces = self._intersect(cameras[0], faces)
        centre = on_faces.mean(axis=(0, 1))
        planes = [
            linalg.lstsq(np.column_stack([np.ones(4), points[:, :2]]), points[:, 2])[0]
            for points in on_faces - centre
        ]
        axes = np.concatenate([cameras[:, :, :3], beam_directions(cameras)[:, None]], axis=1)
        return replace(
            self.unshifted,
            rotations=np.array([linalg.polar(matrix)[0] for matrix in axes]),
            origins=project(cameras, centre[None])[:, 0] - self.corners,
            faces=np.array(planes),
        )

    def crop(self, cameras: np.ndarray, faces: Slab) -> Area:
        """Return the parts of the images about the region; see `place` for the arguments."""
        on_faces = self._intersect(cameras[0], faces).reshape(-1, 3)
        outlines = project(cameras, on_faces) - self.corners[:, None]
        parts, boxes = [], []
        corners = self.corners.copy()
        for image, outline, corner in zip(self.images, outlines, corners, strict=True):
            left, top = ((outline.min(axis=0) - CONTEXT_NM) / image.step).astype(int).clip(0)
            right, bottom = ((outline.max(axis=0) + CONTEXT_NM) / image.step).astype(int).clip(0)
            box = np.s_[top:bottom, left:right]
            if min(image.is_valid[box].shape) < MIN_SIDE_PX or not image.is_valid[box].any():
                raise RegionError(image.name)
            parts.append(image.cropped(box))
            boxes.append(box)
            corner += image.step * np.array([left, top])
        return replace(self, images=parts, corners=corners, region=self.region[boxes[0]])

    def _intersect(self, camera: np.ndarray, faces: Slab) -> np.ndarray:
        """Return the points (2, 4, 3) of both faces under the `outline`, for the first camera."""
        starts = back_project(camera, self.outline + self.corners[0])
        beam = beam_directions(camera)
        return starts + faces.crossings(starts, beam)[..., None] * beam


class RegionError(ValueError):
    """An image shows next to nothing of the region that is to be fitted."""

    def __str__(self) -> str:
        return (
            f"{self.args[0]} shows less than {MIN_SIDE_PX} x {MIN_SIDE_PX} binned pixels of the "
            "region that is to be fitted. Choose a larger roi that all images contain, or leave "
            "this image out."
        )
