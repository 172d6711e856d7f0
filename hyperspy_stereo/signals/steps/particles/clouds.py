"""From a map of particles to a cloud: in space, or in the plane of one image."""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from hyperspy_stereo.geometry.lengths import as_lengths
from hyperspy_stereo.geometry.views import slopes
from hyperspy_stereo.image.inputs.limits import check_size
from hyperspy_stereo.image.sampling import values_at
from hyperspy_stereo.lines.record.source_images import in_scan_frame, refocused_image
from hyperspy_stereo.particles.cloud import ParticleCloud
from hyperspy_stereo.particles.detection.refocused import SpatialDetections
from hyperspy_stereo.particles.doubts import choose_views, warn_of_match
from hyperspy_stereo.particles.profile import Detections
from hyperspy_stereo.particles.reconstruction import reconstruct_particles
from hyperspy_stereo.particles.statistics import of_the_slab
from hyperspy_stereo.runtime.arguments import real_number
from hyperspy_stereo.signals.steps.particles.tables import (
    OUTLINED,
    read_centres,
    read_detections,
    read_rows,
    valid_window,
)
from hyperspy_stereo.signals.view_stack import ViewStack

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
        low, high = (real_number(v, "depth_range", unit) for v in depth_range)
        if high <= low:
            raise ValueError(f"depth_range must grow, got ({low:g}, {high:g}).")
        depths = low / pixel_size, high / pixel_size
    alarms = float(maps.metadata.get_item("Stereo.Detection.false_alarms", default=0.01))
    if (centres := read_centres(maps)) is not None:
        return _refocused_cloud(maps, centres, depths, alarms)
    detections, geometry, inside = read_detections(maps), maps.geometry, maps._inside_scan()
    shows = choose_views(detections)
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
    warn_of_match(match, images, detections, incidence, geometry, all_depths=depth_range is None)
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
