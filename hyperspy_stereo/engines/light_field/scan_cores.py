"""The volume of cores as the scan has it: positions and depths in one unit of length."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.light_field.cores import FAULT, INCLUSION, MAX_VACUUM, CoreVolume
from hyperspy_stereo.engines.light_field.paths.depths import Section
from hyperspy_stereo.engines.light_field.paths.tracing import SIGN_GRADIENT, directions_of
from hyperspy_stereo.geometry.affine import (
    affine_scale,
    apply_affine,
    compose_affine,
    invert_affine,
)

SPREAD_PX = 3.0  # how far from its core a line's image reaches
MAX_OTHER_MATTER = 0.3  # fraction of vacuum or of another grain, in a pixel that counts as a slab
MIN_SLAB_THICKNESS = 0.75  # relative, next to the edge of a foil
DEPTH_RANGE = 0.15  # of the thickness: a core within it may be that of a given line
ASKEW_COST = 2.0  # minus the logarithm of the odds of such a core, if it is 45 degrees askew
EMPTY_PRESENCE = 0.01  # below it, a pixel is taken to show the middle of the foil


@dataclass(frozen=True, eq=False)
class ScanCores:
    """A `CoreVolume`, addressed by x and y in the scan and by depths.

    Attributes
    ----------
    cores : CoreVolume
        In the frame of the rotated views.
    directions : ndarray
        Its `directions_of`.
    to_voxels : (2, 3) ndarray
        Affine map from x and y to those of the volume.
    depths : (bins,) ndarray
        Depth of each bin, below the focus unless it is replaced.
    """

    cores: CoreVolume
    directions: np.ndarray
    to_voxels: np.ndarray
    depths: np.ndarray

    @classmethod
    def of(
        cls, cores: CoreVolume, to_scan: np.ndarray, step: float, convergence_angle: float
    ) -> ScanCores:
        """Place a volume by the map of its views' pixels to those of a scan, `step` apart."""
        tan_angle = np.tan(convergence_angle / 1000)
        to_voxels = invert_affine(compose_affine(to_scan, cores.to_views)) / (step, step, 1)
        parallax = cores.first_depth + cores.bin_depth * np.arange(len(cores.probability))
        depths = parallax * cores.binning * step * affine_scale(to_scan) / tan_angle
        return cls(cores, directions_of(cores, tan_angle), to_voxels, depths)

    @property
    def bin_height(self) -> float:
        """Distance of the bins."""
        return float(self.depths[1] - self.depths[0])

    @property
    def voxel_size(self) -> float:
        """Width of a voxel."""
        return 1 / affine_scale(self.to_voxels)

    @property
    def across_band(self) -> np.ndarray:
        """The unit vector (2,) in the scan along which the signs of a `Section` take g to point."""
        return self.voxel_size * self.to_voxels[1, :2]

    def depth_of(self, bins: np.ndarray) -> np.ndarray:
        """Return the depths of some bins, which may be fractions."""
        return self.depths[0] + self.bin_height * bins

    def bins_of(self, depths: np.ndarray | float) -> np.ndarray:
        """Undo `depth_of`."""
        return (np.asarray(depths) - self.depths[0]) / self.bin_height

    def section(self, xy: np.ndarray) -> Section:
        """Cut the volume along a path (n, 2) whose points are about a voxel apart."""
        return Section.along(apply_affine(self.to_voxels, xy), self.cores, self.directions)

    def read_along(self, points: np.ndarray, tangents: np.ndarray) -> np.ndarray:
        """Return what the volume shows of lines that were found elsewhere, (3, n).

        These are the probability of a parallel core near each of the points (n, 3), that of any
        other core at its pixel, and for the unit `tangents` the logit of g.b > 0 of a `Section`.
        """
        cores = self.cores
        along = self.voxel_size * tangents[:, :2] @ self.to_voxels[:, :2].T
        flatness = np.linalg.norm(along, axis=1) + 1e-9
        along /= flatness[:, None]
        tx, ty = along.T
        offsets = self.depths - points[:, 2:]
        is_near = np.exp(-0.5 * (offsets / (DEPTH_RANGE * self._thickness)) ** 2)
        voxels, last = apply_affine(self.to_voxels, points[:, :2]), cores.probability.shape[:0:-1]

        readings = []
        for aside in (0, -1, 1):  # each reflection shows a line a little beside its core
            pixels = np.rint(voxels + aside * np.column_stack([-ty, tx])).astype(int)
            x, y = pixels.clip(0, np.subtract(last, 1)).T
            profiles = cores.probability[:, y, x].T.astype(float)
            by_plane = (profiles * is_near).reshape(len(x), -1, cores.bins_per_plane).sum(axis=2)
            presence = by_plane.sum(axis=1)
            seen = np.einsum("np,npc->nc", by_plane, self.directions[y, x])
            seen /= presence[:, None] + 1e-9
            askew = (
                np.hypot(*seen[:, :2].T) - seen[:, 0] * (tx**2 - ty**2) - seen[:, 1] * 2 * tx * ty
            )
            parallel = presence.clip(max=1) * np.exp(
                -ASKEW_COST * askew * (2 * flatness).clip(max=1)
            )
            logit = (seen[:, SIGN_GRADIENT] * along).sum(axis=1)
            readings.append([parallel, profiles.sum(axis=1).clip(max=1), logit])
        parallel, any_core, logit = np.swapaxes(readings, 0, 1)
        best = parallel.argmax(axis=0), np.arange(len(points))
        return np.array([parallel[best], any_core.max(axis=0) - parallel[best], logit[best]])

    @cached_property
    def _thickness(self) -> float:
        return self.bin_height * max(self.cores.thickness / self.cores.bin_depth, 1.0)

    def sigma_along(self, points: np.ndarray) -> np.ndarray:
        """Return the standard deviation (n,) that the volume gives the depths of a line (n, 3)."""
        return self.bin_height * self.section(points[:, :2]).sigma(self.bins_of(points[:, 2]))

    def faces(self, xy: np.ndarray) -> np.ndarray:
        """Return the depths (2, n) of the entrance and the exit face at positions (n, 2)."""
        return self.depth_of(np.array([self._read(face, xy) for face in self._face_bins]))

    @cached_property
    def _face_bins(self) -> np.ndarray:
        """The bins (2, H, W) of both faces, continued beyond the searched area."""
        cores = self.cores
        nearest = ndimage.distance_transform_edt(
            ~cores.searched, return_distances=False, return_indices=True
        )
        return (cores.faces[:, *nearest] - cores.first_depth) / cores.bin_depth

    def is_slab(self, xy: np.ndarray) -> np.ndarray:
        """Return which positions (n, 2) show one crystal between two faces, and no wedge."""
        vacuum, other_grain = (self._read(region, xy) for region in self.cores.regions[:FAULT])
        is_crystal = vacuum + other_grain < MAX_OTHER_MATTER
        if not is_crystal.any():
            return ~is_crystal
        if vacuum.max() < MAX_VACUUM:
            return is_crystal
        thickness = np.diff(self.faces(xy), axis=0)[0]
        return is_crystal & (
            thickness > MIN_SLAB_THICKNESS * np.quantile(thickness[is_crystal], 0.8)
        )

    def core_and_other_matter(self, xy: np.ndarray) -> np.ndarray:
        """Return the probabilities (2, n) of a core at positions (n, 2), and of something else.

        That is an inclusion, a fault, or the border of vacuum or of another grain.
        """
        return np.array([self._read(image, xy) for image in self._core_and_other_matter])

    @cached_property
    def _core_and_other_matter(self) -> tuple[np.ndarray, np.ndarray]:
        regions, spots = self.cores.regions, self.cores.spots
        core = ndimage.maximum_filter(self.cores.probability.sum(axis=0), 3)
        other = np.maximum(regions.max(axis=0), spots[INCLUSION])
        return core, ndimage.maximum_filter(other, 2 * int(SPREAD_PX) + 1)

    def depth_of_nearby_lines(self, xy: np.ndarray) -> np.ndarray:
        """Return for positions (n, 2) the mean depth of the cores whose images reach there."""
        probability = self.cores.probability
        moments = probability.sum(axis=0), np.tensordot(self.depths, probability, axes=1)
        presence, summed_depth = (
            self._read(ndimage.gaussian_filter(moment, SPREAD_PX), xy) for moment in moments
        )
        middle = self.faces(xy).mean(axis=0)
        return (summed_depth + EMPTY_PRESENCE * middle) / (presence + EMPTY_PRESENCE)

    def _read(self, image: np.ndarray, xy: np.ndarray) -> np.ndarray:
        voxels = apply_affine(self.to_voxels, xy)
        return ndimage.map_coordinates(image, voxels.T[::-1], order=1, mode="nearest")
