"""Compiled functions, kept on disk for as long as nothing that they are made of has changed."""

from __future__ import annotations

import hashlib
import re
import sys
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from pathlib import Path
from types import ModuleType
from typing import Any

import numba
import numpy as np
from numba.core import event
from numba.core.registry import cpu_target
from numba.extending import register_jitable

from hyperspy_stereo.runtime.kernel_cache import KernelCache

_PREFIX = "hyperspy_stereo."
# Signs that the functions of a file can become a part of a kernel.
_KERNEL_CODE = re.compile(rb"@compiled|from numba|import numba|contrast\.lanes")


class _HelperSeparation(event.Listener):
    """Lets each function compile its own helpers for floats, such as that of ``x ** 2``.

    numba keeps a helper with the ``fastmath`` of whichever function has needed it first. So the
    last bits of a kernel would depend on what was compiled before it, and on what was cached.
    """

    def on_start(self, _: event.Event) -> None:
        helpers = cpu_target.target_context.cached_internal_func
        for key, helper in list(helpers.items()):
            if isinstance(helper.signature.return_type, numba.types.Float | numba.types.Complex):
                del helpers[key]

    on_end = on_start


event.register("numba:compile", _HelperSeparation())


def compiled(**options: Any) -> Callable[[Callable], Callable]:
    """Decorate a function as ``numba.njit(cache=True)`` does, and notice all changes.

    numba looks only at the function's own file. Here the kernel is also compiled again after a
    change of the kernel code or of the constants that this file imports, from whichever folder.
    Only contents count, not dates: a checkout or a new installation keeps what has not changed.

    Allocations, methods of arrays and assignments to slices each add much to the time that a kernel
    takes to compile: leave them to the Python that calls it.
    """

    def decorate(function: Callable) -> Callable:
        kernel = numba.njit(**{"no_cfunc_wrapper": True} | options)(function)
        with suppress(RuntimeError):  # no folder can be written: it is compiled in each process
            kernel._cache = KernelCache(function)
            if _read_kernel_module(function.__module__)[0]:
                kernel._cache._cache_file._source_stamp = _digest_of_parts(function.__module__)
        return kernel

    return decorate


def compiled_part(**options: Any) -> Callable[[Callable], Callable]:
    """Decorate a function that only compiled code calls; it is kept as a part of its callers."""
    return register_jitable(**{"inline": "never"} | options)


@cache
def _digest_of_parts(module_name: str) -> str:
    """Return a digest of a module, and of all kernel code that it imports, directly or not."""
    digests: dict[str, str] = {}
    pending = [module_name]
    while pending:
        name = pending.pop()
        if name not in digests:
            digests[name], imported = _read_kernel_module(name)
            pending.extend(imported)
    parts = sorted(digest for digest in digests.values() if digest)
    return hashlib.sha256("".join(parts).encode()).hexdigest()


@cache
def _read_kernel_module(name: str) -> tuple[str, frozenset[str]]:
    """Return a digest of a module's source and constants, and the modules whose names it imports.

    Other modules than this package's with kernel code give nothing, so that a change in them costs
    no compilation. What a kernel takes from them are constants, whose values are in the digest.
    """
    module = sys.modules.get(name)
    file = getattr(module, "__file__", None)
    if not name.startswith(_PREFIX) or file is None or not Path(file).is_file():
        return "", frozenset()
    source = Path(file).read_bytes()
    if not _KERNEL_CODE.search(source):
        return "", frozenset()

    digest = hashlib.sha256(source)
    imported = set()
    for label, value in vars(module).items():
        if isinstance(value, ModuleType):
            imported.add(value.__name__)
        elif callable(value):
            imported.add(str(getattr(value, "__module__", "")))
        elif label.isupper():
            digest.update(_constant_bytes(value))
    return digest.hexdigest(), frozenset(imported)


def _constant_bytes(value: object) -> bytes:
    """Return the content of a constant that can enter a kernel, and nothing for other objects."""
    if isinstance(value, np.ndarray | np.generic) and not value.dtype.hasobject:
        return repr((value.dtype, value.shape)).encode() + value.tobytes()
    if isinstance(value, dict):  # options of the compiler
        value = tuple(value.items())
    if isinstance(value, set | frozenset):  # their order differs between processes
        return b"{" + b",".join(sorted(map(_constant_bytes, value))) + b"}"
    if isinstance(value, tuple):
        return b"(" + b",".join(map(_constant_bytes, value)) + b")"
    return repr(value).encode() if isinstance(value, int | float | complex | str) else b""
