"""The polygons by which a user has narrowed the area of a series, each drawn on one image."""

from __future__ import annotations

from collections.abc import Sequence
from enum import IntEnum
from typing import TYPE_CHECKING, NamedTuple

import numpy as np
from skimage import measure

from hyperspy_stereo.lines.series.metadata import SeriesMetadata

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import LineSet


class Use(IntEnum):
    """What a polygon does; `KEEP_ALSO` adds to the one that is kept before it."""

    EXCLUDE = 0
    KEEP = 1
    KEEP_ALSO = 2


class Outline(NamedTuple):
    """A polygon, whose `vertices` (n, 2) are in px of an `image` as the series stores it."""

    use: Use
    image: int
    vertices: np.ndarray

    def to_record(self) -> list[float]:
        """Return the outline as an item of ``metadata.Stereo.Series.outlines``."""
        return [int(self.use), self.image, *self.vertices.ravel().tolist()]


def list_outlines(network: LineSet) -> list[Outline]:
    """Return the polygons of a network, in the order in which they were drawn."""
    return [
        Outline(Use(int(use)), int(image), np.reshape(vertices, (-1, 2)))
        for use, image, *vertices in SeriesMetadata(network).outlines
    ]


def is_in_chosen_area(positions: np.ndarray, outlines: Sequence[Outline]) -> np.ndarray:
    """Return which points some outlines leave, by their `positions` (N, S, 2) in all images."""
    is_left = [np.ones(len(positions), bool)]
    for use, image, vertices in outlines:
        is_inside = measure.points_in_poly(positions[:, image].astype(float), vertices)
        if use == Use.KEEP_ALSO:
            is_left[-1] |= is_inside
        else:
            is_left.append(is_inside if use == Use.KEEP else ~is_inside)
    return np.logical_and.reduce(is_left)
