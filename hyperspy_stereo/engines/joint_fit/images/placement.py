"""Where the images of a series lie on their foil.

The frame of the foil has z along its normal, and its origin half way between the faces. An image
that is projected on the plane z = 0 is *flattened*. It shows a point (x, y, z) at
(x, y) + z * parallax + shift.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property

import numpy as np
from numpy.typing import ArrayLike
from scipy import ndimage
from scipy.spatial.transform import Rotation

from hyperspy_stereo.engines.joint_fit.registration import Pose
from hyperspy_stereo.engines.multiview.slab import Slab

MAX_SHIFT_FRACTION = 0.33  # of the field, between two images


@dataclass(frozen=True, eq=False)
class Placement:
    """The poses of S images and the two faces of their foil; lengths are in nm.

    Attributes
    ----------
    rotations : (S, 3, 3) ndarray
        From the frame of the foil to that of each image.
    origins : (S, 2) ndarray
        Where each image shows the origin of the foil's frame.
    faces : (2, 3) ndarray
        For the entrance and the exit face, z at the origin and its slopes along x and y.
    steps : (S,) ndarray
        Size of a pixel of each image. Flattened images have that of the first.
    sizes : (S, 2) ndarray
        Distance along x and y from the first pixel of each image to its last.
    """

    rotations: np.ndarray
    origins: np.ndarray
    faces: np.ndarray
    steps: np.ndarray
    sizes: np.ndarray

    @classmethod
    def unshifted(cls, rotations: np.ndarray, steps: np.ndarray, shapes: np.ndarray) -> Placement:
        """Return images of some shapes (S, 2) that show one point in their middles."""
        sizes = steps[:, None] * (shapes[:, ::-1] - 1)
        return cls(rotations, sizes / 2, np.zeros((2, 3)), steps, sizes)

    @property
    def cameras(self) -> np.ndarray:
        """The poses as the cameras (S, 2, 4) of a geometry."""
        return np.dstack([self.rotations[:, :2], self.origins])

    @property
    def slab(self) -> Slab:
        """The faces as those of a geometry."""
        return Slab(np.pad(self.faces, ((0, 0), (0, 3))))

    @property
    def step(self) -> float:
        """Size of a pixel of the flattened images."""
        return float(self.steps[0])

    @property
    def thickness(self) -> float:
        """Distance of the faces at the origin."""
        return float(self.faces[1, 0] - self.faces[0, 0])

    @property
    def field_px(self) -> float:
        """Longest side of any image, in px of the flattened ones."""
        return float(self.sizes.max() / self.step)

    @cached_property
    def parallax(self) -> np.ndarray:
        """Movement (S, 2) of a point in each flattened image, per depth."""
        return np.linalg.solve(self.rotations[:, :2, :2], self.rotations[:, :2, 2:])[..., 0]

    @property
    def max_parallax(self) -> float:
        """Largest movement between any two images, per depth."""
        return float(np.linalg.norm(self.parallax[:, None] - self.parallax, axis=2).max())

    @property
    def usual_parallax(self) -> float:
        """Median movement between two images, per depth."""
        differences = np.linalg.norm(self.parallax[:, None] - self.parallax, axis=2)
        return float(np.median(differences[np.triu_indices(len(differences), 1)]))

    @property
    def poses(self) -> list[Pose]:
        """The movement from the frame of each image to that of the foil."""
        origins = np.pad(self.origins, ((0, 0), (0, 1)))
        return [Pose(*each).inverse for each in zip(self.rotations, origins, strict=True)]

    def on_faces(self, xy: np.ndarray) -> np.ndarray:
        """Return the points (2, n, 3) of both faces at some positions (n, 2) of the foil."""
        depths = self.faces[:, :1] + self.faces[:, 1:] @ xy.T
        return np.dstack([np.array([xy, xy]), depths])

    def flatten(
        self, images: Sequence[np.ndarray], radius_px: int, step: float | None = None
    ) -> np.ndarray:
        """Return the squares (S, n, n) of the flattened images about the origin; 0 beyond them."""
        side = slice(-radius_px, radius_px + 1)
        y, x = (step or self.step) * np.mgrid[side, side]
        flattened = []
        for number, image in enumerate(images):
            xy = np.dstack([x, y]) @ self.rotations[number, :2, :2].T + self.origins[number]
            rows_and_columns = np.moveaxis(xy[..., ::-1] / self.steps[number], 2, 0)
            flattened.append(ndimage.map_coordinates(image, rows_and_columns, np.float32, order=1))
        return np.array(flattened)

    def shifted(self, shifts_px: np.ndarray, depths_px: ArrayLike) -> Placement:
        """Return the placement of flattened images with some shifts (S, 2), and level faces."""
        middle, half = np.mean(np.array(depths_px)), np.ptp(np.array(depths_px)) / 2
        in_foil = self.step * (shifts_px + middle * self.parallax)
        origins = self.origins + np.einsum("sij,sj->si", self.rotations[:, :2, :2], in_foil)
        faces = self.step * np.array([[-half, 0, 0], [half, 0, 0]])
        return replace(self, origins=origins, faces=faces)

    def lowered(self, distances: ArrayLike) -> Placement:
        """Return the placement with both faces lower by one distance, or each by its own."""
        return replace(self, faces=self.faces + np.outer(np.asarray(distances), [1, 0, 0]))

    def levelled(self) -> Placement:
        """Return the placement in the frame that has the mean normal of both faces as its z."""
        slope = self.faces[:, 1:].mean(axis=0)
        turn = Rotation.align_vectors([np.append(-slope, 1)], [[0, 0, 1]])[0].as_matrix()
        return self.rotated(turn)

    def rotated(self, to_present: np.ndarray) -> Placement:
        """Return the same placement in the frame that a rotation (3, 3) takes to this one."""
        normals = np.column_stack([-self.faces[:, 1:], np.ones(2)]) @ to_present
        faces = np.column_stack([self.faces[:, 0], -normals[:, :2]]) / normals[:, 2:]
        return replace(self, rotations=self.rotations @ to_present, faces=faces)

    def select(self, indices: np.ndarray) -> Placement:
        """Return the placement of some of the images."""
        return replace(
            self,
            rotations=self.rotations[indices],
            origins=self.origins[indices],
            steps=self.steps[indices],
            sizes=self.sizes[indices],
        )

    def centred_on(self, xy: np.ndarray) -> Placement:
        """Return the same placement with its origin where the first image has a position (2,)."""
        centre = np.linalg.solve(self.rotations[0, :2, :2], xy - self.origins[0])
        depths = self.faces[:, 0] + self.faces[:, 1:] @ centre
        origins = self.origins + self.rotations[:, :2] @ np.append(centre, depths.mean())
        faces = np.column_stack([depths - depths.mean(), self.faces[:, 1:]])
        return replace(self, origins=origins, faces=faces)
