"""The imaging mode of each image: as it was typed, from its file, or from the contrast."""

from __future__ import annotations

import re
import warnings
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from hyperspy_stereo.image.modes import MODES, has_dark_lines, is_scanned
from hyperspy_stereo.multiview.preparing import binned, binning_for, bright_to_dark
from hyperspy_stereo.multiview.recorded import RecordedImage
from hyperspy_stereo.provenance import sources_of
from hyperspy_stereo.series.reading.tags import read_illumination
from hyperspy_stereo.threads import in_threads
from hyperspy_stereo.warning_classes import ImageQualityWarning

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
# Ratios of bright to dark details, or their inverses.
SERIES_RATIO = 1.25  # from which the mean of a series tells its polarity
NEGATIVE_RATIO = 1.3  # the same against a known mode
IMAGE_RATIO = 2.0  # the same for one image; measured bright-field images have 0.3 to 1.6
OUTLIER_RATIO = 2.0  # between one image and the median of its series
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
) -> ChosenModes:
    """Return the modes of a series, and warn of those that are guessed or look wrong."""
    candidates = [
        [mode] if mode else read_possible_modes(signal)
        for mode, signal in zip(typed, signals, strict=True)
    ]
    log_ratios = np.log(in_threads(_measure_polarity, images))
    is_open = np.array([len(set(map(has_dark_lines, modes))) > 1 for modes in candidates])
    common = float(log_ratios[is_open].mean()) if is_open.any() else 0.0
    # Bright field is the commoner, so that it is taken in doubt.
    is_series_dark = common < np.log(SERIES_RATIO)

    chosen = ChosenModes([], [], _find_negatives(candidates, log_ratios))
    doubts: dict[str, list[str]] = {}
    for index, modes in enumerate(candidates):
        is_distinct = abs(log_ratios[index]) > np.log(IMAGE_RATIO)
        looks_dark = log_ratios[index] < 0 if is_distinct else is_series_dark
        if is_open[index]:
            modes = [mode for mode in modes if has_dark_lines(mode) == looks_dark]
        mode = next((mode for mode in modes if is_scanned(mode) == has_probe), modes[0])
        chosen.modes.append(mode)
        chosen.sources.append("given" if typed[index] else "contrast" if is_open[index] else "file")

        if chosen.is_negative[index]:
            looks = "bright" if has_dark_lines(mode) else "dark"
            reason = f"but the lines seem to be {looks}, as in a negative, and are inverted"
        elif is_distinct and looks_dark != has_dark_lines(mode):
            reason = f"but the lines seem to be {'dark' if looks_dark else 'bright'}"
        elif is_open[index] and not is_distinct and _is_opposite(log_ratios, index, looks_dark):
            reason = "as that of the other images, but the contrast seems to be the opposite"
        elif is_open[index] and not looks_dark:
            reason = "because the lines seem to be bright"
        elif is_open[index] and not is_distinct and common > 0:
            reason = "but the contrast does not tell whether the lines are dark or bright"
        elif not has_probe and len(set(map(is_scanned, modes))) > 1:
            reason = "because neither the files nor a convergence_angle tell of a probe"
        else:
            continue
        doubts.setdefault(f"{mode}, {reason}", []).append(images[index].name)

    for doubt, names in doubts.items():
        subject = "all images" if len(names) == len(images) else ", ".join(names)
        warnings.warn(
            f"The mode of {subject} is taken to be {doubt}. If that is wrong, give the "
            f"right mode, once or for each image: {CHOICES}.",
            ImageQualityWarning,
            stacklevel=4,
        )
    return chosen


def _is_opposite(log_ratios: np.ndarray, index: int, is_dark: bool) -> bool:
    """Return whether one image leans away from a polarity, and far from the other images."""
    against = log_ratios if is_dark else -log_ratios
    excess = against[index] - np.median(np.delete(against, index))
    return bool(against[index] > 0 and excess > np.log(OUTLIER_RATIO))


def _find_negatives(candidates: Sequence[Sequence[str]], log_ratios: np.ndarray) -> list[bool]:
    """Return which images are negatives; those whose modes have one polarity decide together."""
    is_negative = np.zeros(len(candidates), bool)
    for is_dark, sign in ((True, 1), (False, -1)):
        is_meant = [set(map(has_dark_lines, modes)) == {is_dark} for modes in candidates]
        if any(is_meant):
            against_mode = sign * log_ratios[is_meant]
            are_most_negative = np.median(against_mode) > np.log(NEGATIVE_RATIO)
            is_negative[is_meant] = are_most_negative & (against_mode > -np.log(IMAGE_RATIO))
    return is_negative.tolist()


def _measure_polarity(image: RecordedImage) -> float:
    binning = binning_for(image.intensity.shape, image.step)
    return bright_to_dark(binned(image.intensity, binning), binned(image.is_valid, binning) > 0.5)
