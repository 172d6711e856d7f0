"""Dislocation lines without a trained network: oriented line filters, ridges, hysteresis."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy import ndimage as ndi
from skimage.measure import label, regionprops_table
from skimage.morphology import skeletonize

from hyperspy_stereo.image.bad_pixels import despike
from hyperspy_stereo.image.boundaries import boundary_map, parallel_to_boundary
from hyperspy_stereo.image.burnt_in import drawn_bars
from hyperspy_stereo.image.ridges import flatten, level_rows, oriented_response, thin_ridges

STRICT = 0.5  # threshold of a mask of lines one can be sure of
PERMISSIVE = 0.25  # threshold of a mask of candidates
FWHM = (2.0, 3.2, 5.0, 8.0, 12.0)  # px, line widths that are looked for
SMALLEST = 32  # px a side of a view
RIM = 3  # px at the edge of the picture that are left out


@dataclass(frozen=True)
class Hysteresis:
    """Scores that make a line, in standard deviations of the filter in noise."""

    seed: float  # in a good part of the line
    grow: float  # all along

    def __call__(self, ridge: np.ndarray, score: np.ndarray) -> np.ndarray:
        """Connected ridges that are long enough and strong enough."""
        labels = label(ridge & (score >= self.grow), connectivity=2)
        counts = np.bincount(labels.ravel())
        strong = np.bincount(labels.ravel(), weights=(score >= self.seed).ravel())
        keep = (counts >= MIN_LENGTH) & (strong >= 0.35 * MIN_LENGTH)
        keep[0] = False
        return keep[labels]


MIN_LENGTH = 12  # px; shorter pieces are dots and dirt
SURE, WEAK = Hysteresis(seed=8.0, grow=4.5), Hysteresis(seed=5.5, grow=3.5)


def check_image(image: np.ndarray) -> np.ndarray:
    """The image as float32, or an error that says what is wrong with it."""
    image = np.asarray(image)
    if image.ndim != 2:
        raise ValueError(
            f"The image has {image.ndim} dimensions; one view (rows, columns) is needed. "
            "Call the detection for each view of a stack."
        )
    if np.iscomplexobj(image) or image.dtype.kind not in "biuf":
        raise TypeError(f"The image has dtype {image.dtype}; real numbers are needed (abs, real).")
    image = image.astype(np.float32)
    if min(image.shape) < SMALLEST:
        raise ValueError(
            f"The image is {image.shape[1]} x {image.shape[0]} px; at least {SMALLEST} px a side "
            "are needed to distinguish lines from their background."
        )
    if not np.isfinite(image).all():
        raise ValueError(
            f"The image has {np.count_nonzero(~np.isfinite(image))} values that are NaN or "
            "infinite; replace them, for example with "
            "np.nan_to_num(image, nan=np.nanmedian(image))."
        )
    return image


def dead_area(image: np.ndarray) -> np.ndarray:
    """Flat areas at the image's rim: fill of an aligned view, shadow, saturation; (H, W) bool."""
    thick = 25  # px, wider than the saturated core of any line

    def opened(mask: np.ndarray, side: int) -> np.ndarray:
        """The union of all squares that fit into a mask."""
        return ndi.maximum_filter(ndi.minimum_filter(mask, side, mode="constant"), side)

    dead = np.zeros(image.shape, bool)
    for value in (image.min(), image.max()):
        flat = image == value
        if not (flat[[0, -1]].any() or flat[:, [0, -1]].any()):
            continue  # in most views, neither value reaches the rim
        if np.count_nonzero(flat) < 2:
            continue  # a pixel is no area
        flat = np.pad(flat, thick, mode="edge")
        near = ndi.maximum_filter(opened(flat, thick + 2), thick)
        labels = label((opened(flat, 3) & near)[thick:-thick, thick:-thick])
        rim = np.concatenate([labels[0], labels[-1], labels[:, 0], labels[:, -1]])
        dead |= np.isin(labels, np.unique(rim[rim > 0]))
    return dead


