"""Particles of any shape, by their outlines."""

from __future__ import annotations

import os

import numpy as np
from numpy.typing import NDArray
from scipy import ndimage

from hyperspy_stereo.particles.detection.masks import (
    Mask,
    masks_of_labels,
    measure_masks,
    snapped_to_edges,
)
from hyperspy_stereo.particles.detection.scale import check_diameter, check_polarity
from hyperspy_stereo.particles.detection.siblings import find_missed_siblings
from hyperspy_stereo.particles.detection.unet import WEIGHTS, segment_particles
from hyperspy_stereo.particles.profile import Detections

MIN_DIAMETER_FRACTION = 0.3  # of a given diameter; smaller regions are debris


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
