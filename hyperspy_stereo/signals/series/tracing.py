"""The refined lines of each scan of a series, under a camera that those lines confirm."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.doubts import Doubt
from hyperspy_stereo.lines.network import DislocationNetwork
from hyperspy_stereo.progress import Stages, stages
from hyperspy_stereo.series.camera import Setup, guess_setup
from hyperspy_stereo.series.camera_check import TracedScan, check_setup
from hyperspy_stereo.series.registration import Curves, Pose
from hyperspy_stereo.signals.series import calibrating
from hyperspy_stereo.signals.series.calibrating import Member
from hyperspy_stereo.signals.series.joining import RefinedMember
from hyperspy_stereo.signals.series.remarks import Remarks
from hyperspy_stereo.signals.steps import refining
from hyperspy_stereo.signals.steps.reading import ScanReading
from hyperspy_stereo.warning_classes import WarningLog, warnings_of

MIN_TILT_DEG = 3.0  # between two scans under one reflection


@dataclass(frozen=True)
class Tracer:
    """Reconstructs and refines scans with the `options` of ``reconstruct()``."""

    defocus_sign: int | None
    options: dict[str, Any]
    job: Stages

    def trace(
        self, members: Sequence[Member], remarks: Remarks
    ) -> tuple[dict[int, RefinedMember], Setup]:
        """Return the lines of the scans that add any, by their index, and the setup of all.

        The scans are traced a second time only if their lines contradict the guess of the camera.
        """
        is_signed = self.defocus_sign is not None
        guess = guess_setup([calibrating.read_camera(member.scan) for member in members], is_signed)
        foils = calibrating.share_calibration(members, guess, remarks)
        of_tracing = Remarks()
        try:
            refined = self._refine_each(members, foils, of_tracing)
            traced = {index: _in_scan_frame(each) for index, each in refined.items()}
            setup = check_setup(guess, traced, is_signed)
            foils = calibrating.share_calibration(members, setup, remarks)
            if not all(_has_same_views(members[index], each) for index, each in refined.items()):
                of_tracing = Remarks()
                refined = self._refine_each(members, foils, of_tracing)
        finally:
            remarks.extend(of_tracing)

        if setup.flip_source != "assumed":
            remarks.withdraw(Doubt.FLIP_UNKNOWN)
        for index, each in refined.items():
            each.lines.note(scan_flip_source=setup.flip_source)
            refined[index] = each._replace(foil=foils[index])
        with remarks.of():
            calibrating.warn_of_setup(members, setup)
        return refined, setup

    def _refine_each(
        self, members: Sequence[Member], foils: Sequence[FoilOrientation], remarks: Remarks
    ) -> dict[int, RefinedMember]:
        refined: dict[int, RefinedMember] = {}
        refusals = []
        for index, (member, foil) in enumerate(zip(members, foils, strict=True)):
            self.job.begin(f"Reconstructing scan {member.number + 1}")
            twins = [each for each in refined.values() if _is_same_view(each.foil, foil)]
            if twins:
                reason = (
                    f"It has the Kikuchi band of {twins[0].name}, and is tilted by less than "
                    f"{MIN_TILT_DEG:g}° from it. Tilt by 10° to 20° along the band."
                )
                refusals.append((member.number, member.name, reason))
                continue
            scan = member.scan
            with remarks.of(member.name):
                # Its side of the focus is settled, and may be the other one.
                defocus = scan.metadata.Stereo.get_item("defocus")
                sign = int(np.sign(defocus)) if self.defocus_sign and defocus else None
                lines = scan.reconstruct(None, sign, **self.options)
                try:
                    if lines.n_lines == 0:
                        raise ValueError("It shows no lines, by which it could be registered.")
                    lines, fit = _refine(member, lines, foil)
                except ValueError as refusal:
                    refusals.append((member.number, member.name, str(refusal)))
                    continue
            for text in warnings_of(lines):
                remarks.add(text, None, member.name)
            refined[index] = RefinedMember(member.name, lines, foil, fit)
        remarks.leave_out(refusals, len(refined))
        return refined


def _is_same_view(one: FoilOrientation, other: FoilOrientation) -> bool:
    is_untilted = one.matrix[2] @ other.matrix[2] > np.cos(np.radians(MIN_TILT_DEG))
    return bool(is_untilted and not np.cross(one.g, other.g).any())


def _refine(
    member: Member, lines: DislocationNetwork, foil: FoilOrientation
) -> tuple[DislocationNetwork, refining.ScanFit]:
    """Refine lines that have just been traced, and keep the model that ``refine()`` drops."""
    log = WarningLog()
    refining.check_inputs(member.scan, lines)
    with stages(refining.STAGES, "Refined", False) as job:
        reading = ScanReading.of(member.scan, lines, False)
        refined, fit = refining.refined_network(reading, lines, foil, job)
    assert fit is not None
    return log.added_to(refined, "refine"), fit


def _in_scan_frame(member: RefinedMember) -> TracedScan:
    lines = member.lines.rescale(units="nm")
    to_scan = Rotation.from_euler("z", lines.view_geometry.scan_angle, degrees=True).as_matrix()
    return TracedScan(
        Curves.of_network(lines).moved(Pose(to_scan, np.zeros(3))), member.foil.matrix
    )


def _has_same_views(member: Member, refined: RefinedMember) -> bool:
    """Return whether a scan still has the rotation and the flip that it was traced with."""
    now = calibrating.read_camera(member.scan)
    then = refined.lines.provenance["Stereo"]
    return (now.rotation, now.flip) == (then["scan_rotation"], then["scan_flip"])
