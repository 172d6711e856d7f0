"""The imaging modes in which dislocations are recorded."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.files.stated.microscope_tags import read_illumination
from hyperspy_stereo.runtime.provenance import sources_of

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

MODES = ("BF-STEM", "ADF-STEM", "BF-TEM", "DF-TEM", "WB-TEM")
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


def has_dark_lines(mode: str) -> bool:
    """Return whether dislocations are darker than their background in an imaging mode."""
    return mode in ("BF-STEM", "BF-TEM")


def is_scanned(mode: str) -> bool:
    """Return whether an imaging mode scans a convergent probe."""
    return mode in ("BF-STEM", "ADF-STEM")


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


def expect_dark_lines(modes: Sequence[str]) -> bool | None:
    """Return whether all possible modes of an image have dark lines; None if they differ."""
    polarities = set(map(has_dark_lines, modes))
    return polarities.pop() if len(polarities) == 1 else None
