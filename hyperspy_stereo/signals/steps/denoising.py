"""Denoised views, with the recorded ones kept for measuring, and denoised scans."""

from __future__ import annotations

import warnings
from typing import TYPE_CHECKING

import numpy as np
from scipy import ndimage

from hyperspy_stereo.image.denoising import denoised, image_noise
from hyperspy_stereo.runtime.doubt_records import records_doubts
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.scan.cleaning.camera import Camera
from hyperspy_stereo.scan.cleaning.denoising import (
    MIN_POSITIONS,
    denoise_patterns,
    expected_seconds,
)
from hyperspy_stereo.signals import checks, scan_state
from hyperspy_stereo.signals.steps.detecting import plain
from hyperspy_stereo.signals.view_stack import RECORDED, ViewStack

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

    from hyperspy_stereo.signals.scan import Diffraction4DStereo

PATTERN_GAIN = "Stereo.Denoising.gain"
COUNTING_NOISE = (0.75, 2.0)  # variance over mean of counts, with some contrast between patterns
MAX_QUIET_MINUTES = 10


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
    checks.finite_image(images, "the views")
    scan_shape, transform, inside = views._scan_shape(), views.view_transform, views._inside_scan()
    known = None
    if mask is not None:
        mask = np.asarray(mask)
        if mask.shape == scan_shape and transform is not None:
            # an interpolated pixel counts as recorded only if all its neighbours are
            swapped = transform[::-1, [1, 0, 2]]
            share = ndimage.affine_transform(
                mask.astype(float), swapped[:, :2], swapped[:, 2], shape, order=1, mode="nearest"
            )
            mask = share > 0.99
        if mask.shape != shape:
            raise ValueError(
                f"the mask has shape {mask.shape}; it must be that of the images, {shape}"
                + (f", or of the scan, {scan_shape}." if scan_shape else ".")
            )
        if mask.mean() < 0.05:
            raise ValueError(
                f"the mask leaves {mask.mean():.1%} of the pixels, too few to learn from: True is "
                "what was recorded."
            )
        known = mask.astype(bool)
    with_noise = known if inside is None else inside if known is None else inside & known
    times = views.axes_manager.navigation_shape[1:]
    clean = denoised(
        images,
        image_noise(images, transform, scan_shape, with_noise),
        known,
        inside,
        int(np.prod(times, dtype=int)),
        steps,
        checks.wanted(show_progressbar),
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
    if gain is not None and checks.real_number(gain, "gain", "value of one electron") <= 0:
        raise ValueError(f"gain is the value of one electron, and must be above 0; got {gain!r}.")
    camera = Camera.of(scan.data)
    gain = _gain_of(camera) if gain is None else float(gain)
    _warn_if_slow(scan.data.shape)
    tiles = denoise_patterns(scan.data, camera.noise_gain if camera.spread else gain, camera)
    clean = tiles if scan._lazy else np.empty(tiles.shape, tiles.dtype)
    if not scan._lazy:
        with checks.progress(show_progressbar, minimum=2.0):
            # Other processes would fill copies of the array.
            tiles.store(clean, lock=False, scheduler="threads")
    result = scan._deepcopy_with_new_data(clean)
    scan_state.write(result, "Stereo.Denoising", gain=gain, dark_level=camera.dark_level)
    scan_state.write(result, "Stereo.Denoising", point_spread=camera.spread)
    return result


def _gain_of(camera: Camera) -> float:
    """Return the value of one electron as the noise shows it, and warn unless that is 1."""
    advice = (
        f"Give the value of one electron; the noise suggests denoise(gain={camera.noise_gain:.2g})."
    )
    if camera.noise_gain and not camera.quantum:
        raise ValueError(
            f"the patterns are not counts of electrons: values are not whole. {advice}"
        )
    lowest, highest = COUNTING_NOISE
    if camera.quantum > 1 and camera.noise_gain > lowest * camera.quantum:
        gain = camera.quantum
        fact = f"All values are multiples of {gain:g}, which is taken as the gain."
    elif camera.spread:
        return camera.noise_gain
    elif 0 < camera.noise_gain < lowest:
        gain = camera.noise_gain
        fact = f"The pixels have {gain:.2g} times the variance of counts, taken as their gain."
    elif camera.noise_gain > highest:
        gain = 1.0
        fact = (
            f"Adjacent patterns differ {camera.noise_gain:.2g} times as much (in variance) as "
            "counted electrons would, and this is kept as contrast."
        )
    else:
        return 1.0
    report_doubt(f"{fact} {advice}", ImageQualityWarning)
    return gain


def _warn_if_slow(shape: tuple[int, ...]) -> None:
    from dask.system import CPU_COUNT

    minutes = expected_seconds(shape) / CPU_COUNT / 60
    if minutes > MAX_QUIET_MINUTES:
        warnings.warn(
            f"Denoising this scan will take about {minutes:.0f} minutes on {CPU_COUNT} cores. Bin "
            "the patterns by s.rebin(scale=(1, 1, 2, 2)), or take a part by s.inav[...].",
            UserWarning,
            stacklevel=4,
        )


def warn_if_denoised(signal: Signal2D, consequence: str) -> None:
    """Warn if a scan or its views are of denoised patterns, which `consequence` explains."""
    if signal.metadata.has_item(PATTERN_GAIN):
        report_doubt(
            f"The patterns are denoised, and their noise is no longer independent: {consequence}. "
            "Use the recorded scan.",
            ImageQualityWarning,
        )
