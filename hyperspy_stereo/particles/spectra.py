"""The spectrum of each particle, from a spectrum image of the same area."""

from __future__ import annotations

from typing import Any

import numpy as np

from hyperspy_stereo.geometry.pixel_size import METRES, length_name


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
    x, y = axes.navigation_axes
    own = length_name(x.units)
    if (own is None) != (units not in METRES):
        raise ValueError(
            f"the particles are in {units} and the spectrum image in {x.units}: calibrate both in "
            "a unit of length, or neither."
        )
    factor = METRES[units] / METRES[own] if own else 1.0
    centres, reach = factor * points[:, :2], factor * radius
    across = (x.axis - centres[:, :1]) ** 2
    down = (y.axis - centres[:, 1:]) ** 2
    masks = (down[:, :, None] + across[:, None, :]) < reach[:, None, None] ** 2
    # a particle smaller than a scan step gets the position that it lies in
    empty = ~masks.any(axis=(1, 2)) & (across.min(axis=1) <= (x.scale / 2) ** 2)
    empty &= down.min(axis=1) <= (y.scale / 2) ** 2
    masks[empty, down[empty].argmin(axis=1), across[empty].argmin(axis=1)] = True
    sums = np.tensordot(masks.astype(float), spectrum_image.data, 2)
    energy = axes.signal_axes[0].get_axis_dictionary()
    number = {"name": "particle", "size": len(points), "scale": 1, "offset": 0}
    result = spectrum_image.__class__(sums, axes=[number | {"navigate": True}, energy])
    result.metadata.add_dictionary(spectrum_image.metadata.as_dictionary())
    result.metadata.set_item("Stereo.positions_summed", masks.sum(axis=(1, 2)))
    return result
