"""Correct the calibration of a result: its pixel size, its unit, or the angle between its views."""

from __future__ import annotations

from dataclasses import dataclass, replace
from numbers import Real
from typing import Any

import numpy as np

from hyperspy_stereo.geometry import views
from hyperspy_stereo.geometry.lengths import Length, as_pixel_size
from hyperspy_stereo.geometry.views import ViewGeometry, stereo_angle
from hyperspy_stereo.runtime.doubt_records import add_doubts
from hyperspy_stereo.runtime.doubts import Doubt, report_doubts
from hyperspy_stereo.runtime.units import METRES, length_name
from hyperspy_stereo.runtime.warning_classes import CalibrationWarning

CALIBRATION = ("pixel_size", "units", "incidence", "geometry")


class Calibrated:
    """Base of results: their lengths were computed from a calibration, and do not follow it."""

    def __setattr__(self, name: str, value: Any) -> None:
        if name in CALIBRATION and name in vars(self):
            doubt = Doubt(
                f"Setting {name} leaves all coordinates as they are. To correct a calibration, use "
                "result = result.rescale(pixel_size=..., stereo_angle=..., units=...).",
                CalibrationWarning,
            )
            report_doubts([doubt])
            add_doubts(self, "calibration", [doubt])
        super().__setattr__(name, value)


@dataclass(frozen=True, eq=False)
class Rescaling:
    """The change from one calibration of the same views to another."""

    before: ViewGeometry
    after: ViewGeometry

    @property
    def lateral(self) -> float:
        """Factor of lengths in the images."""
        return self.after.pixel_size / self.before.pixel_size

    @property
    def changes_angle(self) -> bool:
        """Whether the directions of the views differ."""
        return not np.array_equal(self.before.incidence, self.after.incidence)

    @property
    def angles(self) -> tuple[float, float]:
        """The stereo angle before and after, degrees."""
        return stereo_angle(self.before.incidence), stereo_angle(self.after.incidence)

    @property
    def lateral_nm(self) -> float:
        """Factor of lengths in the images that are kept in nm, whatever the unit of the result."""
        return self.lateral / self.given

    @property
    def angular(self) -> float:
        """Factor of the directions of the views."""
        if not self.changes_angle:
            return 1.0
        return float(np.linalg.norm(self.after.incidence) / np.linalg.norm(self.before.incidence))

    @property
    def axial(self) -> float:
        """Factor of depths."""
        if not self.changes_angle:
            return self.lateral
        return self.lateral * self.before.disparity_per_depth / self.after.disparity_per_depth

    @property
    def given(self) -> float:
        """Factor of a thickness that was given: a length of its own, unless it was in px."""
        old, new = self.before.units, self.after.units
        return METRES[old] / METRES[new] if old in METRES and new in METRES else self.lateral

    def points(self, points: np.ndarray) -> np.ndarray:
        """Return the points (N, 3) that the views show at the same pixels as before."""
        if not self.changes_angle or len(points) == 0:
            return points * self.lateral
        after = self.after
        in_views = self.before.project(points / self.before.pixel_size)
        moved, _ = views.triangulate(in_views, after.incidence, after.kind, after.centre)
        return moved * after.pixel_size


def rescaling(
    before: ViewGeometry, pixel_size: Length | None, stereo_angle: float | None, units: str | None
) -> Rescaling:
    """Check the arguments of ``rescale()``, and return the change that they ask for."""
    pixel_size, units = as_pixel_size(pixel_size, units)
    new_units = before.units if units is None else length_name(units) or units
    if units is not None and new_units != "px" and new_units not in METRES:
        raise ValueError(f'units must be "px" or a length such as "nm", got {units!r}.')
    if pixel_size is not None:
        if not isinstance(pixel_size, Real) or not 0 < float(pixel_size) < np.inf:
            raise ValueError(f"pixel_size must be a number above 0, got {pixel_size!r}.")
    elif new_units == before.units:
        pixel_size = before.pixel_size
    elif new_units == "px":
        pixel_size = 1.0
    elif before.units in METRES:
        pixel_size = before.pixel_size * METRES[before.units] / METRES[new_units]
    else:
        raise ValueError(
            f"The result is in {before.units}, which cannot be converted to {new_units}: give the "
            f"size of a pixel as well, rescale(pixel_size=..., units={new_units!r})."
        )
    after = replace(before, pixel_size=float(pixel_size), units=new_units)
    if stereo_angle is not None:
        after = replace(after, incidence=_with_angle(before.incidence, stereo_angle))
    return Rescaling(before, after)


def _with_angle(incidence: np.ndarray, angle: float) -> np.ndarray:
    """Scale incidences (V, 2) until the outermost are `angle` degrees apart."""
    if len(incidence) < 2:
        raise ValueError(
            "This result does not know the directions of its views, so that there is no stereo "
            "angle to correct: give only pixel_size or units."
        )
    angle = views.check_stereo_angle(angle)
    for _ in range(4):  # off the axes, the angle is not quite proportional to the incidences
        incidence = incidence * (angle / views.stereo_angle(incidence))
    return incidence
