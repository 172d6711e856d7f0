"""How a scan was calibrated and cleaned, small enough to travel with a result."""

from __future__ import annotations

from dataclasses import dataclass, fields

import numpy as np

from hyperspy_stereo.scan.disc import Disc

N_RIM_POINTS = 91


@dataclass(frozen=True, eq=False)
class ScanOverview:
    """What the picture of a scan in a report shows.

    Attributes
    ----------
    pattern, mask : (H, W) ndarray
        The mean pattern, and True at the pixels that were not used.
    rim : (n, 2) ndarray
        x and y of the rim of the disc, px.
    band_edges : (m, 2, 2) ndarray
        Both ends of each edge of the Kikuchi band, px; one line if its edges are not known, and
        none without a band.
    dose : (Ny, Nx) ndarray
        Counts in the disc as they were recorded, relative to their median.
    vacuum : (Ny, Nx) bool ndarray
        Positions without a specimen.
    notes : tuple of str
        What was corrected or named.
    """

    pattern: np.ndarray
    mask: np.ndarray
    rim: np.ndarray
    band_edges: np.ndarray
    dose: np.ndarray
    vacuum: np.ndarray
    notes: tuple[str, ...]

    @classmethod
    def of_arrays(cls, arrays: dict[str, np.ndarray], prefix: str) -> ScanOverview:
        """Return the overview whose fields a file has stored under a `prefix`."""
        values = {field.name: arrays[prefix + field.name] for field in fields(cls)}
        notes = tuple(str(note) for note in values.pop("notes"))
        return cls(**values, notes=notes)


def outlines(
    disc: Disc, stretch: np.ndarray | None, azimuth: float, offsets: list[float]
) -> tuple[np.ndarray, np.ndarray]:
    """Return the `rim` and the `band_edges` of lines at `offsets` px from the disc's centre."""
    stretch = np.eye(2) if stretch is None else stretch
    angles = np.linspace(0, 2 * np.pi, N_RIM_POINTS)
    rim = disc.radius * np.column_stack([np.cos(angles), np.sin(angles)])
    cos, sin = np.cos(np.deg2rad(azimuth)), np.sin(np.deg2rad(azimuth))
    across = np.array(offsets, float)[:, None, None]
    half_chord = np.sqrt(np.maximum(disc.radius**2 - across**2, 0))
    edges = across * (-sin, cos) + half_chord * np.outer((-1, 1), (cos, sin))
    return disc.centre + rim @ stretch.T, disc.centre + edges @ stretch.T
