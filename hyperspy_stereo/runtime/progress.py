"""The bars of tqdm for a job of several stages, for loops within it, and for dask."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import ContextVar
from itertools import accumulate
from typing import Any

from tqdm import tqdm

from hyperspy_stereo.runtime.garbage import seldom_collecting_garbage

BAR_FORMAT = "{desc:<28}{percentage:3.0f} % |{bar:24}| {elapsed}"
ESTIMATING_FORMAT = BAR_FORMAT + ", about {remaining} left"
MIN_ESTIMATING_FRACTION = 0.2  # of a job; before that, imports and compiling decide its pace
REDRAW_SECONDS = 0.5
DELAY_SECONDS = 2.0  # before a loop that is no part of a job shows its own bar

_running: ContextVar[Stages | None] = ContextVar("stages", default=None)
_watcher: ContextVar[Callable[[str, float], None] | None] = ContextVar("watcher", default=None)
_is_announced: ContextVar[bool] = ContextVar("is_announced", default=False)


def shows_progress(show: bool | None) -> bool:
    """Return whether to show a bar; None takes HyperSpy's preference."""
    import hyperspy.api as hs

    return bool(hs.preferences.General.show_progressbar if show is None else show)


def is_live() -> bool:
    """Return whether the output is a terminal or a notebook; a log would keep every redrawing."""
    return hasattr(sys.stdout, "parent_header") or (sys.stdout is not None and sys.stdout.isatty())


class Stages:
    """The bar of a job, which names the stage that is running.

    With the relative `durations` of the stages, it also estimates the time that is left.
    """

    def __init__(
        self, names: Sequence[str], show: bool, durations: Sequence[float] | None = None
    ) -> None:
        self._names = names
        self._stage = 0
        self._done = 0.0
        self._starts = [0.0, *accumulate(durations or [1.0] * len(names))]
        self._has_durations = durations is not None
        self._watch = _watcher.get()
        self._bar = tqdm(
            total=self._starts[-1],
            desc=names[0],
            bar_format=BAR_FORMAT,
            file=sys.stdout,  # notebooks show the standard error in red, as if something had failed
            disable=not show,
            smoothing=0,
            miniters=0,
            mininterval=REDRAW_SECONDS if is_live() else float("inf"),
        )

    def begin(self, name: str) -> None:
        """Go on to the stage of a name."""
        self._stage = self._names.index(name)
        self._done = self._starts[self._stage]
        self.advance(0.0)
        self._bar.set_description_str(name)

    def advance(self, fraction: float) -> None:
        """Show that a fraction of the running stage is done, unless more was shown already."""
        start, stop = self._starts[self._stage : self._stage + 2]
        self._bar.n = self._done = max(min(start + fraction * (stop - start), stop), self._done)
        if self._has_durations and self._done > MIN_ESTIMATING_FRACTION * self._starts[-1]:
            self._bar.bar_format = ESTIMATING_FORMAT
        self._bar.update(0)
        if self._watch is not None:
            self._watch(self._names[self._stage], self._done / self._starts[-1])


@contextmanager
def stages(
    names: Sequence[str], result: str, show: bool, durations: Sequence[float] | None = None
) -> Iterator[Stages]:
    """Show a bar for the stages of some names, which ends with the name of their `result`."""
    job = Stages(names, show, durations)
    token = _running.set(job)
    try:
        with seldom_collecting_garbage():
            yield job
        job._bar.n = job._starts[-1]
        job._bar.bar_format = BAR_FORMAT
        job._bar.set_description_str(result, refresh=False)
    finally:
        _running.reset(token)
        job._bar.close()


@contextmanager
def announce(activity: str, show: bool | None = None) -> Iterator[None]:
    """Name a step that has no bar on a row that is erased at its end, unless it is within one."""
    is_outermost = not _is_announced.get() and _running.get() is None
    text = f"{activity} ..." if is_outermost and is_live() and shows_progress(show) else ""
    token = _is_announced.set(True)
    if text:
        sys.stdout.write(text + "\r")
        sys.stdout.flush()
    try:
        with seldom_collecting_garbage():
            yield
    finally:
        _is_announced.reset(token)
        if text:
            sys.stdout.write(" " * len(text) + "\r")
            sys.stdout.flush()


@contextmanager
def watched_by(watch: Callable[[str, float], None]) -> Iterator[None]:
    """Call a function with the stage and the finished fraction of the jobs that run meanwhile."""
    token = _watcher.set(watch)
    try:
        yield
    finally:
        _watcher.reset(token)


def counted[Item](
    items: Sequence[Item], name: str, show: bool, durations: Sequence[float] | None = None
) -> Iterator[Item]:
    """Yield items, and advance the bar of the running job; without one, show a bar of a name."""
    job = _running.get()
    if job is None:
        yield from tqdm(items, name, delay=DELAY_SECONDS, disable=not show)
        return
    ends = list(accumulate(durations or [1.0] * len(items)))
    for item, end in zip(items, ends, strict=True):
        yield item
        job.advance(end / ends[-1])


def follow_dask(show: bool | None, delay: float = 1.0) -> AbstractContextManager:
    """Let dask advance the bar of the running job, or show its own after `delay` seconds."""
    from dask.callbacks import Callback
    from tqdm.dask import TqdmCallback

    job = _running.get()
    if job is None:
        if not shows_progress(show):
            return nullcontext()
        options = {"desc": "Computing", "bar_format": BAR_FORMAT, "file": sys.stdout}
        return TqdmCallback(tqdm_class=tqdm, delay=delay, leave=False, **options)

    def after_task(key: Any, result: Any, graph: Any, state: dict, worker: Any) -> None:
        n_done = len(state["finished"])
        n_left = sum(len(state[name]) for name in ("ready", "waiting", "running"))
        job.advance(n_done / (n_done + n_left))

    return Callback(posttask=after_task)
