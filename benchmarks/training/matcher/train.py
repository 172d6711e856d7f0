"""Train the descriptor of the curve matcher."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import numpy as np
import torch
from torch.nn import functional

from benchmarks.training.config import EngineSettings, save_config
from benchmarks.training.engine import Batch, TrainingResult, check_folder, train
from benchmarks.training.recipe.augment import pair_sample
from benchmarks.training.recipe.shards import ScenePool, ShardStore
from benchmarks.training.stored_configs import load_config
from hyperspy_stereo.lines.matching.appearance import (
    CHANNELS,
    WIDTHS,
    descriptor_input,
    descriptor_network,
)
from hyperspy_stereo.training.recipe.scene import AMBIGUOUS, IGNORE, LINE

NEAREST = 1.5  #: px; anything nearer to the true position is not wrong
VALID_STEP = 1 << 40  #: steps that no training reaches: the batches of validation


@dataclass(frozen=True)
class MatcherConfig:
    """Settings for training the descriptor.

    Attributes
    ----------
    engine : EngineSettings
        Length and rates.
    shards, shares : tuple of str, tuple of float
        Folders of rendered scenes to draw from, and the share of the pairs that each provides.
    widths, channels : tuple of int, int
        Channels of the hidden layers, and length of a descriptor.
    pairs, size : int, tuple of int
        Pairs in a batch, and their height and width in px: wide, so that counterparts lie inside.
    points, wrong : int
        Points of each view in a batch, and wrong positions for each point.
    temperature : float
        Softmax temperature of the loss.
    held, valid_batches : int
        The last `held` scenes of every folder are held out; fixed batches are drawn from them.
    """

    engine: EngineSettings
    shards: tuple[str, ...]
    shares: tuple[float, ...]
    widths: tuple[int, ...] = WIDTHS
    channels: int = CHANNELS
    pairs: int = 4
    size: tuple[int, int] = (160, 256)
    points: int = 384
    wrong: int = 32
    temperature: float = 0.1
    held: int = 16
    valid_batches: int = 12


def run(config_path: str | Path, out: str | Path, resume: bool = False) -> TrainingResult:
    """Train a descriptor with a JSON file or a committed configuration; see `engine.train`."""
    config = load_config(config_path, MatcherConfig)
    check_folder(config, out, resume)
    batches, held = PairBatches(config), PairBatches(config, valid=True)
    torch.manual_seed(config.engine.seed)
    model = descriptor_network(config.widths, config.channels)
    save_config(config, Path(out) / "config.json")
    loss = partial(contrast_loss, temperature=config.temperature)

    def validate(network):
        device = next(network.parameters()).device
        scores = []
        for number in range(config.valid_batches):
            batch = {k: torch.as_tensor(v).to(device) for k, v in held(number).items()}
            scores.append([float(v) for v in loss(network, batch).values()])
        return dict(zip(("valid_loss", "valid_right"), np.mean(scores, axis=0), strict=True))

    return train(model, batches, loss, config.engine, out, validate=validate, resume=resume)


class PairBatches:
    """Batches of pairs of views with the positions to compare, by the number of the step."""

    def __init__(self, config: MatcherConfig, valid: bool = False) -> None:
        self.config, self.valid = config, valid
        stores = [ShardStore(folder) for folder in config.shards]
        self.pool = ScenePool(stores, config.shares, config.held)

    def __call__(self, step: int) -> dict[str, np.ndarray]:
        config = self.config
        rng = np.random.default_rng([config.engine.seed, step + self.valid * VALID_STEP])
        views = 2 * config.pairs
        images = np.zeros((views, 1, *config.size), np.float32)
        points = np.zeros((views, config.points, 2), np.float32)
        positions = np.zeros((views, config.points, 1 + config.wrong, 2), np.float32)
        weight = np.zeros(views, np.float32)
        for number in range(0, views, 2):
            # Counterparts lie on their row: a vertical misalignment would falsify the labels
            scene = self.pool.draw(rng, self.valid)
            pair, label, disparity = pair_sample(scene, rng, *config.size, misalignment=0.0)
            for view in (0, 1):
                images[number + view, 0] = descriptor_input(pair[view])
                found, compared = compare_points(
                    label, disparity, view, rng, config.points, config.wrong, 0.25 * config.size[1]
                )
                if len(found):
                    points[number + view], positions[number + view] = found, compared
                    weight[number + view] = 1
        return {"images": images, "points": points, "positions": positions, "weight": weight}


def compare_points(
    label: np.ndarray,
    disparity: np.ndarray,
    view: int,
    rng: np.random.Generator,
    count: int,
    wrong: int,
    reach: float,
) -> tuple[np.ndarray, np.ndarray]:
    """Draw line pixels x, y (count, 2) of a view, and candidates for them in the other view."""
    height, width = label.shape[1:]
    shift = np.asarray(disparity[view], np.float32) * (1 if view == 0 else -1)
    usable = (label[view] & (LINE | IGNORE | AMBIGUOUS)) == LINE
    rows, columns = np.nonzero(usable & np.isfinite(shift))
    target = columns + shift[rows, columns]
    inside = np.flatnonzero((target >= 0) & (target <= width - 1))
    if inside.size == 0:
        return np.zeros((0, 2), np.float32), np.zeros((0, 1 + wrong, 2), np.float32)
    drawn = inside[rng.integers(inside.size, size=count)]
    rows, columns, target = rows[drawn], columns[drawn], target[drawn, None]
    row = np.clip(rows[:, None] + rng.integers(-2, 3, (count, wrong)), 0, height - 1)
    # away from the target by at least 1.5 px; every third by up to 6 px
    far = np.where(np.arange(wrong) % 3 == 0, 6.0, reach)
    size = rng.uniform(NEAREST, np.broadcast_to(far, row.shape))
    column = target + size * rng.choice((-1.0, 1.0), size.shape)
    # the first half on lines of their rows, where there are any to confuse
    line_rows, line_columns = np.nonzero(label[1 - view] & LINE)
    if line_columns.size:
        half = row[:, : wrong // 2]
        first = np.searchsorted(line_rows, half, side="left")
        number = np.searchsorted(line_rows, half, side="right") - first
        pick = first + np.floor(rng.random(half.shape) * np.maximum(number, 1)).astype(int)
        other = line_columns[np.minimum(pick, line_columns.size - 1)] + rng.uniform(-0.5, 0.5)
        distance = np.abs(other - target)
        use = (number > 0) & (distance > NEAREST) & (distance <= reach)
        column[:, : wrong // 2][use] = other[use]
    # the first candidate is the true counterpart
    positions = np.empty((count, 1 + wrong, 2), np.float32)
    positions[:, 0] = np.column_stack([target, rows])
    positions[:, 1:, 0], positions[:, 1:, 1] = np.clip(column, 0, width - 1), row
    return np.column_stack([columns, rows]).astype(np.float32), positions


def contrast_loss(network: Callable, batch: Batch, temperature: float) -> dict[str, torch.Tensor]:
    """InfoNCE: the cross entropy of the true counterpart among the candidates."""
    descriptors = network(batch["images"]).float()
    points, positions, weight = batch["points"], batch["positions"], batch["weight"]

    def sampled(field: torch.Tensor, positions: torch.Tensor) -> torch.Tensor:
        """Unit vectors between pixels, bilinear."""
        scale = 2.0 / (positions.new_tensor(field.shape[:1:-1]) - 1)
        grid = positions * scale - 1
        found = functional.grid_sample(field, grid, padding_mode="border", align_corners=True)
        return functional.normalize(found, dim=1)

    swapped = descriptors.unflatten(0, (-1, 2)).flip(1).flatten(0, 1)
    cosine = (sampled(descriptors, points[:, :, None]) * sampled(swapped, positions)).sum(1)
    log_share = functional.log_softmax(cosine / temperature, dim=2)[..., 0]
    right = (cosine[..., 0] > cosine[..., 1:].amax(2)).float()
    total = weight.sum().clamp(min=1.0)
    loss = -(log_share.mean(1) * weight).sum() / total
    return {"loss": loss, "right": (right.mean(1) * weight).sum() / total}
