"""Crops of the training images at any angle and scale, with the faults of a measured image."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np
import torch
from scipy import ndimage

from benchmarks.specimens.labels import UNKNOWN, Example
from hyperspy_stereo.lines.detection.features import Origin, encode_shapes
from hyperspy_stereo.lines.detection.network import normalised
from hyperspy_stereo.simulation.contrast.strain_volume import smooth_noise
from hyperspy_stereo.simulation.specimens.deformed import log_uniform

SIDE_PX = 96
LOOP = len(Origin)  # as a subject, after the origins
SUBJECTS = np.repeat([*Origin, LOOP], [3, 3, 2, 2, 2, 4])
FULL_COUNTS = 500, 500, 500, 500, 500, 8  # of pixels or loops, from which all examples count alike
POOL_WEIGHTS = {"simulated": 1.0, "painted": 0.35, "strained": 0.3, "measured": 20.0}
GRID = np.indices((SIDE_PX, SIDE_PX), np.float32)[::-1]
ZOOMS = 0.75, 1.5
NOISE_SIGMAS_PX = 0.3, 0.6, 0.9, 1.3, 2.0
UNDETECTED_WEIGHT = 0.2  # of the origin of what is dark, although the detector sees no line
MIN_DARKNESS = 0.35
BACKGROUND_PX = 17
MIN_PEAK_SIGMA_PX = 1.5
PEAK_SIGMA_PER_RADIUS = 0.2
PEAK_WEIGHT = 6.0  # of the pixels of the smallest peak


class Batch(NamedTuple):
    """The input `channels` of some crops, and each target with its weight."""

    channels: torch.Tensor
    origin: torch.Tensor
    origin_weight: torch.Tensor
    plane: torch.Tensor
    plane_weight: torch.Tensor
    loop: torch.Tensor
    loop_weight: torch.Tensor
    shape: torch.Tensor
    shown: torch.Tensor
    shape_weight: torch.Tensor


class CropDrawer:
    """Draws crops around each of the `SUBJECTS`, and lays noise or measured `textures` over them.

    An example of one of the `pools` is drawn as often as its entry of `POOL_WEIGHTS` says.
    """

    def __init__(
        self, pools: dict[str, list[Example]], textures: list[np.ndarray], rng: np.random.Generator
    ) -> None:
        self.rng = rng
        self.examples = [example for pool in pools.values() for example in pool]
        self.positions = list(map(_locate_subjects, self.examples))
        counts = np.array([list(map(len, of_example)) for of_example in self.positions])
        weights = np.concatenate([[POOL_WEIGHTS[name]] * len(pool) for name, pool in pools.items()])
        odds = weights[:, None] * np.minimum(counts / FULL_COUNTS, 1)
        self.probabilities = odds / odds.sum(axis=0)
        details = [each - ndimage.gaussian_filter(each, 6) for each in textures]
        self.textures = [each / each.std() for each in details]
        self.noises = [smooth_noise(rng, (512, 512), sigma) for sigma in NOISE_SIGMAS_PX]
        self.shadings = [smooth_noise(rng, (512, 512), 40.0)]

    def draw_batch(self) -> Batch:
        """Return a crop for each of the `SUBJECTS`."""
        crops = []
        for subject in SUBJECTS:
            index = self.rng.choice(len(self.examples), p=self.probabilities[:, subject])
            position = self.rng.choice(self.positions[index][subject])
            crops.append(self.draw_crop(self.examples[index], position))
        return Batch(*(torch.from_numpy(np.array(each)) for each in zip(*crops, strict=True)))

    def draw_crop(self, example: Example, position: np.ndarray) -> tuple[np.ndarray, ...]:
        """Return the arrays of a `Batch` for one crop near a position (2,)."""
        rng = self.rng
        angle = rng.uniform(0, 2 * np.pi)
        rotation = np.array([[np.cos(angle), -np.sin(angle)], [np.sin(angle), np.cos(angle)]])
        to_source = rotation * (1, rng.choice([-1, 1])) / log_uniform(rng, *ZOOMS)
        half_side = np.abs(to_source).sum(axis=1) * SIDE_PX / 2
        centre = rng.normal(position, SIDE_PX / 8)
        centre = centre.clip(half_side, example.image.shape[::-1] - half_side - 1)
        corner = centre - to_source.sum(axis=1) * SIDE_PX / 2
        x, y = np.tensordot(to_source, GRID, 1) + corner[:, None, None]
        nearest = np.rint(y).astype(int), np.rint(x).astype(int)

        image = ndimage.map_coordinates(example.image, [y, x], order=1)
        background = ndimage.uniform_filter(image, BACKGROUND_PX)
        is_dark = background - ndimage.uniform_filter(image, 3) > MIN_DARKNESS
        origin, plane = example.origin[nearest], example.plane[nearest]
        weight = np.where(example.is_detected[nearest], 1, UNDETECTED_WEIGHT * is_dark)
        weight *= origin != UNKNOWN
        return (
            normalised(self._degrade(image)),
            np.where(origin == UNKNOWN, 0, origin).astype(np.int64),
            weight.astype(np.float32),
            (plane == 1).astype(np.float32),
            (plane != UNKNOWN).astype(np.float32),
            *_draw_loops(example, corner, np.linalg.inv(to_source)),
        )

    def _degrade(self, image: np.ndarray) -> np.ndarray:
        rng = self.rng
        if rng.random() < 0.35:
            image = ndimage.gaussian_filter(image, rng.uniform(0.5, 1.3))
        image = image + log_uniform(rng, 0.01, 0.15) * self._cut(self.noises)
        if rng.random() < 0.25:
            image += log_uniform(rng, 0.03, 0.14) * self._cut(self.textures)
        if rng.random() < 0.4:
            image += log_uniform(rng, 0.1, 1.5) * self._cut(self.shadings)
        if rng.random() < 0.3:  # the response of a film or a print
            bend = rng.choice([-1, 1]) * rng.uniform(0.1, 0.4)
            image = np.expm1(bend * image.clip(-6, 6)) / bend
        return image

    def _cut(self, pictures: list[np.ndarray]) -> np.ndarray:
        picture = pictures[self.rng.integers(len(pictures))]
        row, column = self.rng.integers(np.subtract(picture.shape, SIDE_PX))
        return np.rot90(
            picture[row : row + SIDE_PX, column : column + SIDE_PX], self.rng.integers(4)
        )


def _locate_subjects(example: Example) -> list[np.ndarray]:
    """Return x and y (n, 2) of the detected pixels of each origin, and of the loops that show."""
    masks = [example.is_detected & (example.origin == origin) for origin in Origin]
    masks[Origin.PLANE] = example.origin == Origin.PLANE
    pixels = [np.argwhere(mask)[:, ::-1].astype(np.int16) for mask in masks]
    return [*pixels, example.loops[example.loops[:, 6] > 0, :2]]


def _draw_loops(
    example: Example, corner: np.ndarray, to_crop: np.ndarray
) -> tuple[np.ndarray, ...]:
    """Return the targets and weights of the loops in a crop, from `Batch.loop` on."""
    heat, shown, shape_weight = np.zeros((3, SIDE_PX, SIDE_PX), np.float32)
    weight = np.full(heat.shape, example.has_all_loops, np.float32)
    shape = np.zeros((3, *heat.shape), np.float32)
    zoom = np.linalg.norm(to_crop[0])
    centres = (example.loops[:, :2] - corner) @ to_crop.T
    is_inside = ((centres > -2) & (centres < SIDE_PX + 1)).all(axis=1)
    loops = example.loops[is_inside]
    shapes = to_crop @ loops[:, [[2, 4], [4, 3]]] @ to_crop.T / zoom
    rows = zip(centres[is_inside], shapes, encode_shapes(shapes), *loops[:, 5:].T, strict=True)
    for (x, y), matrix, encoded, is_shown, is_seen in rows:
        sigma = max(PEAK_SIGMA_PER_RADIUS * np.trace(matrix) / 2, MIN_PEAK_SIGMA_PX)
        peak = np.exp(-((GRID[0] - x) ** 2 + (GRID[1] - y) ** 2) / (2 * sigma**2))
        is_own = (peak > heat) & (peak > 0.02)
        if not is_seen:
            weight[is_own] = 0
            continue
        heat[is_own] = peak[is_own]
        weight[is_own] = 1 + PEAK_WEIGHT * peak[is_own] * (MIN_PEAK_SIGMA_PX / sigma)
        shape[:, is_own] = encoded[:, None]
        shown[is_own] = is_shown
        shape_weight[is_own] = peak[is_own] ** 2 / (np.pi * sigma**2)
    return heat, weight, shape, shown, shape_weight
