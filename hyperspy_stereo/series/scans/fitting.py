"""A series of scans from end to end: each is calibrated and traced, and all are fitted."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import chain
from typing import TYPE_CHECKING, Any

import numpy as np

from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.engines.joint_fit.one_zone import warn_of_one_zone
from hyperspy_stereo.engines.joint_fit.placing import NoOverlapError
from hyperspy_stereo.engines.joint_fit.result.estimates import warn_if_poor
from hyperspy_stereo.engines.joint_fit.result.segments import MIN_VECTOR_PROBABILITY
from hyperspy_stereo.lines.series.agreement import warn_if_failed
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.record import series_of
from hyperspy_stereo.runtime.doubts import DoubtCode
from hyperspy_stereo.runtime.progress import Stages, stages
from hyperspy_stereo.runtime.provenance import sources_of
from hyperspy_stereo.runtime.threads import one_blas_thread
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, ImageQualityWarning
from hyperspy_stereo.scan.calibration import scan_state
from hyperspy_stereo.scan.calibration.rollback import Snapshot, restore_on_failure
from hyperspy_stereo.scan.indexing.doubts import check_solution
from hyperspy_stereo.scan.indexing.hints import checked_hints
from hyperspy_stereo.series.remarks import Remarks
from hyperspy_stereo.series.request import OperatorNotes, Options, name_image_arguments
from hyperspy_stereo.series.scans import calibrating, common_indexing, joining, tracing
from hyperspy_stereo.series.scans.scan_steps import Step, resumable, run_in_turn, run_side_by_side
from hyperspy_stereo.series.scans.tracing import Tracer
from hyperspy_stereo.signals.steps import refining

if TYPE_CHECKING:
    from hyperspy_stereo.scan.indexing.hints import Hints
    from hyperspy_stereo.signals.results.network import DislocationNetwork
    from hyperspy_stereo.signals.scan import Diffraction4DStereo

CALIBRATING_STAGE, JOINT_STAGE = "Calibrating the scans", "Fitting all scans"
# The time of each stage in any one unit: for each scan, and for each 10,000 of its positions.
STAGE_COSTS = {
    "Reading the scans": (0.5, 0.3),
    CALIBRATING_STAGE: (1.9, 0.3),
    tracing.STAGE: (0.7, 2.3),
    JOINT_STAGE: (1.0, 7.5),
}
MIN_WIDE_PROBE_MRAD = 24.0  # a narrower disc has too little parallax; with notes, it is summed
UNEXPLAINED = (
    "The network that fits the other scans explains nothing of its contrast. Its reflection may be "
    "wrong, or too faint: give g, zone_axis and holder_angles."
)
ASK_FOR_NOTES = (
    "Scans whose disc is too narrow, or cannot be indexed, can be fitted as bright-field images: "
    "give g, zone_axis, g_azimuth and holder_angles for each of them, and holder_axis."
)


class UnindexedError(ValueError):
    """Too few scans of a series have a disc and a pattern that can be calibrated."""


def reconstruct_scans(
    scans: list[Diffraction4DStereo],
    crystal: Crystal,
    notes: OperatorNotes,
    options: Options,
    remarks: Remarks,
) -> DislocationNetwork:
    """Return the network of scans under a wide probe; its warnings are added to `remarks`."""
    typed = _one_each(notes.g, "g", scans), _one_each(notes.zone_axis, "zone_axis", scans)
    hints = [checked_hints(crystal, *each) for each in zip(*typed, strict=True)]
    detection = {"device": options.device, "weights": options.weights, "show_progressbar": False}
    min_probability = options.min_probability
    if min_probability is None:
        min_probability = MIN_VECTOR_PROBABILITY
    durations = _estimate_durations(scans)
    with (
        resumable(scans),
        restore_on_failure(*scans),
        one_blas_thread(),
        stages(list(STAGE_COSTS), "Reconstructed", options.show_progressbar, durations) as job,
    ):
        members = _calibrated(scans, crystal, hints, notes, job, remarks)
        tracer = Tracer(notes.defocus_sign, detection, job)
        network = _join(members, tracer, remarks, min_probability, options.thickness_nm)
    if network.series is not None:
        _judge_network(network, remarks)
        n_typed = sum(hint is not None for hint in chain(*typed))
        SeriesMetadata(network).note(are_indices_typed=n_typed >= 2)
    if unused := name_image_arguments(notes, options):
        remarks.add(f"Scans under a wide probe do not use {', '.join(unused)}.", CalibrationWarning)
    return network


def _estimate_durations(scans: Sequence[Diffraction4DStereo]) -> list[float]:
    n_positions = sum(scan.axes_manager.navigation_size for scan in scans)
    return [
        per_scan * len(scans) + per_area * n_positions / 10_000
        for per_scan, per_area in STAGE_COSTS.values()
    ]


def has_narrow_probe(scans: Sequence[Any], convergence_angle: float | None) -> bool:
    """Return whether the disc of any scan has too little parallax for depths."""
    angles = [convergence_angle or s.metadata.get_item(scan_state.CONVERGENCE_ANGLE) for s in scans]
    return min(angles) < MIN_WIDE_PROBE_MRAD


def check_scans(
    scans: list[Any], convergence_angle: float | None, defocus_sign: int | None
) -> None:
    """Refuse, before any is read, what would fail in each scan alike."""
    # It imports pyxem, which images do not need, and which compiles for long at its first import.
    from hyperspy_stereo.signals.scan import Diffraction4DStereo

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
            has_angle = scan.metadata.has_item(scan_state.CONVERGENCE_ANGLE)
            if convergence_angle is None and not has_angle:
                raise ValueError("It lacks the convergence semi-angle: give convergence_angle.")
        except ValueError as refusal:
            raise ValueError(f"{_name(number, scan)}: {refusal}") from None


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
    notes: OperatorNotes,
    job: Stages,
    remarks: Remarks,
) -> list[calibrating.Member]:
    """Return the scans whose patterns can be indexed, or refuse the series."""
    names = [_name(number, scan) for number, scan in enumerate(scans)]
    with remarks.of():
        tilts = common_indexing.read_holder_tilts(scans, names, notes.holder_angles)
    as_given = [Snapshot(scan) for scan in scans]
    searched, members, refusals = [], [], []

    def refuse(number: int, refusal: ValueError) -> None:
        as_given[number].restore()
        refusals.append((number, names[number], str(refusal)))

    steps = {}
    for number, (scan, name) in enumerate(zip(scans, names, strict=True)):
        # One file after the other: a disk gains nothing by reading several.
        reading = Step(scan, name, calibrating.read_disc, (notes.convergence_angle,))
        if (refusal := run_in_turn(reading, number, len(scans), job, remarks)) is not None:
            refuse(number, refusal)
            continue
        given = material, hints[number], notes.defocus_sign
        steps[number] = Step(scan, name, calibrating.calibrate_alone, given)
    job.begin(CALIBRATING_STAGE)
    solutions = run_side_by_side(list(steps.values()), job, remarks)
    for (number, step), solution in zip(steps.items(), solutions, strict=True):
        if isinstance(solution, ValueError):
            refuse(number, solution)
            continue
        scan = step.scan
        searched.append(
            calibrating.Member(number, step.name, scan, hints[number], solution, Snapshot(scan))
        )
    with remarks.of():
        searched = common_indexing.index_together(searched, tilts)
    for member in searched:
        try:
            check_solution(member.solution, member.hints)
            with remarks.of(member.name):
                members.append(common_indexing.with_band_of_lattice(member))
        except ValueError as refusal:
            refuse(member.number, refusal)
    # With notes that orient them, all scans can be used as images instead.
    if not members or (refusals and notes.orient_images):
        reasons = " ".join(f"{name}: {reason}" for _, name, reason in refusals)
        raise UnindexedError(reasons if members else f"None of the scans can be used. {reasons}")
    remarks.leave_out(
        [(*each[:2], f"{each[2]} {ASK_FOR_NOTES}") for each in refusals], len(members)
    )
    return members


def _judge_network(network: DislocationNetwork, remarks: Remarks) -> None:
    """Warn of a doubtful joint fit; a good one answers the doubts about its single scans."""
    remarks.withdraw(DoubtCode.LINES_REFUTED)  # those lines are now merged and numbered anew
    with remarks.of():
        warn_if_failed(series_of(network).agreement)
        is_poor = warn_if_poor(network)
    if not is_poor:
        remarks.withdraw(DoubtCode.POORLY_TRACED)
        remarks.withdraw(DoubtCode.NEARLY_FLAT)


def _join(
    members: list[calibrating.Member],
    tracer: Tracer,
    remarks: Remarks,
    min_probability: float,
    thickness: float | None,
) -> DislocationNetwork:
    """Return the network of the scans that can be registered, or the lines of the only one."""
    traced, setup = tracer.trace(members, remarks)
    tracer.job.begin(JOINT_STAGE)
    placed, network = _fit_explained(members, traced, remarks, min_probability, thickness)
    for member in members:  # no lines confirm what the series has told a scan that is left out
        if not any(member.scan is members[index].scan for index in placed):
            member.alone.restore()
    if network is not None:
        return network

    (index,) = placed
    remarks.add(
        f"Only {members[index].name} could be used: these are its refined lines, without those "
        "that its reflection hides.",
        ImageQualityWarning,
    )
    own = setup.cameras[index]
    has_own_flip = (own.flip, own.flip_source) == (setup.flip, setup.flip_source)
    only = traced[index]
    if own.rotation is not None and (not has_own_flip or setup.is_reversed[index]):
        members[index].alone.restore()
        only = tracer.trace([members[index]], remarks)[0][0]
    with remarks.of(only.name):
        return members[index].scan.refine(only.lines, only.foil, show_progressbar=False)


def _fit_explained(
    members: list[calibrating.Member],
    traced: dict[int, joining.TracedMember],
    remarks: Remarks,
    min_probability: float,
    thickness: float | None = None,
) -> tuple[list[int], DislocationNetwork | None]:
    """Return the indices of the scans that one network explains, and that network if several do."""

    def fit_without(indices: list[int], reason: str) -> tuple[list[int], DislocationNetwork | None]:
        kept = {index: each for index, each in traced.items() if index not in indices}
        remarks.leave_out(
            [(members[n].number, members[n].name, reason) for n in indices], len(kept)
        )
        return _fit_explained(members, kept, remarks, min_probability, thickness)

    try:
        with remarks.of():
            reflections = joining.place_members(list(traced.values()))
    except NoOverlapError as refusal:
        # A scan that needed the others to be indexed is rather faint than of another area.
        index = list(traced)[refusal.number]
        if not members[index].solution.is_as_noted:
            raise
        return fit_without([index], str(refusal))
    placed = [list(traced)[reflection.number] for reflection in reflections]
    if len(placed) == 1:
        return placed, None
    used = [traced[index] for index in placed]
    fit = joining.fit_jointly(used, reflections, thickness)
    unexplained = [placed[number] for number in joining.find_unexplained(fit)]
    # Under a reflection that is beyond doubt, the traced lines of a faint scan still help.
    unexplained = [index for index in unexplained if not members[index].confirms_hinted_g]
    if unexplained:
        return fit_without(unexplained, UNEXPLAINED)

    with remarks.of():
        warn_of_one_zone([member.foil for member in used])
    calibration = used[0].start.cores.cores.calibration
    return placed, joining.as_network(fit, used, reflections, calibration, min_probability)
