"""The measured pictures of a training, and random windows of them."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional

from benchmarks.detection.scenes import measured
from benchmarks.detection.scenes.bases import Base
from benchmarks.detection.scenes.composing import Sources
from benchmarks.detection.traced_pictures import list_traced, read_picture
from benchmarks.training import draws
from benchmarks.training.kernels import on_device
from benchmarks.training.light_field.textures import texture

LOGGER = logging.getLogger(__name__)
MAX_SIDE_PX = 768  # of the part of a picture that is used
N_TEXTURES, TEXTURE_SIDE_PX = 4, 128  # that stand in for missing pictures


class Album:
    """Pictures on the device, mirrored beyond their edges."""

    def __init__(self, images: Sequence[np.ndarray]) -> None:
        images = images or [texture(number, TEXTURE_SIDE_PX) for number in range(N_TEXTURES)]
        images = [image[:MAX_SIDE_PX, :MAX_SIDE_PX] for image in images]
        padded = []
        for image in images:
            widths = [(0, MAX_SIDE_PX - side) for side in image.shape]
            padded.append(np.pad((image - image.min()) / np.ptp(image), widths, "symmetric"))
        self._images = on_device(np.array(padded))[:, None]
        self._sizes = on_device(np.array([image.shape[::-1] for image in images]) / MAX_SIDE_PX)

    def draw_windows(self, n: int, side: int, zooms: tuple[float, float]) -> Tensor:
        """Return rotated and enlarged windows (n, 1, side, side), from 0 to 1."""
        index = draws.integers(len(self._images), n).long()
        angle = draws.uniform(0, 2 * np.pi, n)
        scale = side / MAX_SIDE_PX / draws.log_uniform(*zooms, n)
        x, y = (self._sizes[index] * draws.uniform(0.5, 1.5, n, 2) - 1).T
        cosine, sine = scale * angle.cos(), scale * angle.sin()
        matrices = torch.stack([cosine, -sine, x, sine, cosine, y], 1).view(n, 2, 3)
        grid = functional.affine_grid(matrices, [n, 1, side, side], align_corners=False)
        windows = functional.grid_sample(self._images[index], grid, "bicubic", "reflection", False)
        return windows.clamp(0, 1)


class Pictures(NamedTuple):
    """What scenes are painted on, what textures and crops are cut from, and what is only scored."""

    sources: Sources
    backgrounds: Album
    unlabelled: Album
    validation: Sequence[Base]


def load_pictures(folders: Sequence[Path]) -> Pictures:
    """Read the pictures that `scenes.measured` names, and all JPEG files of the first folder."""
    if not folders:
        LOGGER.warning("No --pictures are given, so that the network sees no measured contrast.")
        return Pictures(Sources([], []), Album([]), Album([]), [])
    sources = Sources(measured.load_grounds(folders), measured.load_lined(folders))
    backgrounds = Album([base.image for base in dict.fromkeys(sources.grounds)])
    held_out = {traced.name for part in ("validation", "test") for traced in list_traced(part)}
    names = sorted({path.stem for path in folders[0].glob("*.jpg")} - held_out)
    # The pictures of uranium dioxide show only grains, and are backgrounds already.
    images = [read_picture(name, folders) for name in names if not name.startswith("uo2")]
    validation = [measured.load_traced(traced, folders) for traced in list_traced("validation")]
    return Pictures(sources, backgrounds, Album(images), validation)
