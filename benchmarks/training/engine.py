"""The training loop that the networks share: batches, steps, checkpoints, curves."""

from __future__ import annotations

import copy
import dataclasses
import json
import logging
import math
import shutil
import signal
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numba
import pandas as pd
import torch
from safetensors import safe_open
from safetensors.torch import load_file, save_file

from benchmarks.training.config import EngineSettings, read_config
from hyperspy_stereo.files.writing import replacing, write_file
from hyperspy_stereo.neural.device import working_precision

LOGGER = logging.getLogger(__name__)
Batch = Mapping[str, Any]
CHECKPOINT = "checkpoint.json"
#: What a checkpoint records besides settings and tensors.
RECORDED = ("step", "seconds", "best_step", "best_score", "sums", "counted")
#: Settings that may change when a run is resumed.
FREE = ("minutes", "checkpoint_seconds", "workers", "threads", "log_every")


@dataclass(frozen=True)
class TrainingResult:
    """How a run ended.

    Attributes
    ----------
    step, seconds : int, float
        Steps done and training time, summed over all calls.
    reason : str
        "finished", "time" (the limit `minutes`) or "stopped" (SIGTERM or Ctrl-C).
    best_step, best_score : int, float
        Step and score of the snapshot in ``best.safetensors``; NaN if nothing was validated.
    """

    step: int
    seconds: float
    reason: str
    best_step: int
    best_score: float


def train[Model: torch.nn.Module](
    model: Model,
    batch: Callable[[int], Batch],
    loss: Callable[[Model, Batch], Mapping[str, torch.Tensor]],
    settings: EngineSettings,
    out: str | Path,
    *,
    validate: Callable[[Model], Mapping[str, float]] | None = None,
    resume: bool = False,
    optimizer: Callable[..., torch.optim.Optimizer] = torch.optim.AdamW,
) -> TrainingResult:
    """Train a network and leave checkpoints, snapshots, a log and curves in a folder.

    Parameters
    ----------
    model : Module
        Freshly initialised; call ``torch.manual_seed(settings.seed)`` before you build it.
    batch : callable
        ``batch(step)`` returns a dict of numpy arrays or tensors. It must depend on the step
        only (``np.random.default_rng([seed, step])``), because a resumed run asks for the next
        steps, and several processes may prepare them; with ``workers`` above 0 it must be
        picklable, such as an instance of a class at module level with ``__call__``.
    loss : callable
        ``loss(model, batch)`` returns a dict of scalar tensors: "loss", which is minimised, and
        any parts to log. It runs inside autocast: call ``.float()`` on what the network returns.
        The batch's tensors are on the model's device.
    settings : EngineSettings
        Length, rates, limits.
    out : str or Path
        Folder of the run; made if needed. It receives ``log.csv`` (step, seconds,
        learning_rate, parts of the loss, scores), ``curves.png``,
        ``snapshots/step_000500.safetensors`` (averaged weights at each validation),
        ``best.safetensors`` and the checkpoint.
    validate : callable, optional
        ``validate(average)`` returns a dict of scores of the averaged network, which is in
        evaluation mode; gradients are off and the random numbers of training are left alone.
        Called every `validate_every` steps and at the end.
    resume : bool
        Resume from the checkpoint in `out`. At one thread the weights are the same, bit for bit,
        as those of a run that was never interrupted.
    optimizer : callable
        Class of the optimizer; it is given the parameters, `lr` and `weight_decay`.

    Raises
    ------
    ValueError
        If the folder holds another run, there is nothing to resume, or the loss is not finite.

    Examples
    --------
    >>> import tempfile
    >>> def loss(model, batch):
    ...     return {"loss": model(batch["x"]).float().square().mean()}
    >>> model, settings = torch.nn.Linear(1, 1), EngineSettings(steps=3)
    >>> with tempfile.TemporaryDirectory() as out:
    ...     train(model, lambda step: {"x": torch.ones(8, 1)}, loss, settings, out).reason
    'finished'
    """
    out = Path(out)
    if not resume:
        check_folder(settings, out, resume=False)
    (out / "snapshots").mkdir(parents=True, exist_ok=True)
    threads_before = torch.get_num_threads()
    torch.set_num_threads(settings.threads)
    try:
        with _stop_signal() as stop:
            run = _Run(model, loss, validate, settings, out, optimizer)
            torch.manual_seed(settings.seed)  # of dropout; whatever was drawn before
            if resume:
                run.load()
            limit = math.inf if settings.minutes is None else 60 * settings.minutes
            began = saved = time.monotonic()
            before, reason = run.seconds, "finished"
            for data in prepared(batch, run.step, settings):
                run.advance(data)
                run.seconds = before + time.monotonic() - began
                due = run.step % settings.validate_every == 0 or run.step == settings.steps
                if due or run.step % settings.log_every == 0:
                    run.log(run.snapshot() if due else {})
                    run.seconds = before + time.monotonic() - began
                if stop.is_set() or time.monotonic() - began > limit:
                    reason = "stopped" if stop.is_set() else "time"
                    break
                if time.monotonic() - saved > settings.checkpoint_seconds:
                    run.save()
                    saved = time.monotonic()
            if reason == "time" and run.step % settings.validate_every:
                run.log(run.snapshot())
            run.save()
    finally:
        torch.set_num_threads(threads_before)
    LOGGER.info("%s after %d steps, %.0f s", reason, run.step, run.seconds)
    reason = reason if run.step < settings.steps else "finished"
    return TrainingResult(run.step, run.seconds, reason, run.best_step, run.best_score)


