"""Which pieces of line are artefacts, by DINOv2 (M. Oquab et al., arXiv:2304.07193)."""

from __future__ import annotations

import json
import logging
import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache, lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from hyperspy_stereo.lines.detection.marks.likeness import Appearances, describe_pieces
from hyperspy_stereo.lines.detection.marks.pooling import pool_along_pieces
from hyperspy_stereo.lines.detection.pieces import Pieces
from hyperspy_stereo.neural.device import checked_device, full_precision
from hyperspy_stereo.neural.weights import FOLDER

if TYPE_CHECKING:
    from torch import Tensor

MODEL = "facebook/dinov2-small"
CLASSIFIER_FILE = FOLDER / "specimens" / "artefacts-1.json"
N_LAYERS = 9  # of the model's 12, after which the tokens are read
N_FEATURES, PATCH_PX = 384, 14
BLACK_AND_WHITE_PERCENTILES = (0.5, 99.5)
PHOTOGRAPH_MEAN, PHOTOGRAPH_STD = 0.45, 0.225  # of grey values from 0 to 1, as in ImageNet
AVERAGING_SHARPNESS = 6.0
# Cautious: -0.5 leaves the least wrong length on average, but costs single images many true lines.
MIN_LOG_ODDS = 0.0
PIECES_PER_BLOCK = 256  # that are compared with all pieces at once
_LOADING = threading.Lock()  # images are read in threads, and share one model


class Classifier(NamedTuple):
    """A logistic regression: `features @ weights + offset` is the log odds of an artefact."""

    weights: np.ndarray
    offset: float


def check_artefacts(artefacts: object) -> str:
    """Load the model that the argument ``artefacts`` asks for, and return its name or folder.

    Raises
    ------
    ImportError
        If ``transformers`` is not installed.
    ValueError
        If the argument is neither "dinov2" nor a folder, or the model cannot be loaded.
    """
    if isinstance(artefacts, str) and artefacts in ("dinov2", MODEL):
        model = MODEL
    elif isinstance(artefacts, str | os.PathLike) and artefacts and _is_folder(artefacts):
        model = str(Path(artefacts).expanduser().resolve())
    else:
        raise ValueError(
            f'artefacts is {artefacts!r}, which is neither "dinov2" nor a folder that exists. Give '
            f'"dinov2" to download {MODEL}, or a folder that contains that model.'
        )
    with _LOADING:
        _load_network(model, "cpu")
    return model


def find_artefact_pieces(
    view: np.ndarray, pieces: Pieces, scale: float, model: str, device: str | None = None
) -> np.ndarray:
    """Return which pieces (P,) count as dislocations so far, but are classified as artefacts.

    The `view` is the `view_at_scale` of their image, and `model` comes from `check_artefacts`.
    """
    is_artefact = np.zeros(len(pieces.paths), bool)
    counted = select_counted(pieces)
    if counted.paths:
        features = pool_tokens(view, counted, scale, model, device)
        appearances = describe_pieces(view, counted, scale, device)
        log_odds = predict_log_odds(load_classifier(), features, appearances, counted.lengths)
        is_artefact[pieces.doubts < 0] = log_odds > MIN_LOG_ODDS
    return is_artefact


def select_counted(pieces: Pieces) -> Pieces:
    """Return the pieces that count as dislocations."""
    numbers = np.flatnonzero(pieces.doubts < 0)
    paths = [pieces.paths[number] for number in numbers]
    return Pieces(paths, pieces.line_index[numbers], pieces.causes[numbers], pieces.doubts[numbers])


def pool_tokens(
    view: np.ndarray, pieces: Pieces, scale: float, model: str, device: str | None = None
) -> np.ndarray:
    """Return the mean (P, N_FEATURES) of DINOv2's patch tokens along one piece or more."""
    device = checked_device(device)
    with _LOADING:
        network = _load_network(model, device)

    def map_tokens(tile: Tensor) -> list[Tensor]:
        n_rows, n_columns = tile.shape[2] // PATCH_PX, tile.shape[3] // PATCH_PX
        tokens = network(pixel_values=tile.expand(1, 3, -1, -1).to(device)).last_hidden_state
        patch_tokens = tokens[:, 1:]  # the first token describes the whole tile
        return [patch_tokens.mT.reshape(1, N_FEATURES, n_rows, n_columns)]

    black, white = np.percentile(view, BLACK_AND_WHITE_PERCENTILES)
    grey = np.clip((view - black) / ((white - black) or 1.0), 0, 1)
    channel = ((grey - PHOTOGRAPH_MEAN) / PHOTOGRAPH_STD).astype(np.float32)
    with full_precision(device):
        return pool_along_pieces(map_tokens, channel[None], pieces, scale, PATCH_PX)


