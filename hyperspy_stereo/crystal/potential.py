"""The Fourier coefficients of a crystal's potential, for all reflections at once."""

from __future__ import annotations

from functools import lru_cache

import numpy as np
from scipy.interpolate import CubicSpline

from hyperspy_stereo.crystal.extinction import absorptive_form_factor, form_factor
from hyperspy_stereo.crystal.structure import Crystal

N_RADIAL_SAMPLES = 24  # at which the absorptive form factor is integrated


@lru_cache(maxsize=16)
def structure_factor_tables(material: Crystal, max_length: float) -> tuple[np.ndarray, np.ndarray]:
    """Return the elastic and the absorptive structure factors of all reflections up to a length.

    Both tables are complex, and indexed by ``[h, k, l]`` with negative indices counted from the
    end. They are proportional to 1 / xi and 1 / xi'. `max_length` is in 1/nm.
    """
    limits = np.ceil(max_length * np.linalg.norm(material.direct, axis=1)).astype(int)
    axes = [np.r_[: limit + 1, -limit:0] for limit in limits]
    indices = np.stack(np.meshgrid(*axes, indexing="ij"), axis=-1)
    length = np.linalg.norm(indices @ material.reciprocal, axis=-1)
    radii = length.max() * np.linspace(0, 1, N_RADIAL_SAMPLES) ** 2

    elastic = np.zeros(length.shape, complex)
    absorptive = np.zeros(length.shape, complex)
    for element, debye_waller in material.debye_waller:
        geometric_factor = sum(
            site.occupancy * np.exp(2j * np.pi * indices @ np.array(site.position))
            for site in material.sites
            if site.element == element
        )
        damping = np.exp(-debye_waller * length**2 / 4)
        thermal = [absorptive_form_factor(element, radius, debye_waller) for radius in radii]
        elastic += geometric_factor * form_factor(element, length**2) * damping
        absorptive += geometric_factor * CubicSpline(radii, thermal)(length)
    return elastic, absorptive
