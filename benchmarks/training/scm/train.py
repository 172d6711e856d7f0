"""Training of the published stereo network from a configuration."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional

from benchmarks.training.config import EngineSettings, save_config
from benchmarks.training.engine import TrainingResult, check_folder, train
from benchmarks.training.matcher.train import VALID_STEP
from benchmarks.training.recipe.augment import pair_sample
from benchmarks.training.recipe.shards import ScenePool, SeedRanges, ShardStore
from benchmarks.training.seeds import training_seed
from benchmarks.training.stored_configs import load_config
from hyperspy_stereo.lines.detection.network import normalised
from hyperspy_stereo.lines.matching.scm.network import SCMNet, moments
from hyperspy_stereo.training.recipe.scene import AMBIGUOUS, IGNORE, LINE


@dataclass(frozen=True)
class NetworkSettings:
    """Arguments of `lines.SCMNet`."""

    # Features per cell; 16 as published.
    channels: int = 16
    # Largest disparity to either side in px; 64 as published.
    max_disparity: int = 64
    # Size of a cell in px; 2 for the full network.
    scale: int = 2
    # Stacked hourglasses; 3 for the full network.
    hourglasses: int = 3


@dataclass(frozen=True)
class LossWeights:
    """Weights of the three losses; 0 switches one off."""

    # Of the smooth L1 distance to the true disparity, px.
    disparity: float = 1.0
    # Of the variance of the distribution, px^2. Small: while nothing is known yet it is hundreds,
    # and would make the network confident before it is accurate.
    variance: float = 0.01
    # Of the difference between the left and the warped right view, in normalised units.
    warp: float = 0.3

    def __post_init__(self) -> None:
        values = (self.disparity, self.variance, self.warp)
        if min(values) < 0 or self.disparity + self.warp == 0:
            raise ValueError(
                f"loss is {values}: no weight may be negative, and disparity or warp must be "
                "above 0, as the variance alone says nothing of the disparity."
            )


@dataclass(frozen=True)
class SCMConfig:
    """Settings for training the published stereo network.

    Attributes
    ----------
    engine, shards, shares, size, held, valid_batches
        As in `training.matcher.train.MatcherConfig`. A folder may be named more than once; `held`
        applies to each range of seeds.
    seeds : tuple of (int, int)
        Start and stop of the seeds used from each folder, so that a run is the same whatever else
        was rendered into it.
    network, loss : NetworkSettings, LossWeights
        Size of the network, and weights of the three losses.
    batch : int
        Pairs in a batch.
    """

    engine: EngineSettings
    shards: tuple[str, ...]
    seeds: tuple[tuple[int, int], ...]
    shares: tuple[float, ...]
    network: NetworkSettings = field(default_factory=NetworkSettings)
    loss: LossWeights = field(default_factory=LossWeights)
    batch: int = 4
    size: tuple[int, int] = (128, 256)
    held: int = 16
    valid_batches: int = 8

    def __post_init__(self) -> None:
        counts = {len(self.shards), len(self.seeds), len(self.shares)}
        if len(counts) > 1 or not self.shards:
            raise ValueError(
                f"shards names {len(self.shards)} folders, seeds {len(self.seeds)} and shares "
                f"{len(self.shares)}: give seeds and a share for every folder."
            )
        if self.size[0] % 16 or self.size[1] % 16:
            raise ValueError(f"size is {self.size}: multiples of 16 px are needed.")


def run(config_path: str | Path, out: str | Path, resume: bool = False) -> TrainingResult:
    """Train the published stereo network; arguments and errors as in `matcher.train.run`.

    The configuration "scm_full" is the published size, "scm" a reduced one that two processor cores
    can train. Scenes that it names must have been rendered, and be ones to train on.
    """
    config = load_config(config_path, SCMConfig)
    stores = []
    for folder, (first, stop) in zip(config.shards, config.seeds, strict=True):
        ranges = [(training_seed(first), training_seed(stop - 1))]
        stores.append(SeedRanges(ShardStore(folder), ranges))
    check_folder(config, out, resume)
    save_config(config, Path(out) / "config.json")
    batches, held = PairBatches(config, stores), PairBatches(config, stores, valid=True)
    loss = partial(pair_loss, weights=config.loss)
    validate = partial(validation_scores, batches=held, count=config.valid_batches)
    return train(build(config), batches, loss, config.engine, out, validate=validate, resume=resume)


def build(config: SCMConfig) -> SCMNet:
    """Return the network with the fresh weights of the configuration's seed."""
    torch.manual_seed(config.engine.seed)
    network = SCMNet(**dataclasses.asdict(config.network))
    for parameter in network.parameters():
        if parameter.ndim == 5:  # half the time of a step on CPUs
            parameter.data = parameter.data.contiguous(memory_format=torch.channels_last_3d)
    return network