class _Run:
    """The network, its average and all that changes from step to step."""

    def __init__(
        self,
        model: torch.nn.Module,
        loss: Callable,
        validate: Callable | None,
        settings: EngineSettings,
        out: Path,
        optimizer: Callable[..., torch.optim.Optimizer],
    ) -> None:
        self.device = torch.device("cuda" if torch.cuda.is_available() else "cpu")
        self.model = model.to(self.device)
        for parameter in model.parameters():
            if parameter.ndim == 4:  # of 2-D convolutions
                parameter.data = parameter.data.contiguous(memory_format=torch.channels_last)
        self.loss, self.validate, self.settings, self.out = loss, validate, settings, out
        self.average = copy.deepcopy(model).eval().requires_grad_(False)
        groups: list[dict[str, Any]] = [
            {"params": [p for p in model.parameters() if p.ndim > 1]},
            {"params": [p for p in model.parameters() if p.ndim <= 1], "weight_decay": 0.0},
        ]
        self.optimizer = optimizer(
            [group for group in groups if group["params"]],
            lr=settings.learning_rate,
            weight_decay=settings.weight_decay,
        )
        self.step, self.seconds, self.best_step, self.best_score = 0, 0.0, 0, math.nan
        self.rows: list[dict[Any, Any]] = []  # of the log
        self.sums: dict[str, float] = {}  # of the parts of the loss since the last row
        self.counted = 0  # steps in the sums

    def parts(self) -> Iterator[tuple[str, Any]]:
        """The modules, and the optimizer's state of each parameter, by their names in a file."""
        yield from (("model.", self.model), ("average.", self.average))
        parameters = (p for group in self.optimizer.param_groups for p in group["params"])
        yield from ((f"optimizer.{number}.", p) for number, p in enumerate(parameters))

    def save(self) -> None:
        """Write all that a run needs to continue as if it had never stopped."""
        tensors = {"random.cpu": torch.get_rng_state()}
        if torch.cuda.is_available():
            tensors["random.cuda"] = torch.cuda.get_rng_state()
        for prefix, part in self.parts():
            module = isinstance(part, torch.nn.Module)
            state = part.state_dict() if module else self.optimizer.state.get(part, {})
            tensors |= {prefix + name: torch.as_tensor(value) for name, value in state.items()}
        # a name of its own, so that the file that the JSON names is never written to
        name = f"checkpoint_{self.step:06d}.safetensors"
        save_state(self.out / name, tensors)
        record = {key: getattr(self, key) for key in RECORDED}
        record["best_score"] = None if math.isnan(self.best_score) else self.best_score
        record |= {"settings": dataclasses.asdict(self.settings), "tensors": name}
        write_file(self.out / CHECKPOINT, json.dumps(record, indent=2) + "\n")
        for old in self.out.glob("checkpoint_*"):
            if old.name != name:
                old.unlink()
        for unfinished in self.out.glob(".*.part"):  # of a run that was killed while it saved
            shutil.rmtree(unfinished)

    def load(self) -> None:
        """Go back to the saved state; rows logged after it are dropped."""
        if not (self.out / CHECKPOINT).is_file():
            raise ValueError(f"{self.out} contains no checkpoint: start the run without --resume.")
        record = json.loads((self.out / CHECKPOINT).read_text(encoding="utf-8"))
        known = {k: v for k, v in record["settings"].items() if hasattr(self.settings, k)}
        before = dataclasses.replace(self.settings, **known)
        _refuse_changes(before, self.settings, self.out, "engine.")
        tensors, _ = load_state(self.out / record["tensors"])
        for prefix, part in self.parts():
            state = {k.removeprefix(prefix): v for k, v in tensors.items() if k.startswith(prefix)}
            if isinstance(part, torch.nn.Module):
                try:
                    part.load_state_dict(state)
                except RuntimeError as error:
                    raise ValueError(
                        f"{self.out} was trained with another network: build the one that it "
                        "began with."
                    ) from error
                continue
            for name, saved in state.items():
                if saved.shape == part.shape:  # moments take the parameter's memory format
                    saved = torch.empty_like(part, requires_grad=False).copy_(saved)
                self.optimizer.state[part][name] = saved
        torch.set_rng_state(tensors["random.cpu"])
        if "random.cuda" in tensors and torch.cuda.is_available():
            torch.cuda.set_rng_state(tensors["random.cuda"])
        for name in RECORDED:
            setattr(self, name, record[name])
        self.best_score = math.nan if self.best_score is None else self.best_score
        if (self.out / "log.csv").is_file():
            log = pd.read_csv(self.out / "log.csv", float_precision="round_trip")
            self.rows = log[log["step"] <= self.step].to_dict("records")

    def advance(self, batch: Batch) -> None:
        """Do one step."""
        settings = self.settings
        for group in self.optimizer.param_groups:
            group["lr"] = learning_rate(self.step, settings)
        data = {}
        for name, value in batch.items():
            value = torch.as_tensor(value).to(self.device, non_blocking=True)
            is_image = value.ndim == 4 and value.is_floating_point()
            data[name] = value.contiguous(memory_format=torch.channels_last) if is_image else value
        self.model.train()
        self.optimizer.zero_grad(set_to_none=True)
        kind = self.device.type
        fast = settings.bf16 and working_precision(kind) == torch.bfloat16
        with torch.autocast(kind, torch.bfloat16, enabled=fast):
            parts = self.loss(self.model, data)
        value = float(parts["loss"].detach())
        if not math.isfinite(value):
            raise ValueError(
                f"the loss is {value} at step {self.step}: lower engine.learning_rate, or look for "
                "values that are not finite in the data. The last checkpoint is still there."
            )
        parts["loss"].backward()
        torch.nn.utils.clip_grad_norm_(self.model.parameters(), settings.clip)
        self.optimizer.step()
        decay = min(settings.ema, (1 + self.step) / (10 + self.step))
        now = self.model.state_dict()
        with torch.no_grad():
            for name, mean in self.average.state_dict().items():
                if mean.is_floating_point():
                    mean.lerp_(now[name], 1 - decay)
                else:  # counters of norms
                    mean.copy_(now[name])
        self.step += 1
        for name, part in parts.items():
            self.sums[name] = self.sums.get(name, 0.0) + float(part.detach())
        self.counted += 1

    def snapshot(self) -> dict[str, float]:
        """Keep the averaged weights, score them, and remember them if they are the best."""
        path = self.out / "snapshots" / f"step_{self.step:06d}.safetensors"
        scores: dict[str, float] = {}
        if self.validate is not None:
            with torch.random.fork_rng(), torch.no_grad():
                self.average.eval()
                scores = {name: float(value) for name, value in self.validate(self.average).items()}
        select = self.settings.select
        if select and scores and select not in scores:
            raise ValueError(
                f"engine.select is {select!r}, but the validation gives {', '.join(scores)}."
            )
        save_state(path, self.average.state_dict(), step=self.step, scores=scores)
        score = scores.get(select, math.nan)
        if not select or not scores or not score <= self.best_score:  # the first beats NaN
            self.best_step, self.best_score = self.step, score
            write_file(self.out / "best.safetensors", path.read_bytes())
        return scores

    def log(self, scores: Mapping[str, float]) -> None:
        """Add a row to the log; draw the curves when there are new scores."""
        parts = {name: value / max(self.counted, 1) for name, value in self.sums.items()}
        rate = learning_rate(self.step - 1, self.settings)
        row = {"step": self.step, "seconds": round(self.seconds, 1), "learning_rate": rate}
        row |= {**parts, **scores}
        self.rows.append(row)
        self.sums, self.counted = {}, 0
        log = pd.DataFrame(self.rows)
        write_file(self.out / "log.csv", log.to_csv(index=False, lineterminator="\n"))
        LOGGER.info("%s", ", ".join(f"{name} {value:.4g}" for name, value in row.items()))
        if scores or self.step == self.settings.steps:
            log = log.set_index("step").drop(columns=["seconds", "learning_rate"])
            draw_curves(log[list(parts)], log.drop(columns=list(parts)), self.out / "curves.png")


