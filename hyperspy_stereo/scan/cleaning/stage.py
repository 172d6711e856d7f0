"""The stage that cleans a scan before anything judges it: what it finds, and what it corrects."""

from __future__ import annotations

import warnings
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.image.bad_pixels import filled
from hyperspy_stereo.scan.cleaning import detector_faults, dose, scan_faults
from hyperspy_stereo.scan.cleaning.disc_window import foretold_reader
from hyperspy_stereo.scan.cleaning.ellipse import disc_radii, fit_ellipse
from hyperspy_stereo.scan.cleaning.survey import Survey, sample_of, spike_ceiling, survey_scan
from hyperspy_stereo.scan.dead_pixels import (
    describe_lost_frames,
    find_dead_pixels,
    listed,
    lost_frames,
)
from hyperspy_stereo.scan.descan import ScanParts, mean_pattern, moving_disc, parts_of, steady_mean
from hyperspy_stereo.scan.disc import Disc, fit_disc
from hyperspy_stereo.warning_classes import CalibrationWarning, ImageQualityWarning

if TYPE_CHECKING:
    from dask.array import Array

MIN_DESCAN_SIDE = 8  # positions
MAX_BRIGHT_PATTERNS = 0.2  # fraction of the scan above the ceiling; with more it was set too low
MAX_HIDDEN_FRACTION = 0.02  # of the disc; more is worth a warning
SCATTERING_RADIUS = 1.1  # disc radii
SWITCH_OFF = "calibrate_disc(clean=False) leaves the data as they are."
STACKLEVEL = 4  # of the caller of `calibrate_disc`, from a function that `clean_scan` calls


@dataclass(frozen=True, eq=False)
class Cleaning:
    """What is corrected wherever a scan is read; its maps (Ny, Nx) are in the order of recording.

    Attributes
    ----------
    notes : tuple of str
        A sentence for each thing that was found.
    dark_level : float
        What each pixel reads without electrons.
    spike_ceiling : float or None
        Single values above it are replaced; None if the scan has none.
    dose : ndarray or None
        Relative dose that is divided out, NaN at positions that copy their neighbour in the row.
    reversed_rows : (Ny,) bool ndarray or None
        Rows that were recorded from right to left.
    bright_field : ndarray or None
        Counts in the disc as they were recorded.
    vacuum : bool ndarray or None
        Positions without a specimen.
    has_spikes : bool ndarray or None
        Positions whose patterns have values above the ceiling.
    enabled : bool
        False if the user has switched the cleaning off.
    """

    notes: tuple[str, ...] = ()
    dark_level: float = 0.0
    spike_ceiling: float | None = None
    dose: np.ndarray | None = None
    reversed_rows: np.ndarray | None = None
    bright_field: np.ndarray | None = None
    vacuum: np.ndarray | None = None
    has_spikes: np.ndarray | None = None
    enabled: bool = True

    def corrected(self, views: np.ndarray) -> np.ndarray:
        """Return views (..., Ny, Nx) with an even dose, in the order of the positions."""
        if self.dose is not None and (self.dose != 1).any():
            is_replaced = np.isnan(self.dose)
            views = views / np.where(is_replaced, 1, self.dose).astype(np.float32)
            for row in np.flatnonzero(is_replaced.any(axis=1) & ~is_replaced.all(axis=1)):
                bad, good = np.flatnonzero(is_replaced[row]), np.flatnonzero(~is_replaced[row])
                views[..., row, bad] = views[..., row, good[abs(good - bad[:, None]).argmin(1)]]
        return self.in_order(views)

    def in_order(self, views: np.ndarray) -> np.ndarray:
        """Return views (..., Ny, Nx) whose rows all run from left to right."""
        if self.reversed_rows is None:
            return views
        return np.where(self.reversed_rows[:, None], views[..., ::-1], views)

    def without_maps(self) -> Cleaning:
        """Return what still holds for patterns that are no longer a scan."""
        return Cleaning(self.notes, self.dark_level, self.spike_ceiling, enabled=self.enabled)

    def part(self, area: tuple[slice, slice]) -> Cleaning:
        """Return the cleaning of some rows and columns of the scan."""
        maps = {name: value[area] for name, value in vars(self).items() if np.ndim(value) == 2}
        rows = None if self.reversed_rows is None else self.reversed_rows[area[0]]
        return replace(self, **maps, reversed_rows=rows)


