"""The scans of a series help each other to be indexed, with the holder's angles if known."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import combinations
from typing import Any

import numpy as np

from hyperspy_stereo.crystal.one_grain import MAX_TILT_DEG
from hyperspy_stereo.crystal.strong_reflections import is_faint
from hyperspy_stereo.files.stated.stage_tilts import angle_between
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.calibration.rollback import Snapshot
from hyperspy_stereo.scan.indexing.hints import MAX_OFF_BAND_DEG, band_reflection
from hyperspy_stereo.scan.indexing.in_grain import Grain, index_as_one_grain
from hyperspy_stereo.series.reading.holder_angles import complete_holder_angles
from hyperspy_stereo.series.scans.calibrating import Member


def read_holder_tilts(scans: Sequence[Any], names: Sequence[str], typed: Any) -> np.ndarray:
    """Return the degrees (n, n) between any two scans by the holder; NaN where it is not known."""
    angles = complete_holder_angles(scans, names, typed).angles
    tilts = np.full((len(scans), len(scans)), np.nan)
    known = [number for number, entry in enumerate(angles) if entry is not None]
    for one, other in combinations(known, 2):
        if angles[one] != angles[other]:  # else the stage was not read out
            tilts[one, other] = tilts[other, one] = angle_between(angles[one], angles[other])
    return tilts


def index_together(members: Sequence[Member], tilts: np.ndarray) -> list[Member]:
    """Return the scans with orientations of one grain, and warn where the holder disagrees."""
    numbers = [member.number for member in members]
    solutions = index_as_one_grain(
        [member.solution for member in members],
        [member.hints for member in members],
        tilts[np.ix_(numbers, numbers)],
    )
    members = [
        replace(member, solution=each) for member, each in zip(members, solutions, strict=True)
    ]
    for one, other in combinations([each for each in members if each.solution.is_explained], 2):
        _warn_of_other_tilt(one, other, tilts[one.number, other.number])
    return members


def with_band_of_lattice(member: Member) -> Member:
    """Return a scan whose calibrated band is that of a strong reflection, the hinted one if any.

    In a narrow disc, the sharpest stripe may be the line of a weak reflection.
    """
    scan, reflectors, matrix = member.scan, member.solution.reflectors, member.solution.best.matrix
    stereo, material = scan.metadata.Stereo, reflectors.crystal
    if not stereo.has_item("kikuchi_width"):  # the user has given the band
        return member
    hinted = member.hints.g if member.confirms_hinted_g else None
    hkl = band_reflection(reflectors, matrix, hinted, stereo.kikuchi_azimuth)
    if is_faint(material, hkl.tolist()):
        hkl = band_reflection(reflectors, matrix, hinted, None)
    normal = (matrix @ (hkl @ material.reciprocal))[:2]
    azimuth = float(np.degrees(np.arctan2(normal[1], normal[0])) + 90) % 180
    if abs((azimuth - stereo.kikuchi_azimuth + 90) % 180 - 90) <= MAX_OFF_BAND_DEG:
        return member
    report_doubt(
        f"The Kikuchi band was found at {stereo.kikuchi_azimuth:.0f}° on the detector, but the "
        f"indexed crystal has that of g at {azimuth:.0f}°, which is used.",
        CalibrationWarning,
    )
    x, y = stereo.get_item("Disc.stretch", np.eye(2)) @ np.array([-normal[1], normal[0]])
    scan.calibrate_kikuchi(azimuth=float(np.degrees(np.arctan2(y, x))), show_progressbar=False)
    return replace(member, alone=Snapshot(scan))


def _warn_of_other_tilt(one: Member, other: Member, tilt: float) -> None:
    grain = Grain(1.0, one.solution.best.matrix[None], np.array([tilt]))
    material = one.solution.reflectors.crystal
    if tilt < MAX_TILT_DEG and not grain.admits(material, other.solution.best.matrix):
        report_doubt(
            f"The holder's angles put {one.name} and {other.name} {tilt:.1f}° apart, which does "
            "not fit their patterns. The patterns are used: check the angles, and the order of "
            "the scans.",
            CalibrationWarning,
        )
