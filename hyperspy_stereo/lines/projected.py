"""Dislocations in one image: their projected length, and the density that follows."""

from __future__ import annotations

from dataclasses import dataclass, field

import numpy as np

from hyperspy_stereo.geometry.pixel_size import METRES
from hyperspy_stereo.geometry.polyline import arc_length
from hyperspy_stereo.records.summaries import format_with_error
from hyperspy_stereo.runtime.code_pages import printable

#: Mean length of lines of random direction over that of their projection (J. E. Bailey and
#: P. B. Hirsch, Phil. Mag. 5 (1960) 485).
ISOTROPIC_FACTOR = 4 / np.pi


@dataclass(frozen=True, eq=False, repr=False)
class ProjectedLines:
    """Lines in the plane of one image.

    Attributes
    ----------
    lines : list of (N, 2) ndarray
        x and y along each line, from junction to junction, in `units`.
    area : float
        Area of the specimen that the image shows, in `units` squared.
    thickness, thickness_error : float
        Thickness of the foil along the beam and its 1-sigma, in `units`; NaN if not given.
    units : str
        Unit of all lengths.
    removed_lines : list of (N, 2) ndarray
        Lines that were detected, and then removed as fringes, traces or boundaries.
    """

    lines: list[np.ndarray]
    area: float
    thickness: float
    thickness_error: float
    units: str
    removed_lines: list[np.ndarray] = field(default_factory=list)

    @property
    def line_lengths(self) -> np.ndarray:
        """Projected length of each line."""
        return np.array([arc_length(line)[-1] for line in self.lines])

    @property
    def total_length(self) -> float:
        """Projected length of all lines."""
        return float(self.line_lengths.sum())

    @property
    def removed_length(self) -> float:
        """Projected length of the `removed_lines`, which is no part of `total_length`."""
        return float(sum(arc_length(line)[-1] for line in self.removed_lines))

    @property
    def density(self) -> float:
        """Length per volume in `density_units`, if the lines run in all directions alike."""
        return self.total_length * self._density_per_length()

    @property
    def density_error(self) -> float:
        """1-sigma of `density`, from the number of lines and from the thickness."""
        by_counting = np.linalg.norm(self.line_lengths) * self._density_per_length()
        return float(np.hypot(by_counting, self.density * self.thickness_error / self.thickness))

    @property
    def density_units(self) -> str:
        """Unit of `density`."""
        return "m^-2" if self.units in METRES else f"{self.units}^-2"

    def _density_per_length(self) -> float:
        if np.isnan(self.thickness):
            raise ValueError(
                "One image does not show the thickness of the foil, which a density needs: give "
                f"it in {self.units}, measure(thickness=...)."
            )
        return ISOTROPIC_FACTOR / (self.area * self.thickness) / METRES.get(self.units, 1.0) ** 2

    def __repr__(self) -> str:
        text = f"{len(self.lines)} lines, projected length {self.total_length:.4g} {self.units}"
        if not np.isnan(self.thickness):
            density = format_with_error(self.density, self.density_error, self.density_units)
            text += f", density {density}"
        if self.removed_lines:
            text += f"; {self.removed_length:.4g} {self.units} were removed as artefacts"
        return printable(f"<ProjectedLines: {text}>")
