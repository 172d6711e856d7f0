"""Learning from images without labels: the detector must find its own lines behind a mask.

What several passes of the detector agree on in a whole image is the target for one pass over a
degraded and partly hidden copy (L. Hoyer et al., Proc. CVPR (2023) 11721).
"""

from __future__ import annotations

import os
from collections.abc import Iterable
from typing import Any

import numpy as np
from scipy import ndimage as ndi

from hyperspy_stereo.image.inputs.checks import finite_image, has_contrast, image_array
from hyperspy_stereo.image.ridge_detector import SMALLEST
from hyperspy_stereo.lines.detection.detector_weights import thresholds
from hyperspy_stereo.lines.detection.neural_detector import unet_probability
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.signals.loading import load
from hyperspy_stereo.training.recipe.labels import labelled_pair
from hyperspy_stereo.training.recipe.scene import Scene
from hyperspy_stereo.weights.weight_files import load_weights

PATCH_PX = 8  # a little wider than a line, which must then be followed across the gap
HIDDEN_FRACTION = 0.25
LINE_EDGE_PX = 2  # around a line, where a low probability is no doubt of it


def unlabelled_images(given: Any) -> list[np.ndarray]:
    """Return the single images in arrays, signals or files, or in one of these."""
    is_several = isinstance(given, Iterable) and not isinstance(given, str | np.ndarray)
    images: list[np.ndarray] = []
    for item in given if is_several and not hasattr(given, "axes_manager") else [given]:
        source = load(os.fspath(item), lazy=False) if isinstance(item, str | os.PathLike) else item
        data = np.asarray(source.data if hasattr(source, "axes_manager") else source)
        if data.ndim not in (2, 3) or min(data.shape[-2:]) < SMALLEST:
            raise ValueError(
                f"unlabelled contains a {type(item).__name__} of shape {data.shape}: give grey "
                f"images of at least {SMALLEST} px a side, as arrays, signals or names of files."
            )
        for image in data.reshape(-1, *data.shape[-2:]):
            name = f"unlabelled image {len(images)}"
            finite_image(image_array(image, name), name)
            has_contrast(image, name)
            images.append(image)
    if not images:
        raise ValueError("unlabelled is empty: give images of your microscope, or leave it out.")
    return images


def model_labelled(images: Iterable[np.ndarray], weights: str) -> list[Scene]:
    """Return images with the lines that a detector finds; where it is unsure nothing is trained."""
    strict, lenient = thresholds(load_weights(weights, "detector")[1])
    scenes, without_lines = [], []
    for number, image in enumerate(images):
        line, boundary = unet_probability(image, weights)
        is_line = line > strict
        if not 0 < is_line.mean() <= 0.5:
            without_lines.append(number)
            continue
        is_unsure = (line > lenient) & ~ndi.binary_dilation(is_line, iterations=LINE_EDGE_PX)
        ignore = ndi.binary_dilation(is_unsure, iterations=LINE_EDGE_PX)
        scenes.append(labelled_pair(image, image, is_line, boundary=boundary > 0.5, ignore=ignore))
    if not scenes:
        raise ValueError(
            "the detector finds no separate lines in any unlabelled image, so it cannot learn from "
            "them: adapt it without them first, and give the result as weights=."
        )
    if without_lines:
        report_doubt(
            f"The detector finds no separate lines in the unlabelled images {without_lines}, "
            "which are left out.",
            ImageQualityWarning,
        )
    return scenes


def hide_patches(images: np.ndarray, seed: int) -> np.ndarray:
    """Return normalised images (N, C, H, W) in which random squares are set to the background."""
    count, _, height, width = images.shape
    shape = (count, 1, height // PATCH_PX, width // PATCH_PX)
    is_visible = np.random.default_rng(seed).random(shape) >= HIDDEN_FRACTION
    return images * is_visible.repeat(PATCH_PX, axis=2).repeat(PATCH_PX, axis=3)
