"""Painted foils with plain lines, as a camera records them, with holes and opaque parts."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
from PIL import Image
from scipy import ndimage
from scipy.special import expit

from benchmarks.training.recipe import lines2d, surroundings
from benchmarks.training.recipe.canvas import Canvas
from benchmarks.training.recipe.line_appearance import random_appearance, random_style
from hyperspy_stereo.simulation.specimens.deformed import log_uniform
from hyperspy_stereo.training.recipe.scene import LINE

MIN_CONTRAST = 0.05  # of a line that counts


def paint_foil(
    seed: int, side: int = 320, is_dark_field: bool = False
) -> tuple[np.ndarray, np.ndarray]:
    """Return a foil without noise whose median is 1, and the mask of its lines."""
    rng = np.random.default_rng(seed)
    canvas = Canvas(side, rng, half_range=0.0)
    surroundings.paint_background(canvas)
    canvas.image **= np.float32(rng.uniform(0.1, 0.4))
    contrast = -rng.uniform(1, 3) if is_dark_field else rng.uniform(0.3, 0.6)
    style = replace(random_style(rng, is_dark_field), contrast=contrast, fwhm=rng.uniform(3, 6))
    curves: list[np.ndarray] = []
    while len(curves) < side**2 / 5000:
        curves += lines2d.curved(side, rng.uniform(0, np.pi), rng)
    for number, curve in enumerate(map(lines2d.resampled, curves)):
        canvas.line(curve, random_appearance(curve, style, rng), number, MIN_CONTRAST)
    return canvas.image[0] / np.median(canvas.image[0]), canvas.label[0] & LINE > 0


def cover_part(
    foil: np.ndarray, level: float, edge_px: float, rng: np.random.Generator
) -> tuple[np.ndarray, np.ndarray]:
    """Return a foil of which a round part has one `level`, and the mask of what is left of it."""
    side = len(foil)
    centre = side * rng.uniform(0.1, 0.9, 2)
    rows, columns = np.indices(foil.shape)
    offset = (columns - centre[0]) + 1j * (rows - centre[1])
    waves = 1 + 0.15 * np.sin(3 * np.angle(offset) + rng.uniform(0, 2 * np.pi))
    distance = np.abs(offset) - side * rng.uniform(0.25, 0.42) * waves
    weight = expit(4 * distance / edge_px)
    return weight * foil + (1 - weight) * level, distance > 0


def add_noise(image: np.ndarray, rng: np.random.Generator) -> np.ndarray:
    """Return an image with the noise of some hundred electrons in each pixel, and an offset."""
    dose = log_uniform(rng, 150, 3000)
    counts = rng.poisson(dose * image.clip(0)) + rng.normal(20, 2, image.shape)
    return counts.astype(np.float32)


def oversample(image: np.ndarray, factor: float, seed: int = 0, blur_px: float = 0.0) -> np.ndarray:
    """Return an image with finer pixels, and noise of a tenth of its contrast after binning back.

    A camera whose scintillator spreads each electron has a `blur_px`.
    """
    height, width = np.round(factor * np.array(image.shape)).astype(int).tolist()
    picture = Image.fromarray(image.astype(np.float32))
    fine = np.array(picture.resize((width, height), Image.Resampling.BICUBIC))
    noise = np.random.default_rng(seed).standard_normal(fine.shape, np.float32)
    return fine + np.float32(0.1 * factor * image.std()) * ndimage.gaussian_filter(noise, blur_px)
