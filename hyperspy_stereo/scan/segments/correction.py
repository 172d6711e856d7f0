"""Decides how much of the arrangement that some images show replaces the given one."""

from __future__ import annotations

from enum import StrEnum, auto
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.geometry.views import rotate_incidence
from hyperspy_stereo.runtime.doubts import Doubt, DoubtCode, report_doubt, report_doubts
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.same_contrast import MIN_SAME_LIKENESS, kikuchi_from_images
from hyperspy_stereo.scan.segments.orders import Arrangement

MAX_ADJUSTMENT_DEG = 45.0  # after a larger correction, the given azimuths tell no side
MIN_LEAD = 2.0  # in significant differences, to overrule a rotation or to tell the focus's side
SIDE_UNKNOWN = Doubt(
    "The depth may be mirrored: the images fit this rotation of the detector and the opposite one "
    "alike. Give from_segments(defocus_sign=1) if the specimen lies beyond the focus of the probe "
    "(overfocus), and -1 if it lies before it.",
    CalibrationWarning,
    DoubtCode.FOCUS_SIDE_UNKNOWN,
)

SEEMS_UNDERFOCUSED = Doubt(
    "The depth may be mirrored: with the given azimuths, the specimen lies before the focus. If it "
    "does (underfocus), give from_segments(defocus_sign=-1); otherwise the azimuths are off by "
    "180°, which defocus_sign=1 corrects.",
    CalibrationWarning,
    DoubtCode.FOCUS_SIDE_UNKNOWN,
)

MIN_SEGMENTS_FOR_BAND = 8  # with fewer, the likeness of opposite segments tells the band better


class Source(StrEnum):
    """Where the azimuths of segments come from, as ``Stereo.SegmentGeometry.source`` says."""

    OPEN = auto()  # only the layout was given, and the rotation is still to be measured
    GIVEN = auto()  # and not compared with the images, or these could not tell
    CONFIRMED = auto()
    CORRECTED = auto()
    MEASURED = auto()


class Correction(NamedTuple):
    """Image ``order[n]`` has the direction of segment n, rotated by `rotation` degrees."""

    order: np.ndarray
    rotation: float
    source: Source


def choose_measured(
    arrangement: Arrangement, incidence: np.ndarray, sign: int | None
) -> Correction:
    """Return the arrangement of segments whose rotation was not given, and warn if it is unsure."""
    rotation = arrangement.rotation + (180 if sign == -1 else 0)
    measured = Correction(arrangement.order, rotation, Source.MEASURED)
    if min(arrangement.significance, arrangement.rotation_lead) < 1 or arrangement.lead < 0.5:
        report_doubt(
            "The images hardly tell the rotation and the order of the segments, and the depths "
            f"may be wrong. {_describe(measured, incidence)} Focus further from the specimen, or "
            "give from_segments(azimuths=...) from such a recording.",
            CalibrationWarning,
            DoubtCode.ROTATION_UNCERTAIN,
        )
    elif changes := _name_new_orders(arrangement):
        report_doubt(
            "The images are not listed ring by ring from the centre, and from x towards y: "
            f"{' and '.join(changes)}. {_describe(measured, incidence)}",
            CalibrationWarning,
        )
    _warn_of_side(arrangement, sign)
    return measured


