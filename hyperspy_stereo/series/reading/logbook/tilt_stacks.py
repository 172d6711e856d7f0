"""The frames of a tilt series in one file, with the angles of its header or of files beside it."""

from __future__ import annotations

import re
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.files.stated.stage_tilts import STAGE, TILT_TOLERANCE_DEG
from hyperspy_stereo.files.text_table import decoded
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.provenance import BEAM_ENERGY
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.series.reading.conditions import has_energy
from hyperspy_stereo.series.reading.pixels import MAX_IMAGES, has_pixel_size

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

ALPHA, BETA = f"{STAGE}.tilt_alpha", f"{STAGE}.tilt_beta"
NUMBER = r"[-+]?(?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)?"
ALIGNED_ENDING = re.compile(r"_(pre)?ali$")  # which IMOD gives to a stack, but not to its angles
DEGREES = ("°", "deg", "degree", "degrees")
PLACEHOLDER_PIXEL_NM = 0.1  # an MRC file without a calibration has pixels of 1 Å


def read_side_files(stack: Signal2D, path: Path) -> None:
    """Complete the metadata of a stack from the files of SerialEM and IMOD beside it, in place."""
    stem = ALIGNED_ENDING.sub("", path.stem)
    lists = [path.with_name(stem + suffix) for suffix in (".rawtlt", ".tlt")]
    logs = [path.with_name(f"{name}.mdoc") for name in (path.name, stem)]
    log = next((file for file in logs if file.is_file()), None)

    angles = {file: _read_numbers(file, r"^\s*") for file in lists if file.is_file()}
    if log is not None:
        angles[log] = _read_numbers(log, r"^TiltAngle\s*=\s*")
        _read_conditions(stack, log)
    n_frames = stack.axes_manager.navigation_size
    if fitting := [alphas for alphas in angles.values() if len(alphas) == n_frames]:
        stack.metadata.set_item(ALPHA, np.array(fitting[0]))
    elif angles:
        counts = ", ".join(f"{file.name} has {len(each)}" for file, each in angles.items())
        report_doubt(
            f"{path.name} has {n_frames} frames, but of the tilt angles {counts}. These angles are "
            "not used: correct that file, or give each frame a row of the acquisition table.",
            CalibrationWarning,
        )


def read_frame_tilts(stack: Signal2D) -> np.ndarray | None:
    """Return α and β (N, 2) of the frames in degrees; None unless each frame has its own α."""
    (axis,) = stack.axes_manager.navigation_axes
    alphas = _read_per_frame(stack, ALPHA)
    if alphas is None and str(axis.units).lower() in DEGREES:
        alphas = axis.axis
    if alphas is None:
        return None
    betas = _read_per_frame(stack, BETA)
    if betas is None:  # a tomography holder has one axis
        betas = np.full(axis.size, stack.metadata.get_item(BETA, 0.0), float)
    return np.column_stack([alphas, betas]).round(3)


def is_tilt_series(stack: Signal2D) -> bool:
    """Return whether the frames of a stack state different tilts."""
    tilts = read_frame_tilts(stack)
    return tilts is not None and np.ptp(tilts, axis=0).max() > TILT_TOLERANCE_DEG


def take_frame(stack: Signal2D, index: int) -> Signal2D:
    """Return one frame of a stack, with its own tilt."""
    frame = stack.inav[index]
    if (tilts := read_frame_tilts(stack)) is not None:
        alpha, beta = tilts[index].tolist()
        frame.metadata.set_item(ALPHA, alpha)
        frame.metadata.set_item(BETA, beta)
    return frame


def choose_frames(stack: Signal2D, name: str) -> list[int]:
    """Return the indices of as many frames of a tilt series as a series may have."""
    tilts = read_frame_tilts(stack)
    assert tilts is not None
    step = -(-len(tilts) // MAX_IMAGES)
    if step > 1:
        report_doubt(
            f"{name} has {len(tilts)} frames, of which one in {step} is used: small steps of tilt "
            "add little. The column 'frame' of the acquisition table chooses others.",
            CalibrationWarning,
        )
    by_tilt = np.argsort(tilts[:, 0], kind="stable")
    return sorted(by_tilt[::step].tolist())


def _read_per_frame(stack: Signal2D, path: str) -> np.ndarray | None:
    """Return an entry with a value for each frame; the header of FEI has 1024 for any stack."""
    values = np.asarray(stack.metadata.get_item(path))
    n_frames = stack.axes_manager.navigation_size
    has_all = values.ndim == 1 and len(values) >= n_frames
    return values[:n_frames].astype(float) if has_all else None


def _read_numbers(file: Path, prefix: str) -> list[float]:
    """Return the numbers of a text that follow a pattern."""
    text = decoded(file.read_bytes())
    return [float(number) for number in re.findall(f"{prefix}({NUMBER})", text, re.MULTILINE)]


def _read_conditions(stack: Signal2D, log: Path) -> None:
    """Take the energy and the pixel size from an ``.mdoc`` file, where the stack lacks them."""
    voltages = _read_numbers(log, r"^Voltage\s*=\s*")
    if voltages and not has_energy(stack):
        stack.metadata.set_item(BEAM_ENERGY, voltages[0])
    spacings = _read_numbers(log, r"^PixelSpacing\s*=\s*")  # Å
    axes = stack.axes_manager.signal_axes
    if spacings and (not has_pixel_size(stack) or np.isclose(axes[0].scale, PLACEHOLDER_PIXEL_NM)):
        recorded_width, *_ = _read_numbers(log, r"^ImageSize\s*=\s*") or [axes[0].size]
        binning = max(round(recorded_width / axes[0].size), 1)
        axes.set(scale=binning * spacings[0] / 10, units="nm")
