"""The volume of cores in the images of a few detectors, by the U-Net for segments."""

from __future__ import annotations

from typing import Any

import numpy as np

from hyperspy_stereo.engines.light_field.cores import CoreVolume
from hyperspy_stereo.engines.light_field.record.traced_record import ANGLES_MRAD
from hyperspy_stereo.geometry.affine import apply_affine, as_affine
from hyperspy_stereo.image.inputs.checks import warn_if_constant
from hyperspy_stereo.lines.detection.stacks.view_doubts import rows_without_strips
from hyperspy_stereo.runtime.units import METRES
from hyperspy_stereo.runtime.view_entries import APERTURES, RECORDED
from hyperspy_stereo.scan.calibration.scan_state import CONVERGENCE_ANGLE
from hyperspy_stereo.scan.rectified import inside_scan, rectified_frame, rectify_many
from hyperspy_stereo.scan.same_contrast import kikuchi_from_images, sides_alike
from hyperspy_stereo.scan.segments.correction import warn_of_guessed_band
from hyperspy_stereo.signals.steps import light_field
from hyperspy_stereo.signals.steps.detecting import bears_text
from hyperspy_stereo.signals.steps.few_views.apertures import has_apertures, read_apertures
from hyperspy_stereo.signals.steps.segments import stated_kikuchi_azimuth
from hyperspy_stereo.signals.view_stack import ViewStack

DEFAULT_WEIGHTS = "segments-1"
MIN_SIDE_PX = 32
MIN_AREA = 0.002  # fraction of the probe; a segment that just touches the disc is not read


def find_readable_band(views: ViewStack) -> float | None:
    """Return the azimuth of the band in views that the U-Net for segments can read, else None."""
    if not _is_like_training(views):
        return None
    if views.metadata.get_item(APERTURES).shape == "ellipse":  # these are rotated onto their band
        return 0.0
    azimuth = stated_kikuchi_azimuth(views)
    if azimuth is None and views.n_views > 2 and not views._lazy:
        azimuth, _ = kikuchi_from_images(views._views_array(), views.incidence)
        if azimuth is not None:
            warn_of_guessed_band(azimuth)
    return azimuth if azimuth is not None and sides_alike(views.incidence, azimuth).any() else None


def _is_like_training(views: ViewStack) -> bool:
    if not has_apertures(views) or min(views.axes_manager.signal_shape) < MIN_SIDE_PX:
        return False
    if any(views.metadata.has_item(name) for name in (RECORDED, "Stereo.Alignment")):
        return False
    # Images may have pixels of any size, and cannot be binned to the right one without knowing it.
    has_scale = views._scan_shape() is not None or views._image_axes()[1] in METRES
    min_angle, max_angle = ANGLES_MRAD
    return has_scale and min_angle <= convergence_angle_of(views) <= max_angle


def convergence_angle_of(views: ViewStack) -> float:
    """Return the semi-angle of the disc in which the apertures of some views lie, mrad."""
    return float(views.metadata.get_item(APERTURES).convergence_angle)


def as_views_of_scan(views: ViewStack) -> ViewStack:
    """Return segments with the convergence angle and the extent of their scan in the metadata."""
    views = views._deepcopy_with_new_data(views.data)
    views.metadata.set_item(CONVERGENCE_ANGLE, convergence_angle_of(views))
    if views._scan_shape() is None:  # cropped or binned images count from where they once began
        corners = np.array([(0, 0), views.axes_manager.signal_shape]) - 0.5
        far_corner = apply_affine(as_affine(views.view_transform), corners).max(axis=0)
        width, height = np.rint(far_corner + 0.5).astype(int).tolist()
        views.metadata.set_item("Stereo.scan_shape", [height, width])
    return views


def detect_segment_cores(
    views: ViewStack, settings: dict[str, Any], azimuth: float
) -> tuple[CoreVolume, dict[str, Any]]:
    """Return the volume of views in memory, and what to record; the band runs along `azimuth`."""
    from hyperspy_stereo.engines.light_field.segments.focusing import Segments

    images = np.asarray(views._views_array())
    for image in images:
        warn_if_constant(image)
    apertures, band_centre = read_apertures(views, azimuth)
    is_used = apertures.sum(axis=(1, 2)) > MIN_AREA
    is_alive = np.ptp(images, axis=(1, 2)) > 0
    if np.count_nonzero(is_used & is_alive) >= 2:
        is_used &= is_alive

    to_views, shape = rectified_frame(images.shape[1:], azimuth)
    inside = rectify_many(_find_specimen(views, images[is_used])[None], azimuth)[0] > 0.5
    inside &= inside_scan(to_views, shape, images.shape[1:])
    counts = rectify_many(images[is_used], azimuth)
    segments = Segments(
        counts, apertures[is_used], inside, convergence_angle_of(views), band_centre
    )
    settings = {"weights": DEFAULT_WEIGHTS, **settings}
    cores, record = light_field.read_cores(views, segments, settings, False)
    record |= {"read": "segments", "n_views": len(counts), "band_azimuth": azimuth}
    return cores.placed(to_views), record


def _find_specimen(views: ViewStack, images: np.ndarray) -> np.ndarray:
    """Return the pixels (H, W) that are neither a data strip nor the corner of a rotated scan."""
    is_specimen = np.zeros(images.shape[1:], bool)
    is_specimen[rows_without_strips(images) if bears_text(views) else slice(None)] = True
    inside = views._inside_scan()
    return is_specimen if inside is None else is_specimen & inside
