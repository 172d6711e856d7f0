"""The imaging mode of each image: as it was typed, from its file, or from the contrast."""

from __future__ import annotations

import re
import warnings
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from hyperspy_stereo.engines.multiview.recorded import RecordedImage
from hyperspy_stereo.image.modes import MODES, has_dark_lines, is_scanned
from hyperspy_stereo.lines.detection.polarity import (
    AUTOMATIC,
    BRIGHT,
    DARK,
    Polarity,
    combine_polarities,
    find_polarity,
)
from hyperspy_stereo.records.provenance import sources_of
from hyperspy_stereo.records.warning_classes import ImageQualityWarning
from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.series.reading.tags import read_illumination

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

# Words in the title of an image or the name of its detector or file, and the modes that they allow.
WORDS = {
    r"bf(s?tem)?|bright[ _-]?field": ("BF-STEM", "BF-TEM"),
    r"(ha|ma|la)?adf": ("ADF-STEM",),
    r"wb(df)?|weak[ _-]?beam": ("WB-TEM", "ADF-STEM"),
    r"df(s?tem)?|dark[ _-]?field": ("DF-TEM", "WB-TEM", "ADF-STEM"),
    r"([bd]f)?stem": ("BF-STEM", "ADF-STEM"),
    r"[bd]f[ _-]?tem": ("BF-TEM", "DF-TEM", "WB-TEM"),
}
CHOICES = ", ".join(f'"{mode}"' for mode in MODES)


class ChosenModes(NamedTuple):
    """The mode of each image, and whether it is "given", from the "file" or the "contrast".

    An image `is_negative` if its lines have the opposite contrast to that of its mode.
    """

    modes: list[str]
    sources: list[str]
    is_negative: list[bool]


def checked_modes(mode: Any, count: int) -> list[str | None]:
    """Return the argument ``mode`` with an entry for each image; None where it is not given."""
    is_list = np.iterable(mode) and not isinstance(mode, str)
    entries = list(mode) if is_list else [mode] * count
    modes = [None if entry is None else str(entry).strip().upper() for entry in entries]
    if len(modes) != count or not set(modes) <= {None, *MODES}:
        raise ValueError(
            f"mode={mode!r} was given for {count} images. Give one of {CHOICES}, or a list with "
            "one of them for each image."
        )
    return modes


def read_possible_modes(signal: Signal2D) -> list[str]:
    """Return the modes that the metadata of an image allow, the likeliest first."""
    if signal.axes_manager.navigation_dimension > 1:
        return ["BF-STEM"]
    modes = ["BF-STEM", "BF-TEM", "ADF-STEM", "WB-TEM", "DF-TEM"]
    if (illumination := read_illumination(signal)) in ("TEM", "STEM"):
        modes = [mode for mode in modes if is_scanned(mode) == (illumination == "STEM")]
    tags = signal.original_metadata
    labels = [signal.metadata.get_item("General.title"), tags.get_item("BinaryResult.Detector")]
    # Velox says "BrightField" whenever the beam is untilted, wherever the aperture is.
    if tags.get_item("Optics.TemOperatingSubMode") == "DarkField":
        labels.append("dark field")
    # The name of the file counts last, and not if it lists detectors of both polarities.
    for name in sources_of(signal)[:1]:
        polarities = {frozenset(map(has_dark_lines, each)) for each in _find_words(name)}
        if not polarities >= {frozenset([True]), frozenset([False])}:
            labels.append(name)
    for label in labels:
        for allowed in _find_words(str(label)):
            modes = [mode for mode in allowed if mode in modes] or modes
    return modes


def _find_words(label: str) -> list[tuple[str, ...]]:
    """Return the modes that are allowed by each of the `WORDS` in a label."""
    return [
        allowed
        for word, allowed in WORDS.items()
        if re.search(f"(?<![a-z])({word})(?![a-z])", label, re.IGNORECASE)
    ]


def choose_modes(
    signals: Sequence[Signal2D],
    images: Sequence[RecordedImage],
    typed: Sequence[str | None],
    has_probe: bool,
    polarity: str = AUTOMATIC,
    device: str | None = None,
) -> ChosenModes:
    """Return the modes of a series, and warn of those that are guessed or look wrong."""
    candidates = [
        [mode] if mode else read_possible_modes(signal)
        for mode, signal in zip(typed, signals, strict=True)
    ]
    expected = [_expect_dark_lines(modes) for modes in candidates]
    is_stated = polarity != AUTOMATIC
    if is_stated:
        measured = [Polarity(polarity == DARK, 1.0 if polarity == DARK else -1.0)] * len(images)
    else:
        measured = in_threads(
            lambda image: find_polarity(image.intensity, image.is_valid, device), images
        )

    chosen = ChosenModes([], [], [])
    doubts: dict[str, list[str]] = {}
    for index, modes in enumerate(candidates):
        is_open = expected[index] is None
        alike = [each for each, e in zip(measured, expected, strict=True) if e == expected[index]]
        is_dark, doubt = _choose_polarity(measured[index], alike, expected[index])
        if is_open:
            modes = [mode for mode in modes if has_dark_lines(mode) == is_dark]
        mode = next((mode for mode in modes if is_scanned(mode) == has_probe), modes[0])
        is_negative = is_dark != has_dark_lines(mode)
        chosen.modes.append(mode)
        chosen.sources.append("given" if typed[index] else "contrast" if is_open else "file")
        chosen.is_negative.append(is_negative)

        if is_negative and not is_stated:
            looks = DARK if is_dark else BRIGHT
            reason = f"but the lines seem to be {looks}, as in a negative, and are inverted"
        elif doubt:
            reason = doubt
        elif is_open and not is_dark and not is_stated:
            reason = "because the lines seem to be bright"
        elif not has_probe and len(set(map(is_scanned, modes))) > 1:
            reason = "because neither the files nor a convergence_angle tell of a probe"
        else:
            continue
        doubts.setdefault(f"{mode}, {reason}", []).append(images[index].name)

    for doubt, names in doubts.items():
        subject = "all images" if len(names) == len(images) else ", ".join(names)
        warnings.warn(
            f"The mode of {subject} is taken to be {doubt}. If that is wrong, give the "
            f"right mode, once or for each image: {CHOICES}. The look of the lines is stated by "
            'polarity="dark" or "bright".',
            ImageQualityWarning,
            stacklevel=4,
        )
    return chosen


def _expect_dark_lines(modes: Sequence[str]) -> bool | None:
    """Return whether all possible modes of an image have dark lines; None if they differ."""
    polarities = set(map(has_dark_lines, modes))
    return polarities.pop() if len(polarities) == 1 else None


def _choose_polarity(
    own: Polarity, alike: Sequence[Polarity], expected: bool | None
) -> tuple[bool, str]:
    """Return whether the lines of an image are dark, and any doubt of that in words.

    A distinct image decides for itself. Next come the images whose modes are `alike`, itself
    included, and then the polarity that is `expected` of its mode.
    """
    if own.is_distinct:
        return own.is_dark, ""
    common = combine_polarities(alike)
    if common.balance and not common.is_doubtful:
        is_opposite = own.balance * common.balance < 0 and not own.is_doubtful
        doubt = "as that of the other images, but the contrast seems to be the opposite"
        return common.is_dark, doubt if is_opposite else ""
    is_dark = common.is_dark if expected is None else expected
    is_unsupported = common.is_doubtful and (expected is None or common.is_dark != expected)
    doubt = "but the contrast does not tell whether the lines are dark or bright"
    return is_dark, doubt if is_unsupported else ""
