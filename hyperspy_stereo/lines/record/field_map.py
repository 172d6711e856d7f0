"""Where in its scan a reconstruction has looked for lines, and how thick the foil is there."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np


@dataclass(frozen=True, eq=False, repr=False)
class FieldMap:
    """Maps (Ny, Nx) in the frame of the scan.

    Attributes
    ----------
    vacuum, other_grain : bool ndarray
        The parts that were left out.
    planar_fault : bool ndarray
        Where a fault shows its fringes.
    thickness : ndarray
        Of the foil along the beam, in the unit of the lines; NaN where it was left out.
    """

    vacuum: np.ndarray
    other_grain: np.ndarray
    planar_fault: np.ndarray
    thickness: np.ndarray

    @property
    def searched(self) -> np.ndarray:
        """Where lines were looked for."""
        return np.isfinite(self.thickness)

    def __repr__(self) -> str:
        return f"<FieldMap, {self.searched.mean():.0%} of the scan searched>"
