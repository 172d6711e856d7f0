"""The traced scans of a series are fitted by one network, in the frame and unit of the first."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, NamedTuple

import numpy as np

from hyperspy_stereo.crystal.burgers import visible_fraction
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.indices import direction_label
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.geometry.affine import affine_scale
from hyperspy_stereo.image.fingerprint import image_fingerprint
from hyperspy_stereo.light_field.calibration import Calibration
from hyperspy_stereo.lines.orientation_frames import in_views
from hyperspy_stereo.progress import counted
from hyperspy_stereo.provenance import CONVERGENCE_ANGLE
from hyperspy_stereo.refinement.misfit import Measurement
from hyperspy_stereo.refinement.result import POOR_MATCH
from hyperspy_stereo.series.camera_check import ROTATION_SIGMA_DEG
from hyperspy_stereo.series.inputs import reflection_label
from hyperspy_stereo.series.joint.evidence import Evidence
from hyperspy_stereo.series.joint.placed_scan import DIRECTION_STEP_RAD, PlacedScan
from hyperspy_stereo.series.joint.start import start_state
from hyperspy_stereo.series.joint.state import JointState
from hyperspy_stereo.series.joint.vector_set import VectorSet
from hyperspy_stereo.series.joint_search import JointSearch
from hyperspy_stereo.series.matching import Copies
from hyperspy_stereo.series.placing import (
    Origin,
    Reflection,
    common_lateral,
    registered,
)
from hyperspy_stereo.series.registration import Pose
from hyperspy_stereo.series.result.assembly import assemble_network
from hyperspy_stereo.series.result.segments import Segment, list_segments
from hyperspy_stereo.series.result.stored_fit import StoredFit
from hyperspy_stereo.series.result.tilt_check import measure_agreement
from hyperspy_stereo.series.small_loops import set_loops_aside
from hyperspy_stereo.signals.series.scan_start import ScanStart
from hyperspy_stereo.threads import one_blas_thread

if TYPE_CHECKING:
    from hyperspy_stereo.lines.network import DislocationNetwork

MAX_UNEXPLAINED = 0.005  # fraction of the contrast; a scan with less prints 0 %
ADVICE = (
    "All scans must show one area, with the same side of the focus: check that, or leave this one "
    "out."
)


class TracedMember(NamedTuple):
    """A scan's lines, its orientation in the common indices, and what the fit takes of it."""

    name: str
    lines: DislocationNetwork
    foil: FoilOrientation
    start: ScanStart


class JointFit(NamedTuple):
    """The last state of a search, the evidence of its arms, and the small loops beside them."""

    state: JointState
    evidence: list[Evidence]
    loops: list[Copies]


def place_members(members: Sequence[TracedMember]) -> list[Reflection]:
    """Register the lines of the scans, in nm; those with too few are left out."""
    networks = [
        member.lines if member.lines.units == "nm" else member.lines.rescale(units="nm")
        for member in members
    ]
    foils = [in_views(member.foil, member.lines) for member in members]
    origin = Origin([member.name for member in members], ROTATION_SIGMA_DEG, 1, ADVICE)
    return registered(networks, foils, origin)


@one_blas_thread()
def fit_jointly(members: Sequence[TracedMember], reflections: Sequence[Reflection]) -> JointFit:
    """Fit one network to some scans, each with its place."""
    first = members[0]
    to_fit = _pose_of_views(first, reflections[0]).inverse
    scans = []
    for member, reflection in zip(members, reflections, strict=True):
        start = member.start
        scan = PlacedScan(
            measurement=Measurement(start.model.views),
            model=replace(start.model, direction_step=DIRECTION_STEP_RAD),
            vectors=VectorSet(start.orientation),
            cores=start.cores,
            pose=to_fit.after(_pose_of_views(member, reflection)),
            indexed_rotation=first.foil.matrix @ member.foil.matrix.T,
        )
        scans.append(scan)
    lateral = common_lateral(reflections)
    copies = [reflection.copies(lateral).moved(to_fit) for reflection in reflections]
    copies, loops = set_loops_aside(copies, first.start.model.views.step)
    search = JointSearch(start_state(scans, VectorSet(first.foil), copies))
    for stage in counted(search.stages if copies else [], "Fitting", show=False):
        stage()
    return JointFit(search.state, search.weigh_arms(), loops)