@dataclass(frozen=True, eq=False)
class CleanScan:
    """The disc of a scan, and its cleaning.

    Some `bad_pixels` are only too dark or too bright, and show in the mean of the whole scan. They
    are known too late for the pass that keeps the disc, and are made up for by their `response`
    (H, W) to electrons. It is 1 for good pixels, and for those that copy a neighbour when read.
    """

    disc: Disc
    stretch: np.ndarray | None  # see `fit_ellipse`
    descan: np.ndarray | None
    pattern: np.ndarray  # the mean, without dark level and descan
    bad_pixels: np.ndarray
    cleaning: Cleaning
    bin_origin: tuple[int, int] = (0, 0)  # x, y of a corner of the bins, which follow a crop
    response: np.ndarray | None = None


def clean_scan(
    stack: np.ndarray | Array,
    vacuum: np.ndarray | Array | None,
    known_bad: np.ndarray | None,
    descan: bool,
    clean: bool = True,
) -> CleanScan:
    """Find the disc and the faults of a scan in one pass; of a series or a pattern, its disc.

    Without `clean`, the faults only serve to find the disc, and none is corrected or named.
    """
    survey, stuck = _survey(stack, known_bad, clean) if stack.ndim == 4 else (None, None)
    mean = mean_pattern(stack) if survey is None else survey.mean
    source = mean if vacuum is None else mean_pattern(vacuum)
    # A NaN, which often marks a dead pixel, is in the mean if it is in any pattern.
    bad = ~(np.isfinite(mean) & np.isfinite(source))
    if bad.mean() > 0.5:  # not dead pixels, but whole patterns
        _refuse_missing_patterns(
            vacuum if vacuum is not None and np.isfinite(mean).all() else stack
        )
    if known_bad is not None:
        bad |= known_bad
    given_bad = bad.copy()
    notes: list[str] = []
    dark, ceiling = 0.0, None
    if survey is not None:
        _warn_of_saturation(survey, notes)
        bad |= stuck
        limit = survey.reader.ceiling
        dark = detector_faults.dark_level(survey.sample, filled(mean, bad), bad, limit)
        ceiling = _spike_ceiling(survey, notes)
    if dark:
        notes.append(f"A dark level of {dark:.4g} counts is subtracted.")
    is_copied = bad.copy()

    # A vacuum pattern may have had its dark level subtracted already.
    source = filled(source, bad)
    disc = fit_disc(source - dark if vacuum is None else source)
    mean = filled(mean, bad) - dark
    bad |= find_dead_pixels(mean)
    if vacuum is None:  # a shadow would pull on the disc of each part of the scan
        radii = disc_radii(mean.shape, *fit_ellipse(mean, disc))
        bad |= detector_faults.shadows(mean, disc, radii)
    parts = None
    if survey is not None and descan and max(stack.shape[:2]) >= MIN_DESCAN_SIDE:
        parts = parts_of(survey.sums, stack.shape[:2], bad, dark)
    disc, plane = moving_disc(disc, parts, vacuum, filled(mean, bad) if survey else None)
    steady = _steady_pattern(mean, parts, plane, bad)
    disc, stretch = fit_ellipse(steady, disc)
    if stretch is not None:
        excess = np.linalg.cond(stretch) - 1
        notes.append(f"The disc is {excess:.0%} longer than wide; directions are corrected for it.")

    radii = disc_radii(mean.shape, disc, stretch)
    if not clean:
        return CleanScan(disc, None, plane, steady + dark, given_bad, _no_cleaning(survey, radii))
    hidden = detector_faults.shadows(mean, disc, radii)
    if survey is not None:
        hidden |= detector_faults.bright_seams(mean, radii, survey.n_above.size)
    if (hidden & ~bad).any():
        bad |= hidden
        steady = _steady_pattern(mean, parts, plane, bad)
    _note_bad_pixels(bad, radii < 1, disc, notes)
    cleaning = Cleaning(dark_level=dark, spike_ceiling=ceiling)
    if survey is not None:
        cleaning = _with_scan_faults(cleaning, survey, bad, radii, notes)
        if ceiling is not None:
            cleaning = replace(cleaning, has_spikes=survey.n_above > _n_always_above(survey))
    cleaning = replace(cleaning, notes=tuple(notes))
    response = _response(mean, bad, is_copied)
    return CleanScan(disc, stretch, plane, steady, bad, cleaning, response=response)


