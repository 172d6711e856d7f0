"""Train the network that finds atomic columns in noisy images."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

import numpy as np
import torch
from skimage.feature import peak_local_max
from torch.nn import functional

from benchmarks.training.columns import images
from benchmarks.training.columns.images import ImageSettings
from benchmarks.training.columns.specimens import KINDS
from benchmarks.training.config import EngineSettings, save_config
from benchmarks.training.engine import Batch, TrainingResult, check_folder, train
from benchmarks.training.stored_configs import load_config
from hyperspy_stereo.columns.neural_input import MOST
from hyperspy_stereo.neural.unet import ResidualUNet

#: Signal-to-noise ratios of the validation.
WATCHED = (1.0, 2.0, 4.0)


@dataclass(frozen=True)
class ColumnsConfig:
    """Settings for training the column finder.

    Attributes
    ----------
    engine, images : EngineSettings, ImageSettings
        Length and rates of the run, and how the images vary.
    widths : tuple of int
        Channels at 1/2, 1/4, 1/8, ... of the resolution.
    particles, batch : int
        Simulated particles (a multiple of 250), and images per step.
    """

    engine: EngineSettings
    widths: tuple[int, ...] = (24, 40, 64, 80)
    particles: int = 5000
    batch: int = 16
    images: ImageSettings = field(default_factory=ImageSettings)


def build(config: ColumnsConfig) -> ResidualUNet:
    """Return the network: one channel for centres, one for each number of atoms."""
    torch.manual_seed(config.engine.seed)
    return ResidualUNet(widths=config.widths, inputs=3, outputs=1 + MOST)


def run(
    config_path: str | Path,
    out: str | Path,
    resume: bool = False,
    data: str | Path = "training_data",
) -> TrainingResult:
    """Simulate any missing particles, and train; see `training.engine.train`."""
    config = load_config(config_path, ColumnsConfig)
    check_folder(config, out, resume)
    folder = Path(data) / "columns_2"
    images.write(folder, config.particles, config.images)
    seed = config.engine.seed
    batches = images.Images(folder, config.particles, config.batch, seed, config.images)
    model, validation = build(config), Validation(config.images)
    save_config(config, Path(out) / "config.json")
    return train(model, batches, loss, config.engine, out, validate=validation, resume=resume)


def loss(network: torch.nn.Module, batch: Batch) -> dict[str, torch.Tensor]:
    """Cross-entropy of centres, and of the number of atoms where a column is."""
    found = network(batch["image"]).float()
    centre, atoms = batch["centre"], batch["atoms"]
    # most pixels are not centres: those near one weigh more
    weight = 1 + 4 * centre
    where = functional.binary_cross_entropy_with_logits(found[:, 0], centre, weight)
    number = functional.cross_entropy(found[:, 1:], atoms - 1, ignore_index=-1)
    return {"loss": where + 0.1 * number, "centre": where, "atoms": number}


class Validation:
    """F1 of columns of other particles, at fixed noise."""

    def __init__(self, settings: ImageSettings, particles: int = 48) -> None:
        self.samples = []
        for number in range(particles):
            kind = KINDS[number % len(KINDS)]
            foci, columns = images.draw(images.VALID.start + number, settings, kind)
            rng = np.random.default_rng(number)
            snr = WATCHED[number % len(WATCHED)]
            painted = images.labels(columns, foci.shape[1:])
            image = images.soften(foci[0].astype(np.float32), settings, rng)
            noisy = images.sample(image, *painted, 1 / snr, rng)
            self.samples.append((snr, *noisy))

    def __call__(self, network: torch.nn.Module) -> Mapping[str, float]:
        """Scores of the averaged network."""
        hits = dict.fromkeys(WATCHED, 0.0)
        sizes = dict.fromkeys(WATCHED, 0.0)
        exact = total = 0
        device = next(network.parameters()).device
        for snr, given, centre, atoms in self.samples:
            found = network(torch.from_numpy(given)[None].to(device))[0].float().cpu()
            best, true = peaks(found[0].sigmoid().numpy(), 0.35), peaks(centre, 0.7)
            distance = np.linalg.norm(best[:, None] - true[None], axis=-1)
            near = distance.min(axis=0, initial=99) < 3
            hits[snr] += 2 * near.sum()
            sizes[snr] += len(best) + len(true)
            guess = found[1:].argmax(0).numpy() + 1
            row, column = true[near].T
            exact += (guess[row, column] == atoms[row, column]).sum()
            total += near.sum()
        scores = {f"f1_{snr:g}": hits[snr] / max(sizes[snr], 1) for snr in WATCHED}
        mean = float(np.mean(list(scores.values())))
        return {"f1": mean, **scores, "exact": exact / max(total, 1)}


def peaks(image: np.ndarray, least: float) -> np.ndarray:
    """(N, 2) rows and columns of the local maxima above a value."""
    return peak_local_max(image, min_distance=4, threshold_abs=least, exclude_border=False)
