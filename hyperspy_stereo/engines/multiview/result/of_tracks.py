"""Lines without depths as segments of a network, from the tracks that its posed images show."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import numpy as np

from hyperspy_stereo.engines.multiview.cameras import back_project, beam_directions, project
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.planar.following import (
    Follower,
    Track,
    collect_tracks,
    list_unexplained_curves,
)
from hyperspy_stereo.engines.multiview.polylines import interpolate_along, resample
from hyperspy_stereo.engines.multiview.result.assembly import Segment, project_points
from hyperspy_stereo.engines.multiview.result.posed_images import PosedImages
from hyperspy_stereo.engines.multiview.slab import Slab
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.lines.series.findings import Role

SIGMA_PER_THICKNESS = 12**-0.5  # of a depth that is anywhere in the foil
MIN_REGION_FRACTION = 0.5  # of a line that belongs to a roi


def follow_in_foil(views: Sequence[LineView], cameras: np.ndarray, faces: Slab) -> Follower:
    """Return the follower for posed views, which maps them by the middle plane of their foil."""
    beams = beam_directions(cameras)
    corners = views[0].size * np.array([[0.2, 0.2], [0.8, 0.2], [0.5, 0.8]])
    starts = back_project(cameras[0], corners)
    middles = starts + faces.crossings(starts, beams[0]).mean(axis=0)[:, None] * beams[0]
    homogeneous = np.insert(project(cameras, middles), 2, 1, axis=2).swapaxes(1, 2)
    maps = homogeneous @ np.linalg.inv(homogeneous[0])
    if not cameras[:, :, 2].any():  # the tilts are not known
        return Follower(views, maps)
    shifts = np.einsum("tij,sj->sti", cameras[:, :, :3], beams)
    shifts *= SIGMA_PER_THICKNESS * faces.thickness(middles)
    return Follower(views, maps, shifts[..., None] * shifts[..., None, :])


def list_depthless_segments(
    geometry: Geometry, posed: PosedImages, n_candidates: int, loops: Sequence[Track] = ()
) -> list[Segment]:
    """Return a segment for each line of the views that a geometry lacks, the longest first.

    Some `loops` that were tracked before come last.
    """
    follower = follow_in_foil(geometry.views, geometry.cameras, geometry.faces)
    known = [project(geometry.cameras, line) for line in geometry.lines]
    corners = np.array([view.corner for view in geometry.views])
    segments = []
    by_role = {Role.LINE: collect_tracks(follower, known), Role.UNORIENTED_LOOP: loops}
    for role, tracks in by_role.items():
        for track in tracks:
            in_given = posed.working_pixel * (track.paths + corners[:, None])
            segment = _as_segment(track._replace(paths=in_given), posed, n_candidates)
            segments.append(replace(segment, role=role))
    if posed.has_roi:
        segments = [each for each in segments if posed.covers(each.points) >= MIN_REGION_FRACTION]
    return sorted(segments, key=lambda segment: (segment.role, -len(segment.points)))


def measure_depthless_length(geometry: Geometry, posed: PosedImages) -> float:
    """Return the most length that one view shows in the searched region besides a geometry's lines.

    It is in pixels of the first image as it was given.
    """
    lengths = []
    for view, camera, image in zip(geometry.views, geometry.cameras, posed.images, strict=True):
        curves = list_unexplained_curves(view, [project(camera, line) for line in geometry.lines])
        if curves:
            positions = np.vstack(curves)
            pixels = (posed.working_pixel * (positions + view.corner) - image.corner) / image.step
            in_region = posed.covers(image.intersect(posed.faces, pixels).mean(axis=0))
            lengths.append(in_region * sum(arc_length(curve)[-1] for curve in curves))
    return float(max(lengths, default=0) * posed.working_pixel / posed.pixel_size)


def _as_segment(track: Track, posed: PosedImages, n_candidates: int) -> Segment:
    """Return a track in nm of the given images as a segment in the middle of the foil."""
    pairs = zip(track.paths, posed.images, strict=True)
    pixels = np.stack([(path - image.corner) / image.step for path, image in pairs], axis=1)
    nodes = posed.images[track.source].intersect(posed.faces, pixels[:, track.source]).mean(axis=0)
    points = resample(nodes, posed.images[0].step)
    offsets = pixels - project_points(posed.poses, nodes)
    return Segment(
        points=points,
        sigma=np.full(len(points), SIGMA_PER_THICKNESS * posed.faces.thickness(points)),
        confidence=track.confidence,
        probability=np.zeros(n_candidates),
        burgers=np.full(3, np.nan),
        g_dot_b=np.full(len(posed.images), np.nan),
        junctions=np.zeros(2),
        offsets=interpolate_along(nodes, offsets, points),
        trust=track.trust,
    )
