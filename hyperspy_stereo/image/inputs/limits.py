"""How large an image may be, and what each step needs for it."""

from __future__ import annotations

import math
from collections.abc import Sequence

MAX_SIDE = 10_000  # px, of a square; other shapes may have as many pixels
LARGE_PIXELS = 1250**2  # beyond this, steps give up some speed to save memory
# Rough memory for each pixel of a pair, or of the one image of a step that takes one.
BYTES_PER_PIXEL = {
    "align": 500,
    "denoise": 150,
    "detect_dislocations": 200,
    "detect_particles": 80,
    "detect_columns": 170,
    "from_masks": 40,
    "reconstruct": 300,
    "topology_score": 300,
}


def check_size(shape: Sequence[int], step: str) -> None:
    """Refuse images of `shape` (..., H, W) that are too large for a key of `BYTES_PER_PIXEL`."""
    height, width = (int(size) for size in shape[-2:])
    if height * width <= MAX_SIDE**2:
        return
    gigabytes = height * width * BYTES_PER_PIXEL[step] / 1e9
    factor = math.ceil(math.sqrt(height * width) / MAX_SIDE)
    raise ValueError(
        f"The images have {width} x {height} px, for which {step}() would need about "
        f"{gigabytes:.0f} GB of memory; its limit is {MAX_SIDE} x {MAX_SIDE} px. Crop them with "
        f"isig[...] and work on the parts, or rebin() them by {factor} or more."
    )
