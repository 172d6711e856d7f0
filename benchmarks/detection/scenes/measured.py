"""Bases from measured pictures whose licence (MIT) allows training."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import numpy as np
from scipy import ndimage
from skimage.morphology import skeletonize

from benchmarks.detection.scenes.bases import FAR_PX, Base, measure_distance
from benchmarks.detection.scenes.foil import BOUNDARY, FRINGE, IGNORE, PARTICLE, UNCHECKED
from benchmarks.detection.traced_pictures import Traced, list_traced, read_picture
from hyperspy_stereo.lines.detection.detector import load_detector
from hyperspy_stereo.lines.detection.neural_detector import unet_probability
from hyperspy_stereo.lines.detection.passes import Passes
from hyperspy_stereo.lines.detection.scale import choose_scale
from hyperspy_stereo.neural.tiles import reduced

USUAL_WIDTH_PX = 5.0
LINE_ZOOMS = (0.6, 1.35)
# Pictures without dislocations: their names, their clutter, their zooms, and how often each counts.
GROUNDS = (
    ([f"uo2_{n:02d}" for n in range(1, 19)], BOUNDARY, (1.0, 3.5), 1),
    ([f"bubbles_{n:02d}" for n in (3, 4, 5, 6, 7, 8)], PARTICLE, (0.7, 2.2), 2),
    ([f"cosmic_{n:02d}" for n in (1, 3, 5, 7, 8, 9)], FRINGE, (0.55, 1.2), 2),
    (["cosmic_11", "relaxor_01"], FRINGE | UNCHECKED, (0.8, 2.0), 2),
    ([f"fecral_{n}" for n in (23, 25, 26, 27, 29)], PARTICLE | UNCHECKED, (0.55, 1.0), 1),
    (["almgsi_01", "almgsi_02"], PARTICLE, (1.0, 1.8), 2),
    (["alculi_01", "alculi_02"], PARTICLE | UNCHECKED, (0.65, 1.3), 1),
    (["npgold_01", "npgold_02"], BOUNDARY, (0.7, 1.6), 2),
    (["zro2_01", "zro2_02"], PARTICLE, (0.8, 1.8), 2),
)
# Pictures without clutter, in which the long lines of the shipped detector serve as labels.
SELF_LABELLED = [
    *(f"fecral_{n}" for n in (37, 38, 40, 41, 42, 43, 44, 45, 46, 48, 50, 53, 64, 65, 66)),
    *("fecral_5401_network", "fecral_grid1_thick_lines", "fecral_roi9_100kx"),
]
MIN_SURE_PROBABILITY, MIN_UNSURE_PROBABILITY = 0.6, 0.2
MIN_SURE_LENGTH_PX = 16
MIN_UNSURE_LENGTH_PX = 7


def load_grounds(folders: Sequence[Path]) -> list[Base]:
    """Return the pictures without dislocations."""
    grounds = []
    for names, bits, zooms, n_copies in GROUNDS:
        for name in names:
            image = read_picture(name, folders)
            to_line = np.full(image.shape, FAR_PX, np.float32)
            grounds += n_copies * [
                Base(image, to_line, np.full(image.shape, bits, np.uint8), zooms)
            ]
    return grounds


def load_lined(folders: Sequence[Path]) -> list[Base]:
    """Return the pictures with dislocations; traced ones count double, and cluttered ones more."""
    bases = [_label_by_detector(read_picture(name, folders)) for name in SELF_LABELLED]
    for traced in list_traced("training"):
        n_copies = 3 if traced.name.startswith("cosmic") else 2
        bases += n_copies * [load_traced(traced, folders)]
    return bases


def _reduce(image: np.ndarray, scale: float) -> np.ndarray:
    return reduced(image, (round(scale * image.shape[0]), round(scale * image.shape[1])))


def load_traced(traced: Traced, folders: Sequence[Path]) -> Base:
    """Return a traced picture, reduced until its lines have the usual width."""
    scale = float(np.clip(USUAL_WIDTH_PX / traced.line_width, 0.45, 1.0))
    image = _reduce(read_picture(traced.name, folders), scale)
    is_line, is_ignored, is_boundary = traced.draw(image.shape)
    label = IGNORE * is_ignored + BOUNDARY * (measure_distance(is_boundary) < 5)
    return Base(image, measure_distance(is_line), label.astype(np.uint8), LINE_ZOOMS)


def _label_by_detector(image: np.ndarray) -> Base:
    is_valid = np.ones(image.shape, bool)
    scale = choose_scale(Passes(image, is_valid, load_detector().network), is_valid)
    image = _reduce(image, min(scale.factor, 1))
    probability, _ = unet_probability(image, scales=1.0, straight_boundaries=False)
    is_line = _keep_long(probability > MIN_SURE_PROBABILITY, MIN_SURE_LENGTH_PX)
    to_line = measure_distance(is_line)
    is_unsure = _keep_long(probability > MIN_UNSURE_PROBABILITY, MIN_UNSURE_LENGTH_PX)
    is_unsure = (measure_distance(is_unsure & (to_line > 2.5)) < 3) & (to_line > 1.5)
    return Base(image, to_line, np.uint8(IGNORE) * is_unsure, LINE_ZOOMS)


def _keep_long(mask: np.ndarray, min_length: int) -> np.ndarray:
    """Return the centre lines of a mask that have some length in px."""
    centres = skeletonize(mask)
    labels, _ = ndimage.label(centres, np.ones((3, 3)))
    return centres & (np.bincount(labels.ravel())[labels] >= min_length)
