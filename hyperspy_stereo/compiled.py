"""Compiled functions, kept on disk for as long as nothing that they are made of has changed."""

from __future__ import annotations

import hashlib
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import Any

import numba

_PACKAGE = Path(__file__).parent


def compiled(**options: Any) -> Callable[[Callable], Callable]:
    """Decorate a function as ``numba.njit(cache=True)`` does, and notice all changes."""

    # Not public, and only for speed: a numba that does not know it would refuse to compile.
    if not _knows_option("_nrt"):
        options.pop("_nrt", None)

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
        if b"@compiled(" in source:
            digest.update(source)
    return digest.hexdigest()
