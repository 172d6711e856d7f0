"""One progress bar for a job of several stages, and a clock for long steps that have no bar."""

from __future__ import annotations

import gc
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import ContextVar, copy_context
from itertools import accumulate
from threading import Event, Thread
from typing import Any, TextIO, TypeVar

from numba.core import event
from tqdm import tqdm

Item = TypeVar("Item")
BAR_FORMAT = "{desc:<28}{percentage:3.0f} % |{bar:24}| {elapsed}"
ESTIMATING_FORMAT = BAR_FORMAT + ", about {remaining} left"
MIN_ESTIMATING_FRACTION = 0.2  # of a job; before that, imports and compiling decide its pace
REDRAW_SECONDS = 0.5
COMPILING = "Compiling (first call only)"
DELAY_SECONDS = 2.0  # before a loop that is no part of a job shows its own bar
DASK_BAR_CHARACTERS = 72
CLOCK_DELAY_SECONDS = 1.5  # before a step that has no bar shows a clock
OBJECTS_PER_COLLECTION = 200_000  # new objects between two searches for garbage

_running: ContextVar[Stages | None] = ContextVar("stages", default=None)
_watcher: ContextVar[Callable[[str, float], None] | None] = ContextVar("watcher", default=None)
_has_clock: ContextVar[bool] = ContextVar("has_clock", default=False)
_dask_draws = Event()


def is_live(stream: TextIO | None) -> bool:
    """Return whether a stream is a terminal or a notebook; logs and pipes keep every redrawing."""
    is_terminal = getattr(stream, "isatty", lambda: False)
    return _is_notebook(stream) or is_terminal()


def _is_notebook(stream: TextIO | None) -> bool:
    return hasattr(stream, "parent_header")


class Stages:
    """The bar of a job, which names the stage that is running.

    With the relative `durations` of the stages, it also estimates the time that is left.
    """

    def __init__(
        self, names: Sequence[str], show: bool, durations: Sequence[float] | None = None
    ) -> None:
        self._names, self._stage, self._done = names, 0, 0.0
        self._starts = [0.0, *accumulate(durations or [1.0] * len(names))]
        self._has_durations = durations is not None
        self._watch = _watcher.get()
        self._activities: set[str] = set()  # that the bar has named
        # Notebooks show the standard error in red, as if something had failed.
        self._bar = tqdm(
            total=self._starts[-1],
            desc=names[0],
            bar_format=BAR_FORMAT,
            file=sys.stdout,
            disable=not show,
            smoothing=0,
        )

    def begin(self, name: str) -> None:
        """Go on to the stage of a name."""
        self._stage = self._names.index(name)
        self._bar.n = self._done = self._starts[self._stage]
        self.describe()

    def advance(self, fraction: float) -> None:
        """Show that a fraction of the running stage is done, unless more was shown already."""
        start, stop = self._starts[self._stage : self._stage + 2]
        self._bar.n = self._done = max(min(start + fraction * (stop - start), stop), self._done)
        if self._has_durations and self._done > MIN_ESTIMATING_FRACTION * self._starts[-1]:
            self._bar.bar_format = ESTIMATING_FORMAT
        self._tell_watcher(self._names[self._stage])

    def describe(self, activity: str | None = None) -> None:
        """Name what is going on; by default that is the running stage."""
        activity = activity or self._names[self._stage]
        # A log gets the bar once for each stage, and not twice for each compiled function.
        is_news = is_live(sys.stdout) or activity not in self._activities
        self._activities.add(activity)
        self._bar.set_description_str(activity, refresh=is_news)
        self._tell_watcher(activity)

    def _tell_watcher(self, activity: str) -> None:
        if self._watch is not None:
            self._watch(activity, self._done / self._starts[-1])


@contextmanager
def _redrawing(draw: Callable[[], object]) -> Iterator[None]:
    """Call a function regularly, also while one long step gives no news."""
    has_ended = Event()

    def redraw() -> None:
        while not has_ended.wait(REDRAW_SECONDS):
            draw()

    clock = Thread(target=copy_context().run, args=[redraw], daemon=True)
    clock.start()
    try:
        yield
    finally:
        has_ended.set()
        clock.join()


@contextmanager
def seldom_collecting_garbage() -> Iterator[None]:
    """Save the seconds that Python spends on searching the objects of libraries for garbage."""
    thresholds = gc.get_threshold()
    if not 0 < thresholds[0] < OBJECTS_PER_COLLECTION:  # as an enclosing job or the user has set it
        yield
        return
    gc.set_threshold(OBJECTS_PER_COLLECTION)
    try:
        yield
    finally:
        gc.set_threshold(*thresholds)


