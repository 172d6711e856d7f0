"""From a map of particles to a cloud: in space, or in the plane of one image."""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from hyperspy_stereo.geometry.lengths import as_lengths
from hyperspy_stereo.geometry.views import slopes
from hyperspy_stereo.image.limits import check_size
from hyperspy_stereo.lines.record.source_images import in_scan_frame, refocused_image
from hyperspy_stereo.particles.detection.refocused import SpatialDetections
from hyperspy_stereo.particles.profile import Detections
from hyperspy_stereo.particles.reconstruction import reconstruct_particles
from hyperspy_stereo.particles.statistics import count_row_partners, of_the_slab
from hyperspy_stereo.runtime.doubts import DoubtCode, report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, ImageQualityWarning
from hyperspy_stereo.signals import checks as _checks
from hyperspy_stereo.signals.results.cloud import ParticleCloud
from hyperspy_stereo.signals.steps.particles.tables import (
    OUTLINED,
    read_centres,
    read_detections,
    read_rows,
    valid_window,
    values_at,
)
from hyperspy_stereo.signals.view_stack import ViewStack

MAX_POSITION_ERROR = 0.2  # radii; irregular shapes do not move a centre further
# Of the quarter of the particles that is farthest from the focus, over that of the nearest quarter.
MIN_FAR_CONTRAST, MIN_PARTICLES_FOR_BLUR = 0.7, 40
FRAME_MARGIN_PX = 0.4  # from the centre of the outermost pixel, within which an outline is cut


def particle_cloud(maps: ViewStack, depth_range):
    """Match the particles of all views and return a ParticleCloud."""
    check_size(maps.data.shape, "reconstruct")
    pixel_size, units = maps._image_axes()
    depths = None
    if depth_range is not None:
        depth_range = as_lengths(depth_range, "depth_range", units)
        if np.shape(depth_range) != (2,):
            raise ValueError(f"depth_range must be (lowest, highest), got {depth_range!r}.")
        unit = "units of the images"
        low, high = (_checks.real_number(v, "depth_range", unit) for v in depth_range)
        if high <= low:
            raise ValueError(f"depth_range must grow, got ({low:g}, {high:g}).")
        depths = low / pixel_size, high / pixel_size
    alarms = float(maps.metadata.get_item("Stereo.Detection.false_alarms", default=0.01))
    if (centres := read_centres(maps)) is not None:
        return _refocused_cloud(maps, centres, depths, alarms)
    detections, geometry, inside = read_detections(maps), maps.geometry, maps._inside_scan()
    shows = _showing(detections)
    incidence, images = maps.incidence[shows], maps.attached("images")[shows]
    rows = read_rows(maps)
    detections = [
        _without_cut(own, maps).shifted(-rows.start)
        for own, use in zip(detections, shows, strict=True)
        if use
    ]
    outlined = maps.metadata.get_item("Stereo.Detection.method") in OUTLINED
    match = reconstruct_particles(
        images[:, rows], detections, incidence, geometry, depths, alarms, outlined
    )
    match = replace(match, points=np.add(match.points, (0, rows.start, 0)))
    if inside is not None:
        match = match.take(values_at(inside, match.points[:, :2]))
    if depths is not None:
        match = match.take((match.points[:, 2] >= depths[0]) & (match.points[:, 2] <= depths[1]))
    # With two views, two particles on one row can be swapped: both then lie far from the slab.
    far = len(images) == 2 and ~of_the_slab(match.points[:, 2], match.sigma[:, 2])
    if match.shape and match.shape.sign < 0 < len(match) and images[0].min() >= 0:
        taken = float(np.median(match.height) / max(np.median(images[0]), 1e-30))
        if 0.5 < taken <= 1:
            report_doubt(
                f"The particles take away {taken:.0%} of the intensity, so the contrast of "
                "overlapping particles does not add up, and their depths can be wrong. If the "
                "images count intensity from zero, use -np.log(images + 1) instead.",
                ImageQualityWarning,
            )
    if geometry != "tilt" or _check_tilt_axis(detections, incidence, max(images.shape[1:])):
        _check_directions(match, incidence, geometry, all_depths=depth_range is None)
    if geometry == "tiltless":
        _warn_of_blur(match.points[:, 2], match.height)
    window, errors = valid_window(maps), match.errors
    if window is None and (rows.start, rows.stop) != (0, images.shape[1]):
        window = (0, images.shape[2] - 1, rows.start, rows.stop - 1)
    info = {
        "method": str(maps.metadata.get_item("Stereo.Detection.method", default="")),
        "false_alarms": alarms,
        "depth_range": [d * pixel_size for d in match.depths],
        "depth_middle": float(np.median(match.points[:, 2]) * pixel_size) if len(match) else None,
        "view_shifts_px": errors.shifts.tolist(),
        "view_slopes_mrad": (1000 * errors.slopes).tolist(),
        "view_errors_known": bool(np.isfinite(errors.shifts_error)),
        "detections": match.rejected,
        "to_field": maps._to_field().tolist(),
    }
    outline_units = (pixel_size**2, pixel_size, pixel_size, 1, 1)
    return ParticleCloud(
        pixel_size * match.points,
        pixel_size * match.radius,
        pixel_size * match.sigma,
        match.height,
        match.significance,
        match.views_seen,
        match.ambiguous | far,
        units=units,
        pixel_size=pixel_size,
        geometry=geometry,
        incidence=incidence,
        image_shape=images.shape[-2:],
        window=window,
        info=info,
        sigma_radius=pixel_size * match.sigma_radius,
        outline=None if match.outline is None else match.outline * outline_units,
        to_scan=maps.view_transform,
        scan_shape=maps._scan_shape(),
    )


