"""From a run to weights that can be shipped: calibration, record and model card."""

from __future__ import annotations

import dataclasses
import json
import math
import platform
from pathlib import Path
from string import Template
from typing import Any

import torch

from benchmarks.training.columns.calibration import calibrate as calibrate_columns
from benchmarks.training.columns.train import ColumnsConfig
from benchmarks.training.columns.train import build as build_columns
from benchmarks.training.engine import load_state
from benchmarks.training.light_field.train import LightFieldConfig
from benchmarks.training.light_field.train import build as build_light_field
from benchmarks.training.matcher.train import MatcherConfig
from benchmarks.training.scm.train import NetworkSettings, SCMConfig
from benchmarks.training.scm.train import build as build_scm
from benchmarks.training.segments.scenes import SCENE_VERSION
from benchmarks.training.segments.train import SegmentsConfig, training_seeds
from benchmarks.training.segments.train import build as build_segments
from benchmarks.training.stored_configs import CONFIGS, load_config
from hyperspy_stereo.files.writing import write_file
from hyperspy_stereo.lines.matching.appearance import NAME, descriptor_network
from hyperspy_stereo.weights import read_info, restore, save_weights
from hyperspy_stereo.weights.weight_files import FOLDER, check_target

CARDS = Path(__file__).with_name("cards")


def export_descriptor(
    folder: str | Path,
    name: str = NAME,
    to: str | Path | None = None,
    snapshot: str | Path | None = None,
) -> Path:
    """Turn a snapshot of the descriptor's run into weights with a JSON file and a model card.

    Parameters
    ----------
    folder : str or Path
        The run, with its ``config.json`` and ``checkpoint.json``.
    name : str
        Name of the weights; a number at its end is the version.
    to : str or Path, optional
        Folder to write to; by default that of the package's weights.
    snapshot : str or Path, optional
        By default the run's ``best.safetensors``.

    Raises
    ------
    ValueError
        If the run lacks a file, or the snapshot does not fit its configuration.
    """
    config = load_config(Path(folder) / "config.json", MatcherConfig)
    architecture: dict[str, Any] = {"widths": list(config.widths), "channels": config.channels}
    model = descriptor_network(**architecture)
    state, info = read_run(
        folder, config, snapshot, model, name, "descriptor", architecture, "matcher"
    )
    pairs = zip(config.shards, config.shares, strict=True)
    data = ", ".join(f"`{Path(shard).name}` {share:g}" for shard, share in pairs)
    return write_weights(to, state, info, channels=config.channels, data=data)


def export_scm(
    folder: str | Path,
    name: str = "scm",
    to: str | Path | None = None,
    snapshot: str | Path | None = None,
) -> Path:
    """Export a run of the published stereo network; see `export_descriptor`."""
    config = load_config(Path(folder) / "config.json", SCMConfig)
    own, full = dataclasses.asdict(config.network), dataclasses.asdict(NetworkSettings())
    state, info = read_run(folder, config, snapshot, build_scm(config), name, "scm", own)
    small = [f"{key} {own[key]} instead of {full[key]}" for key in full if own[key] != full[key]]
    ranges = zip(config.shards, config.seeds, config.shares, strict=True)
    return write_weights(
        to,
        {k: v.half() if v.ndim > 1 else v for k, v in state.items()},  # convolutions in float16
        info,
        **dataclasses.asdict(config.loss),
        reduction=f"Reduced from the published size: {', '.join(small)}." if small else "",
        data=", ".join(
            f"`{Path(shard).name}` {first} to {stop - 1} {share:g}"
            for shard, (first, stop), share in ranges
        ),
        height=config.size[0],
        width=config.size[1],
        batch=config.batch,
        reach=config.network.max_disparity,
    )


def export_columns(
    folder: str | Path, name: str, to: str | Path | None = None, snapshot: str | Path | None = None
) -> Path:
    """Export a run of the column finder, say as "atomic-columns-2"; see `export_descriptor`."""
    _checked_path(to, name, "columns")
    config = load_config(Path(folder) / "config.json", ColumnsConfig)
    model = build_columns(config)
    state, info = read_run(folder, config, snapshot, model, name, "columns", model.architecture)
    info["calibration"] = calibrate_columns(model, config.images)
    error = f"{info['calibration']['error']:.3f}"
    return write_weights(
        to or FOLDER / "particles", state, info, particles=config.particles, error=error
    )


def export_light_field(
    folder: str | Path, name: str, to: str | Path | None = None, snapshot: str | Path | None = None
) -> Path:
    """Export a run of the light field's network; see `export_descriptor`."""
    config = load_config(Path(folder) / "config.json", LightFieldConfig)
    model = build_light_field(dataclasses.replace(config, start=""))
    state, info = read_run(folder, config, snapshot, model, name, "light_field", model.architecture)
    specimens = config.count_specimens(info["training"]["snapshot"] - 1)
    values = {"specimens": specimens, "side": config.side, "batch": config.batch}
    return _write_line_net(to, state, info, "light_field.md", **values)


