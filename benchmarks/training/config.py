"""Settings of a training run, read from JSON with strict keys."""

from __future__ import annotations

import dataclasses
import difflib
import json
import types
import typing
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from hyperspy_stereo.files import kinds
from hyperspy_stereo.files.writing import write_file

if TYPE_CHECKING:
    from _typeshed import DataclassInstance


@dataclass(frozen=True)
class EngineSettings:
    """How long and how fast to train; everything that is the same for every network.

    Attributes
    ----------
    steps : int
        Length of the run; the learning rate reaches its final value there.
    learning_rate, warmup, final_share : float, int, float
        AdamW's learning rate rises linearly over `warmup` steps to `learning_rate`, and then falls
        along a cosine to `final_share` of it.
    weight_decay : float
        Applies to weights with two or more dimensions, not to biases and norms.
    ema : float
        Decay of the moving average of the weights, min(ema, (1 + step) / (10 + step)) early on.
    clip : float
        Largest norm of the gradient.
    bf16 : bool
        Compute in bfloat16 where the CPU or GPU supports it.
    threads : int
        Threads that torch may use. With 1, runs repeat bit for bit.
    workers : int
        Extra processes that prepare batches. Their number does not change the batches or the run.
    seed : int
        Seeds the initial weights, dropout and the batches.
    minutes : float or None
        Stop and save once a call has taken this long; None for no limit.
    checkpoint_seconds : float
        Time between checkpoints.
    validate_every, log_every : int
        Steps between validations, each of which keeps a snapshot of the averaged weights, and
        between rows of the log, where the loss is the mean since the previous row.
    select : str
        Name of the validation score whose largest value marks the best snapshot; if it is empty,
        the last one is the best.
    decide : str
        Without effect; the recorded configurations of shipped weights contain it.
    """

    steps: int
    learning_rate: float = 3e-3
    weight_decay: float = 1e-4
    warmup: int = 200
    final_share: float = 0.01
    ema: float = 0.997
    clip: float = 1.0
    bf16: bool = True
    threads: int = 1
    workers: int = 0
    seed: int = 0
    minutes: float | None = None
    checkpoint_seconds: float = 120.0
    validate_every: int = 500
    log_every: int = 50
    select: str = ""
    decide: str = ""

    def __post_init__(self) -> None:
        for name in ("steps", "learning_rate", "clip", "threads", "validate_every", "log_every"):
            if getattr(self, name) <= 0:
                raise ValueError(f"engine.{name} is {getattr(self, name)}, but must be above 0.")
        for name in ("weight_decay", "warmup", "workers", "checkpoint_seconds", "seed"):
            if getattr(self, name) < 0:
                raise ValueError(f"engine.{name} is {getattr(self, name)}, but must be 0 or more.")
        if not 0 <= self.ema < 1:
            raise ValueError(f"engine.ema is {self.ema}, but must be in [0, 1).")
        if not 0 <= self.final_share <= 1:
            raise ValueError(f"engine.final_share is {self.final_share}, but must be in [0, 1].")
        if self.minutes is not None and self.minutes <= 0:
            raise ValueError(f"engine.minutes is {self.minutes}: give minutes above 0, or null.")


def read_config[T: "DataclassInstance"](file: Path, kind: type[T]) -> T:
    """Read the dataclass `kind` from a JSON file; refuse keys and values that do not fit."""
    try:
        values = json.loads(file.read_bytes())  # accepts byte-order marks, too
    except (UnicodeDecodeError, json.JSONDecodeError) as error:
        raise ValueError(f"{file.name} is not JSON: {error}.") from error
    return config_from(values, kind)


def save_config(config: Any, path: str | Path) -> None:
    """Write a configuration as JSON, every value spelled out; its folder is made if needed."""
    kinds.TRAINING_CONFIG.check_target(path, makes_folder=True)
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    text = json.dumps(dataclasses.asdict(config), indent=2) + "\n"
    write_file(path, text)


def config_from[T: "DataclassInstance"](values: Any, kind: type[T], where: str = "") -> T:
    """Build a dataclass from plain JSON values; nested dataclasses too."""
    subject = where or "the configuration"
    if not isinstance(values, dict):
        raise ValueError(f"{subject} is {values!r}, but must be an object with keys.")
    hints = typing.get_type_hints(kind)
    fields = {field.name: field for field in dataclasses.fields(kind) if field.init}
    for key in values:
        if key not in fields:
            near = difflib.get_close_matches(key, fields, n=1)
            advice = f"did you mean {near[0]}?" if near else f"known are {', '.join(fields)}."
            raise ValueError(f"{subject} has an unknown key {key!r}: {advice}")
    missing = [
        name
        for name, field in fields.items()
        if name not in values
        and field.default is dataclasses.MISSING
        and field.default_factory is dataclasses.MISSING
    ]
    if missing:
        raise ValueError(f"{subject} lacks {', '.join(missing)}: add {missing[0]} to it.")
    prefix = f"{where}." if where else ""
    parsed = {key: _value(value, hints[key], prefix + key) for key, value in values.items()}
    return kind(**parsed)


def _value(value: Any, hint: Any, where: str) -> Any:
    """Check one value against its annotation."""
    origin, inner = typing.get_origin(hint), typing.get_args(hint)
    if origin in (types.UnionType, typing.Union):
        if value is None and types.NoneType in inner:
            return None
        return _value(value, next(kind for kind in inner if kind is not types.NoneType), where)
    if isinstance(hint, type) and dataclasses.is_dataclass(hint):
        return config_from(value, hint, where)
    if origin is tuple and isinstance(value, list):
        if inner[-1] is Ellipsis:
            return tuple(_value(item, inner[0], where) for item in value)
        if len(inner) == len(value):
            return tuple(_value(*pair, where) for pair in zip(value, inner, strict=True))
    if origin is dict and isinstance(value, dict):
        return {key: _value(item, inner[1], f"{where}.{key}") for key, item in value.items()}
    if hint is float and isinstance(value, int | float) and not isinstance(value, bool):
        return float(value)
    if hint in (int, str, bool) and type(value) is hint:
        return value
    raise ValueError(
        f"{where} is {value!r}, but must be of type {hint if origin else hint.__name__}."
    )
