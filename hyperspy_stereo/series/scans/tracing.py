"""The traced lines of each scan of a series, under a camera that those lines confirm."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.engines.joint_fit.camera import Setup, guess_setup
from hyperspy_stereo.engines.joint_fit.camera_check import TracedScan, check_setup
from hyperspy_stereo.engines.joint_fit.registration import Curves, Pose
from hyperspy_stereo.runtime.doubt_records import doubts_of
from hyperspy_stereo.runtime.doubts import DoubtCode
from hyperspy_stereo.runtime.progress import Stages
from hyperspy_stereo.series.remarks import Remarks
from hyperspy_stereo.series.scans import calibrating
from hyperspy_stereo.series.scans.calibrating import Member
from hyperspy_stereo.series.scans.joining import TracedMember
from hyperspy_stereo.series.scans.scan_start import trace_scan
from hyperspy_stereo.series.scans.scan_steps import Step, run_side_by_side

STAGE = "Tracing the scans"
MIN_TILT_DEG = 3.0  # between two scans under one reflection


@dataclass(frozen=True)
class Tracer:
    """Reconstructs scans with the `options` of ``reconstruct()``."""

    defocus_sign: int | None
    options: dict[str, Any]
    job: Stages

    def trace(
        self, members: Sequence[Member], remarks: Remarks
    ) -> tuple[dict[int, TracedMember], Setup]:
        """Return the lines of the scans that add any, by their index, and the setup of all.

        The scans are traced a second time only if their lines contradict the guess of the camera.
        """
        is_signed = self.defocus_sign is not None
        guess = guess_setup([calibrating.read_camera(member.scan) for member in members], is_signed)
        foils = calibrating.share_calibration(members, guess, remarks)
        of_tracing = Remarks()
        try:
            traced = self._trace_each(members, foils, of_tracing)
            in_scans = {index: _in_scan_frame(each) for index, each in traced.items()}
            setup = check_setup(guess, in_scans, is_signed)
            foils = calibrating.share_calibration(members, setup, remarks)
            if not all(_has_same_views(members[index], each) for index, each in traced.items()):
                of_tracing = Remarks()
                traced = self._trace_each(members, foils, of_tracing)
        finally:
            remarks.extend(of_tracing)

        if setup.flip_source != "assumed":
            remarks.withdraw(DoubtCode.FLIP_UNKNOWN)
        for index, each in traced.items():
            each.lines.note(scan_flip_source=setup.flip_source)
            traced[index] = each._replace(foil=foils[index])
        with remarks.of():
            calibrating.warn_of_setup(members, setup)
        return traced, setup

    def _trace_each(
        self, members: Sequence[Member], foils: Sequence[FoilOrientation], remarks: Remarks
    ) -> dict[int, TracedMember]:
        self.job.begin(STAGE)
        traced: dict[int, TracedMember] = {}
        refusals, waiting = [], list(range(len(members)))
        while waiting:  # of scans with the same view, a later one is tried if the first has failed
            chosen = [
                index
                for rank, index in enumerate(waiting)
                if not any(
                    _is_same_view(foils[index], foils[n]) for n in [*traced, *waiting[:rank]]
                )
            ]
            if not chosen:
                break
            steps = [
                Step(members[n].scan, members[n].name, trace_scan, (foils[n], *self._settings))
                for n in chosen
            ]
            for index, outcome in zip(
                chosen, run_side_by_side(steps, self.job, remarks), strict=True
            ):
                member = members[index]
                waiting.remove(index)
                if isinstance(outcome, ValueError):
                    refusals.append((member.number, member.name, str(outcome)))
                    continue
                lines, start = outcome
                remarks.take(doubts_of(lines), member.name)
                traced[index] = TracedMember(member.name, lines, foils[index], start)
        for index in waiting:
            twin = min(traced.values(), key=lambda each: not _is_same_view(each.foil, foils[index]))
            reason = (
                f"It has the Kikuchi band of {twin.name}, and is tilted by less than "
                f"{MIN_TILT_DEG:g}° from it. Tilt by 10° to 20° along the band."
            )
            refusals.append((members[index].number, members[index].name, reason))
        remarks.leave_out(refusals, len(traced))
        return dict(sorted(traced.items()))

    @property
    def _settings(self) -> tuple[bool, dict[str, Any]]:
        return self.defocus_sign is not None, self.options


def _is_same_view(one: FoilOrientation, other: FoilOrientation) -> bool:
    is_untilted = one.matrix[2] @ other.matrix[2] > np.cos(np.radians(MIN_TILT_DEG))
    return bool(is_untilted and not np.cross(one.g, other.g).any())


def _in_scan_frame(member: TracedMember) -> TracedScan:
    lines = member.lines.rescale(units="nm")
    to_scan = Rotation.from_euler("z", lines.view_geometry.scan_angle, degrees=True).as_matrix()
    return TracedScan(
        Curves.of_network(lines).moved(Pose(to_scan, np.zeros(3))), member.foil.matrix
    )


def _has_same_views(member: Member, traced: TracedMember) -> bool:
    """Return whether a scan still has the rotation and the flip that it was traced with."""
    now = calibrating.read_camera(member.scan)
    then = traced.lines.provenance["Stereo"]
    return (now.rotation, now.flip) == (then["scan_rotation"], then["scan_flip"])
