"""A scene as a camera records it, and as a journal prints it."""

from __future__ import annotations

import io

import numpy as np
from PIL import Image
from scipy import ndimage

from benchmarks.detection import lettered_scenes as letters
from benchmarks.detection.scenes.foil import IGNORE, LETTERING, LINE, SIDE_PX, X, Y, sometimes
from benchmarks.training.recipe.noise import acquire, random_recording
from hyperspy_stereo.lines.detection.area.valid_area import blur_filling
from hyperspy_stereo.lines.detection.passes import reduce_image
from hyperspy_stereo.simulation.specimens.deformed import log_uniform

# How often each is drawn.
DRAWINGS = {
    letters.draw_text: 0.34,
    letters.draw_arrow: 0.3,
    letters.draw_bar: 0.1,
    letters.draw_frame: 0.1,
    letters.draw_dashes: 0.06,
    letters.draw_margin: 0.1,
}
LETTERED_FRACTION = 0.27
SCANNED_FRACTION = 0.15
CUT_FRACTION = 0.12


def print_scene(
    image: np.ndarray, label: np.ndarray, rng: np.random.Generator
) -> tuple[np.ndarray, np.ndarray]:
    """Return an image in 8 bits, clipped, lettered and compressed, and its labels."""
    label = label.copy()
    if image.min() > 0 and rng.random() < SCANNED_FRACTION:
        recording = random_recording(rng)
        recording["dose"] *= 6
        image = acquire(image, rng=rng, **recording)
    low, high = (0.02 + sometimes(rng, 0.5, 0, 1.6) ** 2 for _ in range(2))
    black, white = np.percentile(image[::2, ::2], [low, 100 - high])
    image = ((image - black) / (white - black + 1e-6)).clip(0, 1) ** log_uniform(rng, 0.75, 1.35)
    is_saturated = np.abs(ndimage.uniform_filter(image, 9) - 0.5) > 0.48
    label[is_saturated & (label & LINE > 0)] |= IGNORE
    black, white = (sometimes(rng, 0.4, 0, 0.3) for _ in range(2))
    image = black + (1 - black - white) * image
    if rng.random() < LETTERED_FRACTION:
        image = add_lettering(image, label, rng)
    image = ndimage.gaussian_filter(image, sometimes(rng, 0.4, 0.3, 0.9))
    if rng.random() < CUT_FRACTION:
        image = _cut_area(image, label, rng)
    picture = Image.fromarray(np.round(255 * image).astype(np.uint8))
    if rng.random() < 0.5:
        picture.save(file := io.BytesIO(), "JPEG", quality=int(rng.integers(45, 95)))
        picture = Image.open(file)
    return np.array(picture), label


def _cut_area(image: np.ndarray, label: np.ndarray, rng: np.random.Generator) -> np.ndarray:
    """Return an image with a hole or an edge that is filled as in a detection, and not labelled."""
    radius = log_uniform(rng, 25, 900)
    distance = max(radius + rng.uniform(-0.4, 0.4) * SIDE_PX, 0.8 * radius - 60)
    centre = complex(SIDE_PX, SIDE_PX) / 2 + distance * np.exp(1j * rng.uniform(0, 2 * np.pi))
    is_valid = np.abs(X + 1j * Y - centre) > radius
    if is_valid.mean() < 0.3:
        return image
    filled, is_dead = reduce_image(image.astype(np.float32), is_valid, 1.0)
    label[ndimage.maximum_filter(~is_valid, 5)] = IGNORE
    return blur_filling(filled, is_dead).clip(0, 1)


def add_lettering(image: np.ndarray, label: np.ndarray, rng: np.random.Generator) -> np.ndarray:
    """Return an image with some drawings, which are entered into its label."""
    size = log_uniform(rng, 10, 44)
    for draw in rng.choice(list(DRAWINGS), rng.integers(1, 6), p=list(DRAWINGS.values())):
        layer = Image.new("L", (2 * SIDE_PX, 2 * SIDE_PX))
        draw(layer, 2 * size * log_uniform(rng, 0.8, 1.25), rng)
        layer = layer.reduce(2)
        ink = rng.choice([0, 1, rng.random()], p=[0.55, 0.33, 0.12])
        layers = [(layer, ink)]
        if draw in list(DRAWINGS)[:3] and rng.random() < 0.25:
            layers.insert(0, (letters.draw_underlay(layer, size, rng), float(ink < 0.5)))
        for each, grey in layers:
            opacity = np.asarray(each, np.float32) / 255
            image = image + opacity * (float(grey) - image)
            label[ndimage.maximum_filter(opacity > 0.25, 3)] = LETTERING
    return image
