"""numba's cache on disk: its faults stop no job, and an empty one is filled on a free core.

numba offers no hooks for either, so two methods of its cache are wrapped. A version of numba that
has other methods is left alone. Each of the two environment variables below is a switch: 0 is off.
"""

from __future__ import annotations

import atexit
import glob
import multiprocessing
import os
import subprocess
import sys
import tempfile
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import cache, wraps
from pathlib import Path
from typing import Any

from numba.core import caching

PROBE_BYTES = 2**16  # that a cache must take before it is filled in the background
MAX_WAIT_SECONDS = 120.0
GUARD_LIBRARIES, PRECOMPILE = "HYPERSPY_STEREO_GUARD_LIBRARIES", "HYPERSPY_STEREO_PRECOMPILE"

_compilers: list[subprocess.Popen] = []


def guard_kernel(kernel: Any) -> None:
    """Let one kernel be compiled anew if its cache is damaged, and run if it is full."""
    kernel_cache: Any = getattr(kernel, "_cache", None)
    if _is_known_cache(kernel_cache):
        kernel_cache.__class__ = _derive_guarded(kernel_cache.__class__)


@contextmanager
def guard_libraries() -> Iterator[None]:
    """Guard all kernels within a block, which imports libraries that compile at once."""
    cache_class: Any = getattr(caching, "Cache", None)
    if os.environ.get(GUARD_LIBRARIES) == "0" or not _is_known_cache(cache_class):
        yield
        return
    load, save = cache_class.load_overload, cache_class.save_overload
    cache_class.load_overload = _load_or_nothing(load)
    cache_class.save_overload = _save_if_possible(save)
    try:
        yield
    finally:
        cache_class.load_overload, cache_class.save_overload = load, save


def _is_known_cache(kernel_cache: Any) -> bool:
    return all(hasattr(kernel_cache, name) for name in ("load_overload", "save_overload", "flush"))


@cache
def _derive_guarded(cache_class: Any) -> type:
    methods = {
        "load_overload": _load_or_nothing(cache_class.load_overload),
        "save_overload": _save_if_possible(cache_class.save_overload),
    }
    return type(cache_class.__name__, (cache_class,), methods)


def _load_or_nothing(load: Callable[..., Any]) -> Callable[..., Any]:
    @wraps(load)
    def load_overload(self: Any, *args: Any) -> Any:
        if _compilers and _is_ours(self):
            _wait_for_compilers()
        try:
            return load(self, *args)
        except Exception:  # unpickling a damaged file can fail in any way
            with suppress(OSError):
                self.flush()
            return None

    return load_overload


def _save_if_possible(save: Callable[..., None]) -> Callable[..., None]:
    @wraps(save)
    def save_overload(self: Any, *args: Any) -> None:
        try:
            _delete_outdated_code(self)
            save(self, *args)
        except OSError as error:
            _warn_of_full_cache(error.strerror)

    return save_overload


def _delete_outdated_code(kernel_cache: Any) -> None:
    """Delete the files of a kernel that its index does not name.

    numba writes the index first, and reuses the names of files. If the disk is full or the process
    ends before the code is written, the new index would name the old code.
    """
    with suppress(AttributeError):  # a numba that keeps its files otherwise
        files = kernel_cache._cache_file
        current = set(files._load_index().values())
        prefix = files._index_name.removesuffix("nbi")
        for path in Path(kernel_cache.cache_path).glob(f"{glob.escape(prefix)}*.nbc"):
            if path.name not in current:
                path.unlink(missing_ok=True)


@cache
def _warn_of_full_cache(reason: str | None) -> None:
    warnings.warn(
        f"Compiled code cannot be kept on disk ({reason}), so each new process compiles it again. "
        "Free some space, or set NUMBA_CACHE_DIR to a folder that has some.",
        RuntimeWarning,
        stacklevel=2,
    )


def fill_in_background(module: str, last_kernel: Any) -> None:
    """Run a module that compiles kernels in another process, unless its last one is on disk.

    Two processes that write one kernel at once can spoil its cache. So this process waits for the
    other before it looks for any kernel of this package, and ends it when it ends itself.
    """
    is_worker = multiprocessing.parent_process() is not None
    if os.environ.get(PRECOMPILE) == "0" or is_worker or _compilers:
        return
    if _count_cores() < 2 or not _is_plain_python():
        return
    with suppress(OSError, AttributeError):  # no folder takes it, or there is no such cache
        if last_kernel._cache._cache_file._load_index():
            return
        with tempfile.TemporaryFile(dir=last_kernel._cache.cache_path) as probe:
            probe.write(bytes(PROBE_BYTES))
        search_path = [str(Path(__file__).parents[2]), os.environ.get("PYTHONPATH")]
        environment = os.environ | {"PYTHONPATH": os.pathsep.join(filter(None, search_path))}
        silent: dict[str, Any] = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.DEVNULL)
        compiler = subprocess.Popen([sys.executable, "-P", "-m", module], env=environment, **silent)
        _compilers.append(compiler)
        atexit.register(_wait_for_compilers, 0.0)


def _wait_for_compilers(seconds: float = MAX_WAIT_SECONDS) -> None:
    while _compilers:
        compiler = _compilers.pop()
        with suppress(subprocess.TimeoutExpired):
            compiler.wait(seconds)
        compiler.kill()  # numba replaces its files at once, so that none is left in part
        compiler.wait()


def _is_plain_python() -> bool:
    """Return whether ``sys.executable`` is Python, and not a program that has Python embedded."""
    is_python = Path(sys.executable or "").name.lower().startswith("python")
    return is_python and not getattr(sys, "frozen", False)


def _is_ours(kernel_cache: Any) -> bool:
    function = getattr(kernel_cache, "_py_func", None)
    return str(getattr(function, "__module__", "")).startswith("hyperspy_stereo.")


def _count_cores() -> int:
    affinity = getattr(os, "sched_getaffinity", None)
    return len(affinity(0)) if affinity else os.cpu_count() or 1
