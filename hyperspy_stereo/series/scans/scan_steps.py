"""Runs the steps that concern single scans: side by side, and not again after an interruption."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import CancelledError, ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import Context
from dataclasses import dataclass, fields, is_dataclass
from threading import Event
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np
from dask.callbacks import Callback

from hyperspy_stereo.crystal.structure import Crystal
from hyperspy_stereo.crystal.text import crystal_text
from hyperspy_stereo.files.lazy_sources import file_stamps
from hyperspy_stereo.image.fingerprint import digest_of
from hyperspy_stereo.runtime.doubts import Doubt, collect_doubts
from hyperspy_stereo.runtime.progress import Stages, stages, watched_by
from hyperspy_stereo.runtime.threads import shared_threads, thread_count
from hyperspy_stereo.scan.calibration.rollback import Snapshot
from hyperspy_stereo.series.remarks import Remarks

if TYPE_CHECKING:
    from hyperspy_stereo.signals.scan import Diffraction4DStereo

MAX_AT_ONCE = 3  # scans, each of which has its light field and its U-Net in memory
N_SAMPLES = 8  # along each side: the patterns and the images that tell if a scan has been changed
WATCHED_FRACTION = 0.6  # of a step; the work that reports its progress comes first
FINISHED = "_finished_series_steps"  # an attribute of a scan, until its series succeeds


class _Finished(NamedTuple):
    """The result of a step, its doubts, and the scan as the step has left it."""

    result: Any
    doubts: list[Doubt]
    snapshot: Snapshot


@dataclass(frozen=True, eq=False)
class Step:
    """The call ``function(scan, *arguments)``, for a scan that messages call `name`."""

    scan: Diffraction4DStereo
    name: str
    function: Callable[..., Any]
    arguments: tuple

    def run(self, watch: Callable[[float], None]) -> _Finished:
        """Make the call unless it was made before; `watch` gets the fraction that is done."""
        finished, digest = self.scan.__dict__.setdefault(FINISHED, {}), self._digest()
        if digest in finished and finished[digest].snapshot.is_of(self.scan):
            finished[digest].snapshot.restore()
            return finished[digest]
        try:
            with (
                collect_doubts() as doubts,
                watched_by(lambda _, fraction: watch(WATCHED_FRACTION * fraction)),
                stages([self.name], "", False),
            ):
                result = self.function(self.scan, *self.arguments)
        except ValueError as refusal:
            return _Finished(refusal, doubts, Snapshot(self.scan))
        finished[digest] = _Finished(result, doubts, Snapshot(self.scan))
        return finished[digest]

    def _digest(self) -> str:
        """Return a text that changes with the scan, its calibration and the arguments."""
        data = self.scan.data
        if self.scan._lazy:
            of_data = data.name, file_stamps(data)
        else:
            rows, columns, height, width = np.maximum(np.array(data.shape) // N_SAMPLES, 1)
            of_data = data[::rows, ::columns], data[:, :, ::height, ::width]
        inputs = self.function.__name__, self.arguments, of_data, Snapshot(self.scan).values
        return digest_of(_leaves(inputs))


@contextmanager
def resumable(scans: Sequence[Diffraction4DStereo]) -> Iterator[None]:
    """Let the scans keep their finished steps for the next call, if a block does not succeed."""
    yield
    for scan in scans:
        scan.__dict__.pop(FINISHED, None)


def run_in_turn(step: Step, number: int, n_steps: int, job: Stages, remarks: Remarks) -> Any:
    """Return the result or the ValueError of one of the steps that make up a stage of a job."""
    with _keeping_callbacks():
        finished = Context().run(step.run, lambda done: job.advance((number + done) / n_steps))
    job.advance((number + 1) / n_steps)
    return _report(step, finished, remarks)


def run_side_by_side(steps: Sequence[Step], job: Stages, remarks: Remarks) -> list[Any]:
    """Return the result or the ValueError of each step of a stage."""
    has_scan_twice = len({id(step.scan) for step in steps}) < len(steps)
    if thread_count() < 2 or len(steps) < 2 or has_scan_twice:
        return [run_in_turn(step, n, len(steps), job, remarks) for n, step in enumerate(steps)]
    fractions, is_cancelled = np.zeros(len(steps)), Event()

    def run(number: int) -> _Finished:
        def watch(fraction: float) -> None:
            if is_cancelled.is_set():
                raise CancelledError
            fractions[number] = max(fraction, fractions[number])
            job.advance(fractions.mean())

        finished = Context().run(steps[number].run, watch)
        watch(1.0)
        return finished

    n_threads = min(len(steps), MAX_AT_ONCE)
    with _keeping_callbacks(), shared_threads(n_threads), ThreadPoolExecutor(n_threads) as pool:
        try:
            outcomes = list(pool.map(run, range(len(steps))))
        finally:
            is_cancelled.set()
    return [_report(step, each, remarks) for step, each in zip(steps, outcomes, strict=True)]


@contextmanager
def _keeping_callbacks() -> Iterator[None]:
    """Keep dask's callbacks, which threads would mix up."""
    callbacks = set(Callback.active)
    try:
        yield
    finally:
        Callback.active = callbacks


def _report(step: Step, finished: _Finished, remarks: Remarks) -> Any:
    remarks.take(finished.doubts, step.name)
    return finished.result


def _leaves(value: Any) -> Iterator[object]:
    """Yield the arrays and the plain values within any containers."""
    if isinstance(value, Crystal):
        yield crystal_text(value)
    elif is_dataclass(value):
        yield from _leaves([getattr(value, each.name) for each in fields(value)])
    elif isinstance(value, dict):
        yield from _leaves(list(value.items()))
    elif isinstance(value, np.ndarray) and value.dtype.hasobject:
        yield from _leaves(value.tolist())
    elif isinstance(value, list | tuple):
        for item in value:
            yield from _leaves(item)
    else:
        yield value
