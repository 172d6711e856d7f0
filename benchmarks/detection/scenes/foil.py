"""A scene under construction, and the bits of its labels."""

from __future__ import annotations

from collections.abc import Callable

import numpy as np
from PIL import Image
from scipy import ndimage

from benchmarks.training.recipe.canvas import Canvas
from hyperspy_stereo.simulation.specimens.deformed import log_uniform

SIDE_PX = 320
# The kinds of clutter are in the order of the detector's outputs.
CLUTTER_BITS = BOUNDARY, TRACE, FRINGE, PARTICLE, LETTERING = 1, 2, 4, 8, 16
LINE, IGNORE = 32, 64
UNCHECKED = 128  # the background of a measured picture, which may hide a line
HALF_WIDTH_PX = 1.5  # of a line in the labels
Y, X = np.mgrid[:SIDE_PX, :SIDE_PX].astype(np.float32)


class Foil:
    """The logarithm of an image with dark lines, which painters change in place.

    Attributes
    ----------
    contrast : float
        Depth of a usual line. Clutter is painted in this unit, so that strength tells nothing.
    log, lines : (H, W) ndarray
        The image without the painted dislocations, and their part of it.
    label : (H, W) uint8 ndarray
        The bits of each pixel.
    matrix : (H, W) ndarray
        From 1 where painted dislocations show to 0 in particles, vacuum and other grains.
    """

    def __init__(self, rng: np.random.Generator) -> None:
        self.rng = rng
        self.contrast = log_uniform(rng, 0.2, 0.9)
        self.log = np.zeros(X.shape, np.float32)
        self.lines = np.zeros(X.shape, np.float32)
        self.label = np.zeros(X.shape, np.uint8)
        self.matrix = np.ones(X.shape, np.float32)

    def field(self, min_knots: int, max_knots: int) -> np.ndarray:
        """Return smooth random values of unit spread, with some knots across the scene."""
        n_knots = int(log_uniform(self.rng, min_knots, max_knots + 1))
        grid = Image.fromarray(self.rng.standard_normal((n_knots + 3,) * 2, np.float32))
        box = (1, 1, n_knots + 2, n_knots + 2)
        values = np.asarray(grid.resize(X.shape, Image.BICUBIC, box=box))
        if (width := SIDE_PX // n_knots // 2) > 3:
            values = ndimage.uniform_filter(values, width)
        return (values - values.mean()) / (values.std() + 1e-6)

    def patches(self, max_log: float, min_knots: int, max_knots: int) -> np.ndarray:
        """Return a smooth positive factor around 1."""
        return np.exp(self.rng.uniform(0, max_log) * self.field(min_knots, max_knots))

    def distance(self, angle: float, offset: float, bend: float = 0.0) -> np.ndarray:
        """Return the signed distance from a curve with a normal at `angle`; lengths are in px."""
        cosine, sine = float(np.cos(angle)), float(np.sin(angle))
        straight = cosine * (X - SIDE_PX / 2) + sine * (Y - SIDE_PX / 2) - float(offset)
        if not bend:
            return straight
        roughness = 0.06 * self.rng.random() * self.field(5, 14)
        return straight + float(bend) * (self.field(1, 2) + roughness)

    def add(self, change: np.ndarray, bit: int, where: np.ndarray | None = None) -> None:
        """Add clutter, and label it `where` it is; by default wherever it has fine detail."""
        self.log += self.contrast * change
        if where is None:
            detail = np.abs(change - ndimage.uniform_filter(change, 15))
            where = ndimage.uniform_filter(detail, 5) > 0.1
        self.label[where] |= bit

    def add_from_canvas(self, painter: Callable[[Canvas, float], object], bit: int) -> None:
        """Add the clutter of a painter that takes a canvas and a contrast."""
        canvas = Canvas(SIDE_PX, self.rng, 0.0)
        painter(canvas, min(self.contrast, 0.6))
        self.add(np.log(canvas.image[0].clip(0.02)) / self.contrast, bit)


def bump(distance: np.ndarray, sigma: np.ndarray | float) -> np.ndarray:
    """Return a Gaussian profile of height 1."""
    return np.exp(-0.5 * np.minimum((distance / sigma) ** 2, 60))


def step(distance: np.ndarray) -> np.ndarray:
    """Return a logistic edge from 0 to 1."""
    return 0.5 + 0.5 * np.tanh(0.5 * distance)


def sometimes(rng: np.random.Generator, probability: float, low: float, high: float) -> float:
    """Return a uniform random number with some probability, and else 0."""
    return rng.uniform(low, high) if rng.random() < probability else 0.0


def cut_window(layers: list[np.ndarray], zoom: float, rng: np.random.Generator) -> list[np.ndarray]:
    """Return the same random window of some layers, enlarged, rotated and maybe mirrored."""
    shape = np.array(layers[0].shape)
    is_roomy = zoom * shape.min() > 1.15 * SIDE_PX
    angle = rng.integers(4) * np.pi / 2 + sometimes(rng, 0.6 if is_roomy else 0.15, 0, 1.6)
    rotation = np.array([[np.cos(angle), np.sin(angle)], [-np.sin(angle), np.cos(angle)]])
    matrix = rotation * [1, rng.choice([-1, 1])] / zoom
    margin = np.minimum(0.48 * SIDE_PX / zoom, shape / 2)
    offset = rng.uniform(margin, shape - margin) - matrix @ np.full(2, SIDE_PX / 2)
    return [
        ndimage.affine_transform(layer, matrix, offset, X.shape, np.float32, 1, "mirror")
        for layer in layers
    ]
