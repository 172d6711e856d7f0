"""Textures that are no dislocations: their contrast is the same at every excitation."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache

import numpy as np
from scipy import ndimage

from hyperspy_stereo.simulation.contrast.strain_volume import smooth_noise
from hyperspy_stereo.simulation.specimens.deformed import log_uniform


@cache
def texture(number: int, side: int) -> np.ndarray:
    """Return a picture (side, side) of one to three kinds of feature, the stronger ones about 1."""
    rng = np.random.default_rng([56, number])
    picture = np.zeros((side, side))
    for kind in rng.choice(len(_KINDS), rng.integers(1, 4), replace=False):
        picture += log_uniform(rng, 0.3, 1.0) * _KINDS[kind](rng, side)
    picture = ndimage.gaussian_filter(picture, rng.uniform(0.5, 1.2), mode="wrap")
    if rng.random() < 0.45:  # phase contrast: edges get a fringe
        smooth = ndimage.gaussian_filter(picture, log_uniform(rng, 1, 4), mode="wrap")
        picture -= rng.uniform(0.5, 1.0) * smooth
    picture -= np.median(picture)
    sign = -1 if rng.random() < 0.75 else 1
    return (sign * picture / (np.quantile(np.abs(picture), 0.99) + 1e-6)).astype(np.float32)


def ragged_vacuum(rng: np.random.Generator, side: int, max_distance: float) -> np.ndarray:
    """Return the vacuum, 0 to 1, beyond a steep edge up to `max_distance` px off the middle."""
    y, x = np.indices((side, side)) - side / 2
    angle = rng.uniform(0, 2 * np.pi)
    raggedness = rng.uniform(0, 5) * _smooth_noise(rng, side, 8)
    is_beyond = x * np.cos(angle) + y * np.sin(angle) + raggedness > rng.uniform(-5, max_distance)
    return ndimage.gaussian_filter(1.0 * is_beyond, log_uniform(rng, 0.6, 3)).astype(np.float32)


def _smooth_noise(rng: np.random.Generator, side: int, sigma: float) -> np.ndarray:
    return smooth_noise(rng, (side, side), sigma)


def _grain(rng: np.random.Generator, side: int) -> np.ndarray:
    return 0.4 * _smooth_noise(rng, side, log_uniform(rng, 0.5, 4))


def _islands(rng: np.random.Generator, side: int) -> np.ndarray:
    return 1.0 * (_smooth_noise(rng, side, log_uniform(rng, 2, 12)) > rng.uniform(0, 1.5))


def _filaments(rng: np.random.Generator, side: int) -> np.ndarray:
    """Return thin curved lines, such as cracks, membranes and lacey carbon."""
    height = _smooth_noise(rng, side, log_uniform(rng, 5, 16)) - rng.uniform(0, 1.2)
    distance = height / (np.hypot(*np.gradient(height)) + 1e-6)
    lines = np.exp(-0.5 * (distance / log_uniform(rng, 0.5, 2.5)) ** 2)
    return lines * (_smooth_noise(rng, side, 10) > rng.uniform(-2, 0.3))


def _round_things(rng: np.random.Generator, side: int) -> np.ndarray:
    """Return beads, shells or both."""
    y, x = np.indices((side, side))
    usual_radius = log_uniform(rng, 1, 20)
    shell, filling = rng.random() < 0.6, rng.uniform(0, 1)
    picture = np.zeros((side, side))
    for _ in range(rng.integers(2, int(4 + 70 / usual_radius))):
        radius = usual_radius * rng.lognormal(0, 0.2)
        distance = np.hypot(x - rng.uniform(0, side), y - rng.uniform(0, side))
        sphere = np.sqrt(np.maximum(1 - (distance / radius) ** 2, 0))
        rim = np.exp(-0.5 * ((distance - radius) / rng.uniform(0.6, 1.8)) ** 2)
        picture += filling * sphere + rim if shell else sphere
    return picture


def _curtains(rng: np.random.Generator, side: int) -> np.ndarray:
    """Return straight stripes, as ion milling and scratches leave them."""
    y, x = np.indices((side, side)) - side / 2
    angle, scatter = rng.uniform(0, np.pi), rng.choice([0.02, 0.6], p=[0.7, 0.3])
    picture = np.zeros((side, side))
    for _ in range(rng.integers(1, 12)):
        direction = angle + rng.normal(0, scatter)
        distance = x * np.cos(direction) + y * np.sin(direction) - rng.uniform(-40, 40)
        picture += rng.uniform(0.3, 1) * np.exp(-0.5 * (distance / log_uniform(rng, 0.5, 3)) ** 2)
    return picture


_KINDS: tuple[Callable[[np.random.Generator, int], np.ndarray], ...] = (
    _grain,
    _islands,
    _filaments,
    _round_things,
    _curtains,
)
