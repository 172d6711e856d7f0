"""The stage that cleans a scan before anything judges it: what it finds, and what it corrects."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.image.bad_pixels import filled
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, ImageQualityWarning
from hyperspy_stereo.scan.cleaning import detector_faults
from hyperspy_stereo.scan.cleaning.disc_frames import DiscFrames
from hyperspy_stereo.scan.cleaning.disc_window import foretold_reader
from hyperspy_stereo.scan.cleaning.ellipse import disc_radii, fit_ellipse
from hyperspy_stereo.scan.cleaning.positions import with_scan_faults
from hyperspy_stereo.scan.cleaning.record import Cleaning, CleanScan, Fringes
from hyperspy_stereo.scan.cleaning.scan_faults import is_serpentine
from hyperspy_stereo.scan.cleaning.survey import Survey, sample_of, spike_ceiling, survey_scan
from hyperspy_stereo.scan.cleaning.validity import discs_agree
from hyperspy_stereo.scan.dead_pixels import find_dead_pixels, listed
from hyperspy_stereo.scan.descan import ScanParts, mean_pattern, moving_disc, parts_of, steady_mean
from hyperspy_stereo.scan.disc import Disc, fit_disc
from hyperspy_stereo.scan.fringes.finding import find_fringes, warn_of_fringes

if TYPE_CHECKING:
    from dask.array import Array

MIN_DESCAN_SIDE = 8  # positions
MAX_BRIGHT_PATTERNS = 0.2  # fraction of the scan above the ceiling; with more it was set too low
MAX_HIDDEN_FRACTION = 0.02  # of the disc; more is worth a warning
MAX_IMAGE_FLOOR = 0.3  # of its brightest part; the image of a specimen is seldom darker
AXES_EXCHANGED = (
    "Scan and patterns {} exchanged: the first two axes of the array show a bright-field disc, and "
    "its order must be (rows, columns, height, width). Go on with s = s.T"
)


def clean_scan(
    stack: np.ndarray | Array,
    vacuum: np.ndarray | Array | None,
    known_bad: np.ndarray | None,
    descan: bool,
    clean: bool = True,
    step_nm: float | None = None,
    like: CleanScan | None = None,
) -> CleanScan:
    """Find the disc and the faults of a scan in one pass; of a series or a pattern, its disc.

    Without `clean`, the faults only serve to find the disc, and none is corrected or named.
    The step, if it is known, tells a moire from an image of the lattice. Disc and descan are
    not fitted precisely if a scan of the same raster that it is `like` has the same disc.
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
    if survey is not None and stuck is not None:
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
    if survey is not None and vacuum is None:
        _check_order_of_axes(survey, filled(mean, bad))
    disc = fit_disc(source - dark if vacuum is None else source)
    mean = filled(mean, bad) - dark
    bad |= find_dead_pixels(mean)
    if vacuum is None:  # a shadow would pull on the disc of each part of the scan
        radii = disc_radii(mean.shape, *fit_ellipse(mean, disc))
        bad |= detector_faults.shadows(mean, disc, radii)
    parts = None
    if survey is not None and descan and max(stack.shape[:2]) >= MIN_DESCAN_SIDE:
        parts = parts_of(survey.sums, stack.shape[:2], bad, dark)
    if like is not None and discs_agree(disc, like.disc):
        disc, stretch, plane = like.disc, like.stretch, like.descan
        steady = _steady_pattern(mean, parts, plane, bad)
    else:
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
    response = _response(mean, bad, is_copied)
    scan = CleanScan(disc, stretch, plane, steady, bad, cleaning, response=response)
    if survey is not None:
        # Fringes come first, as they would pass for faults of the dose or of the order.
        fringes = find_fringes(DiscFrames.of(stack, scan), step_nm)
        cleaning = with_scan_faults(cleaning, _without(fringes, survey), bad, radii, notes)
        if cleaning.is_serpentine:
            fringes = find_fringes(DiscFrames.of(stack, replace(scan, cleaning=cleaning)), step_nm)
        scan = replace(scan, fringes=fringes)
        if fringes is not None:
            notes.append(warn_of_fringes(scan))
        if ceiling is not None:
            cleaning = replace(cleaning, has_spikes=survey.n_above > _n_always_above(survey))
    return replace(scan, cleaning=replace(cleaning, notes=tuple(notes)))


def _without(fringes: Fringes | None, survey: Survey) -> Survey:
    """Return a survey whose thumbnails have no fringes, unless the scan winds."""
    if fringes is None:
        return survey
    # Rows that run backwards look like fringes, and would not be told once those are removed.
    recorded = np.nan_to_num(survey.thumbnails).reshape(*survey.n_above.shape, -1)
    if is_serpentine(recorded) or is_serpentine(recorded.swapaxes(0, 1)):
        return survey
    thumbnails = fringes.binned(survey.reader).removed_from(survey.thumbnails, np.s_[:, :])
    return replace(survey, thumbnails=thumbnails)


def _check_order_of_axes(survey: Survey, mean: np.ndarray) -> None:
    """Refuse or doubt a scan whose image looks more like a pattern than its `mean` pattern does."""
    image = np.nansum(survey.thumbnails, axis=(2, 3))
    lowest = min(image.min() / mean.size, mean.min(), 0.0)  # a dark level was subtracted
    image_floor = _relative_floor(image / mean.size - lowest)
    pattern_floor = _relative_floor(mean - lowest)
    if image_floor > max(pattern_floor, MAX_IMAGE_FLOOR) or not _shows_disc(image):
        return
    if not _shows_disc(mean):
        raise ValueError(AXES_EXCHANGED.format("are"))
    if image_floor < min(pattern_floor, MAX_IMAGE_FLOOR):
        report_doubt(AXES_EXCHANGED.format("may be"), CalibrationWarning)


def _relative_floor(image: np.ndarray) -> float:
    """Return how bright the darkest part of an image is, relative to the brightest."""
    darkest, brightest = np.quantile(image, [0.05, 0.99])
    return float(darkest / max(brightest, 1e-30))


def _shows_disc(image: np.ndarray) -> bool:
    try:
        fit_disc(image)
    except ValueError:
        return False
    return True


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
        report_doubt(f"{notes[-1]} {advice}", ImageQualityWarning)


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
        report_doubt(
            f"{bad[inside].mean():.0%} of the disc is hidden by the shadow of a beam stop, a gap "
            "or dead pixels. The other views are used, and may miss lines. Retract the beam stop, "
            "or move the disc onto a clear part of the detector.",
            ImageQualityWarning,
        )
