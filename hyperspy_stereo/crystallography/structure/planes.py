"""Boundaries, twins and faults as planes in space, and the lines that lie in or end at them."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
import pandas as pd
from scipy import ndimage

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystallography.structure.boundary_fit import (
    BandParallax,
    along_band,
    find_bands,
    fit_band_parallax,
)
from hyperspy_stereo.geometry.views import projection_matrices
from hyperspy_stereo.image.boundary_bands import BoundaryBand
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.record.source_images import LEVELS, SourceImages
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

COLUMNS = (
    *("x", "y", "z", "normal_x", "normal_y", "normal_z", "normal_error", "inclination"),
    *("plane", "lines_in", "lines_ending"),
)
MAX_DEPTH_PER_WIDTH = 0.7  # of a boundary's middle, from z = 0
MIN_ERROR_DEG = 1.0
MAX_ERROR_DEG = 25.0  # beyond it the inclination is not reported
N_SAMPLES = 200  # drawn from the errors of the parallax
IN_PLANE_FRACTION = 0.85  # of a line's points
CONTACT_PX = 3.0  # from a plane, beyond the errors


@dataclass(frozen=True, eq=False)
class Plane:
    """A point and the unit normal in px, and the normal's rms error in degrees."""

    centre: np.ndarray
    normal: np.ndarray
    error: float


def plane_table(network: LineSet, frame: CrystalFrame | None) -> pd.DataFrame:
    """See `DislocationNetwork.planes`."""
    rows = []
    for plane in find_planes(network):
        inside, ending = _lines_at(network, plane)
        label = "" if frame is None else frame.nearest_plane(plane.normal, plane.error)
        inclination = np.degrees(np.arccos(abs(plane.normal[2])))
        centre = plane.centre * network.pixel_size
        rows.append((*centre, *plane.normal, plane.error, inclination, label, inside, ending))
    table = pd.DataFrame(rows, columns=COLUMNS)
    table.attrs["units"] = network.units
    return table


def find_planes(network: LineSet) -> list[Plane]:
    """Return the planes of the straight boundaries in the images that a network keeps."""
    if not kind_of(network).has_views:
        raise ValueError(
            "Boundaries are located in the two views of a pair or a scan, and a series of images "
            "has none. Give two images of one reflection to StereoPair.from_images(), and call "
            "planes() on its lines. The planes of the dislocations are in line_table() and "
            "slip_table()."
        )
    source = network.source_images
    if source is None:
        raise ValueError(
            "Planes are found in the images, which this network does not keep: use the result of "
            'reconstruct(), or one that was saved as ".npz".'
        )
    on_line = ndimage.maximum_filter(source.lines, (1, 5, 5)) > LEVELS / 2
    images = np.where(on_line, np.nan, source.images.astype(np.float32))
    matrices, shifts = projection_matrices(source.incidence, network.geometry, network.image_centre)
    parallax = matrices[1, :, 2] - matrices[0, :, 2]
    depths = network.points[:, 2] / network.pixel_size
    max_depth = max(MAX_DEPTH_PER_WIDTH * max(images.shape[1:]), np.abs(depths).max(initial=0))
    planes, n_unresolved = [], 0
    for band in find_bands(_boundary_probability(source)):
        max_shift = np.ceil(max_depth * abs(parallax @ band.normal)) + 2
        fit = fit_band_parallax(images, band, max_shift)
        if fit is None:  # its own fringes may have been taken for lines
            fit = fit_band_parallax(source.images.astype(np.float32), band, max_shift)
        plane = None if fit is None else _plane_of(band, fit, matrices, shifts, images.shape[1:])
        if plane is not None and plane.error <= MAX_ERROR_DEG:
            planes.append(plane)
        else:
            n_unresolved += 1
    if n_unresolved:
        report_doubt(
            f"{n_unresolved} of {n_unresolved + len(planes)} boundaries show no measurable "
            "parallax and are left out: they are seen edge-on, or run along the direction of "
            "the parallax. Record a pair with another tilt, or another reflection.",
            ImageQualityWarning,
        )
    return planes


def _boundary_probability(source: SourceImages) -> np.ndarray:
    """Return that of the first view; the network for scans does not look for boundaries."""
    if source.boundary.size:
        return source.boundary[0] / LEVELS
    from hyperspy_stereo.lines.detection.detector_weights import PLAIN
    from hyperspy_stereo.lines.detection.neural_detector import unet_probability

    return unet_probability(source.filled(0), PLAIN, valid=np.isfinite(source.images[0]))[1]


def _plane_of(
    band: BoundaryBand,
    fit: BandParallax,
    matrices: np.ndarray,
    shifts: np.ndarray,
    shape: tuple[int, ...],
) -> Plane:
    """Return the plane of all points that the two views show as `fit` says."""
    tangent, centre = along_band(band, shape)

    def equation(stretch: float, shift: float, shear: float) -> tuple[np.ndarray, float]:
        # Both positions across the band are linear in the point, and so is their relation.
        in_first = stretch * band.normal + shear * tangent
        normal = band.normal @ matrices[1] - in_first @ matrices[0]
        offset = (1 - stretch) * fit.middle + shift - shear * centre
        offset += in_first @ shifts[0] - band.normal @ shifts[1]
        size = np.linalg.norm(normal) + 1e-12
        return normal / size, offset / size

    values = [fit.stretch, fit.shift, fit.shear]
    normal, offset = equation(*values)
    samples = np.random.default_rng(0).multivariate_normal(values, fit.covariance, N_SAMPLES)
    cosines = np.abs([equation(*sample)[0] @ normal for sample in samples])
    error = np.sqrt(np.mean(np.degrees(np.arccos(np.minimum(cosines, 1))) ** 2))
    in_image = fit.middle * band.normal + centre * tangent - shifts[0]
    point = np.linalg.lstsq(np.vstack([matrices[0], normal]), [*in_image, offset])[0]
    upwards = normal if normal[2] <= 0 else -normal
    return Plane(point, upwards, float(np.hypot(error, MIN_ERROR_DEG)))


def _lines_at(network: LineSet, plane: Plane) -> tuple[list[int], list[int]]:
    """Return the numbers of the lines that lie in a plane, and of the others that end at it."""
    from_centre = network.points / network.pixel_size - plane.centre
    depth_error = network.sigma / network.pixel_size * plane.normal[2]
    # The trace is known well; the error of the normal is mostly that of the inclination.
    tilt_error = np.radians(plane.error) * from_centre[:, 2]
    tolerance = CONTACT_PX + 2 * np.hypot(depth_error, tilt_error)
    touches = network.split_by_line(np.abs(from_centre @ plane.normal) <= tolerance)
    inside = [n for n, line in enumerate(touches) if line.mean() >= IN_PLANE_FRACTION]
    ending = [n for n, line in enumerate(touches) if n not in inside and line[[0, -1]].any()]
    return inside, ending
