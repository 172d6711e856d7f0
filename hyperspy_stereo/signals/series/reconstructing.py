"""The whole network of an area, from its scans under several reflections."""

from __future__ import annotations

import os
import warnings
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.crystal.structure import crystal as look_up
from hyperspy_stereo.progress import Stages, stages
from hyperspy_stereo.provenance import sources_of
from hyperspy_stereo.signals import checks, scan_state
from hyperspy_stereo.signals.scan import Diffraction4DStereo
from hyperspy_stereo.signals.series import calibrating, joining
from hyperspy_stereo.signals.series.remarks import Remarks
from hyperspy_stereo.signals.steps import refining
from hyperspy_stereo.signals.steps.crystal.indexing import checked_hints
from hyperspy_stereo.signals.steps.reading import ScanReading
from hyperspy_stereo.warning_classes import ImageQualityWarning, warnings_of

if TYPE_CHECKING:
    from hyperspy_stereo.crystal.orientation import FoilOrientation
    from hyperspy_stereo.lines.network import DislocationNetwork
    from hyperspy_stereo.scan.indexing.hints import Hints


def reconstruct_series(
    scans: Sequence[Diffraction4DStereo],
    crystal: str | os.PathLike | Crystal,
    convergence_angle: float | None = None,
    defocus_sign: int | None = None,
    *,
    g: Sequence[Sequence[int] | None] | None = None,
    zone_axis: Sequence[Sequence[float] | None] | None = None,
    show_progressbar: bool | None = None,
    device: str | None = None,
    weights: str | os.PathLike | None = None,
) -> DislocationNetwork:
    """Find all dislocations of an area, with their Burgers vectors, from several reflections.

    The scans are calibrated together, and each is reconstructed and refined. Their lines are then
    registered, triangulated, merged and cut at junctions. Calibrations stay in the metadata of the
    scans, as after ``reconstruct()``.

    Parameters
    ----------
    scans : sequence of Diffraction4DStereo
        Two or more, lazy or not, of one area in one grain, each under another reflection. Between
        them the specimen may have been shifted, and tilted by some 30 degrees in a double-tilt
        holder. They need their step in a unit of length, and the beam energy in their metadata.
    crystal : str, path or Crystal
        Name of a built-in crystal, such as "Ni", or a ``.cif`` file.
    convergence_angle : float, optional
        Semi-angle of the probe in mrad; needed unless it is in the metadata.
    defocus_sign : {-1, 1}, optional
        Whether the specimen lies mostly beyond (+1) or before (-1) the focus in all scans.
    g, zone_axis : sequence of indices, optional
        The hints of ``calibrate_crystal``, one or None for each scan; signs do not matter. Those of
        the first scan choose the indices of the result.
    show_progressbar : bool, optional
    device, weights : optional
        As in ``reconstruct()``.

    Returns
    -------
    DislocationNetwork
        In the frame of ``scans[0].reconstruct()``, with signed ``burgers`` vectors where they are
        probable. See its ``contrast_table()``, ``slip_table()``, ``junction_table()`` and
        ``plot_scans()``.

    Raises
    ------
    ValueError
        If a scan is of another area or grain, or none can be used.

    Warns
    -----
    UserWarning
        If a scan cannot be used and is left out, or the registration is uncertain. Those of the
        single scans begin with their names.

    Examples
    --------
    >>> network = reconstruct_series([a, b, c], "Ni", 45, defocus_sign=1)  # doctest: +SKIP
    """
    scans = _checked_scans(scans, convergence_angle, defocus_sign)
    material = look_up(Path(crystal) if isinstance(crystal, os.PathLike) else crystal)
    given = zip(_one_each(g, "g", scans), _one_each(zone_axis, "zone_axis", scans), strict=True)
    hints = [checked_hints(material, *each) for each in given]
    options: dict[str, Any] = {"device": device, "weights": weights, "show_progressbar": False}
    numbers = range(1, len(scans) + 1)
    names = [f"{verb} scan {n}" for verb in ("Calibrating", "Reconstructing") for n in numbers]
    remarks = Remarks()
    try:
        with stages([*names, "Joining"], "Reconstructed", checks.wanted(show_progressbar)) as job:
            members = _calibrated(
                scans, material, hints, convergence_angle, defocus_sign, job, remarks
            )
            with remarks.of():
                foils = calibrating.share_calibration(members, defocus_sign, remarks)
            refined = _refined(members, foils, defocus_sign, options, job, remarks)
            job.begin("Joining")
            with remarks.of():
                network = _joined(refined)
            if network.series is not None:
                # They name the lines of single scans, which are now merged and numbered anew.
                remarks.withdraw(refining.REFUTED_LINES)
    finally:
        for text, category in remarks.messages:
            if category is not None:
                warnings.warn(text, category, stacklevel=2)
    network.note(warnings=[text for text, _ in remarks.messages])
    return network


