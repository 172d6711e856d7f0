"""The axes of a double-tilt holder, and the angles that bring a direction under the beam."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
from numpy.typing import ArrayLike
from scipy.spatial.transform import Rotation

MAX_SKEW_DEG = 15.0  # by which the two given axes may depart from a right angle


class Axis(NamedTuple):
    """The `azimuth` of the axis of alpha in degrees, and the `beta_sign` of a `Holder`."""

    azimuth: float
    beta_sign: float

    def is_near(self, other: Axis, max_angle: float) -> bool:
        """Return whether another axis, or its opposite, is within some degrees of this one."""
        is_parallel = abs(axis_difference(self.azimuth, other.azimuth)) < max_angle
        return is_parallel and self.beta_sign == other.beta_sign


def axis_difference(one: float, other: float) -> float:
    """Return the rotation from -90 to 90 degrees that lays the `other` axis along the first."""
    return (one - other + 90) % 180 - 90


class Holder(NamedTuple):
    """A holder whose cradle, tilted by beta, is carried by a rod that is tilted by alpha."""

    azimuth: float  # of the axis of alpha in the scan, degrees
    beta_sign: float  # 1 if the axis of beta is 90 degrees further on, and -1 if it is behind
    angles: np.ndarray  # the present alpha and beta, degrees

    @classmethod
    def checked(cls, axes: ArrayLike | None, angles: ArrayLike | None) -> Holder | None:
        """Return the holder of the arguments of ``next_reflections``; None if there are none."""
        if axes is None and angles is None:
            return None
        azimuths, present = np.asarray(axes, float).ravel(), np.asarray(angles, float).ravel()
        is_complete = len(azimuths) in (1, 2) and len(present) == 2
        if not (is_complete and np.isfinite(azimuths).all() and (np.abs(present) < 90).all()):
            raise ValueError(
                f"holder_axis={axes!r} and holder_angles={angles!r} were given. Give both, in "
                "degrees: the direction of the holder's rod in the scan, and the present (α, β)."
            )
        sine = np.sin(np.radians(azimuths[1] - azimuths[0])) if len(azimuths) == 2 else 1.0
        if abs(sine) < np.cos(np.radians(MAX_SKEW_DEG)):
            raise ValueError(
                f"The axes of α and β are at a right angle, and holder_axis={axes!r} was given."
            )
        return cls(float(azimuths[0]), float(np.sign(sine)), present)

    def angles_after(self, tilts: np.ndarray) -> np.ndarray:
        """Return alpha and beta (n, 2) that equal some tilts (n, 2) about x and y of the scan."""
        alpha, beta = self.angles
        present = [self.azimuth, alpha, self.beta_sign * beta]
        to_scan = Rotation.from_euler("ZXY", present, degrees=True)
        further = Rotation.from_rotvec(np.pad(tilts, ((0, 0), (0, 1))), degrees=True)
        x, y, z = (further * to_scan).apply([0, 0, 1], inverse=True).T  # the beam in the cradle
        return np.degrees(np.column_stack([np.arcsin(y), self.beta_sign * np.arctan2(-x, z)]))
