"""The refined scans of a series are fitted by one network, in the frame and unit of the first."""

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
from hyperspy_stereo.geometry.pixel_size import METRES
from hyperspy_stereo.image.fingerprint import image_fingerprint
from hyperspy_stereo.light_field.calibration import Calibration
from hyperspy_stereo.lines.orientation_frames import in_views
from hyperspy_stereo.lines.series.record import Series, is_in_fields
from hyperspy_stereo.progress import counted
from hyperspy_stereo.provenance import CONVERGENCE_ANGLE
from hyperspy_stereo.refinement.curves import path_tangents
from hyperspy_stereo.refinement.misfit import Measurement
from hyperspy_stereo.refinement.result import match_of_fit
from hyperspy_stereo.series.camera_check import ROTATION_SIGMA_DEG
from hyperspy_stereo.series.closed_network import Segment, list_segments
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
from hyperspy_stereo.series.small_loops import set_loops_aside
from hyperspy_stereo.signals.steps.refining import ScanFit
from hyperspy_stereo.threads import one_blas_thread

if TYPE_CHECKING:
    from hyperspy_stereo.lines.network import DislocationNetwork

ADVICE = (
    "All scans must show one area, with the same side of the focus: check that, or leave this one "
    "out."
)
N_SAMPLES = 24  # along each axis of the first scan, by which the shared volume is measured


class RefinedMember(NamedTuple):
    """A scan's refined lines, its orientation in the common indices, and what its fit has read."""

    name: str
    lines: DislocationNetwork
    foil: FoilOrientation
    fit: ScanFit


class JointFit(NamedTuple):
    """The last state of a search, the evidence of its arms, and the small loops beside them."""

    state: JointState
    evidence: list[Evidence]
    loops: list[Copies]


def place_members(members: Sequence[RefinedMember]) -> list[Reflection]:
    """Register the lines of the scans, in nm; those with too few are left out."""
    networks = [
        member.lines if member.lines.units == "nm" else member.lines.rescale(units="nm")
        for member in members
    ]
    foils = [in_views(member.foil, member.lines) for member in members]
    origin = Origin([member.name for member in members], ROTATION_SIGMA_DEG, 1, ADVICE)
    return registered(networks, foils, origin)


@one_blas_thread()
def fit_jointly(members: Sequence[RefinedMember], reflections: Sequence[Reflection]) -> JointFit:
    """Fit one network to some scans, each with its place."""
    first = members[0]
    to_fit = _pose_of_views(first, reflections[0]).inverse
    scans = []
    for member, reflection in zip(members, reflections, strict=True):
        model, orientation, cores, _ = member.fit
        scan = PlacedScan(
            measurement=Measurement(model.views),
            model=replace(model, direction_step=DIRECTION_STEP_RAD),
            vectors=VectorSet(orientation),
            cores=cores,
            pose=to_fit.after(_pose_of_views(member, reflection)),
            indexed_rotation=first.foil.matrix @ member.foil.matrix.T,
        )
        scans.append(scan)
    lateral = common_lateral(reflections)
    copies = [reflection.copies(lateral).moved(to_fit) for reflection in reflections]
    copies, loops = set_loops_aside(copies, first.fit.model.views.step)
    search = JointSearch(start_state(scans, VectorSet(first.foil), copies))
    for stage in counted(search.stages if copies else [], "Fitting", show=False):
        stage()
    return JointFit(search.state, search.weigh_arms(), loops)


def as_network(
    fit: JointFit,
    members: Sequence[RefinedMember],
    reflections: Sequence[Reflection],
    calibration: Calibration,
    min_probability: float,
) -> DislocationNetwork:
    """Return a joint fit as a network, with the record of its scans."""
    state, first = fit.state, members[0].lines
    hkl = np.array([member.foil.g for member in members])
    segments = list_segments(state, fit.evidence, hkl, calibration, min_probability)
    segments += [Segment.of_loop(loop, state) for loop in fit.loops]
    if not segments:
        raise ValueError(
            "The scans together confirm none of their lines. Check the crystal, defocus_sign and "
            "the beam energy, and look at s.refine(s.reconstruct()).match.plot() of each scan."
        )
    points = np.vstack([segment.points for segment in segments])
    line_index = np.repeat(np.arange(len(segments)), [len(each.points) for each in segments])
    per_nm = METRES["nm"] / METRES[first.units]
    network = first.replaced(
        points=per_nm * _pose_of_views(members[0], reflections[0]).forward(points),
        line_index=line_index,
        sigma=per_nm * np.concatenate([segment.sigma for segment in segments]),
        confidence=np.array([segment.confidence for segment in segments])[line_index],
        rejected={},
    )
    network.match = None  # it was that of the first scan alone
    network.burgers = np.array([segment.burgers for segment in segments])[line_index]
    network.crystal_frame = CrystalFrame.of_foil(reflections[0].foil)
    network.series = _series(state, segments, members)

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
            "explained": [match.explained for match in network.series.matches],
            "split_width_nm": state.split_width,
            "relaxed_faces": state.is_relaxed,
            "visible_fraction": visible_fraction(crystal, *(foil.g for foil in foils)),
            "min_probability": min_probability,
            "poses": _poses(state, members).ravel(),
            "fingerprints": [_fingerprint(member.lines) for member in members],
        },
    )
    return network


