"""Checks of the arguments of ``reconstruct()`` that say which lines are matched and kept."""

from __future__ import annotations

from typing import Any

import numpy as np

from hyperspy_stereo.geometry.lengths import Length, as_foil_thickness, as_length
from hyperspy_stereo.runtime.arguments import real_number
from hyperspy_stereo.runtime.units import MAX_PIXEL_NM, METRES, length_name

MIN_WORKING_PIXEL_NM = 0.04  # lines are about five of these wide


def check_line_limits(
    min_confidence: float, min_length: Length | None, foil_thickness: Length | None, units: object
) -> tuple[float, float | None]:
    """Check the arguments that every ``reconstruct()`` of lines has; return the first two."""
    confidence = real_number(min_confidence, "min_confidence", "probability")
    if not 0 <= confidence <= 1:
        raise ValueError(f"min_confidence must lie between 0 and 1, got {confidence:g}.")
    if foil_thickness is not None:
        if as_length(foil_thickness, "foil_thickness", units) <= 0:
            raise ValueError(f"foil_thickness must be above 0, got {foil_thickness!r}.")
        as_foil_thickness(foil_thickness, 0.0, units)
    if min_length is not None:
        min_length = as_length(min_length, "min_length", units)
        if min_length < 0:
            raise ValueError(f"min_length must not be negative, got {min_length:g}.")
    return confidence, min_length


def read_measured_thickness(
    thickness: Any, error: Length, foil_thickness: Length | None, units: object
) -> tuple[float, float] | None:
    """Return the arguments ``thickness`` and ``thickness_error`` in `units`, if they are given."""
    if thickness is None:
        if error:
            raise ValueError('thickness_error needs a thickness, such as thickness="150 nm".')
        return None
    from hyperspy_stereo.lines.projected.foil import Thickness, is_map

    if foil_thickness is not None:
        raise ValueError("Give thickness or foil_thickness, not both: the first does all.")
    if isinstance(thickness, tuple | list) and len(thickness) == 2 and not error:
        thickness, error = thickness
    if is_map(thickness):
        raise TypeError('thickness is the mean over the field: one length, such as "150 nm".')
    return Thickness(thickness, error, length_name(units) or "px", None).over()


def check_dislocation_pixel(pixel_size: float, units: str, scale: float = 1.0) -> None:
    """Refuse a pixel that cannot show lines which the detector has seen at some scale."""
    if units not in METRES:
        return
    size_nm = pixel_size * METRES[units] / METRES["nm"]
    if size_nm > MAX_PIXEL_NM:
        cause = "no dislocation shows. A file may state the pitch of its camera"
    elif size_nm / min(scale, 1.0) < MIN_WORKING_PIXEL_NM:
        cause = "these lines are as narrow as an atom. Its unit may be wrong"
    else:
        return
    raise ValueError(
        f"With a pixel size of {pixel_size:.4g} {units}, {cause}: give the size of a pixel on the "
        'specimen, such as pixel_size="2.5 nm".'
    )


def check_matching_settings(
    disparity_range: object, refine: object, matcher: object
) -> tuple[float, float] | None:
    """Check the arguments of ``reconstruct()`` that matching takes; return the first."""
    if not isinstance(matcher, str) or matcher not in ("auto", "scm"):
        raise ValueError(
            f'matcher must be "auto" or "scm" (the published stereo network), got {matcher!r}.'
        )
    if refine is not None and str(refine) not in ("auto", "joint"):
        raise ValueError(
            'refine must be "joint" (lines are fitted to all views at once), None (depths as '
            f'matched) or "auto" ("joint" but for wide or many tilts), got {refine!r}.'
        )
    if disparity_range is None:
        return None
    ends = np.array(disparity_range, object)
    if ends.shape != (2,):
        raise ValueError(
            f"disparity_range must be (smallest, largest) in px, got {disparity_range!r}."
        )
    low, high = (real_number(end, "disparity_range", "px") for end in ends)
    if high <= low:
        raise ValueError(f"disparity_range must grow, got ({low:g}, {high:g}) px.")
    return low, high