def _refocused_cloud(
    maps: ViewStack,
    found: SpatialDetections,
    depths: tuple[float, float] | None,
    false_alarms: float,
) -> ParticleCloud:
    """Return the cloud of particles that were found in space, within the `depths` (px)."""
    pixel_size, units = maps._image_axes()
    if depths is not None:
        found = found.take((found.points[:, 2] >= depths[0]) & (found.points[:, 2] <= depths[1]))
    points = pixel_size * found.points
    info = {
        "method": "refocused",
        "false_alarms": false_alarms,
        "depth_middle": float(np.median(points[:, 2])) if len(points) else None,
        "to_field": maps._to_field().tolist(),
    }
    cloud = ParticleCloud(
        points,
        pixel_size * found.radius,
        pixel_size * found.sigma,
        found.height,
        found.significance,
        found.views_seen,
        found.ambiguous,
        units=units,
        pixel_size=pixel_size,
        incidence=maps.incidence,
        image_shape=maps.axes_manager.signal_shape[::-1],
        window=valid_window(maps),
        info=info,
        sigma_radius=pixel_size * found.sigma_radius,
        to_scan=maps.view_transform,
        scan_shape=maps._scan_shape(),
    )
    images = maps.attached("images")
    sharp = refocused_image(images, slopes(maps.incidence), found.points, maps._inside_scan())
    cloud.refocused_image = in_scan_frame(sharp, cloud.to_scan, cloud.scan_shape)
    return cloud


def planar_cloud(maps: ViewStack, view: int) -> ParticleCloud:
    """Return the particles of one view as a cloud in the plane z = 0."""
    pixel_size, units = maps._image_axes()
    detected, rows = read_detections(maps)[view], read_rows(maps)
    found = _without_cut(detected, maps)
    width, height = maps.axes_manager.signal_shape
    in_space = ((0, 0), (0, 1))
    outline_units = (pixel_size**2, pixel_size, pixel_size, 1, 1)
    info = {
        "method": str(maps.metadata.get_item("Stereo.Detection.method", default="")),
        "heights": "all particles are at z = 0: one image does not give their depth",
        "cut_by_frame": len(detected) - len(found),
        "to_field": maps._to_field().tolist(),
    }
    return ParticleCloud(
        pixel_size * np.pad(found.positions, in_space),
        pixel_size * found.radius,
        pixel_size * np.pad(found.sigma, in_space),
        found.height,
        found.significance,
        np.ones(len(found)),
        units=units,
        pixel_size=pixel_size,
        image_shape=(height, width),
        window=valid_window(maps) or (0, width - 1, rows.start, rows.stop - 1),
        info=info,
        outline=None if found.outline is None else found.outline * outline_units,
        to_scan=maps.view_transform,
        scan_shape=maps._scan_shape(),
    )


def _without_cut(found: Detections, maps: ViewStack) -> Detections:
    """Return the particles that the frame does not cut; a fitted circle has its whole size."""
    if found.contours is not None:
        first, last = found.contours.min(axis=1), found.contours.max(axis=1)
    elif maps.metadata.get_item("Stereo.Detection.method") == "contours":
        first, last = (found.positions + side * found.radius[:, None] for side in (-1, 1))
    else:
        return found
    rows, width = read_rows(maps), maps.axes_manager.signal_shape[0]
    is_whole = first > np.add((0, rows.start), FRAME_MARGIN_PX)
    is_whole &= last < np.subtract((width - 1, rows.stop - 1), FRAME_MARGIN_PX)
    return found.take(is_whole.all(axis=1))


