"""Lines from the light field of a scan: hands the arrays of its views down, and warns."""

from __future__ import annotations

import json
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.engines.light_field.calibration import DEFAULT_WEIGHTS
from hyperspy_stereo.engines.light_field.cores import CORES_FORMAT, CoreVolume
from hyperspy_stereo.engines.light_field.depth_scale import scale_to_thickness
from hyperspy_stereo.engines.light_field.reconstruction import MIN_LENGTH_PX, lines_from_cores
from hyperspy_stereo.engines.light_field.record.kept_images import make_source_images
from hyperspy_stereo.engines.light_field.record.quality import allow_for_rotation
from hyperspy_stereo.engines.light_field.record.traced_record import (
    describe_traced,
    judge_traced,
    thickness_per_px,
    warn_if_unlike_training,
)
from hyperspy_stereo.files.axes import grid_of
from hyperspy_stereo.geometry.affine import as_affine
from hyperspy_stereo.image.inputs.checks import finite_image
from hyperspy_stereo.lines.record import source_images
from hyperspy_stereo.lines.record.source_images import SourceImages
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.progress import follow_dask, shows_progress
from hyperspy_stereo.runtime.units import METRES
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, ImageQualityWarning
from hyperspy_stereo.scan.calibration.scan_state import (
    CONVERGENCE_ANGLE,
    disc_frames,
    plausible_voltage,
    write,
)
from hyperspy_stereo.scan.light_field import LAYOUT
from hyperspy_stereo.scan.refocusing.lens import Lens
from hyperspy_stereo.signals.results.network import DislocationNetwork
from hyperspy_stereo.signals.steps import projecting
from hyperspy_stereo.signals.steps.detecting import as_map, in_memory
from hyperspy_stereo.signals.view_stack import ViewStack

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

    from hyperspy_stereo.engines.light_field.segments.focusing import Segments
    from hyperspy_stereo.engines.light_field.views import Views

GRID, CORES = "Stereo.Detector.grid", "Stereo.Detection.Cores"
BAND_WIDTH, BENDING = "Stereo.Detector.band_width", "Stereo.Detector.bending"
ATTACHED_IMAGES = "Stereo.Detection.images"
SURVEY_OF_WHOLE = "Stereo.survey_of_whole"  # in the views of half of a recording
ROTATION_SIGMA = "Stereo.scan_rotation_sigma"
THRESHOLD = 0.5
MIN_SCAN_PX = 16


def detect_cores(
    views: ViewStack,
    settings: dict[str, Any],
    show_progressbar: bool | None,
    scan: Signal2D | None = None,
) -> tuple[CoreVolume, dict[str, Any]]:
    """Run the network on the views of a light field; return its volume and what to record.

    The volume is kept with the `scan`, if one is given, for the next step that has the same views.
    """
    from hyperspy_stereo.engines.light_field.views import Views
    from hyperspy_stereo.signals.steps.denoising import warn_if_denoised

    if unknown := sorted(set(settings) - {"weights", "device"}):
        raise TypeError(
            f"A light field is read by one network, whose options are weights and device; got "
            f'{", ".join(unknown)}. Those of single images go with virtual_stereo("pair").'
        )
    shape = views.axes_manager.signal_shape[::-1]
    if min(views._scan_shape() or shape) < MIN_SCAN_PX or min(shape) < MIN_SCAN_PX:
        raise ValueError(
            f"Lines are found in scans of at least {MIN_SCAN_PX} x {MIN_SCAN_PX} positions; this "
            "one is smaller. Scan a larger field of view."
        )
    if views.metadata.get_item("Stereo.Detector.along_band") is False:
        report_doubt(
            "The scan shows no Kikuchi band, and lines are found only in views along one. Give it "
            "by calibrate_kikuchi(azimuth=...), or tilt the specimen until one crosses the disc.",
            CalibrationWarning,
        )
    warn_if_denoised(views, "the lines will seem more certain than they are")
    with follow_dask(show_progressbar):
        counts = np.asarray(views._recorded()).reshape(-1, *shape)
    for view in counts:
        finite_image(view, "a view")
    detector, inside = views.metadata.Stereo.Detector, views._inside_scan()
    arrays = Views(
        counts,
        np.asarray(detector.grid, int),
        np.asarray(detector.area, float),
        in_disc_radii(views),
        np.ones(shape, bool) if inside is None else inside,
    )
    return read_cores(views, arrays, settings, show_progressbar, scan)


