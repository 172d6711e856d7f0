"""The score of a map against the masks of a truth."""

from __future__ import annotations

from typing import Any

import numpy as np
from hyperspy.signals import BaseSignal

from hyperspy_stereo.signals.view_stack import ViewStack
from hyperspy_stereo.topology.results import TopologyScore
from hyperspy_stereo.topology.score import ScoreSettings, list_true_masks, score_masks
from hyperspy_stereo.topology.weights import ScoreWeights


def score_against_masks(
    maps: Any, ground_truth: Any, weights: ScoreWeights | None, settings: ScoreSettings | None
) -> TopologyScore:
    """Compare the masks of `maps` (at the threshold in its metadata) with the truth."""
    masks = maps.mask()
    truths = _truths(ground_truth, masks.shape)
    pixel_size, units = maps._image_axes()
    scores = score_masks(masks, truths, pixel_size, weights, settings)
    return TopologyScore(
        scores,
        masks,
        truths,
        labels=label_conditions(maps),
        images=maps.attached("images"),
        single=maps.axes_manager.navigation_dimension == 0,
        pixel_size=pixel_size,
        units=units,
    )


def _truths(ground_truth: Any, shape: tuple[int, int, int]) -> list[np.ndarray]:
    """The truth, one (H, W) or one for each view."""
    if isinstance(ground_truth, ViewStack) and hasattr(ground_truth, "mask"):
        array = ground_truth.mask()
    elif isinstance(ground_truth, BaseSignal):
        array = np.asarray(ground_truth.data)
    else:
        try:
            array = np.asarray(ground_truth)
        except ValueError as error:  # pieces of different shapes
            raise ValueError(f"ground_truth is no mask: {error}") from error
    if array.ndim == 0 or array.dtype.kind not in "buif":
        raise TypeError(
            f"ground_truth must be a mask (H, W), a stack of masks or a DislocationMap, got "
            f"{type(ground_truth).__name__}. Lines in 3D become masks by network.disparity_map() "
            "of a view, where it is finite."
        )
    return list_true_masks(array, shape)


def label_conditions(stack: BaseSignal) -> list[str]:
    """Return the values of the last navigation axis, with its unit where it has one."""
    axes = stack.axes_manager.navigation_axes
    if not axes:
        return ["0"]
    unit = axes[-1].units
    unit = f" {unit}" if isinstance(unit, str) and unit else ""
    return [f"{value:.4g}{unit}" for value in axes[-1].axis]
