"""Train the U-Net that finds letters, arrows, bars and frames.

    python -m benchmarks detection lettering-training PICTURES [--steps N] [--start FILE]

PICTURES is a folder with the measured images that `specimens.painted_examples` names. With
--start, earlier weights are trained further, on other specimens.
"""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from pathlib import Path

import numpy as np
import torch
from torch.nn import functional

from benchmarks.detection.lettered_scenes import (
    SIDE_PX,
    letter_specimen,
    paint_specimen,
    read_measured,
)
from benchmarks.training.muon import Muon
from hyperspy_stereo.lines.detection.area import lettering
from hyperspy_stereo.neural.unet import ResidualUNet
from hyperspy_stereo.weights.weight_files import FOLDER as SHIPPED
from hyperspy_stereo.weights.weight_files import load_weights, save_weights

TARGET = SHIPPED / "specimens" / f"{lettering.WEIGHTS}.safetensors"
FIRST_SEEDS, FURTHER_SEEDS = range(5_900_000, 5_900_700), range(5_900_700, 5_901_400)
WIDTHS = (12, 20, 32, 48)
N_STEPS = 3000
CROP_PX = 128
CROPS_PER_STEP = 8
POOL_SIZE = 200  # figures from which crops are taken; each step replaces the oldest
LEARNING_RATE = 0.016
WEIGHT_DECAY = 0.01
WARMUP_STEPS = 40
STEPS_PER_REPORT = 250
LOOK_ALIKE_WEIGHT = 3.0  # of strong details of the specimen: a lost line is worse than a letter


def make_figure(specimens: Sequence[np.ndarray], rng: np.random.Generator) -> np.ndarray:
    """Return two input channels, the label and its weight, (4, H, W), of a new figure."""
    image, is_drawn, is_known = letter_specimen(specimens[rng.integers(len(specimens))], rng)
    channels = lettering.lettering_channels(image.astype(np.float32))
    is_strong = (np.abs(channels[0]) > 1.5) & (np.abs(channels[1]) > 0.7)
    weight = is_known * np.where(is_strong & ~is_drawn, LOOK_ALIKE_WEIGHT, 1)
    return np.stack([*channels, is_drawn, weight]).astype(np.float32)


def draw_crop(figure: np.ndarray, rng: np.random.Generator) -> np.ndarray:
    """Return a crop of a figure, which is mirrored or rotated at times."""
    top, left = rng.integers(SIDE_PX - CROP_PX + 1, size=2)
    crop = figure[:, top : top + CROP_PX, left : left + CROP_PX]
    if rng.random() < 0.5:
        crop = np.rot90(crop[:, :: rng.choice([-1, 1])], rng.integers(4), axes=(1, 2))
    sign = rng.choice([-1, 1])
    return crop * np.float32([sign, sign, 1, 1])[:, None, None]


def train(specimens: Sequence[np.ndarray], n_steps: int, start: Path | None, path: Path) -> None:
    """Train with a rate that falls linearly to 0, and save the weights from time to time."""
    rng = np.random.default_rng(0 if start is None else 1)
    network = ResidualUNet(WIDTHS, outputs=1).train().to(memory_format=torch.channels_last)
    network.head[0].bias.data.fill_(-3.0)
    if start is not None:
        network.load_state_dict(load_weights(start, lettering.KIND)[0])
    optimiser = Muon(network.parameters(), LEARNING_RATE, WEIGHT_DECAY, {})
    pool = [make_figure(specimens, rng) for _ in range(POOL_SIZE)]
    losses = []
    for step in range(n_steps):
        pool[step % POOL_SIZE] = make_figure(specimens, rng)
        crops = [draw_crop(pool[i], rng) for i in rng.integers(POOL_SIZE, size=CROPS_PER_STEP)]
        channels, label, weight = torch.from_numpy(np.stack(crops)).split([2, 1, 1], dim=1)
        logits = network(channels.contiguous(memory_format=torch.channels_last))
        loss = functional.binary_cross_entropy_with_logits(logits, label, weight)
        optimiser.zero_grad()
        loss.backward()
        rate = min((step + 1) / WARMUP_STEPS, 1, 1.3 * (1 - step / n_steps))
        optimiser.param_groups[0]["lr"] = LEARNING_RATE * rate
        optimiser.step()
        losses.append(loss.item())
        if (step + 1) % STEPS_PER_REPORT == 0 or step + 1 == n_steps:
            save_network(network, path, n_steps)
            print(f"step {step + 1}, loss {np.mean(losses[-STEPS_PER_REPORT:]):.4f}", flush=True)


def save_network(network: ResidualUNet, path: Path, n_steps: int) -> None:
    """Write the weights with their description."""
    command = f"python -m benchmarks detection lettering-training PICTURES --steps {n_steps}"
    info = {
        "name": path.stem,
        "version": "1",
        "kind": lettering.KIND,
        "architecture": network.architecture,
        "command": command,
        "config": {"crop_px": CROP_PX, "crops_per_step": CROPS_PER_STEP},
    }
    save_weights(path, network.state_dict(), info)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("pictures", type=Path)
    parser.add_argument("--steps", type=int, default=N_STEPS)
    parser.add_argument("--start", type=Path)
    parser.add_argument("--out", type=Path, default=TARGET)
    options = parser.parse_args()
    torch.manual_seed(0)
    measured = read_measured(options.pictures)
    seeds = FIRST_SEEDS if options.start is None else FURTHER_SEEDS
    specimens = [paint_specimen(seed, measured) for seed in seeds]
    train(specimens, options.steps, options.start, options.out)


if __name__ == "__main__":
    main()