def _pose_of_views(member: RefinedMember, reflection: Reflection) -> Pose:
    """Return the movement from the frame of a scan's model to that of the first scan's lines."""
    to_scan = reflection.network.to_scan
    rotation = np.eye(3)
    rotation[:2, :2] = to_scan[:, :2] / affine_scale(to_scan)
    shift = np.append(member.fit.model.views.step * to_scan[:, 2], -member.fit.zero_depth)
    return reflection.pose.after(Pose(rotation, shift).inverse)


def _series(
    state: JointState, segments: Sequence[Segment], members: Sequence[RefinedMember]
) -> Series:
    steps = np.array([scan.model.views.step for scan in state.scans])
    shapes = np.array([member.lines.scan_shape for member in members])
    sizes = np.array([len(segment.points) for segment in segments])
    points = np.vstack([segment.points for segment in segments])
    tangents = np.vstack([path_tangents(segment.points) for segment in segments])

    def positions_of(points: np.ndarray) -> np.ndarray:
        in_scans = np.stack([scan.pose.backward(points)[:, :2] for scan in state.scans], axis=1)
        return in_scans / steps[:, None]

    def at_ends(values: list[np.ndarray]) -> np.ndarray:
        by_point = np.zeros(len(points), values[0].dtype)
        by_point[np.column_stack([sizes.cumsum() - sizes, sizes.cumsum() - 1])] = values
        return by_point

    is_shared = is_in_fields(positions_of(_points_in_foil(state.scans[0])), shapes)
    images = [member.lines.refocused_image for member in members]
    return Series(
        reflections=np.array([member.foil.g for member in members]),
        azimuths=np.array([member.foil.azimuth for member in members]),
        steps=steps,
        shapes=shapes,
        shared_fraction=float(is_shared.mean()),
        positions=positions_of(points).astype(np.float32),
        visibility=np.array([s.visibility(points, tangents) for s in state.scans], np.float32).T,
        g_dot_b=np.array([each.g_dot_b for each in segments], np.float32).repeat(sizes, 0),
        candidates=state.vectors.uvw,
        probability=np.array([each.probability for each in segments], np.float32).repeat(sizes, 0),
        junctions=at_ends([segment.junctions for segment in segments]),
        images=tuple(image for image in images if image is not None),
        is_open=at_ends([segment.is_open for segment in segments]),
        matches=tuple(match_of_fit(each.fit, state.vectors.uvw) for each in state.simulations),
    )


def _poses(state: JointState, members: Sequence[RefinedMember]) -> np.ndarray:
    """Return the maps (S, 3, 4) from the px of the first scan to those of each."""
    to_lines = [Pose(np.eye(3), np.array([0, 0, member.fit.zero_depth])) for member in members]
    poses, first_step = [], state.scans[0].model.views.step
    for scan, own in zip(state.scans, to_lines, strict=True):
        pose = own.after(scan.pose.inverse).after(to_lines[0].inverse)
        in_nm = np.column_stack([first_step * pose.rotation, pose.shift])
        poses.append(in_nm / scan.model.views.step)
    return np.array(poses)


def _fingerprint(lines: DislocationNetwork) -> str:
    """Return that by which the scan of some lines is recognised."""
    assert lines.scan_overview is not None  # they have just been found in it
    return image_fingerprint(lines.scan_overview.dose)


def _points_in_foil(scan: PlacedScan) -> np.ndarray:
    """Return points (n, 3) of the common frame that fill the searched foil under a scan evenly."""
    fractions = (np.arange(N_SAMPLES) + 0.5) / N_SAMPLES
    xy = np.stack(np.meshgrid(fractions, fractions), axis=-1).reshape(-1, 2) * scan.model.views.size
    if (is_slab := scan.cores.is_slab(xy)).any():
        xy = xy[is_slab]
    top, bottom = scan.cores.faces(xy)
    depths = top + fractions[:, None] * (bottom - top)
    return scan.pose.forward(np.column_stack([np.tile(xy, (N_SAMPLES, 1)), depths.ravel()]))
