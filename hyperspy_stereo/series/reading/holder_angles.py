"""The holder's α and β of each recording: as they were typed, or from the files."""

from __future__ import annotations

from collections.abc import Sequence
from numbers import Real
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from hyperspy_stereo.engines.multiview.notes.notes import one_per_image
from hyperspy_stereo.files.stated.stage_tilts import TILT_TOLERANCE_DEG, read_stage, read_stages
from hyperspy_stereo.lines.series.names import list_images
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

ASK_FOR_BETA = "For a double-tilt holder, give β in holder_angles or in the column 'beta'."


class HolderAngles(NamedTuple):
    """The angles of a series, and what is uncertain about them.

    Attributes
    ----------
    angles : list
        (α, β) of each recording in degrees; None where an angle is missing.
    sources : list of str
        "given" or "file" for each recording, followed by ", β assumed" where β is taken as 0.
    hints : list of str
        Sentences that may explain why the angles are missing, or fit nothing.
    is_doubtful : bool
        Whether the hints deserve a warning even if the angles fit.
    """

    angles: list[Any]
    sources: list[str]
    hints: list[str]
    is_doubtful: bool


def complete_holder_angles(
    signals: Sequence[Signal2D], names: Sequence[str], typed: Any
) -> HolderAngles:
    """Fill the gaps of the `typed` angles from the files, and warn where the two differ."""
    entries = one_per_image(typed, "holder_angles", len(signals))
    given = np.array([_read_entry(*each) for each in zip(entries, names, strict=True)])
    stated = read_stages(signals)
    _warn_of_contradictions(given, stated, names)
    angles = np.where(np.isnan(given), stated, given)
    is_read = np.isnan(given) & np.isfinite(stated)

    # An empty β among typed ones was forgotten; α alone stands for a single-tilt holder.
    is_missing, lacks_beta = np.isnan(angles).T
    if np.isfinite(given[:, 1]).any():
        is_missing |= lacks_beta & [np.size(entry) == 2 for entry in entries]
    is_assumed = lacks_beta & ~is_missing
    angles[is_assumed, 1] = 0
    is_doubtful = (is_assumed & is_read[:, 0]).any() or (is_assumed.any() and not lacks_beta.all())

    hints = []
    if np.isnan(stated).all() and np.isnan(given).any() and read_stage(signals[0])[0] is not None:
        hints.append("All files state the same tilt, so the stage seems not to have been read out.")
    if is_assumed.any():
        hints.append(
            f"The files and the acquisition table have no β for {list_images(names, is_assumed)}, "
            f"so it is taken as 0, as in a single-tilt holder. {ASK_FOR_BETA}"
        )
    elif (angles[:, 1] == 0).all() and (stated[:, 1] == 0).all():
        hints.append(f"All files state a β of 0, as of a single-tilt holder. {ASK_FOR_BETA}")
    if (is_zero := is_read.all(axis=1) & (stated == 0).all(axis=1)).any():
        hints.append(
            f"α and β of {list_images(names, is_zero)} are exactly 0, as when the stage is not "
            "read out."
        )
    sources = np.where(is_read.any(axis=1), "file", "given") + np.where(
        is_assumed, ", β assumed", ""
    )
    pairs = [None if np.isnan(pair).any() else tuple(pair) for pair in angles.tolist()]
    return HolderAngles(pairs, sources.tolist(), hints, bool(is_doubtful))


def _read_entry(entry: Any, name: str) -> np.ndarray:
    """Return the typed α and β of one recording; NaN where they are None."""
    angles = np.array(entry, object).ravel().tolist()
    numbers = [angle for angle in angles if angle is not None]
    are_numbers = all(isinstance(angle, Real) for angle in numbers) and np.isfinite(numbers).all()
    if len(angles) not in (1, 2) or not are_numbers:
        raise ValueError(
            f"holder_angles has {entry!r} for {name}: give (α, β) in degrees, or α alone for a "
            "single-tilt holder."
        )
    return np.array([*angles, None][:2], float)


def _warn_of_contradictions(given: np.ndarray, stated: np.ndarray, names: Sequence[str]) -> None:
    # Files have zeros for an axis, or for a whole stage, that was not read out.
    is_zero = np.nan_to_num(stated) == 0
    is_unread = is_zero.all(axis=0) | (stated == 0).all(axis=1, keepdims=True)
    differs = (np.abs(given - stated) > TILT_TOLERANCE_DEG) & ~is_unread
    contradictions = [
        f"{'αβ'[axis]} of {names[index]} is {stated[index, axis]:g}°, not {given[index, axis]:g}°"
        for index, axis in np.argwhere(differs)
    ]
    if contradictions:
        report_doubt(
            f"The given holder_angles are used, but in the files {'; '.join(contradictions)}. "
            "Check the order of the images.",
            CalibrationWarning,
        )
