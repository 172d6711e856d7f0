"""Band, slit and rotation of a scan: hands its cleaned disc down, and takes the answers back."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.engines.light_field.rotation_choice import Rotation, settle_rotation
from hyperspy_stereo.runtime.arguments import real_number
from hyperspy_stereo.runtime.doubt_records import add_doubts
from hyperspy_stereo.runtime.doubts import (
    Doubt,
    DoubtCode,
    collect_doubts,
    report_doubt,
    report_doubts,
    watch_doubts,
)
from hyperspy_stereo.runtime.progress import follow_dask
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.bands.in_pattern import EDGES_PER_BAND_WIDTH, band_along, find_bands
from hyperspy_stereo.scan.bands.over_scan import Cells, local_band
from hyperspy_stereo.scan.calibration import scan_basis, scan_state
from hyperspy_stereo.scan.cleaning.disc_frames import DiscFrames
from hyperspy_stereo.scan.kikuchi import kikuchi_azimuth
from hyperspy_stereo.scan.refocusing.flip import measure_flip
from hyperspy_stereo.scan.rotation import RotationFit, rotation_without_band, scan_rotation
from hyperspy_stereo.scan.slit import Slit, clearest_slit
from hyperspy_stereo.signals.steps.rotation_by_lines import read_lines

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

    from hyperspy_stereo.engines.light_field.rotation import LineEvidence
    from hyperspy_stereo.scan.indexing.lattice import MeasuredLattice

Line = tuple[float, float]  # azimuth in degrees, and offset from the disc's centre in px

# A given rotation is doubted if it is this far from the measured one, and by so many sigma.
MAX_ROTATION_ERROR_DEG, MAX_ROTATION_SIGMAS = 12.0, 3.0
# From these sigmas of the parallax, the lines are asked too; the second holds for a known side.
NEAR_FOCUS_SIGMA_DEG, MAX_SIGNED_SIGMA_DEG = 5.0, 8.0
MIN_DEFOCUS_NM = 110.0  # of the lines; nearer than that, the focus may lie within the foil
MIN_SIGNED_PARALLAX_PX = 0.7  # at the rim; nearer to the focus the sign of the defocus is unsure
# The rows follow a band that moves by the first, and as far as the second to either side: beyond it
# too little of the disc would be left for them.
MIN_FOLLOWED_MRAD, MAX_FOLLOWED_RADII = 12.0, 0.35
# The fit of the contrast moves the band by so much itself, and the U-Net need not run again for it.
MAX_BAND_ERROR_MRAD = 3.0
MIN_CHECKED_SIDE = 24  # positions
MIN_ANGLE_MRAD = 3.0
MAX_ANGLE_ERROR = 0.1  # relative, against the scale of the detector axes
MAY_BE_MIRRORED = Doubt(
    "The depth may be mirrored: the data fit this scan rotation and the opposite one alike. Give "
    "defocus_sign=1 if the specimen lies beyond the focus of the probe (overfocus), -1 if before "
    "it, or rotation=... from a calibration specimen.",
    CalibrationWarning,
    DoubtCode.FOCUS_SIDE_UNKNOWN,
)


def warn_of_angle(signal: Signal2D) -> None:
    """Warn if the convergence angle is too small for parallax, or contradicts the detector axes."""
    angle = float(signal.metadata.get_item(scan_state.CONVERGENCE_ANGLE))
    if angle < MIN_ANGLE_MRAD:
        report_doubt(
            f"A probe of {angle:g} mrad gives almost no parallax; {angle:g} degrees would be "
            f"{np.deg2rad(angle) * 1000:.1f} mrad.",
            CalibrationWarning,
        )
    by_axes = signal.metadata.Stereo.Disc.radius * scan_state.stated_mrad_per_px(signal)
    if by_axes and abs(by_axes / angle - 1) >= MAX_ANGLE_ERROR:
        is_doubled = abs(2 * by_axes / angle - 1) < MAX_ANGLE_ERROR
        hint = ": is that the full angle?" if is_doubled else "."
        report_doubt(
            f"The radius of the disc is {by_axes:.3g} mrad by the scale of the detector axes, "
            f"but the convergence semi-angle is given as {angle:g} mrad{hint} Depths follow "
            f"the angle that is given: give convergence_angle={by_axes:.3g}, or correct the "
            "scale of the axes.",
            CalibrationWarning,
        )


def find_kikuchi(signal: Signal2D, show_progressbar: bool | None) -> tuple[float, dict]:
    """Find the Kikuchi line in the data: its azimuth, and the band around it."""
    frames = scan_state.disc_frames(signal)
    with follow_dask(show_progressbar):
        patterns, descan = frames.part()
        uniform = local_band(read_cells(frames), frames.disc, frames.dead).pattern
    pattern = frames.pattern if uniform is None else uniform
    angle = float(signal.metadata.get_item(scan_state.CONVERGENCE_ANGLE))
    azimuth, band = kikuchi_azimuth(patterns, frames.disc, descan, frames.dead, pattern, angle)
    return azimuth, _scaled(band, frames.reader.binning)


def measure_kikuchi(signal: Signal2D, show_progressbar: bool | None) -> None:
    """Find the Kikuchi line for another step, and write it with its warnings."""
    with watch_doubts() as doubts:
        write_kikuchi(signal, *find_kikuchi(signal, show_progressbar))
        locate_band(signal)
    add_doubts(signal, "calibrate_kikuchi", doubts, replaces=True)


def in_round_disc(signal: Signal2D, azimuth: float) -> float:
    """Return an azimuth on the detector as it is once an elliptical disc is made round."""
    if (stretch := signal.metadata.get_item("Stereo.Disc.stretch")) is not None:
        direction = np.cos(np.deg2rad(azimuth)), np.sin(np.deg2rad(azimuth))
        x, y = np.linalg.solve(stretch, direction)
        azimuth = float(np.rad2deg(np.arctan2(y, x)))
    return azimuth % 180


def locate_band(signal: Signal2D) -> None:
    """Write where the calibrated band lies at each position, unless the mean pattern says that."""
    frames, (azimuth, _) = scan_state.disc_frames(signal), line_of_detectors(signal, "auto", False)
    with follow_dask(False):
        local = local_band(read_cells(frames), frames.disc, frames.dead, azimuth)
    scan_state.write(signal, kikuchi_centres=None, kikuchi_correction=None)
    band = None
    if local.pattern is not None:
        band = band_along(local.pattern, frames.disc, azimuth, frames.dead)
    if band is not None:
        binning = frames.reader.binning
        centres = (binning * (band.centre + local.shifts)).astype(np.float32)
        edges = [binning * edge for edge in band.edges]
        scan_state.write(signal, kikuchi_centres=centres, kikuchi_edges=edges)
    if signal.metadata.has_item(scan_state.CRYSTAL):
        correct_band(signal, scan_state.read_lattice(signal))


def correct_band(signal: Signal2D, lattice: MeasuredLattice | None) -> None:
    """Move the calibrated band to where an indexed lattice has it, if its edges were mistaken."""
    stereo = signal.metadata.Stereo
    if lattice is None or signal.data.ndim != 4 or not stereo.has_item("kikuchi_azimuth"):
        return
    line = line_of_detectors(signal, "auto", False)
    prediction = lattice.predict_band(line[0])
    if prediction is None:
        return
    middle, width = prediction
    predicted = np.full(signal.data.shape[:2], stereo.Disc.radius * middle)

    measured = _band_centres(signal, line)
    if measured is None:
        frames = scan_state.disc_frames(signal)
        band = band_of_line(signal, frames, line)
        centre = frames.reader.binning * np.mean(band.get("edges", band["w0"]))
        measured = centre + predicted - np.median(predicted)
    correction = float(np.median(predicted - measured))
    if abs(correction) * scan_state.read(signal).mrad_per_px < MAX_BAND_ERROR_MRAD:
        return
    centres = (measured + correction).astype(np.float32)
    half_distance = EDGES_PER_BAND_WIDTH * stereo.Disc.radius * width / 2
    scan_state.write(
        signal,
        kikuchi_centres=centres,
        kikuchi_edges=(np.median(centres) + np.array([-half_distance, half_distance])).tolist(),
        kikuchi_correction=correction,
    )


def frames_along(signal: Signal2D, line: Line) -> DiscFrames:
    """Return the disc of a scan, with masks that follow the band of a line if the foil bends."""
    frames, centres = scan_state.disc_frames(signal), _band_centres(signal, line)
    if centres is None:
        return frames
    shifts = (centres - (centres.min() + centres.max()) / 2) / frames.reader.binning
    if np.ptp(centres) * scan_state.read(signal).mrad_per_px < MIN_FOLLOWED_MRAD:
        return frames
    limit, azimuth = MAX_FOLLOWED_RADII * frames.disc.radius, np.deg2rad(line[0])
    return frames.following(
        shifts.clip(-limit, limit), np.array([-np.sin(azimuth), np.cos(azimuth)])
    )


def _band_centres(signal: Signal2D, line: Line) -> np.ndarray | None:
    centres = signal.metadata.get_item("Stereo.kikuchi_centres")
    if centres is None or line[0] != signal.metadata.Stereo.kikuchi_azimuth:
        return None
    return np.asarray(centres)


def read_cells(frames: DiscFrames) -> Cells:
    """Return the mean patterns of the cells of a scan, whose disc is kept for later steps."""
    frames.keep_in_memory()
    return frames.remembered("cells", (), frames.cells)


def write_kikuchi(signal: Signal2D, azimuth: float, band: dict) -> None:
    """Write the Kikuchi line, and forget what depends on an earlier one."""
    scan_basis.forget(signal, scan_basis.Basis.BAND)
    scan_state.write(
        signal,
        kikuchi_azimuth=azimuth,
        kikuchi_offset=band["w0"],
        kikuchi_width=band.get("width"),
        kikuchi_edges=band.get("edges"),
        kikuchi_sigma=band.get("azimuth_sigma"),
    )


def line_of_detectors(
    signal: Signal2D, direction: str | float, show_progressbar: bool | None
) -> Line:
    """Return the line that detectors lie along: as given, as calibrated, or found now."""
    if not isinstance(direction, str):
        return real_number(direction, "direction", "degrees") % 180.0, 0.0
    if direction != "auto":
        raise ValueError(f'direction must be "auto" or an azimuth in degrees, got {direction!r}.')
    azimuth = signal.metadata.get_item("Stereo.kikuchi_azimuth")
    if azimuth is None:
        azimuth, band = find_kikuchi(signal, show_progressbar)
        return azimuth, band["w0"]
    return float(azimuth), float(signal.metadata.get_item("Stereo.kikuchi_offset", default=0.0))


def band_of_line(signal: Signal2D, frames: DiscFrames, line: Line) -> dict:
    """Return what is known of the band of a line, as `kikuchi_azimuth` does, in px of `frames`."""
    band: dict[str, Any] = {"w0": line[1]}
    if signal.metadata.has_item("Stereo.kikuchi_width"):  # measured and not given
        band["width"] = float(signal.metadata.Stereo.kikuchi_width)
    if (centres := _band_centres(signal, line)) is not None:  # the mean pattern would mislead
        half_width = np.ptp(signal.metadata.Stereo.kikuchi_edges) / 2
        band["edges"] = (centres.min() + centres.max()) / 2 + np.array([-half_width, half_width])
        return _scaled(band, 1 / frames.reader.binning)
    sharp = band_along(frames.pattern, frames.disc, line[0], frames.dead)
    edges = {} if sharp is None else {"edges": sharp.edges}
    return _scaled(band, 1 / frames.reader.binning) | edges


def clear_slit(signal: Signal2D, line: Line, show_progressbar: bool | None) -> Slit:
    """Return the slit that shows lines best, as calibrated or found now."""
    stereo = signal.metadata.Stereo
    if stereo.has_item("kikuchi_slit_axes"):
        along, across = (float(axis) for axis in stereo.kikuchi_slit_axes)
        return Slit(float(stereo.kikuchi_slit_offset), (along, across))
    frames = scan_state.disc_frames(signal)
    with follow_dask(show_progressbar):
        patterns, descan = frames.part()
    binning = frames.reader.binning
    slit = clearest_slit(patterns, frames.disc, line[0], line[1] / binning, descan, frames.dead)
    return Slit(slit.offset * binning, (slit.semi_axes[0] * binning, slit.semi_axes[1] * binning))


def measure_rotation(
    signal: Signal2D, flip: bool, defocus_sign: int | None, show_progressbar: bool | None
) -> Rotation:
    """Return the rotation by the parallax, and near the focus by the lines too; warn if unsure."""
    if not signal.metadata.has_item("Stereo.kikuchi_azimuth"):
        try:
            measure_kikuchi(signal, show_progressbar)
        except ValueError as no_band:
            try:
                fit, shown = _rotation_along(signal, None, flip, defocus_sign, show_progressbar)
            except ValueError as no_parallax:
                raise ValueError(f"{no_parallax} {no_band}") from None
            return _by_parallax(fit, shown, defocus_sign)
    line = line_of_detectors(signal, "auto", show_progressbar)
    try:
        with collect_doubts() as of_parallax:
            fit, shown = _rotation_along(signal, line, flip, defocus_sign, show_progressbar)
    except ValueError:
        if (lines := _read_lines(signal, line, flip)) is None:
            raise
        return settle_rotation(lines, None, False, defocus_sign)

    has_side = defocus_sign is not None and _is_defocused(signal, fit)
    if fit.sigma > (MAX_SIGNED_SIGMA_DEG if has_side else NEAR_FOCUS_SIGMA_DEG):
        lines = _read_lines(signal, line, flip if shown is None else shown)
        if lines is not None:
            is_off_focus = _is_off_focus(signal, fit)
            rotation = settle_rotation(lines, fit, is_off_focus, defocus_sign, has_side)
            return rotation._replace(flip=shown)
    report_doubts(of_parallax)
    return _by_parallax(fit, shown, defocus_sign)


def _by_parallax(fit: RotationFit, shown_flip: bool | None, defocus_sign: int | None) -> Rotation:
    if defocus_sign is None:
        report_doubts([MAY_BE_MIRRORED])
    return Rotation(fit.angle, float(fit.sigma), fit.defocus, shown_flip, "parallax")


def _read_lines(signal: Signal2D, line: Line, flip: bool) -> LineEvidence | None:
    band = band_of_line(signal, scan_state.disc_frames(signal), line)
    return read_lines(signal, line[0], band, flip)


def _is_defocused(signal: Signal2D, fit: RotationFit) -> bool:
    """Return whether the specimen is so far from the focus that the operator knows its side."""
    step_nm, scale = scan_state.stated_step_nm(signal), signal.axes_manager.navigation_axes[0].scale
    is_far = step_nm is None or abs(fit.defocus / scale) * step_nm > MIN_DEFOCUS_NM
    return is_far and _is_off_focus(signal, fit)


def _is_off_focus(signal: Signal2D, fit: RotationFit) -> bool:
    return abs(fit.defocus) * parallax_per_depth(signal) > MIN_SIGNED_PARALLAX_PX


def _rotation_along(
    signal: Signal2D,
    line: Line | None,
    flip: bool,
    defocus_sign: int | None,
    show_progressbar: bool | None,
    warn: bool = True,
) -> tuple[RotationFit, bool | None]:
    """Measure the rotation along a Kikuchi line or in the whole disc, and the flip if it shows."""
    frames = scan_state.disc_frames(signal)
    with follow_dask(show_progressbar):
        patterns, descan = frames.part()
    settings: dict[str, Any] = {
        "descan": descan,
        "convergence_angle": float(signal.metadata.get_item(scan_state.CONVERGENCE_ANGLE)),
        "pixel_size": abs(float(signal.axes_manager.navigation_axes[0].scale)),
        "scan_flip": flip,
        "defocus_sign": defocus_sign,
        "odd": frames.dead,
        "warn": warn,
    }
    if line is None:
        return rotation_without_band(patterns, frames.disc, **settings)
    band = band_of_line(signal, frames, line)
    fit = scan_rotation(patterns, frames.disc, line[0], band, **settings)
    azimuth_in_scan = fit.angle + (-line[0] if flip else line[0])
    shown_flip = measure_flip(
        patterns,
        frames.disc,
        (line[0], float(np.mean(band.get("edges", band["w0"])))),
        azimuth_in_scan,
        fit.defocus * parallax_per_depth(signal),
        settings["convergence_angle"],
        descan,
        frames.dead,
    )
    if shown_flip is None or shown_flip == flip:
        return fit, shown_flip
    # The band keeps its direction in the scan.
    angle = azimuth_in_scan + (line[0] if shown_flip else -line[0])
    return replace(fit, angle=180 - (180 - angle) % 360), shown_flip


def band_if_any(signal: Signal2D) -> Line | None:
    """Return the calibrated Kikuchi line, or the strongest band of the mean pattern, if any."""
    if signal.metadata.has_item("Stereo.kikuchi_azimuth"):
        return line_of_detectors(signal, "auto", False)
    frames = scan_state.disc_frames(signal)
    bands = find_bands(frames.pattern, frames.disc, frames.dead)
    return (bands[0].azimuth, bands[0].centre * frames.reader.binning) if bands else None


def trial_rotation(
    signal: Signal2D, flip: bool, show_progressbar: bool | None
) -> tuple[RotationFit, bool | None]:
    """Measure rotation and flip without a word and without a trace in the metadata."""
    line = band_if_any(signal)
    return _rotation_along(signal, line, flip, None, show_progressbar, warn=False)


def check_rotation(
    signal: Signal2D, rotation: float, flip: bool, show_progressbar: bool | None
) -> tuple[float | None, bool | None]:
    """Warn if the data contradict a given rotation; else return defocus and flip, if shown."""
    if min(signal.data.shape[:2]) < MIN_CHECKED_SIDE:
        return None, None
    try:
        fit, measured_flip = trial_rotation(signal, flip, show_progressbar)
    except ValueError:  # a scan without parallax contradicts nothing
        return None, None
    if np.cos(np.deg2rad(rotation - fit.angle)) < 0:
        fit = replace(fit, angle=fit.angle - np.copysign(180, fit.angle), defocus=-fit.defocus)
    error = abs((rotation - fit.angle + 180) % 360 - 180)
    is_other_flip = measured_flip not in (None, flip)
    is_other_angle = error > max(MAX_ROTATION_ERROR_DEG, MAX_ROTATION_SIGMAS * fit.sigma)
    if is_other_angle and fit.sigma > NEAR_FOCUS_SIGMA_DEG and (line := band_if_any(signal)):
        lines = _read_lines(signal, line, flip)
        if lines is not None and lines.allows(rotation):
            return None, None
    if is_other_flip or is_other_angle:
        mirrored = f" with scan_flip={measured_flip}" if is_other_flip else ""
        report_doubt(
            f"The given rotation of {rotation:g} degrees does not fit the data, whose parallax "
            f"shows {fit.angle:.0f} ± {fit.sigma:.0f} degrees or the opposite{mirrored}; "
            "depths will be wrong. Programs differ in the sign of the rotation: check it and "
            "scan_flip, or measure it by calibrate_rotation(defocus_sign=...).",
            CalibrationWarning,
            DoubtCode.ROTATION_CONTRADICTED,
        )
        return None, None
    return fit.defocus if _is_off_focus(signal, fit) else None, measured_flip


def warn_of_other_sign(signal: Signal2D, defocus_sign: int | None) -> None:
    """Warn if a given rotation puts the specimen on the other side of the focus."""
    stereo = signal.metadata.Stereo
    if (defocus_sign or 0) * stereo.get_item("defocus", default=0.0) < 0:
        report_doubt(
            f"With the given rotation of {stereo.scan_rotation:g} degrees the defocus is "
            f"{stereo.defocus:.3g}, but defocus_sign is {defocus_sign}. The rotation is used; "
            "if it is wrong by 180 degrees, the depth is mirrored. Check both, or measure it "
            f"by calibrate_rotation(defocus_sign={defocus_sign}).",
            CalibrationWarning,
            DoubtCode.DEPTHS_MIRRORED,
        )


def parallax_per_depth(signal: Signal2D) -> float:
    """Return the px of parallax at the rim of the disc for one unit of the scan in depth."""
    angle = float(signal.metadata.get_item(scan_state.CONVERGENCE_ANGLE))
    return float(np.tan(angle / 1000) / abs(signal.axes_manager.navigation_axes[0].scale))


def _scaled(band: dict, factor: float) -> dict:
    """Return a band with its lengths in other pixels."""
    lengths = band.keys() & {"w0", "w0_sigma", "width", "edges"}
    return band | {name: np.multiply(band[name], factor).tolist() for name in lengths}
