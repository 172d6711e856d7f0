"""The loops of a survey as segments of a network, and its findings in the frame of that."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from hyperspy_stereo.engines.multiview.result.assembly import Segment
from hyperspy_stereo.engines.multiview.result.of_tracks import MIN_REGION_FRACTION
from hyperspy_stereo.engines.multiview.result.posed_images import PosedImages
from hyperspy_stereo.engines.multiview.specimen.survey import Survey
from hyperspy_stereo.lines.series.findings import Finding, Role
from hyperspy_stereo.lines.series.open_signs import match_up_to_sign
from hyperspy_stereo.lines.series.poses import moved_points

# Of a loop whose plane is given:
MAX_NORMAL_ERROR_DEG = 20.0
MIN_HABIT_PROBABILITY = 0.58


def list_ring_segments(survey: Survey, posed: PosedImages, candidates: np.ndarray) -> list[Segment]:
    """Return a closed segment for each ring in the searched region, the largest first.

    Both signs of a vector are equally probable: vacancies and interstitials are not told apart.
    """
    to_candidates = match_up_to_sign(survey.habits.uvw, candidates) / 2
    segments = []
    for ring in sorted(survey.rings, key=lambda ring: -ring.radius):
        points = posed.working_pixel * ring.points
        of_plane = ring.radius * np.sin(np.radians(ring.normal_error)) / 2
        is_sure = ring.probability.max() >= MIN_HABIT_PROBABILITY
        has_plane = is_sure and ring.normal_error <= MAX_NORMAL_ERROR_DEG
        segment = Segment(
            points=points,
            sigma=np.full(len(points), posed.working_pixel * np.hypot(ring.sigma, of_plane)),
            confidence=ring.confidence,
            probability=ring.probability @ to_candidates,
            burgers=np.full(3, np.nan),
            g_dot_b=np.full(len(posed.images), np.nan),
            junctions=np.zeros(2),
            role=Role.LOOP if has_plane else Role.UNORIENTED_LOOP,
            margins=ring.margins,
        )
        if not posed.has_roi or posed.covers(points) >= MIN_REGION_FRACTION:
            segments.append(segment)
    return segments


def place_findings(findings: Sequence[Finding], posed: PosedImages) -> list[Finding]:
    """Return the findings that reach into the searched region, in px of the first image."""
    px_per_working_pixel = posed.working_pixel / posed.pixel_size
    placed = []
    for finding in findings:
        in_foil = posed.working_pixel * finding.points
        points = moved_points(posed.images[0].pose, in_foil) / posed.pixel_size
        error = finding.error * (1 if finding.kind.is_sheet else px_per_working_pixel)
        if not posed.has_roi or posed.covers(in_foil) > 0:
            placed.append(finding._replace(points=points, error=error))
    return placed
