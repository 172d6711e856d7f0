"""Areas of a micrograph that show nothing: vacuum, opaque parts, and patches of one value."""

from __future__ import annotations

import numpy as np
from scipy import ndimage

from hyperspy_stereo.image.ridges import MAD

# Lengths are in px of an image that is binned to a few hundred pixels on a side.
SMOOTHING_PX = 1.0
WINDOW_PX = 13  # a blank area is wider than this, and the core of a saturated line is not
EDGE_PX = 3  # over which a blank area fades into the foil
MIN_BLANK_FRACTION = 0.01  # of the image
MIN_FOIL_FRACTION = 0.15
# Grey levels are fractions of the contrast from the blank area to the far end of the foil's levels.
FAR_QUANTILE = 0.1
MAX_CONTRAST_PER_STEP = 1.5  # to the median of the foil, as bright lines in weak beam go far beyond
TOLERANCE = 0.08  # within which a blank area is even, besides its noise
NOISE_TOLERANCE = 3.0  # standard deviations
MAX_NOISE, MAX_TEXTURE = 0.08, 0.006
NOISE_PER_GRAIN = 0.08  # after smoothing, over the Laplacian before it; white noise has 0.06
MIN_GAP = 0.1  # beyond the tolerance, by which the foil differs from a blank area
MAX_SIMILAR_FRACTION = 0.04  # of the foil, that may be within this gap
SHARP_QUANTILE = 0.75  # of the rim of an area, which is beyond half of the contrast to the foil
# An area without a sharp edge is large and level, and more of the foil may resemble it.
MIN_PLATEAU_FRACTION = 0.05
MAX_PLATEAU_RANGE = 0.012  # between its quartiles
MAX_FADING_FRACTION = 0.2
FADING_FRACTION = 0.25  # of the way to the level of the foil, up to which lines are too faint
MIN_DETAIL, MIN_DETAIL_SIGMAS = 0.02, 5.0  # from which a detail is more than noise
MAX_DETAIL_PX = 25  # as of a speck of dirt; more are lines
MIN_NOISY_FRACTION = 0.7  # of neighbouring pixels that differ, around a patch of one value
PATCH_QUANTILES = (0.05, 0.95)  # beyond these, one value is a saturated or an even background


