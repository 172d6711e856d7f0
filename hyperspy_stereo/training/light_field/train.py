"""Train the network that finds the cores of dislocations in a light field."""

from __future__ import annotations

import multiprocessing
from dataclasses import dataclass
from pathlib import Path

import numba
import numpy as np
import torch
from torch.nn import functional

from hyperspy_stereo.lines.light_field.core_net import CoreNet
from hyperspy_stereo.neural.weights import load_weights
from hyperspy_stereo.training.config import EngineSettings, load_config, save_config
from hyperspy_stereo.training.engine import Batch, TrainingResult, check_folder, train
from hyperspy_stereo.training.light_field.crops import Crops, planes_needed, random_crop, stacked
from hyperspy_stereo.training.light_field.store import SceneStore
from hyperspy_stereo.training.muon import Muon

PRESENCE_WEIGHT, DEPTH_WEIGHT, DIRECTION_WEIGHT, SIGN_WEIGHT = 5.0, 0.7, 0.5, 1.5
USUAL_CORE_FRACTION = 0.06  # of the pixels of a crop; crops with more lines count more
VALIDATION_SEED = 90_000  # of the first specimen; those of training begin at 0


@dataclass(frozen=True)
class LightFieldConfig:
    """Settings for training the network of the light field.

    Attributes
    ----------
    engine : EngineSettings
        Length and rates of the run.
    widths : tuple of int
        Channels at 1/2, 1/4 and 1/8 of the resolution.
    batch : int
        Crops in each step.
    first_specimens, specimens_per_step, specimens : int, float, int
        Specimens that training begins with, how their number grows, and where it ends: most are
        simulated while training runs.
    validation_specimens : int
        Other specimens, on which the loss is watched.
    oriented : bool
        Whether the network also learns the direction of lines and the sign of g.b.
    start : str
        Name or file of weights to begin with; by default the network begins untrained.
    """

    engine: EngineSettings
    widths: tuple[int, ...] = (32, 64, 96)
    batch: int = 3
    first_specimens: int = 260
    specimens_per_step: float = 0.04
    specimens: int = 700
    validation_specimens: int = 16
    start: str = ""
    oriented: bool = False


def build(config: LightFieldConfig) -> CoreNet:
    """Return the network as training begins with it."""
    torch.manual_seed(config.engine.seed)
    fine, middle, coarse = config.widths
    network = CoreNet((fine, middle, coarse), config.oriented)
    if config.start:  # which may lack the head of the orientation
        network.load_state_dict(load_weights(config.start, "light_field")[0], strict=False)
    return network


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
    store = SceneStore(Path(data) / "light_field", None if textures is None else Path(textures))
    growth = config.first_specimens, config.specimens_per_step, config.specimens
    crops = Crops(store, config.batch, *growth, config.engine.seed)
    save_config(config, Path(out) / "config.json")
    with multiprocessing.get_context("spawn").Pool(1, _use_one_thread) as pool:
        first = pool.map_async(store.draw, range(config.first_specimens))
        validation = Validation(store, config.validation_specimens)
        first.get()
        pool.map_async(store.draw, range(config.first_specimens, config.specimens), chunksize=1)
        return train(
            build(config),
            crops,
            loss,
            config.engine,
            out,
            validate=validation,
            resume=resume,
            optimizer=Muon,
        )


def _use_one_thread() -> None:
    numba.set_num_threads(1)
    torch.set_num_threads(1)


def loss(network: torch.nn.Module, batch: Batch) -> dict[str, torch.Tensor]:
    """Return the cross-entropy of the presence of a core; where there is one, the other errors."""
    logits, orientation = (output.float() for output in network(batch["features"]))
    total = logits.logsumexp(dim=1)
    presence = batch["presence"]
    weight = batch["weight"] * (1 + 2 * presence)
    where = functional.binary_cross_entropy_with_logits(total, presence, weight)
    cores = batch["cores"] * (presence > 0)[:, None]
    depth = (cores * (total[:, None] - logits)).sum(dim=1).mean() / USUAL_CORE_FRACTION
    direction, sign = _orientation_losses(orientation, batch["samples"], logits.shape[1:])
    weighted = PRESENCE_WEIGHT * where + DEPTH_WEIGHT * depth
    weighted = weighted + DIRECTION_WEIGHT * direction + SIGN_WEIGHT * sign
    return {"loss": weighted, "where": where, "depth": depth, "direction": direction, "sign": sign}


def _orientation_losses(
    orientation: torch.Tensor, samples: torch.Tensor, shape: torch.Size
) -> tuple[torch.Tensor, torch.Tensor]:
    """Return the squared error of the direction and the cross-entropy of the sign of g.b.

    They are taken at `samples` (B, n, 7) of the cores in a volume of `shape`.
    """
    grid = (2 * samples[..., :3] + 1) / samples.new_tensor(shape[::-1]) - 1
    predicted = functional.grid_sample(
        orientation, grid[:, None, None], padding_mode="border", align_corners=False
    )
    cos_double, sin_double, logit_x, logit_y = predicted[:, :, 0, 0].unbind(dim=1)
    weight, x, y, sign = samples[..., 3:].unbind(dim=-1)
    error = (cos_double - (x**2 - y**2)) ** 2 + (sin_double - 2 * x * y) ** 2
    surprise = functional.softplus(-sign * (logit_x * x + logit_y * y))
    return (weight * error).mean(), (weight * sign.abs() * surprise).mean()


class Validation:
    """The loss on fixed crops of specimens that training never sees."""

    def __init__(self, store: SceneStore, n_specimens: int) -> None:
        self.batches = []
        for seed in range(VALIDATION_SEED, VALIDATION_SEED + n_specimens):
            store.draw(seed)
            rng = np.random.default_rng(seed)
            scenes = [store.load(seed, exposure) for exposure in (0, 1)]
            crops = [random_crop(rng, scene, planes_needed(scene)) for scene in scenes]
            self.batches.append(stacked(crops))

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
