"""Denoised views, with the recorded ones kept for measuring."""

from __future__ import annotations

import numpy as np
from scipy import ndimage

from hyperspy_stereo.image.denoising import denoised, image_noise
from hyperspy_stereo.signals import checks
from hyperspy_stereo.signals.steps.detecting import plain
from hyperspy_stereo.signals.view_stack import RECORDED, ViewStack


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
