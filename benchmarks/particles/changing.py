"""Volumes over time of particles that change during 100 tilts, against a static tomogram.

    python -m benchmarks particles changing

The particles are sums of spheres, whose projections are exact, with 100 electrons in the brightest
pixel on a background of 10. The error is the root mean square against the true volume at the time
of each view, over that of SIRT from all views. "alone" is SIRT of each window by itself.
"""

from __future__ import annotations

import warnings
from collections.abc import Callable

import numpy as np

from hyperspy_stereo import StereoPair

N_VIEWS, SIDE, HEIGHT, WINDOW = 100, 56, 36, 10
PEAK_ELECTRONS, BACKGROUND_ELECTRONS = 100, 10
GOLDEN_RATIO = (np.sqrt(5) - 1) / 2
SCHEMES = {
    "interleaved": 140 * (np.arange(N_VIEWS) * GOLDEN_RATIO % 1) - 70,
    "repeated": np.tile(np.linspace(-60, 60, WINDOW), N_VIEWS // WINDOW),
}
# For a time from 0 to 1: x, y, z, radius and density of each sphere.
Particle = Callable[[float], list[tuple[float, ...]]]
PARTICLES: dict[str, Particle] = {
    "grows": lambda t: [(0, 0, 0, 7 + 7 * t, 1)],
    "ripens": lambda t: [(-9, 0, 4, 8 + 4 * t, 1), (12, 2, -5, 8 - 6 * t, 1)],
    "hollows": lambda t: [(0, 0, 0, 12 + 2 * t, 1), (1, 0, -1, 10 * t, -1)],
    "moves": lambda t: [(8 * t - 4, 0, 6 * t - 3, 9, 1)],
}
Z, Y, X = np.meshgrid(*(np.arange(n) - (n - 1) / 2 for n in (SIDE, HEIGHT, SIDE)), indexing="ij")


def recorded(particle: Particle, tilts: np.ndarray) -> StereoPair:
    """Return a dark-field series, in units of the path through the particle."""
    paths = np.zeros((N_VIEWS, HEIGHT, SIDE))
    for view, time, tilt in zip(paths, np.linspace(0, 1, N_VIEWS), np.radians(tilts), strict=True):
        for x, y, z, radius, density in particle(time):
            centre = x * np.cos(tilt) - z * np.sin(tilt)
            squared = radius**2 - (X[0] - centre) ** 2 - (Y[0] - y) ** 2
            view += 2 * density * np.sqrt(np.maximum(squared, 0))
    gain = PEAK_ELECTRONS / paths.max()
    counts = np.random.default_rng(0).poisson(gain * paths + BACKGROUND_ELECTRONS)
    return StereoPair(counts / gain).set_incidence(tilts, "tilt")


def true_volume(particle: Particle, time: float) -> np.ndarray:
    """Return the density (z, y, x) at a time from 0 to 1."""
    volume = np.zeros(X.shape, np.float32)
    for x, y, z, radius, density in particle(time):
        distance = np.sqrt((X - x) ** 2 + (Y - y) ** 2 + (Z - z) ** 2)
        volume += density * np.clip(radius + 0.5 - distance, 0, 1)
    return volume


def errors(particle: Particle, tilts: np.ndarray) -> np.ndarray:
    """Return the errors of static SIRT, of SIRT of each window alone, and of ``window=``."""
    series = recorded(particle, tilts)
    truth = np.stack([true_volume(particle, time) for time in np.linspace(0, 1, N_VIEWS)])
    options = {"thickness": SIDE, "polarity": "bright", "show_progressbar": False}
    followed = series.tomogram(window=WINDOW, **options).data
    with warnings.catch_warnings(action="ignore"):  # that these views fit no single volume
        static = series.tomogram("sirt", **options).data[None]
        parts = [series.inav[start : start + WINDOW] for start in range(0, N_VIEWS, WINDOW)]
        alone = np.stack([part.tomogram("sirt", **options).data for part in parts])
    results = [volumes.repeat(N_VIEWS // len(volumes), 0) for volumes in (static, alone, followed)]
    return np.array([np.sqrt(np.mean((result - truth) ** 2)) for result in results])


def main() -> None:
    print(f"{'tilts':13s}{'particle':10s}{'alone':>7s}{f'window={WINDOW}':>11s}")
    for scheme, tilts in SCHEMES.items():
        for name, particle in PARTICLES.items():
            static, alone, followed = errors(particle, tilts)
            print(f"{scheme:13s}{name:10s}{alone / static:7.2f}{followed / static:11.2f}")


if __name__ == "__main__":
    main()
