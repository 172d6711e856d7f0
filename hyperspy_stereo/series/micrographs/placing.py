"""The geometry of a series, with its noted directions corrected where the lines demand it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import NamedTuple

import numpy as np

from hyperspy_stereo.engines.multiview.geometry import Geometry
from hyperspy_stereo.engines.multiview.reconstruction import PlacementError, reconstruct_geometry
from hyperspy_stereo.engines.multiview.validation import check_by_prediction, measure_axis_error
from hyperspy_stereo.lines.series.prediction import MAX_AXIS_ERROR_DEG, measure_gain
from hyperspy_stereo.series.micrographs.directions import DirectionFinder, Directions
from hyperspy_stereo.series.remarks import Remarks

# Fractions of the detected curves. Even a clearly wrong axis explains most of them.
MIN_TRUSTED_COVERAGE = 0.93  # below it, the axis is searched
MIN_DOUBTING_GAIN = 0.03  # from which directions that count the other way are named as a cause
MAX_CORRECTING_RATIO = 0.6  # of what they leave unexplained, below which they are taken
# Standard errors of the gain of a prediction over one depth:
MIN_DEPTH_SIGMAS = 1.0  # that mirrored directions need to be taken
DECISIVE_SIGMAS = 2.0  # between both senses, which decide whatever they explain
MAX_KEPT_AXIS_ERROR_DEG = 3.0  # of a fitted axis; beyond it, the lines are traced again


class Attempt(NamedTuple):
    """The `outcome` of placing and tracing under some `directions`, with its warnings held back."""

    directions: Directions
    outcome: Geometry | PlacementError
    remarks: Remarks

    @property
    def is_convincing(self) -> bool:
        """Whether all images are placed, and most of their lines explained, as noted."""
        geometry = self.outcome
        return (
            isinstance(geometry, Geometry)
            and geometry.notes_of.tolist() == list(range(len(self.directions.notes)))
            and geometry.coverage >= MIN_TRUSTED_COVERAGE
            and abs(measure_axis_error(geometry)) <= MAX_AXIS_ERROR_DEG
        )

    @property
    def coverage(self) -> float:
        """The fraction of the curves of the placed images that is explained."""
        return self.outcome.coverage if isinstance(self.outcome, Geometry) else 0.0

    @property
    def n_placed(self) -> int:
        """The number of images that are placed."""
        return len(self.outcome.images) if isinstance(self.outcome, Geometry) else 0

    def measure_gain(self) -> tuple[float, float]:
        """Return how much better than one depth the lines predict left-out images, and a sigma."""
        if not isinstance(self.outcome, Geometry):
            return 0.0, np.inf
        return measure_gain(check_by_prediction(self.outcome))


def place_series(
    finder: DirectionFinder,
    directions: Directions,
    thickness: float | None,
    begin: Callable[[str], None],
) -> Attempt:
    """Trace the lines under some directions, and again if the parallax corrects these."""

    def trace(trial: Directions) -> Attempt:
        remarks = Remarks()
        try:
            with remarks.of():
                geometry = reconstruct_geometry(
                    finder.recorded.images,
                    trial.orientations.rotations,
                    trial.orientations.groups,
                    thickness=thickness,
                    begin=begin,
                    detected=finder.detect(),
                )
        except PlacementError as refusal:
            return Attempt(trial, refusal, remarks)
        return Attempt(trial, geometry, remarks)

    attempt = trace(directions)
    if not attempt.is_convincing:
        fit = finder.fit_axis(directions.notes)
        if corrected := finder.reconsider(directions, fit):
            attempt = trace(corrected)
        elif not fit.is_sure and (mirrored := finder.count_anticlockwise(directions)):
            attempt = _compare_senses(attempt, trace(mirrored))
    directions, geometry, remarks = attempt
    if directions.axis_source == "given" or not isinstance(geometry, Geometry):
        return attempt

    # The adjustment of whole lines knows the axis better than the search.
    axis_error = measure_axis_error(geometry)
    directions = finder.adjust(directions, axis_error)
    if abs(axis_error) > MAX_KEPT_AXIS_ERROR_DEG:
        return trace(directions)
    rotations = directions.orientations.rotations[geometry.notes_of]
    return Attempt(directions, replace(geometry, rotations=rotations), remarks)


def _compare_senses(as_noted: Attempt, anticlockwise: Attempt) -> Attempt:
    """Return the attempt whose directions count in the sense that the traced lines prefer.

    Mirrored notes fit the crystal as well as right ones, and the few lines of a small area do not
    tell the axis by themselves. A wrong axis may even explain more of them, by false matches, but
    then its depths predict left-out images no better than one depth does.
    """
    if anticlockwise.n_placed < as_noted.n_placed:
        return as_noted
    noted_gain, noted_error = as_noted.measure_gain()
    gain, error = anticlockwise.measure_gain()
    lead_in_sigmas = (gain - noted_gain) / np.hypot(error, noted_error)
    explains_more = anticlockwise.coverage - as_noted.coverage >= MIN_DOUBTING_GAIN
    is_clear = 1 - anticlockwise.coverage < MAX_CORRECTING_RATIO * (1 - as_noted.coverage)
    has_depths = gain > MIN_DEPTH_SIGMAS * error
    is_better = (explains_more and is_clear) or lead_in_sigmas > DECISIVE_SIGMAS
    if is_better and has_depths and anticlockwise.n_placed == len(as_noted.directions.notes):
        return anticlockwise
    if not (explains_more or is_better) or lead_in_sigmas < -DECISIVE_SIGMAS:
        return as_noted
    remark = (
        f"The traced lines explain {as_noted.coverage:.0%} of the lines in the images, and "
        f"{anticlockwise.coverage:.0%} if the given directions are mirrored. The given directions "
        "are kept. Check that holder_axis and g_azimuth count clockwise from the right of the "
        "image."
    )
    return as_noted._replace(directions=as_noted.directions.with_remark(remark))
