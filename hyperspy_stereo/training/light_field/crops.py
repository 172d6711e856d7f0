"""Batches: noisy crops of scenes as the network reads them, and where their cores are."""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import cache

import numpy as np
import torch

from hyperspy_stereo.compiled import compiled
from hyperspy_stereo.lines.light_field.core_net import (
    BINS_PER_PLANE,
    MAX_PLANES,
    MIN_PLANES,
    plane_depths,
)
from hyperspy_stereo.lines.light_field.field import LightField, blurred
from hyperspy_stereo.lines.light_field.focal_stack import focal_stack
from hyperspy_stereo.scan.light_field import N_COLUMNS, N_ROWS
from hyperspy_stereo.training.light_field.scenes import EXPOSURES, Scene
from hyperspy_stereo.training.light_field.store import SceneStore
from hyperspy_stereo.training.light_field.textures import textured, with_hole
from hyperspy_stereo.training.recipe.noise import log_uniform

CROP, MARGIN = 64, 4  # px
WINDOW = CROP + 2 * MARGIN
CORE_SIGMA_PX, CORE_SIGMA_BINS = 1.0, 0.5
# Electrons in the disc behind the foil.
USUAL_DOSES, ALL_DOSES = (4e3, 5e4), (6e2, 2e5)
N_SAMPLES = 192  # points on the cores of a crop at which the orientation is taught
TRIANGLE_VARIANCE = 2 / 3  # of counts under triangular weights, relative to their mean


@dataclass(frozen=True)
class Crops:
    """The batch of each step. The specimens grow from `first` by `per_step` up to `last`."""

    store: SceneStore
    batch: int
    first: int
    per_step: float
    last: int
    seed: int = 0

    def __call__(self, step: int) -> dict[str, torch.Tensor]:
        rng = np.random.default_rng([self.seed, step])
        n_specimens = min(self.first + int(self.per_step * step), self.last)

        def random_scene() -> Scene:
            # Later specimens are drawn more often, as they have fewer steps left.
            seed = int(n_specimens * rng.random() ** 0.75)
            self.store.draw(seed)
            return self.store.load(seed, int(rng.integers(EXPOSURES)))

        scenes = [random_scene()]
        extra_planes = 2 * int(rng.integers(1, 5)) * (rng.random() < 0.15)
        n_planes = min(planes_needed(scenes[0]) + extra_planes, MAX_PLANES)
        while len(scenes) < self.batch:
            scene = random_scene()
            if planes_needed(scene) <= n_planes:
                scenes.append(scene)
        return stacked([random_crop(rng, scene, n_planes) for scene in scenes])


def stacked(crops: list[dict[str, torch.Tensor]]) -> dict[str, torch.Tensor]:
    """Return crops of one shape as a batch."""
    return {name: torch.stack([crop[name] for crop in crops]) for name in crops[0]}


def planes_needed(scene: Scene) -> int:
    """Return the even number of planes that the foil of a scene fits into."""
    return int(np.clip(2 * np.ceil(1.1 * scene.half_thickness + 0.6), MIN_PLANES, MAX_PLANES))


