"""The volume of cores under one image of a series, swept from the lines that all images show.

A line of the shown image may lie at any depth along its ray. A depth is probable if the other
images show a line where they would see that point. The images under the same reflection must show
it; those under another reflection show it together, or not at all if g·b = 0.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any, cast

import numpy as np
from scipy import ndimage
from scipy.special import expit

from hyperspy_stereo.engines.light_field.cores import CoreVolume
from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
from hyperspy_stereo.lines.series.record import choose_recordings

BINS_PER_FOIL, BIN_LIMITS_PX = 22, (1.0, 2.5)
SIGMA_SCALE = 0.7  # on the width in depth of a pixel's probability; a whole line is surer
# An inclined foil under a large image spans many depths. Planes then get more bins, and at last
# the bins grow, as the search for a drawn path takes time and memory for each plane.
MAX_PLANES, MIN_BINS_PER_PLANE, MAX_BINS_PER_PLANE = 28, 2, 8
FACE_MARGIN, FACE_SIGMA = 0.25, 0.04  # fractions of the thickness
# Another reflection shows a line a little beside the position at which the shown one does.
SAME_G_SIGMA_PX, OTHER_G_SIGMA_PX = 0.7, 1.0
MISSED_PROBABILITY = 0.05  # that an image does not show a line with g·b other than 0
INVISIBLE_PROBABILITY = 0.35  # that g·b = 0 under another reflection
MIN_LINE_FRACTION = 0.02  # of the pixels; no coincidence counts as rarer
UNCONFIRMED_ODDS = 0.1  # that a detected line is dirt or noise, before the other images are asked
MIN_PRESENCE = 0.02  # below it, the depth of a pixel is not worked out
MAX_SWEPT_IMAGES = 12
PIXELS_PER_BATCH = 4096


class SweptProbability:
    """Stands for the array (bins, H, W) of a `CoreVolume`; it computes the pixels that are indexed.

    Parameters
    ----------
    line_maps : sequence of ndarray
        Probability of a line in each of the S images.
    reflections : (S, 3) ndarray
        Indices of the g of each image; zeros where it is not known.
    poses : (S, 3, 4) ndarray
        Maps from x, y and depth in px of the shown image to the px of each image.
    shown : int
        Index of the image whose pixels the volume has.
    faces : (2, H, W) ndarray
        Depths of the entrance and the exit face, px.
    depths : (bins,) ndarray
        Depth of each bin, px.
    """

    def __init__(
        self,
        line_maps: Sequence[np.ndarray],
        reflections: np.ndarray,
        poses: np.ndarray,
        shown: int,
        faces: np.ndarray,
        depths: np.ndarray,
    ) -> None:
        self.shape = (len(depths), *line_maps[shown].shape)
        # A section repeats the outermost pixels where its line leaves the image, so they are empty.
        self._presence = np.pad(line_maps[shown][1:-1, 1:-1], 1)
        self._poses = poses
        self._faces = faces
        self._depths = depths
        is_same_g = np.linalg.norm(np.cross(reflections[:, None], reflections), axis=2) == 0
        is_known = reflections.any(axis=1)
        is_same_g &= np.outer(is_known, is_known) | np.eye(len(reflections), dtype=bool)
        self._group = is_same_g.argmax(axis=1)
        self._shown_group = self._group[shown]
        self._ratios = {
            number: _likelihood_ratio(line_maps[number], is_same_g[shown, number])
            for number in choose_recordings(reflections, MAX_SWEPT_IMAGES)
            if number != shown
        }

    def __len__(self) -> int:
        return self.shape[0]

    def __getitem__(self, index: tuple[Any, Any, Any]) -> np.ndarray:
        bins, *pixels = index
        presence = self._presence[*pixels]
        y, x = (
            np.broadcast_to(axis, self.shape[1:])[*pixels].ravel()
            for axis in np.indices(self.shape[1:], sparse=True)
        )
        probability = np.zeros((len(self), presence.size), np.float32)
        on_lines = np.flatnonzero(presence > MIN_PRESENCE)
        for start in range(0, len(on_lines), PIXELS_PER_BATCH):
            batch = on_lines[start : start + PIXELS_PER_BATCH]
            probability[:, batch] = self._sweep(x[batch], y[batch])
        return probability.reshape(len(self), *presence.shape)[bins]

    def _sweep(self, x: np.ndarray, y: np.ndarray) -> np.ndarray:
        """Return the probability (bins, n) of a core under some pixels."""
        depths = self._depths[:, None]
        top, bottom = self._faces[:, y, x]
        softness = max(FACE_SIGMA * np.abs(bottom - top).mean(), np.ptp(self._depths[:2]) / 2)
        prior = expit((depths - top) / softness) * expit((bottom - depths) / softness)
        odds = prior / prior.sum(axis=0)

        by_group: dict[int, np.ndarray] = {}
        for number, ratio in self._ratios.items():
            pose = self._poses[number]
            positions = [row[0] * x + row[1] * y + row[3] + row[2] * depths for row in pose[1::-1]]
            # Beyond its border, an image speaks neither for a depth nor against it.
            along_rays = ndimage.map_coordinates(ratio, positions, order=1, cval=1.0)
            group = self._group[number]
            by_group[group] = by_group.get(group, 1.0) * along_rays
        for group, ratio in by_group.items():
            invisible = 0.0 if group == self._shown_group else INVISIBLE_PROBABILITY
            odds *= invisible + (1 - invisible) * ratio
        return self._presence[y, x] * odds / (odds.sum(axis=0) + UNCONFIRMED_ODDS)


def _likelihood_ratio(line_map: np.ndarray, is_same_g: bool) -> np.ndarray:
    """Return how much likelier each pixel of a map is on a visible line than anywhere."""
    sigma = SAME_G_SIGMA_PX if is_same_g else OTHER_G_SIGMA_PX
    # The detector marks the whole width of a line, and the square favours its middle.
    on_ridge = ndimage.gaussian_filter(line_map, sigma) ** 2
    by_chance = max(float(on_ridge.mean()), MIN_LINE_FRACTION)
    return MISSED_PROBABILITY + (1 - MISSED_PROBABILITY) * on_ridge / by_chance


def sweep_cores(
    line_maps: Sequence[np.ndarray],
    reflections: np.ndarray,
    poses: np.ndarray,
    shown: int,
    faces: np.ndarray,
    step: float,
    corner: np.ndarray,
) -> ScanCores:
    """Return the volume under an image; the first arguments are those of `SweptProbability`.

    The pixels of that image are a `step` apart, and its first one is `corner` (2,) pixels from
    the origin of the positions.
    """
    thickness = float(np.abs(faces[1] - faces[0]).mean())
    first = faces.min() - FACE_MARGIN * thickness
    extent = faces.max() + FACE_MARGIN * thickness - first
    bin_depth = float(np.clip(thickness / BINS_PER_FOIL, *BIN_LIMITS_PX))
    bin_depth = max(bin_depth, extent / (MAX_PLANES * MAX_BINS_PER_PLANE))
    bins_per_plane = max(int(np.ceil(extent / bin_depth / MAX_PLANES)), MIN_BINS_PER_PLANE)
    n_planes = max(int(np.ceil(extent / bin_depth / bins_per_plane)), 2)
    depths = first + bin_depth * (np.arange(n_planes * bins_per_plane) + 0.5)
    probability = SweptProbability(line_maps, reflections, poses, shown, faces, depths)

    # Images tell neither the slope nor the sign of a line at a pixel; these zeros take no memory.
    shape, zero = faces.shape[1:], np.float32(0)
    volume = CoreVolume(
        probability=cast(np.ndarray, probability),
        halves=np.broadcast_to(zero, (2, n_planes, *shape)),
        first_depth=float(depths[0]),
        binning=1,
        electrons=np.nan,
        orientation=np.broadcast_to(zero, (7, n_planes, *shape)),
        faces=faces,
        spots=np.broadcast_to(zero, (10, *shape)),
        regions=np.broadcast_to(zero, (3, *shape)),
        plane_spacing=bin_depth * bins_per_plane,
        calibration_text=json.dumps({"sigma_scale": SIGMA_SCALE}),
    )
    directions = np.broadcast_to(zero, (*shape, n_planes, 6))
    to_voxels = np.column_stack([np.eye(2) / step, -corner])
    return ScanCores(volume, directions, to_voxels, step * depths)
