"""The score of a map against the masks of a truth."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import hyperspy.api as hs
import numpy as np
from hyperspy.signals import BaseSignal
from numpy.lib.recfunctions import structured_to_unstructured
from PIL import Image

from hyperspy_stereo.files.pictures import has_channels
from hyperspy_stereo.geometry.lengths import Length, as_length
from hyperspy_stereo.lines.detection.given_masks import read_line_mask
from hyperspy_stereo.lines.detection.scale import choose_mask_scale
from hyperspy_stereo.lines.detection.stacks.stored_decisions import read_decisions
from hyperspy_stereo.lines.topology_score import build_mask_graph, check_tolerance
from hyperspy_stereo.signals.view_stack import ViewStack
from hyperspy_stereo.topology.agreement import Agreement, choose_tolerance
from hyperspy_stereo.topology.results import NetworkTopology, TopologyScore
from hyperspy_stereo.topology.samples import Tolerance
from hyperspy_stereo.topology.score import ScoreSettings, list_true_masks, score_masks
from hyperspy_stereo.topology.verdict import Source
from hyperspy_stereo.topology.weights import ScoreWeights


def score_against_masks(
    maps: Any,
    ground_truth: Any,
    weights: ScoreWeights | None,
    settings: ScoreSettings | None,
    tolerance: Length | tuple[Length, Length] | None,
) -> TopologyScore:
    """Compare the masks of `maps` (at the threshold in its metadata) with the truth."""
    masks = maps.mask()
    true_images = list_true_masks(_read_truth(ground_truth), masks.shape)
    truths = [_find_true_lines(image) for image in true_images]
    pixel_size, units = maps._image_axes()
    scores = score_masks(masks, truths, pixel_size, weights, settings)

    limits = _find_tolerance(maps, truths, tolerance)
    references = [build_mask_graph(truth, pixel_size) for truth in truths]
    centre_lines = []
    for view, mask in enumerate(masks):
        graph = build_mask_graph(mask, pixel_size)
        reference = references[view % len(references)]
        agreement = Agreement.of_graphs(graph, reference, limits)
        centre_lines.append(
            NetworkTopology(graph, reference, units, agreement=agreement, source=Source.MASK)
        )
    return TopologyScore(
        scores,
        masks,
        truths,
        labels=label_conditions(maps),
        images=maps.attached("images"),
        single=maps.axes_manager.navigation_dimension == 0,
        pixel_size=pixel_size,
        units=units,
        centre_lines=centre_lines,
    )


def _find_tolerance(
    maps: Any, truths: list[np.ndarray], given: Length | tuple[Length, Length] | None
) -> Tolerance:
    """Return one tolerance for all conditions; it grows with the width of the lines."""
    pixel_size, units = maps._image_axes()
    if given is not None and not isinstance(given, tuple | list):
        given = (as_length(given, "tolerance", units),) * 2
    if (tolerance := check_tolerance(given, units)) is not None:
        return tolerance
    decisions = (read_decisions(maps, view) for view in range(maps.n_views))
    detected_scale = np.median([each.scale if each else 1.0 for each in decisions])
    drawn_scale = np.median([choose_mask_scale(truth) for truth in truths])
    return choose_tolerance(pixel_size / float(min(detected_scale, drawn_scale)), thickness=0.0)


def _read_truth(ground_truth: Any) -> np.ndarray:
    """Return the values (H, W) or (V, H, W) of a truth; each colour becomes one number."""
    if isinstance(ground_truth, ViewStack) and hasattr(ground_truth, "mask"):
        return ground_truth.mask()
    if isinstance(ground_truth, list | tuple) and all(
        isinstance(each, str | Path | BaseSignal) for each in ground_truth
    ):
        ground_truth = [_read_truth(each) for each in ground_truth]
    elif isinstance(ground_truth, str | Path):
        ground_truth = _read_file(Path(ground_truth))
    elif isinstance(ground_truth, BaseSignal):
        ground_truth = ground_truth.data
    try:
        array = np.asarray(ground_truth)
    except ValueError as error:  # pieces of different shapes
        raise ValueError(f"ground_truth is no mask: {error}") from error
    if array.dtype.names:
        array = structured_to_unstructured(array)
    if array.ndim == 0 or array.dtype.kind not in "buif":
        raise TypeError(
            f"ground_truth must be a mask (H, W), a stack of masks, a file or a DislocationMap, "
            f"got {type(ground_truth).__name__}. Lines in 3D become masks by "
            "network.disparity_map() of a view, where it is finite."
        )
    if has_channels(array):
        _, colours = np.unique(array.reshape(-1, array.shape[-1]), axis=0, return_inverse=True)
        return colours.reshape(array.shape[:-1])
    return array


def _read_file(path: Path) -> np.ndarray:
    if not path.is_file():
        raise FileNotFoundError(f"There is no file {path} to read the ground truth from.")
    if path.suffix.lower() == ".png":  # HyperSpy drops the opacity of a transparent drawing
        with Image.open(path) as picture:
            return np.asarray(picture)
    return np.load(path) if path.suffix == ".npy" else hs.load(path).data


def _find_true_lines(image: np.ndarray) -> np.ndarray:
    """Return which pixels (H, W) of a truth are lines: of two values, the rarer one."""
    levels, counts = np.unique(image, return_counts=True)
    if len(levels) == 2 and np.isfinite(levels).all():
        return image != levels[counts.argmax()]
    return image if len(levels) == 1 and levels[0] == 1 else read_line_mask(image)


def label_conditions(stack: BaseSignal) -> list[str]:
    """Return the values of the last navigation axis, with its unit where it has one."""
    axes = stack.axes_manager.navigation_axes
    if not axes:
        return ["0"]
    unit = axes[-1].units
    unit = f" {unit}" if isinstance(unit, str) and unit else ""
    return [f"{value:.4g}{unit}" for value in axes[-1].axis]
