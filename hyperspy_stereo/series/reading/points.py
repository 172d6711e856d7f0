"""Corresponding points in the images of a series: from Python, or from the file of the clicks."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

from hyperspy_stereo.engines.multiview.overlay.marks import MIN_MARKS, Marks
from hyperspy_stereo.engines.multiview.recorded import RecordedImage
from hyperspy_stereo.files.kinds import FileKind
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.image.fingerprint import is_same_image
from hyperspy_stereo.lines.series.names import prefix_refusals
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.series.reading.sheets.notes_files import is_folder, is_table

FILE_NAME = "points.json"
FORMAT = "hyperspy_stereo corresponding points"
VERSION = 1
POINTS = FileKind("corresponding points", lambda path: FORMAT.encode() in path.read_bytes())
# As fractions of the side of an image:
MIN_EXTENT = 0.05
MAX_RESIDUAL = 0.08
MAX_STRETCH = 2.5  # of one direction against the other; far zones of an inclined foil reach 2
EXAMPLE = "points={2: (xy_in_first_image, xy_in_image_2)}"


class SavedPair(NamedTuple):
    """The `marks` of two images, with `names` for people and `fingerprints` to be found by."""

    names: Sequence[str]
    fingerprints: Sequence[str]
    marks: Marks

    def find_other(self, fingerprints: Sequence[str]) -> tuple[int, Marks] | None:
        """Return the image that the pair links to the first of a series, and their marks."""
        for order in (slice(None), slice(None, None, -1)):
            first, other = self.fingerprints[order]
            for index, fingerprint in enumerate(fingerprints[1:], 1):
                if is_same_image(first, fingerprints[0]) and is_same_image(other, fingerprint):
                    return index, Marks(*self.marks[order])
        return None


def locate_points_file(sources: Any, notes: Any = None) -> Path | None:
    """Return where the clicks of a folder or of a table of notes are kept; None for signals."""
    if is_folder(sources):
        return Path(sources, FILE_NAME)
    table = sources if notes is None else notes
    is_file = isinstance(table, str | os.PathLike) and is_table(table)
    return Path(table).with_name(FILE_NAME) if is_file else None


def find_saved_points(sources: Any, notes: Any = None) -> Path | None:
    """Return that file if it contains clicks."""
    path = locate_points_file(sources, notes)
    return path if path is not None and path.is_file() and POINTS.is_in(path) else None


def read_pairs(path: Path) -> list[SavedPair]:
    """Return the contents of a file of points."""
    try:
        contents = json.loads(path.read_bytes())
        if contents["format"] != FORMAT or contents["version"] > VERSION:
            raise ValueError("it has another format, or that of a later version")
        return [
            SavedPair(pair["names"], pair["fingerprints"], Marks(*np.array(pair["points"], float)))
            for pair in contents["pairs"]
        ]
    except (KeyError, TypeError, ValueError) as problem:
        raise ValueError(
            f"{path} is not a file of mark_points() ({problem}). Move it away, and mark the "
            "points again."
        ) from None


def write_pairs(path: Path, pairs: Sequence[SavedPair]) -> None:
    """Write a file of points."""
    entries = [
        {"names": names, "fingerprints": fingerprints, "points": np.array(marks).tolist()}
        for names, fingerprints, marks in pairs
    ]
    POINTS.check_target(path)
    write_file(path, json.dumps({"format": FORMAT, "version": VERSION, "pairs": entries}) + "\n")


def read_marks(points: Any, images: Sequence[RecordedImage]) -> dict[int, Marks]:
    """Return the argument ``points`` by the index of each image, in pixels as they were given."""
    if points is None:
        return {}
    if isinstance(points, str | os.PathLike):
        points = _marks_in_file(Path(points), images)
    if not isinstance(points, Mapping):
        raise TypeError(
            f"points is a {type(points).__name__}: give the file of mark_points(), the points of "
            f"its editor, or {EXAMPLE}."
        )
    marks = {}
    for key, pair in points.items():
        index = _find_index(key, images)
        with prefix_refusals(images[index].name):
            marks[index] = check_marks(pair, images[0].original_shape, images[index].original_shape)
    return marks


def _marks_in_file(path: Path, images: Sequence[RecordedImage]) -> dict[int, Marks]:
    marks = {}
    for pair in read_pairs(path):
        linked = pair.find_other([image.fingerprint for image in images])
        if linked is not None and len(pair.marks.in_first) >= MIN_MARKS:
            marks[linked[0]] = linked[1]
            continue
        report_doubt(
            f"The points of {' and '.join(pair.names)} in {path.name} are not used: it takes "
            f"{MIN_MARKS} in the first image of this series and in another. See mark_points().",
            CalibrationWarning,
        )
    return marks


def _find_index(key: Any, images: Sequence[RecordedImage]) -> int:
    for index, image in enumerate(images[1:], 1):
        if key == index or Path(str(key)).name in image.sources:
            return index
    raise ValueError(
        f"points has the key {key!r}. Give the name of a file other than the first, or its index "
        f"from 1 to {len(images) - 1}, as in {EXAMPLE}."
    )


def check_marks(pair: Any, first_shape: Sequence[int], other_shape: Sequence[int]) -> Marks:
    """Return two lists of points as marks, or raise ValueError if they cannot place an image."""
    try:
        positions = np.array(pair, float)
    except TypeError, ValueError:
        positions = np.zeros(0)
    if positions.ndim != 3 or positions.shape[::2] != (2, 2) or positions.shape[1] < MIN_MARKS:
        raise ValueError(
            f"Its points must be two lists of {MIN_MARKS} or more (x, y) of equal length, as in "
            f"{EXAMPLE}."
        )
    sizes = np.array([first_shape, other_shape])[:, None, ::-1]
    if not ((positions >= -1) & (positions <= sizes)).all():
        raise ValueError("A point is outside its image. Give x and y in pixels from the top left.")
    if np.ptp(positions / sizes, axis=1).max(axis=1).min() < MIN_EXTENT:
        raise ValueError("Its points are too close together. Spread them over the image.")
    marks = Marks(*positions)
    linear = marks.fit_affine()[:2, :2]
    is_distorted = np.linalg.det(linear) <= 0 or np.linalg.cond(linear) > MAX_STRETCH
    if is_distorted or np.abs(marks.measure_residuals()).max() > MAX_RESIDUAL * sizes[1].max():
        raise ValueError(
            "Its points fit no shift, rotation and tilt of the first image. Check that both lists "
            "have the same points in the same order."
        )
    return marks


def rotate_marks(marks: Marks, before: RecordedImage, after: RecordedImage, angle: float) -> Marks:
    """Return the marks of an image that was rotated back by some degrees about its centre."""
    cos, sin = np.cos(np.radians(angle)), np.sin(np.radians(angle))
    old_centre = (np.array(before.original_shape[::-1]) - 1) / 2
    new_centre = (np.array(after.original_shape[::-1]) - 1) / 2
    rotated = (marks.in_other - old_centre) @ np.array([[cos, -sin], [sin, cos]])
    return marks._replace(in_other=rotated + new_centre)
