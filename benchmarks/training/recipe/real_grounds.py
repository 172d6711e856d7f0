"""Real pictures with their lines removed: backgrounds with what no simulation anticipates."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np
from scipy import ndimage as ndi

from benchmarks.training.recipe.canvas import Canvas
from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.topology.masks import near
from hyperspy_stereo.training.recipe.scene import BOUNDARY


@dataclass(frozen=True, eq=False)
class Ground:
    """A picture whose lines were taken out."""

    picture: np.ndarray  # (H, W) float32, share of its brightest pixels
    boundary: np.ndarray  # (H, W) bool, as detected


def without_lines(picture: np.ndarray, line: np.ndarray) -> np.ndarray:
    """Fill the lines of a picture, and 5 px around them, with nearby brightness and grain."""
    picture, gone = picture.astype(np.float32), near(line, 5.0)
    known = (~gone).astype(np.float32)
    filled = np.where(gone, 0, picture)
    smooth, weight = np.zeros_like(picture), np.zeros_like(picture)
    for sigma in (3.0, 8.0, 20.0, 60.0):  # the nearest background counts most
        share = ndi.gaussian_filter(known, sigma)
        part = ndi.gaussian_filter(filled, sigma) / np.maximum(share, 1e-6)
        reliance = share**2 / sigma
        smooth, weight = smooth + reliance * part, weight + reliance
    smooth /= np.maximum(weight, 1e-12)
    slow = ndi.gaussian_filter(np.where(gone, smooth, picture), 4.0)
    grain = np.where(gone, np.nan, picture - slow)
    rng, out = np.random.default_rng(0), np.where(gone, np.nan, picture)
    for _ in range(40):  # until all of it is filled
        missing = np.isnan(out)
        if not missing.any():
            break
        other = np.roll(grain, tuple(rng.integers(-60, 61, 2)), (0, 1))
        out = np.where(missing, smooth + other, out)
    return np.where(np.isnan(out), smooth, out).astype(np.float32)


def paint_picture(canvas: Canvas, grounds: Sequence[Ground]) -> None:
    """Fill both views with a part of a real picture, rotated, mirrored, enlarged or reduced."""
    rng, side = canvas.rng, canvas.side
    ground = grounds[int(rng.integers(len(grounds)))]
    zoom = log_uniform(rng, 0.7, 1.6)
    size = int(np.ceil(side / zoom))
    row, column = (int(rng.integers(max(n - size, 0) + 1)) for n in ground.picture.shape)
    at = np.arange(side) / zoom
    positions = np.meshgrid(row + at, column + at, indexing="ij")
    picture = ndi.map_coordinates(ground.picture, positions, order=1, mode="mirror")
    boundary = ndi.map_coordinates(
        ground.boundary.astype(np.uint8), positions, order=0, mode="mirror"
    )
    turns, flip = int(rng.integers(4)), int(rng.choice([-1, 1]))
    picture, boundary = (np.rot90(a, turns)[:, ::flip] for a in (picture, boundary))
    canvas.multiply(np.maximum(picture, 0.01))
    canvas.mark(np.stack([boundary, boundary]) > 0, BOUNDARY)
