"""Loops, faults and look-alikes in the posed images of a series, and the warnings of them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Any

import numpy as np

from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.result.of_tracks import follow_in_foil
from hyperspy_stereo.engines.multiview.specimen.grains import find_grain_boundary
from hyperspy_stereo.engines.multiview.specimen.habits import Habits
from hyperspy_stereo.engines.multiview.specimen.survey import (
    Survey,
    list_fault_normals,
    survey_views,
)
from hyperspy_stereo.engines.multiview.visibility.deciding import decide_vectors
from hyperspy_stereo.lines.detection.features import Features
from hyperspy_stereo.lines.series.findings import (
    Kind,
    Role,
    line_roles,
    list_sheets,
    measure_fraction_aside,
    measure_set_aside,
)
from hyperspy_stereo.lines.series.partials import assign_roles, measure_working_pixel
from hyperspy_stereo.lines.series.record import series_of
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.warning_classes import ImageQualityWarning
from hyperspy_stereo.signals.results.network import DislocationNetwork

MAX_QUIET_FRACTION = 0.25  # of the traced length, that is set aside without a warning
# From which a small area is better served by its geometry than by a fit of its contrast:
MIN_UNMODELLED_LOOPS = 3
MAX_UNMODELLED_FRACTION = 0.05  # of the traced length, that is set aside
HOW_TO_SEE = (
    "plot_scans(set_aside=True) shows them. To bring lines back, use Restore in inspect(), or give "
    "keep_look_alikes=True."
)


def survey_specimen(
    geometry: Geometry,
    crystal: Crystal,
    foils: Sequence[FoilOrientation | None],
    crystal_to_foil: np.ndarray | None,
    record: dict[str, Any],
    features: Sequence[Features],
) -> Survey:
    """Return what posed views show; the `record` says which artefacts are set aside."""
    follower = None
    if not geometry.has_tilts:
        follower = follow_in_foil(geometry.views, geometry.cameras, geometry.faces)
    survey = partial(
        survey_views,
        geometry,
        features,
        Habits.of_crystal(foils, crystal_to_foil),
        list_fault_normals(crystal, crystal_to_foil),
        follower=follower,
    )
    result = survey(record.get("keeps_look_alikes", False))
    if geometry.lines and not (result.geometry.lines or result.rings):
        report_doubt(
            "All traced lines look like curtains, fringes or particles. They are kept so that you "
            "can see them in plot_scans(), but they are probably no dislocations.",
            ImageQualityWarning,
        )
        return survey(keeps_look_alikes=True)
    return result


def describe_unmodelled(survey: Survey, traced: Geometry) -> str:
    """Return a clause on what a fit of contrast would take for lines; "" if that is little."""
    if any(finding.kind == Kind.BOUNDARY for finding in survey.findings):
        return "the area has a boundary"
    if len(survey.rings) >= MIN_UNMODELLED_LOOPS:
        return "the area has small loops"
    n_kept = sum(map(len, survey.geometry.lines))
    if n_kept < (1 - MAX_UNMODELLED_FRACTION) * sum(map(len, traced.lines)):
        return "the area has artefacts that look like lines"
    return ""


def end_at_boundary(network: DislocationNetwork) -> None:
    """Take their vectors from the lines beyond a boundary that no fringes have betrayed."""
    if any(sheet.kind == Kind.BOUNDARY for sheet in list_sheets(network)):
        return
    boundary = find_grain_boundary(network)
    if boundary is None:
        return
    series = series_of(network)
    lines = network.split_by_line(network.points_in_scan)
    by_boundary = assign_roles(lines, [boundary], measure_working_pixel(network))
    roles = np.where(by_boundary == Role.OTHER_GRAIN, by_boundary, line_roles(network))
    network.series = replace(
        series,
        _roles=roles[network.line_index].astype(np.uint8),
        _findings=(*series._findings, boundary),
    )
    decide_vectors(network, roles == Role.OTHER_GRAIN)


def warn_of_findings(network: DislocationNetwork) -> None:
    """Warn of much that was set aside, of a seam, and of the choice between two grains."""
    fraction = measure_fraction_aside(network)
    messages = []
    if fraction > MAX_QUIET_FRACTION:
        messages.append(
            f"{fraction:.0%} of the traced length looks like curtains, fringes or particles, and "
            f"is excluded. Some may remain, and true lines among them may be lost. {HOW_TO_SEE}"
        )
    if Kind.SEAM in measure_set_aside(network):
        messages.append(
            "Some rows or columns look like a line at the same position in all images. They are "
            f"taken for seams of the camera, and are excluded. {HOW_TO_SEE}"
        )
    if n_beyond := np.count_nonzero(line_roles(network) == Role.OTHER_GRAIN):
        messages.append(
            "A boundary crosses the field of view. One grain is taken for that of your "
            f"reflections. The {n_beyond} lines in or beyond the boundary get no vector, and there "
            "is no density. To choose the grain, and for its density, give its outline as roi."
        )
    for message in messages:
        report_doubt(message, ImageQualityWarning)
