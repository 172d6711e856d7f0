"""Train the network that finds the cores of dislocations in a light field."""

from __future__ import annotations

import json
import multiprocessing
import os
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import numba
import numpy as np
import torch

from benchmarks.training.config import EngineSettings, save_config
from benchmarks.training.engine import (
    CHECKPOINT,
    TrainingResult,
    check_folder,
    load_state,
    train,
)
from benchmarks.training.light_field.crops import Crops, random_crop, stacked
from benchmarks.training.light_field.losses import loss
from benchmarks.training.light_field.scenes import SCENE_VERSION, render_disc_scene
from benchmarks.training.light_field.segment_crops import random_segment_crop
from benchmarks.training.light_field.store import SceneStore
from benchmarks.training.muon import Muon
from benchmarks.training.stored_configs import load_config
from benchmarks.training.winograd import use_winograd
from hyperspy_stereo.engines.light_field.features import N_SETTINGS
from hyperspy_stereo.engines.light_field.line_net import LineNet, trained_network
from hyperspy_stereo.engines.light_field.segments.rows import N_SEGMENT_SETTINGS
from hyperspy_stereo.weights.weight_files import load_weights, read_info, restore

VALIDATION_SEED = 90_000  # of the first specimen; those of training begin at 0
VALIDATION_BATCH = 8
GROWING_FRACTION = 0.8  # of a further leg, during which specimens are added
NEW_INPUT_RATE = 5.0  # relative; at that rate the other layers would forget what lines look like
SIMULATOR_NICENESS = 10  # so that it leaves the core to the training that it works ahead of


@dataclass(frozen=True)
class LightFieldConfig:
    """Settings for training the network of the light field.

    A training has legs. Each has specimens of its own, and needs nothing of the one before but its
    ``best.safetensors``. The learning rate is constant, and falls in the last leg.

    Attributes
    ----------
    engine : EngineSettings
        The rates, and the length of the first leg.
    widths : tuple of int
        Channels at 1/2, 1/4 and 1/8 of the resolution.
    batch : int
        Crops in each step.
    first_specimens, specimens_per_step, specimens : int, float, int
        Specimens that each leg begins with; how their number grows in the first leg, and where it
        ends. Most are simulated while training runs.
    further_steps, further_specimens : tuple of int
        Steps of each further leg, and the specimens of all legs up to its end. More may be added
        when a training is resumed.
    n_reviewing_legs : int
        So many of the last legs also draw on the specimens of all earlier ones, which are simulated
        again if they were not kept. On its own few, a leg begins by overfitting.
    validation_specimens : int
        Other specimens, on which the loss is watched.
    start : str
        Name or file of weights to begin with; by default the network begins untrained.
        The specimens follow on those that these weights have seen.
    segments : bool
        Whether the network learns to read segmented detectors, instead of whole light fields.
    """

    engine: EngineSettings
    widths: tuple[int, ...] = (80, 128, 128)
    batch: int = 8
    first_specimens: int = 750
    specimens_per_step: float = 0.35
    specimens: int = 1100
    further_steps: tuple[int, ...] = ()
    further_specimens: tuple[int, ...] = ()
    n_reviewing_legs: int = 0
    validation_specimens: int = 64
    start: str = ""
    segments: bool = False

    def __post_init__(self) -> None:
        if len(self.further_steps) != len(self.further_specimens):
            raise ValueError(
                f"further_steps has {len(self.further_steps)} numbers, and further_specimens "
                f"{len(self.further_specimens)}: give one of each for every further leg."
            )


def build(config: LightFieldConfig) -> LineNet:
    """Return the network as training begins with it."""
    torch.manual_seed(config.engine.seed)
    network = LineNet(config.widths, N_SEGMENT_SETTINGS if config.segments else N_SETTINGS)
    if config.start:
        state, info = load_weights(config.start, "light_field")
        trained = trained_network(state, info["architecture"], config.start)
        restore(network, network.completed(trained.state_dict()), config.start)
    return network


@dataclass(frozen=True)
class Leg:
    """One part of a training."""

    folder: Path
    engine: EngineSettings
    seeds: range  # of its specimens
    specimens_per_step: float
    earlier_seeds: range = range(0)  # of other legs' specimens that it draws on

    @property
    def steps_done(self) -> int:
        """Steps of its checkpoint; where only its weights were kept, of those."""
        if (self.folder / CHECKPOINT).exists():
            return int(json.loads((self.folder / CHECKPOINT).read_text(encoding="utf-8"))["step"])
        return int(load_state(self.weights)[1]["step"]) if self.weights.exists() else 0

    @property
    def weights(self) -> Path:
        """The file of its best averaged weights."""
        return self.folder / "best.safetensors"


