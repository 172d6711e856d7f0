"""The geometry of a series, with its noted directions corrected where the lines demand it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import NamedTuple

from hyperspy_stereo.lines.series.prediction import MAX_AXIS_ERROR_DEG
from hyperspy_stereo.multiview.geometry import Geometry
from hyperspy_stereo.multiview.reconstruction import PlacementError, reconstruct_geometry
from hyperspy_stereo.multiview.validation import measure_axis_error
from hyperspy_stereo.series.micrographs.directions import DirectionFinder, Directions
from hyperspy_stereo.series.remarks import Remarks

MIN_TRUSTED_COVERAGE = 0.75  # fraction of the detected curves, below which the axis is searched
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
    if not attempt.is_convincing and (corrected := finder.reconsider(directions)):
        attempt = trace(corrected)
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
