"""Energy and angles of a series: from the files, or as they were typed."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from hyperspy_stereo.files.stated.microscope_tags import MAX_ANGLE_MRAD, read_convergence_angle
from hyperspy_stereo.lines.series.names import prefix_refusals
from hyperspy_stereo.runtime.arguments import real_number
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.provenance import BEAM_ENERGY
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning
from hyperspy_stereo.scan.calibration import scan_state

if TYPE_CHECKING:
    from hyperspy.signals import Signal2D

ENERGY_TOLERANCE = 0.01  # relative
CONVERGENCE_TOLERANCE = 0.05  # relative
MIN_CONVERGENCE_MRAD = 2.0  # a narrower beam counts as parallel


def has_energy(signal: Signal2D) -> bool:
    """Return whether a signal states its beam energy; files have 0 for an unknown one."""
    return bool(signal.metadata.get_item(BEAM_ENERGY))


def common_energy(signals: Sequence[Signal2D], names: Sequence[str]) -> float:
    """Return the one energy in keV of all images that state any."""
    energies = {}
    for signal, name in zip(signals, names, strict=True):
        if has_energy(signal):
            energies[name] = _energy(signal, name)
    if not energies:
        return _energy(signals[0], names[0])
    if max(energies.values()) > (1 + ENERGY_TOLERANCE) * min(energies.values()):
        raise ValueError(
            f"The images have different beam energies: {_listed(energies, 'keV')}. A series needs "
            f'one. Correct a wrong one: s.metadata.set_item("{BEAM_ENERGY}", ...).'
        )
    return next(iter(energies.values()))


def common_convergence_angle(
    signals: Sequence[Signal2D], names: Sequence[str], typed: float | None
) -> float | None:
    """Return the probe's semi-angle in mrad, typed or from the files; None without a probe."""
    stated = {}
    for signal, name in zip(signals, names, strict=True):
        if angle := read_convergence_angle(signal):
            stated[name] = angle
    if typed is None and not stated:
        return None
    angle = next(iter(stated.values())) if typed is None else typed
    angle = real_number(angle, "convergence_angle", "mrad")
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
        report_doubt(
            f"The files state different convergence angles: {_listed(stated, 'mrad')}. None is "
            "used, as the contrast fit needs one probe. If the files are wrong, give "
            "convergence_angle.",
            CalibrationWarning,
        )
        return None
    if others:
        report_doubt(
            f"convergence_angle={angle:g} mrad is used, but the files state "
            f"{_listed(others, 'mrad')}.",
            CalibrationWarning,
        )
    return angle


def checked_collection_angle(typed: float | None, convergence_angle: float | None) -> float | None:
    """Return the semi-angle of the detector in mrad; by default that of the probe."""
    if typed is None:
        return convergence_angle
    angle = real_number(typed, "collection_angle", "mrad")
    if not 1 <= angle <= MAX_ANGLE_MRAD:
        raise ValueError(
            f"collection_angle={typed!r} was given. Give the outer semi-angle of the bright-field "
            "detector in mrad, such as 18."
        )
    return angle


def _energy(signal: Signal2D, name: str) -> float:
    with prefix_refusals(name):
        return scan_state.beam_energy(signal)


def _listed(values: dict[str, float], unit: str) -> str:
    return ", ".join(f"{value:g} {unit} in {name}" for name, value in values.items())
