"""One pair of views before noise, with everything that is true about its pixels."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

import numpy as np

from hyperspy_stereo.topology.masks import near

LINE = 1  #: a visible line, 3 px wide
BOUNDARY = 2  #: boundaries, fault fringes, lamellae, steps: extended features that are not lines
IGNORE = 4  #: invisible parts of lines; neither trained nor scored
DISTRACTOR = 8  #: dirt and blobs
AMBIGUOUS = 16  #: lines of different depth overlap

ARRAYS = ("clean", "label", "disparity", "line_index")  #: of a scene


@dataclass(frozen=True, eq=False)
class Scene:
    """A pair of views before noise, with labels.

    Attributes
    ----------
    clean : (2, H, W) float32 ndarray
        Left and right view before noise; share of the incident electrons, not negative.
    label : (2, H, W) uint8 ndarray
        Bits `LINE`, `BOUNDARY`, `IGNORE`, `DISTRACTOR`, `AMBIGUOUS`.
    disparity : (2, H, W) float32 ndarray
        x_right - x_left in px at pixels of lines, NaN elsewhere.
    line_index : (2, H, W) int16 ndarray
        Number of the line at its pixels, -1 elsewhere.
    info : dict
        What made it: seed, renderer, angle in degrees and more.
    """

    clean: np.ndarray
    label: np.ndarray
    disparity: np.ndarray
    line_index: np.ndarray
    info: dict[str, Any] = field(default_factory=dict)

    def __post_init__(self) -> None:
        shape = np.shape(self.clean)
        for name in ARRAYS:
            own = np.shape(getattr(self, name))
            if len(own) != 3 or own != shape:
                raise ValueError(
                    f"{name} has shape {own}, but the views {shape}: a scene needs arrays "
                    "(2, H, W) of one shape."
                )

    def crop(self, row: int, column: int, height: int, width: int) -> Scene:
        """Return a window of all arrays; they are views of the same memory."""
        window = (slice(None), slice(row, row + height), slice(column, column + width))
        return Scene(**{name: getattr(self, name)[window] for name in ARRAYS}, info=self.info)


def near_points(points: np.ndarray, shape: tuple[int, int], distance: float) -> np.ndarray:
    """Pixels (H, W) within a distance, px, of the pixels that hold points x, y (N, 2)."""
    found = np.zeros(shape, bool)
    column, row = np.rint(points).astype(int).T
    inside = (row >= 0) & (column >= 0) & (row < shape[0]) & (column < shape[1])
    found[row[inside], column[inside]] = True
    return near(found, distance)
