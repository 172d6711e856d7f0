"""Outlines by Segment Anything 2 (N. Ravi et al., arXiv:2408.00714), prompted by the U-Net."""

from __future__ import annotations

import os
import threading
from functools import lru_cache
from typing import TYPE_CHECKING, Any

import numpy as np
from numpy.typing import NDArray
from scipy import ndimage

from hyperspy_stereo.neural.tiles import resized
from hyperspy_stereo.particles.detection.masks import (
    Mask,
    is_background,
    masks_of_labels,
    measure_masks,
)
from hyperspy_stereo.particles.detection.outlines import large_enough
from hyperspy_stereo.particles.detection.scale import check_diameter, check_polarity
from hyperspy_stereo.particles.detection.unet import MIN_SCORE, segment_particles
from hyperspy_stereo.particles.profile import Detections

if TYPE_CHECKING:
    from collections.abc import Iterator

MODEL = "facebook/sam2.1-hiera-tiny"
RGB_MEAN, RGB_STD = (0.485, 0.456, 0.406), (0.229, 0.224, 0.225)  # as it was trained
PROMPTS_AT_ONCE = 8
PROMPT_SCORE = 0.7 * MIN_SCORE  # doubtful particles are offered too: the model judges them again
MIN_PREDICTED_IOU = 0.7  # the model's own estimate of a mask's quality
MIN_AREA_PX = 12
_LOADING = threading.Lock()  # views are read in threads, and share one model


def sam_particles(
    image: NDArray,
    diameter: float | None = None,
    polarity: str = "auto",
    model: str | os.PathLike = MODEL,
    max_overlap: float = 0.6,
    keep_edge: bool = True,
) -> Detections:
    """Find particles by Segment Anything; their outlines may overlap.

    Parameters
    ----------
    image, diameter, polarity
        As in :func:`~hyperspy_stereo.particles.detection.outlines.outlined_particles`.
    model : str or path
        Name of a SAM 2 model on the Hugging Face hub, or a folder that contains one.
    max_overlap : float
        Largest fraction of the smaller of two masks that both may cover; the worse one is dropped.
    keep_edge : bool
        Whether to keep particles that the edge of the image cuts.

    Raises
    ------
    ImportError
        If ``transformers`` is not installed.
    ValueError
        If the model cannot be loaded, or an argument is out of range.
    """
    check_polarity(polarity)
    diameter = check_diameter(diameter, np.shape(image), any_size=True)
    if not 0 <= max_overlap <= 1:
        raise ValueError(f"max_overlap is a fraction from 0 to 1; got {max_overlap!r}.")
    with _LOADING:
        network = _load(os.fspath(model))
    image = np.asarray(image, float)
    prompts = masks_of_labels(segment_particles(image, diameter, min_score=PROMPT_SCORE))
    scored = sorted(_predict(network, image, prompts), key=lambda pair: -pair[0])
    masks = large_enough([mask for _, mask in scored], diameter)
    if not keep_edge:
        masks = [mask for mask in masks if not _touches_edge(mask, image.shape)]
    return measure_masks(image, without_duplicates(masks, max_overlap), polarity)


@lru_cache(maxsize=1)
def _load(model: str) -> Any:
    try:
        from transformers import Sam2Model
    except ImportError as error:
        raise ImportError('method="sam" needs the extra "sam": pip install transformers') from error
    try:
        return Sam2Model.from_pretrained(model).eval()
    except (OSError, ValueError) as error:
        raise ValueError(
            f"The model {model!r} could not be loaded ({str(error).splitlines()[0]}). Without "
            "access to the model hub, give the folder of a downloaded one: model=FOLDER."
        ) from error


def _predict(network: Any, image: NDArray, prompts: list[Mask]) -> Iterator[tuple[float, Mask]]:
    """Yield the predicted quality and the mask for the box of each prompt, where it is usable."""
    import torch

    if not prompts:
        return
    side = network.config.prompt_encoder_config.image_size
    low, high = np.percentile(image, (0.05, 99.95))
    grey = resized(np.clip((image - low) / max(high - low, 1e-30), 0, 1), (side, side))
    pixels = (grey - np.reshape(RGB_MEAN, (3, 1, 1))) / np.reshape(RGB_STD, (3, 1, 1))
    corners = [(x.start, y.start, x.stop, y.stop) for (y, x), _ in prompts]
    boxes = np.array(corners) * np.tile(side / np.array(image.shape[::-1]), 2)
    with torch.inference_mode():
        embeddings = network.get_image_embeddings(torch.tensor(pixels[None], dtype=torch.float32))
    for batch in torch.tensor(boxes, dtype=torch.float32).split(PROMPTS_AT_ONCE):
        with torch.inference_mode():
            output = network(
                image_embeddings=embeddings, input_boxes=batch[None], multimask_output=False
            )
        for logits, quality in zip(
            output.pred_masks[0, :, 0], output.iou_scores[0, :, 0], strict=True
        ):
            regions, _ = ndimage.label(resized(logits.numpy(), image.shape) > 0)
            areas = np.bincount(regions.ravel(), minlength=2)[1:]
            largest = regions == areas.argmax() + 1
            if (
                quality > MIN_PREDICTED_IOU
                and areas.max() >= MIN_AREA_PX
                and not is_background(largest)
            ):
                box, inside = masks_of_labels(largest.astype(np.uint8))[0]
                yield float(quality), Mask(box, ndimage.binary_fill_holes(inside))


def without_duplicates(masks: list[Mask], max_overlap: float) -> list[Mask]:
    """Return the masks, best first, that overlap no better one by more than a fraction."""
    kept: list[Mask] = []
    for mask in masks:
        if all(_overlap(mask, other) <= max_overlap for other in kept):
            kept.append(mask)
    return kept


def _overlap(one: Mask, other: Mask) -> float:
    """Return the fraction of the smaller mask that both cover."""
    sides = zip(one.box, other.box, strict=True)
    common = [(max(a.start, b.start), min(a.stop, b.stop)) for a, b in sides]
    if any(start >= stop for start, stop in common):
        return 0.0

    def part(mask: Mask) -> NDArray:
        spans = zip(common, mask.box, strict=True)
        return mask.inside[tuple(slice(a - own.start, b - own.start) for (a, b), own in spans)]

    return float((part(one) & part(other)).sum() / min(one.inside.sum(), other.inside.sum()))


def _touches_edge(mask: Mask, shape: tuple[int, ...]) -> bool:
    sides = zip(mask.box, shape, strict=True)
    return any(side.start == 0 or side.stop == size for side, size in sides)
