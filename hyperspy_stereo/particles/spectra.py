"""The spectrum of each particle, from a spectrum image of the same area."""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np
from scipy.special import gamma

from hyperspy_stereo.particles.profile import OUTLINE
from hyperspy_stereo.runtime.doubts import report_doubt
from hyperspy_stereo.runtime.units import METRES, length_name
from hyperspy_stereo.runtime.warning_classes import AlignmentWarning

# Times of one position in the metadata, which add up as the spectra do.
TIMES = (
    *("TEM.Detector.EDS.live_time", "TEM.Detector.EDS.real_time"),
    *("SEM.Detector.EDS.live_time", "SEM.Detector.EDS.real_time"),
    *("TEM.Detector.EELS.dwell_time", "TEM.Detector.EELS.exposure"),
)
Pixels = tuple[np.ndarray, np.ndarray]  # rows and columns
EXPONENTS = np.array([2.0, 2.5, 3.0, 4.0, 6.0, 10.0])  # from an ellipse to nearly a rectangle
MIN_ELONGATION = 1.2


class Shape(NamedTuple):
    """A superellipse: its semi-axes, the angle of the first in radians, and its exponent."""

    along: float
    across: float
    angle: float
    exponent: float


def particle_spectra(
    points: np.ndarray,
    radius: np.ndarray,
    units: str,
    spectrum_image: Any,
    outlines: np.ndarray | None = None,
) -> Any:
    """Sum a spectrum image over each particle; see `ParticleCloud.spectra`.

    `outlines` (N, 5) are those of `OUTLINE`, in the frame of the points. Without one, a particle is
    a disc.
    """
    axes = spectrum_image.axes_manager
    if axes.navigation_dimension != 2 or axes.signal_dimension != 1:
        raise ValueError(
            "a spectrum image has two navigation axes and one signal axis; this one has "
            f"{axes.navigation_dimension} and {axes.signal_dimension}."
        )
    x, y = (_coordinates(axis, units) for axis in axes.navigation_axes)
    outlines = np.full((len(points), len(OUTLINE)), np.nan) if outlines is None else outlines
    shapes = map(_fit_shape, radius, outlines, strict=True)
    areas = [_find_inside(x, y, *each) for each in zip(points[:, :2], shapes, strict=True)]
    n_summed = np.array([len(rows) for rows, _ in areas], int)
    if (outside := np.flatnonzero(n_summed == 0)).size:
        report_doubt(
            f"{len(outside)} of {len(points)} particles (the first is number {outside[0]}) lie "
            f"outside the spectrum image, which covers x = {x.min():g} to {x.max():g} and y = "
            f"{y.min():g} to {y.max():g} {units}: their spectra are zero. Give its navigation axes "
            "the offsets of the images' axes.",
            AlignmentWarning,
        )
    data = spectrum_image.data
    sums = _lazy_sums(data, areas) if hasattr(data, "dask") else _sums(data, areas)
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


def _fit_shape(radius: float, outline: np.ndarray) -> Shape:
    """Return the superellipse with the area and the second moments of an outline, or a disc."""
    area, length, width, orientation, _ = outline
    if not (np.isfinite(outline).all() and width > 0):
        return Shape(radius, radius, 0.0, 2.0)
    # Length and width are four standard deviations. Nearly equal ones tell no direction.
    inverse = 1 / EXPONENTS
    areas = 4 * gamma(1 + inverse) ** 2 / gamma(1 + 2 * inverse)  # for semi-axes of 1
    variances = (
        gamma(3 * inverse) * gamma(1 + 2 * inverse) / (gamma(inverse) * gamma(1 + 4 * inverse))
    )
    misfits = np.abs(areas / (16 * variances) - area / (length * width))
    best = int(misfits.argmin()) if length > MIN_ELONGATION * width else 0
    semi_axes = np.array([length, width]) / (4 * np.sqrt(variances[best]))
    return Shape(semi_axes[0], semi_axes[1], np.radians(orientation), EXPONENTS[best])


def _find_inside(x: np.ndarray, y: np.ndarray, centre: np.ndarray, shape: Shape) -> Pixels:
    """Return the positions within a particle; for a very small one, that which it lies in."""
    dx, dy = np.abs(x - centre[0]), np.abs(y - centre[1])
    extent = np.hypot(shape.along, shape.across)
    columns, rows = np.flatnonzero(dx < extent), np.flatnonzero(dy < extent)
    offsets = x[columns] - centre[0] + 1j * (y[rows, None] - centre[1])
    offsets = offsets * np.exp(-1j * shape.angle)
    along, across = np.abs(offsets.real) / shape.along, np.abs(offsets.imag) / shape.across
    row, column = np.nonzero(along**shape.exponent + across**shape.exponent < 1)
    step_x, step_y = (np.ptp(axis) / max(len(axis) - 1, 1) for axis in (x, y))
    if len(row) == 0 and dx.min() <= step_x / 2 and dy.min() <= step_y / 2:
        return np.array([dy.argmin()]), np.array([dx.argmin()])
    return rows[row], columns[column]


def _sums(block: np.ndarray, areas: list[Pixels], top: int = 0, left: int = 0) -> np.ndarray:
    """Return what a block (h, w, E), whose corner is at `top` and `left`, adds to each particle."""
    sums = np.zeros((len(areas), block.shape[2]))
    for spectrum, (rows, columns) in zip(sums, areas, strict=True):
        row, column = rows - top, columns - left
        inside = (row >= 0) & (row < block.shape[0]) & (column >= 0) & (column < block.shape[1])
        block[row[inside], column[inside]].sum(axis=0, dtype=float, out=spectrum)
    return sums


def _lazy_sums(data: Any, areas: list[Pixels]) -> Any:
    import dask
    import dask.array as da

    data = data.rechunk({2: -1})
    tops, lefts = (np.cumsum([0, *sizes]) for sizes in data.chunks[:2])
    shared, shape = dask.delayed(areas, traverse=False), (len(areas), data.shape[2])
    parts = [
        da.from_delayed(dask.delayed(_sums)(block, shared, tops[row], lefts[column]), shape, float)
        for (row, column, _), block in np.ndenumerate(data.to_delayed())
    ]
    return da.stack(parts).sum(axis=0)