@contextmanager
def running_clock(activity: str, show: bool = True) -> Iterator[None]:
    """Name a step that takes long, with its seconds so far, on a line that is erased at its end.

    The clock gives way to any progress bar, and to the clock of an enclosing step. It runs only in
    a terminal or a notebook.
    """
    # The output of a script may be its result, but notebooks show the standard error in red.
    stream = sys.stdout if _is_notebook(sys.stdout) else sys.stderr
    if not show or _has_clock.get() or _running.get() is not None:
        with seldom_collecting_garbage():
            yield
        return
    start = time.monotonic()
    text = ""
    compiling: list[str] = []  # the library whose function numba compiles, if any

    def note(library: str | None) -> None:
        compiling[:] = [library] if library else []

    def draw() -> None:
        nonlocal text
        seconds = time.monotonic() - start
        if seconds < CLOCK_DELAY_SECONDS or _dask_draws.is_set():
            return
        if bars := _find_drawn_bars():
            bars[0].refresh()
        else:
            remark = "".join(f", compiling {name} (first call only)" for name in compiling)
            text = f"{activity} ... {seconds:.0f} s{remark}".ljust(len(text))
            print(text, end="\r", file=stream, flush=True)

    token = _has_clock.set(True)
    redrawing = _redrawing(draw) if is_live(stream) else nullcontext()
    try:
        with redrawing, _watching_compiler(note), seldom_collecting_garbage():
            yield
    finally:
        _has_clock.reset(token)
        if text:
            print(" " * len(text), end="\r", file=stream, flush=True)


def _find_drawn_bars() -> list[tqdm]:
    """Return the open bars of tqdm, without those that have not appeared yet."""
    with tqdm.get_lock():
        bars = [bar for bar in getattr(tqdm, "_instances", ()) if hasattr(bar, "start_t")]
    return [bar for bar in bars if bar.last_print_t >= bar.start_t + bar.delay]


class _WhileCompiling(event.Listener):
    """Says when a job waits for numba, which compiles one function and its parts at a time."""

    def __init__(self, describe: Callable[[str | None], None]) -> None:
        self._describe = describe
        self._depth = 0
        self._was_collecting = False

    def on_start(self, compilation: event.Event) -> None:
        self._depth += 1
        if self._depth == 1:
            function = getattr(compilation.data.get("dispatcher"), "py_func", None)
            module = getattr(function, "__module__", None) or "numba"
            self._describe(module.partition(".")[0])
            # Its many small objects would have all those of PyTorch and HyperSpy searched again.
            self._was_collecting = gc.isenabled()
            gc.disable()

    def on_end(self, _: event.Event) -> None:
        self._depth = max(self._depth - 1, 0)  # another thread may have begun before the job
        if self._depth == 0:
            self.let_collect()
            self._describe(None)

    def let_collect(self) -> None:
        """Let the garbage collector run again, if this has stopped it."""
        if self._was_collecting:
            self._was_collecting = False
            gc.enable()


@contextmanager
def _watching_compiler(describe: Callable[[str | None], None]) -> Iterator[None]:
    """Pause the garbage collector whenever numba compiles, and `describe` whose code that is.

    It is told the name of a package, and None at the end.
    """
    listener = _WhileCompiling(describe)
    try:
        with event.install_listener("numba:compile", listener):
            yield
    finally:
        listener.let_collect()


@contextmanager
def stages(
    names: Sequence[str], result: str, show: bool, durations: Sequence[float] | None = None
) -> Iterator[Stages]:
    """Show a bar for the stages of some names, which ends with the name of their `result`."""
    job = Stages(names, show, durations)
    token = _running.set(job)
    redrawing = _redrawing(job._bar.refresh) if show and is_live(sys.stdout) else nullcontext()
    try:
        watching = _watching_compiler(lambda name: job.describe(name and COMPILING))
        with watching, redrawing, seldom_collecting_garbage():
            yield job
        job._bar.n = job._starts[-1]
        job._bar.bar_format = BAR_FORMAT
        job._bar.set_description_str(result, refresh=False)
    finally:
        _running.reset(token)
        job._bar.close()


@contextmanager
def watched_by(watch: Callable[[str, float], None]) -> Iterator[None]:
    """Call a function with the stage and the finished fraction of the jobs that run meanwhile."""
    token = _watcher.set(watch)
    try:
        yield
    finally:
        _watcher.reset(token)


def counted(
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


class _ErasingOutput:
    """The standard output for a bar, whose row is erased where the bar would end it."""

    def write(self, text: str) -> None:
        sys.stdout.write(text.replace("\n", f"\r{' ' * DASK_BAR_CHARACTERS}\r"))

    def flush(self) -> None:
        sys.stdout.flush()


@contextmanager
def dask_bar(delay: float) -> Iterator[None]:
    """Show dask's own bar during each computation that takes longer than a `delay` in seconds."""
    from dask.callbacks import Callback
    from dask.diagnostics import ProgressBar

    pausing_clock = Callback(
        start=lambda _: _dask_draws.set(), finish=lambda *_: _dask_draws.clear()
    )
    with ProgressBar(minimum=delay, out=_ErasingOutput()), pausing_clock:
        yield


def following_dask() -> AbstractContextManager | None:
    """Return a context in which dask advances the bar of the running job; None without one."""
    from dask.callbacks import Callback

    job = _running.get()
    if job is None:
        return None

    def after_task(key: Any, result: Any, graph: Any, state: dict, worker: Any) -> None:
        n_done = len(state["finished"])
        n_left = sum(len(state[name]) for name in ("ready", "waiting", "running"))
        job.advance(n_done / (n_done + n_left))

    return Callback(posttask=after_task)
