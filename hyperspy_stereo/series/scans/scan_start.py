"""What one calibrated scan gives to the joint fit: its traced lines, its views and its foil."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.engines.refinement.beams import Row
from hyperspy_stereo.engines.refinement.checks.band_alignment import align_with_band
from hyperspy_stereo.engines.refinement.lines import Line
from hyperspy_stereo.engines.refinement.model import Model
from hyperspy_stereo.engines.refinement.moves.foil_fit import with_centred_band
from hyperspy_stereo.engines.refinement.result import refine_lines
from hyperspy_stereo.engines.refinement.search import Search
from hyperspy_stereo.engines.refinement.vectors import Vectors
from hyperspy_stereo.engines.refinement.views import scan_positions
from hyperspy_stereo.geometry.affine import apply_affine, invert_affine
from hyperspy_stereo.lines.record.source_images import in_scan_frame, refocused_image
from hyperspy_stereo.lines.record.void_depths import has_void_depths
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.signals.steps import band_views, light_field, refining
from hyperspy_stereo.signals.steps.reading import ScanReading

if TYPE_CHECKING:
    from hyperspy_stereo.engines.light_field.scan_cores import ScanCores
    from hyperspy_stereo.signals.results.network import DislocationNetwork
    from hyperspy_stereo.signals.scan import Diffraction4DStereo
    from hyperspy_stereo.signals.view_stack import ViewStack

NO_JOINS = np.zeros((0, 2))
FOCUS_SPACING_PX = 8  # of the points on a face by which its image is focused


class ScanStart(NamedTuple):
    """What the joint fit takes of a scan; lengths are in nm."""

    model: Model
    orientation: FoilOrientation  # aligned with the band
    cores: ScanCores  # with the depths of the model
    zero_depth: float  # of the model, in the frame of the lines
    face_images: np.ndarray  # (2, H, W): the whole disc, in focus on either face
    lines: list[Line]  # in the frame of the model


def trace_scan(
    scan: Diffraction4DStereo, foil: FoilOrientation, is_signed: bool, options: dict[str, Any]
) -> tuple[DislocationNetwork, ScanStart]:
    """Trace the lines of a scan, with the `options` of ``reconstruct()``."""
    # If the user has told the side of the focus, it is now settled, and may be the other one.
    defocus = scan.metadata.Stereo.get_item("defocus")
    sign = int(np.sign(defocus)) if is_signed and defocus else None
    lines = scan.reconstruct(None, sign, **options)
    if lines.n_lines == 0:
        raise ValueError("It shows no lines, by which it could be registered.")

    reading, step = ScanReading.of(scan, lines, False), refining.step_nm(scan)
    foil, _ = refining.orientation_in_scan(scan, lines, foil)
    band = band_views.find_band_of_g(scan, foil)
    of_disc = light_field.views_in_memory(scan, band.direction, band.rotation)
    cores = reading.cores_of(of_disc, step)
    face_images = _focus_on_faces(of_disc, cores, step)

    zero_depth = float(cores.depths.mean())
    cores = replace(cores, depths=cores.depths - zero_depth)
    views = band_views.read_band_views(scan, foil, band, cores, step, zero_depth)
    rotation_sigma = scan.metadata.get_item("Stereo.scan_rotation_sigma") or 0.0
    foil = align_with_band(foil, views, rotation_sigma)
    vectors = Vectors(foil, Row.of_foil(foil, scan_state.beam_energy(scan)))
    traced = _lines_in_model(lines, step, zero_depth)
    if has_void_depths(lines):  # the fit needs to know which of them are the better ones
        traced = [replace(line, sigma=cores.sigma_along(line.points)) for line in traced]
    courses, sigmas = [line.points for line in traced], [line.sigma for line in traced]
    search = Search(views, courses, sigmas, NO_JOINS, cores, vectors)
    search.accept(with_centred_band(search.state))
    return lines, ScanStart(search.state.model, foil, cores, zero_depth, face_images, traced)


def refine_start(start: ScanStart) -> ScanStart:
    """Fit the lines and the exit face to the contrast of their own scan."""
    model = start.model
    result = refine_lines(
        model.views, start.lines, NO_JOINS, start.cores, start.orientation, model.row
    )
    return start._replace(model=result.state.model, lines=result.lines)


def _lines_in_model(network: DislocationNetwork, step: float, zero_depth: float) -> list[Line]:
    points = step * network.points_in_scan - (0, 0, zero_depth)
    sigma = step * network.sigma / network.view_geometry.scan_step
    by_line = map(network.split_by_line, (points, sigma, network.confidence))
    lines = [Line(*values) for values in zip(*by_line, strict=True)]
    return [line.densified(step) for line in lines if np.ptp(line.points, axis=0).any()]


def _focus_on_faces(views: ViewStack, cores: ScanCores, step: float) -> np.ndarray:
    """Return the sums (2, H, W) of a light field in its scan, in focus on either face."""
    geometry = views.view_geometry
    to_scan, shape = np.asarray(geometry.to_scan), geometry.scan_shape
    assert shape is not None
    counts = np.asarray(views._recorded()).reshape(-1, *views.axes_manager.signal_shape[::-1])
    slopes = np.tan(views.incidence / 1000)
    n_rows, n_columns = np.array(shape) // FOCUS_SPACING_PX
    positions = scan_positions((n_rows, n_columns), FOCUS_SPACING_PX) + FOCUS_SPACING_PX / 2
    in_views = apply_affine(invert_affine(to_scan), positions)
    images = []
    for depths in cores.faces(step * positions) / step:
        points = np.column_stack([in_views, depths])
        sharp = refocused_image(counts, slopes, points, views._inside_scan())
        images.append(in_scan_frame(sharp, to_scan, shape))
    return np.array(images, np.float32)
