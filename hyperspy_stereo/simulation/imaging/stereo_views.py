"""Views of a specimen by several detectors in the disc, or tilted between exposures."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

import numpy as np

from hyperspy_stereo.geometry.views import check_stereo_angle
from hyperspy_stereo.simulation.checks import bounded, is_whole, require
from hyperspy_stereo.simulation.imaging.detectors import Samples, disc_samples, segment_samples
from hyperspy_stereo.simulation.imaging.microscope import (
    Microscope,
    ScanPath,
    as_microscope,
    counted,
    random_source,
    scan_path,
    scanned,
)
from hyperspy_stereo.simulation.imaging.rendering import (
    Signal,
    Slicing,
    detector_images,
    image_shape,
    tilted_images,
)
from hyperspy_stereo.simulation.imaging.truth_maps import scanned_truth
from hyperspy_stereo.simulation.imaging.view_geometry import (
    ViewGeometry,
    kikuchi_azimuth,
    rotated_specimen,
    tiltless_geometry,
)
from hyperspy_stereo.simulation.specimen import Specimen
from hyperspy_stereo.simulation.truth import Truth


@dataclass(frozen=True, eq=False)
class StereoViews:
    """Recorded views with their truth."""

    # (V, H, W) float32: Share of the incident electrons that was counted.
    images: np.ndarray
    # (V, 2): mrad, in the frame of the images: angles of incidence, or of tilt.
    incidence: np.ndarray
    # Its specimen is in the frame of the images.
    truth: Truth
    # Direction in the given specimen that runs along the rows of the images, degrees.
    azimuth: float
    # The microscope that recorded them.
    microscope: Microscope


def stereo_views(
    specimen: Specimen,
    microscope: Microscope | None = None,
    *,
    stereo_angle: float = 6.0,
    n_views: int = 2,
    azimuth: float | None = None,
    detector_radius: float = 0.0,
    detector_shape: str = "disc",
    max_samples: int = 96,
    signal: Signal = "bright field",
    slice_thickness: float = 2.0,
    poisson_ratio: float | None = None,
    line_width: float = 3.0,
    seed: int = 0,
) -> StereoViews:
    """Views of one exposure, with the parallax along the rows of the images.

    The detectors lie on a line through the middle of the disc. By default it is the Kikuchi line,
    perpendicular to g, where all views have the same excitation error and so the same contrast;
    the images are scanned along it. All views share one scan: its drift, row jitter, flyback and
    beam current are the same in all of them, only the counting differs.

    Parameters
    ----------
    specimen : Specimen
        The images show its field, rotated so that the parallax runs along the rows: the sides of
        the field are swapped where g is along x.
    microscope : Microscope, optional
        Default: ``Microscope()``.
    stereo_angle : float, default 6.0
        Between the outermost views, degrees.
    n_views : int, default 2
        Equally spaced; the first has the largest incidence along x.
    azimuth : float, optional
        Direction of the parallax in the specimen, degrees, atan2(dy, dx) with y down; it runs
        along the rows. Default: the Kikuchi line. Where it is not x, the specimen is rotated about
        the middle of its field.
    detector_radius : float, default 0.0
        mrad; 0 is one incidence, which is fastest and has the strongest contrast.
    detector_shape : {"disc", "slit"}
        A slit is an ellipse along the Kikuchi line of the same area, twice as long as wide.
    max_samples : int, default 96
        Largest number of incidences that stand for a detector; 3 or more.
    signal : {"bright field", "dark field"}
        ``|phi_0|**2``, or ``|phi_g|**2`` at the same incidences: one beam alone. In a wide probe
        its diffracted disc overlaps the other and reaches the same detectors; `scan_stack` has the
        sum of both.
    slice_thickness : float, default 2.0
        nm, at most; slices are thinner by themselves where the excitation error is large.
    poisson_ratio : float, optional
        Of the crystal. Default: that of the specimen.
    line_width : float, default 3.0
        Of the lines in the truth's masks, px.
    seed : int, default 0
        Of all noise; the same seed gives the same images.

    Raises
    ------
    TypeError
        If the microscope or the seed has the wrong type.
    ValueError
        If a number is out of its range, or the views lie outside the disc.

    See Also
    --------
    segment_views : Segments of an annular detector.

    Examples
    --------
    >>> from hyperspy_stereo.simulation import random_specimen
    >>> foil = random_specimen(0, size=(64, 64), thickness=80, n_lines=1)
    >>> stereo_views(foil, stereo_angle=6).incidence.round(2)[:, 0]
    array([ 52.36, -52.36])
    """
    microscope, rng = as_microscope(microscope), random_source(seed)
    require(is_whole(n_views, 2), "n_views", "a whole number of at least 2", n_views)
    angle = float(kikuchi_azimuth(specimen) if azimuth is None else azimuth)
    rotated = rotated_specimen(specimen, angle)
    half = 500.0 * np.deg2rad(check_stereo_angle(stereo_angle))
    middles = np.column_stack([np.linspace(half, -half, n_views), np.zeros(n_views)])
    disc = disc_samples(
        detector_radius, rotated, microscope.pixel_size, detector_shape, max_samples
    )
    detectors = [Samples(middle + disc.incidence, disc.weights) for middle in middles]
    slicing = slice_thickness, poisson_ratio
    return _exposure(rotated, detectors, microscope, signal, slicing, line_width, rng, angle)


def segment_views(
    specimen: Specimen,
    microscope: Microscope | None = None,
    inner: float = 20.0,
    outer: float = 50.0,
    azimuths: Sequence[float] = (45.0, 135.0, 225.0, 315.0),
    *,
    width: float | None = None,
    n_samples: int = 64,
    signal: Signal = "bright field",
    slice_thickness: float = 2.0,
    poisson_ratio: float | None = None,
    line_width: float = 3.0,
    seed: int = 0,
) -> StereoViews:
    """Views of the segments of an annular detector, all of one exposure.

    The specimen is not rotated, and the incidence of a view is the centroid of its segment. The
    truth's disparity is that of the two views farthest apart, along the axis between them.

    Parameters
    ----------
    specimen : Specimen
        The images show its whole field.
    microscope, signal, slice_thickness, poisson_ratio, line_width, seed
        As in `stereo_views`, with the same errors: all segments must lie inside the disc.
    inner, outer : float, default 20, 50
        Radii of the segments, mrad.
    azimuths : sequence of float
        Directions of their middles, degrees, atan2(y, x) with y down; at least two.
    width : float, optional
        Angle that each spans, degrees. Default: 360 over their number, 180 at most.
    n_samples : int, default 64
        Incidences per segment.
    """
    microscope, rng = as_microscope(microscope), random_source(seed)
    directions = np.atleast_1d(np.asarray(azimuths, float))
    if directions.ndim != 1 or len(directions) < 2:
        raise ValueError(
            f"segment_views needs the azimuths of at least two segments; got {azimuths!r}."
        )
    span = min(360.0 / len(directions), 180.0) if width is None else width
    detectors = [segment_samples(inner, outer, a, span, n_samples) for a in directions]
    slicing = slice_thickness, poisson_ratio
    return _exposure(specimen, detectors, microscope, signal, slicing, line_width, rng, 0.0)


def _exposure(
    specimen: Specimen,
    detectors: Sequence[Samples],
    microscope: Microscope,
    signal: Signal,
    slicing: Slicing,
    line_width: float,
    rng: np.random.Generator,
    azimuth: float,
) -> StereoViews:
    """Record the views of all detectors in one scan."""
    farthest = max(np.linalg.norm(d.incidence, axis=1).max() for d in detectors)
    if farthest > microscope.convergence_angle + 1e-6:
        raise ValueError(
            f"the views reach {farthest:.1f} mrad, outside the disc of "
            f"{microscope.convergence_angle:g} mrad: choose a smaller stereo_angle or detector, or "
            f"Microscope(convergence_angle={np.ceil(farthest):g})."
        )
    shape = image_shape(specimen, microscope.pixel_size)
    paths = [scan_path(microscope.scan, shape, microscope.pixel_size, rng)] * len(detectors)
    geometry = tiltless_geometry(specimen, detectors, shape, microscope)
    render = partial(detector_images, detectors, shape, microscope, signal)
    ideal = scanned_truth(specimen, geometry, render, slicing, paths, microscope, line_width)
    return _recorded(*ideal, paths, microscope, rng, azimuth)


def tilt_views(
    specimen: Specimen,
    angles: Sequence[float] = (4.0, -4.0),
    microscope: Microscope | None = None,
    *,
    axis_depth: float | None = None,
    azimuth: float | None = None,
    deviation_error: float = 0.0,
    detector_radius: float = 0.0,
    max_samples: int = 96,
    signal: Signal = "bright field",
    slice_thickness: float = 2.0,
    poisson_ratio: float | None = None,
    line_width: float = 3.0,
    seed: int = 0,
) -> StereoViews:
    """Views of a specimen tilted about the vertical of the images.

    The operator tilts about g and so keeps the excitation error; each view is a scan of its own,
    with its own drift, jitter and current. x is foreshortened by the cosine of the tilt, and the
    path through the foil is longer by its inverse. The incidence holds the tilts in mrad along x.

    Parameters
    ----------
    specimen, microscope
        As in `stereo_views`: g runs along the columns. The detector is on the axis; focus and
        aberration do not affect the views.
    angles : sequence of float, default (4, -4)
        Tilts in degrees, two or more different ones within 60 degrees; the views are ordered from
        the largest to the smallest. A tilt moves what lies deeper than the axis by -sin(tilt) z.
    axis_depth : float, optional
        Depth of the tilt axis, the plane of zero disparity, from the entrance surface, nm. Default:
        the mid plane. The axis runs through the middle of the field of view.
    azimuth : float, optional
        Direction in the specimen that runs along the rows, degrees. Default: perpendicular to g,
        so that the tilt axis is along g.
    deviation_error : float, default 0.0
        Rms error of the excitation error from view to view, 1/nm.
    detector_radius : float, default 0.0
        mrad; semi-angle over whose incidences each view is averaged, as a probe or a detector of
        that size does. Within it only the excitation error differs, not the parallax. 0 is one
        incidence, which has the strongest contrast.
    max_samples : int, default 96
        As in `stereo_views`; they share the strain along the rays, so many cost little more than
        one.
    signal, slice_thickness, poisson_ratio, line_width, seed
        As `stereo_views`.

    Raises
    ------
    TypeError
        If the microscope or a number has the wrong type.
    ValueError
        If there are fewer than two different tilts, one is beyond 60 degrees, or a number is out
        of its range.

    Examples
    --------
    >>> from hyperspy_stereo.simulation import random_specimen
    >>> foil = random_specimen(0, size=(64, 64), thickness=80, n_lines=1)
    >>> tilt_views(foil, (-4, 4)).incidence.round(1)[:, 0]
    array([ 69.8, -69.8])
    """
    microscope, rng = as_microscope(microscope), random_source(seed)
    tilts = np.sort(np.atleast_1d(np.asarray(angles, float)))[::-1]
    if tilts.ndim != 1 or len(np.unique(tilts)) != len(tilts) or len(tilts) < 2:
        raise ValueError(f"angles must be two or more different tilts in degrees; got {angles!r}.")
    if not np.abs(tilts).max() <= 60:
        raise ValueError(f"tilts must lie within 60 degrees either way; got {angles!r}.")
    bounded(deviation_error, "deviation_error", "1/nm, an rms", 0.0)
    azimuth = float(kikuchi_azimuth(specimen) if azimuth is None else azimuth)
    rotated = rotated_specimen(specimen, azimuth)
    unit = "nm from the entrance surface, or None for the mid plane"
    depth = rotated.thickness / 2 if axis_depth is None else bounded(axis_depth, "axis_depth", unit)
    shape = image_shape(rotated, microscope.pixel_size)
    incidence = np.column_stack([1000.0 * np.deg2rad(tilts), np.zeros(len(tilts))])
    geometry = ViewGeometry.even(incidence, "tilt", depth, shape, microscope.pixel_size)
    deviations = rng.normal(0.0, 1.0, len(tilts)) * deviation_error
    # Infinite pixels: no parallax within the detector, so one node along the Kikuchi line will do.
    cone = disc_samples(detector_radius, rotated, np.inf, "disc", max_samples)
    offsets = -1e-3 * cone.incidence @ rotated.beam.g[:2]
    render = partial(tilted_images, geometry, deviations[:, None] + offsets, cone.weights, signal)
    paths = [scan_path(microscope.scan, shape, microscope.pixel_size, rng) for _ in tilts]
    slicing = slice_thickness, poisson_ratio
    ideal = scanned_truth(rotated, geometry, render, slicing, paths, microscope, line_width)
    return _recorded(*ideal, paths, microscope, rng, azimuth)


def _recorded(
    truth: Truth,
    picture: np.ndarray,
    paths: list[ScanPath],
    microscope: Microscope,
    rng: np.random.Generator,
    azimuth: float,
) -> StereoViews:
    """Views as the microscope counts them, each along its path."""
    noisy = np.stack([scanned(v[None], p)[0] for v, p in zip(picture, paths, strict=True)])
    gain = np.stack([path.gain for path in paths])
    counts = counted(noisy, microscope.dose, microscope.counter, rng, gain)
    return StereoViews(counts, truth.incidence, truth, azimuth, microscope)
