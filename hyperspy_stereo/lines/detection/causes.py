"""Why a pixel of a micrograph has no line that counts."""

from __future__ import annotations

from enum import IntEnum

import numpy as np

# The values of the map `removed`, which only tells the two kinds of cause apart.
REMOVED_AREA, REMOVED_LINE = 1, 2


class Cause(IntEnum):
    """Why an area is excluded, or a line removed. Files store these numbers."""

    NONE = 0
    DRAWING = 1
    NO_DATA = 2
    BLANK = 3
    OUTSIDE_ROI = 4
    TRACE = 10
    LOOK_ALIKE = 11
    STRAIGHT = 12
    CLASSIFIED = 13
    BOUNDARY = 14
    FRINGE = 15
    PARTICLE = 16
    LETTERING = 17
    UNSURE = 18

    @property
    def description(self) -> str:
        """The cause in words."""
        return DESCRIPTIONS[self]


DESCRIPTIONS = {
    Cause.NONE: "",
    Cause.DRAWING: "lettering or margin",
    Cause.NO_DATA: "no data",
    Cause.BLANK: "vacuum or opaque",
    Cause.OUTSIDE_ROI: "outside the region",
    Cause.TRACE: "slip trace or fault",
    Cause.LOOK_ALIKE: "fringe, curtain or particle",
    Cause.STRAIGHT: "straight through the image",
    Cause.CLASSIFIED: "other artefact",
    Cause.BOUNDARY: "boundary or edge",
    Cause.FRINGE: "fringe, contour or curtain",
    Cause.PARTICLE: "particle, void or damage",
    Cause.LETTERING: "lettering",
    Cause.UNSURE: "unsure",
}


def is_excluded(causes: np.ndarray) -> np.ndarray:
    """Return which pixels of a map of causes are no part of the area."""
    return (causes != Cause.NONE) & (causes < Cause.TRACE)


def is_removed(causes: np.ndarray) -> np.ndarray:
    """Return which pixels of a map of causes show a line that was removed."""
    return causes >= Cause.TRACE


def to_removed(causes: np.ndarray) -> np.ndarray:
    """Return the map `removed` for a map of causes, which may be lazy."""
    return (causes != Cause.NONE).astype(np.uint8) + is_removed(causes)


def from_removed(removed: np.ndarray) -> np.ndarray:
    """Return the causes for the map `removed` of a file that has no finer ones."""
    return np.array([Cause.NONE, Cause.DRAWING, Cause.LOOK_ALIKE], np.uint8)[removed]
