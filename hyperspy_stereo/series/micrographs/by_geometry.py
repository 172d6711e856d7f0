"""The network of a series of images from its geometry, with vectors from their visibility."""

from __future__ import annotations

import operator
from collections.abc import Callable
from functools import partial
from typing import Any

import numpy as np

from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.engines.joint_fit.one_zone import warn_of_one_zone
from hyperspy_stereo.engines.multiview.cameras import beam_directions
from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.junctions.joining import join_lines
from hyperspy_stereo.engines.multiview.notes.orienting import Orientations
from hyperspy_stereo.engines.multiview.recorded import ImageSet
from hyperspy_stereo.engines.multiview.result.of_geometry import (
    add_prediction,
    network_of_geometry,
    pose_images,
)
from hyperspy_stereo.engines.multiview.specimen.survey import Survey, read_views
from hyperspy_stereo.engines.multiview.validation import check_by_prediction, predict_folds
from hyperspy_stereo.engines.multiview.visibility.foreign import warn_of_foreign_lines
from hyperspy_stereo.engines.multiview.visibility.naming import name_vectors
from hyperspy_stereo.engines.multiview.visibility.threading_lines import warn_of_threading_lines
from hyperspy_stereo.engines.multiview.visibility.twins import TWIN_WARNING, choose_twin
from hyperspy_stereo.lines.series.open_signs import MIN_PROBABILITY
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.threads import in_threads
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning, ImageQualityWarning
from hyperspy_stereo.series.micrographs.found_length import note_found_length
from hyperspy_stereo.series.micrographs.record import (
    describe_reflections,
    note_microscope,
    select_images,
)
from hyperspy_stereo.series.micrographs.surveying import (
    end_at_boundary,
    survey_specimen,
    warn_of_findings,
)
from hyperspy_stereo.signals.results.network import DislocationNetwork

STAGE = "Checking the lines"
# Relative standard deviations. The thickness is the less certain, the fewer lines span the foil.
MIN_THICKNESS_ERROR = 0.08
THICKNESS_ERROR_OF_ONE_LINE = 0.7
MIN_COVERAGE = 0.5  # fraction of the detected curves, below which a result warns


def finish_geometry(
    geometry: Geometry,
    recorded: ImageSet,
    orientations: Orientations,
    crystal: Crystal,
    record: dict[str, Any],
    includes_depthless: bool = False,
    device: str | None = None,
) -> DislocationNetwork:
    """Check a geometry, name its vectors, and return its network; the rest is of all images."""
    if not geometry.lines:
        raise ValueError(
            "No line is found in more than one image. Check mode, holder_angles and holder_axis, "
            "and that the images or their roi show dislocations."
        )
    images = [recorded.images[index] for index in geometry.images]
    placed = choose_twin(geometry, orientations.select(geometry.notes_of))
    to_foil = placed.crystal_to_foil if placed.n_reflections else None
    has_known_poses = record["registered_by"] == "texture"
    region = None if recorded.region.all() else recorded.region
    modes = [image.mode for image in images]
    name = partial(name_vectors, foils=placed.foils, modes=modes, crystal_to_foil=to_foil)
    posed = pose_images(geometry, images, placed.foils, crystal, to_foil, region)

    of_few_lines = THICKNESS_ERROR_OF_ONE_LINE / np.sqrt(len(geometry.lines))
    record = {
        "min_probability": MIN_PROBABILITY,
        "is_twin_open": bool(placed.open_rivals),
        **select_images(record, geometry.images, geometry.notes_of),
        **describe_reflections(placed.foils, beam_directions(geometry.cameras)),
        "thickness_error_nm": np.hypot(MIN_THICKNESS_ERROR, of_few_lines)
        * posed.measure_thickness(),
    }

    features = read_views(geometry, device)

    def build_network() -> tuple[DislocationNetwork, Survey]:
        survey = survey_specimen(geometry, crystal, placed.foils, to_foil, record, features)
        joined, named, junctions = join_lines(survey.geometry, name)
        surveyed = record | {"coverage": survey.geometry.coverage}
        lines = network_of_geometry(
            joined, named, posed, images, surveyed, junctions, includes_depthless, survey
        )
        return DislocationNetwork._of(lines), survey

    predict = partial(predict_folds, geometry, has_known_poses)
    steps: list[Callable[[], Any]] = [build_network, predict]
    (network, survey), folds = in_threads(operator.call, steps)
    is_mirrored = placed.contradicts_holder
    prediction = check_by_prediction(geometry, is_mirrored, has_known_poses, survey.geometry, folds)
    add_prediction(network, posed, prediction)
    end_at_boundary(network)
    note_found_length(network, includes_depthless)
    note_microscope(network)
    warn_of_foreign_lines(network)
    warn_of_threading_lines(network)
    warn_of_findings(network)
    _warn_of_doubts(survey.geometry, placed)
    return network


def _warn_of_doubts(geometry: Geometry, orientations: Orientations) -> None:
    if geometry.coverage < MIN_COVERAGE:
        report_doubt(
            f"Much of the network may be missing: it contains only {geometry.coverage:.0%} of the "
            "lines that the images show. Compare it with the images in plot_scans(). A line gets "
            "a depth only if two images show it, with a parallax across the line; "
            "lines_without_depth=True includes the others.",
            ImageQualityWarning,
        )
    if orientations.n_reflections < 2:
        message = (
            "The lines have no Burgers vectors: these need two-beam images under at least two "
            "reflections, each with its pattern, or with its g and g_azimuth."
        )
        if orientations.n_reflections == 1:
            message += " Directions and planes assume that the zone axis is at the middle tilt."
        report_doubt(message, ImageQualityWarning)
        return
    warn_of_one_zone([foil for foil in orientations.foils if foil is not None])
    if orientations.open_rivals:
        report_doubt(TWIN_WARNING, CalibrationWarning)
