"""What an operator notes for each image: reflection, zone axis, arrow of g and holder angles."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

import numpy as np
from scipy.spatial.transform import Rotation

from hyperspy_stereo.crystal.extinction import extinction_parameters
from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.engines.multiview.notes.holder import Axis, Holder
from hyperspy_stereo.lines.series.names import list_images, prefix_refusals

MAX_HOLDER_ANGLE_DEG = 90.0
MIN_TILT_SERIES_DEG = 30.0  # range of the images with one g and one zone axis
MIN_TILT_RANGE_DEG = 1.0  # of an angle that counts as used
TYPED_AXIS_SIGMA_DEG = 2.0
FITTED_AXIS_SIGMA_DEG = 5.0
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
        Excited reflection of each image; zeros where it is unknown, as in `g_azimuth`.
    zone_axis : (S, 3) ndarray
        Nearest low-index zone axis of each image; zeros where none was noted.
    g_azimuth : (S,) ndarray
        Arrow of the excited g in the image, in degrees clockwise from the right.
    holder_angles : (S, 2) ndarray
        Alpha and beta of the holder, degrees.
    holder_axis : float
        Azimuth of the axis of alpha in the images, degrees; NaN if it is yet to be fitted.
    beta_sign : float
        1 if the axis of beta is 90 degrees further on, and -1 if it is behind.
    axis_sigma : float
        Standard deviation of `holder_axis`, degrees.
    """

    names: list[str]
    g: np.ndarray
    zone_axis: np.ndarray
    g_azimuth: np.ndarray
    holder_angles: np.ndarray
    holder_axis: float
    beta_sign: float = 1.0
    axis_sigma: float = TYPED_AXIS_SIGMA_DEG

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
        needs_arrows: bool = True,
    ) -> Notes:
        """Return the notes of a user's arguments, or raise ValueError with the image's name."""
        given = {
            "g": g,
            "zone_axis": zone_axis,
            "g_azimuth": g_azimuth,
            "holder_angles": holder_angles,
        }
        entries = {key: one_per_image(value, key, len(names)) for key, value in given.items()}
        if missing := list_missing(names, g, g_azimuth, holder_angles, needs_arrows):
            wanted = "; and ".join(missing)
            raise ValueError(
                f"The acquisition parameters of the images are incomplete. Give {wanted}."
            )
        holder = _checked_holder(holder_axis)
        reflections = np.zeros((len(names), 3), int)
        zones = np.zeros((len(names), 3))
        arrows = np.zeros(len(names))
        angles = np.zeros((len(names), 2))
        for index, name in enumerate(names):
            with prefix_refusals(name):
                angles[index] = checked_holder_angles(entries["holder_angles"][index])
                if entries["g"][index] is None:
                    continue
                reflections[index] = _checked_reflection(crystal, entries["g"][index])
                if entries["zone_axis"][index] is not None:
                    zones[index] = crystal.direction_indices(entries["zone_axis"][index])
                arrow = entries["g_azimuth"][index]
                arrows[index] = np.nan if arrow is None else _checked_azimuth(arrow)
        axis = holder.azimuth
        return cls(list(names), reflections, zones, arrows, angles, axis, holder.beta_sign)

    def __len__(self) -> int:
        return len(self.names)

    @property
    def has_g(self) -> np.ndarray:
        """Whether the reflection of each image is known."""
        return np.count_nonzero(self.g, axis=1) > 0

    @property
    def has_zone(self) -> np.ndarray:
        """Whether the zone axis of each image was noted."""
        return np.count_nonzero(self.zone_axis, axis=1) > 0

    @property
    def has_axis(self) -> bool:
        """Whether the direction of the holder's axis is known."""
        return bool(np.isfinite(self.holder_axis))

    @property
    def axis(self) -> Axis:
        """The axis of the holder."""
        return Axis(self.holder_axis, self.beta_sign)

    @property
    def has_two_tilts(self) -> bool:
        """Whether both alpha and beta change, so that the sense of beta matters."""
        return bool(np.ptp(self.holder_angles, axis=0).min() > MIN_TILT_RANGE_DEG)

    @property
    def indexed(self) -> Notes:
        """The notes of the images whose reflection is known."""
        return self.select(np.flatnonzero(self.has_g))

    @property
    def stereo_angles(self) -> np.ndarray:
        """The angles (S, S) in degrees between the beams of the images."""
        beams = replace(self, holder_axis=0.0).cradles()[:, 2]
        return np.degrees(np.arccos(np.clip(beams @ beams.T, -1, 1)))

    @property
    def is_near_zone(self) -> np.ndarray:
        """Whether each image is near its zone axis; in a tilt series, only the middle one is."""
        indices = np.hstack([self.g, self.zone_axis])
        is_same_note = (indices[:, None] == indices).all(axis=2)
        to_farthest = (self.stereo_angles * is_same_note).max(axis=1)
        tilt_range = (to_farthest * is_same_note).max(axis=1)
        middle = np.where(is_same_note, to_farthest, np.inf).argmin(axis=1)
        is_middle = middle == np.arange(len(self))
        return self.has_zone & ((tilt_range < MIN_TILT_SERIES_DEG) | is_middle)

    def select(self, indices: np.ndarray) -> Notes:
        """Return the notes of some images."""
        return replace(
            self,
            names=[self.names[index] for index in indices],
            g=self.g[indices],
            zone_axis=self.zone_axis[indices],
            g_azimuth=self.g_azimuth[indices],
            holder_angles=self.holder_angles[indices],
        )

    def without(self, index: int) -> Notes:
        """Return the notes of all images but one."""
        return self.select(np.delete(np.arange(len(self)), index))

    def with_axis(self, axis: Axis, sigma: float = FITTED_AXIS_SIGMA_DEG) -> Notes:
        """Return the notes with a fitted axis of the holder."""
        return replace(self, holder_axis=axis.azimuth, beta_sign=axis.beta_sign, axis_sigma=sigma)

    def rotated(self, angle: float) -> Notes:
        """Return the notes with the arrows and the holder's axis rotated clockwise, in degrees."""
        return replace(self, g_azimuth=self.g_azimuth + angle, holder_axis=self.holder_axis + angle)

    def anticlockwise(self, beta_sign: float) -> Notes:
        """Return what the notes mean if their directions were counted anticlockwise."""
        return replace(
            self, g_azimuth=-self.g_azimuth, holder_axis=-self.holder_axis, beta_sign=beta_sign
        )

    def cradles(self, axis_error: float = 0.0, angle_errors: Any = 0.0) -> np.ndarray:
        """Return the rotations (S, 3, 3) from the cradle to each image; errors are in degrees."""
        alpha, beta = (self.holder_angles + angle_errors).T
        axis = np.full(len(self), self.holder_axis + axis_error)
        euler_angles = np.column_stack([axis, alpha, self.beta_sign * beta])
        return Rotation.from_euler("ZXY", euler_angles, degrees=True).as_matrix()