def find_holes(image: np.ndarray, is_valid: np.ndarray | None = None) -> np.ndarray:
    """Return the mask of even areas without details that are far brighter than the foil.

    These are vacuum in bright field. In the negative, they are the opaque parts of a bright-field
    image, or vacuum in dark field. The bright side of a bend contour or of a fringe is neither,
    since it has no sharp edge and is no plateau either.
    """
    is_hole = np.zeros(image.shape, bool)
    is_valid = ~is_hole if is_valid is None else is_valid
    has_window = ndimage.minimum_filter(is_valid, WINDOW_PX)
    if not has_window.any():
        return is_hole
    smooth = ndimage.gaussian_filter(image - np.mean(image), SMOOTHING_PX)
    local_mean = ndimage.uniform_filter(smooth, WINDOW_PX)
    detail = smooth - local_mean

    brightest = local_mean >= np.quantile(local_mean[has_window], 1 - MIN_BLANK_FRACTION / 2)
    level = np.median(local_mean[brightest & has_window])
    noise = MAD * np.median(np.abs(detail[brightest & has_window]))
    contrast = level - np.quantile(smooth[is_valid], FAR_QUANTILE)
    min_step = max(MIN_DETAIL * contrast, MIN_DETAIL_SIGMAS * noise)
    differs = is_valid & (local_mean < level - min_step)
    if not differs.any():
        return is_hole
    contrast = min(contrast, MAX_CONTRAST_PER_STEP * (level - np.median(smooth[differs])))
    # Foil has a texture, whereas vacuum has only the noise of single pixels.
    grain = MAD * np.median(np.abs(ndimage.laplace(image)[brightest & has_window]))
    if noise >= min(MAX_NOISE * contrast, MAX_TEXTURE * contrast + NOISE_PER_GRAIN * grain):
        return is_hole
    lowest = level - max(TOLERANCE * contrast, NOISE_TOLERANCE * noise)
    is_bright = ndimage.median_filter(smooth > lowest, 3)
    cores = ndimage.minimum_filter(is_bright, WINDOW_PX) & is_valid
    if not cores.any():
        return is_hole
    plateaus = ndimage.binary_propagation(cores, mask=is_bright & is_valid)
    is_foil = is_valid & ~_grow(plateaus, EDGE_PX)
    is_only_a_band = not ndimage.minimum_filter(is_foil, 2 * WINDOW_PX).any()
    if is_only_a_band or is_foil.sum() < MIN_FOIL_FRACTION * is_valid.sum():
        return is_hole
    similar_fraction = np.mean(smooth[is_foil] > lowest - MIN_GAP * contrast)
    if similar_fraction > MAX_FADING_FRACTION:
        return is_hole

    # Lines cut an even grain into parts, which are judged together.
    labels, n_areas = ndimage.label(_close(plateaus, WINDOW_PX))
    foil_level = np.median(smooth[is_foil])
    is_detail = np.abs(detail) > max(MIN_DETAIL * contrast, MIN_DETAIL_SIGMAS * noise)
    # A plateau is foil if lines lie in another one of the same level.
    interiors = ndimage.minimum_filter(labels > 0, WINDOW_PX + 2 * EDGE_PX + 2) & has_window
    is_level_of_foil = np.count_nonzero(is_detail & interiors) > MAX_DETAIL_PX
    for number in range(1, n_areas + 1):
        area = labels == number
        inside = ndimage.minimum_filter(area, WINDOW_PX + 2) & has_window
        if area.mean() < MIN_BLANK_FRACTION or not inside.any():
            continue
        grown = _grow(area, EDGE_PX)
        rim = ndimage.binary_dilation(grown) & is_foil & ~grown
        is_sharp = rim.any() and np.quantile(smooth[rim], SHARP_QUANTILE) < (level + foil_level) / 2
        is_distinct = is_sharp and similar_fraction <= MAX_SIMILAR_FRACTION
        quartiles = np.quantile(local_mean[inside], [0.25, 0.75])
        is_level = np.ptp(quartiles) < max(MAX_PLATEAU_RANGE * contrast, noise / 2)
        is_plateau = is_level and area.mean() >= MIN_PLATEAU_FRACTION and not is_level_of_foil
        far_inside = ndimage.minimum_filter(inside, 2 * EDGE_PX + 1)
        if (is_distinct or is_plateau) and is_detail[far_inside].sum() <= MAX_DETAIL_PX:
            is_fading = smooth > level - FADING_FRACTION * (level - foil_level)
            is_hole |= grown | ndimage.binary_dilation(area, iterations=WINDOW_PX, mask=is_fading)
    return is_hole & is_valid


def find_filled_patches(image: np.ndarray) -> np.ndarray:
    """Return the mask of patches that were filled with one middle grey, within a noisy image."""
    is_flat = ndimage.maximum_filter(image, WINDOW_PX) == ndimage.minimum_filter(image, WINDOW_PX)
    is_patch = ndimage.maximum_filter(is_flat, WINDOW_PX)
    if not MIN_BLANK_FRACTION <= is_patch.mean() <= 1 - MIN_FOIL_FRACTION:
        return np.zeros(image.shape, bool)
    is_noisy = np.mean((image[:, 1:] != image[:, :-1])[~is_patch[:, 1:]]) >= MIN_NOISY_FRACTION
    fill = np.median(image[is_flat])
    low, high = np.quantile(image[~is_patch], PATCH_QUANTILES)
    if not (is_noisy and low < fill < high):
        return np.zeros(image.shape, bool)
    return ndimage.binary_propagation(is_flat & (image == fill), mask=image == fill)


def _grow(mask: np.ndarray, radius: int) -> np.ndarray:
    return ndimage.distance_transform_edt(~mask) <= radius


def _close(mask: np.ndarray, side: int) -> np.ndarray:
    """Return a mask without narrow gaps; a strip of foil along the border of the image stays."""
    padded = ndimage.maximum_filter(np.pad(mask, side), side)
    return ndimage.minimum_filter(padded, side)[side:-side, side:-side]
