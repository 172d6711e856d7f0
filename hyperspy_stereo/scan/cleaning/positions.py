"""The part of the cleaning that concerns the positions of a scan: dose, order and vacuum."""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, ImageQualityWarning
from hyperspy_stereo.scan.cleaning import scan_faults
from hyperspy_stereo.scan.cleaning.current import dose
from hyperspy_stereo.scan.cleaning.current.hum import find_hum
from hyperspy_stereo.scan.cleaning.record import Cleaning
from hyperspy_stereo.scan.cleaning.survey import Survey
from hyperspy_stereo.scan.dead_pixels import describe_lost_frames, lost_frames

SCATTERING_RADIUS = 1.1  # disc radii
SWITCH_OFF = "calibrate_disc(clean=False) leaves the data as they are."


def with_scan_faults(
    cleaning: Cleaning, survey: Survey, bad: np.ndarray, radii: np.ndarray, notes: list[str]
) -> Cleaning:
    """Add what the thumbnails tell about dose, order and vacuum."""
    reader = survey.reader
    # What bad pixels and the dark level add is the same in every pattern.
    mean = np.nan_to_num(survey.mean)
    static = reader.binned(np.where(bad, mean, cleaning.dark_level))
    usable = np.isfinite(survey.thumbnails).all(axis=(0, 1)) & (reader.binned(~bad) > 0)
    # Hot pixels are not: they are cut off at the ceiling in some patterns, and not in others.
    usable &= reader.binned(bad & (mean > mean[~bad].max())) == 0

    def counts_in(bins: np.ndarray) -> np.ndarray:
        return survey.thumbnails[:, :, bins] - static[bins].astype(np.float32)

    thumbnails = counts_in(usable & (reader.binned(radii < 1) > 0))
    beyond = usable & (reader.binned(radii < SCATTERING_RADIUS) == 0)
    bright_field = thumbnails.sum(axis=2)
    cleaning = replace(cleaning, bright_field=bright_field, dose=np.ones_like(bright_field))
    lost = lost_frames(bright_field[None])
    if lost[0].all() or lost[-1].all():  # the scan was cut short; others are noticed in the views
        report_doubt(describe_lost_frames(lost), ImageQualityWarning)
    if min(bright_field.shape) < scan_faults.MIN_SIDE or not np.median(bright_field) > 0:
        return cleaning

    views = np.moveaxis(thumbnails, 2, 0)
    scattered = counts_in(beyond).sum(axis=2) if beyond.any() else None
    hum = _dose_by_hum(thumbnails, scattered, notes)
    cleaning = replace(cleaning, dose=hum * _dose_by_row(thumbnails / hum[..., None], notes))
    cleaning = _with_order(cleaning, cleaning.corrected(views), notes)
    cleaning = _without_stray_frames(cleaning, views, notes)
    cleaning = _with_dose_by_position(cleaning, views, scattered, notes)
    even_bright_field = cleaning.corrected(bright_field)
    if streaks := dose.streak_contrast(even_bright_field):
        notes.append(f"Streaks of {streaks:.1%} remain along the rows.")
        advice = "The current may jump within rows, and lines along x may be false; flash the tip."
        report_doubt(f"{notes[-1]} {advice}", ImageQualityWarning)
    if scattered is not None:
        scattered = cleaning.corrected(scattered)
    vacuum = scan_faults.find_vacuum(even_bright_field, scattered)
    if not vacuum.any():
        return cleaning
    notes.append(f"{vacuum.mean():.0%} of the scan is vacuum, which does not count in a density.")
    return replace(cleaning, vacuum=cleaning.in_order(vacuum))


def _dose_by_hum(
    thumbnails: np.ndarray, scattered: np.ndarray | None, notes: list[str]
) -> np.ndarray:
    """Return the dose (Ny, Nx) that hum gives; ones if there is none, or it is in doubt."""
    hum, steady = find_hum(thumbnails, scattered), np.ones(thumbnails.shape[:2], np.float32)
    if hum is None:
        return steady
    swing = f"by {np.sqrt(2) * hum.dose.std():.1%} every {hum.period:.1f} positions"
    if hum.is_confirmed:
        notes.append(f"The dose swings {swing}, like mains hum in the current; it is divided out.")
        return hum.dose.astype(np.float32)
    notes.append(f"The whole disc swings {swing}, which is left as it is.")
    report_doubt(
        f"{notes[-1]} It may be a regular specimen, or mains hum in the current, which hides "
        "lines. Electrons beyond the disc would tell: record with a shorter camera length.",
        ImageQualityWarning,
    )
    return steady


