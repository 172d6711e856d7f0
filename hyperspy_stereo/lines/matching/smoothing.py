"""The lines of a pair as smooth curves in space, without parts whose depth no match can tell."""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from hyperspy_stereo.geometry.polyline import arc_length, runs
from hyperspy_stereo.geometry.views import parallax_axis, projection_matrices
from hyperspy_stereo.lines.density import ALONG_PARALLAX
from hyperspy_stereo.lines.line_set import AnyLines, LineSet
from hyperspy_stereo.lines.matching.curves import CurveModel, MatchedCurve, sine_to_parallax
from hyperspy_stereo.lines.selection import selected_part

# A line has a depth if it crosses the parallax at this angle, over this length or this fraction.
MIN_CROSSING_DEG, MIN_CROSSING_PX, MIN_CROSSING_FRACTION = 15.0, 15.0, 0.1
DEFAULT_MIN_LENGTH_PX = 10.0


def cut_at_jumps(network: AnyLines, min_length: float | None) -> AnyLines:
    """Cut the lines where their depth would have to jump: there a match has changed its line."""
    if network.n_lines == 0:
        return network
    matches = _list_matches(network)
    shortest = DEFAULT_MIN_LENGTH_PX if min_length is None else min_length / network.pixel_size
    is_kept = np.ones(len(network.points), bool)
    waiting = _list_lines(network)
    while waiting:
        line = waiting.pop()
        jump = _model_line(network, matches, line).find_jump()
        if jump is None:
            continue
        is_kept[line[jump]] = False
        for piece in (line[:jump], line[jump + 1 :]):
            if len(piece) > 1 and arc_length(matches.positions[piece])[-1] >= shortest:
                waiting.append(piece)
            else:
                is_kept[piece] = False
    return network if is_kept.all() else selected_part(network, is_kept, "low confidence")


def drop_lines_along_parallax(network: AnyLines) -> AnyLines:
    """Leave out the lines that only slide along themselves from one view to the other."""
    if network.n_lines == 0:
        return network
    positions = _list_matches(network).positions
    axis = parallax_axis(network.incidence)
    is_kept = np.ones(len(positions), bool)
    for line in _list_lines(network):
        sines = sine_to_parallax(positions[line], axis)
        fraction = np.mean(sines > np.sin(np.radians(MIN_CROSSING_DEG)))
        length = fraction * arc_length(positions[line])[-1]
        is_kept[line] = fraction >= MIN_CROSSING_FRACTION or length >= MIN_CROSSING_PX
    return network if is_kept.all() else selected_part(network, is_kept, ALONG_PARALLAX)


def smooth_depths(network: AnyLines) -> AnyLines:
    """Return the network with a smooth depth along each line; its first view stays as it is."""
    if network.n_lines == 0:
        return network
    # The errors of wide lines, which were fitted in binned images, are alike over more pixels.
    binning = 1 if network.fit is None else network.fit.joined
    matches = MatchedCurve(*(values / binning for values in _list_matches(network)))
    fits = [_model_line(network, matches, line).fit() for line in _list_lines(network)]
    disparity, sigma = np.concatenate(fits, axis=1)

    depth_per_px = binning * network.pixel_size / network.view_geometry.disparity_per_depth
    matrices, _ = projection_matrices(network.incidence, network.geometry, network.image_centre)
    ray = np.cross(*matrices[0])
    change = depth_per_px * (disparity - matches.disparity)
    points = network.points + np.outer(change, ray / ray[2])
    smooth = network.replaced(points=points, sigma=abs(depth_per_px) * sigma)
    if network.fit is not None:
        smooth.fit = replace(
            network.fit,
            lines=smooth.split_by_line(smooth.points / smooth.pixel_size),
            sigma=smooth.split_by_line(smooth.sigma / smooth.pixel_size),
        )
    return smooth


def _list_lines(network: LineSet) -> list[np.ndarray]:
    return runs(np.arange(len(network.points)), network.line_index)


def _list_matches(network: LineSet) -> MatchedCurve:
    """Return all points of a network as the first view shows them, in px."""
    per_length = network.view_geometry.disparity_per_depth / network.pixel_size
    positions = np.vstack(network.reproject(network.incidence[0]))
    disparity = per_length * network.points[:, 2]
    return MatchedCurve(positions, disparity, abs(per_length) * network.sigma)


def _model_line(network: LineSet, matches: MatchedCurve, line: np.ndarray) -> CurveModel:
    curve = MatchedCurve(*(values[line] for values in matches))
    per_depth = abs(network.view_geometry.disparity_per_depth)
    return CurveModel.of_curve(curve, parallax_axis(network.incidence), per_depth)
