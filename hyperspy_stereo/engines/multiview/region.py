"""A region of the first image, and the parts of all images that its reconstruction needs."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import product

import numpy as np

from hyperspy_stereo.engines.multiview.cameras import back_project, beam_directions, project
from hyperspy_stereo.engines.multiview.recorded import RecordedImage
from hyperspy_stereo.engines.multiview.slab import Slab
from hyperspy_stereo.engines.multiview.views.detecting import whole_box
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.image.sampling import nearest_values

# The surroundings of a region, in which the images are placed.
CONTEXT_FRACTION = 0.2  # of the field
CONTEXT_RANGE_NM = (350.0, 1000.0)
MARGIN_PX = 24.0  # about a region, in which lines are traced so that they explain their crests


@dataclass(frozen=True, eq=False)
class Region:
    """The `mask` of some pixels of an `image`; positions are in nm of the image as it was given."""

    image: RecordedImage
    mask: np.ndarray

    @property
    def box(self) -> np.ndarray:
        """The lowest and the highest x and y (2, 2)."""
        limits = [np.flatnonzero(self.mask.any(axis=axis))[[0, -1]] for axis in (0, 1)]
        return whole_box(self.image)[0] + self.image.step * np.transpose(limits)

    def contains(self, positions: np.ndarray) -> np.ndarray:
        """Return which positions (n, 2) are in the region."""
        pixels = (positions - whole_box(self.image)[0]) / self.image.step
        return nearest_values(np.pad(self.mask, 1), pixels + 1)

    def context_in(self, image: RecordedImage) -> np.ndarray:
        """Return the box (2, 2) of any image in which the region is sought."""
        first, whole = whole_box(self.image), whole_box(image)
        margin = np.clip(CONTEXT_FRACTION * first.max(), *CONTEXT_RANGE_NM)
        half_size = np.minimum(np.ptp(self.box, axis=0) / 2 + margin, np.ptp(whole, axis=0) / 2)
        centre = (self.box + whole - first).mean(axis=0)
        centre = centre.clip(whole[0] + half_size, whole[1] - half_size)
        return centre + np.outer([-1, 1], half_size)


def crop_views(
    views: Sequence[LineView], cameras: np.ndarray, faces: Slab, box: np.ndarray
) -> tuple[list[LineView], np.ndarray]:
    """Return the parts that show the foil under a box (2, 2) of view 0, and their cameras."""
    corners = back_project(cameras[0], np.array(list(product(*box.T))))
    beam = beam_directions(cameras[0])
    on_faces = corners + faces.crossings(corners, beam)[..., None] * beam
    parts, moved = [], cameras.copy()
    for view, camera in zip(views, moved, strict=True):
        positions = project(camera, on_faces.reshape(-1, 3))
        part = view.cropped(positions.min(axis=0) - MARGIN_PX, positions.max(axis=0) + MARGIN_PX)
        camera[:, 3] -= part.corner - view.corner
        parts.append(part)
    return parts, moved
