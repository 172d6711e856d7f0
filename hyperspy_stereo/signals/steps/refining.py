"""Refines lines against a scan: hands both down to the fit, records its result, and warns."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.crystal.burgers import visible_fraction
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.indices import direction_label, plane_label
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystal.slip.assumed_vectors import warn_of_assumed_vectors
from hyperspy_stereo.engines.light_field.by_hand.junctions import close_junctions
from hyperspy_stereo.engines.refinement.beams import Row
from hyperspy_stereo.engines.refinement.checks.band_alignment import align_with_band
from hyperspy_stereo.engines.refinement.checks.doubts import (
    check_slab_thickness,
    warn_of_doubted_joins,
    warn_of_other_width,
    warn_of_poor_match,
    warn_of_refuted_lines,
)
from hyperspy_stereo.engines.refinement.lines import Line
from hyperspy_stereo.engines.refinement.result import (
    MIN_VECTOR_PROBABILITY,
    Refinement,
    refine_lines,
)
from hyperspy_stereo.geometry.affine import affine_scale, apply_affine, invert_affine
from hyperspy_stereo.image.fingerprint import digest_of
from hyperspy_stereo.lines.density import has_fitted_thickness
from hyperspy_stereo.lines.orientation_frames import in_scan
from hyperspy_stereo.lines.record import refits
from hyperspy_stereo.lines.record.labels import labels_of, set_labels, with_new_labels
from hyperspy_stereo.lines.record.signs import set_signed_vectors
from hyperspy_stereo.lines.record.void_depths import has_void_depths
from hyperspy_stereo.runtime.doubt_records import doubt_codes_of
from hyperspy_stereo.runtime.doubts import Doubt, DoubtCode, report_doubt
from hyperspy_stereo.runtime.units import METRES
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.scan.light_field import LAYOUT
from hyperspy_stereo.signals.results.network import DislocationNetwork
from hyperspy_stereo.signals.steps import projecting
from hyperspy_stereo.signals.steps.band_views import find_band_of_g, read_band_views
from hyperspy_stereo.signals.steps.crystal import orienting
from hyperspy_stereo.signals.steps.denoising import PATTERN_GAIN, warn_if_denoised

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

    from hyperspy_stereo.runtime.progress import Stages
    from hyperspy_stereo.signals.steps.reading import ScanReading

STAGES = ("Checking the orientation", "Reading the light field", "Fitting the contrast")
STEP_LIMITS_NM = (0.5, 10.0)
MIN_SCAN_PX = 16
SAME_EDGES_MRAD = 0.1  # lines that were traced after a correction of the band record its edges


def refined_network(
    reading: ScanReading,
    lines: DislocationNetwork,
    foil: FoilOrientation | None,
    job: Stages,
) -> DislocationNetwork:
    """See `Diffraction4DStereo.refine`; the `job` has the `STAGES`."""
    scan = reading.scan
    warn_if_denoised(scan, "the lines get no Burgers vectors")
    step, energy = step_nm(scan), scan_state.beam_energy(scan)
    is_calibrated = foil is None
    foil, is_checked = orientation_in_scan(scan, lines, foil)
    warn_of_assumed_vectors(foil.crystal)
    _warn_of_moved_band(scan, lines)
    job.begin("Reading the light field")
    nm_per_px = _nm_per_px(lines, step)
    points = lines.points_in_scan * nm_per_px
    nm_per_unit = nm_per_px * affine_scale(lines.to_scan) / lines.pixel_size
    band = find_band_of_g(scan, foil)
    cores = reading.cores(step, band.direction, band.rotation)
    # Lines of two views, or of an earlier calibration, may count their depths from another plane.
    nearby = cores.depth_of_nearby_lines(points[:, :2])
    offset = float(np.median(points[:, 2] - nearby)) if len(points) else 0.0
    defocus = float(cores.depths.mean())
    cores = replace(cores, depths=cores.depths - defocus)
    per_point = points - (0, 0, defocus + offset), lines.sigma * nm_per_unit, lines.confidence
    start = [Line(*values) for values in zip(*map(lines.split_by_line, per_point), strict=True)]
    record = lines.provenance.get("Stereo", {})
    joins = step * np.reshape(record.get("joins", []), (-1, 2))
    last_fit = record.get("Refinement")
    if last_fit is not None or has_void_depths(lines):
        # Their sigma was widened, or contains the scan, which would count again with every fit.
        start = [replace(line, sigma=cores.sigma_along(line.points)) for line in start]

    views = read_band_views(scan, foil, band, cores, step, defocus)
    foil = align_with_band(foil, views, scan.metadata.get_item("Stereo.scan_rotation_sigma") or 0.0)
    row = Row.of_foil(foil, energy)
    inputs = [views.contrast, views.step, energy, foil.crystal.direct, foil.matrix, foil.g]
    is_given = lines.foil_thickness_error is not None and not has_fitted_thickness(lines)
    given_thickness = (
        check_slab_thickness(lines.foil_thickness * nm_per_unit, cores) if is_given else None
    )
    if given_thickness is not None:
        inputs.append(given_thickness)
    is_whole = lines.match is not None and lines.match.measured.size > 0
    is_same = last_fit and last_fit.get("digest") == digest_of([*inputs, lines.points])
    flip_source = scan_state.flip_source(scan)
    is_flip_new = flip_source != "assumed" and DoubtCode.FLIP_UNKNOWN in doubt_codes_of(lines)
    if is_whole and is_same and not is_flip_new:
        return lines.replaced()
    job.begin("Fitting the contrast")
    result = refine_lines(views, start, joins, cores, foil, row, given_thickness)
    warn_of_poor_match(result, bool(start), cores.cores.is_mirrored)
    warn_of_other_width(result, foil)
    warn_of_doubted_joins(result, labels_of(lines))

    network = _in_frame_of(lines, result, defocus + offset, nm_per_px)
    set_labels(network, with_new_labels(labels_of(lines), network.n_lines))
    close_junctions(lines, network, result.origins)
    warn_of_refuted_lines(network)
    if lines.series is not None:
        refits.leave_series(network)
    if is_flip_new:
        refits.settle_flip(network, scan.metadata.Stereo.scan_flip, flip_source)
    network.crystal_frame = CrystalFrame.of_foil(foil).rotated(-lines.view_geometry.scan_angle)
    if is_calibrated:
        orienting.describe_crystal(scan, network, *projecting.scan_rotation(scan, None))
    is_even = views.is_fitted.all()  # else the slab stands for a part of the field only
    is_measured = result.applied and not (is_given or has_void_depths(lines))
    thickness = result.thickness if is_measured else None
    if is_even and thickness is not None:
        in_units = thickness / nm_per_unit
        network.set_foil_thickness(in_units, cores.cores.thickness_error * in_units)
    hexagonal = foil.crystal.hexagonal
    network.note(
        Refinement={
            "crystal": foil.crystal.name,
            "zone_axis": direction_label(foil.zone_axis, hexagonal),
            "g": plane_label(foil.g, hexagonal),
            "azimuth": foil.azimuth,
            "visible_fraction": visible_fraction(foil.crystal, foil.g),
            "orientation_checked": is_checked,
            "beam_energy": energy,
            "explained": result.match.explained,
            "applied": result.applied,
            "edits_before": len(record.get("edits", [])),
            "earlier_fits": refits.list_earlier_fits(last_fit),
            "digest": digest_of([*inputs, network.points]),
            "thickness_nm": thickness,
            "foil_slope": result.state.model.foil.slope,
            "given_thickness_nm": given_thickness,
            "split_width_nm": result.state.split_width,
            "cut_from": result.origins,
            "extinction_nm": row.extinction / result.state.model.foil.elastic,
            "min_probability": MIN_VECTOR_PROBABILITY,
        }
    )
    return network


def withhold_vectors(network: DislocationNetwork, scan: Signal2D, doubts: list[Doubt]) -> None:
    """Take away the vectors of a fit if its reflection is in doubt, or its noise is off."""
    is_doubted = any(doubt.code == DoubtCode.REFLECTION_CONTRADICTED for doubt in doubts)
    if network.burgers is not None and (is_doubted or scan.metadata.has_item(PATTERN_GAIN)):
        set_signed_vectors(network, np.full(network.burgers.shape, np.nan))


def orientation_in_scan(
    scan: Signal2D, lines: DislocationNetwork, typed: FoilOrientation | None
) -> tuple[FoilOrientation, bool]:
    """Return the orientation in the scan, and whether its mean pattern confirms that."""
    foil = scan._calibrated_orientation() if typed is None else in_scan(typed, lines)
    if DoubtCode.FLIP_UNKNOWN not in doubt_codes_of(lines):  # else the user has been told
        orienting.warn_of_unknown_flip(scan)
    if typed is None:
        return foil, True
    if not scan.metadata.has_item("Stereo.scan_rotation"):
        return foil, False
    return orienting.checked_foil(scan, foil, *projecting.scan_rotation(scan, None))


def check_inputs(scan: Signal2D, lines: DislocationNetwork) -> None:
    """Refuse what cannot be refined against a scan."""
    if not isinstance(lines, DislocationNetwork):
        raise TypeError(f"lines is a {type(lines).__name__}: give what s.reconstruct() returns.")
    if lines.geometry != "tiltless":
        raise ValueError(
            "These lines come from a tilted specimen, and not from one scan: give what "
            "s.reconstruct() returns."
        )
    if min(scan.data.shape[:2]) < MIN_SCAN_PX:
        raise ValueError(
            f"Lines are refined in scans of at least {MIN_SCAN_PX} x {MIN_SCAN_PX} positions; this "
            "one is smaller. Scan a larger field of view."
        )
    if lines.scan_shape is not None and tuple(lines.scan_shape) != scan.data.shape[:2]:
        report_doubt(
            f"The lines were found in a scan of {tuple(lines.scan_shape)} positions, and this one "
            f"has {scan.data.shape[:2]}. Call reconstruct() on this scan, after any cropping.",
            CalibrationWarning,
        )


def _nm_per_px(lines: DislocationNetwork, step: float) -> float:
    """Return the unit of ``points_in_scan``: the scan step, unless the lines know of no scan."""
    if lines.scan_shape or lines.units not in METRES:
        return step
    return lines.pixel_size * METRES[lines.units] / METRES["nm"]


def step_nm(scan: Signal2D) -> float:
    """Return the scan step in nm; refuse one at which contrast cannot be fitted."""
    axis = projecting.image_axes(scan)[0]
    if axis["units"] not in METRES:
        raise ValueError(
            "Contrast is simulated in nm, and the scan step has no unit of length. Set scale and "
            "units of both of s.axes_manager.navigation_axes, and reconstruct again."
        )
    step = axis["scale"] * METRES[axis["units"]] / METRES["nm"]
    if not STEP_LIMITS_NM[0] <= step <= STEP_LIMITS_NM[1]:
        raise ValueError(
            f"The scan step is {step:.3g} nm, and contrast is fitted at {STEP_LIMITS_NM[0]:g} to "
            f"{STEP_LIMITS_NM[1]:g} nm. Check the units, or bin a finer scan with s.rebin()."
        )
    return float(step)


def _warn_of_moved_band(scan: Signal2D, lines: DislocationNetwork) -> None:
    """Warn if the crystal has corrected the band since the lines were traced."""
    stereo = scan.metadata.Stereo
    is_traced = lines.metadata.get_item("Stereo.Detection.method") == LAYOUT
    if not is_traced or not stereo.has_item("kikuchi_correction"):
        return
    mrad_per_px = scan_state.read(scan).mrad_per_px
    traced_edges = lines.metadata.get_item("Stereo.Disc.kikuchi_edges", default=np.inf)
    distance = mrad_per_px * np.abs(np.subtract(traced_edges, stereo.kikuchi_edges)).max()
    if distance > SAME_EDGES_MRAD:
        report_doubt(
            "The indexed crystal has the middle of the Kikuchi band "
            f"{mrad_per_px * abs(stereo.kikuchi_correction):.0f} mrad from where it was taken to "
            "be when the lines were traced. The fit uses the corrected band. Call reconstruct() "
            "again, which now uses it too, and may find better lines.",
            CalibrationWarning,
        )


def _in_frame_of(
    lines: DislocationNetwork, result: Refinement, zero_depth: float, nm_per_px: float
) -> DislocationNetwork:
    """Return the refined lines as a network in the frame and the unit of `lines`."""

    def joined(name: str) -> np.ndarray:
        return np.concatenate([getattr(line, name) for line in result.lines] or [np.zeros(0)])

    nm_per_unit = nm_per_px * affine_scale(lines.to_scan) / lines.pixel_size
    points = joined("points").reshape(-1, 3)
    xy = apply_affine(invert_affine(lines.to_scan), points[:, :2] / nm_per_px) * lines.pixel_size
    sizes = [len(line.points) for line in result.lines]
    network = lines.replaced(
        points=np.column_stack([xy, (points[:, 2] + zero_depth) / nm_per_unit]),
        line_index=np.repeat(np.arange(len(sizes)), sizes),
        sigma=joined("sigma") / nm_per_unit,
        confidence=joined("confidence"),
    )
    network.match, network.series = result.match, None
    set_signed_vectors(network, result.burgers)
    return network
