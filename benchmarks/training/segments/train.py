"""Train the network that finds the cores of dislocations in the images of segments."""

from __future__ import annotations

import multiprocessing
import os
from dataclasses import dataclass
from functools import partial
from itertools import batched
from pathlib import Path

import numba
import numpy as np
import torch

from benchmarks.training.config import EngineSettings, save_config
from benchmarks.training.engine import TrainingResult, check_folder, train
from benchmarks.training.light_field.losses import loss, validation_losses
from benchmarks.training.muon import Muon
from benchmarks.training.segments.crops import Crops, random_crop, stacked
from benchmarks.training.segments.scenes import SCENE_VERSION
from benchmarks.training.segments.store import SceneStore
from benchmarks.training.stored_configs import load_config
from hyperspy_stereo.engines.light_field.line_net import LineNet
from hyperspy_stereo.engines.light_field.segments.rows import N_SEGMENT_SETTINGS
from hyperspy_stereo.weights.weight_files import load_weights, read_info, restore

VALIDATION_SEED = 90_000  # of the first specimen; those of training begin at 0
VALIDATION_BATCH = 8
SIMULATOR_NICENESS = 10  # so that it leaves the core to the training that it works ahead of


@dataclass(frozen=True)
class SegmentsConfig:
    """Settings for training the network that reads segments.

    Attributes
    ----------
    engine : EngineSettings
        The length and the rates.
    widths : tuple of int
        Channels at 1/2, 1/4 and 1/8 of the resolution.
    batch : int
        Crops in each step.
    first_specimens, specimens_per_step, specimens : int, float, int
        Specimens that training begins with, how their number grows, and where it ends. Most are
        simulated while training runs.
    validation_specimens : int
        Other specimens, on which the loss is watched.
    start : str
        Name or file of weights for segments to begin with; by default the network begins untrained.
        The specimens follow on those that these weights have seen.
    """

    engine: EngineSettings
    widths: tuple[int, ...] = (80, 128, 128)
    batch: int = 8
    first_specimens: int = 270
    specimens_per_step: float = 0.15
    specimens: int = 490
    validation_specimens: int = 64
    start: str = ""


def build(config: SegmentsConfig) -> LineNet:
    """Return the network as training begins with it."""
    torch.manual_seed(config.engine.seed)
    network = LineNet(config.widths, N_SEGMENT_SETTINGS)
    if config.start:
        state, _ = load_weights(config.start, "light_field")
        restore(network, state, config.start)
    return network


def training_seeds(config: SegmentsConfig) -> range:
    """Return the seeds of the specimens, which the weights to begin with have not seen."""
    earlier = read_info(config.start, "light_field").get("training", {}) if config.start else {}
    first = earlier["next_seed"] if earlier.get("scene_version") == SCENE_VERSION else 0
    return range(first, first + config.specimens)


def run(
    config_path: str | Path,
    out: str | Path,
    resume: bool = False,
    data: str | Path = "training_data",
) -> TrainingResult:
    """Simulate the missing specimens in a second process, and train; see `engine.train`."""
    config = load_config(config_path, SegmentsConfig)
    check_folder(config, out, resume)
    network = build(config)
    save_config(config, Path(out) / "config.json")
    store = SceneStore(Path(data) / "segments")
    seeds = training_seeds(config)
    growth = config.first_specimens, config.specimens_per_step
    crops = Crops(store, config.batch, seeds, *growth, config.engine.seed)
    with multiprocessing.get_context("spawn").Pool(1, _start_simulator) as pool:
        pool.map_async(store.draw, seeds, chunksize=1)
        batches = _validation_batches(store, config.validation_specimens)
        validate = partial(validation_losses, batches=batches)
        return train(
            network,
            crops,
            loss,
            config.engine,
            out,
            validate=validate,
            resume=resume,
            optimizer=Muon,
        )


def _start_simulator() -> None:
    numba.set_num_threads(1)
    torch.set_num_threads(1)
    if hasattr(os, "nice"):
        os.nice(SIMULATOR_NICENESS)


def _validation_batches(store: SceneStore, n_specimens: int) -> list[dict[str, torch.Tensor]]:
    """Return fixed crops of specimens that training never sees."""
    seeds = range(VALIDATION_SEED, VALIDATION_SEED + n_specimens)
    crops = [random_crop(np.random.default_rng(seed), store.load(seed)) for seed in seeds]
    return [stacked(list(part)) for part in batched(crops, VALIDATION_BATCH, strict=False)]
