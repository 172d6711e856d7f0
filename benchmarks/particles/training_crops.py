"""Labelled micrographs, their division into parts, and the batches cut from them."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np
from PIL import Image
from scipy import ndimage as ndi
from skimage.measure import label

from hyperspy_stereo.particles.detection.unet_maps import LOG_SIZE, target_maps, unet_input

Labelled = tuple[np.ndarray, np.ndarray]

CROP_PX = 128
#: One micrograph in so many is held back for choosing, and one for the reported score.
HELD_BACK_EVERY = 12
DIAMETERS_PX = (7.0, 64.0)  # median of a crop's particles
CLOSE_UP_DIAMETERS_PX = (64.0, 200.0)  # teaches that the grains of a particle are none
CLOSE_UP_FRACTION = 0.1
MAX_ZOOM = 2.2
MIN_SIDE_PX = 96  # of a micrograph after zooming


def read_micrographs(folder: str | Path, part: str) -> list[Labelled]:
    """Read the "training", "validation" or "test" part of a folder.

    Each ``NAME_labels.png``, in which 0 is the background, stands next to ``NAME.jpg`` or
    ``NAME.png``.
    """
    paths = sorted(Path(folder).glob("*_labels.png"))
    if not paths:
        raise ValueError(
            f"{folder} contains no NAME_labels.png: give a folder of micrographs with their labels."
        )
    micrographs = []
    for number, path in enumerate(paths):
        if {3: "validation", 9: "test"}.get(number % HELD_BACK_EVERY, "training") != part:
            continue
        picture = path.with_name(path.name.replace("_labels.png", ".jpg"))
        if not picture.is_file():
            picture = picture.with_suffix(".png")
        with Image.open(picture) as image, Image.open(path) as labels:
            micrographs.append((np.asarray(image.convert("F")), np.asarray(labels, np.int32)))
    return micrographs


@dataclass
class Crops:
    """The batch of each step: zoomed, rotated and degraded pieces of micrographs."""

    real: list[Labelled]
    painted: list[Labelled]
    painted_fraction: float
    batch: int
    seed: int

    def __call__(self, step: int) -> dict[str, np.ndarray]:
        """Return inputs, target maps, and the weight of each pixel in the loss."""
        rng = np.random.default_rng([self.seed, step])
        samples: list[Any] = []
        while len(samples) < self.batch:
            source = self.painted if rng.random() < self.painted_fraction else self.real
            image, labels = source[rng.integers(len(source))]
            # A portrait of one particle teaches less than a field of them.
            if source is self.painted or labels.max() > 2 or rng.random() < 0.5:
                samples.append(_draw_crop(rng, image, labels))
        inputs, targets, weights = map(np.stack, zip(*samples, strict=True))
        return {"image": inputs, "target": targets, "weight": weights}


def _draw_zoom(rng: np.random.Generator, labels: np.ndarray) -> float:
    areas = np.bincount(labels.ravel())[1:]
    diameter = 2 * np.sqrt(np.median(areas[areas > 0]) / np.pi) if areas.any() else 20.0
    low, high = CLOSE_UP_DIAMETERS_PX if rng.random() < CLOSE_UP_FRACTION else DIAMETERS_PX
    max_zoom = min(high / diameter, MAX_ZOOM)
    min_zoom = max(low / diameter, MIN_SIDE_PX / max(labels.shape))
    min_zoom = min(min_zoom, max_zoom)
    return float(np.exp(rng.uniform(np.log(min_zoom), np.log(max_zoom))))


def _draw_crop(
    rng: np.random.Generator, image: np.ndarray, labels: np.ndarray
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Return the input, the target maps and the weights of one crop."""
    zoom = _draw_zoom(rng, labels)
    stretch = np.exp(rng.normal(0, 0.08))
    size = (round(image.shape[1] * zoom * stretch), round(image.shape[0] * zoom / stretch))
    picture = Image.fromarray(image).resize(size, Image.Resampling.BILINEAR)
    label_picture = Image.fromarray(labels + 1).resize(size, Image.Resampling.NEAREST)
    if rng.random() < 0.4:
        angle = rng.uniform(0, 90)
        fill = float(np.mean(image))
        picture = picture.rotate(angle, Image.Resampling.BICUBIC, fillcolor=fill)
        label_picture = label_picture.rotate(angle, Image.Resampling.NEAREST)
    image, labels = np.asarray(picture), np.asarray(label_picture) - 1  # -1: outside

    mean, std = image.mean(), image.std() + 1e-6
    top, left = (_draw_start(rng, side) for side in image.shape)
    window = np.s_[top : top + CROP_PX, left : left + CROP_PX]
    image, labels = _degrade(rng, (image[window] - mean) / std), labels[window]
    if rng.random() < 0.3:  # as if the crop were the whole image
        inputs = unet_input(image, image.mean(), image.std() + 0.02)
    else:
        inputs = unet_input(image, rng.normal(0, 0.2), np.exp(rng.normal(0, 0.25)))

    planes = np.concatenate([inputs * (labels >= 0), labels[None] + 1.0])
    missing = [(0, 0)] + [(0, CROP_PX - side) for side in labels.shape]
    planes = np.rot90(np.pad(planes, missing), int(rng.integers(4)), axes=(1, 2))
    if rng.random() < 0.5:
        planes = planes[:, ::-1]
    is_valid = planes[2] > 0
    targets = target_maps(label(np.maximum(planes[2].astype(int) - 1, 0)))
    # Each particle counts once in the score, however few pixels it has.
    small_first = np.clip(np.exp(-0.7 * targets[LOG_SIZE]), 0.5, 2.5)
    return planes[:2].astype(np.float32), targets, (is_valid * small_first).astype(np.float32)


def _draw_start(rng: np.random.Generator, side: int) -> int:
    """Return where a crop begins; it often touches the border, where the lettering is."""
    slack = max(side - CROP_PX, 0)
    return int(np.clip(rng.uniform(-0.15, 1.15) * slack, 0, slack))


def _degrade(rng: np.random.Generator, image: np.ndarray) -> np.ndarray:
    """Vary the response, polarity, sharpness, shading and noise of a standardised image."""
    curvature = rng.normal(0, 0.15) + 1e-3
    image = np.expm1(curvature * np.clip(image, -6, 6)) / curvature
    if rng.random() < 0.2:
        image = -image
    if rng.random() < 0.15:
        image = ndi.gaussian_filter(image, rng.uniform(0.4, 1.1))
    if rng.random() < 0.3:
        y, x = np.indices(image.shape) / CROP_PX - 0.5
        image = image + rng.normal(0, 0.7) * y + rng.normal(0, 0.7) * x
    if rng.random() < 0.3:
        image = image + rng.normal(0, rng.uniform(0, 0.7) ** 2 + 0.01, image.shape)
    return image