def _dose_by_row(thumbnails: np.ndarray, notes: list[str]) -> np.ndarray:
    """Return the dose (Ny, Nx) that jumps within rows, flicker between them and flyback give."""
    within_rows = dose.dose_within_rows(thumbnails).astype(np.float32)
    n_jumps = int(np.count_nonzero(np.diff(within_rows, axis=1)))
    if n_jumps:
        thumbnails = thumbnails / within_rows[..., None]
        notes.append(f"The current jumps within rows, {n_jumps} times; it is divided out.")
        report_doubt(f"{notes[-1]} {SWITCH_OFF}", ImageQualityWarning)
    by_row = dose.row_dose(thumbnails, is_unsteady=n_jumps > 0)[:, None].astype(np.float32)
    if (by_row != 1).any():
        notes.append(f"The dose changes from row to row by {by_row.std():.1%}; it is divided out.")
    is_flyback = dose.flyback_columns(thumbnails.sum(axis=2) / by_row)
    if is_flyback.any():
        columns = ", ".join(str(column) for column in np.flatnonzero(is_flyback))
        notes.append(f"Flyback changes the dose of column {columns}, which copies its neighbour.")
    return np.where(is_flyback, np.float32(np.nan), by_row * within_rows)


def _with_order(cleaning: Cleaning, views: np.ndarray, notes: list[str]) -> Cleaning:
    """Put a serpentine scan in order, and warn if its views (K, Ny, Nx) have a wrong shape."""
    thumbnails, (n_rows, n_columns) = np.moveaxis(views, 0, 2), views.shape[1:]
    if scan_faults.is_serpentine(thumbnails):
        cleaning = replace(cleaning, reversed_rows=np.arange(n_rows) % 2 == 1)
        notes.append("The scan is serpentine: every second row runs backwards, and is reversed.")
        advice = "If it is the first row that runs backwards, the result is mirrored along x."
    elif scan_faults.is_serpentine(thumbnails.swapaxes(0, 1)):
        cleaning = replace(cleaning, reversed_columns=np.arange(n_columns) % 2 == 1)
        notes.append("The scan is serpentine: every second column runs upwards, and is reversed.")
        advice = "If it is the first column that runs upwards, the result is mirrored along y."
    elif (row_length := scan_faults.true_row_length(thumbnails)) is not None:
        notes.append(
            f"The shape of the scan seems wrong: neighbouring rows of {n_columns} positions have "
            f"nothing in common, but rows of {row_length} would."
        )
        shape = row_length, n_rows * n_columns // row_length
        advice = f"Load it with hyperspy_stereo.load(..., navigation_shape={shape})."
    else:
        return cleaning
    report_doubt(f"{notes[-1]} {advice}", CalibrationWarning)
    return cleaning


def _without_stray_frames(cleaning: Cleaning, views: np.ndarray, notes: list[str]) -> Cleaning:
    """Let neighbours stand in for the frames of the flyback in recorded views (K, Ny, Nx)."""
    thumbnails = np.moveaxis(cleaning.corrected(views), 0, 2)
    columns = scan_faults.stray_columns(thumbnails)
    rows = scan_faults.stray_columns(thumbnails.swapaxes(0, 1))
    if not (columns.any() or rows.any()):
        return cleaning
    places = [
        f"{name} {', '.join(map(str, np.flatnonzero(is_stray)))}"
        for name, is_stray in (("column", columns), ("row", rows))
        if is_stray.any()
    ]
    notes.append(
        f"The frames of {' and '.join(places)} do not continue the image, like those of a flyback, "
        "and copy their neighbours."
    )
    advice = f"Crop them by s.inav[{_sound_range(columns)}, {_sound_range(rows)}]."
    report_doubt(f"{notes[-1]} {advice}", ImageQualityWarning)
    is_stray = cleaning.in_order(columns | rows[:, None])
    assert cleaning.dose is not None  # that of the rows is known
    return replace(cleaning, dose=np.where(is_stray, np.float32(np.nan), cleaning.dose))


def _sound_range(is_stray: np.ndarray) -> str:
    """Return the slice, as it is typed, that leaves out the stray ends of an axis."""
    sound = np.flatnonzero(~is_stray)
    return f"{sound[0] or ''}:{sound[-1] + 1 if is_stray[-1] else ''}"


def _with_dose_by_position(
    cleaning: Cleaning, views: np.ndarray, scattered: np.ndarray | None, notes: list[str]
) -> Cleaning:
    """Divide out the flicker of recorded views (K, Ny, Nx), unless it is the specimen's."""
    thumbnails = np.moveaxis(cleaning.corrected(views), 0, 2)
    flicker = dose.position_dose(thumbnails).astype(np.float32)
    if (flicker == 1).all():
        return cleaning
    is_current = dose.is_current(
        flicker, None if scattered is None else cleaning.corrected(scattered)
    )
    if is_current is False:
        return cleaning
    notes.append(f"The dose changes between positions by {flicker.std():.1%}; it is divided out.")
    if is_current is None:
        report_doubt(
            f"{notes[-1]} A rough specimen would look the same, as too few electrons beyond the "
            f"disc were recorded to tell it from a flickering current. {SWITCH_OFF}",
            ImageQualityWarning,
        )
    return replace(cleaning, dose=cleaning.dose * cleaning.in_order(flicker))
