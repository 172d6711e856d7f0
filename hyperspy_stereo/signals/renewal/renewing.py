"""Keeps the calibration of a scan true: finds what has changed since, and measures that again."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.files.lazy_sources import file_stamps
from hyperspy_stereo.runtime.doubt_records import add_doubts, doubts_in, doubts_of
from hyperspy_stereo.runtime.doubts import (
    Doubt,
    DoubtCode,
    report_doubt,
    report_doubts,
    watch_doubts,
)
from hyperspy_stereo.runtime.progress import follow_dask
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.calibration import scan_basis, scan_state
from hyperspy_stereo.scan.calibration.scan_basis import Basis
from hyperspy_stereo.scan.cleaning import validity
from hyperspy_stereo.scan.cleaning.disc_frames import DiscFrames
from hyperspy_stereo.scan.cleaning.kept_disc import drop
from hyperspy_stereo.scan.cleaning.record import Cleaning, CleanScan
from hyperspy_stereo.scan.cleaning.scan_faults import MIN_SIDE
from hyperspy_stereo.scan.cleaning.stage import clean_scan
from hyperspy_stereo.scan.fringes.finding import warn_of_fringes
from hyperspy_stereo.signals.steps import calibrating

if TYPE_CHECKING:
    from hyperspy.misc.utils import DictionaryTreeBrowser

    from hyperspy_stereo.signals.scan import Diffraction4DStereo

MAX_BAND_TURN_DEG = 3.0  # between two measurements of one band
OTHER_DATA = (
    "The data of this scan have changed since it was calibrated. If its file was written anew, "
    "load it again."
)


def renew(signal: Diffraction4DStereo, show_progressbar: bool | None) -> None:
    """Measure again what depends on data or settings that have changed; each step begins so."""
    if signal.metadata.has_item(scan_state.CLEANING):
        _renew(signal, show_progressbar, validity.checksum_of_sample(signal.data))


def renew_crystal(signal: Diffraction4DStereo, is_replaced: bool = False) -> None:
    """Do as `renew` for a step that needs only the Bragg lines, which arithmetic leaves alone.

    A crystal that `is_replaced` next is not indexed again, and a crop gets its own mean pattern.
    """
    if not signal.metadata.has_item(scan_state.CLEANING):
        return
    checksum = signal.metadata.get_item(scan_basis.CHECKSUM)
    is_computed = signal._lazy and not file_stamps(signal.data)
    if scan_basis.is_derived(signal) or not is_computed:
        checksum = validity.checksum_of_sample(signal.data)
    _renew(signal, None, checksum, is_replaced)


def _renew(
    signal: Diffraction4DStereo,
    show_progressbar: bool | None,
    checksum: int,
    replaces_crystal: bool = False,
) -> None:
    old = scan_state.clean_scan(signal)
    changed = scan_basis.changes(signal, checksum)
    if scan_basis.is_derived(signal) and Basis.COUNTS not in changed and signal.data.ndim == 4:
        with follow_dask(show_progressbar):
            changed |= _differences_in_sample(signal, old)
    needs_pattern = replaces_crystal and signal.metadata.has_item(scan_basis.IS_CROPPED)
    if needs_pattern or scan_basis.outdated(signal, "calibrate_disc", changed):
        changed = _measure_disc(signal, old, changed, show_progressbar)
    repeat_steps(signal, changed, checksum, show_progressbar, replaces_crystal)


def _differences_in_sample(signal: Diffraction4DStereo, old: CleanScan) -> Basis:
    """Return how some patterns of a scan differ from the calibration that it has inherited."""
    if not validity.levels_hold(signal.data, old):
        return Basis.COUNTS
    frames = DiscFrames.of(signal.data, old)
    patterns = frames.pattern, frames.sampled_mean()
    n_positions = signal.axes_manager.navigation_size
    do_agree = validity.patterns_agree(*patterns, frames.disc, frames.dead, n_positions)
    return Basis.NOTHING if do_agree else Basis.PATTERN


def _measure_disc(
    signal: Diffraction4DStereo, old: CleanScan, changed: Basis, show_progressbar: bool | None
) -> Basis:
    """Repeat `calibrate_disc` as it was called; return what the later steps have to follow."""
    has_other_counts = Basis.COUNTS in changed
    if has_other_counts:
        drop(signal.data)
    bad = scan_state.dead_pixels(signal)
    settings = old.descan is not None, old.cleaning.enabled, scan_state.stated_step_nm(signal)
    try:
        with watch_doubts() as of_cleaning, follow_dask(show_progressbar):
            new = clean_scan(signal.data, None, bad, *settings)
    except ValueError as refusal:
        if has_other_counts:
            raise ValueError(f"{OTHER_DATA} {refusal}") from None
        add_doubts(signal, "calibrate_disc", [*of_cleaning, _report_kept("disc", refusal)])
        return changed & (Basis.ANGLE | Basis.ENERGY)

    changed = with_differences(changed & ~Basis.PATTERN, signal, new)
    vacuum = None if Basis.RECORDING in changed else signal.metadata.get_item("Stereo.Disc.vacuum")
    if vacuum is not None:  # its patterns are gone, and what they gave stays
        new = replace(new, disc=old.disc, descan=old.descan, stretch=old.stretch)
        of_cleaning += [each for each in doubts_of(signal) if each.code == DoubtCode.VACUUM_DIFFERS]
    with watch_doubts() as of_writing:
        if not has_other_counts:
            new = _with_faults_of_whole(new, old.cleaning, signal.data.shape[:-2])
            if new.fringes is None and old.fringes is not None:  # a part may be too small for them
                new = replace(new, fringes=old.fringes, cleaning=old.cleaning)
                warn_of_fringes(new)
        write_disc(signal, new, vacuum, changed)
    add_doubts(signal, "calibrate_disc", [*of_cleaning, *of_writing], replaces=True)
    if Basis.RECORDING in changed:
        message = f"{OTHER_DATA} It is calibrated anew, with the values that were given."
        report_doubt(message, CalibrationWarning)
    return changed


def _with_faults_of_whole(new: CleanScan, whole: Cleaning, shape: tuple[int, ...]) -> CleanScan:
    """Give a part of a scan the cleaning of the whole, if it is too small to show the faults."""
    shows_dose = len(shape) == 2 and min(shape) >= MIN_SIDE
    if shows_dose and (new.cleaning.dark_level or not whole.dark_level):
        return new
    pattern = new.pattern + new.cleaning.dark_level - whole.dark_level
    return replace(new, pattern=pattern, cleaning=whole)


def with_differences(changed: Basis, signal: Diffraction4DStereo, new: CleanScan) -> Basis:
    """Add to `changed` whether `new` shows another pattern or recording than a scan has stored."""
    pattern = signal.metadata.get_item("Stereo.Disc.pattern")
    if pattern is None:
        return changed
    old_image = scan_state.cleaning(signal).bright_field
    if not validity.images_agree(old_image, new.cleaning.bright_field):
        return changed | Basis.PATTERN | Basis.RECORDING
    patterns = np.asarray(pattern), new.pattern
    n_positions = signal.axes_manager.navigation_size
    if validity.patterns_agree(*patterns, new.disc, new.bad_pixels, n_positions):
        return changed
    # Without a slice, another pattern means that the patterns were replaced, moved or mirrored.
    is_rewritten = Basis.COUNTS in changed and not scan_basis.is_derived(signal)
    return changed | Basis.PATTERN | (Basis.RECORDING if is_rewritten else Basis.NOTHING)


def adopt_disc(
    signal: Diffraction4DStereo,
    scan: CleanScan,
    angle: float,
    vacuum: str | None,
    doubts: list[Doubt],
    show_progressbar: bool | None,
) -> None:
    """Write a new disc with the `doubts` of its cleaning, and let the later steps follow it."""
    scan_state.write_convergence_angle(signal, angle)
    checksum = validity.checksum_of_sample(signal.data)
    changed = with_differences(scan_basis.changes(signal, checksum), signal, scan)
    with watch_doubts() as of_writing:
        write_disc(signal, scan, vacuum, changed)
    add_doubts(signal, "calibrate_disc", [*doubts, *of_writing], replaces=True)
    repeat_steps(signal, changed, checksum, show_progressbar)


def write_disc(
    signal: Diffraction4DStereo, scan: CleanScan, vacuum: str | None, changed: Basis
) -> None:
    """Write a disc and a cleaning in place of the earlier ones; `vacuum` names its source."""
    cleaning, old = scan.cleaning, scan_state.cleaning(signal)
    is_same_scan = cleaning.bright_field is not None and Basis.RECORDING not in changed
    if old.is_serpentine and is_same_scan and cleaning.enabled:
        # Only the whole scan tells which rows run backwards.
        rows, columns = old.reversed_rows, old.reversed_columns
        cleaning = replace(cleaning, reversed_rows=rows, reversed_columns=columns)
        scan = replace(scan, cleaning=cleaning)
    scan_basis.forget(signal, changed, ["calibrate_disc"])
    scan_state.write_clean_scan(signal, scan, vacuum)
    scan_state.write(signal, scan_state.BASIS, is_cropped=None)
    calibrating.warn_of_angle(signal)


def repeat_steps(
    signal: Diffraction4DStereo,
    changed: Basis,
    checksum: int,
    show_progressbar: bool | None,
    replaces_crystal: bool = False,
) -> None:
    """Remove the values of the steps after the disc that have `changed`, and measure them again."""
    scan_state.follow_convergence_angle(signal)
    scan_basis.write_basis(signal, checksum)
    if not changed:
        return
    earlier = signal.metadata.deepcopy()
    scan_basis.forget(signal, changed, scan_basis.STORED.keys() - {"calibrate_disc"})

    def is_lost(path: str) -> bool:
        return earlier.has_item(path) and not signal.metadata.has_item(path)

    def repeat(step: str, result: str, measure: Callable[[], object]) -> None:
        try:
            measure()
        except ValueError as refusal:
            if Basis.RECORDING not in changed:  # else a step that needs it will say what is missing
                scan_basis.restore(signal, step, earlier)
                add_doubts(signal, step, [_report_kept(result, refusal)], replaces=True)

    is_scan = signal.data.ndim == 4
    if is_scan and is_lost("Stereo.kikuchi_azimuth"):
        repeat("calibrate_kikuchi", "band", lambda: calibrating.measure_kikuchi(signal, False))
    if is_scan and Basis.RECORDING in changed and earlier.has_item("Stereo.scan_rotation"):
        repeat("calibrate_rotation", "rotation", lambda: _repeat_rotation(signal, earlier))
    elif is_scan:
        follow_band(signal, earlier.get_item("Stereo.kikuchi_azimuth"), show_progressbar)
    if is_lost(scan_state.CRYSTAL) and not replaces_crystal:
        repeat("calibrate_crystal", "orientation", lambda: _repeat_crystal(signal, earlier))


def follow_band(
    signal: Diffraction4DStereo, old_azimuth: float | None, show_progressbar: bool | None
) -> None:
    """Measure the rotation again along another band than it was, if that shows it better."""
    known = signal.metadata.get_item
    azimuth, sigma = known("Stereo.kikuchi_azimuth"), known("Stereo.scan_rotation_sigma")
    if old_azimuth is None or azimuth is None or sigma is None:
        return
    if abs((azimuth - old_azimuth + 90) % 180 - 90) < MAX_BAND_TURN_DEG:
        return
    try:
        fit, _ = calibrating.trial_rotation(signal, known("Stereo.scan_flip"), show_progressbar)
        if fit.sigma < sigma:
            _repeat_rotation(signal, signal.metadata)
    except ValueError:  # this band shows no parallax, and the microscope is the same
        return


def _repeat_rotation(signal: Diffraction4DStereo, earlier: DictionaryTreeBrowser) -> None:
    """Repeat `calibrate_rotation` as it was called for the `earlier` metadata."""
    if not earlier.has_item("Stereo.scan_rotation_sigma"):
        signal.calibrate_rotation(earlier.Stereo.scan_rotation, show_progressbar=False)
        return
    sign = int(np.sign(earlier.get_item("Stereo.defocus", default=0.0)))
    codes = [doubt.code for doubt in doubts_in(earlier)]
    is_signed = sign != 0 and DoubtCode.FOCUS_SIDE_UNKNOWN not in codes
    signal.calibrate_rotation(defocus_sign=sign if is_signed else None, show_progressbar=False)


def _repeat_crystal(signal: Diffraction4DStereo, earlier: DictionaryTreeBrowser) -> None:
    from hyperspy_stereo.signals.steps.crystal import indexing

    indexing.calibrate_crystal(signal, *indexing.given_crystal(earlier.Stereo.Crystal))


def _report_kept(result: str, refusal: ValueError) -> Doubt:
    doubt = Doubt(
        f"The {result} could not be measured again after the scan or its settings were changed. "
        f"The earlier one is used, and may be wrong. {refusal}",
        CalibrationWarning,
    )
    report_doubts([doubt])
    return doubt
