"""Lines without depths after a correction: they are followed into all images, and judged again."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import numpy as np
from scipy import ndimage

from hyperspy_stereo.engines.multiview.planar.following import Follower
from hyperspy_stereo.engines.multiview.polylines import interpolate_along, resample
from hyperspy_stereo.engines.multiview.result.assembly import judge_on_images, project_points
from hyperspy_stereo.engines.multiview.result.of_tracks import SIGMA_PER_THICKNESS, follow_in_foil
from hyperspy_stereo.engines.multiview.result.posed_images import PosedImage, PosedImages
from hyperspy_stereo.engines.multiview.views.line_view import LineView
from hyperspy_stereo.engines.multiview.visibility.deciding import decide_vectors
from hyperspy_stereo.image.inputs.modes import has_dark_lines
from hyperspy_stereo.lines.series.depthless import has_depths, lacks_depth
from hyperspy_stereo.lines.series.record import NO_VERDICT, series_of
from hyperspy_stereo.signals.results.network import DislocationNetwork


def restore_follower(network: DislocationNetwork) -> Follower:
    """Return the follower for the images that a network keeps."""
    posed = PosedImages.of_series(series_of(network, "inspect"))
    views = [restore_view(image, posed.working_pixel) for image in posed.images]
    cameras = np.array([image.camera for image in posed.images])
    cameras[:, :, 3] /= posed.working_pixel
    return follow_in_foil(views, cameras, posed.faces.scaled(1 / posed.working_pixel))


def restore_view(image: PosedImage, working_pixel: float) -> LineView:
    """Return a stored image in the pixels in which its lines were detected."""
    spacing = working_pixel / image.step
    grid = spacing * np.indices([int((side - 1) / spacing) + 1 for side in image.intensity.shape])
    intensity = -image.intensity if has_dark_lines(image.mode) else image.intensity
    return LineView(
        image=ndimage.map_coordinates(intensity, grid, order=1),
        probability=ndimage.map_coordinates(image.line_map, grid, order=1),
        is_valid=ndimage.map_coordinates(image.is_valid, grid, order=0),
        corner=np.zeros(2),
    )


def follow_changed_lines(
    network: DislocationNetwork, lines: Sequence[int], source: int, follower: Follower
) -> None:
    """Give positions, verdicts and vectors to some lines that were drawn in a `source` image."""
    series = series_of(network, "inspect")
    assert series._verdicts is not None and network.image_shape is not None
    posed = PosedImages.of_series(series)
    is_changed = np.isin(network.line_index, lines)
    if not has_depths(network):
        network.points[is_changed, 2] = 0
    points = posed.points_of(network)
    network.sigma[is_changed] = SIGMA_PER_THICKNESS * np.nan_to_num(network.foil_thickness)
    expected = project_points(posed.poses, points)
    positions = series.positions.copy()
    trust = np.ones((network.n_lines, len(posed.images)))
    to_stored = posed.working_pixel / np.array([[image.step] for image in posed.images])
    for line in lines:
        is_own = network.line_index == line
        drawn = expected[is_own, source] / to_stored[source]
        track = follower.track(resample(drawn), source)
        paths = to_stored * track.paths.swapaxes(0, 1)
        positions[is_own] = interpolate_along(track.paths[source], paths, drawn)
        trust[line] = track.trust
    positions[is_changed, source] = expected[is_changed, source]

    offsets = positions - expected
    visibility = posed.measure_visibility(points, offsets)
    recordings = posed.as_recordings(network.image_shape)
    measured, _ = judge_on_images(
        network, network.split_by_line(points), recordings, visibility, offsets, trust
    )
    is_new = is_changed[:, None]
    by_hand = series._verdicts_by_hand
    network.series = replace(
        series,
        positions=positions,
        visibility=visibility.astype(np.float32),
        _verdicts=np.where(is_new, measured[network.line_index], series._verdicts),
        _lacks_depth=(lacks_depth(network) | is_changed).astype(np.uint8),
        # The caller gives the verdicts by hand again, which revises the new probabilities.
        _verdicts_by_hand=None if by_hand is None else np.where(is_new, NO_VERDICT, by_hand),
    )
    decide_vectors(network, np.isin(range(network.n_lines), lines))
