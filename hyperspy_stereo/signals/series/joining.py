"""The refined lines of a series become one network, in the frame and the unit of the first."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple

import numpy as np

from hyperspy_stereo.crystal.burgers import visible_fraction
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.indices import direction_label
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystallography.likelihood import candidates_of
from hyperspy_stereo.geometry.affine import affine_scale
from hyperspy_stereo.geometry.pixel_size import METRES
from hyperspy_stereo.image.fingerprint import image_fingerprint
from hyperspy_stereo.lines.orientation_frames import in_views
from hyperspy_stereo.lines.series.record import Series, is_in_fields
from hyperspy_stereo.provenance import CONVERGENCE_ANGLE
from hyperspy_stereo.series.camera_check import ROTATION_SIGMA_DEG
from hyperspy_stereo.series.inputs import reflection_label
from hyperspy_stereo.series.placing import (
    Origin,
    Reflection,
    common_lateral,
    registered,
)
from hyperspy_stereo.series.registration import Pose
from hyperspy_stereo.series.scan_evidence import RefinedScan
from hyperspy_stereo.series.whole_network import (
    MIN_VECTOR_PROBABILITY,
    Judge,
    WholeNetwork,
    whole_network,
)

if TYPE_CHECKING:
    from hyperspy_stereo.light_field.scan_cores import ScanCores
    from hyperspy_stereo.lines.network import DislocationNetwork

ADVICE = (
    "All scans must show one area, with the same side of the focus: check that, or leave this one "
    "out."
)
N_SAMPLES = 24  # along each axis of the first scan, by which the shared volume is measured


class RefinedMember(NamedTuple):
    """A scan's refined lines, its orientation in the common indices, and its volume in nm."""

    name: str
    lines: DislocationNetwork
    foil: FoilOrientation
    cores: ScanCores


def place_members(members: Sequence[RefinedMember]) -> list[Reflection]:
    """Register the lines of the scans, in nm; those with too few are left out."""
    networks = [
        member.lines if member.lines.units == "nm" else member.lines.rescale(units="nm")
        for member in members
    ]
    foils = [in_views(member.foil, member.lines) for member in members]
    origin = Origin([member.name for member in members], ROTATION_SIGMA_DEG, 1, ADVICE)
    return registered(networks, foils, origin)


def judge_of(members: Sequence[RefinedMember], reflections: Sequence[Reflection]) -> Judge:
    """Return the judge of some scans, each with its place."""
    first, lateral, scans = reflections[0].foil, common_lateral(reflections), []
    for member, reflection in zip(members, reflections, strict=True):
        network, step = reflection.network, _step(reflection.network)
        rotation = np.eye(3)
        rotation[:2, :2] = network.to_scan[:, :2] / affine_scale(network.to_scan)
        to_scan = Pose(rotation, np.append(step * network.to_scan[:, 2], 0))
        assert network.match is not None and network.scan_shape is not None
        scans.append(
            RefinedScan(
                lines=reflection.copies(lateral),
                match=network.match,
                cores=member.cores,
                pose=reflection.pose.after(to_scan.inverse),
                size=step * np.subtract(network.scan_shape[::-1], 1),
                g=first.g_vector(member.foil.g),
            )
        )
    return Judge(scans, candidates_of([first], None), members[0].cores.cores.calibration)


def joined_network(
    members: Sequence[RefinedMember], reflections: Sequence[Reflection]
) -> DislocationNetwork:
    """Return the one network of some scans, each with its place."""
    judge = judge_of(members, reflections)
    return as_network(whole_network(judge), judge, members, reflections)