def choose_correction(
    arrangement: Arrangement,
    incidence: np.ndarray,
    sign: int | None,
    tolerance: float,
    expects_overfocus: bool,
) -> Correction:
    """Return as much of an arrangement as its images are sure of, and warn of any change.

    `sign` is the given side of the focus. A rotation below `tolerance` degrees is not corrected.
    """
    rotation = arrangement.rotation + (180 if sign == -1 else 0)
    changes = _name_new_orders(arrangement)
    offset = (rotation + 90) % 180 - 90
    lead = min(arrangement.lead_over(0), arrangement.lead_over(180))
    # Positive if the given azimuths put the specimen beyond the focus.
    side = arrangement.lead_over(180) - arrangement.lead_over(0)
    if arrangement.are_sectors_reordered:
        needs_side = True
    elif abs(offset) > tolerance and lead > MIN_LEAD:
        needs_side = True
        if not _shows_side(arrangement) or (sign is None and not expects_overfocus):
            needs_side, rotation = abs(offset) > MAX_ADJUSTMENT_DEG, offset
        changes.append(f"the rotation is off by {(rotation + 180) % 360 - 180:.0f}°")
    elif sign is not None and sign * side < -MIN_LEAD:
        needs_side, rotation = False, 180.0
        changes.append(f"the rotation is off by 180°, if defocus_sign={sign} is true")
    else:
        needs_side, rotation = False, 0.0
        if sign is None and expects_overfocus and side < -MIN_LEAD:
            report_doubts([SEEMS_UNDERFOCUSED])
    if not changes:
        return Correction(np.arange(len(incidence)), 0.0, Source.CONFIRMED)
    corrected = Correction(arrangement.order, rotation, Source.CORRECTED)
    report_doubt(
        f"The images do not fit the given azimuths and radii: {' and '.join(changes)}. "
        f"{_describe(corrected, incidence)} To keep yours, give "
        "from_segments(check_geometry=False).",
        CalibrationWarning,
    )
    if needs_side:
        _warn_of_side(arrangement, sign)
    return corrected


def guess_band(images: np.ndarray, incidence: np.ndarray, likeliest: float | None) -> float | None:
    """Return the azimuth of the Kikuchi band that some segments show, if they show one."""
    by_likeness, likeness = kikuchi_from_images(images, incidence)
    if by_likeness is None and likeness >= MIN_SAME_LIKENESS:  # all directions show the same
        return None
    guesses = [likeliest, by_likeness]
    if len(images) < MIN_SEGMENTS_FOR_BAND:
        guesses.reverse()
    band = next((guess % 180 for guess in guesses if guess is not None), None)
    if band is not None:
        warn_of_guessed_band(band)
    return band


def _describe(correction: Correction, incidence: np.ndarray) -> str:
    """Return the directions that some images are given, as a sentence."""
    x, y = rotate_incidence(incidence, correction.rotation)[np.argsort(correction.order)].T
    azimuths = np.degrees(np.arctan2(y, x)) % 360
    text = f"They are taken to lie at the azimuths {np.rint(azimuths).astype(int).tolist()}"
    radii = np.rint(np.hypot(x, y)).astype(int)
    if np.ptp(radii):
        text += f", and {radii.tolist()} mrad from the axis"
    return f"{text}."


def _name_new_orders(arrangement: Arrangement) -> list[str]:
    changes = []
    if arrangement.are_sectors_reordered:
        changes.append("the order of the segments is different")
    if arrangement.are_rings_reordered:
        changes.append("the order of the rings is different")
    return changes


def _shows_side(arrangement: Arrangement) -> bool:
    """Return whether the specimen lies clearly on one side of the focus."""
    return arrangement.lead_over(arrangement.rotation + 180) >= 1


def _warn_of_side(arrangement: Arrangement, sign: int | None) -> None:
    if sign is None:
        report_doubts([SIDE_UNKNOWN])
    elif not _shows_side(arrangement):
        report_doubt(
            "The depth may be mirrored: the specimen lies too near the focus for defocus_sign "
            "to decide the rotation of the detector. Give from_segments(azimuths=...) from a "
            "recording with more defocus.",
            CalibrationWarning,
            DoubtCode.FOCUS_SIDE_UNKNOWN,
        )


def warn_of_guessed_band(azimuth: float) -> None:
    """Say that the direction of the Kikuchi band was not given."""
    report_doubt(
        f"The Kikuchi band is taken to run at {azimuth:.0f}° in the images. That guess can be far "
        "off, which spoils the depths: give from_segments(kikuchi=...), the azimuth of g plus 90°, "
        "or call calibrate_kikuchi() on the scan.",
        CalibrationWarning,
    )
