"""Hands a joint fit to the assembly of a network, and adds its matches and its stored state."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import numpy as np

from hyperspy_stereo.engines.joint_fit.joint.placed_scan import PlacedScan
from hyperspy_stereo.engines.joint_fit.joint.state import JointState
from hyperspy_stereo.engines.joint_fit.result.stored_fit import StoredFit
from hyperspy_stereo.engines.multiview.result.assembly import (
    Recordings,
    Segment,
    assemble_segments,
    project_points,
)
from hyperspy_stereo.engines.refinement.curves import path_tangents
from hyperspy_stereo.engines.refinement.result import match_of_fit
from hyperspy_stereo.lines.line_set import AnyLines, LineSet
from hyperspy_stereo.lines.series.agreement import Agreement
from hyperspy_stereo.lines.series.metadata import SeriesMetadata
from hyperspy_stereo.lines.series.prediction import Prediction
from hyperspy_stereo.lines.series.record import is_in_fields, series_of

N_SAMPLES = 24  # along each axis of the first scan, by which the shared volume is measured


def assemble_network(
    template: AnyLines,
    state: JointState,
    stored: StoredFit,
    segments: Sequence[Segment],
    images: Sequence[np.ndarray],
    agreement: Agreement | None,
    prediction: Prediction | None = None,
) -> AnyLines:
    """Return the segments with the frame and the record of other lines of the first scan."""
    points = np.vstack([segment.points for segment in segments])
    tangents = np.vstack([path_tangents(segment.points) for segment in segments])
    visibility = np.column_stack([scan.visibility(points, tangents) for scan in state.scans])
    recordings = Recordings(
        poses=stored.poses,
        to_first=np.column_stack([np.eye(3), stored.origin]),
        pixel_size=stored.pixel_size,
        reflections=state.reflections,
        azimuths=np.array([scan.vectors.orientation.azimuth for scan in state.scans]),
        steps=np.array([scan.model.views.step for scan in state.scans]),
        shapes=np.array([scan.model.views.shape for scan in state.scans]),
        shared_fraction=_shared_fraction(state, stored, template),
        images=tuple(images),
        foils=[scan.vectors.orientation for scan in state.scans],
    )
    network = assemble_segments(template, segments, state.vectors.uvw, recordings, visibility)
    matches = tuple(match_of_fit(each.fit, state.vectors.uvw) for each in state.simulations)
    network.series = replace(
        series_of(network),
        is_open=stored.find_open_ends(network),
        matches=matches,
        agreement=agreement,
        prediction=prediction,
        _fit_arrays=stored.arrays,
    )
    explained = [match.explained for match in matches]
    SeriesMetadata(network).note(explained=explained)
    return network


def _shared_fraction(state: JointState, stored: StoredFit, template: LineSet) -> float:
    """Return the fraction of the volume under the first scan or image that all of them contain."""
    first = state.scans[0]
    points, views = _points_in_foil(first), first.model.views
    shapes = np.array([scan.model.views.shape for scan in state.scans])
    is_shared = is_in_fields(project_points(stored.poses, points), shapes)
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
