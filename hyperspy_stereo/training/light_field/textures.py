"""Textures that are no dislocations: their contrast is the same at every excitation."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache

import numpy as np
import torch
from scipy import ndimage

from hyperspy_stereo.training.recipe.noise import log_uniform

SIDE = 96  # px; textures are shifted as periodic pictures, and views are cut from their middle
N_TEXTURES = 1500


def textured(
    rng: np.random.Generator,
    views: torch.Tensor,
    incidence: torch.Tensor,
    depth: float,
    contrast: float,
) -> torch.Tensor:
    """Return views (R, C, H, W) behind a random texture at `depth`, px of parallax at the rim.

    `contrast` is that of its stronger features, as a fraction of the intensity.
    """
    layer = shifted(_texture(int(rng.integers(N_TEXTURES))), incidence, depth, views.shape[-1])
    # Absorption and scattering depend a little on the direction, but not on the Bragg condition.
    slope = torch.from_numpy(rng.normal(0, 0.2, 2)).float()
    by_row = torch.from_numpy(rng.normal(0, rng.uniform(0, 0.08), (len(views), 1))).float()
    gain = 1 + incidence @ slope + by_row + rng.uniform(-0.6, 0.3) * (incidence**2).sum(dim=-1)
    return views * torch.exp(contrast * gain[..., None, None] * layer)


def with_hole(
    rng: np.random.Generator, views: torch.Tensor, incidence: torch.Tensor
) -> tuple[torch.Tensor, np.ndarray]:
    """Return views (R, C, H, W) of a foil that ends at a ragged edge, and where the vacuum is."""
    y, x = np.indices((SIDE, SIDE)) - SIDE / 2
    angle = rng.uniform(0, 2 * np.pi)
    beyond = x * np.cos(angle) + y * np.sin(angle) + rng.uniform(0, 5) * _smooth_noise(rng, 8)
    vacuum = ndimage.gaussian_filter(1.0 * (beyond > rng.uniform(-5, 25)), log_uniform(rng, 0.6, 3))
    side = views.shape[-1]
    fraction = shifted(vacuum.astype(np.float32), incidence, rng.normal(0, 0.5), side).clamp(0, 1)
    border = (SIDE - side) // 2
    in_vacuum = vacuum[border:-border, border:-border] > 0.5
    return torch.lerp(views, torch.tensor(rng.uniform(1.2, 3.0)).float(), fraction), in_vacuum


def shifted(picture: np.ndarray, incidence: torch.Tensor, depth: float, side: int) -> torch.Tensor:
    """Return the middle (R, C, side, side) of a picture at `depth`, as each view sees it."""
    spectrum = torch.fft.rfft2(torch.from_numpy(picture))
    phase = 2j * np.pi * depth * incidence[..., None]
    down = torch.exp(phase[..., 1, :] * torch.fft.fftfreq(SIDE))
    right = torch.exp(phase[..., 0, :] * torch.fft.rfftfreq(SIDE))
    views = torch.fft.irfft2(spectrum * down[..., :, None] * right[..., None, :])
    border = (SIDE - side) // 2
    return views[..., border:-border, border:-border]


@cache
def _texture(number: int) -> np.ndarray:
    """Return a picture (SIDE, SIDE) of one to three kinds of feature, the stronger ones about 1."""
    rng = np.random.default_rng([56, number])
    picture = np.zeros((SIDE, SIDE))
    for kind in rng.choice(len(_KINDS), rng.integers(1, 4), replace=False):
        picture += log_uniform(rng, 0.3, 1.0) * _KINDS[kind](rng)
    picture = ndimage.gaussian_filter(picture, rng.uniform(0.5, 1.2), mode="wrap")
    if rng.random() < 0.45:  # phase contrast: edges get a fringe
        smooth = ndimage.gaussian_filter(picture, log_uniform(rng, 1, 4), mode="wrap")
        picture -= rng.uniform(0.5, 1.0) * smooth
    picture -= np.median(picture)
    sign = -1 if rng.random() < 0.75 else 1
    return (sign * picture / (np.quantile(np.abs(picture), 0.99) + 1e-6)).astype(np.float32)


def _smooth_noise(rng: np.random.Generator, sigma: float) -> np.ndarray:
    noise = ndimage.gaussian_filter(rng.normal(size=(SIDE, SIDE)), sigma, mode="wrap")
    return noise / noise.std()


def _grain(rng: np.random.Generator) -> np.ndarray:
    return 0.4 * _smooth_noise(rng, log_uniform(rng, 0.5, 4))


def _islands(rng: np.random.Generator) -> np.ndarray:
    return 1.0 * (_smooth_noise(rng, log_uniform(rng, 2, 12)) > rng.uniform(0, 1.5))


def _filaments(rng: np.random.Generator) -> np.ndarray:
    """Return thin curved lines, such as cracks, membranes and lacey carbon."""
    height = _smooth_noise(rng, log_uniform(rng, 5, 16)) - rng.uniform(0, 1.2)
    distance = height / (np.hypot(*np.gradient(height)) + 1e-6)
    lines = np.exp(-0.5 * (distance / log_uniform(rng, 0.5, 2.5)) ** 2)
    return lines * (_smooth_noise(rng, 10) > rng.uniform(-2, 0.3))


def _round_things(rng: np.random.Generator) -> np.ndarray:
    """Return beads, shells or both."""
    y, x = np.indices((SIDE, SIDE))
    usual_radius = log_uniform(rng, 1, 20)
    shell, filling = rng.random() < 0.6, rng.uniform(0, 1)
    picture = np.zeros((SIDE, SIDE))
    for _ in range(rng.integers(2, int(4 + 70 / usual_radius))):
        radius = usual_radius * rng.lognormal(0, 0.2)
        distance = np.hypot(x - rng.uniform(0, SIDE), y - rng.uniform(0, SIDE))
        sphere = np.sqrt(np.maximum(1 - (distance / radius) ** 2, 0))
        rim = np.exp(-0.5 * ((distance - radius) / rng.uniform(0.6, 1.8)) ** 2)
        picture += filling * sphere + rim if shell else sphere
    return picture


def _curtains(rng: np.random.Generator) -> np.ndarray:
    """Return straight stripes, as ion milling and scratches leave them."""
    y, x = np.indices((SIDE, SIDE)) - SIDE / 2
    angle, scatter = rng.uniform(0, np.pi), rng.choice([0.02, 0.6], p=[0.7, 0.3])
    picture = np.zeros((SIDE, SIDE))
    for _ in range(rng.integers(1, 12)):
        direction = angle + rng.normal(0, scatter)
        distance = x * np.cos(direction) + y * np.sin(direction) - rng.uniform(-40, 40)
        picture += rng.uniform(0.3, 1) * np.exp(-0.5 * (distance / log_uniform(rng, 0.5, 3)) ** 2)
    return picture


_KINDS: tuple[Callable[[np.random.Generator], np.ndarray], ...] = (
    _grain,
    _islands,
    _filaments,
    _round_things,
    _curtains,
)
