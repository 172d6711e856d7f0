"""Scenes that are drawn once, and then read from disk."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import numpy as np

from hyperspy_stereo.files.writing import replacing
from hyperspy_stereo.training.recipe.scene import Scene

#: Part of the file names of cached scenes. Raise it when a renderer or a labelling rule changes,
#: so that no scene of an older edition is scored by mistake.
EDITION = 5


def kept(path: Path, make: Callable[[], Mapping[str, Any]]) -> dict[str, Any]:
    """Arrays and a plain dict `info`, made once and then read from ``<path>_e<edition>.npz``."""
    path = path.with_name(f"{path.name}_e{EDITION}.npz")
    if not path.exists():
        made = make()
        path.parent.mkdir(parents=True, exist_ok=True)
        with replacing(path) as temporary:
            np.savez_compressed(temporary, **{**made, "info": np.array(json.dumps(made["info"]))})
    with np.load(path) as file:
        found: dict[str, Any] = dict(file)
    return found | {"info": json.loads(str(found["info"]))}


def kept_scene(path: Path, draw: Callable[..., Scene], *arguments: Any) -> Scene:
    """The scene ``draw(*arguments)``, drawn once and then read from disk; see `kept`."""
    return Scene(**kept(path, lambda: vars(draw(*arguments))))
