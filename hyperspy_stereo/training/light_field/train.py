"""Train the network that finds the cores of dislocations in a light field."""

from __future__ import annotations

import multiprocessing
import warnings
from dataclasses import dataclass, replace
from pathlib import Path

import numba
import numpy as np
import torch

from hyperspy_stereo.lines.light_field.line_net import LineNet
from hyperspy_stereo.neural.weights import load_weights, restore
from hyperspy_stereo.training.config import EngineSettings, load_config, save_config
from hyperspy_stereo.training.engine import (
    CHECKPOINT,
    TrainingResult,
    check_folder,
    load_state,
    train,
)
from hyperspy_stereo.training.light_field.crops import Crops, random_crop, stacked
from hyperspy_stereo.training.light_field.losses import loss
from hyperspy_stereo.training.light_field.store import SceneStore
from hyperspy_stereo.training.muon import Muon

VALIDATION_SEED = 90_000  # of the first specimen; those of training begin at 0
VALIDATION_BATCH = 8
GROWING_FRACTION = 0.8  # of a further run, during which specimens are added


@dataclass(frozen=True)
class LightFieldConfig:
    """Settings for training the network of the light field.

    Attributes
    ----------
    engine : EngineSettings
        Length and rates of the first run.
    widths : tuple of int
        Channels at 1/2, 1/4 and 1/8 of the resolution.
    batch : int
        Crops in each step.
    first_specimens, specimens_per_step, specimens : int, float, int
        Specimens that the first run begins with, how their number grows, and where it ends: most
        are simulated while training runs.
    further_steps, further_specimens : tuple of int
        Steps and specimens of further runs. Each begins with the weights and the specimens of the
        one before. More may be added when a training is resumed.
    validation_specimens : int
        Other specimens, on which the loss is watched.
    start : str
        Name or file of weights to begin with; by default the network begins untrained.
    oriented : bool
        Has no effect: the network always learns the direction of lines and the sign of g.b.
    """

    engine: EngineSettings
    widths: tuple[int, ...] = (80, 128, 128)
    batch: int = 8
    first_specimens: int = 750
    specimens_per_step: float = 0.35
    specimens: int = 1100
    further_steps: tuple[int, ...] = ()
    further_specimens: tuple[int, ...] = ()
    validation_specimens: int = 64
    start: str = ""
    oriented: bool = True

    def __post_init__(self) -> None:
        if len(self.further_steps) != len(self.further_specimens):
            raise ValueError(
                f"further_steps has {len(self.further_steps)} numbers, and further_specimens "
                f"{len(self.further_specimens)}: give one of each for every further run."
            )


def build(config: LightFieldConfig) -> LineNet:
    """Return the network as training begins with it."""
    torch.manual_seed(config.engine.seed)
    network = LineNet(config.widths)
    if config.start:
        state, info = load_weights(config.start, "light_field")
        if "components" in info["architecture"]:
            restore(network, state, config.start)
        else:
            warnings.warn(
                f"The weights {config.start!r} are those of the earlier 3D U-Net, so training "
                'begins without them. Give "start": "light-field-3" to begin with trained weights.',
                stacklevel=2,
            )
    return network


def run_folders(config: LightFieldConfig, out: str | Path) -> list[Path]:
    """Return the folder of the first run, and those of the further ones."""
    return [Path(out), *(Path(out) / f"run_{n + 2}" for n in range(len(config.further_steps)))]


def _schedule(config: LightFieldConfig) -> list[tuple[int, int, float, int]]:
    """Return the steps of each run, and its specimens: first, more per step, and last."""
    runs = [
        (config.engine.steps, config.first_specimens, config.specimens_per_step, config.specimens)
    ]
    for steps, specimens in zip(config.further_steps, config.further_specimens, strict=True):
        first = min(runs[-1][-1], specimens)
        runs.append((steps, first, (specimens - first) / (GROWING_FRACTION * steps), specimens))
    return runs


def run(
    config_path: str | Path,
    out: str | Path,
    resume: bool = False,
    data: str | Path = "training_data",
    textures: str | Path | None = None,
) -> TrainingResult:
    """Simulate the missing specimens in a second process, and train; see `engine.train`."""
    config = load_config(config_path, LightFieldConfig)
    check_folder(config, out, resume)
    save_config(config, Path(out) / "config.json")
    store, network = SceneStore(Path(data) / "light_field"), build(config)
    pictures = None if textures is None else Path(textures)
    schedule = _schedule(config)
    with multiprocessing.get_context("spawn").Pool(1, _use_one_thread) as pool:
        pool.map_async(store.draw, range(schedule[-1][-1]), chunksize=1)
        validation = Validation(store, config.validation_specimens)
        for number, folder in enumerate(run_folders(config, out)):
            steps, first, per_step, last = schedule[number]
            engine = replace(config.engine, steps=steps, seed=config.engine.seed + number)
            crops = Crops(store, config.batch, first, per_step, last, engine.seed, pictures)
            is_begun = resume and (folder / CHECKPOINT).exists()
            result = train(
                network,
                crops,
                loss,
                engine,
                folder,
                validate=validation,
                resume=is_begun,
                optimizer=Muon,
            )
            if result.reason != "finished":
                break
            network.load_state_dict(load_state(folder / "best.safetensors")[0])
    return result


def _use_one_thread() -> None:
    numba.set_num_threads(1)
    torch.set_num_threads(1)


class Validation:
    """The loss on fixed crops of specimens that training never sees."""

    def __init__(self, store: SceneStore, n_specimens: int) -> None:
        seeds = range(VALIDATION_SEED, VALIDATION_SEED + n_specimens)
        crops = [random_crop(np.random.default_rng(seed), store.load(seed)) for seed in seeds]
        self.batches = [
            stacked(crops[first : first + VALIDATION_BATCH])
            for first in range(0, len(crops), VALIDATION_BATCH)
        ]

    def __call__(self, network: torch.nn.Module) -> dict[str, float]:
        """Return the mean of each part of the loss."""
        device = next(network.parameters()).device
        losses = [
            loss(network, {name: tensor.to(device) for name, tensor in batch.items()})
            for batch in self.batches
        ]
        return {
            f"other_{name}": float(np.mean([parts[name].item() for parts in losses]))
            for name in losses[0]
        }
