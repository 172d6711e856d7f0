"""Work on several views at once."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import copy_context
from functools import cache
from threading import Lock
from typing import Any

import numba
from threadpoolctl import ThreadpoolController

_lock = Lock()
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


def in_threads[Item, Result](
    function: Callable[[Item], Result], items: Iterable[Item]
) -> list[Result]:
    """Apply a function to items, as many at once as numba may use threads."""
    items = list(items)
    n_threads = min(thread_count(), len(items))
    if n_threads < 2:
        return [function(item) for item in items]
    context = copy_context()  # in which the running step collects its doubts
    with shared_threads(n_threads), ThreadPoolExecutor(n_threads) as pool:
        return list(pool.map(lambda item: context.copy().run(function, item), items))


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
