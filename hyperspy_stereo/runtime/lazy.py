"""Names that are imported when they are first asked for, and that editors see all the same."""

from __future__ import annotations

import ast
import importlib
from collections.abc import Callable
from pathlib import Path
from typing import Any

import lazy_loader

from hyperspy_stereo.runtime.garbage import seldom_collecting_garbage


def attach(package: str, file: str) -> tuple[Callable, Callable, list[str]]:
    """Return ``__getattr__``, ``__dir__`` and ``__all__`` of a package, by the stub of `file`.

    `lazy_loader` reads the imports of the stub. Assignments there name what the package offers
    from other folders: ``name = hyperspy_stereo.folder.module.name``.
    """
    own_attribute, _, own_names = lazy_loader.attach_stub(package, file)
    stub = ast.parse(Path(file).with_suffix(".pyi").read_text(encoding="utf-8"))
    paths = [ast.unparse(node.value) for node in stub.body if isinstance(node, ast.Assign)]
    modules = {name: module for module, _, name in (path.rpartition(".") for path in paths)}
    other_attribute, names = elsewhere(package, **modules), sorted([*own_names, *modules])

    def attribute(name: str) -> Any:
        with seldom_collecting_garbage():
            return other_attribute(name) if name in modules else own_attribute(name)

    return attribute, names.copy, names


def elsewhere(owner: str, /, **modules: str) -> Callable[[str], Any]:
    """Return a ``__getattr__`` for the module `owner` that takes each name from its module."""

    def attribute(name: str) -> Any:
        if name not in modules:
            raise AttributeError(f"module {owner!r} has no attribute {name!r}")
        return getattr(importlib.import_module(modules[name]), name)

    return attribute
