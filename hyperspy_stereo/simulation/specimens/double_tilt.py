"""A crystal in a double-tilt holder, which an operator tilts from one reflection to the next."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal.orientation import FoilOrientation, rotated_foil
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.simulation.imaging.microscope import Microscope


class Condition(NamedTuple):
    """A reflection `g`, with the beam `off_zone` degrees along its band from a `zone_axis`.

    The `deviation` is the angle in mrad beyond the Bragg condition; None is the middle of the band.
    """

    zone_axis: Sequence[int]
    g: Sequence[int]
    off_zone: float
    deviation: float | None


class Setting(NamedTuple):
    """The `orientation` under a condition, its excitation error in 1/nm, and α and β in degrees."""

    orientation: FoilOrientation
    excitation_error: float
    holder_angles: np.ndarray


def mount_crystal(
    material: Crystal,
    conditions: Sequence[Condition],
    voltage: float,
    holder_axis: float,
    azimuth: float,
) -> tuple[FoilOrientation, list[Setting]]:
    """Return the orientation in the level cradle, and the setting for each of some conditions.

    The level cradle has the mean of all beams as its normal. The rod of the holder points along
    `holder_axis` in the images, and the first g along `azimuth` in the cradle, both in degrees.
    """
    wavelength = Microscope(voltage=voltage).wavelength
    alone = [_orient_alone(material, condition, wavelength) for condition in conditions]
    beams = np.array([orientation.matrix[2] for orientation, _ in alone])
    first = alone[0][0]
    levelling = Rotation.align_vectors([0, 0, 1], first.matrix @ beams.mean(axis=0))[0]
    to_cradle = Rotation.from_euler("z", azimuth, degrees=True) * levelling
    in_cradle = rotated_foil(first, to_cradle.as_matrix())

    settings = []
    for (orientation, excitation_error), beam in zip(alone, beams, strict=True):
        x, y, z = in_cradle.matrix @ beam
        angles = np.degrees([np.arcsin(y), np.arctan2(-x, z)])
        to_image = Rotation.from_euler("ZXY", [holder_axis, *angles], degrees=True).as_matrix()
        rotation = to_image @ in_cradle.matrix @ orientation.matrix.T
        settings.append(Setting(rotated_foil(orientation, rotation), excitation_error, angles))
    return in_cradle, settings


def _orient_alone(
    material: Crystal, condition: Condition, wavelength: float
) -> tuple[FoilOrientation, float]:
    """Return the orientation of a condition with g to the right, and the excitation error of g."""
    on_axis = FoilOrientation(material, condition.zone_axis, condition.g)
    g_length = float(np.linalg.norm(on_axis.g_vector()))
    bragg_angle = wavelength * g_length / 2
    deviation = -bragg_angle if condition.deviation is None else 1e-3 * condition.deviation
    tilts = Rotation.from_euler("xy", [np.radians(condition.off_zone), bragg_angle + deviation])
    return rotated_foil(on_axis, tilts.as_matrix()), g_length * deviation
