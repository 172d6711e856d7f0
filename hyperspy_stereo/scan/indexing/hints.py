"""What an operator knows of an orientation: the reflection of the band, and a zone axis nearby."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import product

import numpy as np

from hyperspy_stereo.crystal.reflectors import Reflectors
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.crystal.symmetry import proper_rotations

MAX_OFF_ZONE_DEG = 18.0  # from the beam; two-beam conditions are set up to 15 degrees from a zone
MAX_OFF_BAND_DEG = 8.0  # between a reflection and the normal of its calibrated band
# From the beam: a line at the first counts half, and none counts beyond the second.
LINE_DISTANCE_RAD, MAX_LINE_DISTANCE_RAD = 0.02, 0.06


@dataclass(frozen=True)
class Hints:
    """Three indices of g and of the zone axis, or None; each stands for all its equivalents."""

    g: tuple[int, int, int] | None = None
    zone_axis: tuple[float, float, float] | None = None

    def admit(self, material: Crystal, matrix: np.ndarray, max_angle: float) -> bool:
        """Return whether the band of g is within `max_angle` rad of the beam, and the zone near."""
        beams = matrix[2] @ proper_rotations(material)
        if self.g is not None:
            sines = np.abs(beams @ unit(self.g @ material.reciprocal))
            if sines.min() > max_angle:
                return False
        if self.zone_axis is None:
            return True
        cosines = np.abs(beams @ unit(self.zone_axis @ material.direct))
        return bool(cosines.max() > np.cos(np.radians(MAX_OFF_ZONE_DEG)))


def unit(vector: np.ndarray) -> np.ndarray:
    """Return a vector divided by its length."""
    return vector / np.linalg.norm(vector)


def band_reflection(
    reflectors: Reflectors,
    matrix: np.ndarray,
    wanted: tuple[int, int, int] | None,
    band_azimuth: float | None,
) -> np.ndarray:
    """Return the indices (3,) of the strong reflection whose Bragg line is nearest to the beam.

    It is an equivalent of `wanted`, and its line runs along `band_azimuth` degrees, as far as the
    disc has such a line.
    """
    offsets = np.abs(reflectors.line_offsets(matrix))
    merit = reflectors.elastic**2 / (1 + offsets / LINE_DISTANCE_RAD)
    merit[offsets > MAX_LINE_DISTANCE_RAD] *= 1e-9
    if wanted is not None:
        merit[~reflectors.in_rows_of(wanted)] *= 1e-6
    if band_azimuth is not None:
        x, y = matrix[:2] @ reflectors.vectors.T
        off_normal = np.abs((np.degrees(np.arctan2(y, x)) - band_azimuth) % 180 - 90)
        merit[off_normal > MAX_OFF_BAND_DEG] *= 1e-3
    return reflectors.hkl[merit.argmax()]


def nearest_zone_axis(
    material: Crystal, matrix: np.ndarray, g: np.ndarray
) -> tuple[np.ndarray, float]:
    """Return the zone axis of low indices (3,) on the band of g, and its degrees from the beam."""
    indices = np.array([uvw for uvw in product(range(-2, 3), repeat=3) if any(uvw)])
    directions = indices @ material.direct
    lengths = np.linalg.norm(directions, axis=1)
    angles = np.degrees(np.arccos(np.clip(-directions @ matrix[2] / lengths, -1, 1)))
    best = np.lexsort([lengths, angles.round(3), indices @ g != 0])[0]
    return indices[best], float(angles[best])


def checked_hints(
    material: Crystal, g: Sequence[int] | None, zone_axis: Sequence[float] | None
) -> Hints:
    """Return what a user has given as three indices each."""
    direction = None
    if zone_axis is not None:
        u, v, w = map(float, material.direction_indices(zone_axis))
        direction = u, v, w
    return Hints(None if g is None else material.plane_indices(g), direction)
