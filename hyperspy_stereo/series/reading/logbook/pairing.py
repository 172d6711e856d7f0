"""Tells the diffraction patterns of a folder from its images, and gives each image its pattern."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

import numpy as np

from hyperspy_stereo.files.axes import is_reciprocal
from hyperspy_stereo.files.stated import microscope_tags
from hyperspy_stereo.files.stated.stage_tilts import TILT_TOLERANCE_DEG, angle_between
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.series.reading.pixels import (
    has_pixel_size,
    image_axes,
    image_of,
    is_image,
    pixel_size_of,
)

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

PATTERN_WORDS = re.compile(
    r"(?<![a-z])(diff(raction)?|pat(tern)?|sae?dp?|dp|cbed|kikuchi)(?![a-z])"
)
IMAGE_WORDS = {"image", "img", "micrograph"}
MODE_WORDS = re.compile(r"s?tem|bf|(ha)?a?df|wb(df)?")
MAX_PATTERN_TILT_DEG = 3.0  # from its image
MAX_SPECIMEN_PIXEL_NM = 1000.0  # a larger pixel is that of the camera, or of a printer
MIN_SPOT_RATIO = 8.0  # of the brightest pixels above the median, over the darkest below it


class Recording(NamedTuple):
    """A file, and α and β in degrees at which it was recorded; NaN where they are not stated."""

    path: Path
    tilt: np.ndarray


def is_pattern(path: Path, signal: Signal2D) -> bool:
    """Return whether a file is a diffraction pattern; its unit and its tags overrule its name."""
    if signal.axes_manager.navigation_dimension > 1:
        return False
    if is_reciprocal(image_axes(signal)[0]) or microscope_tags.is_in_diffraction_mode(signal):
        return True
    if not PATTERN_WORDS.search(path.stem.lower()):
        return False
    if not has_pixel_size(signal) or pixel_size_of(signal) > MAX_SPECIMEN_PIXEL_NM:
        return True
    # Some cameras give a pattern the calibration of the last image.
    return not microscope_tags.is_in_imaging_mode(signal) and _has_spots(signal)


def pair_patterns(images: Sequence[Recording], patterns: Sequence[Recording]) -> list[Path | None]:
    """Return the pattern of each image, and warn of the patterns that no image gets."""
    paired = [_find_pattern(image, images, patterns) for image in images]
    unused = [pattern for pattern in patterns if pattern.path not in paired]
    spare = [
        pattern.path.name
        for pattern in unused
        if any(_measure_tilt(image, pattern) <= MAX_PATTERN_TILT_DEG for image in images)
    ]
    lone = [pattern.path.name for pattern in unused if pattern.path.name not in spare]
    for names, cause in (
        (
            spare,
            "The images at the same tilt already have a pattern, so these patterns are not used:",
        ),
        (lone, "No image has the tilt or the name of the patterns"),
    ):
        if names:
            report_doubt(
                f"{cause} {', '.join(names)}. To use them, enter them in the column 'pattern' of "
                "the acquisition table.",
                CalibrationWarning,
            )
    return paired


def _has_spots(signal: Signal2D) -> bool:
    image = image_of(signal if is_image(signal) else signal.inav[0])
    darkest, median, brightest = np.nanquantile(image, [0.001, 0.5, 0.999])
    return bool(brightest - median > MIN_SPOT_RATIO * (median - darkest))


def _measure_tilt(first: Recording, second: Recording) -> float:
    """Return the degrees between two recordings; NaN if either states no tilt."""
    if np.isnan(first.tilt[0] + second.tilt[0]):
        return np.nan
    return angle_between(np.nan_to_num(first.tilt), np.nan_to_num(second.tilt))


def _find_pattern(
    image: Recording, images: Sequence[Recording], patterns: Sequence[Recording]
) -> Path | None:
    """Return the only pattern of a like name, or else one at the nearest tilt."""
    tilts = {pattern.path: _measure_tilt(image, pattern) for pattern in patterns}
    possible = [path for path in tilts if not tilts[path] > MAX_PATTERN_TILT_DEG]
    for split in (_split_name, _split_without_mode):
        namesakes = [path for path in possible if split(path) == split(image.path)]
        if len(namesakes) == 1:
            return namesakes[0]

    nearby = [path for path in possible if np.isfinite(tilts[path])]
    if not nearby:
        return None
    nearest = min(nearby, key=tilts.__getitem__)
    rivals = [path for path in nearby if tilts[path] <= tilts[nearest] + TILT_TOLERANCE_DEG]
    of_mode = [path for path in rivals if _name_mode(path) & _name_mode(image.path)]
    if len(of_mode) == 1:
        return of_mode[0]
    # Files are numbered as they are recorded, so that images and patterns of one tilt alternate.
    companions = [each.path for each in images if _measure_tilt(image, each) <= TILT_TOLERANCE_DEG]
    return rivals[companions.index(image.path)] if len(companions) == len(rivals) else nearest


def _split_name(path: Path) -> list[str]:
    """Return the numbers and the words of a name, without those such as "diff" and "image"."""
    words = re.findall(r"-?\d+|[^\W\d_]+", PATTERN_WORDS.sub("", path.stem.lower()))
    return [word for word in words if word not in IMAGE_WORDS]


def _split_without_mode(path: Path) -> list[str]:
    return [word for word in _split_name(path) if not MODE_WORDS.fullmatch(word)]


def _name_mode(path: Path) -> set[str]:
    return set(filter(MODE_WORDS.fullmatch, _split_name(path)))
