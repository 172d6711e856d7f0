"""Textures that are no dislocations: their contrast is the same at every excitation."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cache
from pathlib import Path

import numpy as np
import torch
from scipy import ndimage

from benchmarks.training.recipe.real_grounds import ENDINGS
from hyperspy_stereo.simulation.contrast.strain_volume import smooth_noise
from hyperspy_stereo.simulation.specimens.deformed import log_uniform

SIDE = 112  # px of a texture; views are cut from its middle
LANCZOS_RADIUS_PX = 4
N_TEXTURES = 1500
PICTURE_BINNING = 4  # micrographs are much finer than the scans


def textured(
    rng: np.random.Generator,
    views: torch.Tensor,
    incidence: torch.Tensor,
    depth: float,
    contrast: float,
    pictures: Path | None = None,
) -> torch.Tensor:
    """Return views (R, C, H, W) behind a random texture at `depth`, px of parallax at the rim.

    `contrast` is that of its stronger features, as a fraction of the intensity. With a folder of
    `pictures`, every second texture is a part of one of them.
    """
    texture = _texture(int(rng.integers(N_TEXTURES)))
    if pictures is not None and rng.random() < 0.5:
        texture = _part_of_picture(rng, pictures)
    layer = shifted(texture, incidence, depth, views.shape[2:])
    # Absorption and scattering depend a little on the direction, but not on the Bragg condition.
    slope = torch.from_numpy(rng.normal(0, 0.2, 2)).float()
    by_row = torch.from_numpy(rng.normal(0, rng.uniform(0, 0.08), (len(views), 1))).float()
    gain = 1 + incidence @ slope + by_row + rng.uniform(-0.6, 0.3) * (incidence**2).sum(dim=-1)
    return layer.mul_(contrast * gain[..., None, None]).exp_().mul_(views)


def with_hole(
    rng: np.random.Generator, views: torch.Tensor, incidence: torch.Tensor
) -> tuple[torch.Tensor, np.ndarray]:
    """Return views (R, C, H, W) of a foil that ends at a ragged edge, and where the vacuum is."""
    y, x = np.indices((SIDE, SIDE)) - SIDE / 2
    angle = rng.uniform(0, 2 * np.pi)
    beyond = x * np.cos(angle) + y * np.sin(angle) + rng.uniform(0, 5) * _smooth_noise(rng, 8)
    vacuum = ndimage.gaussian_filter(1.0 * (beyond > rng.uniform(-5, 25)), log_uniform(rng, 0.6, 3))
    height, width = views.shape[2:]
    fraction = shifted(vacuum.astype(np.float32), incidence, rng.normal(0, 0.5), (height, width))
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


def _part_of_picture(rng: np.random.Generator, folder: Path) -> np.ndarray:
    pictures = _pictures(folder)
    picture = np.rot90(pictures[rng.integers(len(pictures))], int(rng.integers(4)))
    top, left = (rng.integers(size - SIDE + 1) for size in picture.shape)
    part = picture[top : top + SIDE, left : left + SIDE]
    return ((part - part.mean()) / (3 * part.std() + 1e-9)).astype(np.float32)


@cache
def _pictures(folder: Path) -> list[np.ndarray]:
    from skimage import io, transform

    paths = sorted(path for path in folder.iterdir() if path.suffix.lower() in ENDINGS)
    if not paths:
        raise ValueError(f"{folder} has no images: give a folder of {', '.join(ENDINGS)} files.")
    binned = [
        transform.rescale(io.imread(path, as_gray=True), 1 / PICTURE_BINNING) for path in paths
    ]
    return [
        np.pad(each, [(0, max(SIDE - n, 0)) for n in each.shape], "symmetric") for each in binned
    ]


def _smooth_noise(rng: np.random.Generator, sigma: float) -> np.ndarray:
    return smooth_noise(rng, (SIDE, SIDE), sigma)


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
