"""The cells of the disc in which a scan is refocused."""

from __future__ import annotations

import numpy as np

from hyperspy_stereo.scan.cleaning.disc_frames import DiscFrames
from hyperspy_stereo.scan.kikuchi import square_cells

CELL_BLUR_PX = 0.5  # parallax across one cell of the disc, in pixels of the result
MIN_CELLS, DEFAULT_CELLS = 12, 16  # across the disc; the second where the defocus is not known
MAX_VIEW_BYTES = 2**28


def choose_cells(frames: DiscFrames, largest: float | None, upsample: int) -> np.ndarray:
    """Return the masks of cells of the disc, so small that each sees one sharp picture."""
    across = DEFAULT_CELLS if largest is None else 2 * largest * min(upsample, 2) / CELL_BLUR_PX
    fitting = np.sqrt(MAX_VIEW_BYTES / 4 / np.prod(frames.stack.shape[:2]))
    across = int(max(min(across, fitting), MIN_CELLS))
    labels, _ = square_cells(frames.disc, frames.reader.shape, across, frames.dead)
    return (labels == np.arange(labels.max() + 1)[:, None, None]).astype(np.float32)