def export_segments(
    folder: str | Path, name: str, to: str | Path | None = None, snapshot: str | Path | None = None
) -> Path:
    """Export a run of the network that reads segments; see `export_descriptor`."""
    config = load_config(Path(folder) / "config.json", SegmentsConfig)
    model = build_segments(dataclasses.replace(config, start=""))
    state, info = read_run(
        folder, config, snapshot, model, name, "light_field", model.architecture, "segments"
    )
    info["training"] |= {"scene_version": SCENE_VERSION, "next_seed": training_seeds(config).stop}
    return _write_line_net(to, state, info, "segments.md", specimens=config.specimens)


def _write_line_net(
    to: str | Path | None, state: dict, info: dict, card: str, **values: Any
) -> Path:
    """Write the weights of a `LineNet` in half precision, with their card."""
    halved = {key: tensor.half() for key, tensor in state.items()}
    start = info["config"]["start"]
    values["start"] = f"It began with the weights `{start}`; see their card.\n" if start else ""
    values["others"] = info["config"]["validation_specimens"]
    return write_weights(to or FOLDER / "light_field", halved, info, CARDS / card, **values)


def read_run(
    folder: str | Path,
    config: Any,
    snapshot: str | Path | None,
    model: torch.nn.Module,
    name: str,
    kind: str,
    architecture: dict[str, Any],
    command: str | None = None,
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Load a snapshot into `model`; return its tensors and the record of its training.

    `command` is the one that trained it, if that is not named like the `kind`.
    """
    snapshot = snapshot or Path(folder) / "best.safetensors"
    state, header = load_state(snapshot)
    restore(model, state, str(snapshot))

    def plain(settings: Any) -> Any:
        """Without the settings that affect only the speed."""
        engine = dataclasses.replace(settings.engine, minutes=None, threads=1)
        return dataclasses.replace(settings, engine=engine)

    command = command or kind
    committed = (
        path.stem
        for path in sorted(CONFIGS.rglob(f"{command}*.json"))
        if plain(load_config(path, type(config))) == plain(config)
    )
    # any other configuration is spelled out in the JSON of the weights
    run = f"{command} --config {next(committed, 'config.json')} --out RUN"
    record = _read(Path(folder), "checkpoint.json")
    version = name.rpartition("-")[2]
    return state, {
        "name": name,
        "version": version if version.isdigit() else "1",
        "kind": kind,
        "architecture": architecture,
        # without those that the validation could not determine
        "metrics": {k: v for k, v in header.get("scores", {}).items() if math.isfinite(v)},
        "config": dataclasses.asdict(config),
        "command": f"python -m benchmarks training {run}",
        "training": {
            "steps": record["step"],
            "planned": config.engine.steps,
            "seconds": round(record["seconds"], 1),
            "snapshot": header.get("step", record["step"]),
            "threads": config.engine.threads,
            "device": "graphics card" if torch.cuda.is_available() else platform.machine(),
            "torch": torch.__version__,
        },
    }


def _checked_path(to: str | Path | None, name: str, kind: str) -> Path:
    """Return the file of exported weights, if neither they nor their card replace another file."""
    path = Path(to or FOLDER) / f"{name}.safetensors"
    check_target(path, kind)
    card = path.with_suffix(".md")
    if card.exists() and not path.with_suffix(".json").exists():
        raise ValueError(f"The model card would replace {card}: give the weights another name.")
    return path


def write_weights(
    to: str | Path | None, state: dict, info: dict, card: Path | None = None, /, **values: Any
) -> Path:
    """Write weights, what is known about them, and a model card, by default that of their kind."""
    path = save_weights(_checked_path(to, info["name"], info["kind"]), state, info)
    info = read_info(path, info["kind"])
    statistics = ("running_mean", "running_var", "num_batches_tracked")
    shapes = [v for k, v in info["tensors"].items() if not k.endswith(statistics)]
    rows = [f"| {name} | {value:.3f} |" for name, value in info["metrics"].items()]
    known = {
        **info,
        **info["training"],
        "architecture": json.dumps(info["architecture"]),
        "parameters": sum(math.prod(shape) for shape in shapes),
        "minutes": f"{info['training']['seconds'] / 60:.0f}",
        "scores": "\n".join(["| score | value |", "|---|---|", *rows]),
    }
    card = card or CARDS / f"{info['kind']}.md"
    text = Template(card.read_text(encoding="utf-8")).substitute(known | values)
    write_file(path.with_suffix(".md"), text)
    return path


def _read(folder: Path, name: str) -> dict[str, Any]:
    """Read a JSON file of a run."""
    if not (folder / name).is_file():
        raise ValueError(f"{folder} has no {name}: give the --out of a training.")
    return json.loads((folder / name).read_text(encoding="utf-8"))