class PairBatches:
    """Batches by the number of the step."""

    def __init__(self, config: SCMConfig, stores: list[SeedRanges], valid: bool = False) -> None:
        self.config, self.valid = config, valid
        self.pool = ScenePool(stores, config.shares, config.held)

    def __call__(self, step: int) -> dict[str, np.ndarray]:
        """Return left and right (N, 2, H, W), mask (N, H, W) bool and disparity (N, H, W) in px."""
        config = self.config
        rng = np.random.default_rng([config.engine.seed, step + self.valid * VALID_STEP])
        reach = config.network.max_disparity - config.network.scale
        samples = []
        for _ in range(config.batch):
            scene = self.pool.draw(rng, self.valid)
            images, label, disparity = flipped(*pair_sample(scene, rng, *config.size), rng)
            known = np.abs(np.nan_to_num(disparity[0], nan=np.inf)) < reach
            known &= (label[0] & (LINE | IGNORE | AMBIGUOUS)) == LINE
            truth = np.where(known, disparity[0], 0).astype(np.float32)
            samples.append((normalised(images[0]), normalised(images[1]), known, truth))
        names = ("left", "right", "mask", "disparity")
        return dict(zip(names, map(np.stack, zip(*samples, strict=True)), strict=True))


def flipped(
    images: np.ndarray, label: np.ndarray, disparity: np.ndarray, rng: np.random.Generator
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """The same pair with views exchanged, mirrored, or both, at random."""
    for axis in range(3):
        if rng.random() < 0.5:
            images, label, disparity = (np.flip(a, axis) for a in (images, label, disparity))
            if axis in (0, 2):
                disparity = -disparity
    return images, label, disparity


def pair_loss(
    network: SCMNet, batch: Mapping[str, Tensor], weights: LossWeights
) -> dict[str, Tensor]:
    """Weighted sum of the three losses over the line pixels of a batch."""
    left, right = batch["left"], batch["right"]
    pixels = batch["mask"].nonzero(as_tuple=True)
    truth = batch["disparity"][pixels]
    scores = network.coarse(left, right)
    total = left.new_zeros(())
    if len(truth) == 0:  # windows without lines teach nothing
        nothing = 0.0 * sum((score.float().sum() for score in scores), total)
        return {"loss": nothing, "epe": nothing, "variance": nothing, "warp": nothing}
    # shares of the hourglasses' losses as in PSMNet
    for score, share in zip(scores, (0.5, 0.7, 1.0)[-len(scores) :], strict=True):
        found, spread = moments(network.scores_at(score.float(), pixels), network.disparities)
        # quadratic below 1 px; one narrow peak is wanted
        distance, variance = functional.smooth_l1_loss(found, truth), spread.mean()
        warp = warp_loss(left, right, found, pixels)
        loss = weights.disparity * distance + weights.variance * variance + weights.warp * warp
        total = total + share * loss
    error = (found - truth).abs().mean()
    return {"loss": total, "epe": error, "variance": variance, "warp": warp}


def warp_loss(left: Tensor, right: Tensor, disparity: Tensor, pixels: tuple[Tensor, ...]) -> Tensor:
    """How far the right view, warped to the left one, differs from it on line pixels."""
    view, row, column = pixels
    width = right.shape[-1]
    target = column + disparity
    inside = ((target >= 0) & (target <= width - 1)).to(left.dtype)
    low = target.detach().floor().long().clamp(0, width - 2)
    share = (target - low).clamp(0, 1)[:, None]
    warped = right[view, :, row, low] * (1 - share) + right[view, :, row, low + 1] * share
    distance = functional.smooth_l1_loss(warped, left[view, :, row, column], reduction="none")
    return (distance.mean(1) * inside).sum() / inside.sum().clamp_min(1)


def validation_scores(network: SCMNet, batches: PairBatches, count: int) -> dict[str, float]:
    """Errors over all line pixels of some batches that are held out."""
    device = network.disparities.device
    errors = []
    for number in range(count):
        batch = {k: torch.as_tensor(v).to(device) for k, v in batches(number).items()}
        pixels = batch["mask"].nonzero(as_tuple=True)
        score = network.coarse(batch["left"], batch["right"])[-1]
        found, _ = moments(network.scores_at(score, pixels), network.disparities)
        errors.append((found - batch["disparity"][pixels]).abs())
    error = torch.cat(errors)
    epe = float(error.mean())
    shares = {f"valid_over{k}": 100 * float((error > k).float().mean()) for k in (1, 3)}
    return {"valid_epe": epe, **shares, "valid_right": -epe}
