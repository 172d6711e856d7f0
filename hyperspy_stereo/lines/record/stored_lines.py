"""Lines that were stored, beside those that the same data give today."""

from __future__ import annotations

from copy import copy
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.geometry.rescaling import Rescaling
from hyperspy_stereo.geometry.views import stereo_angle
from hyperspy_stereo.lines.density import has_fitted_thickness
from hyperspy_stereo.lines.record.parts import complete_parts
from hyperspy_stereo.runtime.provenance import CONVERGENCE_ANGLE

if TYPE_CHECKING:
    from hyperspy_stereo.lines.line_set import AnyLines, LineSet

MAX_SHIFT_PX = 0.5  # of a point that counts as the same, in the image and in its disparity


def are_same_lines(first: LineSet, second: LineSet) -> bool:
    """Return whether two networks of one calibration have the same points under each number."""
    if not np.array_equal(first.line_index, second.line_index):
        return False
    shifts = first.points_in_scan - second.points_in_scan
    if len(first.incidence) > 1:
        shifts[:, 2] *= first.view_geometry.disparity_per_depth
    return bool((np.abs(shifts) <= MAX_SHIFT_PX).all())


def calibrated_like(stored: AnyLines, present: LineSet) -> tuple[AnyLines, Rescaling]:
    """Return stored lines with the scale and the images of present ones, and what has changed."""
    step_ratio = present.view_geometry.scan_step / stored.view_geometry.scan_step
    angle_ratio = _angle_ratio(stored, present)
    has_other_angle = not np.isclose(angle_ratio, 1)
    has_other_units = present.units != stored.units
    lines = copy(stored)
    if has_other_angle or has_other_units or not np.isclose(step_ratio, 1):
        angle = angle_ratio * stereo_angle(stored.incidence) if has_other_angle else None
        units = present.units if has_other_units else None
        lines = stored.rescale(step_ratio * stored.pixel_size, angle, units)

    complete_parts(lines, present)
    change = Rescaling(stored.view_geometry, lines.view_geometry)
    return with_typed_thickness(lines, present), change


def with_typed_thickness(lines: AnyLines, present: LineSet) -> AnyLines:
    """Return some lines with the thickness that a user has set on the `present` ones, if any."""
    is_typed = present.foil_thickness_error is not None and not has_fitted_thickness(present)
    if is_typed and lines._foil_thickness != present._foil_thickness:
        lines = copy(lines)
        lines._foil_thickness = present._foil_thickness
    return lines


def _angle_ratio(stored: LineSet, present: LineSet) -> float:
    """Return the factor by which the angles of the views were corrected."""
    records = stored.metadata, present.metadata
    if all(record.has_item("Stereo.Disc") for record in records):
        # Other views of the same scan have other angles, and give the same depths.
        old, new = (record.get_item(CONVERGENCE_ANGLE) for record in records)
        return new / old if old and new else 1.0
    if min(len(stored.incidence), len(present.incidence)) < 2:
        return 1.0
    return stereo_angle(present.incidence) / stereo_angle(stored.incidence)
