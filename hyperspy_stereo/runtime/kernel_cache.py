"""numba's cache on disk: it never gives old code, and an empty one is filled on a free core."""

from __future__ import annotations

import atexit
import glob
import multiprocessing
import os
import subprocess
import sys
import tempfile
import warnings
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any

from numba.core.caching import FunctionCache

PROBE_BYTES = 2**16  # that a cache must take before it is filled in the background
MAX_WAIT_SECONDS = 120.0
PRECOMPILE = "HYPERSPY_STEREO_PRECOMPILE"  # a variable of the environment; 0 is off

_compilers: list[subprocess.Popen] = []


class KernelCache(FunctionCache):
    """The cache of one kernel; if it is damaged or full, the kernel is compiled anew."""

    def load_overload(self, *args: Any) -> Any:
        """Return the kept machine code, or None."""
        _wait_for_compilers()
        return self._read(super().load_overload, *args)

    def has_code(self) -> bool:
        """Return whether any machine code is kept."""
        return bool(self._read(self._cache_file._load_index))

    def _read(self, load: Callable[..., Any], *args: Any) -> Any:
        try:
            return load(*args)
        except Exception:  # unpickling a damaged file can fail in any way
            with suppress(OSError):
                self.flush()
            return None

    def save_overload(self, *args: Any) -> None:
        """Keep machine code, after deleting the files that the index does not name.

        numba writes the index first, and reuses the names of files. If the disk is full or the
        process ends before the code is written, the new index would name the old code.
        """
        try:
            current = set(self._cache_file._load_index().values())
            prefix = glob.escape(self._cache_file._index_name.removesuffix("nbi"))
            for path in Path(self.cache_path).glob(f"{prefix}*.nbc"):
                if path.name not in current:
                    path.unlink(missing_ok=True)
            super().save_overload(*args)
        except OSError as error:
            _warn_of_full_cache(error.strerror)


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
    from dask.system import CPU_COUNT

    is_worker = multiprocessing.parent_process() is not None
    if os.environ.get(PRECOMPILE) == "0" or is_worker or _compilers:
        return
    if CPU_COUNT < 2 or not _is_plain_python():
        return
    with suppress(OSError, AttributeError):  # no folder takes it, or there is no such cache
        if last_kernel._cache.has_code():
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