def random_crop(rng: np.random.Generator, scene: Scene, n_planes: int) -> dict[str, torch.Tensor]:
    """Return the `features` of a random part of a scene, and what the network is to find there.

    That is `cores` in the volume, their `presence` and a `weight` for each pixel, and `samples`
    (N_SAMPLES, 7) of the cores, as in `Scene.cores` but with the depth in bins.
    """
    top, left = (int(rng.integers(size - WINDOW + 1)) for size in scene.views.shape[2:])
    views = torch.from_numpy(scene.views[..., top : top + WINDOW, left : left + WINDOW].copy())
    incidence = torch.from_numpy(scene.incidence).float()
    cores = scene.cores.copy()
    cores[:, :2] -= left, top
    views, cores = _disturbed(rng, views, cores, incidence, scene.half_thickness)
    cores[:, :2] -= MARGIN
    views, weight = _with_noise(rng, views, scene.area * _recorded_views(rng, scene.incidence))
    inside = _scan_border(rng, incidence * float(scene.defocus))
    field = LightField.from_views(views, inside, weight, incidence)
    if rng.random() < 0.1:
        field = field.half(int(rng.integers(2)))

    if rng.random() < 0.04:  # the scan rotation is given wrong by 180 degrees
        opposite = field.mirrored(True, True)
        images = {name: getattr(opposite, name).flip(-1, -2) for name in ("contrast", "levels")}
        field = replace(opposite, inside=field.inside, **images)
        cores[:, 2] *= -1
        cores[:, 6] = 0
    flips = rng.random(2) < 0.5
    field = field.mirrored(bool(flips[0]), bool(flips[1]))
    cores[:, :2] = np.where(flips, CROP - 1 - cores[:, :2], cores[:, :2])
    cores[:, 4:6] *= np.where(flips, -1, 1)
    # A mirror reverses the circuit about a line, and that along y also the direction of g.
    cores[:, 6] *= -1 if flips[0] else 1

    room = max(n_planes / 2 - scene.half_thickness - 0.5, 0.0) + 0.4
    centre = rng.uniform(-room, room)
    cores[:, 2] = (cores[:, 2] - centre + n_planes / 2) * BINS_PER_PLANE - 0.5
    volume = np.zeros((n_planes * BINS_PER_PLANE, CROP, CROP), np.float32)
    presence, strength = np.zeros((2, CROP, CROP), np.float32)
    _draw_cores(cores[:, :4].copy(), volume, presence, strength)
    visible = field.inside[MARGIN:-MARGIN, MARGIN:-MARGIN].numpy() > 0.5
    # Next to a faint line, the network is not held to much; outside the scan it must find nothing.
    faintness = (1 - strength / np.maximum(presence, 1e-6)) * np.minimum(4 * presence, 1)
    return {
        "features": focal_stack(field, plane_depths(n_planes) + centre, MARGIN),
        "cores": torch.from_numpy(volume),
        "presence": torch.from_numpy(presence * visible),
        "weight": torch.from_numpy(1 - faintness),
        "samples": torch.from_numpy(_samples(rng, cores, visible)),
    }


def _disturbed(
    rng: np.random.Generator,
    views: torch.Tensor,
    cores: np.ndarray,
    incidence: torch.Tensor,
    half_thickness: float,
) -> tuple[torch.Tensor, np.ndarray]:
    """Return views with what else a specimen may show, and the cores that are left in them."""
    is_amorphous = rng.random() < 0.05
    if is_amorphous:
        views, cores = torch.ones_like(views), cores[:0]
    elif rng.random() < 0.2:  # weaker or stronger contrast than physics gives
        level = views.mean(dim=(2, 3), keepdim=True)
        views = (level + log_uniform(rng, 0.5, 1.4) * (views - level)).clamp(min=0.01)
    n_layers = 1 + rng.integers(2) if is_amorphous or rng.random() < 0.35 else 0
    for face in rng.permutation([-1, 1])[:n_layers]:
        depth = face * half_thickness * (rng.uniform(0, 1.2) if rng.random() < 0.4 else 1)
        contrast = log_uniform(rng, 0.02, 0.5) if is_amorphous else log_uniform(rng, 0.01, 0.25)
        views = textured(rng, views, incidence, depth, contrast)
    if rng.random() < 0.04:
        views, vacuum = with_hole(rng, views, incidence)
        x, y = np.rint(cores[:, :2]).astype(int).clip(0, WINDOW - 1).T
        cores = cores[~vacuum[y, x]]
    if rng.random() < 0.1:  # hits of X-rays that were too weak to be noticed
        hits = tuple(rng.integers(size, size=30) for size in views.shape)
        views[hits] *= rng.uniform(1.2, 2.0)
    return views, cores


def _recorded_views(rng: np.random.Generator, incidence: np.ndarray) -> np.ndarray:
    """Return which views (R, C) neither dead pixels nor a gap or a beam stop have taken."""
    recorded = rng.random(incidence.shape[:2]) > 0.01
    if rng.random() < 0.06:
        angle = rng.uniform(0, np.pi) if rng.random() < 0.6 else 0.0
        from_gap = incidence @ (np.sin(angle), np.cos(angle)) - rng.uniform(-0.4, 0.4)
        recorded &= np.abs(from_gap) > rng.uniform(0.03, 0.1)
    if rng.random() < 0.04:
        from_stop = np.linalg.norm(incidence - rng.normal(0, 0.1, 2), axis=-1)
        recorded &= from_stop > rng.uniform(0.15, 0.45)
    return recorded