def learning_rate(step: int, settings: EngineSettings) -> float:
    """Return the learning rate of a step: a linear warm-up, then half a cosine."""
    if step < settings.warmup:
        return settings.learning_rate * (step + 1) / settings.warmup
    passed = (step - settings.warmup) / max(settings.steps - settings.warmup, 1)
    fall = 0.5 * (1 + math.cos(math.pi * min(passed, 1.0)))
    return settings.learning_rate * (settings.final_share + (1 - settings.final_share) * fall)


def draw_curves(losses: pd.DataFrame, scores: pd.DataFrame, picture: Path) -> None:
    """Draw the parts of the loss, and the validation scores, against the step (the index)."""
    from matplotlib.figure import Figure  # not pyplot, which keeps figures and asks for a display

    figure = Figure(figsize=(10, 4), layout="constrained")
    left, right = figure.subplots(1, 2)
    for axes, curves in ((left, losses), (right, scores)):
        for name, values in curves.items():
            known = values.dropna()
            axes.plot(known.index, known, label=name, marker="." if len(known) < 40 else None)
        axes.set_xlabel("step")
        axes.grid(alpha=0.3)
        if len(curves.columns):
            axes.legend(fontsize=7)
    left.set(ylabel="loss", yscale="log")
    right.set_ylabel("validation score")
    with replacing(picture) as temporary:
        figure.savefig(temporary, dpi=110)


