"""Train the U-Net that tells dislocations from what resembles them, and finds loops.

    python -m benchmarks specimens training PICTURES [--steps N] [--out FILE]

PICTURES is a folder with the measured images that `painted_examples` names. The examples are kept
in benchmark_data/. The U-Net starts from the shipped weights, and learns in bfloat16 where that
is fast.
"""

from __future__ import annotations

import argparse
import pickle
from collections.abc import Callable
from functools import partial
from pathlib import Path

import numpy as np
import torch
from torch.nn import functional

from benchmarks.fields.ground import FOLDER
from benchmarks.specimens.crops import SIDE_PX, SUBJECTS, Batch, CropDrawer
from benchmarks.specimens.labels import Example
from benchmarks.specimens.painted_examples import (
    paint_example,
    paint_strained_example,
    read_pictures,
)
from benchmarks.specimens.simulated_examples import simulate_examples
from benchmarks.training.muon import Muon
from hyperspy_stereo.lines.detection import features
from hyperspy_stereo.neural.unet import ResidualUNet
from hyperspy_stereo.weights.weight_files import FOLDER as SHIPPED
from hyperspy_stereo.weights.weight_files import load_weights, save_weights

START = features.WEIGHTS
TARGET = SHIPPED / "specimens" / f"{features.WEIGHTS}.safetensors"
SEEDS = {
    "simulated": range(124_500, 124_800),
    "painted": range(5_800_000, 5_800_600),
    "strained": range(5_810_000, 5_810_240),
}
N_STEPS = 11000
LEARNING_RATE = 0.016
OFFSET_RATE = 0.6  # of that rate, for the head, the biases and the normalisations
WEIGHT_DECAY = 0.01
WARMUP_STEPS = 40
STEPS_PER_REPORT = 500
LOSS_WEIGHTS = {
    "doubt": 2.0,
    "origin": 0.3,
    "plane": 2.0,
    "loop": 12.0,
    "shown": 0.15,
    "shape": 1.5,
}


def load_examples(name: str, seed: int, make: Callable[[int], list[Example]]) -> list[Example]:
    """Return the examples of a seed, which are made if they are not yet kept."""
    path = FOLDER / "specimen-examples" / f"{name}_{seed}.pickle"
    if not path.exists():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(pickle.dumps(make(seed)))
    return pickle.loads(path.read_bytes())


def collect_examples(pictures: Path) -> tuple[dict[str, list[Example]], list[np.ndarray]]:
    """Return the examples of each source, and measured textures."""
    measured, grounds = read_pictures(pictures)
    makers = {
        "painted": lambda seed: [paint_example(seed, grounds)],
        "strained": lambda seed: [paint_strained_example(seed)],
        "simulated": simulate_examples,
    }
    pools = {
        name: [example for seed in SEEDS[name] for example in load_examples(name, seed, make)]
        for name, make in makers.items()
    }
    return pools | {"measured": measured}, [ground.picture for ground in grounds]


def start_network() -> ResidualUNet:
    """Return the network with the weights that it is to replace."""
    state, info = load_weights(START, features.KIND)
    network = ResidualUNet(**info["architecture"])
    network.load_state_dict(state)
    return network.train().to(memory_format=torch.channels_last)


def measure_losses(outputs: torch.Tensor, batch: Batch) -> dict[str, torch.Tensor]:
    """Return each of the `LOSS_WEIGHTS`' losses, as a weighted mean over the pixels."""
    cross_entropy = partial(functional.binary_cross_entropy_with_logits, reduction="none")

    def average(losses: torch.Tensor, weights: torch.Tensor, min_total: float) -> torch.Tensor:
        return (losses * weights).sum() / weights.sum().clamp(min=min_total)

    origins = functional.cross_entropy(outputs[:, features.ORIGINS], batch.origin, reduction="none")
    of_others = outputs[:, 1 : features.ORIGINS.stop].logsumexp(dim=1)
    doubts = cross_entropy(of_others - outputs[:, 0], (batch.origin > 0).float())
    shapes = functional.smooth_l1_loss(
        outputs[:, features.SHAPE], batch.shape, reduction="none", beta=0.1
    )
    shown = cross_entropy(outputs[:, features.SHOWN], batch.shown.nan_to_num())
    return {
        "doubt": average(doubts, batch.origin_weight, 1000),
        "origin": average(origins, batch.origin_weight, 1000),
        "plane": average(
            cross_entropy(outputs[:, features.PLANE], batch.plane), batch.plane_weight, 1
        ),
        "loop": (cross_entropy(outputs[:, features.LOOP], batch.loop) * batch.loop_weight).mean(),
        "shown": average(shown, batch.shape_weight * batch.shown.isfinite(), 10),
        "shape": average(shapes.mean(dim=1), batch.shape_weight, 10),
    }


def train(network: ResidualUNet, drawer: CropDrawer, n_steps: int, path: Path) -> None:
    """Train with a rate that falls linearly to 0, and save the weights from time to time."""
    factors = {each: OFFSET_RATE for each in network.parameters() if each.ndim == 1}
    factors[network.head[0].weight] = OFFSET_RATE
    optimiser = Muon(network.parameters(), LEARNING_RATE, WEIGHT_DECAY, factors)
    is_bfloat_fast = torch.cpu._is_amx_tile_supported()
    history = []
    for step in range(n_steps):
        batch = drawer.draw_batch()
        with torch.autocast("cpu", torch.bfloat16, enabled=is_bfloat_fast):
            outputs = network(batch.channels.contiguous(memory_format=torch.channels_last))
        losses = measure_losses(outputs.float().contiguous(), batch)
        optimiser.zero_grad()
        sum(LOSS_WEIGHTS[name] * loss for name, loss in losses.items()).backward()
        rate = min((step + 1) / WARMUP_STEPS, 1, 1.3 * (1 - step / n_steps))
        optimiser.param_groups[0]["lr"] = LEARNING_RATE * rate
        optimiser.step()
        history.append([loss.item() for loss in losses.values()])
        if (step + 1) % STEPS_PER_REPORT == 0 or step + 1 == n_steps:
            save_network(network, path, n_steps)
            means = zip(losses, np.mean(history[-STEPS_PER_REPORT:], axis=0), strict=True)
            print(step + 1, *(f"{name} {mean:.4f}" for name, mean in means), flush=True)


def save_network(network: ResidualUNet, path: Path, n_steps: int) -> None:
    """Write the weights with their description."""
    info = {
        "name": path.stem,
        "version": "1",
        "kind": features.KIND,
        "architecture": network.architecture,
        "command": f"python -m benchmarks specimens training PICTURES --steps {n_steps}",
        "config": {"start": START, "crop_px": SIDE_PX, "crops_per_step": len(SUBJECTS)},
    }
    save_weights(path, network.state_dict(), info)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("pictures", type=Path)
    parser.add_argument("--steps", type=int, default=N_STEPS)
    parser.add_argument("--out", type=Path, default=TARGET)
    options = parser.parse_args()
    torch.manual_seed(0)
    drawer = CropDrawer(*collect_examples(options.pictures), np.random.default_rng(0))
    train(start_network(), drawer, options.steps, options.out)


if __name__ == "__main__":
    main()
