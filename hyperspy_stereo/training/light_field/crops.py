"""Batches: noisy scenes as the network reads them, and where their cores are."""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import cache, lru_cache
from pathlib import Path

import numpy as np
import torch

from hyperspy_stereo.compiled import compiled
from hyperspy_stereo.lines.light_field.features import N_SETTINGS, Optics, network_input
from hyperspy_stereo.lines.light_field.field import LightField, blurred
from hyperspy_stereo.scan.light_field import N_COLUMNS, N_ROWS
from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.training.light_field.conditions import SCENE_SHAPE
from hyperspy_stereo.training.light_field.scenes import DEPTH, LINE, SIGN, TANGENT, WEIGHT, Scene
from hyperspy_stereo.training.light_field.store import SceneStore
from hyperspy_stereo.training.light_field.textures import textured, with_hole

MARGIN = 4  # px on each side of a scene that only feed the shifted views
CROP_SHAPE = SCENE_SHAPE[0] - 2 * MARGIN, SCENE_SHAPE[1] - 2 * MARGIN
CORE_SIGMA_PX = 1.0
# Electrons in the disc behind the foil.
USUAL_DOSES, ALL_DOSES = (5e3, 5e4), (8e2, 2e5)
N_SAMPLES = 512  # pixels on the cores of a crop at which depth and direction are taught
SAMPLE_SIGMA_PX = 0.6  # by which they scatter about the core
TRIANGLE_VARIANCE = 2 / 3  # of counts under triangular weights, relative to their mean
CROSSING_DEPTH = 0.12  # of the foil; lines that are nearer in depth count as one at a pixel
INVERTED_FRACTION = 0.07  # of the crops, whose scan rotation is wrong by 180 degrees
ZOOMS, MAX_OVERHANG_PX = (0.88, 1.25), 3.0  # the second of a crop, beyond its scene
CONTRAST_FACTORS = 0.8, 1.3
BRIGHTNESS_SCATTER, CONTRAST_SCATTER = 0.02, 0.06  # of each row, relative
ECHO_STEPS = 60  # after which a crop is shown again
SETTINGS_NOISE = 0.12  # or the network would know each specimen by its exact settings


@dataclass(frozen=True)
class Crops:
    """The batch of each step. The specimens grow from `first` by `per_step` up to `last`.

    A crop takes as long to make as to learn from, so half of each batch is shown a second time.
    `pictures` is a folder of micrographs, which are laid on some foils like computed textures.
    """

    store: SceneStore
    batch: int
    first: int
    per_step: float
    last: int
    seed: int = 0
    pictures: Path | None = None

    def __call__(self, step: int) -> dict[str, torch.Tensor]:
        return stacked([*_half_batch(self, step), *_half_batch(self, step + ECHO_STEPS)])