def read_cores(
    views: ViewStack,
    arrays: Views | Segments,
    settings: dict[str, Any],
    show_progressbar: bool | None,
    scan: Signal2D | None = None,
) -> tuple[CoreVolume, dict[str, Any]]:
    """Return what `detect_cores` does, for the `arrays` of a light field or of segments."""
    from hyperspy_stereo.engines.light_field import core_networks
    from hyperspy_stereo.engines.light_field.features import Optics
    from hyperspy_stereo.engines.light_field.views import choose_binning
    from hyperspy_stereo.neural.device import device_for_volumes

    device = device_for_volumes(settings.get("device"))
    weights = settings.get("weights", DEFAULT_WEIGHTS)
    network, info = core_networks.load_network(weights, device)
    shape = views.axes_manager.signal_shape
    pixel_size, units = views._image_axes()
    step_nm = pixel_size * METRES[units] * 1e9 if units in METRES else None
    angle, band_width = (views.metadata.get_item(name) for name in (CONVERGENCE_ANGLE, BAND_WIDTH))
    optics = Optics(step_nm, float(angle), voltage=plausible_voltage(views), band_width=band_width)
    binning = choose_binning(step_nm, shape)
    show = shows_progress(show_progressbar)
    find = partial(core_networks.find_cores, arrays, network, optics, binning, show)
    inputs = *vars(arrays).values(), optics, binning, info["sha256"]
    survey = views.metadata.get_item(SURVEY_OF_WHOLE)
    if scan is None or survey is not None:
        cores = find(survey)
    else:
        cores = core_networks.remembered(scan, inputs, find)
    if "calibration" in info:
        cores = replace(cores, calibration_text=json.dumps(info["calibration"]))
    else:
        report_doubt(
            f"The weights {info['name']!r} have no calibration of their own, so that sigma and all "
            "probabilities are those of other weights. In a checkout of the sources, fit it with "
            "python -m benchmarks scans calibrate FILE.",
            CalibrationWarning,
        )
    warn_if_unlike_training(cores, step_nm or 0.0, optics.convergence_angle)
    identity = {key: info[key] for key in ("name", "version", "sha256")}
    record = {"method": LAYOUT, "weights": identity, "threshold": THRESHOLD}
    if Path(weights).suffix:
        identity["file"] = str(Path(weights).absolute())
    if settings.get("device") is not None or device != "cpu":
        record["device"] = str(device)
    if cores.spherical:
        lens = Lens(spherical=cores.spherical).in_units(
            cores.binning * pixel_size, optics.convergence_angle
        )
        record["spherical_aberration"] = lens["spherical_aberration"]
    return cores, record


def views_in_memory(scan: Signal2D, direction: str | float, rotation: float | None) -> ViewStack:
    """Return the light field of a scan, whose disc is kept for the steps that follow."""
    with follow_dask(False):
        disc_frames(scan).keep_in_memory()
    views = projecting.light_field_views(scan, direction, rotation, False)
    return in_memory(views, False) if views._lazy else views


def detected_map(
    views: ViewStack,
    settings: dict[str, Any],
    show_progressbar: bool | None,
    scan: Signal2D | None = None,
) -> ViewStack:
    """Return the map of a light field: its cores in each view, and their volume."""
    if views._lazy:
        views = in_memory(views, show_progressbar)
    cores, record = detect_cores(views, settings, show_progressbar, scan)
    maps = cores.projections(in_disc_radii(views), views.axes_manager.signal_shape[::-1])
    result = as_map(views, maps, None, record)
    result.metadata.set_item(
        CORES, {**cores.stored, "grid": grid_of(result), "format": CORES_FORMAT}
    )
    result.set_signal_type("LightFieldMap")
    return result


def stored_volume(maps: ViewStack, node: str) -> CoreVolume:
    """Return the whole volume that a map keeps in a node of its metadata."""
    from hyperspy_stereo.engines.light_field.core_networks import stored_cores

    stored = maps.metadata.get_item(node).as_dictionary()
    del stored["transform"], stored["grid"]
    stored.pop("Images", None)
    return stored_cores(stored)


