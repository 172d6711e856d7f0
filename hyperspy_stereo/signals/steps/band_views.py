"""The Kikuchi band of g in a scan, and the rows of views along it to which contrast is fitted."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

import numpy as np

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
from hyperspy_stereo.engines.refinement.beams import Row
from hyperspy_stereo.engines.refinement.checks.band_alignment import MAX_USABLE_ERROR_DEG
from hyperspy_stereo.engines.refinement.views import (
    BandViews,
    band_masks,
    merge_views,
    row_pitch_px,
    scan_positions,
)
from hyperspy_stereo.geometry.views import rotate_incidence
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.progress import follow_dask
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.scan.detectors import incidence_of
from hyperspy_stereo.scan.light_field import cleaned_views
from hyperspy_stereo.scan.rectified import rectify_many
from hyperspy_stereo.signals.steps import calibrating, projecting

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

    from hyperspy_stereo.scan.cleaning.disc_frames import DiscFrames

MIN_ROWS = 3
DETECTOR_VARIANCE_PX = 0.25  # of the width of a pixel, and of its point spread


class BandOfG(NamedTuple):
    """The Kikuchi band of g on the detector, and how the detector lies against the scan."""

    line: calibrating.Line
    direction: str | float  # as `virtual_stereo` takes it
    rotation: float
    flip: bool


def find_band_of_g(scan: Signal2D, foil: FoilOrientation) -> BandOfG:
    calibrated = calibrating.line_of_detectors(scan, "auto", False)
    rotation, flip = _scan_rotation(scan, foil, calibrated[0])
    azimuth = (-1 if flip else 1) * (foil.azimuth - rotation) - 90
    line = _line_of_g(scan, scan_state.disc_frames(scan), calibrated, azimuth)
    return BandOfG(line, "auto" if line is calibrated else line[0], rotation, flip)


def read_band_views(
    scan: Signal2D,
    foil: FoilOrientation,
    of_g: BandOfG,
    cores: ScanCores,
    step: float,
    defocus: float,
) -> BandViews:
    """Return the rows along the band, in focus on the `cores`; lengths are in nm."""
    line, _, rotation, flip = of_g
    frames, energy = calibrating.frames_along(scan, line), scan_state.beam_energy(scan)
    band = calibrating.band_of_line(scan, frames, line)
    centre = float(np.mean(band.get("edges", band["w0"])))
    mrad_per_px = scan_state.read(scan).mrad_per_px * frames.reader.binning
    band_width = 1e3 * Row.of_foil(foil, energy).band_width
    usable = np.ones(frames.reader.shape, bool) if frames.dead is None else ~frames.dead
    masks = band_masks(frames.disc, usable, line[0], centre, band_width, mrad_per_px)
    if masks.shape[1] < MIN_ROWS:
        raise ValueError(
            f"The disc has room for only {masks.shape[1]} rows of views along the Kikuchi band, "
            f"and {MIN_ROWS} are needed. Tilt the band into the middle of the disc, or record "
            "with a longer camera length."
        )

    is_used = masks.any(axis=(2, 3))
    with follow_dask(False):
        sums = np.asarray(frames.views(masks[is_used]))
    counts = np.zeros((*is_used.shape, *sums.shape[1:]), np.float32)
    sums = cleaned_views(sums, scan_state.cleaning(scan))
    displacement = projecting.displacement_by_following(scan, frames, rotation, flip)
    counts[is_used] = sums if displacement is None else rectify_many(sums, 0.0, displacement)

    on_detector = incidence_of(masks[is_used], frames.disc, None, mrad_per_px)
    incidence = np.zeros((*is_used.shape, 2))
    incidence[is_used] = 1e-3 * rotate_incidence(on_detector, rotation, flip=flip)
    across = np.array([[-np.sin(np.radians(line[0])), np.cos(np.radians(line[0]))]])
    normal = rotate_incidence(across, rotation, flip=flip)[0]
    sense = np.copysign(1.0, normal @ foil.g_vector()[:2])
    rad_per_px = 1e-3 * mrad_per_px
    resolution = rad_per_px * np.sqrt(row_pitch_px(mrad_per_px) ** 2 / 6 + DETECTOR_VARIANCE_PX)
    shape = counts.shape[2], counts.shape[3]
    positions, aperture = scan_positions(shape, step), rad_per_px * frames.disc.radius
    return merge_views(
        counts,
        incidence,
        depths=cores.depth_of_nearby_lines(positions).reshape(shape),
        normal=sense * normal,
        band_centre=sense * centre * rad_per_px,
        resolution=resolution,
        step=step,
        defocus=defocus,
        aperture=aperture,
        spherical=cores.cores.spherical * cores.voxel_size / aperture**3,
        is_slab=cores.is_slab(positions).reshape(shape),
    )


def _scan_rotation(
    scan: Signal2D, foil: FoilOrientation, band_azimuth: float
) -> tuple[float, bool]:
    """Return the calibrated rotation; without one, that which lays g across the band."""
    if scan.metadata.has_item("Stereo.scan_rotation"):
        return projecting.scan_rotation(scan, None)
    report_doubt(
        "The scan rotation is not calibrated, and is taken from the azimuth of g, up to 180°. "
        "Call s.reconstruct() or s.calibrate_rotation() first.",
        CalibrationWarning,
    )
    sense = -1 if scan.metadata.get_item("Stereo.scan_flip") else 1
    return projecting.scan_rotation(scan, foil.azimuth - sense * (band_azimuth + 90))


def _line_of_g(
    scan: Signal2D, frames: DiscFrames, calibrated: calibrating.Line, azimuth: float
) -> calibrating.Line:
    """Return the calibrated line, unless it crosses a band at the `azimuth` that g asks for."""
    is_crossing = abs((azimuth - calibrated[0] + 90) % 180 - 90) > MAX_USABLE_ERROR_DEG
    of_g = azimuth % 180, 0.0
    if not is_crossing or "edges" not in calibrating.band_of_line(scan, frames, of_g):
        return calibrated
    report_doubt(
        f"The calibrated Kikuchi band runs at {calibrated[0]:.0f}° on the detector, and that of g "
        f"at {of_g[0]:.0f}°, which is used. Check the azimuth of g, or call "
        f"calibrate_kikuchi({of_g[0]:.0f}) and reconstruct again.",
        CalibrationWarning,
    )
    return of_g