def live_image(image: np.ndarray, valid: np.ndarray | None = None) -> tuple[np.ndarray, np.ndarray]:
    """The image without the edges of areas that hold no data, and these areas."""
    if valid is not None and np.shape(valid) != image.shape:
        raise ValueError(f"valid has shape {np.shape(valid)}, the image {image.shape}.")
    if np.ptp(image) <= 1e-6 * np.abs(image).max():
        return image, np.ones(image.shape, bool)
    height, width = image.shape
    step = max(1, min(height, width) // 128)

    def detail(image: np.ndarray) -> np.ndarray:
        """How far pixels lie from the median of their 3 x 3 px, for every so many of them."""
        around = np.stack(
            [
                image[r : height - 2 + r : step, c : width - 2 + c : step]
                for r in range(3)
                for c in range(3)
            ],
            axis=-1,
        )
        return np.abs(around[..., 4] - np.sort(around)[..., 4])  # faster than np.median

    # Scores are in units of the picture's own noise, and a dead area differs from background in
    # having none: without noise, as in a drawing, all flat background is dead and nothing is found.
    # Dither far below the contrast of a line gives both a scale; it is seeded, so that a picture
    # has one result.
    noise = detail(image)
    if np.median(noise) == 0:
        live = ~dead_area(image)
        # A real view that is mostly fill is left as it is: its live part is wide and has noise.
        wide = ndi.distance_transform_edt(np.pad(live, 1)).max() > max(FWHM)
        if not (wide and np.median(noise[live[1:-1:step, 1:-1:step]]) > 0):
            dither = np.random.default_rng(0).normal(
                0.0, 0.002 * np.ptp(despike(image)), image.shape
            )
            # The commonest level is background; fill of another level stays flat, and so dead.
            dither[~live & (image != np.median(image))] = 0.0
            image = image + dither.astype(np.float32)
    dead = dead_area(image) | drawn_bars(image, float(np.median(detail(image))))
    if valid is not None:
        dead |= ~np.asarray(valid, bool)
    if dead.any() and not dead.all():  # repeat the nearest live pixel: a dead area has no edge then
        nearest = ndi.distance_transform_edt(dead, return_distances=False, return_indices=True)
        image = image[tuple(nearest)]
    return image, dead


def _without_dots(mask: np.ndarray, sigma: np.ndarray) -> np.ndarray:
    """Remove pieces that are hardly longer than they are wide."""
    labels = label(mask, connectivity=2)
    if labels.max() == 0:
        return mask
    table = regionprops_table(labels, properties=("label", "bbox"))
    extent = np.hypot(table["bbox-2"] - table["bbox-0"], table["bbox-3"] - table["bbox-1"])
    width = 2.355 * ndi.mean(sigma, labels, table["label"])
    keep = np.zeros(labels.max() + 1, bool)
    keep[table["label"]] = extent >= np.maximum(MIN_LENGTH, 2.5 * width)
    return keep[labels]


def _trimmed(mask: np.ndarray, score: np.ndarray, sigma: np.ndarray) -> np.ndarray:
    """Cut what the filter's length adds to the ends of lines."""
    mask = skeletonize(mask)
    if not mask.any():
        return mask
    reach = int(np.clip(3.0 * np.percentile(sigma[mask], 75), 10, 20))
    inner = ndi.maximum_filter(np.where(mask, score, 0), 2 * reach + 1)
    weak = score < 0.5 * inner
    count = np.ones((3, 3), int)
    for _ in range(2 * reach):
        ends = mask & weak & (ndi.convolve(mask.astype(int), count, mode="constant") <= 2)
        if not ends.any():
            break
        mask = mask & ~ends
    return mask


def ridge_probability(
    image: np.ndarray,
    sigmas: tuple[float, ...] | None = None,
    polarity: str = "dark",
    sensitivity: float = 1.0,
    valid: np.ndarray | None = None,
) -> tuple[np.ndarray, np.ndarray]:
    """Probability-like maps of dislocation lines and of boundaries in one view.

    The picture is flattened and its scan-line noise levelled; oriented line filters of several
    widths give the contrast of each pixel in units of the noise around it; ridges of that map
    which are long and significant enough are lines. The thresholds are in units of noise, so
    that nothing has to be set by hand: pure noise gives (almost) nothing. A picture without any
    noise, such as a drawn mask, gets 0.2 % of its range first. Long and straight,
    thick or step-like things (grain and lamella boundaries, fault fringes, surfaces) go to the
    second map; what runs along them is at most a candidate in the first, and a line that crosses
    a boundary stays.

    Parameters
    ----------
    image : (H, W)
        One view, real and finite, at least 32 px a side. Scale and offset do not matter.
    sigmas : tuple of float, optional
        Gaussian sigmas (px) of the line profiles looked for; by default FWHM 2 to 12 px.
    polarity : {"dark", "bright", "auto"}
        Lines darker (bright field) or brighter (dark field) than their background.
    sensitivity : float
        Divides the noise thresholds: 1 is automatic, 2 finds fainter lines and more noise.
    valid : (H, W) bool, optional
        Pixels that hold data; no line is found elsewhere. By default all but constant rims.

    Returns
    -------
    line : (H, W) float32 in [0, 1]
        3 px wide along the centre lines. Above 0.5: lines one can be sure of. Above 0.25:
        candidates. Not a calibrated probability.
    boundary : (H, W) float32 in [0, 1]
        Above 0.5: a boundary.

    Raises
    ------
    ValueError
        If the image is not 2D, too small or not finite, or an option is unknown.
    TypeError
        If the image is complex or not numeric.

    Examples
    --------
    >>> import numpy as np
    >>> from hyperspy_stereo.image.ridge_detector import ridge_probability
    >>> y, x = np.mgrid[:128, :128]
    >>> image = 1 - 0.3 * np.exp(-((x + 0.3 * y - 80) ** 2) / 8.0)
    >>> image += np.random.default_rng(0).normal(0, 0.05, image.shape)
    >>> line, boundary = ridge_probability(image)
    >>> bool(line[64, 61] > 0.5), bool(line[64, 20] > 0.5)
    (True, False)

    References
    ----------
    W. T. Freeman, E. H. Adelson, IEEE PAMI 13 (1991) 891 (oriented filters); J. Canny, IEEE
    PAMI 8 (1986) 679 (ridge thinning and hysteresis); C. Steger, IEEE PAMI 20 (1998) 113 (lines
    against steps).
    """
    image = check_image(image)
    if polarity not in ("dark", "bright", "auto"):
        raise ValueError(f"polarity is {polarity!r}; it must be 'dark', 'bright' or 'auto'.")
    if not sensitivity > 0:
        raise ValueError(f"sensitivity is {sensitivity}; it must be positive (1 is automatic).")
    if sigmas is None:
        sigmas = tuple(w / 2.355 for w in FWHM)
    if len(sigmas) == 0 or not all(s > 0 for s in sigmas):
        raise ValueError(f"sigmas is {sigmas}; give positive line widths in px, such as (1.5, 3).")
    sigmas, nothing = tuple(sigmas), np.zeros(image.shape, np.float32)
    image, dead = live_image(image, valid)
    if dead.all():
        return nothing, nothing.copy()
    level = level_rows(despike(image))
    flat = flatten(level, 4 * max(sigmas))
    if polarity == "auto":  # that of the strongest lines
        some = sigmas[1:4:2] or sigmas
        dark, bright = (
            np.maximum(oriented_response(sign * flat, some).score - WEAK.seed, 0).sum()
            for sign in (1, -1)
        )
        polarity = "bright" if bright > 1.5 * dark else "dark"
    if polarity == "bright":
        level, flat = -level, -flat
    found = oriented_response(flat, sigmas, live=~dead)
    score = found.score * sensitivity
    # Ridges along the rim have only one side.
    ridge = thin_ridges(found, 0.6 * WEAK.grow / sensitivity)
    ridge &= ndi.distance_transform_edt(np.pad(~dead, 1))[1:-1, 1:-1] > RIM
    strict = SURE(ridge, score)
    weak = _without_dots(WEAK(ridge, score) | strict, found.sigma)
    strict = _without_dots(strict & weak, found.sigma)

    # What runs along a boundary stays a candidate: the other view may take it for a line.
    width = nothing  # sigma of the centre line nearest to each pixel, 0 farther than 5 px from any
    if weak.any():
        distance, nearest = ndi.distance_transform_edt(~weak, return_indices=True)
        width = np.where(distance <= 5, found.sigma[tuple(nearest)], 0).astype(np.float32)
    usual = float(np.median(found.sigma[weak])) if weak.any() else max(sigmas)
    boundary, direction = boundary_map(level, width, usual)
    along = parallel_to_boundary(boundary, direction, found.angle)
    weak = _trimmed(weak, score, found.sigma)
    strict = SURE(strict & weak & ~along, score)

    # Drawn 3 px wide; below 0.5 candidates, above it what passed the strict test.
    line = 0.22 * np.clip(score / WEAK.grow, 0, 1) * ridge
    line = np.where(weak, 0.27 + 0.2 * np.clip((score - WEAK.grow) / 10, 0, 1), line)
    sure = 0.55 + 0.45 * (1 - np.exp(-np.maximum(score - SURE.grow, 0) / 15))
    line = ndi.grey_dilation(np.where(strict, sure, line), footprint=np.ones((3, 3)))
    return np.where(dead, 0, line).astype(np.float32), np.where(dead, np.float32(0), boundary)
