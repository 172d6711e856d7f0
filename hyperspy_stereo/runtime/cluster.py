"""Jobs on a ``dask.distributed`` cluster, if there is one."""

from __future__ import annotations

import gc
import sys
import warnings
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from threading import Lock
from typing import Any

YOUNG_GENERATIONS = 1  # the objects of libraries are older, and slow to search

# The threads of a worker share the settings of its process.
_lock = Lock()
_running_jobs: set[object] = set()
_process_settings = ExitStack()


def active_client() -> Any:
    """Return the client that dask would use now; None if there is none, and inside a worker."""
    if "distributed" not in sys.modules:
        return None
    import dask
    from distributed import default_client
    from distributed.worker import thread_state

    if hasattr(thread_state, "key"):
        return None
    chosen = dask.config.get("scheduler", None)
    if isinstance(chosen, str) and "distributed" not in chosen:
        return None
    try:
        return default_client()
    except ValueError:
        return None


def choose_reading_scheduler(image: Any) -> str | None:
    """Return the scheduler that reads a lazy image here, unless a cluster has its data already.

    Some readers, such as that of TIFF, keep their file open, which cannot be sent to a worker.
    """
    distributed = sys.modules.get("distributed")
    return "threads" if distributed and not distributed.futures_of(image) else None


def read_locally(image: Any) -> Any:
    """Return the pixels of an image that may be lazy; see `choose_reading_scheduler`."""
    if not hasattr(image, "dask"):
        return image
    return image.compute(scheduler=choose_reading_scheduler(image))


def as_finished[Item, Result](
    function: Callable[[Item], Result], items: Iterable[Item], client: Any
) -> Iterator[tuple[int, Result | Exception]]:
    """Yield the number of each item with its result or its error, in the order in which they end.

    Each item is one task on the cluster of `client`; without one they run here, in turn.
    """
    if client is None:
        for number, item in enumerate(items):
            try:
                yield number, function(item)
            except Exception as error:
                yield number, error
            # Signals have cycles of references, and a job seldom collects its garbage.
            gc.collect(YOUNG_GENERATIONS)
        return
    from distributed import as_completed

    numbers = {
        client.submit(_on_worker, function, _Opaque(item), pure=False): number
        for number, item in enumerate(items)
    }
    try:
        for future in as_completed(numbers, loop=client.loop):
            try:
                result = future.result()
            except Exception as error:
                result = error
            number = numbers.pop(future)
            future.release()  # or it would run again when its worker stops
            yield number, result
    finally:
        client.cancel(list(numbers))


def share(value: Any, client: Any) -> Any:
    """Send a value to all workers; it stays there for as long as the returned future lives."""
    return client.scatter(_Opaque(value), broadcast=True, hash=False)


def map_with_shared[Result](
    function: Callable[..., Result], items: Iterable[Any], shared: Sequence[Any], client: Any
) -> list[Result]:
    """Return ``function(item, *values)`` for each item, with the values of some `share` calls."""
    futures = [
        client.submit(_on_worker, function, _Opaque(item), *shared, pure=False) for item in items
    ]
    try:
        results = client.gather(futures)
    finally:
        client.cancel(futures)
    for result in results:
        if isinstance(result, Exception):
            raise result
    return results


class _Opaque:
    """Hides an item from dask, which would look for tasks in it."""

    def __init__(self, item: Any) -> None:
        self.item = item


def worker_number() -> int | None:
    """Return the number of the worker that runs this code, if its cluster numbers them."""
    if "distributed" not in sys.modules:
        return None
    from distributed import get_worker

    try:
        name = get_worker().name
    except ValueError:
        return None
    return name if isinstance(name, int) else None


def _on_worker[Result](function: Callable[..., Result], *wrapped: _Opaque) -> Result | Exception:
    from distributed import get_worker

    # Workers in the client's process share its settings, and must leave them alone.
    is_own_process = not get_worker().address.startswith("inproc")
    try:
        with _settings_of_a_job() if is_own_process else nullcontext():
            return function(*(each.item for each in wrapped))
    except Exception as error:  # the caller reports it; the worker would log it as its own
        return error


@contextmanager
def _settings_of_a_job() -> Iterator[None]:
    """Set a worker up for a job; when its last job ends, it is again as its owner had it."""
    import dask
    import numba

    job, n_threads = object(), numba.get_num_threads()
    with _lock:
        if not _running_jobs:
            # A job reads its own data: tasks sent back to the cluster could wait for its thread.
            _process_settings.enter_context(dask.config.set(scheduler="synchronous"))
            _process_settings.enter_context(warnings.catch_warnings())  # jobs add filters
        _running_jobs.add(job)
    numba.set_num_threads(1)  # of this thread; the other cores belong to other jobs
    try:
        yield
    finally:
        numba.set_num_threads(n_threads)
        with _lock:
            _running_jobs.remove(job)
            if not _running_jobs:
                _process_settings.close()
