"""Training of the detector from a configuration."""

from __future__ import annotations

import json
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
import torch

from benchmarks.training.config import save_config
from benchmarks.training.detector.config import DataSettings, DetectorConfig
from benchmarks.training.detector.losses import detector_loss
from benchmarks.training.detector.validation import Validation
from benchmarks.training.engine import Batch, TrainingResult, check_folder, load_state, train
from benchmarks.training.recipe.augment import detector_sample
from benchmarks.training.recipe.shards import ScenePool, SeedRanges, ShardStore
from benchmarks.training.stored_configs import load_config
from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.lines.detection.neural_detector import normalised
from hyperspy_stereo.neural.unet import ResidualUNet
from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.weights.weight_files import load_weights


def run(
    config_path: str | Path,
    out: str | Path,
    resume: bool = False,
    data: str | Path = "training_data",
    watch: str | Path | None = None,
) -> TrainingResult:
    """Train a detector; ``out/best.safetensors`` is the snapshot that the crude scenes choose.

    Parameters
    ----------
    config_path : str or Path
        JSON file, or the name of a committed configuration.
    out : str or Path
        Folder of the run, see `engine.train`.
    resume : bool
        Continue the run in `out`.
    data : str or Path
        Folder of the stores of scenes.
    watch : str or Path, optional
        Folder with an annotated picture whose score is logged.

    Raises
    ------
    ValueError
        If the configuration, the data or the folder do not fit.
    """
    config = load_config(config_path, DetectorConfig)
    out = Path(out)
    check_folder(config, out, resume)
    model = build(config) if resume else started(config)
    record = out / "data.json"
    kinds.TRAINING_SCENES.check_target(record, makes_folder=True)
    if resume and record.is_file():  # the stores may have grown since
        scenes = json.loads(record.read_text(encoding="utf-8"))
    else:
        scenes = inventory(data, config.data)
    batches = batches_of(data, config.data, config.engine.seed, scenes)
    validation = Validation(config.validation, data, watch)
    save_config(config, out / "config.json")
    write_file(record, json.dumps(scenes, indent=2) + "\n")
    loss = loss_of(config)
    return train(model, batches, loss, config.engine, out, validate=validation, resume=resume)


def loss_of(config: DetectorConfig) -> Callable[[torch.nn.Module, Batch], dict[str, torch.Tensor]]:
    """Return the loss of a configuration, for `engine.train`."""

    def loss(network: torch.nn.Module, batch: Batch) -> dict[str, torch.Tensor]:
        if config.keep_norms:
            for part in network.modules():
                if isinstance(part, torch.nn.BatchNorm2d):
                    part.eval()
        line, boundary, weight = (batch[name] for name in ("line", "boundary", "weight"))
        return detector_loss(network(batch["image"]), line, boundary, weight, config.loss)

    return loss


def inventory(folder: str | Path, settings: DataSettings) -> dict[str, dict[str, Any]]:
    """List the scenes that the stores hold now, for the record of a run."""
    found = {}
    for name, share in settings.shares.items():
        if share > 0:
            store = ShardStore(Path(folder) / name)
            seeds = np.sort(store.seeds)
            ranges = np.split(seeds, np.flatnonzero(np.diff(seeds) != 1) + 1)
            found[name] = {
                "renderer": store.infos[0][0].get("renderer", ""),
                "share": share,
                "count": len(store),
                "seeds": [[int(part[0]), int(part[-1])] for part in ranges],
            }
            pictures = sorted(p.stem for p in (store.folder / "grounds").glob("*.npz"))
            if pictures:
                found[name]["grounds"] = pictures
    return found


def batches_of(
    folder: str | Path, settings: DataSettings, seed: int, scenes: dict[str, dict[str, Any]]
) -> Callable[[int], dict[str, np.ndarray]]:
    """Return the function that makes the batch of a step from the scenes of an `inventory`."""
    stores = [SeedRanges(ShardStore(Path(folder) / n), s["seeds"]) for n, s in scenes.items()]
    pool = ScenePool(stores, [settings.shares[name] for name in scenes])
    draw = partial(detector_batch, size=settings.size, dimmed=settings.dimmed)
    return partial(draw, pool=pool, seed=seed, batch=settings.batch)


def detector_batch(
    step: int, pool: ScenePool, seed: int, batch: int, size: int, dimmed: float = 0.0
) -> dict[str, np.ndarray]:
    """Return the batch of one step."""
    samples = []
    for number in range(batch):
        rng = np.random.default_rng([seed, step, number])
        image, *labels = detector_sample(pool.draw(rng), rng, size)
        channels = normalised(image)
        if rng.random() < dimmed:
            channels = _dim(channels, rng)
        samples.append((channels, *labels))
    image, line, boundary, weight = map(np.stack, zip(*samples, strict=True))
    return {"image": image, "line": line, "boundary": boundary, "weight": weight}


def _dim(channels: np.ndarray, rng: np.random.Generator) -> np.ndarray:
    """Return the channels of a crop as in a whole view that has much darker and brighter parts."""
    view_contrast = log_uniform(rng, 0.1, 1.0)
    # The local channel fades too, once its deviation falls below the floor that the view sets.
    local_contrast = min(1.0, view_contrast * rng.uniform(2.5, 6.0))
    level = (1 - view_contrast) * rng.uniform(-0.5, 0.5)
    local, whole = channels
    return np.stack([local_contrast * local, view_contrast * whole + level]).astype(np.float32)


def build(config: DetectorConfig) -> ResidualUNet:
    """Return the network with the fresh weights of the configuration's seed."""
    torch.manual_seed(config.engine.seed)
    return ResidualUNet(widths=config.model.widths)


def started(config: DetectorConfig) -> ResidualUNet:
    """Return the network that a run begins with: fresh, or with the weights of `config.start`."""
    model = build(config)
    if config.start is None:
        return model
    path = Path(config.start)
    # a run's snapshot has no JSON next to it, and so no checksum; exported weights have
    snapshot = path.suffix == ".safetensors" and not path.with_suffix(".json").exists()
    state, _ = load_state(path) if snapshot else load_weights(config.start, "detector")
    try:
        model.load_state_dict(state)
    except RuntimeError as error:
        raise ValueError(
            f"the weights {config.start} do not fit model.widths {list(config.model.widths)}: give "
            "the widths they were trained with (see their model card), or leave start out."
        ) from error
    return model
