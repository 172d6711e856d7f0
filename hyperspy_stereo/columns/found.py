"""Columns of one image, by whichever method they were found."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

import numpy as np
from scipy import fft


@dataclass(frozen=True, eq=False)
class FoundColumns:
    """Columns of an image, in Angstrom from the outer corner of the first pixel."""

    places: np.ndarray  # (N, 2) x and y
    sigma: np.ndarray  # (N, 2) their standard deviations
    confidence: np.ndarray  # (N,) probability that a column is there
    cross_section: np.ndarray  # (N,) integral over the column times pixel area; NaN in HRTEM
    cross_section_sigma: np.ndarray
    atoms: np.ndarray  # (N,) first guess of the number of atoms; 0 where there is none
    width: np.ndarray | None = None  # (N,) standard deviation of each spot; None in HRTEM
    ellipticity: np.ndarray | None = None  # (N,) its major over its minor axis
    spacing: float | None = None  # of the lattice, on which the search was based
    uneven_support: float = 0.0  # by how much it varies under a column, in median cross-sections

    def emptied(self) -> FoundColumns:
        """Return no columns, with the same kinds of measurement."""
        arrays = {
            name: value for name, value in vars(self).items() if isinstance(value, np.ndarray)
        }
        empty: dict[str, Any] = {name: array[:0] for name, array in arrays.items()}
        return replace(self, **empty)

    def __len__(self) -> int:
        return len(self.places)

    def as_table(self, corner: np.ndarray) -> dict[str, np.ndarray]:
        """Return the measurements by their names in a map, whose first pixel begins at `corner`."""
        table = {
            "x": self.places[:, 0] + corner[0],
            "y": self.places[:, 1] + corner[1],
            "sigma_x": self.sigma[:, 0],
            "sigma_y": self.sigma[:, 1],
            "confidence": self.confidence,
            "cross_section": self.cross_section,
            "cross_section_sigma": self.cross_section_sigma,
            "guess": self.atoms,
        }
        if self.width is None or self.ellipticity is None:
            return table
        return table | {"width": self.width, "ellipticity": self.ellipticity}


def signal_to_noise(image: np.ndarray) -> float:
    """Mean over the standard deviation that counting leaves in a pixel, from its finest detail."""
    image = np.asarray(image, float)
    rows, columns = (np.abs(fft.fftfreq(n)) for n in image.shape)
    # neither lattice nor particle has detail as fine as this, which is that of single pixels
    corner = (rows[:, None] > 0.38) & (columns > 0.38)
    window = np.outer(np.hanning(image.shape[0] + 2)[1:-1], np.hanning(image.shape[1] + 2)[1:-1])
    power = np.abs(fft.fft2((image - image.mean()) * window)[corner]) ** 2
    # the median of such power is ln 2 of its mean, and single frequencies of a lattice do not count
    variance = np.median(power) / np.log(2) / (window**2).sum()
    return float(image.mean() / np.sqrt(max(variance, 1e-30)))
