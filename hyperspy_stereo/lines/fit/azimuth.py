"""Where the Kikuchi line really runs, from how the images of lines change along rows of views.

Along the Kikuchi line the excitation error is the same, and so is the pattern of a line; across it
the pattern changes, which neighbouring rows show. Where rows do not run quite along it, each view
shows a little of that change, the more the farther out it lies. How much of it is one angle for
all lines.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

import numpy as np
from numpy.typing import ArrayLike

from hyperspy_stereo.geometry.views import as_incidence
from hyperspy_stereo.lines.fit.pattern import compared, pattern_change
from hyperspy_stereo.lines.fit.reprojection import Reprojection, reprojection
from hyperspy_stereo.lines.fit.strips import FlatViews, flat_views, strips_along
from hyperspy_stereo.lines.fit.view_errors import ViewErrors

if TYPE_CHECKING:
    from hyperspy_stereo.lines.fit.refine import Pattern, RefinedLines


@dataclass(frozen=True)
class AzimuthSettings:
    """When rows of views determine the azimuth; chosen on simulated bands."""

    piece: float = 8.0  # px along a line over which the depth is free
    next_row: float = 8.0  # mrad; rows farther apart than a rocking curve is wide give no slope
    # Degrees that single lines are off: the path through their strain field changes along rows too.
    own: float = 0.5
    clear: float = 2.5  # standard errors beyond which an azimuth is applied
    least_lines: int = 3


SETTINGS = AzimuthSettings()


def find_azimuth(
    refined: RefinedLines, views: ArrayLike | FlatViews, incidence: ArrayLike, errors: ViewErrors
) -> ViewErrors:
    """Find by how much the Kikuchi line is rotated from where it was thought to run.

    Parameters
    ----------
    refined, views, incidence
        As in ``find_view_errors``; the views lie in two or more rows at most 8 mrad apart.
    errors : ViewErrors
        Other errors of the views.

    Returns
    -------
    ViewErrors
        `errors` with `azimuth` and `azimuth_sigma`, and `azimuth_applied` where the angle is
        beyond chance: then without displacements, which such views of one scan do not have, and
        which the azimuth feigns. As given where there are too few rows or lines.
    """
    theta = as_incidence(incidence)
    seen = reprojection(theta, refined.projection)
    rows = seen.row_incidence
    if (
        refined.projection.geometry != "tiltless"
        or len(rows) < 2
        or np.diff(rows).max() > SETTINGS.next_row
    ):
        return errors
    flat = flat_views(views, len(theta), refined.binning)
    found = [_of_line(flat, seen, p) for p in refined.patterns if p is not None]
    found = [(angle, sigma) for angle, sigma in found if np.isfinite(sigma)]
    if len(found) < SETTINGS.least_lines:
        return errors
    angle, sigma = np.array(found).T
    # The median holds where one line was matched wrongly; lines differ by more than noise.
    scatter = max(1.4826 * float(np.median(np.abs(angle - np.median(angle)))), SETTINGS.own)
    weight = 1.0 / (sigma**2 + scatter**2)
    for _ in range(5):
        mean = float(np.average(angle, weights=weight))
        far = (angle - mean) ** 2 / (sigma**2 + scatter**2)
        weight = 1.0 / (sigma**2 + scatter**2) / (1.0 + far / 4.0)
    error = float(weight.sum() ** -0.5)
    known = replace(errors, azimuth=mean, azimuth_sigma=error)
    if abs(mean) < SETTINGS.clear * error:
        return known
    nothing = np.zeros_like(errors.values)
    return replace(known, values=nothing, gain=0.0, applied=False, azimuth_applied=True)


def _of_line(flat: FlatViews, seen: Reprojection, pattern: Pattern) -> tuple[float, float]:
    """Degrees that one line asks for, and the error that noise leaves."""
    line = (pattern.base, pattern.normal, pattern.depth)
    strips = strips_along(flat.coarse, flat.there, line, seen, seen.parallax)
    at = compared(strips, seen, pattern.spacing)
    window = np.where(at.weight.max(axis=0) > 0, 1.0, 0.0)
    change = pattern_change(at.profile, seen.row_incidence, window, pattern.spacing)
    by_angle = seen.drift(np.deg2rad(1.0))[:, None, None] * change[seen.rows]
    size = max(round(SETTINGS.piece / pattern.spacing), 2)
    score, information = 0.0, 0.0
    for begin in range(0, len(pattern.depth) - size // 2, size):
        part = np.s_[..., begin : begin + size]
        weight = at.weight[part] * pattern.spacing
        slope, turn, rest = at.slope[part], by_angle[part], at.residual[part]
        power = (weight * slope**2).sum()
        if power > 0:
            turn = turn - slope * ((weight * slope * turn).sum() / power)
            score += (weight * turn * rest).sum()
            information += (weight * turn**2).sum()
    return (score / information, information**-0.5) if information > 0 else (0.0, np.inf)
