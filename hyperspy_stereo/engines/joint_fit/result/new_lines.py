"""Verdicts on lines that were drawn into a finished network of images."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
from scipy.spatial import cKDTree

from hyperspy_stereo.engines.joint_fit.result.stored_fit import posed_images_of
from hyperspy_stereo.engines.multiview.result.assembly import judge_on_images
from hyperspy_stereo.engines.multiview.visibility.appearance import NEIGHBOURHOOD_SIGMA_PX
from hyperspy_stereo.lines.line_set import LineSet
from hyperspy_stereo.lines.series.poses import measure_offsets
from hyperspy_stereo.lines.series.record import NO_VERDICT


def judge_new_lines(network: LineSet) -> None:
    """Give verdicts to the lines that have none, if the other lines of the network have some."""
    series = network.series
    if series is None or series._verdicts is None or not series.images:
        return
    is_judged = (series._verdicts != NO_VERDICT).any(axis=1)
    is_new = ~np.isin(network.line_index, network.line_index[is_judged])
    if not is_new.any():
        return
    assert network.image_shape is not None
    posed = posed_images_of(series)
    points = posed.points_of(network)
    radius = NEIGHBOURHOOD_SIGMA_PX * posed.working_pixel
    distances, _ = cKDTree(points[is_new]).query(points, distance_upper_bound=radius)
    nearby = np.unique(network.line_index[distances < radius])
    lines = [points[network.line_index == line] for line in nearby]
    offsets = measure_offsets(network)[np.isin(network.line_index, nearby)]
    visibility = posed.measure_visibility(np.vstack(lines), offsets)
    recordings = posed.as_recordings(network.image_shape)
    judgement = judge_on_images(network, lines, recordings, visibility, offsets, np.ones((1, 1)))
    verdicts = series._verdicts.copy()
    verdicts[is_new] = judgement.verdicts[np.searchsorted(nearby, network.line_index[is_new])]
    network.series = replace(series, _verdicts=verdicts)