def as_network(
    whole: WholeNetwork,
    judge: Judge,
    members: Sequence[RefinedMember],
    reflections: Sequence[Reflection],
) -> DislocationNetwork:
    """Return the result of a judge as a network, with the record of its scans."""
    first, lines = members[0].lines, whole.arms.lines
    per_nm = METRES["nm"] / METRES[first.units]
    network = first.replaced(
        points=per_nm * lines.points,
        line_index=lines.line_index,
        sigma=per_nm * lines.sigma,
        confidence=lines.confidence,
        rejected={},
    )
    network.match = None  # it was that of the first scan alone
    network.burgers = whole.burgers[lines.line_index]
    network.crystal_frame = CrystalFrame.of_foil(reflections[0].foil)
    network.series = _series(whole, judge, members, reflections)

    foils = [member.foil for member in members]
    crystal = foils[0].crystal
    records = [member.lines.provenance["Stereo"] for member in members]
    beams = np.array([reflection.pose.rotation[:, 2] for reflection in reflections])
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
            "explained": [scan.match.explained for scan in judge.scans],
            "visible_fraction": visible_fraction(crystal, *(foil.g for foil in foils)),
            "min_probability": MIN_VECTOR_PROBABILITY,
            "poses": _poses(judge, reflections).ravel(),
            "fingerprints": [_fingerprint(member.lines) for member in members],
        },
    )
    return network


def _series(
    whole: WholeNetwork,
    judge: Judge,
    members: Sequence[RefinedMember],
    reflections: Sequence[Reflection],
) -> Series:
    lines = whole.arms.lines
    steps = np.array([_step(reflection.network) for reflection in reflections])
    shapes = np.array([member.lines.scan_shape for member in members])

    def positions_of(points: np.ndarray) -> np.ndarray:
        in_scans = np.stack([scan.pose.backward(points)[:, :2] for scan in judge.scans], axis=1)
        return in_scans / steps[:, None]

    junctions = np.zeros(len(lines.points))
    for line, nodes in zip(lines.indices, whole.arms.nodes, strict=True):
        junctions[line[[0, -1]]] = [whole.junctions.get(node, 0.0) for node in nodes]
    is_shared = is_in_fields(positions_of(_points_in_foil(judge.scans[0])), shapes)
    images = [member.lines.refocused_image for member in members]
    return Series(
        reflections=np.array([member.foil.g for member in members]),
        azimuths=np.array([member.foil.azimuth for member in members]),
        steps=steps,
        shapes=shapes,
        shared_fraction=float(is_shared.mean()),
        positions=positions_of(lines.points).astype(np.float32),
        visibility=np.array([each.presence for each in whole.testimonies], np.float32).T,
        g_dot_b=np.array([each.g_dot_b for each in whole.testimonies], np.float32).T,
        candidates=whole.uvw,
        probability=whole.probability[lines.line_index].astype(np.float32),
        junctions=junctions,
        images=tuple(image for image in images if image is not None),
    )


def _poses(judge: Judge, reflections: Sequence[Reflection]) -> np.ndarray:
    """Return the maps (S, 3, 4) from the px of the first scan to those of each."""
    poses, first_step = [], _step(reflections[0].network)
    for scan, reflection in zip(judge.scans, reflections, strict=True):
        pose = scan.pose.inverse.after(judge.scans[0].pose)
        in_nm = np.column_stack([first_step * pose.rotation, pose.shift])
        poses.append(in_nm / _step(reflection.network))
    return np.array(poses)


def _fingerprint(lines: DislocationNetwork) -> str:
    """Return that by which the scan of some lines is recognised."""
    assert lines.scan_overview is not None  # they have just been found in it
    return image_fingerprint(lines.scan_overview.dose)


def _points_in_foil(scan: RefinedScan) -> np.ndarray:
    """Return points (n, 3) of the common frame that fill the searched foil under a scan evenly."""
    fractions = (np.arange(N_SAMPLES) + 0.5) / N_SAMPLES
    xy = np.stack(np.meshgrid(fractions, fractions), axis=-1).reshape(-1, 2) * scan.size
    if (is_slab := scan.cores.is_slab(xy)).any():
        xy = xy[is_slab]
    top, bottom = scan.cores.faces(xy)
    depths = top + fractions[:, None] * (bottom - top)
    return scan.pose.forward(np.column_stack([np.tile(xy, (N_SAMPLES, 1)), depths.ravel()]))


def _step(network: DislocationNetwork) -> float:
    """Return the step of the scan of some lines, in their unit."""
    return network.pixel_size / affine_scale(network.to_scan)
