"""A tomogram as an array with its place in the frame of the stereo results."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

import numpy as np

from hyperspy_stereo.runtime.units import METRES, length_name


@dataclass(frozen=True, eq=False)
class Volume:
    """Values (z, y, x) in which objects are bright, with x, y, z of the first voxel and a step."""

    values: np.ndarray
    origin: np.ndarray
    step: np.ndarray

    @classmethod
    def of_signal(cls, tomogram: Any, units: str) -> Volume:
        """Return the volume of a signal with the axes z, y, x, converted to `units`."""
        manager = getattr(tomogram, "axes_manager", None)
        axes = [] if manager is None else sorted(manager._axes, key=lambda a: a.index_in_array)
        if axes and axes[0].name == "time":
            raise ValueError(
                f"These are {axes[0].size} volumes over time: take one by tomogram.inav[:, 0]."
            )
        if sorted(str(axis.name) for axis in axes) != ["x", "y", "z"]:
            raise ValueError(
                f"A tomogram is a signal with the axes z, y and x; got {tomogram!r:.80}. Make one "
                "by series.tomogram(), or give one from elsewhere to series.place_tomogram()."
            )
        by_name = {axis.name: axis for axis in axes}
        ordered = [by_name[name] for name in "xyz"]
        factors = np.array([_conversion(axis.units, units) for axis in ordered])
        values = np.transpose(tomogram.data, [axis.index_in_array for axis in ordered[::-1]])
        origin = factors * [axis.offset for axis in ordered]
        step = factors * [axis.scale for axis in ordered]
        return cls(np.asarray(values, np.float32), origin, step)

    def indices(self, points: np.ndarray) -> np.ndarray:
        """Return the fractional indices (3, ...) of points (..., 3)."""
        return np.moveaxis((points - self.origin) / self.step, -1, 0)[::-1]

    def between(self, low: float, high: float) -> Volume:
        """Return the part between two depths."""
        depths = self.origin[2] + self.step[2] * np.arange(len(self.values))
        kept = np.flatnonzero((depths >= low) & (depths <= high))
        if len(kept) < 2:
            raise ValueError(
                f"The tomogram covers z = {depths.min():.3g} to {depths.max():.3g}, and the result "
                f"{low:.3g} to {high:.3g}: make both from the same registered tilt series."
            )
        origin = np.append(self.origin[:2], depths[kept[0]])
        return Volume(self.values[kept[0] : kept[-1] + 1], origin, self.step)

    def binned(self, max_voxels: int) -> Volume:
        """Return the means of as small blocks as leave at most so many voxels."""
        factor = int(np.ceil((self.values.size / max_voxels) ** (1 / 3)))
        factors = np.clip(np.array(self.values.shape) // 2, 1, factor)
        counts = self.values.shape // factors
        whole = self.values[tuple(slice(size) for size in counts * factors)]
        blocks = whole.reshape(np.column_stack([counts, factors]).ravel())
        origin = self.origin + self.step * (factors[::-1] - 1) / 2
        return Volume(blocks.mean(axis=(1, 3, 5)), origin, self.step * factors[::-1])


def _conversion(given: object, wanted: str) -> float:
    name = length_name(given)
    if (name is None) != (wanted not in METRES):
        raise ValueError(
            f"The tomogram is in {given} and the result in {wanted}: calibrate the tilt series "
            "before both are made from it."
        )
    return METRES[name] / METRES[wanted] if name else 1.0
