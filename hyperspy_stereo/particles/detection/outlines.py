"""Particles of any shape, by their outlines."""

from __future__ import annotations

import os

import numpy as np
from numpy.typing import NDArray
from scipy import ndimage
from scipy.spatial import cKDTree
from skimage.feature import match_template, peak_local_max

from hyperspy_stereo.particles.detection.masks import (
    Mask,
    masks_of_labels,
    measure_masks,
    snapped_to_edges,
)
from hyperspy_stereo.particles.detection.scale import check_diameter, check_polarity
from hyperspy_stereo.particles.detection.unet import WEIGHTS, segment_particles
from hyperspy_stereo.particles.profile import OUTLINE, Detections

MIN_DIAMETER_FRACTION = 0.3  # of a given diameter; smaller regions are debris
MAX_RADIUS_PX = 8.0
MIN_CIRCULARITY = 0.85
MAX_RADIUS_RATIO = 1.25  # to the median, of the particles that make the template
MIN_EXAMPLES = 4
TEMPLATE_RADII = 2.0  # half the side of the template
# Of the median over the examples: a sibling has nearly their shape, and half of their contrast.
MIN_CORRELATION_FRACTION, MIN_CONTRAST_FRACTION = 0.8, 0.5
MIN_CORRELATION = 0.6  # of the examples themselves; fainter ones are like bumps of the background


def outlined_particles(
    image: NDArray,
    diameter: float | None = None,
    polarity: str = "auto",
    blur: float = 0.0,
    weights: str | os.PathLike = WEIGHTS,
) -> Detections:
    """Find particles of any shape and size in a TEM, STEM or SEM image, each with its `outline`.

    A U-Net reads the image at several scales, and particles on which these agree are kept. Where
    several are small, round and alike, the image is also searched for more of those.

    Parameters
    ----------
    image : (H, W) ndarray
        One view, without NaN.
    diameter : float, optional
        Approximate diameter in px. It saves time, and much smaller regions are dropped.
    polarity : {"auto", "bright", "dark"}
        Contrast of the wanted particles; by default both kinds are found.
    blur : float
        Standard deviation in px of a Gaussian that is applied first; rarely needed.
    weights : str or path
        Name of shipped weights, or a ``.safetensors`` file of your own.

    Examples
    --------
    >>> y, x = np.mgrid[:80, :80]
    >>> rod = (abs(x - 40) < 16) & (abs(y - 30) < 4)
    >>> noisy = rod + np.random.default_rng(0).normal(0, 0.1, rod.shape)
    >>> outlined_particles(noisy).positions.round().tolist()
    [[40.0, 30.0]]
    """
    check_polarity(polarity)
    diameter = check_diameter(diameter, np.shape(image), any_size=True)
    image = np.asarray(image, float)
    labels = segment_particles(ndimage.gaussian_filter(image, blur), diameter, weights)
    masks = large_enough(masks_of_labels(snapped_to_edges(image, labels)), diameter)
    found = measure_masks(image, masks, polarity)
    siblings = find_missed_siblings(image, found)
    return measure_masks(image, masks + siblings, polarity) if siblings else found


def labelled_particles(image: NDArray, labels: NDArray) -> Detections:
    """Return the particles of a label image, in which 0 is the background."""
    return measure_masks(image, masks_of_labels(labels))


def large_enough(masks: list[Mask], diameter: float | None) -> list[Mask]:
    """Return the masks that may be particles of about a diameter in px; all without one."""
    min_area = np.pi * (MIN_DIAMETER_FRACTION * (diameter or 0.0) / 2) ** 2
    return [mask for mask in masks if mask.inside.sum() >= min_area]


# Small round particles that the U-Net has missed, by their likeness to those that it has found.
# Beads of a few pixels are at the limit of its finest scale, so that it finds them in one frame and
# loses them in the next.


def find_missed_siblings(image: np.ndarray, found: Detections) -> list[Mask]:
    """Return discs at the spots that look like small round particles, and were not `found`."""
    examples, radius = _choose_examples(found)
    half = int(np.ceil(TEMPLATE_RADII * radius))
    if len(examples) < MIN_EXAMPLES:
        return []
    columns, rows = np.rint(examples).astype(int).T
    padded = np.pad(image, half, mode="reflect")
    patches = np.lib.stride_tricks.sliding_window_view(padded, (2 * half + 1, 2 * half + 1))
    template = np.median(patches[rows, columns], axis=0)
    template -= template.mean()

    correlation = match_template(image, template, pad_input=True, mode="reflect")
    usual_correlation = np.median(correlation[rows, columns])
    if usual_correlation < MIN_CORRELATION:
        return []
    level = MIN_CORRELATION_FRACTION * usual_correlation
    peaks = peak_local_max(correlation, int(np.ceil(radius)), level)
    usual_contrast = np.median(np.tensordot(patches[rows, columns], template))
    contrasts = np.tensordot(patches[*peaks.T], template)
    peaks = peaks[contrasts > MIN_CONTRAST_FRACTION * usual_contrast]
    return [_draw_disc(peak, radius) for peak in _drop_known(peaks, found, radius)]


def _choose_examples(found: Detections) -> tuple[np.ndarray, float]:
    """Return the positions (n, 2) and the radius of the small round particles of one size."""
    if found.outline is None:
        return np.zeros((0, 2)), 1.0
    is_round = found.outline[:, OUTLINE.index("circularity")] > MIN_CIRCULARITY
    is_bead = is_round & (found.radius < MAX_RADIUS_PX)
    if not is_bead.any():
        return np.zeros((0, 2)), 1.0
    radius = float(np.median(found.radius[is_bead]))
    is_bead &= np.abs(np.log(found.radius / radius)) < np.log(MAX_RADIUS_RATIO)
    return found.positions[is_bead], radius


def _drop_known(peaks: np.ndarray, found: Detections, radius: float) -> np.ndarray:
    """Return the peaks (n, 2) that are in no known particle, unless that is many times larger."""
    assert found.outline is not None
    lengths = found.outline[:, OUTLINE.index("length")]
    is_comparable = found.radius < 2 * MAX_RADIUS_PX
    distances = lengths[is_comparable] / 2 + radius / 2
    covered = cKDTree(peaks[:, ::-1]).query_ball_point(found.positions[is_comparable], distances)
    return np.delete(peaks, [number for numbers in covered for number in numbers], axis=0)


def _draw_disc(centre: np.ndarray, radius: float) -> Mask:
    half = int(radius)
    y, x = np.mgrid[-half : half + 1, -half : half + 1]
    rows, columns = (slice(int(middle) - half, int(middle) + half + 1) for middle in centre)
    return Mask((rows, columns), np.hypot(x, y) <= radius)
