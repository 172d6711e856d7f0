"""The spectrum of each particle, from a spectrum image of the same area."""

from __future__ import annotations

import warnings
from typing import Any

import numpy as np

from hyperspy_stereo.geometry.pixel_size import METRES, length_name
from hyperspy_stereo.records.warning_classes import AlignmentWarning

# Times of one position in the metadata, which add up as the spectra do.
TIMES = (
    *("TEM.Detector.EDS.live_time", "TEM.Detector.EDS.real_time"),
    *("SEM.Detector.EDS.live_time", "SEM.Detector.EDS.real_time"),
    *("TEM.Detector.EELS.dwell_time", "TEM.Detector.EELS.exposure"),
)
Pixels = tuple[np.ndarray, np.ndarray]  # rows and columns


def particle_spectra(
    points: np.ndarray, radius: np.ndarray, units: str, spectrum_image: Any
) -> Any:
    """Sum a spectrum image over the disc of each particle; see `ParticleCloud.spectra`."""
    axes = spectrum_image.axes_manager
    if axes.navigation_dimension != 2 or axes.signal_dimension != 1:
        raise ValueError(
            "a spectrum image has two navigation axes and one signal axis; this one has "
            f"{axes.navigation_dimension} and {axes.signal_dimension}."
        )
    x, y = (_coordinates(axis, units) for axis in axes.navigation_axes)
    discs = [_disc(x, y, centre, size) for centre, size in zip(points[:, :2], radius, strict=True)]
    n_summed = np.array([len(rows) for rows, _ in discs], int)
    if (outside := np.flatnonzero(n_summed == 0)).size:
        warnings.warn(
            f"{len(outside)} of {len(points)} particles (the first is number {outside[0]}) lie "
            f"outside the spectrum image, which covers x = {x.min():g} to {x.max():g} and y = "
            f"{y.min():g} to {y.max():g} {units}: their spectra are zero. Give its navigation axes "
            "the offsets of the images' axes.",
            AlignmentWarning,
            stacklevel=3,
        )
    data = spectrum_image.data
    sums = _lazy_sums(data, discs) if hasattr(data, "dask") else _sums(data, discs)
    energy = axes.signal_axes[0].get_axis_dictionary()
    number = {"name": "particle", "size": len(points), "scale": 1, "offset": 0}
    result = spectrum_image.__class__(sums, axes=[number | {"navigate": True}, energy])
    result.metadata.add_dictionary(spectrum_image.metadata.as_dictionary())
    result.metadata.set_item("Stereo.positions_summed", n_summed)
    factor = int(n_summed[0]) if len(set(n_summed)) == 1 else n_summed
    for name in (f"Acquisition_instrument.{time}" for time in TIMES):
        if (seconds := result.metadata.get_item(name)) is not None:
            result.metadata.set_item(name, seconds * factor)
    return result


def _coordinates(axis: Any, units: str) -> np.ndarray:
    """Return the positions along a navigation axis in the unit of the particles."""
    axis_units = length_name(axis.units)
    if (axis_units is None) != (units not in METRES):
        raise ValueError(
            f"the particles are in {units} and the spectrum image in {axis.units}: calibrate both "
            "in a unit of length, or neither."
        )
    return axis.axis * (METRES[axis_units] / METRES[units] if axis_units else 1.0)


def _disc(x: np.ndarray, y: np.ndarray, centre: np.ndarray, radius: float) -> Pixels:
    """Return the positions within a particle; for a very small one, that which it lies in."""
    dx, dy = np.abs(x - centre[0]), np.abs(y - centre[1])
    columns, rows = np.flatnonzero(dx < radius), np.flatnonzero(dy < radius)
    row, column = np.nonzero(dy[rows, None] ** 2 + dx[columns] ** 2 < radius**2)
    step_x, step_y = (np.ptp(axis) / max(len(axis) - 1, 1) for axis in (x, y))
    if len(row) == 0 and dx.min() <= step_x / 2 and dy.min() <= step_y / 2:
        return np.array([dy.argmin()]), np.array([dx.argmin()])
    return rows[row], columns[column]


def _sums(block: np.ndarray, discs: list[Pixels], top: int = 0, left: int = 0) -> np.ndarray:
    """Return what a block (h, w, E), whose corner is at `top` and `left`, adds to each particle."""
    sums = np.zeros((len(discs), block.shape[2]))
    for spectrum, (rows, columns) in zip(sums, discs, strict=True):
        row, column = rows - top, columns - left
        inside = (row >= 0) & (row < block.shape[0]) & (column >= 0) & (column < block.shape[1])
        block[row[inside], column[inside]].sum(axis=0, dtype=float, out=spectrum)
    return sums


def _lazy_sums(data: Any, discs: list[Pixels]) -> Any:
    import dask
    import dask.array as da

    data = data.rechunk({2: -1})
    tops, lefts = (np.cumsum([0, *sizes]) for sizes in data.chunks[:2])
    shared, shape = dask.delayed(discs, traverse=False), (len(discs), data.shape[2])
    parts = [
        da.from_delayed(dask.delayed(_sums)(block, shared, tops[row], lefts[column]), shape, float)
        for (row, column, _), block in np.ndenumerate(data.to_delayed())
    ]
    return da.stack(parts).sum(axis=0)
