"""Where in its scan a reconstruction has looked for lines, and how thick the foil is there."""

from __future__ import annotations

from dataclasses import dataclass, fields, replace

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

    def scaled(self, factor: float) -> FieldMap:
        """Return the maps for depths that are larger by a `factor`."""
        return replace(self, thickness=factor * self.thickness)

    def arrays(self, prefix: str) -> dict[str, np.ndarray]:
        """Return all maps by their names in a file."""
        return {prefix + name: values for name, values in vars(self).items()}

    @classmethod
    def of_arrays(cls, arrays: dict[str, np.ndarray], prefix: str) -> FieldMap:
        """Undo `arrays`."""
        return cls(*(arrays[prefix + field.name] for field in fields(cls)))

    def __repr__(self) -> str:
        return f"<FieldMap, {self.searched.mean():.0%} of the scan searched>"
