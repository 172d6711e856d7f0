"""The exact truth of simulated views, and how far a reconstruction is from it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import ArrayLike
from scipy.spatial import cKDTree

from hyperspy_stereo.geometry.polyline import evenly
from hyperspy_stereo.simulation.scoring import Score, TrueFoil
from hyperspy_stereo.simulation.specimen import Specimen

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet


@dataclass(frozen=True, eq=False)
class Truth:
    """The truth behind simulated views of one specimen.

    Attributes
    ----------
    specimen : Specimen
        What was imaged.
    lines : list of (n, 3) ndarray
        The dislocations inside the foil: x, y in nm from the upper left pixel of the scan, z in nm
        from the plane of zero disparity (the focus plane, or the tilt axis) along the beam, so that
        they compare directly with a reconstruction. Sampled about every pixel.
    kinds : list of str
        What each of `lines` belongs to.
    visible : list of (V, n) bool ndarray
        For each line, where its contrast is visible in each of the V views.
    incidence : (V, 2) ndarray
        Of the views, mrad, scan frame.
    geometry : str
        "tilt" or "tiltless".
    pixel_size : float
        nm.
    clean : (V, H, W) float32 ndarray
        Views before noise, share of the incident electrons. Of one beam alone, for a 4D scan too,
        whose patterns hold the diffracted disc as well.
    line_mask, boundary_mask, distractor_mask : (V, H, W) bool ndarray
        Pixels of visible lines, of grain boundaries and stacking faults, and of blobs and
        contamination.
    line_index : (V, H, W) int16 ndarray
        Number of the nearest line at pixels of `line_mask`, -1 elsewhere.
    disparity, depth : (V, H, W) float32 ndarray
        Of the line at each pixel of `line_mask`, NaN elsewhere: x_last - x_first in px between the
        outermost two views, and z in nm as in `lines`.
    ambiguous : (V, H, W) bool ndarray
        Pixels where lines of different depth overlap, or one runs along the beam.
    reference : (V, H, W) float32 ndarray or None
        Views of the same specimen without its lines, on an even grid: what lines change is the
        difference of `clean` from it.
    """

    specimen: Specimen
    lines: list[np.ndarray]
    kinds: list[str]
    visible: list[np.ndarray]
    incidence: np.ndarray
    geometry: str
    pixel_size: float
    clean: np.ndarray
    line_mask: np.ndarray
    boundary_mask: np.ndarray
    distractor_mask: np.ndarray
    line_index: np.ndarray
    disparity: np.ndarray
    depth: np.ndarray
    ambiguous: np.ndarray
    reference: np.ndarray | None = field(default=None, kw_only=True)


def to_scan_frame(rotation: float, flip: bool) -> np.ndarray:
    """(2, 2) matrix from detector-frame to scan-frame incidences; the rotation is in degrees."""
    c, s = np.cos(np.deg2rad(rotation)), np.sin(np.deg2rad(rotation))
    return np.array([[c, -s], [s, c]]) @ np.diag([1.0, -1.0 if flip else 1.0])


def azimuth_in_scan(azimuth: float, to_scan: np.ndarray) -> float:
    """Direction in the scan of a direction on the detector, both in degrees."""
    x, y = to_scan @ (np.cos(np.deg2rad(azimuth)), np.sin(np.deg2rad(azimuth)))
    return float(np.rad2deg(np.arctan2(y, x)))


class DetectorFrame:
    """How the patterns of a simulated scan lie in the frame of the scan."""

    convergence_angle: float
    disc_radius: float
    kikuchi_azimuth: float
    scan_rotation: float
    scan_flip: bool

    @property
    def mrad_per_px(self) -> float:
        """Angle of one detector pixel, mrad."""
        return self.convergence_angle / self.disc_radius

    @property
    def to_scan_frame(self) -> np.ndarray:
        """(2, 2) matrix from detector-frame to scan-frame incidences."""
        return to_scan_frame(self.scan_rotation, self.scan_flip)

    @property
    def parallax_azimuth(self) -> float:
        """Direction of the Kikuchi line in the scan, degrees in (-180, 180]."""
        return azimuth_in_scan(self.kikuchi_azimuth, self.to_scan_frame)


@dataclass(frozen=True, eq=False)
class ScanTruth(DetectorFrame, Truth):
    """The truth behind a simulated 4D scan: that of two of its views, and its calibration.

    The views lie at 0.7 of the disc's radius on the Kikuchi line through its middle, the first
    with the larger incidence along `parallax_azimuth`. Drift and flyback are in the views and in
    the maps; what the diffracted disc adds to the patterns is not.
    """

    # (ny, nx, H, W): Patterns without the specimen, for ``calibrate_disc``.
    vacuum: np.ndarray
    # At the middle of the field, nm.
    thickness: float
    # Depth of the plane of zero disparity from the foil's mid plane, nm: the focus, where there
    # is no spherical aberration. The lines' z is counted from it.
    focus_depth: float
    # Semi-angle of the disc, mrad.
    convergence_angle: float
    # Of the disc at the middle of the scan, px of the detector; centre as (x, y); the edge is the
    # standard deviation of the blurred rim.
    disc_centre: tuple[float, float]
    disc_radius: float
    edge_width: float
    # (2, 3): centre = disc_centre + descan[:, :2] @ (ix - (Nx-1)/2, iy - (Ny-1)/2).
    descan: np.ndarray
    # Direction of the Kikuchi line, degrees in detector axes, in [0, 180).
    kikuchi_azimuth: float
    # Offset of the line of s = 0 from the disc's centre along the normal (-sin, cos) of that
    # direction, in disc radii.
    band_centre: float
    # Incidence in the scan frame = R(scan_rotation) @ incidence in the detector frame, the
    # detector's y negated first where `scan_flip`; degrees.
    scan_rotation: float
    scan_flip: bool
    # (2,): Diffraction vector in detector axes, 1/nm.
    g: np.ndarray
    # nm; the diffracted disc lies at wavelength * g from the other.
    wavelength: float

    def score(self, network: LineSet) -> Score:
        """Compare the lines that were found in the scan with the true ones that it shows."""
        is_visible = np.array([each.any(axis=0).mean() > 0.5 for each in self.visible], bool)
        frame = self.pixel_size, self.clean.shape[1:], self.scan_rotation
        return TrueFoil(self.lines, self.thickness, *frame, is_visible).score(network)

    def deviation(self, x: ArrayLike, y: ArrayLike) -> np.ndarray:
        """Excitation error s = s0 - theta . g at detector pixels, 1/nm."""
        cx, cy = self.disc_centre
        across = (np.asarray(x, float) - cx) * self.g[0] + (np.asarray(y, float) - cy) * self.g[1]
        return self.specimen.beam.s - self.mrad_per_px * 1e-3 * across


def depth_errors(
    points: ArrayLike, lines: Sequence[ArrayLike], pixel_size: float, reach: float = 3.0
) -> np.ndarray:
    """Depth in nm of reconstructed points minus that of the true line; NaN where none is near.

    Parameters
    ----------
    points : array_like of shape (N, 3)
        `points_in_scan` of a network: x, y and z in scan px.
    lines : sequence of arrays of shape (n, 3)
        True lines: x, y, z in nm.
    pixel_size : float
        nm per scan px.
    reach : float, default 3.0
        Largest distance in the image, in px, at which a point still belongs to a line. Where
        several lines pass within it, the nearest in the image counts.

    Raises
    ------
    ValueError
        If the points are not (N, 3), or there is no line or pixel size.

    Examples
    --------
    >>> line = np.column_stack([np.arange(0, 100, 2.0), np.full(50, 20.0), np.full(50, 30.0)])
    >>> depth_errors([[10.0, 10.0, 16.0], [10.0, 40.0, 0.0]], [line], pixel_size=2.0)
    array([ 2., nan])
    """
    points = np.asarray(points, dtype=float)
    if points.ndim != 2 or points.shape[1] != 3:
        raise ValueError(f"points must be (N, 3): x, y, z in scan px; got shape {points.shape}.")
    if not lines or not pixel_size > 0:
        raise ValueError("at least one true line and a pixel size above 0 nm are needed.")
    truth = np.concatenate([evenly(line, pixel_size / 2) for line in lines])
    distance, nearest = cKDTree(truth[:, :2]).query(points[:, :2] * pixel_size)
    error = points[:, 2] * pixel_size - truth[nearest, 2]
    return np.where(distance <= reach * pixel_size, error, np.nan)
