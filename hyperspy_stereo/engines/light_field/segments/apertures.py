"""Which directions of the probe a detector collects: its aperture, on a grid over the disc.

Lengths are in disc radii, and angles in degrees from x towards y.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from hyperspy_stereo.scan.detectors import SEGMENT_PATTERNS

N_CELLS = 32  # along a diameter of the disc
CELL_CENTRES = (2 * np.arange(N_CELLS) + 1) / N_CELLS - 1
SAMPLES_PER_CELL = 3  # along each side
_N_SAMPLES = N_CELLS * SAMPLES_PER_CELL
_SAMPLES = ((2 * np.arange(_N_SAMPLES) + 1) / _N_SAMPLES - 1).astype(np.float32)
#: The directions x + iy at which the outline of a detector is tested.
DIRECTIONS = _SAMPLES + 1j * _SAMPLES[:, None]


def is_in_sectors(directions: np.ndarray, sectors: np.ndarray) -> np.ndarray:
    """Return which complex directions (h, w) each sector collects, (S, h, w).

    The columns of `sectors` (S, 4) are azimuth, width, inner radius and outer radius.
    """
    azimuth, width, inner, outer = sectors.T[..., None, None].astype(np.float32)
    radius = np.abs(directions)
    along_middle = (directions * np.exp(-1j * np.deg2rad(azimuth))).real
    is_within_width = along_middle >= radius * np.cos(np.deg2rad(width) / 2)
    return is_within_width & (radius >= inner) & (radius < outer)


def is_in_ellipses(directions: np.ndarray, ellipses: np.ndarray) -> np.ndarray:
    """Return which complex directions (h, w) each ellipse collects, (S, h, w).

    The columns of `ellipses` (S, 4) are x and y of the centre, and the semi-axes along x and y.
    """
    x, y, half_width, half_height = ellipses.T[..., None, None]
    return np.hypot((directions.real - x) / half_width, (directions.imag - y) / half_height) < 1


def bin_apertures(is_collected: np.ndarray) -> np.ndarray:
    """Return the fraction of the probe (S, N_CELLS, N_CELLS) that each detector gets in each cell.

    `is_collected` says which of the `DIRECTIONS` each detector collects.
    """
    is_lit = np.abs(DIRECTIONS) < 1
    binning = np.eye(N_CELLS, dtype=np.float32).repeat(SAMPLES_PER_CELL, axis=1)
    counts = binning @ (is_collected & is_lit).astype(np.float32) @ binning.T
    return counts / np.float32(is_lit.sum())


def aperture_centroids(apertures: np.ndarray) -> np.ndarray:
    """Return x and y (S, 2) of the mean direction of each aperture."""
    x = apertures.sum(axis=1) @ CELL_CENTRES
    y = apertures.sum(axis=2) @ CELL_CENTRES
    return np.column_stack([x, y]) / apertures.sum(axis=(1, 2))[:, None]


def even_sectors(segments: Any) -> np.ndarray:
    """Return the sectors (V, 4) of `segment_masks`: a number, or rings and sectors in each."""
    n_rings, n_sectors = segments if np.ndim(segments) else SEGMENT_PATTERNS[segments]
    ring, sector = np.divmod(np.arange(n_rings * n_sectors), n_sectors)
    width = np.full(len(ring), 360 / n_sectors)
    return np.column_stack([sector * width, width, ring / n_rings, (ring + 1) / n_rings])
