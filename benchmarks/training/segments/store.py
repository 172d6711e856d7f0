"""Scenes on disk: one file for each specimen, drawn once and read many times."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np
from safetensors.numpy import save_file
from safetensors.torch import load_file

from benchmarks.training.segments.scenes import SCENE_VERSION, Scene, render_disc_scene
from hyperspy_stereo.files.writing import replacing


@dataclass(frozen=True)
class SceneStore:
    """The scenes in `folder`; each version has its own folder in it."""

    folder: Path

    def draw(self, seed: int) -> None:
        """Render and save the scene of one specimen, unless it is there."""
        if self._path(seed).exists():
            return
        self._path(seed).parent.mkdir(parents=True, exist_ok=True)
        scene = render_disc_scene(seed)
        arrays = {
            name: np.array(value, np.float32, order="C") for name, value in vars(scene).items()
        }
        arrays["regions"] = arrays["regions"].astype(np.float16)
        arrays["views"] = (arrays["views"] - 1).astype(np.float16)
        with replacing(self._path(seed)) as temporary:
            save_file(arrays, temporary)

    def load(self, seed: int) -> Scene:
        """Return the scene of a specimen, which is drawn first if it is missing."""
        self.draw(seed)
        # PyTorch converts half precision several times faster than NumPy.
        tensors = {name: value.float() for name, value in load_file(self._path(seed)).items()}
        tensors["views"] += 1
        arrays: dict[str, Any] = {name: value.numpy()[()] for name, value in tensors.items()}
        return Scene(**arrays)

    def _path(self, seed: int) -> Path:
        return self.folder / f"version_{SCENE_VERSION}" / f"{seed:05d}.safetensors"
