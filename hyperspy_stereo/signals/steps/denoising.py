"""Denoised views, with the recorded ones kept for measuring, and denoised scans."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.image.denoising import denoised, image_noise
from hyperspy_stereo.image.inputs.checks import finite_image
from hyperspy_stereo.image.inputs.recorded_mask import mask_of_views
from hyperspy_stereo.runtime.arguments import real_number
from hyperspy_stereo.runtime.doubt_records import records_doubts
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.progress import follow_dask, shows_progress
from hyperspy_stereo.runtime.view_entries import RECORDED
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.scan.cleaning.camera import Camera
from hyperspy_stereo.scan.cleaning.denoising import (
    MIN_POSITIONS,
    choose_gain,
    denoise_patterns,
    warn_if_slow,
)
from hyperspy_stereo.signals.steps.detecting import plain
from hyperspy_stereo.signals.view_stack import ViewStack

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

    from hyperspy_stereo.signals.scan import Diffraction4DStereo

PATTERN_GAIN = "Stereo.Denoising.gain"


def denoised_views(
    views: ViewStack, mask: np.ndarray | None, steps: int, show_progressbar: bool | None
) -> ViewStack:
    """See `StereoPair.denoise`."""
    if views.metadata.has_item(RECORDED):
        raise ValueError("these views were cleaned already: call denoise() on those recorded.")
    if not isinstance(steps, int | np.integer) or steps < 1:
        raise ValueError(f"steps must be a whole number above 0, got {steps!r}.")
    if views._lazy:
        views = views.deepcopy()
        views.compute(show_progressbar=False)
    recorded = views.data
    shape = recorded.shape[-2:]
    if min(shape) < 32:
        raise ValueError(f"denoise() learns from images of 32 px or more; these are {shape} px.")
    images = recorded.reshape(-1, *shape)
    finite_image(images, "the views")
    scan_shape, transform, inside = views._scan_shape(), views.view_transform, views._inside_scan()
    known = None if mask is None else mask_of_views(mask, shape, scan_shape, transform)
    with_noise = known if inside is None else inside if known is None else inside & known
    times = views.axes_manager.navigation_shape[1:]
    clean = denoised(
        images,
        image_noise(images, transform, scan_shape, with_noise),
        known,
        inside,
        int(np.prod(times, dtype=int)),
        steps,
        shows_progress(show_progressbar),
    )
    result = views._deepcopy_with_new_data(clean.reshape(recorded.shape))
    axes = list(result.axes_manager.as_dictionary().values())
    # holes would be taken for contrast by whatever measures in these
    kept = recorded.copy() if known is None else np.where(known, recorded, result.data)
    result.metadata.set_item(RECORDED, plain(kept, axes))
    result.metadata.set_item("Stereo.Denoising.steps", int(steps))
    return result


@records_doubts("denoise", replaces=True)
def denoised_scan(
    scan: Diffraction4DStereo, gain: float | None, show_progressbar: bool | None
) -> Diffraction4DStereo:
    """See `Diffraction4DStereo.denoise`."""
    scan_state.check_scan(scan)
    if scan.metadata.has_item(PATTERN_GAIN):
        raise ValueError("this scan was denoised already: call denoise() on the recorded one.")
    rows, columns = scan.data.shape[:2]
    if rows * columns < MIN_POSITIONS:
        raise ValueError(
            f"denoise() learns from {MIN_POSITIONS} patterns or more; this scan has {columns} x "
            f"{rows}. Give it a larger part of the scan."
        )
    if gain is not None and real_number(gain, "gain", "value of one electron") <= 0:
        raise ValueError(f"gain is the value of one electron, and must be above 0; got {gain!r}.")
    camera = Camera.of(scan.data)
    gain = choose_gain(camera) if gain is None else float(gain)
    warn_if_slow(scan.data.shape)
    tiles = denoise_patterns(scan.data, camera.noise_gain if camera.spread else gain, camera)
    clean = tiles if scan._lazy else np.empty(tiles.shape, tiles.dtype)
    if not scan._lazy:
        with follow_dask(show_progressbar, delay=2.0):
            # Other processes would fill copies of the array.
            tiles.store(clean, lock=False, scheduler="threads")
    result = scan._deepcopy_with_new_data(clean)
    scan_state.write(result, "Stereo.Denoising", gain=gain, dark_level=camera.dark_level)
    scan_state.write(result, "Stereo.Denoising", point_spread=camera.spread)
    return result


def warn_if_denoised(signal: Signal2D, consequence: str) -> None:
    """Warn if a scan or its views are of denoised patterns, which `consequence` explains."""
    if signal.metadata.has_item(PATTERN_GAIN):
        report_doubt(
            f"The patterns are denoised, and their noise is no longer independent: {consequence}. "
            "Use the recorded scan.",
            ImageQualityWarning,
        )
