"""Import orix and diffsims without waiting for kernels that a scan never calls."""

from __future__ import annotations

import importlib
from collections.abc import Callable
from typing import Any
from unittest import mock

import numba

# Their kernels state signatures, so numba compiles all thirty at their first import, which takes
# longer than the whole first reconstruction.
EAGER_MODULES = (
    "orix.quaternion._conversions",
    "orix.sampling._cubochoric_sampling",
    "diffsims.crystallography.reciprocal_lattice_vector",
)


def import_eager_modules() -> None:
    """Import the `EAGER_MODULES`, so that each of their kernels is compiled by its first call.

    numba has no setting for this. Its decorators are replaced only during these imports, and do
    what they always do for the functions of any other module.
    """
    with mock.patch.multiple(numba, jit=_deferring(numba.jit), njit=_deferring(numba.njit)):
        for name in EAGER_MODULES:
            importlib.import_module(name)


def _deferring(jit: Callable[..., Any]) -> Callable[..., Any]:
    def deferring_jit(*signatures: Any, **options: Any) -> Any:
        if not signatures or not isinstance(signatures[0], str):
            return jit(*signatures, **options)

        def decorate(function: Callable) -> Callable:
            is_deferred = function.__module__ in EAGER_MODULES
            return jit(*([] if is_deferred else signatures), **options)(function)

        return decorate

    return deferring_jit