def prepared[Item](
    batch: Callable[[int], Item], first: int, settings: EngineSettings
) -> Iterator[Item]:
    """Return the batches of the remaining steps, prepared ahead where there are workers."""
    steps: Any = range(first, settings.steps)
    if settings.workers == 0:
        return map(batch, steps)
    make: Any = batch
    loader: torch.utils.data.DataLoader = torch.utils.data.DataLoader(
        steps,
        collate_fn=make,  # called for each step
        batch_size=None,
        num_workers=settings.workers,
        prefetch_factor=4,
        # a fork would copy the locks of torch's and numba's threads in whatever state they are
        multiprocessing_context="spawn",
        # its own generator: the loader draws a seed, which must not move that of training
        generator=torch.Generator(),
        worker_init_fn=_start_worker,
    )
    return iter(loader)


def _start_worker(worker: int) -> None:
    """Leave signals to the training process, and use one thread per worker."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    numba.set_num_threads(1)
    torch.set_num_threads(1)


@contextmanager
def _stop_signal() -> Iterator[threading.Event]:
    """Yield an event that SIGTERM and Ctrl-C set; outside the main thread it is never set."""
    event = threading.Event()
    if threading.current_thread() is not threading.main_thread():
        yield event
        return
    before = {
        kind: signal.signal(kind, lambda *_: event.set())
        for kind in (signal.SIGTERM, signal.SIGINT)
    }
    try:
        yield event
    finally:
        for kind, handler in before.items():
            signal.signal(kind, handler)


def save_state(path: str | Path, state: Mapping[str, torch.Tensor], **info: Any) -> None:
    """Write tensors to a safetensors file."""
    tensors = {name: value.detach().cpu().contiguous() for name, value in state.items()}
    with replacing(path) as temporary:
        save_file(tensors, temporary, {name: json.dumps(value) for name, value in info.items()})


def load_state(path: str | Path) -> tuple[dict[str, torch.Tensor], dict[str, Any]]:
    """Read a file of `save_state`: its tensors and what its header says."""
    if not Path(path).is_file():
        raise ValueError(f"there is no file {path}: train first, or give a snapshot of a run.")
    with safe_open(path, "pt") as file:
        header = file.metadata() or {}
    # Copies, as Windows cannot delete or replace a file that tensors are still mapped from.
    tensors = {name: tensor.clone() for name, tensor in load_file(path).items()}
    return tensors, {name: json.loads(value) for name, value in header.items()}


def check_folder(config: Any, out: str | Path, resume: bool) -> None:
    """Refuse a folder that a run of this configuration may not write to."""
    out = Path(out)
    if resume:
        _refuse_changes(read_config(out / "config.json", type(config)), config, out)
    elif (out / CHECKPOINT).exists():
        raise ValueError(
            f"{out} contains a run: add --resume to continue it, or give another folder."
        )
    elif out.exists() and not out.is_dir():
        raise ValueError(f"{out} is a file: give a folder for the run, which is made if needed.")
    elif not (out / "snapshots").is_dir():  # no run has begun there, so these are not its files
        patterns = ("log.csv", "curves.png", "best.safetensors", "checkpoint_*")
        if others := [path.name for pattern in patterns for path in out.glob(pattern)]:
            raise ValueError(f"A run would replace {others[0]} in {out}: give another folder.")


def _refuse_changes(before: Any, now: Any, out: Path, where: str = "") -> None:
    """Raise for the first setting that is not what the run in a folder began with."""
    for name in (field.name for field in dataclasses.fields(now)):
        old, new = getattr(before, name), getattr(now, name)
        if dataclasses.is_dataclass(new):
            _refuse_changes(old, new, out, f"{where}{name}.")
        elif name not in FREE and old != new:
            raise ValueError(
                f"{where}{name} is {new}, but the run in {out} began with {old}: restore it to "
                "resume, or give another folder to start again."
            )
