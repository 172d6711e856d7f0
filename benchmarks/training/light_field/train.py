"""Train the network that finds the cores of dislocations in a light field.

Processes draw the specimens. The device simulates their views, keeps the latest in a pool, and
makes the batches. A real training needs a CUDA card; a processor takes a few small steps.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import torch
from torch import Tensor

from benchmarks.training.config import EngineSettings, save_config
from benchmarks.training.draws import arange, seed_torch, uniform
from benchmarks.training.engine import TrainingResult, check_folder, load_state, prepared, train
from benchmarks.training.light_field.crops import (
    TEXTURE_SIDE_PX,
    Overlays,
    draw_noise,
    random_crops,
)
from benchmarks.training.light_field.kernels import compiled_kernels
from benchmarks.training.light_field.losses import loss, validation_losses
from benchmarks.training.light_field.rendering import ScenePool
from benchmarks.training.light_field.scenes import Scene, random_scene
from benchmarks.training.muon import Muon
from benchmarks.training.stored_configs import load_config
from hyperspy_stereo.engines.light_field.line_net import STRIDE, LineNet
from hyperspy_stereo.weights.weight_files import check_target, load_weights, restore, save_weights

WEIGHTS = "weights.safetensors"  # in the folder of a run
# The first number of a seed says what it is for.
VALIDATION_SEEDS, TRAINING_SEEDS, CROP_SEEDS, NOISE_SEEDS = 0, 2, 3, 4
CROPS_PER_VALIDATION_SPECIMEN = 3
STEPS_PER_NOISE = 1000  # after which the noise that crops are cut from is drawn anew
MIN_SIDE_PX = 32


@dataclass(frozen=True)
class LightFieldConfig:
    """Settings for training the network of the light field.

    Attributes
    ----------
    engine : EngineSettings
        The length and the rates. Its `workers` draw specimens, and its `seed` chooses them.
    widths, blocks : tuple of int
        Channels and residual blocks of the `LineNet`.
    side : int
        Side of a scene, px. A crop has 8 px less.
    batch : int
        Crops in each step.
    first_specimens, specimens_per_step : int
        Specimens that training begins with, and those that each step adds.
    pool : int
        Number of the latest specimens that crops are drawn from; one of 104 px takes 3.2 MB.
    textures : int
        Number of the computed textures that are laid on the foils.
    validation_specimens : int
        Other specimens, on which the loss is watched.
    start : str
        Name or file of weights to begin with; by default the network begins untrained.
    """

    engine: EngineSettings
    widths: tuple[int, int, int] = (128, 192, 192)
    blocks: tuple[int, int, int] = (3, 4, 3)
    side: int = 104
    batch: int = 128
    first_specimens: int = 4000
    specimens_per_step: int = 3
    pool: int = 30_000
    textures: int = 2048
    validation_specimens: int = 512
    start: str = ""

    def __post_init__(self) -> None:
        if self.side % STRIDE or not MIN_SIDE_PX <= self.side <= TEXTURE_SIDE_PX:
            raise ValueError(
                f"side is {self.side}, but must be a multiple of {STRIDE} from {MIN_SIDE_PX} to "
                f"{TEXTURE_SIDE_PX}."
            )
        for name in ("batch", "first_specimens", "pool", "textures", "validation_specimens"):
            if getattr(self, name) <= 0:
                raise ValueError(f"{name} is {getattr(self, name)}, but must be above 0.")
        if self.specimens_per_step < 0:
            raise ValueError(
                f"specimens_per_step is {self.specimens_per_step}, but must be 0 or more."
            )

    def count_specimens(self, step: int) -> int:
        """Return how many specimens have been drawn for a step; the first step is 0."""
        return self.first_specimens + self.specimens_per_step * step


def build(config: LightFieldConfig) -> LineNet:
    """Return the network as training begins with it."""
    torch.manual_seed(config.engine.seed)
    network = LineNet(config.widths, blocks=config.blocks)
    if config.start:
        state, _ = load_weights(config.start, "light_field")
        restore(network, state, config.start)
    return network


def run(config_path: str | Path, out: str | Path, resume: bool = False) -> TrainingResult:
    """Train, and leave weights for ``reconstruct(weights=...)`` in `out`; see `engine.train`."""
    config = load_config(config_path, LightFieldConfig)
    out = Path(out)
    check_folder(config, out, resume)
    check_target(out / WEIGHTS, "light_field")
    network = build(config)
    compiled_kernels(config.side)  # a missing compiler is reported before anything is drawn
    save_config(config, out / "config.json")
    # Backgrounds are sums of many numbers in half precision.
    torch.backends.cuda.matmul.allow_fp16_reduced_precision_reduction = False

    overlays = Overlays.draw(config.textures)
    validate = partial(validation_losses, batches=_validation_batches(config, overlays))
    batches = Batches(config, overlays)
    settings = replace(config.engine, workers=0)  # only this process has the pool
    result = train(
        network, batches, loss, settings, out, validate=validate, resume=resume, optimizer=Muon
    )
    if result.best_step:
        state, _ = load_state(out / "best.safetensors")
        info = {"name": out.resolve().name, "version": "1", "kind": "light_field"}
        save_weights(out / WEIGHTS, state, info | {"architecture": network.architecture})
    return result


class Batches:
    """The batch of each step, for steps that follow each other from any first one."""

    def __init__(self, config: LightFieldConfig, overlays: Overlays) -> None:
        self.config = config
        self.overlays = overlays
        self._pool = ScenePool(config.pool)
        self._scenes: Iterator[tuple[int, Scene]] | None = None
        self._n_rendered = 0
        self._noise: Tensor | None = None

    def __call__(self, step: int) -> dict[str, Tensor]:
        config = self.config
        n_specimens = config.count_specimens(step)
        n_kept = min(n_specimens, config.pool)
        if self._scenes is None:  # a resumed run simulates its pool again
            numbers = range(n_specimens - n_kept, config.count_specimens(config.engine.steps - 1))
            self._scenes = _scenes(config, [TRAINING_SEEDS, config.engine.seed], numbers)
        while self._n_rendered < n_specimens:
            number, scene = next(self._scenes)
            self._pool.put(number, scene)
            self._n_rendered = number + 1
        if self._noise is None or step % STEPS_PER_NOISE == 0:
            seed_torch(NOISE_SEEDS, config.engine.seed, step // STEPS_PER_NOISE)
            self._noise = draw_noise(config.side)

        seed_torch(CROP_SEEDS, config.engine.seed, step)
        # Later specimens are drawn more often, as the earlier ones have had more steps.
        ranks = (n_kept * uniform(0, 1, config.batch).sqrt()).long().clamp(max=n_kept - 1)
        scenes = self._pool.take(n_specimens - n_kept + ranks)
        return random_crops(scenes, self.overlays, self._noise)


def _validation_batches(config: LightFieldConfig, overlays: Overlays) -> list[dict[str, Tensor]]:
    """Return fixed crops of specimens that training never sees."""
    pool = ScenePool(config.validation_specimens)
    for number, scene in _scenes(config, [VALIDATION_SEEDS], range(pool.capacity)):
        pool.put(number, scene)
    seed_torch(VALIDATION_SEEDS)
    noise = draw_noise(config.side)
    numbers = arange(CROPS_PER_VALIDATION_SPECIMEN * pool.capacity).long()
    return [random_crops(pool.take(part), overlays, noise) for part in numbers.split(config.batch)]


def _scenes(
    config: LightFieldConfig, seed: list[int], numbers: range
) -> Iterator[tuple[int, Scene]]:
    """Return the scenes of some numbers, each with its number, drawn ahead by the workers."""
    draw = partial(_numbered_scene, seed, config.side)
    return prepared(draw, numbers.start, replace(config.engine, steps=numbers.stop))


def _numbered_scene(seed: list[int], side: int, number: int) -> tuple[int, Scene]:
    return number, random_scene([*seed, number], side)