def find_unexplained(fit: JointFit) -> list[int]:
    """Return the scans of whose contrast a fit explains nothing, although it matches another."""
    fits = [simulation.fit for simulation in fit.state.simulations]
    if max(each.explained for each in fits) < POOR_MATCH:
        return []
    return [
        number
        for number, each in enumerate(fits)
        if each.measurement.has_contrast and each.explained < MAX_UNEXPLAINED
    ]


def as_network(
    fit: JointFit,
    members: Sequence[TracedMember],
    reflections: Sequence[Reflection],
    calibration: Calibration,
    min_probability: float,
) -> DislocationNetwork:
    """Return a joint fit as a network, with the record of its scans."""
    state = fit.state
    segments = list_segments(state, fit.evidence, calibration, min_probability)
    for loop in fit.loops:
        segments.append(Segment.without_vector(state, loop.points, loop.sigma, loop.confidence))
    if not segments:
        raise ValueError(
            "The scans together confirm none of their lines. Check the crystal, defocus_sign and "
            "the beam energy, and look at s.refine(s.reconstruct()).match.plot() of each scan."
        )
    own_lines = [member.lines for member in members]
    network = assemble_network(
        own_lines[0],
        state,
        StoredFit.of_state(state, [member.start.zero_depth for member in members]),
        segments,
        [each.refocused_image for each in own_lines if each.refocused_image is not None],
        measure_agreement(state, own_lines),
    )
    network.crystal_frame = CrystalFrame.of_foil(reflections[0].foil)

    foils = [member.foil for member in members]
    crystal = foils[0].crystal
    records = [member.lines.provenance["Stereo"] for member in members]
    beams = np.array([scan.beam for scan in state.scans])
    network.note(
        sources=[name for record in records for name in record.get("sources", [])],
        Series={
            "crystal": crystal.name,
            "g": [reflection_label(foil) for foil in foils],
            "zone_axis": [direction_label(foil.zone_axis, crystal.hexagonal) for foil in foils],
            "tilt": np.degrees(np.arccos(beams[:, 2].clip(-1, 1))),
            "convergence_angle": [
                member.lines.metadata.get_item(CONVERGENCE_ANGLE) for member in members
            ],
            "scan_rotation": [record["scan_rotation"] for record in records],
            "scan_rotation_sigma": [record.get("scan_rotation_sigma") for record in records],
            **network.provenance["Stereo"]["Series"],
            "split_width_nm": state.split_width,
            "foil_slope": state.scans[0].model.foil.slope,
            "relaxed_faces": state.is_relaxed,
            "visible_fraction": visible_fraction(crystal, *(foil.g for foil in foils)),
            "min_probability": min_probability,
            "fingerprints": [_fingerprint(member.lines) for member in members],
        },
    )
    return network


def _pose_of_views(member: TracedMember, reflection: Reflection) -> Pose:
    """Return the movement from the frame of a scan's model to that of the first scan's lines."""
    to_scan = reflection.network.to_scan
    rotation = np.eye(3)
    rotation[:2, :2] = to_scan[:, :2] / affine_scale(to_scan)
    shift = np.append(member.start.model.views.step * to_scan[:, 2], -member.start.zero_depth)
    return reflection.pose.after(Pose(rotation, shift).inverse)


def _fingerprint(lines: DislocationNetwork) -> str:
    """Return that by which the scan of some lines is recognised."""
    assert lines.scan_overview is not None  # they have just been found in it
    return image_fingerprint(lines.scan_overview.dose)
