"""Boundaries, twins and faults as planes in space, and the lines that lie in or end at them."""

from __future__ import annotations

from dataclasses import dataclass, replace

import numpy as np
import pandas as pd
from scipy import ndimage

from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystallography.structure.boundary_fit import (
    MARGIN_PX,
    BandParallax,
    along_band,
    find_bands,
    find_visible_extent,
    fit_band_parallax,
)
from hyperspy_stereo.geometry.views import projection_matrices
from hyperspy_stereo.image.boundary_bands import BoundaryBand
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.record.source_images import LEVELS, SourceImages
from hyperspy_stereo.lines.series.kinds import kind_of
from hyperspy_stereo.lines.series.record import find_foil_middle
from hyperspy_stereo.lines.threading_foil import estimate_foil_middle
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

COLUMNS = (
    *("x", "y", "z", "normal_x", "normal_y", "normal_z", "normal_error", "inclination"),
    *("plane", "lines_in", "lines_ending", "length"),
)
MAX_DEPTH_PER_WIDTH = 0.7  # of a boundary's middle, from z = 0
MAX_OVERHANG = 0.25  # of the lines' span in depth, by which a boundary's middle may lie beyond it
MIN_LINES_FOR_FOIL = 10  # fewer do not show where the foil is
MAX_ALONG_PARALLAX_DEG = 10.0  # a trace this near to the parallax hardly moves across itself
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
    length: float = np.inf  # of its trace, px
    band: BoundaryBand | None = None  # its image in the first view


def plane_table(network: LineSet, frame: CrystalFrame | None) -> pd.DataFrame:
    """See `DislocationNetwork.planes`."""
    rows = []
    for plane in find_planes(network):
        inside, ending = _lines_at(network, plane)
        label = "" if frame is None else frame.nearest_plane(plane.normal, plane.error)
        inclination = np.degrees(np.arccos(abs(plane.normal[2])))
        centre = plane.centre * network.pixel_size
        pose = *centre, *plane.normal, plane.error, inclination, label
        rows.append((*pose, inside, ending, plane.length * network.pixel_size))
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
    whole_images = source.images.astype(np.float32)
    shape = images.shape[1:]
    for band in find_bands(_boundary_probability(source)):
        if (extent := find_visible_extent(whole_images, band)) is None:
            continue
        parallax_across = abs(parallax @ band.normal)
        plane = None
        if parallax_across < np.sin(np.radians(MAX_ALONG_PARALLAX_DEG)) * np.hypot(*parallax):
            plane = _edge_on_plane(network, band, matrices[0], shifts[0])
        if plane is None or plane.error > MAX_ERROR_DEG:
            max_shift = np.ceil(max_depth * parallax_across) + 2
            # Its own fringes may have been taken for lines.
            fit = fit_band_parallax(images, band, max_shift) or fit_band_parallax(
                whole_images, band, max_shift
            )
            plane = None if fit is None else _plane_of(band, fit, matrices, shifts, shape)
        if plane is None or plane.error > MAX_ERROR_DEG or not _is_in_foil(plane, network):
            n_unresolved += 1
            continue
        planes.append(_cut_to_extent(plane, band, extent))
    if n_unresolved:
        report_doubt(
            f"{n_unresolved} of {n_unresolved + len(planes)} boundaries show no measurable "
            "parallax and are left out: they are faint, or run along the direction of "
            "the parallax. Record a pair with another tilt, or another reflection.",
            ImageQualityWarning,
        )
    return planes


def _edge_on_plane(
    network: LineSet, band: BoundaryBand, matrix: np.ndarray, shift: np.ndarray
) -> Plane | None:
    """Return the plane along the rays of the first view; the band's width limits its tilt."""
    thickness = network.foil_thickness / network.pixel_size
    if network.n_lines == 0 or not thickness > 0:
        return None
    assert network.source_images is not None
    tangent, centre = along_band(band, network.source_images.images.shape[1:])
    in_image = (band.low + band.high) / 2 * band.normal + centre * tangent - shift
    depth = (find_foil_middle(network) or estimate_foil_middle(network)) / network.pixel_size
    point = np.linalg.solve(np.vstack([matrix, (0, 0, 1)]), [*in_image, depth])
    normal = band.normal @ matrix
    error = np.degrees(np.arctan2(band.high - band.low, thickness))
    upwards = normal if normal[2] <= 0 else -normal
    return Plane(point, upwards / np.linalg.norm(normal), float(np.hypot(error, MIN_ERROR_DEG)))


def _is_in_foil(plane: Plane, network: LineSet) -> bool:
    """Return whether the middle of a plane is at a depth that the lines leave possible."""
    if network.n_lines < MIN_LINES_FOR_FOIL:
        return True
    depths = network.points[:, 2] / network.pixel_size
    thickness = np.fmax(np.ptp(depths), network.foil_thickness / network.pixel_size)
    margin = MAX_OVERHANG * thickness + 2 * np.median(network.sigma) / network.pixel_size
    highest, deepest = depths.max() - thickness, depths.min() + thickness
    return bool(highest - margin <= plane.centre[2] <= deepest + margin)


def _cut_to_extent(plane: Plane, band: BoundaryBand, extent: tuple[float, float]) -> Plane:
    """Return the part of a plane whose image runs between two positions along its band."""
    trace = np.cross(plane.normal, (0, 0, 1))
    trace /= np.linalg.norm(trace) * np.sign(trace[:2] @ (-band.normal[1], band.normal[0]))
    centre = plane.centre + np.mean(extent) * trace
    return replace(plane, centre=centre, length=extent[1] - extent[0], band=band)


def _boundary_probability(source: SourceImages) -> np.ndarray:
    """Return that of the first view; the network for scans does not look for boundaries."""
    if source.boundary.size:
        return source.boundary[0] / LEVELS
    from hyperspy_stereo.lines.detection.neural_detector import unet_probability

    return unet_probability(source.filled(0), valid=np.isfinite(source.images[0]))[1]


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
    is_touching = np.abs(from_centre @ plane.normal) <= tolerance
    if plane.band is not None and network.source_images is not None and network.n_lines:
        # However uncertain the depths are, the image shows what lies beside the boundary.
        positions = np.vstack(network.reproject(network.source_images.incidence[0]))
        along = from_centre[:, :2] @ (-plane.band.normal[1], plane.band.normal[0])
        is_touching &= plane.band.surrounds(positions, MARGIN_PX)
        is_touching &= np.abs(along) <= plane.length / 2 + MARGIN_PX
    touches = network.split_by_line(is_touching)
    inside = [n for n, line in enumerate(touches) if line.mean() >= IN_PLANE_FRACTION]
    ending = [n for n, line in enumerate(touches) if n not in inside and line[[0, -1]].any()]
    return inside, ending