def traced_network(
    views: ViewStack,
    cores: CoreVolume,
    min_confidence: float,
    min_length: float | None,
    source: SourceImages | None = None,
    thickness: tuple[float, float] | None = None,
) -> tuple[DislocationNetwork, dict[str, Any]]:
    """Trace the lines of a volume in the frame of `views`, and warn if they are poor.

    Also return what to record: the limits by which a line was kept, and the estimated scores.
    The lines keep the images `source`, or else those of the views. A measured `thickness`, with
    its error, sets the scale of the depths of a whole light field.
    """
    angle = float(views.metadata.get_item(CONVERGENCE_ANGLE))
    pixel_size, units = views._image_axes()
    if min_length is None:
        min_length = MIN_LENGTH_PX * cores.binning * pixel_size
    record: dict[str, Any] = {"min_confidence": min_confidence, "min_length": min_length}
    if thickness is not None and cores.thickness > 0 and not cores.n_segments:
        seen = cores.thickness * thickness_per_px(cores, pixel_size, angle)
        cores, record["depth_scale"] = scale_to_thickness(cores, seen, *thickness, units)
    lines, quality = lines_from_cores(cores, views.view_geometry, angle, min_confidence, min_length)
    network = DislocationNetwork._of(lines)
    has_images = not views.metadata.has_item(CORES) or views.metadata.has_item(ATTACHED_IMAGES)
    if source is None and has_images:
        source = keep_images(views, cores, network.points / network.pixel_size)
    network.source_images = source
    known = views.metadata.get_item
    record |= describe_traced(network, cores, angle, known(BENDING, default=0.0))
    if quality is not None:
        quality = allow_for_rotation(quality, known(ROTATION_SIGMA) or 0.0)
        record |= judge_traced(
            network, cores, angle, quality, has_scan=known("Stereo.Detector") is not None
        )
    elif cores.n_segments:
        report_doubt(
            f"No lines were found in the images of these {cores.n_segments} detectors, which "
            "miss faint ones. If there should be some, check the direction of the Kikuchi "
            "band, raise the dose, or use all views of a 4D scan.",
            ImageQualityWarning,
        )
    return network, record


def without_calibration(
    scan: Signal2D, views: ViewStack, lines: DislocationNetwork, refusal: ValueError
) -> DislocationNetwork:
    """Return the empty result of a scan that lacks its band or its rotation, or raise `refusal`."""
    stereo = scan.metadata.Stereo
    # A rotation that was measured without a band means that the whole disc shows one picture.
    if lines.n_lines and not stereo.has_item("scan_rotation_sigma"):
        raise refusal
    report_doubt(
        f"The scan shows no lines, and is not calibrated for them. {refusal}", ImageQualityWarning
    )
    angles = ("kikuchi_azimuth", "scan_rotation")
    write(views, **{name: stereo.get_item(name) for name in angles})  # not their placeholders
    return lines.keep(np.zeros(len(lines.points), bool)) if lines.n_lines else lines


def keep_images(
    views: ViewStack,
    cores: CoreVolume,
    points: np.ndarray | None = None,
    sides: ViewStack | None = None,
) -> SourceImages:
    """Return two views and the refocused image of some views or their map, for the lines to keep.

    The image is in focus at `points` (n, 3) in px, by default at all likely cores. The two views
    are `sides`, by default the left and the right third of the disc.
    """
    angle = float(views.metadata.get_item(CONVERGENCE_ANGLE))
    if points is None:
        points = cores.likely_points(THRESHOLD) / (1, 1, np.tan(angle / 1000))
    is_map = views.metadata.has_item(CORES)
    counts = views._attached("images", "detect_dislocations") if is_map else views._recorded()
    shape = views.axes_manager.signal_shape[::-1]
    counts = np.asarray(counts).reshape(-1, *shape)
    grid = np.asarray(views.metadata.get_item(GRID, default=()))
    rows = grid[:, 0] if len(grid) == len(counts) else np.arange(len(counts))
    pair = None if sides is None else (sides.data, sides.incidence)
    source = make_source_images(
        counts, views.incidence, rows, views._inside_scan(), cores, angle, points, pair
    )
    to_scan = as_affine(views.view_transform)
    upright = source_images.in_scan_frame(source.refocused, to_scan, views._scan_shape())
    return replace(source, refocused=upright)


def in_disc_radii(views: ViewStack) -> np.ndarray:
    angle = float(views.metadata.get_item(CONVERGENCE_ANGLE))
    return np.tan(views.incidence / 1000) / np.tan(angle / 1000)
