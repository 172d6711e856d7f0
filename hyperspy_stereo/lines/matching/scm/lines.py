"""The published stereo network in the place of the matcher, so that it gives ordinary lines."""

from __future__ import annotations

import numpy as np
from scipy.special import erf

from hyperspy_stereo.image.sampling import nearest_values
from hyperspy_stereo.lines.detected_views import DetectedViews
from hyperspy_stereo.lines.matches import MatchedLines, MatchStatus
from hyperspy_stereo.lines.matching.scm.disparity import predict_disparity, snap_to_lines
from hyperspy_stereo.lines.tracing import build_chains

RIGHT_WITHIN_PX = 3.0  # of disparity; `MatchedLines.confidence` is the probability of that


def match_by_network(
    views: DetectedViews, disparity_range: tuple[float, float] | None
) -> list[MatchedLines]:
    """Return the lines of both views with the network's disparities; it is a `Tracer`.

    Sigma and confidence follow from the network's own distribution, and are not calibrated.
    """
    along = views.seen.offsets[-1] - views.seen.offsets[0]
    if len(views.lines) != 2 or views.images is None or not np.isclose(along[1], 0, atol=1e-3):
        raise ValueError(
            'matcher="scm" needs the images of two views whose parallax runs along the rows. Give '
            'it a map of virtual_stereo("pair") or of an aligned pair, or leave it out.'
        )
    masks = views.lines > views.threshold
    chains = build_chains(masks[0])
    if len(chains) == 0:
        return [MatchedLines.empty(0), MatchedLines.empty(1)]

    is_asked = np.zeros_like(masks[0])
    columns, rows = np.rint(chains.points).astype(int).T
    is_asked[rows.clip(0, len(is_asked) - 1), columns.clip(0, is_asked.shape[1] - 1)] = True
    shifts, spreads = predict_disparity(views.images, is_asked)
    shift = nearest_values(snap_to_lines(shifts, masks[1]), chains.points).astype(float)
    spread = nearest_values(spreads, chains.points).astype(float)

    disparity, sigma = shift / along[0], spread / abs(along[0])
    confidence = erf(RIGHT_WITHIN_PX / (np.sqrt(2) * sigma))
    status = np.where(chains.real, MatchStatus.MATCHED, MatchStatus.NOT_REAL).astype(np.uint8)
    if disparity_range is not None:
        status[disparity != disparity.clip(*disparity_range)] = MatchStatus.UNMATCHED
    in_views = chains.points, chains.points + np.outer(shift, (1, 0))
    return [
        MatchedLines(view, points, disparity, sigma, confidence, chains.line, status)
        for view, points in enumerate(in_views)
    ]