def _checked_scans(
    scans: Sequence[Diffraction4DStereo], convergence_angle: float | None, defocus_sign: int | None
) -> list[Diffraction4DStereo]:
    """Refuse, before any is read, what would fail in each scan alike."""
    if isinstance(scans, str | os.PathLike) or hasattr(scans, "axes_manager"):
        raise TypeError(
            f"scans is one {type(scans).__name__}: give a list of two or more scans, such as "
            "[load(name) for name in names]. For one scan, call s.reconstruct()."
        )
    scans = list(scans)
    if len(scans) < 2:
        raise ValueError(
            f"A series has two or more scans, and this one has {len(scans)}. For one scan, call "
            "s.reconstruct() and s.refine()."
        )
    if defocus_sign not in (None, -1, 1):
        raise ValueError(f"defocus_sign must be 1, -1 or None, got {defocus_sign!r}.")
    for number, scan in enumerate(scans):
        if not isinstance(scan, Diffraction4DStereo):
            raise TypeError(
                f"scans[{number}] is a {type(scan).__name__}: give what hyperspy_stereo.load() "
                'returns, or call set_signal_type("Diffraction4D-Stereo") on it.'
            )
        try:
            scan_state.check_scan(scan)
            scan_state.beam_energy(scan)
            refining.step_nm(scan)
            if convergence_angle is None and not scan.metadata.has_item(
                scan_state.CONVERGENCE_ANGLE
            ):
                raise ValueError("It lacks the convergence semi-angle: give convergence_angle.")
        except ValueError as refusal:
            raise ValueError(f"{_name(number, scan)}: {refusal}") from None
    return scans


def _one_each(hints: Sequence[Any] | None, name: str, scans: Sequence[object]) -> list[Any]:
    if hints is None:
        return [None] * len(scans)
    if len(hints) != len(scans) or any(np.isscalar(hint) for hint in hints):
        raise ValueError(
            f"{name}={hints!r} was given for {len(scans)} scans. Give a list with the indices of "
            f"each, or None for one that you do not know, such as [(1, 1, 1), None, ...]."
        )
    return list(hints)


def _name(number: int, scan: Diffraction4DStereo) -> str:
    files = sources_of(scan)
    return f"scans[{number}]" + (f" ({files[0]})" if files else "")


def _calibrated(
    scans: list[Diffraction4DStereo],
    material: Crystal,
    hints: list[Hints],
    convergence_angle: float | None,
    defocus_sign: int | None,
    job: Stages,
    remarks: Remarks,
) -> list[calibrating.Member]:
    """Return the scans whose patterns can be indexed."""
    members, refusals = [], []
    for number, (scan, own) in enumerate(zip(scans, hints, strict=True)):
        job.begin(f"Calibrating scan {number + 1}")
        name = _name(number, scan)
        try:
            with remarks.of(name):
                given = material, own, convergence_angle, defocus_sign
                solution = calibrating.calibrate_alone(scan, *given)
            members.append(calibrating.Member(number, name, scan, own, solution))
        except ValueError as refusal:
            refusals.append((number, name, str(refusal)))
    _leave_out(refusals, len(members), remarks)
    return members


def _refined(
    members: list[calibrating.Member],
    foils: list[FoilOrientation],
    defocus_sign: int | None,
    options: dict[str, Any],
    job: Stages,
    remarks: Remarks,
) -> list[joining.RefinedMember]:
    """Return the refined lines of the scans that add any."""
    refined: list[joining.RefinedMember] = []
    refusals = []
    for member, foil in zip(members, foils, strict=True):
        job.begin(f"Reconstructing scan {member.number + 1}")
        twins = [each.name for each in refined if not np.cross(each.foil.g, foil.g).any()]
        if twins:
            reason = f"It has the Kikuchi band of {twins[0]}, which shows the same lines."
            refusals.append((member.number, member.name, reason))
            continue
        with remarks.of(member.name):
            # Its side of the focus is settled, and may be the other one.
            sign = defocus_sign and int(
                np.sign(member.scan.metadata.Stereo.get_item("defocus") or 0)
            )
            lines = member.scan.reconstruct(None, sign or None, **options)
            try:
                if lines.n_lines == 0:
                    raise ValueError("It shows no lines, by which it could be registered.")
                lines = member.scan.refine(lines, foil, False)
            except ValueError as refusal:
                refusals.append((member.number, member.name, str(refusal)))
                continue
            cores = ScanReading.of(member.scan, lines, False).cores(refining.step_nm(member.scan))
        for text in warnings_of(lines):
            remarks.add(text, None, member.name)
        refined.append(joining.RefinedMember(member.name, lines, foil, cores))
    _leave_out(refusals, len(refined), remarks)
    return refined


def _leave_out(refusals: list[tuple[int, str, str]], n_used: int, remarks: Remarks) -> None:
    """Warn of the scans that cannot be used, by number, name and reason; refuse if all are such."""
    if n_used == 0:
        reasons = " ".join(f"{name}: {reason}" for _, name, reason in refusals)
        raise ValueError(f"None of the scans can be used. {reasons}")
    for number, name, reason in refusals:
        frame = ", and the result is in the frame of the next" if number == 0 else ""
        remarks.add(f"{name} is left out{frame}. {reason}", ImageQualityWarning)


def _joined(members: list[joining.RefinedMember]) -> DislocationNetwork:
    reflections = joining.place_members(members)
    if len(reflections) > 1:
        placed = [members[reflection.number] for reflection in reflections]
        return joining.joined_network(placed, reflections)
    warnings.warn(
        f"Only {members[0].name} could be used: these are its refined lines, without those that "
        "its reflection hides.",
        ImageQualityWarning,
        stacklevel=3,
    )
    return members[0].lines
