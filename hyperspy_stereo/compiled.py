"""Compiled functions, kept on disk for as long as nothing that they are made of has changed."""

from __future__ import annotations

import hashlib
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import Any

import numba
from numba.extending import register_jitable

_PACKAGE = Path(__file__).parent


def compiled(**options: Any) -> Callable[[Callable], Callable]:
    """Decorate a function as ``numba.njit(cache=True)`` does, and notice all changes.

    Allocations, methods of arrays and assignments to slices each add much to the time that a kernel
    takes to compile: leave them to the Python that calls it.
    """
    options = _known({"no_cfunc_wrapper": True} | options)

    def decorate(function: Callable) -> Callable:
        try:
            kernel = numba.njit(cache=True, **options)(function)
        except RuntimeError:  # no folder can be written: it is compiled in each process
            return numba.njit(**options)(function)
        # Not public: where a version of numba keeps it elsewhere, its own rule is left.
        kept = getattr(getattr(kernel, "_cache", None), "_cache_file", None)
        parts = function.__module__.split(".")
        if kept is not None and hasattr(kept, "_source_stamp") and len(parts) > 2:
            kept._source_stamp = (kept._source_stamp, _sources(parts[1]))
        return kernel

    return decorate


def compiled_part(**options: Any) -> Callable[[Callable], Callable]:
    """Decorate a function that only compiled code calls; it is kept as a part of its callers."""
    return register_jitable(**_known({"inline": "never"} | options))


def _known(options: dict[str, Any]) -> dict[str, Any]:
    """Drop options that are not public and only for speed, if this numba would refuse them."""
    unknown = [name for name in ("_nrt", "no_cfunc_wrapper") if not _knows_option(name)]
    return {name: value for name, value in options.items() if name not in unknown}


@cache
def _knows_option(name: str) -> bool:
    known = getattr(getattr(numba.njit(lambda: None), "targetdescr", None), "options", None)
    return hasattr(known, name)


@cache
def _sources(subpackage: str) -> str:
    """Digest of all files of a subpackage that hold compiled functions."""
    digest = hashlib.sha256()
    for path in sorted((_PACKAGE / subpackage).rglob("*.py")):
        source = path.read_bytes()
        if b"@compiled" in source:
            digest.update(source)
    return digest.hexdigest()