def _samples(rng: np.random.Generator, cores: np.ndarray, visible: np.ndarray) -> np.ndarray:
    """Return N_SAMPLES of the visible cores; rows of zeros make up for those that are missing."""
    cores = cores[((cores[:, :2] >= 0) & (cores[:, :2] <= CROP - 1)).all(axis=1)]
    x, y = np.rint(cores[:, :2]).astype(int).T
    chosen = rng.permutation(cores[visible[y, x]])[:N_SAMPLES]
    return np.pad(chosen, ((0, N_SAMPLES - len(chosen)), (0, 0))).astype(np.float32)


@cache
def _noise_banks() -> list[torch.Tensor]:
    """Unit noise as views have it: white, and as interpolation and shared pixels smooth it."""
    generator = torch.Generator().manual_seed(0)
    banks = []
    for sigma, shared in ((0.3, 0.1), (0.42, 0.15), (0.42, 0.3), (0.48, 0.2)):
        white = torch.randn(2 * N_ROWS, 2 * N_COLUMNS, 112, 112, generator=generator)
        noise = blurred(white, sigma)
        noise = noise + shared * (noise.roll(1, 0) + noise.roll(-1, 0))
        banks.append(noise / noise.std())
    return banks


def _with_noise(
    rng: np.random.Generator, views: torch.Tensor, area: np.ndarray
) -> tuple[torch.Tensor, torch.Tensor]:
    """Return views with counting noise, and its inverse variance as roughly as it is measured."""
    dose = log_uniform(rng, *(USUAL_DOSES if rng.random() < 0.65 else ALL_DOSES))
    counts = torch.from_numpy(dose * area / TRIANGLE_VARIANCE).float()
    bank = _noise_banks()[rng.integers(len(_noise_banks()))]
    starts = [rng.integers(a - b + 1) for a, b in zip(bank.shape, views.shape, strict=True)]
    noise = bank[tuple(slice(a, a + n) for a, n in zip(starts, views.shape, strict=True))]
    views = views.clamp(min=0.01)  # interpolation undershoots next to dark particles
    variance = torch.where(counts > 0, 1 / counts, 0.0)[..., None, None] * views
    noisy = views + noise * variance.sqrt()
    return noisy, counts * views.mean(dim=(2, 3)) * rng.lognormal(0, 0.15)


def _scan_border(rng: np.random.Generator, shifts: torch.Tensor) -> torch.Tensor:
    """Return where the scan lies: everywhere, or behind edges that refocusing has shifted."""
    if rng.random() < 0.65:
        return torch.ones(WINDOW, WINDOW)
    positions = torch.arange(WINDOW) - (WINDOW - 1) / 2
    inside = torch.ones(N_ROWS, N_COLUMNS, WINDOW, WINDOW)
    first = rng.uniform(0, 2 * np.pi) if rng.random() < 0.85 else np.pi / 2 * rng.integers(4)
    for angle in first + np.pi / 2 * np.arange(rng.integers(1, 3)):
        cos, sin = float(np.cos(angle)), float(np.sin(angle))
        limit = rng.uniform(8, 34) + cos * shifts[..., 0] + sin * shifts[..., 1]
        inside *= cos * positions + sin * positions[:, None] < limit[..., None, None]
    return inside


@compiled(fastmath=True)
def _draw_cores(cores, volume, presence, strength):
    """Draw Gaussian tubes about points (x, y, depth bin, weight): in space, and as projected."""
    n_bins, height, width = volume.shape
    for point in range(len(cores)):
        x0, y0, z0, weight = cores[point]
        z0 = min(max(z0, 0.0), n_bins - 1.0)
        for y in range(max(int(y0) - 3, 0), min(int(y0) + 5, height)):
            for x in range(max(int(x0) - 3, 0), min(int(x0) + 5, width)):
                lateral = np.exp(-0.5 * ((x - x0) ** 2 + (y - y0) ** 2) / CORE_SIGMA_PX**2)
                presence[y, x] = max(presence[y, x], lateral)
                strength[y, x] = max(strength[y, x], weight * lateral)
                for z in range(max(int(z0) - 1, 0), min(int(z0) + 3, n_bins)):
                    axial = np.exp(-0.5 * ((z - z0) / CORE_SIGMA_BINS) ** 2)
                    volume[z, y, x] = max(volume[z, y, x], weight * lateral**2 * axial)
