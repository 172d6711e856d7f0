"""The lines of a foil and the poses of its images, as their parallax gives them.

Lengths are in *working pixels*, which all views share, and in which a line is about five wide.
The *frame of the foil* is that of the holder's cradle, with z along the untilted beam.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from hyperspy_stereo.engines.multiview.slab import Slab
from hyperspy_stereo.engines.multiview.views.line_view import LineView


@dataclass(frozen=True, eq=False)
class Geometry:
    """L lines between two faces, and the S images that were placed on them.

    Attributes
    ----------
    views : list of LineView
        The placed images with their line maps.
    pixel_size : float
        Size of a working pixel, nm.
    cameras : (S, 2, 4) ndarray
        Affine maps from (x, y, z, 1) in the foil to (x, y) in each view.
    rotations : (S, 3, 3) ndarray
        Rotations from the foil to each view, as the notes give them.
    groups : (S,) int ndarray
        A number that the views of one reflection share.
    faces : Slab
        The faces of the foil.
    lines : list of (n, 3) ndarray
        Points of each line, about three working pixels apart.
    sigmas : list of (n,) ndarray
        Standard deviation of the depth of each point.
    confidence : (L,) ndarray
        Probability that a point of each line is on a dislocation, and no chance match.
    is_shown : list of (S, n) bool ndarray
        Whether each view shows the line around each point.
    images : (S,) int ndarray
        Index of each view among the given images.
    notes_of : (S,) int ndarray
        Index of the notes that belong to each view. It differs from `images` for exchanged files.
    coverage : float
        Fraction of the detected curves that the lines explain, where several views overlap.
    """

    views: list[LineView]
    pixel_size: float
    cameras: np.ndarray
    rotations: np.ndarray
    groups: np.ndarray
    faces: Slab
    lines: list[np.ndarray]
    sigmas: list[np.ndarray]
    confidence: np.ndarray
    is_shown: list[np.ndarray]
    images: np.ndarray
    notes_of: np.ndarray
    coverage: float

    @property
    def has_tilts(self) -> bool:
        """Whether the views tell depths apart."""
        return bool(self.cameras[:, :, 2].any())

    @property
    def cameras_nm(self) -> np.ndarray:
        """The cameras (S, 2, 4) in nm, counted from the first pixel of each image as given."""
        cameras = self.cameras.copy()
        cameras[:, :, 3] += [view.corner for view in self.views]
        cameras[:, :, 3] *= self.pixel_size
        return cameras
