"""Work on several views at once."""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import copy_context
from functools import cache
from threading import Lock, get_ident
from typing import Any, Generic, TypeVar

import numba
from threadpoolctl import ThreadpoolController

Item = TypeVar("Item")
Result = TypeVar("Result")

_lock = Lock()
_busy: set[int] = set()  # the threads that take up a core
# The number of torch's threads before any share was taken, once for each who has one now.
_before: list[int] = []
# What gives BLAS its threads back, once for each who limits them now.
_blas_limits: list[Any] = []


def thread_count() -> int:
    """Return how many threads numba may use, and leave those of PyTorch as the user set them."""
    torch = sys.modules.get("torch")
    before = None if torch is None else torch.get_num_threads()
    count = numba.get_num_threads()  # its first call resets those of OpenMP (numba issue 9387)
    if torch is not None and torch.get_num_threads() != before:
        torch.set_num_threads(before)
    return count


def in_threads(function: Callable[[Item], Result], items: Iterable[Item]) -> list[Result]:
    """Apply a function to items, as many at once as numba may use threads."""
    items = list(items)
    number = min(thread_count(), len(items))
    if number < 2:
        return [function(item) for item in items]
    with shared_threads(number):
        return _Team(function, items).run()


class _Team(Generic[Item, Result]):
    """The calling thread works through some items, and each core that falls idle joins it.

    So a nested loop starts no threads while an outer one keeps all cores busy.
    """

    def __init__(self, function: Callable[[Item], Result], items: list[Item]) -> None:
        self._function, self._waiting = function, deque(enumerate(items))
        self._n_cores = thread_count()
        self._results: dict[int, Result] = {}
        self._helpers: list[Future] = []
        self._pool = ThreadPoolExecutor(self._n_cores)

    def run(self) -> list[Result]:
        with self._pool, counted_as(is_busy=True):
            self._work()
            with counted_as(is_busy=False):
                for helper in self._helpers:  # the list may still grow
                    helper.result()
        return [self._results[number] for number in range(len(self._results))]

    def _work(self) -> None:
        try:
            while (taken := self._take()) is not None:
                number, item = taken
                self._results[number] = self._function(item)
        finally:
            with _lock:
                self._waiting.clear()  # after an error, the others stop too

    def _take(self) -> tuple[int, Item] | None:
        with _lock:
            taken = self._waiting.popleft() if self._waiting else None
            if self._waiting and len(_busy) < self._n_cores:
                self._helpers.append(self._pool.submit(copy_context().run, self._help))
            return taken

    def _help(self) -> None:
        with counted_as(is_busy=True):
            self._work()


@contextmanager
def counted_as(is_busy: bool) -> Iterator[None]:
    """Tell the loops of `in_threads` whether the calling thread takes up a core during a block."""
    thread = get_ident()
    was_busy = thread in _busy
    (_busy.add if is_busy else _busy.discard)(thread)
    try:
        yield
    finally:
        (_busy.add if was_busy else _busy.discard)(thread)


@contextmanager
def shared_threads(number: int) -> Iterator[None]:
    """Leave torch only its share of the threads in each of `number` threads that begin inside."""
    torch = sys.modules.get("torch")  # who has not imported it does not use it
    if torch is None:
        yield
        return
    with _lock:
        before = _before[0] if _before else torch.get_num_threads()
        _before.append(before)
        torch.set_num_threads(max(1, before // number))
    try:
        yield
    finally:
        with _lock:  # also where others go on: torch keeps the number for each thread, too
            _before.pop()
            torch.set_num_threads(before)


@contextmanager
def one_blas_thread() -> Iterator[None]:
    """Limit the linear algebra to one thread, until the last of all who ask for that is done.

    Small matrices gain nothing by more, and idle threads spin on the cores that others need.
    """
    with _lock:
        _blas_limits.append(_blas_limits[0] if _blas_limits else _blas_libraries().limit(limits=1))
    try:
        yield
    finally:
        with _lock:
            limit = _blas_limits.pop()
            if not _blas_limits:
                limit.restore_original_limits()


@cache
def _blas_libraries() -> ThreadpoolController:
    import scipy.linalg  # noqa: F401 (it brings a BLAS of its own)

    return ThreadpoolController().select(user_api="blas")
