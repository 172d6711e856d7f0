"""Energy and angles of a series: from the files, or as they were typed."""

from __future__ import annotations

import warnings
from collections.abc import Sequence
from numbers import Real
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.multiview.notes.notes import one_per_image
from hyperspy_stereo.signals import checks, scan_state
from hyperspy_stereo.signals.series.stage import TILT_TOLERANCE_DEG, read_number, read_stage
from hyperspy_stereo.warning_classes import CalibrationWarning

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

ENERGY_TOLERANCE = 0.01  # relative
CONVERGENCE_TOLERANCE = 0.05  # relative
MIN_CONVERGENCE_MRAD = 2.0  # a narrower beam counts as parallel
MAX_ANGLE_MRAD = 200.0


def common_energy(signals: Sequence[Signal2D], names: Sequence[str]) -> float:
    """Return the one energy in keV of all images that state any."""
    energies = {}
    for signal, name in zip(signals, names, strict=True):
        if signal.metadata.has_item(scan_state.BEAM_ENERGY):
            energies[name] = _energy(signal, name)
    if not energies:
        return _energy(signals[0], names[0])
    if max(energies.values()) > (1 + ENERGY_TOLERANCE) * min(energies.values()):
        raise ValueError(
            f"The images have different beam energies: {_listed(energies, 'keV')}. A series needs "
            f'one. Correct a wrong one: s.metadata.set_item("{scan_state.BEAM_ENERGY}", ...).'
        )
    return next(iter(energies.values()))


def common_convergence_angle(
    signals: Sequence[Signal2D], names: Sequence[str], typed: float | None
) -> float | None:
    """Return the probe's semi-angle in mrad, typed or from the files; None without a probe."""
    stated = {}
    for signal, name in zip(signals, names, strict=True):
        if angle := read_number(signal, scan_state.CONVERGENCE_ANGLE):  # 0 stands for "unknown"
            stated[name] = angle
    if typed is None and not stated:
        return None
    angle = next(iter(stated.values())) if typed is None else typed
    angle = checks.real_number(angle, "convergence_angle", "mrad")
    others = {
        name: of_file
        for name, of_file in stated.items()
        if abs(of_file - angle) > CONVERGENCE_TOLERANCE * of_file
    }
    if not 0 <= angle <= MAX_ANGLE_MRAD:
        raise ValueError(
            f"The convergence semi-angle is {angle:g} mrad. Give convergence_angle in mrad, such "
            "as 10, or none for a parallel beam."
        )
    if angle < MIN_CONVERGENCE_MRAD:
        return None
    if others and typed is None:
        warnings.warn(
            f"The files state different convergence angles: {_listed(stated, 'mrad')}. None is "
            "used, as the contrast fit needs one probe. If the files are wrong, give "
            "convergence_angle.",
            CalibrationWarning,
            stacklevel=4,
        )
        return None
    if others:
        warnings.warn(
            f"convergence_angle={angle:g} mrad is used, but the files state "
            f"{_listed(others, 'mrad')}.",
            CalibrationWarning,
            stacklevel=4,
        )
    return angle


def checked_collection_angle(typed: float | None, convergence_angle: float | None) -> float | None:
    """Return the semi-angle of the detector in mrad; by default that of the probe."""
    if typed is None:
        return convergence_angle
    angle = checks.real_number(typed, "collection_angle", "mrad")
    if not 1 <= angle <= MAX_ANGLE_MRAD:
        raise ValueError(
            f"collection_angle={typed!r} was given. Give the outer semi-angle of the bright-field "
            "detector in mrad, such as 18."
        )
    return angle


def completed_holder_angles(
    signals: Sequence[Signal2D], names: Sequence[str], typed: Any
) -> tuple[list[Any], list[str]]:
    """Return the holder angles of each image, and whether they are "given" or from the "file"."""
    entries, origins, contradictions = [], [], []
    given = one_per_image(typed, "holder_angles", len(signals))
    for signal, name, entry in zip(signals, names, given, strict=True):
        stated = read_stage(signal)
        angles = np.array(entry, object).ravel().tolist()
        are_numbers = all(each is None or isinstance(each, Real) for each in angles)
        if len(angles) not in (1, 2) or not are_numbers:
            entries.append(entry)  # the notes refuse it
            origins.append("given")
            continue
        angles = [*angles, None][:2]
        pairs = list(zip(angles, stated, strict=True))
        alpha, beta = (of_file if angle is None else angle for angle, of_file in pairs)
        entries.append(None if alpha is None else (alpha, beta or 0.0))
        is_read = any(angle is None and of_file is not None for angle, of_file in pairs)
        origins.append("file" if is_read else "given")
        for label, (angle, of_file) in zip("αβ", pairs, strict=True):
            if angle is None or of_file is None:
                continue
            if abs(angle - of_file) > TILT_TOLERANCE_DEG:
                contradictions.append(f"{label} of {name} is {of_file:g}°, not {angle:g}°")
    if contradictions:
        warnings.warn(
            f"The given holder_angles are used, but in the files {'; '.join(contradictions)}. "
            "Check the order of the images.",
            CalibrationWarning,
            stacklevel=4,
        )
    return entries, origins


def _energy(signal: Signal2D, name: str) -> float:
    try:
        return scan_state.beam_energy(signal)
    except ValueError as refusal:
        raise ValueError(f"{name}: {refusal}") from None


def _listed(values: dict[str, float], unit: str) -> str:
    return ", ".join(f"{value:g} {unit} in {name}" for name, value in values.items())
