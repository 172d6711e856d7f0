"""What an operator notes for each image: reflection, zone axis, arrow of g and holder angles."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

import numpy as np
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal.extinction import extinction_parameters
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.multiview.notes.holder import Holder

MAX_HOLDER_ANGLE_DEG = 90.0
MEANINGS = {
    "g": "the excited reflection, such as (1, 1, -1)",
    "zone_axis": "the nearest low-index zone axis, such as (0, 1, 1)",
    "g_azimuth": "the direction of g in the image, in degrees clockwise from the right",
    "holder_angles": "the holder's (α, β) in degrees, or α alone for a single-tilt holder",
}


@dataclass(frozen=True)
class Notes:
    """The notes of S images. The signs and the order of the indices may be careless.

    Attributes
    ----------
    names : list of str
        How messages call each image.
    g : (S, 3) int ndarray
        Excited reflection of each image.
    zone_axis : (S, 3) ndarray
        Nearest low-index zone axis of each image.
    g_azimuth : (S,) ndarray
        Arrow of the excited g in the image, in degrees clockwise from the right.
    holder_angles : (S, 2) ndarray
        Alpha and beta of the holder, degrees.
    holder_axis : float
        Azimuth of the axis of alpha in the images, degrees.
    beta_sign : float
        1 if the axis of beta is 90 degrees further on, and -1 if it is behind.
    """

    names: list[str]
    g: np.ndarray
    zone_axis: np.ndarray
    g_azimuth: np.ndarray
    holder_angles: np.ndarray
    holder_axis: float
    beta_sign: float = 1.0

    @classmethod
    def checked(
        cls,
        names: Sequence[str],
        crystal: Crystal,
        g: Any,
        zone_axis: Any,
        g_azimuth: Any,
        holder_angles: Any,
        holder_axis: Any,
    ) -> Notes:
        """Return the notes of a user's arguments, or raise ValueError with the image's name."""
        given = {
            "g": g,
            "zone_axis": zone_axis,
            "g_azimuth": g_azimuth,
            "holder_angles": holder_angles,
        }
        entries = {key: one_per_image(value, key, len(names)) for key, value in given.items()}
        _refuse_missing(names, entries, holder_axis)
        holder = _checked_holder(holder_axis)
        reflections, zones, arrows, angles = [], [], [], []
        for index, name in enumerate(names):
            try:
                reflections.append(_checked_reflection(crystal, entries["g"][index]))
                zones.append(crystal.direction_indices(entries["zone_axis"][index]))
                arrows.append(_checked_azimuth(entries["g_azimuth"][index]))
                angles.append(checked_holder_angles(entries["holder_angles"][index]))
            except ValueError as refusal:
                raise ValueError(f"{name}: {refusal}") from None
        return cls(
            list(names),
            np.array(reflections, int),
            np.array(zones, float),
            np.array(arrows),
            np.array(angles),
            holder.azimuth,
            holder.beta_sign,
        )

    def __len__(self) -> int:
        return len(self.names)

    def without(self, index: int) -> Notes:
        """Return the notes of all images but one."""
        kept = [other for other in range(len(self)) if other != index]
        return replace(
            self,
            names=[self.names[other] for other in kept],
            g=self.g[kept],
            zone_axis=self.zone_axis[kept],
            g_azimuth=self.g_azimuth[kept],
            holder_angles=self.holder_angles[kept],
        )

    def cradles(self, axis_error: float = 0.0, angle_errors: Any = 0.0) -> np.ndarray:
        """Return the rotations (S, 3, 3) from the cradle to each image; errors are in degrees."""
        alpha, beta = (self.holder_angles + angle_errors).T
        axis = np.full(len(self), self.holder_axis + axis_error)
        euler_angles = np.column_stack([axis, alpha, self.beta_sign * beta])
        return Rotation.from_euler("ZXY", euler_angles, degrees=True).as_matrix()


def one_per_image(values: Any, key: str, count: int) -> list[Any]:
    """Return an argument as a list with an entry for each image; None is a missing entry."""
    if values is None:
        return [None] * count
    is_list = hasattr(values, "__len__") and not isinstance(values, str | dict)
    entries = list(values) if is_list else []
    is_one_index = key in ("g", "zone_axis") and any(np.isscalar(each) for each in entries)
    if len(entries) != count or is_one_index:
        raise ValueError(
            f"{key}={values!r} was given for {count} images. Give a list with one entry for each "
            f"image: {MEANINGS[key]}."
        )
    return entries


def checked_holder_angles(entry: Any) -> tuple[float, float]:
    """Return alpha and beta in degrees; beta is 0 if alpha is given alone."""
    angles = _as_numbers(entry)
    if len(angles) not in (1, 2) or not (np.abs(angles) < MAX_HOLDER_ANGLE_DEG).all():
        raise ValueError(
            f"Its holder_angles are {entry!r}. Give {MEANINGS['holder_angles']}, each between "
            f"-{MAX_HOLDER_ANGLE_DEG:.0f} and {MAX_HOLDER_ANGLE_DEG:.0f}."
        )
    return float(angles[0]), float(angles[1]) if len(angles) == 2 else 0.0


def _refuse_missing(names: Sequence[str], entries: dict[str, list[Any]], holder_axis: Any) -> None:
    missing = []
    for key, values in entries.items():
        lacking = [name for name, value in zip(names, values, strict=True) if value is None]
        if lacking:
            which = "each image" if len(lacking) == len(names) else ", ".join(lacking)
            missing.append(f"{key} for {which}: {MEANINGS[key]}")
    if holder_axis is None:
        missing.append(
            "holder_axis: the direction of the holder's rod in the images, in degrees clockwise "
            "from the right"
        )
    if missing:
        raise ValueError(f"The notes of the images are incomplete. Give {'; and '.join(missing)}.")


def _checked_holder(holder_axis: Any) -> Holder:
    azimuths = _as_numbers(holder_axis)
    if len(azimuths) not in (1, 2) or not np.isfinite(azimuths).all():
        raise ValueError(
            f"holder_axis={holder_axis!r} was given. Give the direction of the holder's rod in the "
            "images, in degrees clockwise from the right, or the directions of the axes of α and β."
        )
    holder = Holder.checked(holder_axis, (0, 0))
    assert holder is not None
    return holder


def _checked_reflection(crystal: Crystal, entry: Any) -> tuple[int, int, int]:
    hkl = crystal.plane_indices(entry)
    extinction_parameters(crystal, hkl)  # refuses a forbidden reflection, and names allowed ones
    return hkl


def _checked_azimuth(entry: Any) -> float:
    azimuth = _as_numbers(entry)
    if len(azimuth) != 1 or not np.isfinite(azimuth[0]):
        raise ValueError(f"Its g_azimuth is {entry!r}. Give {MEANINGS['g_azimuth']}.")
    return float(azimuth[0])


def _as_numbers(entry: Any) -> np.ndarray:
    """Return the numbers of an entry, and none if it contains anything else."""
    try:
        return np.asarray(entry, float).ravel()
    except (TypeError, ValueError):
        return np.empty(0)
