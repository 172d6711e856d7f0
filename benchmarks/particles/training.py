"""Train the U-Net that outlines particles."""

from __future__ import annotations

import argparse
import logging
from dataclasses import dataclass
from pathlib import Path

import torch
from torch.nn import functional

from benchmarks.particles.painted_micrographs import paint_micrograph
from benchmarks.particles.training_crops import Crops, read_micrographs
from benchmarks.training.config import EngineSettings, save_config
from benchmarks.training.engine import Batch, TrainingResult, check_folder, load_state, train
from benchmarks.training.export import read_run, write_weights
from benchmarks.training.muon import Muon
from benchmarks.training.stored_configs import load_config
from hyperspy_stereo.neural.unet import ResidualUNet
from hyperspy_stereo.particles.detection.unet_maps import (
    FLOW_X,
    FLOW_Y,
    FOREGROUND,
    INTERIOR,
    LOG_SIZE,
    OUTPUTS,
)
from hyperspy_stereo.weights.weight_files import FOLDER, restore

VALIDATION_CROPS = 96
COMMAND = "python -m benchmarks particles training"
CARD = Path(__file__).with_name("model_card.md")
CONFIG = Path(__file__).with_name("configs") / "particles.json"


@dataclass(frozen=True)
class ParticlesConfig:
    """Settings for training the U-Net that outlines particles.

    Attributes
    ----------
    engine : EngineSettings
        Length and rates of the run.
    widths : tuple of int
        Channels at 1/2, 1/4, 1/8, ... of the resolution.
    batch : int
        Number of crops in a step.
    painted : int
        Number of painted micrographs.
    painted_fraction : float
        Fraction of the crops that are cut from painted micrographs.
    start : str
        Snapshot of an earlier run to continue from; fresh weights if empty.
    """

    engine: EngineSettings
    widths: tuple[int, ...] = (24, 48, 64, 96, 128)
    batch: int = 8
    painted: int = 1000
    painted_fraction: float = 0.22
    start: str = ""


def build(config: ParticlesConfig) -> ResidualUNet:
    """Return the untrained U-Net."""
    torch.manual_seed(config.engine.seed)
    return ResidualUNet(widths=config.widths, outputs=OUTPUTS)


def run(
    config_path: str | Path, out: str | Path, micrographs: str | Path, resume: bool = False
) -> TrainingResult:
    """Train on a folder of labelled micrographs and on painted ones; see `engine.train`."""
    config = load_config(config_path, ParticlesConfig)
    check_folder(config, out, resume)
    real = read_micrographs(micrographs, "training")
    painted = [paint_micrograph(seed) for seed in range(config.painted)]
    crops = Crops(real, painted, config.painted_fraction, config.batch, config.engine.seed)
    held_back = read_micrographs(micrographs, "validation") or real
    validation = Crops(held_back, [], 0.0, VALIDATION_CROPS, seed=0)(0)

    def validate(network: torch.nn.Module) -> dict[str, float]:
        device = next(network.parameters()).device
        batch = {name: torch.from_numpy(array).to(device) for name, array in validation.items()}
        return {f"validation_{name}": float(value) for name, value in loss(network, batch).items()}

    model = build(config)
    if config.start and not resume:
        restore(model, load_state(config.start)[0], config.start)
    save_config(config, Path(out) / "config.json")
    return train(
        model,
        crops,
        loss,
        config.engine,
        out,
        validate=validate,
        resume=resume,
        optimizer=Muon,
    )


def loss(network: torch.nn.Module, batch: Batch) -> dict[str, torch.Tensor]:
    """Return the cross-entropy of foreground and interior, and the errors of flow and size."""
    output = network(batch["image"]).float().contiguous()
    target, weight = batch["target"].contiguous(), batch["weight"]
    cross_entropy = functional.binary_cross_entropy_with_logits
    flow_error = output[:, FLOW_Y : FLOW_X + 1] - target[:, FLOW_Y : FLOW_X + 1]
    size_error = functional.smooth_l1_loss(
        output[:, LOG_SIZE], target[:, LOG_SIZE], reduction="none", beta=0.2
    )
    parts = {
        "foreground": cross_entropy(output[:, FOREGROUND], target[:, FOREGROUND], weight),
        "interior": cross_entropy(output[:, INTERIOR], target[:, INTERIOR], weight),
        "flow": (weight * flow_error.square().sum(dim=1)).mean(),
        "size": (weight * target[:, FOREGROUND] * size_error).mean(),
    }
    total = parts["foreground"] + 2 * parts["interior"] + 3 * parts["flow"] + 0.5 * parts["size"]
    return {"loss": total, **parts}


def export_particles(
    folder: str | Path, name: str, to: str | Path | None = None, snapshot: str | Path | None = None
) -> Path:
    """Export a run of the particles' U-Net, say as "particle-outlines-1", in half precision."""
    config = load_config(Path(folder) / "config.json", ParticlesConfig)
    model = build(config)
    state, info = read_run(folder, config, snapshot, model, name, "particles", model.architecture)
    info["command"] = f"{COMMAND} --config config.json --out RUN --micrographs FOLDER"
    halved = {key: tensor.half() if tensor.ndim > 1 else tensor for key, tensor in state.items()}
    start = ""
    if config.start:
        start = f"The run continued from `{config.start}`, the result of `configs/particles.json`."
    return write_weights(
        to or FOLDER / "particles", halved, info, CARD, painted=config.painted, start=start
    )


def main(arguments: list[str] | None = None) -> None:
    parser = argparse.ArgumentParser(COMMAND, description=__doc__)
    parser.add_argument("--config", default=CONFIG, help="JSON file of the settings")
    parser.add_argument("--out", required=True, help="folder for checkpoints, log and curves")
    parser.add_argument("--micrographs", help="train on its NAME.jpg and NAME_labels.png")
    parser.add_argument("--resume", action="store_true", help="resume the run in --out")
    parser.add_argument("--name", help="export the run as weights of this name")
    parser.add_argument("--to", help="folder of the weights; by default that of the package")
    options = parser.parse_args(arguments)
    logging.basicConfig(level=logging.INFO, format="%(message)s")
    if options.micrographs:
        run(options.config, options.out, options.micrographs, options.resume)
    if options.name:
        export_particles(options.out, options.name, options.to)


if __name__ == "__main__":
    main()
