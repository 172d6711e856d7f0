"""Scenes on disk, with all that a step of the training needs of them."""

from __future__ import annotations

from pathlib import Path

import numpy as np
from scipy import ndimage

from benchmarks.detection.scenes.composing import Sources, compose_scene
from benchmarks.detection.scenes.foil import IGNORE, LINE, SIDE_PX, UNCHECKED
from benchmarks.detection.scenes.measured import TEACHER
from hyperspy_stereo.files.writing import replacing
from hyperspy_stereo.lines.detection.detector import load_detector
from hyperspy_stereo.neural.dinov2 import CELL_PX, N_FEATURES, load_encoder

FIRST_SEED = 7_300_000
SCENES_PER_FILE = 100
BRIGHT_FRACTION = 0.35  # of the scenes, which are inverted
N_CELLS = SIDE_PX // CELL_PX
BLOCK_PX = CELL_PX // 2  # for which the context alone gives logits
CLEARANCE_PX = 3  # from a line, beyond which a ridge is something else
MIN_RIDGE_PROBABILITY = 0.2
UNCHECKED_WEIGHT = 0.3

# `look_alike` is the plain U-Net's probability of a line where there is none, times 255.
# `fractions` are those of true and of false lines in each block.
SCENE = np.dtype(
    [
        ("image", "u1", (SIDE_PX, SIDE_PX)),
        ("label", "u1", (SIDE_PX, SIDE_PX)),
        ("look_alike", "u1", (SIDE_PX, SIDE_PX)),
        ("tokens", "f2", (N_CELLS, N_CELLS, N_FEATURES)),
        ("fractions", "f2", (2, 2 * N_CELLS, 2 * N_CELLS)),
    ]
)


def store_scenes(number: int, sources: Sources, folder: Path) -> None:
    """Write one file of scenes, unless it exists."""
    path = folder / f"{number:04d}.npy"
    if path.exists():
        return
    first = FIRST_SEED + number * SCENES_PER_FILE
    scenes = [_prepare(seed, sources) for seed in range(first, first + SCENES_PER_FILE)]
    with replacing(path) as temporary:
        np.save(temporary, np.array(scenes, SCENE))


def open_scenes(folder: Path) -> list[np.ndarray]:
    """Return the scenes of each file, which stay on the disk."""
    return [np.load(path, mmap_mode="r") for path in sorted(folder.glob("[0-9]*.npy"))]


def _prepare(seed: int, sources: Sources) -> tuple[np.ndarray, ...]:
    image, label = compose_scene(seed, sources)
    probability = load_detector(TEACHER).predict(image.astype(np.float32))[0]
    is_near_line = ndimage.maximum_filter(label & (LINE | IGNORE) > 0, 2 * CLEARANCE_PX - 1)
    look_alike = probability * ~is_near_line
    if np.random.default_rng([seed, 1]).random() < BRIGHT_FRACTION:
        image = 255 - image
    tokens = load_encoder().encode(image.astype(np.float32)).transpose(1, 2, 0)

    true = label & (LINE | IGNORE) == LINE
    false = (look_alike > MIN_RIDGE_PROBABILITY) * np.where(label & UNCHECKED, UNCHECKED_WEIGHT, 1)
    blocks = np.reshape([true, false], (2, 2 * N_CELLS, BLOCK_PX, 2 * N_CELLS, BLOCK_PX))
    return image, label, np.round(255 * look_alike), tokens, blocks.mean(axis=(2, 4))
