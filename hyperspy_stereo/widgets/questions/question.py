"""What the inspector of a series asks its user."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from hyperspy_stereo.lines.record.labels import labels_of, titles_of
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.names import name_recording
from hyperspy_stereo.lines.series.questions import list_open_verdicts
from hyperspy_stereo.lines.series.record import reflection_labels
from hyperspy_stereo.lines.series.unplaced import find_placed_images
from hyperspy_stereo.signals.results.network import DislocationNetwork

DIGITS = 5  # of a position, so that the code repeats it exactly


@dataclass(frozen=True)
class Question:
    """Whether a line is visible in an image, or where that image lies on the first one.

    Attributes
    ----------
    text : str
        The question in words.
    index : int
        Index of the scan or image that it is about, from 0. For points, it is the key that
        ``register`` takes.
    line : int or None
        The number of the line; None if the question asks for points.
    at : (x, y, z) or None
        A position on the line, in the scan or image that the inspector shows.
    """

    text: str
    index: int
    line: int | None = None
    at: tuple[float, ...] | None = None


def ask_for_points(network: DislocationNetwork) -> list[Question]:
    """Return a question for each image without tilts that is not registered."""
    metadata = SeriesMetadata(network)
    assert metadata.image_indices is not None
    return [
        Question(
            f"Where is {metadata.names[index]}? Give three points in it and in the first image.",
            metadata.image_indices[index],
        )
        for index in np.flatnonzero(~find_placed_images(network)).tolist()
    ]


def ask_for_verdicts(network: DislocationNetwork, seen: DislocationNetwork) -> list[Question]:
    """Return the best question on each line; `seen` has the lines in the shown recording."""
    labels, titles, reflections = labels_of(network), titles_of(network), reflection_labels(network)
    paths = seen.split_by_line(seen.view_geometry.upright(seen.points))
    return [
        Question(
            f"Is line {titles[line]} visible in {name_recording(network, image)}, under "
            f"g = {reflections[image]}?",
            image,
            labels[line],
            tuple(round_position(paths[line][len(paths[line]) // 2]).tolist()),
        )
        for line, image, _ in list_open_verdicts(network)
    ]


def round_position(position: np.ndarray) -> np.ndarray:
    """Return a position with the digits that a script prints."""
    return np.array([float(f"{value:.{DIGITS}g}") for value in position])