def _response(mean: np.ndarray, bad: np.ndarray, is_copied: np.ndarray) -> np.ndarray | None:
    """Return what the bad pixels that are not copied count, relative to their neighbours."""
    expected = filled(mean, bad)
    is_scaled = bad & ~is_copied & (expected > 0)
    if not is_scaled.any():
        return None
    response = np.ones(mean.shape, np.float32)
    response[is_scaled] = (mean[is_scaled] / expected[is_scaled]).clip(min=0)
    return response


def _survey(
    stack: np.ndarray | Array, known_bad: np.ndarray | None, clean: bool
) -> tuple[Survey, np.ndarray]:
    """Make the pass over a scan, which keeps the disc of a lazy one; also find its stuck pixels."""
    sample = sample_of(stack)
    ceiling = spike_ceiling(sample, is_counts=stack.dtype.kind != "f")
    stuck = detector_faults.stuck_or_hot_pixels(sample, ceiling)
    disc_reader = None
    if not isinstance(stack, np.ndarray):
        disc_reader = foretold_reader(stack, sample, ceiling, known_bad, stuck, clean)
    return survey_scan(stack, sample, ceiling, disc_reader), stuck


def _no_cleaning(survey: Survey | None, radii: np.ndarray) -> Cleaning:
    cleaning = Cleaning(notes=("The cleaning is switched off.",), enabled=False)
    if survey is None:
        return cleaning
    in_disc = survey.reader.binned(radii < 1) > 0
    bright_field = np.nansum(survey.thumbnails[:, :, in_disc], axis=2)
    return replace(cleaning, bright_field=bright_field, dose=np.ones_like(bright_field))


def _steady_pattern(
    mean: np.ndarray, parts: ScanParts | None, plane: np.ndarray | None, bad: np.ndarray
) -> np.ndarray:
    """Return the mean pattern without bad pixels, and without the smear of a descan."""
    return filled(mean, bad) if parts is None or plane is None else steady_mean(parts, plane, bad)


def _refuse_missing_patterns(frames: np.ndarray | Array) -> None:
    if frames.ndim < 3:
        raise ValueError("The pattern is NaN or infinite nearly everywhere: it shows no disc.")
    finite = np.isfinite(np.asarray(frames.sum(axis=(-2, -1), dtype=np.float64)))
    positions = [tuple(position[::-1]) for position in np.argwhere(~finite).tolist()]
    raise ValueError(
        f"{len(positions)} of {finite.size} patterns contain NaN or infinite values, at the scan "
        f"positions (x, y) {listed(positions)}: give them the values of a neighbour, for example "
        "s.data[y, x] = s.data[y, x - 1], or crop the scan by s.inav."
    )


def _warn_of_saturation(survey: Survey, notes: list[str]) -> None:
    clipped_at, fraction = detector_faults.saturation(survey.sample)
    if fraction:
        notes.append(
            f"The detector is saturated: {fraction:.0%} of the values in the disc read "
            f"{clipped_at:g}, its full scale, and their contrast is lost."
        )
        advice = "Record with a shorter exposure, a lower current or a deeper counter."
        warnings.warn(f"{notes[-1]} {advice}", ImageQualityWarning, stacklevel=STACKLEVEL)


def _n_always_above(survey: Survey) -> int:
    return int(np.all(survey.sample > survey.reader.ceiling, axis=0).sum())


def _spike_ceiling(survey: Survey, notes: list[str]) -> float | None:
    is_bright = survey.n_above > survey.reader.max_spikes
    if is_bright.mean() > MAX_BRIGHT_PATTERNS:
        return None
    n_above = survey.n_above[~is_bright]
    n_spikes = int(np.maximum(n_above - _n_always_above(survey), 0).sum())
    if not n_spikes:
        return None
    notes.append(f"Spikes above {survey.reader.ceiling:.4g} counts are replaced: {n_spikes}.")
    return survey.reader.ceiling