@lru_cache(maxsize=2 * ECHO_STEPS + 2)
def _half_batch(crops: Crops, number: int) -> list[dict[str, torch.Tensor]]:
    rng = np.random.default_rng([crops.seed, number])
    n_specimens = min(crops.first + int(crops.per_step * number), crops.last)
    # Later specimens are drawn more often, as the earlier ones have had more steps.
    seeds = (n_specimens * rng.random(max(crops.batch // 2, 1)) ** 0.6).astype(int)
    return [random_crop(rng, crops.store.load(seed), crops.pictures) for seed in seeds]


def stacked(crops: list[dict[str, torch.Tensor]]) -> dict[str, torch.Tensor]:
    """Return crops of one shape as a batch."""
    return {name: torch.stack([crop[name] for crop in crops]) for name in crops[0]}


def random_crop(
    rng: np.random.Generator, scene: Scene, pictures: Path | None = None
) -> dict[str, torch.Tensor]:
    """Return `features` and `settings` of a random exposure of a scene, and what is to be found.

    For each pixel that is the `presence` of a core, its `weight`, and that of a second, `crossing`
    line. `samples` are cores as in `Scene.cores`, and `faces` and `inverted` are those of a
    `Reading`.
    """
    scene, edges = _magnified(rng, scene)
    incidence = torch.from_numpy(scene.incidence)
    views, cores = _disturbed(rng, scene, pictures)
    views, weight = _with_noise(rng, views, scene.area * _recorded_views(rng, scene.incidence))
    edges, inside = np.vstack([edges, _rotated_edges(rng)]), torch.ones(SCENE_SHAPE)
    _clear_beyond(inside.numpy()[None], edges, np.zeros((1, 2), np.float32))
    field = LightField.from_views(views, inside, weight, incidence)
    _clear_beyond(field.contrast.flatten(0, 1).numpy(), edges, scene.shifts.reshape(-1, 2))
    if rng.random() < 0.05:
        field = field.half(int(rng.integers(2)))

    flips = rng.random(2) < 0.5
    field = field.mirrored(bool(flips[0]), bool(flips[1]))
    cores[:, :2] = np.where(flips, np.subtract(SCENE_SHAPE[::-1], 1) - cores[:, :2], cores[:, :2])
    cores[:, :2] -= MARGIN
    cores[:, TANGENT] *= np.where([*flips, False], -1, 1)
    # A mirror reverses the circuit about a line, and that along y also the direction of g.
    cores[:, SIGN] *= -1 if flips[0] else 1
    faces = torch.from_numpy(scene.faces).flip([-1] * int(flips[0]) + [-2] * int(flips[1]))

    step = scene.step if rng.random() < 0.93 else None
    optics = Optics(step, scene.convergence_angle, scene.defocus, scene.spherical)
    is_inverted = rng.random() < INVERTED_FRACTION
    if is_inverted:
        field, optics = field.inverted(), optics.inverted()
    plane = rng.normal(0, 0.45) if rng.random() < 0.85 else rng.uniform(-2.5, 2.5)
    features, settings = network_input(field, plane, optics, MARGIN)
    settings += torch.from_numpy(rng.normal(0, SETTINGS_NOISE, N_SETTINGS)).float()
    cores[:, DEPTH] -= plane

    presence, strength, crossing = np.zeros((3, *CROP_SHAPE), np.float32)
    thickness = float((faces[1] - faces[0]).mean())
    _draw_cores(cores, CROSSING_DEPTH * thickness, presence, strength, crossing)
    visible = field.inside[MARGIN:-MARGIN, MARGIN:-MARGIN].numpy() > 0.5
    # Next to a faint line, the network is not held to much; outside the scan it must find nothing.
    faintness = (1 - strength / np.maximum(presence, 1e-6)) * np.minimum(4 * presence, 1)
    return {
        "features": features,
        "settings": settings,
        "presence": torch.from_numpy(presence * visible),
        "weight": torch.from_numpy(1 - faintness),
        "crossing": torch.from_numpy(crossing),
        "samples": torch.from_numpy(_samples(rng, cores[:0] if is_inverted else cores, visible)),
        "faces": faces[:, MARGIN + 2 : -MARGIN : 4, MARGIN + 2 : -MARGIN : 4] - plane,
        "inverted": torch.tensor(float(is_inverted)),
    }


def _magnified(rng: np.random.Generator, scene: Scene) -> tuple[Scene, np.ndarray]:
    """Return a scene as a scan of another step and place shows it, and where that scan ends.

    The edges (4, 3) are normals and distances from the middle, px. Each row of views also gets
    another brightness and contrast: otherwise the network knows each specimen, and where it lies.
    """
    zoom, size = log_uniform(rng, *ZOOMS), np.array(SCENE_SHAPE[::-1])
    slack = max(zoom - 1, 0) * size / 2 + MARGIN + MAX_OVERHANG_PX
    offset, middle = rng.uniform(-slack, slack), (size - 1) / 2
    right, down = (
        _resampling((np.arange(n) - centre - shift) / zoom + centre)
        for n, centre, shift in zip(size, middle, offset, strict=True)
    )
    level = scene.views.mean(axis=(2, 3), keepdims=True)
    brightness = rng.lognormal(0, BRIGHTNESS_SCATTER, (N_ROWS, 1, 1, 1)).astype(np.float32)
    contrast = rng.lognormal(0, CONTRAST_SCATTER, (N_ROWS, 1, 1, 1)).astype(np.float32)
    contrast *= log_uniform(rng, *CONTRAST_FACTORS)
    views = down @ (scene.views.reshape(-1, size[0]) @ right.T).reshape(scene.views.shape)
    views *= brightness * contrast
    views += brightness * (1 - contrast) * level

    cores = scene.cores.copy()
    cores[:, :2] = zoom * (cores[:, :2] - middle) + middle + offset
    cores[:, DEPTH] *= zoom
    scaled = {name: zoom * getattr(scene, name) for name in ("shifts", "defocus", "spherical")}
    faces = zoom * down @ scene.faces @ right.T
    normals = np.array([[1.0, 0], [-1, 0], [0, 1], [0, -1]])
    edges = np.column_stack([normals, np.abs(normals) @ (zoom * size / 2) + normals @ offset])
    step = scene.step / zoom
    return replace(scene, views=views, cores=cores, faces=faces, step=step, **scaled), edges


def _resampling(positions: np.ndarray) -> np.ndarray:
    """Return the matrix that interpolates as many pixels as there are `positions` at them."""
    distance = positions.clip(0, len(positions) - 1)[:, None] - np.arange(len(positions))
    weights = np.sinc(distance) * np.sinc(distance / 3) * (np.abs(distance) < 3)
    return (weights / weights.sum(axis=1, keepdims=True)).astype(np.float32)


def _disturbed(
    rng: np.random.Generator, scene: Scene, pictures: Path | None
) -> tuple[torch.Tensor, np.ndarray]:
    """Return views with what else a specimen may show, and the cores that are left in them."""
    views, incidence = torch.from_numpy(scene.views), torch.from_numpy(scene.incidence)
    cores = scene.cores
    is_amorphous = rng.random() < 0.04
    if is_amorphous:
        views, cores = torch.ones_like(views), cores[:0]
    n_layers = 1 + rng.integers(2) if is_amorphous or rng.random() < 0.2 else 0
    for face in rng.permutation(scene.faces.mean(axis=(1, 2)))[:n_layers]:
        depth = face * (rng.uniform(0, 1.2) if rng.random() < 0.4 else 1)
        contrast = log_uniform(rng, 0.02, 0.5) if is_amorphous else log_uniform(rng, 0.015, 0.25)
        views = textured(rng, views, incidence, float(depth), contrast, pictures)
    if rng.random() < 0.03:
        views, vacuum = with_hole(rng, views, incidence)
        x, y = np.rint(cores[:, :2]).astype(int).clip(0, np.subtract(SCENE_SHAPE[::-1], 1)).T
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
    """Return N_SAMPLES pixels of the visible cores; together they weigh as much as all cores."""
    cores = cores.copy()
    cores[:, :2] = np.rint(cores[:, :2] + rng.normal(0, SAMPLE_SIGMA_PX, (len(cores), 2)))
    cores = cores[((cores[:, :2] >= 0) & (cores[:, :2] < CROP_SHAPE[::-1])).all(axis=1)]
    x, y = cores[:, :2].astype(int).T
    cores = cores[visible[y, x]]
    chosen = rng.permutation(cores)[:N_SAMPLES]
    chosen[:, WEIGHT] *= len(cores) / max(len(chosen), 1)
    return np.pad(chosen, ((0, N_SAMPLES - len(chosen)), (0, 0))).astype(np.float32)


@cache
def _noise_banks() -> list[torch.Tensor]:
    """Unit noise as views have it: white, and as interpolation and shared pixels smooth it."""
    generator = torch.Generator().manual_seed(0)
    banks = []
    for sigma, shared in ((0.3, 0.1), (0.42, 0.15), (0.42, 0.3), (0.48, 0.2)):
        white = torch.randn(2 * N_ROWS, 2 * N_COLUMNS, 104, 128, generator=generator)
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
    noisy = torch.addcmul(views, noise, variance.sqrt_())
    return noisy, counts * views.mean(dim=(2, 3)) * rng.lognormal(0, 0.15)


def _rotated_edges(rng: np.random.Generator) -> np.ndarray:
    """Return the normal and the distance from the middle (n, 3) of some edges of a rotated scan."""
    first = rng.uniform(0, 2 * np.pi)
    angles = first + np.pi / 2 * np.arange(rng.choice([0, 1, 2, 4], p=[0.55, 0.2, 0.15, 0.1]))
    return np.column_stack([np.cos(angles), np.sin(angles), rng.uniform(24, 46, len(angles))])


@compiled(fastmath=True)
def _clear_beyond(images, edges, shifts):
    """Set images (n, H, W) to 0 beyond the edges of the scan, which each has moved by its shift."""
    _, height, width = images.shape
    for n in range(len(images)):
        centre_x, centre_y = (width - 1) / 2 + shifts[n, 0], (height - 1) / 2 + shifts[n, 1]
        for y in range(height):
            first, last = 0.0, float(width)
            for edge in range(len(edges)):
                normal_x = edges[edge, 0] + 1e-9
                x = centre_x + (edges[edge, 2] - edges[edge, 1] * (y - centre_y)) / normal_x
                first, last = (first, min(last, x)) if normal_x > 0 else (max(first, x), last)
            images[n, y, : int(min(np.ceil(first), width))] = 0
            images[n, y, int(max(np.ceil(last), 0)) :] = 0


@compiled(fastmath=True)
def _draw_cores(cores, min_separation, presence, strength, crossing):
    """Draw Gaussian tubes about cores: all, weighted, and those behind or before the nearest."""
    height, width = presence.shape
    nearest = np.zeros(presence.shape, np.int64)
    profile = np.exp(-0.5 * np.arange(0, 40, 1 / 32) / CORE_SIGMA_PX**2)  # by squared distance
    for is_second_pass in (False, True):
        for point in range(len(cores)):
            x0, y0, weight = cores[point, 0], cores[point, 1], cores[point, WEIGHT]
            for y in range(max(int(y0) - 3, 0), min(int(y0) + 4, height)):
                for x in range(max(int(x0) - 3, 0), min(int(x0) + 4, width)):
                    tube = profile[int(32 * ((x - x0) ** 2 + (y - y0) ** 2))]
                    if not is_second_pass:
                        if tube > presence[y, x]:
                            presence[y, x], nearest[y, x] = tube, point
                        strength[y, x] = max(strength[y, x], weight * tube)
                        continue
                    other = nearest[y, x]
                    is_apart = abs(cores[other, DEPTH] - cores[point, DEPTH]) > min_separation
                    if is_apart and cores[other, LINE] != cores[point, LINE]:
                        both = weight * cores[other, WEIGHT] * tube / presence[y, x]
                        crossing[y, x] = max(crossing[y, x], min(both, 1.0))
