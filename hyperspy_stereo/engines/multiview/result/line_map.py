"""Where the detector of lines sees any in a plain image."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property

import numpy as np
from scipy import ndimage

ASIDE_PX = 1  # each reflection shows a line a little beside its core


@dataclass(frozen=True, eq=False)
class LineMap:
    """The `probability` (H, W) of a line, in pixels of some `step` in nm."""

    probability: np.ndarray
    step: float

    def presence_at(self, points: np.ndarray) -> np.ndarray:
        """Return the probability (n,) of a line at or beside points (n, 2 or 3) in nm."""
        rows_and_columns = points[:, 1::-1].T / self.step
        return ndimage.map_coordinates(self._widened, rows_and_columns, order=1, mode="nearest")

    @cached_property
    def _widened(self) -> np.ndarray:
        return ndimage.maximum_filter(self.probability.astype(np.float32), 2 * ASIDE_PX + 1)
