"""Textures and holes, as the views of one crop see them."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
import torch

from benchmarks.training.light_field.textures import ragged_vacuum, texture

SIDE = 112  # px of a texture; views are cut from its middle
LANCZOS_RADIUS_PX = 4
N_TEXTURES = 1500
MAX_HOLE_DISTANCE_PX = 25.0  # of its edge from the middle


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
    picture = texture(int(rng.integers(N_TEXTURES)), SIDE)
    layer = shifted(picture, incidence, depth, views.shape[2:])
    # Absorption and scattering depend a little on the direction, but not on the Bragg condition.
    slope = torch.from_numpy(rng.normal(0, 0.2, 2)).float()
    by_row = torch.from_numpy(rng.normal(0, rng.uniform(0, 0.08), (len(views), 1))).float()
    gain = 1 + incidence @ slope + by_row + rng.uniform(-0.6, 0.3) * (incidence**2).sum(dim=-1)
    return layer.mul_(contrast * gain[..., None, None]).exp_().mul_(views)


def with_hole(
    rng: np.random.Generator, views: torch.Tensor, incidence: torch.Tensor
) -> tuple[torch.Tensor, np.ndarray]:
    """Return views (R, C, H, W) of a foil that ends at a ragged edge, and where the vacuum is."""
    vacuum = ragged_vacuum(rng, SIDE, MAX_HOLE_DISTANCE_PX)
    height, width = views.shape[2:]
    fraction = shifted(vacuum, incidence, rng.normal(0, 0.5), (height, width))
    in_vacuum = vacuum[(SIDE - height) // 2 :, (SIDE - width) // 2 :][:height, :width] > 0.5
    brightness = torch.tensor(rng.uniform(1.2, 3.0)).float()
    return torch.lerp(views, brightness, fraction.clamp(0, 1)), in_vacuum


def shifted(
    picture: np.ndarray, incidence: torch.Tensor, depth: float, shape: Sequence[int]
) -> torch.Tensor:
    """Return the middle (R, C, H, W) of a picture at `depth`, as each view sees it."""
    # The views of a row have one incidence along y, and missing ones have none.
    across = incidence[..., 1].take_along_dim(incidence[..., 1].abs().argmax(1, keepdim=True), 1)
    down = _interpolation(depth * across[:, 0], shape[0])
    right = _interpolation(depth * incidence[..., 0], shape[1])
    rows = down @ torch.from_numpy(picture)
    return (
        (rows @ right.flatten(1, 2).mT).unflatten(2, right.shape[1:3]).transpose(1, 2).contiguous()
    )


def _interpolation(shifts: torch.Tensor, size: int) -> torch.Tensor:
    """Return the matrices (..., size, SIDE) that cut the middle of a picture, each shifted."""
    distance = torch.arange(1 - size, SIDE) - (SIDE - size) // 2 - shifts[..., None]
    window = torch.sinc(distance / LANCZOS_RADIUS_PX) * (distance.abs() < LANCZOS_RADIUS_PX)
    return (torch.sinc(distance) * window).unfold(-1, SIDE, 1).flip(-2)
