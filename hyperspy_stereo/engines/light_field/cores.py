"""Where a light field has the cores of dislocations: a volume of probabilities."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.light_field.calibration import Calibration, calibration_from_text
from hyperspy_stereo.geometry.affine import apply_affine, invert_affine
from hyperspy_stereo.runtime.threads import in_threads

if TYPE_CHECKING:
    from torch import Tensor

    from hyperspy_stereo.scan.refocusing.lens import Lens

# The channels of `CoreVolume.orientation`, for the unit tangent t of a line in nm: tx^2 - ty^2 and
# 2 tx ty; a vector whose product with (tx, ty) is the logit of g.b > 0; 2 tx tz and 2 ty tz; tz^2.
DOUBLE_ANGLE, SIGNED_DIRECTION, DIP, STEEPNESS = slice(0, 2), slice(2, 4), slice(4, 6), 6
# The channels of `CoreVolume.spots`: the probabilities of the centres of a loop and of an
# inclusion, and for a loop what `line_net.Spots` has. Those of `CoreVolume.regions` follow.
LOOP, INCLUSION, LOOP_DEPTH, LOOP_SCALE, LOG_DIAMETER, LOOP_PLANE = 0, 1, 2, 3, 4, slice(5, 10)
VACUUM, OTHER_GRAIN, FAULT = 0, 1, 2
# A pixel is left out above these fractions. Under an inclined boundary, lines show to its very end.
MAX_VACUUM, MAX_OTHER_GRAIN = 0.5, 0.85
MIN_VACUUM_FRACTION = 0.005  # of a field that reaches the edge of the foil
# The U-Net is unsure even of plain fringes, but a true fault reaches the second value somewhere.
MIN_FAULT_PROBABILITY, MIN_FAULT_PEAK = 0.15, 0.5
# Of a stored volume. The first had no number, 2 no spots, regions or calibration,
# 3 nothing of segments, and 4 no error of the scale of its depths.
CORES_FORMAT = 5
MAX_PROJECTED_VOXELS = 2**21  # at once; each takes over a hundred bytes
MIN_REGION_FRACTION = 0.15  # less is the doubt of the network, and no part of the volume


def find_faulted(regions: np.ndarray) -> np.ndarray:
    """Return which pixels of the `regions` (3, ...) show the fringes of a planar fault."""
    has_fault = regions[FAULT].max(initial=0) > MIN_FAULT_PEAK
    return np.asarray((regions[FAULT] > MIN_FAULT_PROBABILITY) & has_fault)


def is_usable(regions: np.ndarray) -> np.ndarray:
    """Return the pixels (h, w) of some `CoreVolume.regions` that are not left out."""
    return (regions[VACUUM] < MAX_VACUUM) & (regions[OTHER_GRAIN] < MAX_OTHER_GRAIN)


class Survey(NamedTuple):
    """How a light field is to be read; it holds for any part of its electrons, too."""

    binning: int
    lens: Lens
    logit: float  # that the depths are mirrored
    is_mirrored: bool  # whether it is read upside down
    middle: float  # of the foil from the sharpest depth, px of parallax
    row_correlation: Tensor | None  # of the noise; segments have none


@dataclass(frozen=True, eq=False)
class CoreVolume:
    """Probabilities of a core; depths are in px of parallax at the rim of the disc.

    Attributes
    ----------
    probability : (bins, h, w) ndarray
        From all electrons. The sum over the bins is the number of cores that is expected at a
        pixel: up to 1 for a single line, and up to 2 where lines cross.
    halves : (2, planes, h, w) ndarray
        The same from two independent halves of the electrons, in planes of several bins.
    first_depth : float
        Depth of the first bin below the focus.
    binning : int
        Pixels of the views along each side of a pixel of the volume.
    electrons : float
        Electrons in the disc for each pixel, as roughly as the noise tells.
    orientation : (7, planes, h, w) ndarray
        Direction of the lines and sign of g.b; see `DOUBLE_ANGLE` and the names after it.
    faces : (2, h, w) ndarray
        Depth of the entrance and of the exit face below the focus; 0 outside the scan.
    spots : (10, h, w) ndarray
        Small loops and inclusions; see `LOOP` and the names after it. Depths are below the focus.
    regions : (3, h, w) ndarray
        How much of each pixel is vacuum, another grain, and under a planar fault.
    origin : (float, float)
        x and y of the volume's corner from that of the views, px of the views.
    plane_spacing : float
        Distance of the planes in depth.
    spherical, spherical_error : float
        The shift of the rim by the lens, which was corrected, and its standard error.
    unevenness : float
        Relative standard deviation of the brightness along the band, where other bands cross it.
    is_mirrored : bool
        Whether the contrast says that the depths are mirrored, as by a wrong sign of the defocus.
    calibration_text : str
        The `calibration` of the weights, as a file keeps it.
    azimuth : float
        Direction of the volume's x, along the Kikuchi band, in the views; degrees.
    n_segments : int
        Number of the detectors of a coarse light field, whose electrons cannot be split into
        `halves`; 0 for a whole light field.
    survey : Survey, optional
        How the light field was read. Files do not keep it.
    """

    probability: np.ndarray
    halves: np.ndarray
    first_depth: float
    binning: int
    electrons: float
    orientation: np.ndarray
    faces: np.ndarray
    spots: np.ndarray
    regions: np.ndarray
    origin: tuple[float, float] = (0.0, 0.0)
    plane_spacing: float = 1.0
    spherical: float = 0.0
    spherical_error: float = 0.0
    unevenness: float = 0.0
    is_mirrored: bool = False
    calibration_text: str = ""
    azimuth: float = 0.0
    n_segments: int = 0
    survey: Survey | None = None

    @property
    def stored(self) -> dict[str, Any]:
        """What a file keeps."""
        return {name: value for name, value in vars(self).items() if name != "survey"}

    @property
    def calibration(self) -> Calibration:
        """The numbers that were fitted to the results of the weights."""
        return calibration_from_text(self.calibration_text)

    @property
    def bins_per_plane(self) -> int:
        """Bins of `probability` in each plane of `halves`."""
        return len(self.probability) // self.halves.shape[1]

    @property
    def bin_depth(self) -> float:
        """Distance of the bins in depth."""
        return self.plane_spacing / self.bins_per_plane

    @property
    def thickness(self) -> float:
        """Mean thickness of the `searched` foil."""
        top, bottom = self.faces[:, self.searched]
        return float((bottom - top).mean()) if len(top) else 0.0

    @property
    def inside(self) -> np.ndarray:
        """Which pixels (h, w) lie within the scan."""
        return self.faces[0] != self.faces[1]

    @property
    def searched(self) -> np.ndarray:
        """Which pixels (h, w) are `inside`, and neither vacuum nor another grain."""
        return self.inside & is_usable(self.regions)

    @property
    def searched_fraction(self) -> float:
        """Fraction of the field that lines were looked for in; under a boundary, in part."""
        if not self.inside.any():
            return 1.0
        other_grain = self.regions[OTHER_GRAIN][self.searched].astype(float)
        return float(
            np.sum(1 - other_grain * (other_grain > MIN_REGION_FRACTION)) / self.inside.sum()
        )

    @property
    def has_edge(self) -> bool:
        """Whether the field reaches the vacuum, towards which the foil is a wedge."""
        if not self.inside.any():
            return False
        return bool(np.mean(self.regions[VACUUM][self.inside] > MAX_VACUUM) >= MIN_VACUUM_FRACTION)

    @property
    def thickness_error(self) -> float:
        """Relative standard deviation of the `thickness`; thin wedges show little parallax."""
        at_edge = self.calibration.edge_thickness_error if self.has_edge else 0.0
        return max(self.calibration.thickness_error, at_edge)

    def plane_of(self, bins: np.ndarray) -> np.ndarray:
        """Return depths in bins of `probability` as positions among the planes."""
        return (bins + 0.5) / self.bins_per_plane - 0.5

    @property
    def to_views(self) -> np.ndarray:
        """The affine map (2, 3) from x and y in the volume to those in the views, px."""
        cos, sin = np.cos(np.deg2rad(self.azimuth)), np.sin(np.deg2rad(self.azimuth))
        linear = self.binning * np.array([[cos, -sin], [sin, cos]])
        return np.column_stack([linear, linear @ (0.5, 0.5) - 0.5 + self.origin])

    def placed(self, to_views: np.ndarray) -> CoreVolume:
        """Return the volume of rotated images in the views that `to_views` (2, 3) leads back to."""
        x, y = to_views @ (-0.5, -0.5, 1) + 0.5
        azimuth = np.degrees(np.arctan2(to_views[1, 0], to_views[0, 0]))
        return replace(self, origin=(float(x), float(y)), azimuth=float(azimuth))

    def likely_points(self, min_probability: float) -> np.ndarray:
        """Return the pixels that have a core, each at its likeliest depth, as `in_views` does."""
        y, x = np.nonzero(self.probability.sum(axis=0) > min_probability)
        return self.in_views(np.column_stack([x, y, self.probability[:, y, x].argmax(axis=0)]))

    def in_views(self, voxels: np.ndarray) -> np.ndarray:
        """Return x, y and depth (n, 3) in px of the views for x, y and bin (n, 3) of the volume."""
        xy = apply_affine(self.to_views, voxels[:, :2])
        depth = self.first_depth + voxels[:, 2] * self.bin_depth
        return np.column_stack([xy, depth * self.binning])

    def voxels_at(self, xy: np.ndarray) -> np.ndarray:
        """Return x and y (n, 2) in the volume for those in the views, px."""
        return apply_affine(invert_affine(self.to_views), xy)

    def cropped(self, corner: np.ndarray, size: np.ndarray) -> CoreVolume:
        """Return the volume of a part of the views; its `corner` and `size` are x and y in px."""
        if self.azimuth:
            return self._cleared_around(corner, size)
        start = corner - self.origin
        first = np.ceil(start / self.binning - 1e-6).astype(int)
        last = np.floor((start + size) / self.binning + 1e-6).astype(int)
        part = np.s_[..., first[1] : last[1], first[0] : last[0]]
        arrays = {name: value[part] for name, value in vars(self).items() if np.ndim(value) > 2}
        return replace(self, **arrays, origin=tuple(first * self.binning - start))

    def _cleared_around(self, corner: np.ndarray, size: np.ndarray) -> CoreVolume:
        """Crop a volume that is rotated against its views, by clearing all other pixels."""
        y, x = np.indices(self.faces.shape[1:])
        from_corner = apply_affine(self.to_views, np.dstack([x, y])) + 0.5 - corner
        is_kept = ((from_corner > 0) & (from_corner < size)).all(axis=2)
        arrays = {name: value * is_kept for name, value in vars(self).items() if np.ndim(value) > 2}
        return replace(self, **arrays, origin=tuple(self.origin - corner))

    def projections(self, incidence: np.ndarray, shape: tuple[int, int]) -> np.ndarray:
        """Return the probability (V, H, W) of a core in views of `incidence`, in disc radii."""
        images = np.zeros((len(incidence), *shape), np.float32)
        n_bins = max(MAX_PROJECTED_VOXELS // max(self.probability[0].size, 1), 1)
        for first in range(0, len(self.probability), n_bins):
            self._project_bins(slice(first, first + n_bins), incidence, images)
        if self.binning > 1:
            images = ndimage.gaussian_filter(images, self.binning / 2, axes=(1, 2))
            images *= self.binning**2
        return images.clip(0, 1, out=images)

    def _project_bins(self, bins: slice, incidence: np.ndarray, images: np.ndarray) -> None:
        """Add the cores in some bins to the images (V, H, W) of views."""
        depth, row, column = np.nonzero(self.probability[bins] > 1e-3)
        values = self.probability[bins][depth, row, column]
        points = self.in_views(np.column_stack([column, row, bins.start + depth]))
        x, y, z = np.ascontiguousarray(points.T)

        def project(view: int) -> None:
            u, v = incidence[view]
            images[view] += _spread_bilinearly(x - z * u, y - z * v, values, images.shape[1:])

        in_threads(project, range(len(incidence)))


def _spread_bilinearly(
    x: np.ndarray, y: np.ndarray, values: np.ndarray, shape: tuple[int, ...]
) -> np.ndarray:
    """Return the image of some values, each shared by the four pixels around its position."""
    height, width = shape
    is_inside = (x > -1) & (x < width) & (y > -1) & (y < height)
    # In an image with a border of one pixel, which takes what falls outside.
    x, y, values = x[is_inside] + 1, y[is_inside] + 1, values[is_inside]
    left, top = x.astype(int).clip(max=width), y.astype(int).clip(max=height)
    corner, to_right, downwards = top * (width + 2) + left, x - left, y - top
    image = np.zeros((height + 2) * (width + 2))
    for row, in_row in enumerate((values * (1 - downwards), values * downwards)):
        for column, weights in enumerate((in_row * (1 - to_right), in_row * to_right)):
            image += np.bincount(corner + row * (width + 2) + column, weights, image.size)
    return image.reshape(height + 2, -1)[1:-1, 1:-1].astype(np.float32)