def _note_bad_pixels(bad: np.ndarray, inside: np.ndarray, disc: Disc, notes: list[str]) -> None:
    if n_bad := int(bad[inside].sum()):
        notes.append(f"Dead, stuck or hidden pixels in the disc are not used: {n_bad}.")
    if detector_faults.beyond_repair(bad, disc)[inside].mean() > MAX_HIDDEN_FRACTION:
        warnings.warn(
            f"{bad[inside].mean():.0%} of the disc is hidden by the shadow of a beam stop, a gap "
            "or dead pixels. The other views are used, and may miss lines. Retract the beam stop, "
            "or move the disc onto a clear part of the detector.",
            ImageQualityWarning,
            stacklevel=STACKLEVEL,
        )


def _with_scan_faults(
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
    thumbnails = survey.thumbnails[:, :, usable] - static[usable].astype(np.float32)
    in_disc = (reader.binned(radii < 1) > 0)[usable]
    beyond = (reader.binned(radii < SCATTERING_RADIUS) == 0)[usable]
    bright_field = thumbnails[..., in_disc].sum(axis=2)
    cleaning = replace(cleaning, bright_field=bright_field, dose=np.ones_like(bright_field))
    lost = lost_frames(bright_field[None])
    if lost[0].all() or lost[-1].all():  # the scan was cut short; others are noticed in the views
        warnings.warn(describe_lost_frames(lost), ImageQualityWarning, stacklevel=STACKLEVEL)
    if min(bright_field.shape) < scan_faults.MIN_SIDE or not np.median(bright_field) > 0:
        return cleaning

    views = np.moveaxis(thumbnails, 2, 0)
    cleaning = replace(cleaning, dose=_dose_by_row(thumbnails[..., in_disc], notes))
    cleaning = _with_order(cleaning, cleaning.corrected(views[in_disc]), notes)
    scattered = views[beyond].sum(axis=0) if beyond.any() else None
    cleaning = _with_dose_by_position(cleaning, views[in_disc], scattered, notes)
    even_bright_field = cleaning.corrected(bright_field)
    if streaks := dose.streak_contrast(even_bright_field):
        notes.append(f"Streaks of {streaks:.1%} remain along the rows.")
        advice = "The current may jump within rows, and lines along x may be false; flash the tip."
        warnings.warn(f"{notes[-1]} {advice}", ImageQualityWarning, stacklevel=STACKLEVEL)
    if scattered is not None:
        scattered = cleaning.corrected(scattered)
    vacuum = scan_faults.find_vacuum(even_bright_field, scattered)
    if not vacuum.any():
        return cleaning
    notes.append(f"{vacuum.mean():.0%} of the scan is vacuum, which does not count in a density.")
    return replace(cleaning, vacuum=cleaning.in_order(vacuum))


def _dose_by_row(thumbnails: np.ndarray, notes: list[str]) -> np.ndarray:
    """Return the dose (Ny, Nx) that jumps within rows, flicker between them and flyback give."""
    within_rows = dose.dose_within_rows(thumbnails).astype(np.float32)
    n_jumps = int(np.count_nonzero(np.diff(within_rows, axis=1)))
    if n_jumps:
        thumbnails = thumbnails / within_rows[..., None]
        notes.append(f"The current jumps within rows, {n_jumps} times; it is divided out.")
        warnings.warn(f"{notes[-1]} {SWITCH_OFF}", ImageQualityWarning, stacklevel=STACKLEVEL + 1)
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
    elif (row_length := scan_faults.true_row_length(thumbnails)) is not None:
        notes.append(
            f"The shape of the scan seems wrong: neighbouring rows of {n_columns} positions have "
            f"nothing in common, but rows of {row_length} would."
        )
        shape = row_length, n_rows * n_columns // row_length
        advice = f"Load it with hyperspy_stereo.load(..., navigation_shape={shape})."
    else:
        return cleaning
    warnings.warn(f"{notes[-1]} {advice}", CalibrationWarning, stacklevel=STACKLEVEL + 1)
    return cleaning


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
        warnings.warn(
            f"{notes[-1]} A rough specimen would look the same, as too few electrons beyond the "
            f"disc were recorded to tell it from a flickering current. {SWITCH_OFF}",
            ImageQualityWarning,
            stacklevel=STACKLEVEL + 1,
        )
    return replace(cleaning, dose=cleaning.dose * cleaning.in_order(flicker))