def _showing(detections: list[Detections]) -> np.ndarray:
    """(V,) mask of the views to match: an empty one would contradict all the others."""
    count = np.array([len(found) for found in detections])
    blank = count == 0
    # With fewer than five particles in the others, a view may be empty by chance.
    if not blank.any() or blank.all() or np.median(count[~blank]) < 5:
        return np.ones(len(count), dtype=bool)
    numbers = ", ".join(map(str, np.flatnonzero(blank)))
    enough = np.count_nonzero(~blank) > 1
    report_doubt(
        f"No particle was found in view {numbers}, where the others show about "
        f"{np.median(count[~blank]):.0f}: "
        + ("it is left out." if enough else "there is no second view to match them with.")
        + " Look at it by plot_particles(view=...): is it empty, or of another area?",
        ImageQualityWarning,
    )
    return ~blank if enough else np.ones(len(count), dtype=bool)


def _warn_of_blur(depths: np.ndarray, heights: np.ndarray) -> None:
    """Warn if particles fade with their distance from the focus, as wide segments blur them."""
    if len(depths) < MIN_PARTICLES_FOR_BLUR:
        return
    nearest, *_, farthest = np.array_split(heights[np.argsort(np.abs(depths))], 4)
    ratio = np.median(farthest) / np.median(nearest)
    if ratio < MIN_FAR_CONTRAST:
        report_doubt(
            f"The particles far from the focus have only {ratio:.0%} of the contrast of those near "
            "it, and still further ones are likely to be missing. Call "
            'detect_particles(method="refocused"), or focus on the middle of the specimen.',
            ImageQualityWarning,
        )


def _check_tilt_axis(detections: list[Detections], incidence: np.ndarray, side: int) -> bool:
    """Return whether particles move across the stated tilt axis; warn if they move along it."""
    steps = incidence - incidence[0]
    far = int(np.hypot(*steps.T).argmax())
    angle = float(np.hypot(*steps[far]))  # mrad
    across = steps[far] / angle
    positions = detections[0].positions, detections[far].positions
    stated, rotated = (
        count_row_partners(*positions, direction, 2 + 0.25 * side * angle / 1000)
        for direction in (across, np.array([-across[1], across[0]]))
    )
    if rotated <= 1.5 * stated + 3:
        return True
    report_doubt(
        f"The tilt axis seems to be at a right angle to the stated one: {rotated} particles "
        f"have a partner that way, and {stated} as stated, so that depths are wrong. For a "
        "horizontal axis call align(tilt_axis=90) before detect_particles().",
        CalibrationWarning,
        DoubtCode.VIEWS_UNFIT,
    )
    return False


def _check_directions(match, incidence: np.ndarray, geometry: str, all_depths: bool) -> None:
    """Warn where particles contradict the directions of the views."""
    off = float(np.sqrt((match.errors.slopes**2).mean()))
    given = float(np.sqrt(((slopes(incidence) - slopes(incidence).mean(axis=0)) ** 2).mean()))
    rotated = off > max(0.3 * given, 5 * match.errors.slopes_error)
    used = match.rejected["used"]
    found = used + match.rejected["unmatched"]
    # With correct directions, more than a third of the detections become part of a particle.
    unmatched = all_depths and found >= 60 and used < 0.33 * found
    is_loose = found >= 60 and match.position_error > MAX_POSITION_ERROR
    where = (
        "the views are in another order, go round the other way, or are rotated: see azimuths=... "
        "of StereoPair.from_segments(), or set_incidence()."
        if geometry == "tiltless"
        else "the images are shifted against each other: call align() before detect_particles(), "
        "or register them otherwise if it finds too little. Else the tilts are in another order, "
        "or about another axis: see set_incidence()."
    )
    if rotated:
        symptom = f", which seem {off / given:.0%} off"
    elif unmatched:
        symptom = ": hardly any match"
    else:
        symptom = f": their positions disagree by {match.position_error:.0%} of a radius"
    if rotated or unmatched or is_loose:
        report_doubt(
            f"The particles do not fit the directions of the views{symptom}. "
            f"Depths are wrong if {where}",
            CalibrationWarning,
            DoubtCode.VIEWS_UNFIT,
        )