def legs_of(config: LightFieldConfig, out: str | Path) -> list[Leg]:
    """Return the legs of a training: the first in `out`, the others in folders within it."""
    lengths = config.engine.steps, *config.further_steps
    totals = config.specimens, *config.further_specimens
    first_seed = start = _first_seed(config.start, config.segments)
    legs: list[Leg] = []
    for number, (steps, total) in enumerate(zip(lengths, totals, strict=True)):
        # A leg that adds no specimens takes those of the one before.
        seeds = range(start, first_seed + total) or legs[-1].seeds
        start = seeds.stop
        growth = max(len(seeds) - config.first_specimens, 0) / (GROWING_FRACTION * steps)
        engine = replace(config.engine, steps=steps, seed=config.engine.seed + number)
        if number < len(lengths) - 1:
            engine = replace(engine, final_share=1.0)
        if number == 0:
            legs.append(Leg(Path(out), engine, seeds, config.specimens_per_step))
        else:
            is_reviewing = number >= len(lengths) - config.n_reviewing_legs
            earlier = range(first_seed, seeds.start) if is_reviewing else range(0)
            legs.append(Leg(Path(out) / f"run_{number + 1}", engine, seeds, growth, earlier))
    return legs


def _first_seed(start: str, of_segments: bool) -> int:
    """Return the first seed of this version of the scenes that some weights have not seen."""
    info = read_info(start, "light_field") if start else {}
    if of_segments != ("settings" in info.get("architecture", {})):  # their scenes are others
        return 0
    training = info.get("training", {})
    return training["next_seed"] if training.get("scene_version") == SCENE_VERSION else 0


def run(
    config_path: str | Path,
    out: str | Path,
    resume: bool = False,
    data: str | Path = "training_data",
    textures: str | Path | None = None,
) -> TrainingResult:
    """Simulate the missing specimens in a second process, and train; see `engine.train`.

    A training is resumed in the last leg that was begun.
    """
    config = load_config(config_path, LightFieldConfig)
    check_folder(config, out, resume)
    save_config(config, Path(out) / "config.json")
    store, draw_crop = SceneStore(Path(data) / "light_field"), random_crop
    if config.segments:
        store = SceneStore(Path(data) / "segments", render_disc_scene)
        draw_crop = random_segment_crop
    network = build(config)
    use_winograd(network)
    pictures = None if textures is None else Path(textures)
    legs = legs_of(config, out)
    first = _leg_to_resume(legs) if resume else 0
    seeds = [seed for leg in legs[first:] for seed in (*leg.earlier_seeds, *leg.seeds)]
    with multiprocessing.get_context("spawn").Pool(1, _start_simulator) as pool:
        pool.map_async(store.draw, seeds, chunksize=1)
        validation = Validation(store, config.validation_specimens, draw_crop)
        for number, leg in enumerate(legs[first:], first):
            is_begun = resume and (leg.folder / CHECKPOINT).exists()
            if number > 0 and not is_begun:
                network.load_state_dict(load_state(legs[number - 1].weights)[0])
            specimens = leg.seeds, config.first_specimens, leg.specimens_per_step
            crops = Crops(store, config.batch, *specimens, leg.engine.seed, pictures)
            result = train(
                network,
                replace(crops, earlier_seeds=leg.earlier_seeds, draw_crop=draw_crop),
                loss,
                leg.engine,
                leg.folder,
                validate=validation,
                resume=is_begun,
                optimizer=partial(Muon, rate_factors=_rate_factors(network)),
            )
            if result.reason != "finished":
                break
    return result


def _rate_factors(network: LineNet) -> dict[torch.Tensor, float]:
    """Return which parameters learn faster: for segments, the layers whose input is new."""
    first_layers = [*network.stem.parameters(), *network.settings.parameters()]
    return dict.fromkeys(first_layers, NEW_INPUT_RATE) if network.reads_segments else {}


def _leg_to_resume(legs: list[Leg]) -> int:
    """Return the number of the leg after the last one that is finished, or of the last leg."""
    finished = [number for number, leg in enumerate(legs) if leg.steps_done >= leg.engine.steps]
    return min(max(finished, default=-1) + 1, len(legs) - 1)


def _start_simulator() -> None:
    numba.set_num_threads(1)
    torch.set_num_threads(1)
    if hasattr(os, "nice"):
        os.nice(SIMULATOR_NICENESS)


class Validation:
    """The loss on fixed crops of specimens that training never sees."""

    def __init__(
        self, store: SceneStore, n_specimens: int, draw_crop: Callable = random_crop
    ) -> None:
        seeds = range(VALIDATION_SEED, VALIDATION_SEED + n_specimens)
        crops = [draw_crop(np.random.default_rng(seed), store.load(seed)) for seed in seeds]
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
