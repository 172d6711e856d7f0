"""The imaging mode of each image: as it was typed, from its file, or from the contrast."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple

from hyperspy_stereo.engines.multiview.recorded import RecordedImage
from hyperspy_stereo.image.inputs.modes import (
    CHOICES,
    expect_dark_lines,
    has_dark_lines,
    is_scanned,
    read_possible_modes,
)
from hyperspy_stereo.lines.detection.detector import load_detector
from hyperspy_stereo.lines.detection.passes import Passes
from hyperspy_stereo.lines.detection.polarity import (
    AUTOMATIC,
    BRIGHT,
    DARK,
    Polarity,
    combine_polarities,
)
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D


class ChosenModes(NamedTuple):
    """The mode of each image, and whether it is "given", from the "file" or the "contrast".

    An image `is_negative` if its lines have the opposite contrast to that of its mode.
    """

    modes: list[str]
    sources: list[str]
    is_negative: list[bool]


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
    expected = [expect_dark_lines(modes) for modes in candidates]
    is_stated = polarity != AUTOMATIC
    if is_stated:
        measured = [Polarity(polarity == DARK, 1.0 if polarity == DARK else -1.0)] * len(images)
    else:
        network = load_detector(device=device).network
        passes = [Passes(image.intensity, image.is_valid, network) for image in images]
        measured = in_threads(Passes.find_polarity, passes)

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
        report_doubt(
            f"The mode of {subject} is taken to be {doubt}. If that is wrong, give the "
            f"right mode, once or for each image: {CHOICES}. The look of the lines is stated by "
            'polarity="dark" or "bright".',
            ImageQualityWarning,
        )
    return chosen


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