def predict_log_odds(
    classifier: Classifier, features: np.ndarray, appearances: Appearances, lengths: np.ndarray
) -> np.ndarray:
    """Return the log odds (P,) of an artefact, each averaged over the pieces that look alike."""
    log_odds = features @ classifier.weights + classifier.offset
    averages = np.empty(len(log_odds))
    for first in range(0, len(log_odds), PIECES_PER_BLOCK):
        block = np.arange(first, min(first + PIECES_PER_BLOCK, len(log_odds)))
        weights = appearances.compare(block, AVERAGING_SHARPNESS) * (lengths[:, None] + 1e-6)
        averages[block] = log_odds @ weights / weights.sum(axis=0)
    return averages


@cache
def load_classifier() -> Classifier:
    """Return the classifier that comes with the package."""
    stored = json.loads(CLASSIFIER_FILE.read_text(encoding="utf-8"))
    return Classifier(np.array(stored["weights"]), stored["offset"])


def _is_folder(path: str | os.PathLike) -> bool:
    try:
        return Path(path).expanduser().is_dir()
    except (OSError, RuntimeError):  # no valid name of a file, or the home of an unknown user
        return False


@lru_cache(maxsize=2)
def _load_network(model: str, device: str) -> Any:
    """Return the first layers of DINOv2, whose tokens have zero mean and unit variance."""
    import torch

    try:
        from transformers import Dinov2Model
    except ImportError as error:
        raise ImportError(
            'artefacts="dinov2" needs the package transformers: pip install '
            '"hyperspy_stereo[dinov2]", or leave out artefacts and mark false lines with '
            "reject(), which needs nothing more."
        ) from error

    try:
        with _silence_transformers():
            network, report = Dinov2Model.from_pretrained(
                model, dtype=torch.float32, use_safetensors=True, output_loading_info=True
            )
    except Exception as error:  # the hub, its HTTP client and safetensors each have their own
        raise ValueError(_explain_failure(model, str(error).partition("\n")[0])) from error
    config = network.config
    architecture = (config.hidden_size, config.patch_size, config.num_hidden_layers)
    if report["missing_keys"] or architecture != (N_FEATURES, PATCH_PX, 12):
        raise ValueError(_explain_failure(model, "the files are those of another model"))

    network.encoder.layer = network.encoder.layer[:N_LAYERS]
    network.layernorm = torch.nn.LayerNorm(N_FEATURES, elementwise_affine=False)
    return network.eval().to(device)


def _explain_failure(model: str, reason: str) -> str:
    source = "from Hugging Face" if model == MODEL else f"from the folder {model}"
    return (
        f"{MODEL} could not be loaded {source} ({reason}). Download it once on a computer with a "
        f"connection, by `hf download {MODEL} config.json model.safetensors --local-dir FOLDER`, "
        "copy that folder to this computer, and give artefacts=FOLDER."
    )


@contextmanager
def _silence_transformers() -> Iterator[None]:
    """Hide the progress bars and reports of loading, and restore the user's settings after it."""
    from transformers.utils import logging as transformers_logging

    loggers = [logging.getLogger(name) for name in ("transformers", "huggingface_hub")]
    levels = [logger.level for logger in loggers]
    had_progress_bars = transformers_logging.is_progress_bar_enabled()
    for logger in loggers:
        logger.setLevel(logging.CRITICAL)
    if had_progress_bars:
        transformers_logging.disable_progress_bar()
    try:
        yield
    finally:
        for logger, level in zip(loggers, levels, strict=True):
            logger.setLevel(level)
        if had_progress_bars:
            transformers_logging.enable_progress_bar()
