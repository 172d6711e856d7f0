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
from hyperspy_stereo.engines.joint_fit.adjustment import adjust_poses
from hyperspy_stereo.engines.joint_fit.camera_check import ROTATION_SIGMA_DEG
from hyperspy_stereo.engines.joint_fit.joint.evidence import Evidence
from hyperspy_stereo.engines.joint_fit.joint.placed_scan import DIRECTION_STEP_RAD, PlacedScan
from hyperspy_stereo.engines.joint_fit.joint.start import mean_faces, start_state
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.joint.vector_set import VectorSet
from hyperspy_stereo.engines.joint_fit.joint_search import ENTRANCE, EXIT, NO_FACE, JointSearch
from hyperspy_stereo.engines.joint_fit.matching import Copies
from hyperspy_stereo.engines.joint_fit.moves.face_texture import TextureFit, fit_face_texture
from hyperspy_stereo.engines.joint_fit.placing import Origin, Reflection, common_lateral, registered
from hyperspy_stereo.engines.joint_fit.reflections import reflection_label
from hyperspy_stereo.engines.joint_fit.registration import Pose
from hyperspy_stereo.engines.joint_fit.result.assembly import assemble_network
from hyperspy_stereo.engines.joint_fit.result.estimates import estimate_quality, estimate_thickness
from hyperspy_stereo.engines.joint_fit.result.segments import Segment, list_segments
from hyperspy_stereo.engines.joint_fit.result.stored_fit import StoredFit
from hyperspy_stereo.engines.joint_fit.result.tilt_check import measure_agreement
from hyperspy_stereo.engines.joint_fit.small_loops import set_loops_aside
from hyperspy_stereo.engines.light_field.calibration import Calibration
from hyperspy_stereo.engines.refinement.lines import Line
from hyperspy_stereo.engines.refinement.misfit import Measurement
from hyperspy_stereo.engines.refinement.result import POOR_MATCH
from hyperspy_stereo.geometry.affine import affine_scale
from hyperspy_stereo.image.fingerprint import image_fingerprint
from hyperspy_stereo.lines.orientation_frames import in_views
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.runtime.progress import counted, stages, watched_by
from hyperspy_stereo.runtime.provenance import CONVERGENCE_ANGLE
from hyperspy_stereo.runtime.solvers import skip_if_solver_fails
from hyperspy_stereo.runtime.threads import in_threads, one_blas_thread
from hyperspy_stereo.series.scans.scan_start import ScanStart, refine_start

if TYPE_CHECKING:
    from hyperspy_stereo.signals.results.network import DislocationNetwork

# Relative to the other steps of the search; the first includes the registration.
STEP_DURATIONS = {"place_foil": 3.5, "choose_topology": 1.4, "seek_lines": 0.6}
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
    has_face: np.ndarray = NO_FACE  # (2,): which faces their texture shows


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
def fit_jointly(
    members: Sequence[TracedMember],
    reflections: Sequence[Reflection],
    thickness: float | None = None,
) -> JointFit:
    """Fit one network to some scans, each with its place; a measured `thickness` is in nm."""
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
    by_texture = TextureFit(scans, mean_faces(scans), NO_FACE)
    with skip_if_solver_fails("find the surfaces by their texture"):
        face_images = [member.start.face_images for member in members]
        by_texture = fit_face_texture(scans, by_texture.faces, face_images)
    copies = [
        reflection.copies(lateral).moved(after.pose.after(before.pose.inverse).after(to_fit))
        for reflection, before, after in zip(reflections, scans, by_texture.scans, strict=True)
    ]
    if not by_texture.has_face[EXIT]:
        with skip_if_solver_fails("refine each scan alone"):
            by_texture, copies = _refine_alone(members, by_texture, lateral)
    copies, loops = set_loops_aside(copies, first.start.model.views.step)
    state = start_state(*by_texture, VectorSet(first.foil), copies)
    search = JointSearch(state, by_texture.has_face, thickness)
    steps = search.stages if copies else []
    durations = [STEP_DURATIONS.get(step.__name__, 1.0) for step in steps]
    for stage in counted(steps, "Fitting", False, durations):
        with skip_if_solver_fails(stage.__name__):
            stage()
    return JointFit(search.state, search.weigh_arms(), loops, by_texture.has_face)


def _refine_alone(
    members: Sequence[TracedMember], by_texture: TextureFit, lateral: float
) -> tuple[TextureFit, list[Copies]]:
    """Return scans, faces and lines after each scan has found its exit face by its own contrast.

    Contrast repeats with the height above that face, so the joint fit must begin near it.
    """
    with watched_by(lambda *_: None), stages(["Refining"], "", False):  # apart from the job's bar
        starts = in_threads(refine_start, [member.start for member in members])
    copies = [_copies_of(start.lines, lateral) for start in starts]
    poses = [scan.pose for scan in by_texture.scans]
    indexed = [scan.indexed_rotation for scan in by_texture.scans]
    poses, _ = adjust_poses(copies, poses, indexed, ROTATION_SIGMA_DEG)
    scans = [
        replace(scan, pose=pose, model=replace(start.model, direction_step=DIRECTION_STEP_RAD))
        for scan, start, pose in zip(by_texture.scans, starts, poses, strict=True)
    ]
    moved = fit_face_texture(scans, mean_faces(scans), [start.face_images for start in starts])
    return moved, [each.moved(scan.pose) for each, scan in zip(copies, moved.scans, strict=True)]


def _copies_of(lines: Sequence[Line], lateral: float) -> Copies:
    points = np.vstack([line.points for line in lines])
    sigma = np.concatenate([line.sigma for line in lines])
    confidence = np.concatenate([line.confidence for line in lines])
    line_index = np.repeat(np.arange(len(lines)), [len(line.points) for line in lines])
    beams = np.tile([0.0, 0.0, 1.0], (len(points), 1))
    return Copies(points, beams, sigma, confidence, line_index, lateral)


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
    visible = visible_fraction(crystal, *(foil.g for foil in foils))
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
            **SeriesMetadata(network).to_dict(),
            **estimate_thickness(state.scans[0], own_lines[0], bool(fit.has_face[ENTRANCE])),
            **estimate_quality(network, visible),
            "faces_by_texture": fit.has_face.tolist(),
            "split_width_nm": state.split_width,
            "foil_slope": state.scans[0].model.foil.slope,
            "relaxed_faces": state.is_relaxed,
            "visible_fraction": visible,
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
