"""The detected pieces of line of an image, with all that the classifier of artefacts reads."""

from __future__ import annotations

import pickle
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import numpy as np
from PIL import Image

from benchmarks.detection.labelled_lines import Labels, Score, score_lines
from hyperspy_stereo.lines.detection.causes import is_excluded
from hyperspy_stereo.lines.detection.finding import ImageLines, Known, UNetSettings, find_lines
from hyperspy_stereo.lines.detection.marks import dinov2
from hyperspy_stereo.lines.detection.marks.likeness import Appearances, describe_pieces
from hyperspy_stereo.lines.detection.marks.pooling import view_at_scale
from hyperspy_stereo.lines.detection.pieces import Pieces


class Described(NamedTuple):
    """The counted pieces of one image, their tokens of DINOv2, and their appearances."""

    pieces: Pieces
    features: np.ndarray
    appearances: Appearances


def read_image(path: Path) -> np.ndarray:
    """Return the grey values of an image file."""
    with Image.open(path) as image:
        return np.array(image.convert("F"))


def detect_by_default(image: np.ndarray) -> ImageLines:
    """Return the lines that a single micrograph gives without any argument."""
    return find_lines(image, Known(other=image), UNetSettings(second_look=True))


def view_as_detected(image: np.ndarray, lines: ImageLines) -> np.ndarray:
    """Return an image at the scale and with the polarity at which its lines were detected."""
    is_valid = ~is_excluded(lines.causes)
    return view_at_scale(image, is_valid, lines.decisions.scale, lines.decisions.has_dark_lines)


def describe_lines(image: np.ndarray, lines: ImageLines) -> Described:
    """Return the description of the lines that were detected in an image."""
    pieces = dinov2.select_counted(lines.pieces)
    view = view_as_detected(image, lines)
    scale = lines.decisions.scale
    features = np.zeros((0, dinov2.N_FEATURES), np.float32)
    if pieces.paths:
        features = dinov2.pool_tokens(view, pieces, scale, dinov2.MODEL)
    return Described(pieces, features, describe_pieces(view, pieces, scale))


def describe_file(path: Path) -> Described:
    """Return the description of the lines that the defaults detect in an image file."""
    image = read_image(path)
    return describe_lines(image, detect_by_default(image))


def describe_once(cache: Path | None, name: str, describe: Callable[[], Described]) -> Described:
    """Return the result of `describe`, which is stored under a name if there is a cache folder."""
    if cache is None:
        return describe()
    path = cache / f"{name.replace('/', '-')}.pickle"
    if not path.exists():
        cache.mkdir(parents=True, exist_ok=True)
        path.write_bytes(pickle.dumps(describe()))
    return pickle.loads(path.read_bytes())


def score_pieces(pieces: Pieces, is_kept: np.ndarray, labels: Labels) -> Score:
    """Return the score of the lines that some of the pieces form."""
    return score_lines([pieces.join(run) for run in pieces.group(is_kept)], labels)
