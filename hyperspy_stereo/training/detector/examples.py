"""A user's labelled images, prepared as a detection sees them, and random crops of them.

Unlike simulated scenes, they are not recorded anew: their noise and contrast are to be learned.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import NamedTuple

import numpy as np
from scipy import ndimage as ndi
from skimage.morphology import skeletonize

from hyperspy_stereo.image.burnt_in import data_strips, picture_rows
from hyperspy_stereo.image.ridge_detector import check_image
from hyperspy_stereo.lines.detection.detector import load_detector
from hyperspy_stereo.lines.detection.finding import Known, UNetSettings, find_lines
from hyperspy_stereo.lines.detection.line_network import LineNetwork
from hyperspy_stereo.lines.detection.network import Maps, normalised, scale_shape
from hyperspy_stereo.lines.detection.passes import reduce_image
from hyperspy_stereo.neural.line_finder import CELL_PX
from hyperspy_stereo.neural.tiles import resized
from hyperspy_stereo.topology.masks import near
from hyperspy_stereo.training.recipe.labels import HALF_WIDTH
from hyperspy_stereo.training.recipe.scene import BOUNDARY, IGNORE, LINE, Scene

N_WINDOWS = 16  # of an image; the transformer reads each once, and all crops are cut from them
WINDOW_PX = 320
N_CROPS = 8  # in a batch
CROP_PX = 96
ON_LINE_FRACTION = 0.7  # of windows and crops, which are centred near a labelled line
MAX_LOG_ZOOM = 0.2
MAX_LOG_CONTRAST = 0.25
MAX_NOISE = 0.2  # over the standard deviation of a crop
TOKEN_DROPOUT = 0.2  # fraction of the features, lest the few windows be learned by heart
IGNORED_WEIGHT = 0.3  # of a pixel without label, where the starting weights' answer is the target
BOUNDARY_RADIUS_PX = 2.0  # to which boundaries are widened, since they may be drawn as polylines
CLEARANCE_PX = 3.0  # around a labelled line, in which there is no boundary unless it is labelled
TOLERANCE_PX = 3.0  # within which a centre line is right


class Window(NamedTuple):
    """A part of the `layers` (5, H, W) of an example, and the `tokens` (n, h, w) of its cells."""

    layers: np.ndarray
    tokens: np.ndarray


@dataclass(frozen=True, eq=False)
class Example:
    """One labelled image, and what the starting weights make of it.

    Attributes
    ----------
    image : (H, W) array
        The image as the networks see it.
    label : (H, W) array
        Bits of `recipe.scene`.
    start : two (H, W) arrays
        Probabilities of lines and boundaries from the starting weights.
    threshold : float
        Probability above which the starting weights call a pixel a line.
    scale : float
        Factor by which the starting weights enlarge the image.
    network : LineNetwork
        The starting network, whose transformer describes the windows.
    """

    image: np.ndarray
    label: np.ndarray
    start: Maps
    threshold: float
    scale: float
    network: LineNetwork

    @cached_property
    def is_scored(self) -> np.ndarray:
        """Mask of the pixels that are not ignored."""
        return self.label & IGNORE == 0

    @cached_property
    def true_centre(self) -> np.ndarray:
        """Mask of the labelled centre lines."""
        return skeletonize(self.label & LINE > 0) & self.is_scored

    @cached_property
    def near_truth(self) -> np.ndarray:
        """Mask of the pixels in which a detected centre line is right."""
        return near(self.true_centre, TOLERANCE_PX)

    @cached_property
    def layers(self) -> np.ndarray:
        """Two input channels, the targets of lines and boundaries, and the weight: (5, h, w)."""
        shape = scale_shape(self.image.shape, self.scale)
        channels = normalised(resized(self.image, shape))
        start_line, start_boundary = self.start
        is_line = self.label & LINE > 0
        is_boundary = near(self.label & BOUNDARY > 0, BOUNDARY_RADIUS_PX)
        is_known = self.is_scored | is_boundary
        # Left to itself where nothing is labelled, the network draws lines into any mottle there.
        line = np.where(is_known, is_line, start_line > self.threshold)
        # Few users label boundaries, which are not to be forgotten for that.
        boundary = np.where(near(is_line, CLEARANCE_PX), 0, start_boundary)
        boundary = np.maximum(boundary, is_boundary)
        weight = np.where(is_known, 1.0, IGNORED_WEIGHT)
        smooth = [resized(each.astype(np.float32), shape).clip(0, 1) for each in (boundary, weight)]
        return np.stack([*channels, _redraw_lines(line, shape), *smooth]).astype(np.float32)

    @cached_property
    def windows(self) -> list[Window]:
        """Random parts of the image: rotated, maybe mirrored, and a little scaled."""
        rng = np.random.default_rng(0)
        return [_draw_window(self, rng) for _ in range(N_WINDOWS)]


def examples_of(scene: Scene, weights: str | Path) -> list[Example]:
    """Return the labelled views of a scene, each once and without its data strip."""
    settings = UNetSettings(weights)
    network = load_detector(weights).network
    assert isinstance(network, LineNetwork)
    examples = []
    for view, (image, label) in enumerate(zip(scene.clean, scene.label, strict=True)):
        is_repeated = view > 0 and np.array_equal(image, scene.clean[0])
        if view > 0 and (is_repeated or (label & IGNORE).all()):
            continue
        rows = picture_rows(data_strips(image)[:, None])
        picture = check_image(image[rows])
        is_valid = np.ones(picture.shape, bool)
        result = find_lines(picture, Known(is_valid), settings)
        prepared, _ = reduce_image(picture, is_valid, 1.0)
        start, scale = (result.line, result.boundary), result.decisions.scale
        examples.append(Example(prepared, label[rows], start, result.threshold, scale, network))
    return examples


def draw_batch(windows: Sequence[Window], rng: np.random.Generator) -> Window:
    """Return random crops of some windows, stacked along a first axis."""
    crops = [_draw_crop(windows[int(rng.integers(len(windows)))], rng) for _ in range(N_CROPS)]
    return Window(*map(np.stack, zip(*crops, strict=True)))


def _draw_centre(layers: np.ndarray, rng: np.random.Generator) -> np.ndarray:
    """Return a random row and column, mostly near a labelled line."""
    _, _, line, _, weight = layers
    line_positions = np.argwhere(line * weight > 0.5)
    if len(line_positions) and rng.random() < ON_LINE_FRACTION:
        return rng.choice(line_positions) + rng.normal(0, CROP_PX / 4, 2)
    return rng.uniform(0, line.shape)


def _draw_window(example: Example, rng: np.random.Generator) -> Window:
    angle = rng.uniform(0, 2 * np.pi)
    rotation = np.array([[np.cos(angle), np.sin(angle)], [-np.sin(angle), np.cos(angle)]])
    zoom = np.exp(rng.uniform(-MAX_LOG_ZOOM, MAX_LOG_ZOOM))
    matrix = zoom * rotation * [1, rng.choice([-1, 1])]
    offset = _draw_centre(example.layers, rng) - matrix @ np.full(2, WINDOW_PX / 2)
    shape = (WINDOW_PX, WINDOW_PX)
    layers = np.stack(
        [
            ndi.affine_transform(layer, matrix, offset, shape, order=1, mode="reflect")
            for layer in example.layers
        ]
    )
    return Window(layers, example.network.read_context(layers[:2]))


def _draw_crop(window: Window, rng: np.random.Generator) -> Window:
    """Return whole cells of a window, with another contrast and more noise."""
    corner_px = np.clip(_draw_centre(window.layers, rng) - CROP_PX / 2, 0, WINDOW_PX - CROP_PX)
    row, column = np.round(corner_px / CELL_PX).astype(int)
    n_cells = CROP_PX // CELL_PX
    tokens = window.tokens[:, row : row + n_cells, column : column + n_cells]
    is_kept = rng.random(tokens.shape) > TOKEN_DROPOUT

    top, left = CELL_PX * row, CELL_PX * column
    layers = window.layers[:, top : top + CROP_PX, left : left + CROP_PX].copy()
    channels = layers[:2]
    channels *= np.exp(rng.uniform(-MAX_LOG_CONTRAST, MAX_LOG_CONTRAST))
    noise = rng.normal(0, rng.uniform(0, MAX_NOISE), (CROP_PX, CROP_PX))
    channels += noise * channels.std(axis=(1, 2), keepdims=True)
    return Window(layers, tokens * is_kept / (1 - TOKEN_DROPOUT))


def _redraw_lines(mask: np.ndarray, shape: tuple[int, int]) -> np.ndarray:
    """Return a mask of lines on another grid, again 3 px wide."""
    zoom = shape[0] / mask.shape[0]
    # Lines that become thinner than a pixel cover only a part of it.
    resampled = resized(mask.astype(np.float32), shape) > 0.5 * min(zoom, 1.0)
    return near(skeletonize(resampled), HALF_WIDTH)