def one_per_image(values: Any, key: str, count: int) -> list[Any]:
    """Return an argument as a list with an entry for each image; None is a missing entry.

    One reflection, zone axis or azimuth stands for all images.
    """
    if values is None:
        return [None] * count
    is_list = hasattr(values, "__len__") and not isinstance(values, str | dict)
    entries = list(values) if is_list else []
    are_scalars = [np.isscalar(each) for each in entries]
    takes_indices = key in ("g", "zone_axis")
    is_one_index = takes_indices and len(entries) in (3, 4) and all(are_scalars)
    if is_one_index or (key == "g_azimuth" and np.isscalar(values)):
        return [values] * count
    if len(entries) != count or (takes_indices and any(are_scalars)):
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


def list_missing(
    names: Sequence[str], g: Any, g_azimuth: Any, holder_angles: Any, needs_arrows: bool = True
) -> list[str]:
    """Return a phrase for each argument that lacks entries, with the names of their images."""
    count = len(names)
    needs_arrow = [needs_arrows and hkl is not None for hkl in one_per_image(g, "g", count)]
    needs = {
        "g_azimuth": (g_azimuth, needs_arrow),
        "holder_angles": (holder_angles, [True] * count),
    }
    missing = []
    for key, (values, are_needed) in needs.items():
        is_empty = [entry is None for entry in one_per_image(values, key, count)]
        is_missing = np.logical_and(are_needed, is_empty)
        if is_missing.any():
            missing.append(f"{key} for {list_images(names, is_missing)}: {MEANINGS[key]}")
    return missing


def _checked_holder(holder_axis: Any) -> Holder:
    if holder_axis is None:
        return Holder(np.nan, 1.0, np.zeros(2))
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
    except TypeError, ValueError:
        return np.empty(0)
