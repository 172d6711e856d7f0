"""Puts the segments of a joint fit into a network, with what each scan shows of them."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from hyperspy_stereo.lines.network import DislocationNetwork
from hyperspy_stereo.lines.series.agreement import Agreement
from hyperspy_stereo.lines.series.prediction import Prediction
from hyperspy_stereo.lines.series.record import Series, is_in_fields
from hyperspy_stereo.refinement.curves import path_tangents
from hyperspy_stereo.refinement.result import match_of_fit
from hyperspy_stereo.series.joint.placed_scan import PlacedScan
from hyperspy_stereo.series.joint.state import JointState
from hyperspy_stereo.series.registration import Pose
from hyperspy_stereo.series.result.open_ends import mark_open_ends
from hyperspy_stereo.series.result.segments import Segment
from hyperspy_stereo.series.result.stored_fit import StoredFit

N_SAMPLES = 24  # along each axis of the first scan, by which the shared volume is measured


def assemble_network(
    template: DislocationNetwork,
    state: JointState,
    stored: StoredFit,
    segments: Sequence[Segment],
    images: Sequence[np.ndarray],
    agreement: Agreement | None,
    prediction: Prediction | None = None,
) -> DislocationNetwork:
    """Return the segments with the frame and the record of other lines of the first scan."""
    points = np.vstack([segment.points for segment in segments])
    tangents = np.vstack([path_tangents(segment.points) for segment in segments])
    sizes = np.array([len(segment.points) for segment in segments])
    line_index = np.repeat(np.arange(len(segments)), sizes)
    junctions = np.zeros(len(points))
    ends = np.column_stack([sizes.cumsum() - sizes, sizes.cumsum() - 1])
    junctions[ends] = [segment.junctions for segment in segments]

    network = template.replaced(
        points=stored.to_network(points, template),
        line_index=line_index,
        sigma=stored.units_per_nm(template) * np.concatenate([each.sigma for each in segments]),
        confidence=np.array([segment.confidence for segment in segments])[line_index],
        rejected={},
    )
    network.match = None  # it was that of the first scan alone
    network.burgers = np.array([segment.burgers for segment in segments])[line_index]
    shapes = np.array([scan.model.views.shape for scan in state.scans])
    network.series = Series(
        reflections=state.reflections,
        azimuths=np.array([scan.vectors.orientation.azimuth for scan in state.scans]),
        steps=np.array([scan.model.views.step for scan in state.scans]),
        shapes=shapes,
        shared_fraction=_shared_fraction(state, stored, template),
        positions=_positions_in_scans(state, points).astype(np.float32),
        visibility=np.array([s.visibility(points, tangents) for s in state.scans], np.float32).T,
        g_dot_b=np.array([each.g_dot_b for each in segments], np.float32)[line_index],
        candidates=state.vectors.uvw,
        probability=np.array([each.probability for each in segments], np.float32)[line_index],
        junctions=junctions,
        images=tuple(images),
        matches=tuple(match_of_fit(each.fit, state.vectors.uvw) for each in state.simulations),
        agreement=agreement,
        prediction=prediction,
        _fit_arrays=stored.arrays,
    )
    record = network.provenance.get("Stereo", {}).get("Series", {})
    record["explained"] = [match.explained for match in network.series.matches]
    record["poses"] = _poses(state, stored).ravel()
    network.note(Series=record)
    mark_open_ends(network)
    return network


def _positions_in_scans(state: JointState, points: np.ndarray) -> np.ndarray:
    """Return x and y (n, S, 2) of some points in the px of each scan."""
    by_scan = [scan.pose.backward(points)[:, :2] / scan.model.views.step for scan in state.scans]
    return np.stack(by_scan, axis=1)


def _poses(state: JointState, stored: StoredFit) -> np.ndarray:
    """Return the maps (S, 3, 4) from the px of the first scan to those of each."""
    to_lines = [Pose(np.eye(3), np.array([0, 0, depth])) for depth in stored.arrays["zero_depths"]]
    to_fit, poses = Pose(np.eye(3), -stored.origin), []
    for scan, to_depths in zip(state.scans, to_lines, strict=True):
        pose = to_depths.after(scan.pose.inverse).after(to_fit)
        in_nm = np.column_stack([stored.pixel_size * pose.rotation, pose.shift])
        poses.append(in_nm / scan.model.views.step)
    return np.array(poses)


def _shared_fraction(state: JointState, stored: StoredFit, template: DislocationNetwork) -> float:
    """Return the fraction of the volume under the first scan or image that all of them contain."""
    first = state.scans[0]
    points, views = _points_in_foil(first), first.model.views
    shapes = np.array([scan.model.views.shape for scan in state.scans])
    is_shared = is_in_fields(_positions_in_scans(state, points), shapes)
    if first.cores is not None:
        return float(is_shared.mean())
    assert template.image_shape is not None
    part = (
        np.prod(views.shape)
        * views.step**2
        / (np.prod(template.image_shape) * stored.pixel_size**2)
    )
    return float(part * np.mean(is_shared & first.is_fitted(points)))


def _points_in_foil(scan: PlacedScan) -> np.ndarray:
    """Return points (n, 3) of the common frame that fill the searched foil under a scan evenly."""
    fractions = (np.arange(N_SAMPLES) + 0.5) / N_SAMPLES
    xy = np.stack(np.meshgrid(fractions, fractions), axis=-1).reshape(-1, 2) * scan.model.views.size
    if scan.cores is not None and (is_slab := scan.cores.is_slab(xy)).any():
        xy = xy[is_slab]
    top, bottom = (scan.cores or scan.model.foil).faces(xy)
    depths = top + fractions[:, None] * (bottom - top)
    return scan.pose.forward(np.column_stack([np.tile(xy, (N_SAMPLES, 1)), depths.ravel()]))
