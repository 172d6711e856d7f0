"""DINOv2 (M. Oquab et al., arXiv:2304.07193), which describes each cell of a grey image."""

from __future__ import annotations

import hashlib
import os
from contextlib import suppress
from pathlib import Path
from threading import Lock
from typing import Any

import numpy as np

from hyperspy_stereo.neural.device import full_precision, working_precision
from hyperspy_stereo.neural.tiles import in_tiles
from hyperspy_stereo.runtime.progress import announce

MODEL = "facebook/dinov2-small"
FILE = "model.safetensors"
# Of the tensors, so that a copy which `save_pretrained` has written passes too.
CHECKSUM = "c323e901ac246eccfbbb9e63feb2c7b88b1ba8c9d6f8f4d9d19e800a94015ccd"
VARIABLE = "HYPERSPY_STEREO_DINOV2"  # of the environment: a folder with the model, or NO_MODEL
NO_MODEL = "none"
N_LAYERS = 9  # of the model's 12, after which the tokens are read
N_FEATURES = 384
N_HEADS = 6
PATCH_PX = 14
TRAINED_SIDE_PX = 518
CELL_PX = 16  # of the image, which become one patch
TILE_CELLS = 26  # at most; the time of attention grows with the square of their number
OVERLAP_CELLS = 3
BLACK_AND_WHITE_PERCENTILES = (0.5, 99.5)
PHOTOGRAPH_MEAN, PHOTOGRAPH_STD = 0.45, 0.225  # of grey values from 0 to 1, as in ImageNet
REMEDIES = (
    f"Either run `hf download {MODEL} {FILE} --local-dir FOLDER` on a computer with a connection, "
    f"copy that folder, and give artefacts=FOLDER or set the environment variable {VARIABLE} to "
    f'it. Or use the shipped U-Net alone, which counts more artefacts: weights="detector-lines-2", '
    f"or {VARIABLE}={NO_MODEL} for all calls."
)

_encoders: dict[str, Encoder] = {}  # by device
_loading = Lock()  # images are read in threads, and share one model


class MissingModelError(ValueError):
    """The model cannot be loaded, so that no further image need try."""


class Encoder:
    """The first layers of DINOv2 on a device."""

    def __init__(self, file: Path, device: str) -> None:
        import torch

        model = _read_model(file)
        model.encoder.layer = model.encoder.layer[:N_LAYERS]
        model.layernorm = torch.nn.LayerNorm(N_FEATURES, elementwise_affine=False)
        self._device = device
        self._dtype = working_precision(device)
        self._model = model.eval().to(device, self._dtype)

    def encode(self, image: np.ndarray) -> np.ndarray:
        """Return the tokens (N_FEATURES, h, w) of an image whose sides are whole cells."""
        black, white = np.percentile(image, BLACK_AND_WHITE_PERCENTILES)
        grey = np.clip((image - black) / ((white - black) or 1.0), 0, 1)
        values = ((grey - PHOTOGRAPH_MEAN) / PHOTOGRAPH_STD).astype(np.float32)
        cells = fold_cells(values[None])
        return in_tiles(self._encode_tile, cells, TILE_CELLS, OVERLAP_CELLS, multiple=1)

    def _encode_tile(self, cells: np.ndarray) -> np.ndarray:
        import torch
        from torch.nn import functional

        n_rows, n_columns = cells.shape[1:]
        tile = torch.from_numpy(unfold_cells(cells))[None]
        shape = (PATCH_PX * n_rows, PATCH_PX * n_columns)
        tile = functional.interpolate(tile, shape, mode="bilinear", antialias=True)
        with torch.inference_mode(), full_precision(self._device):
            colours = tile.to(self._device, self._dtype).expand(1, 3, -1, -1)
            tokens = self._model(pixel_values=colours).last_hidden_state
        patch_tokens = tokens[0, 1:]  # the first token describes the whole tile
        return patch_tokens.T.reshape(N_FEATURES, n_rows, n_columns).float().cpu().numpy()


def fold_cells(maps: np.ndarray) -> np.ndarray:
    """Return maps (n, H, W) with the pixels of each cell as channels, on the grid of the tokens."""
    n_maps, height, width = maps.shape
    cells = maps.reshape(n_maps, height // CELL_PX, CELL_PX, width // CELL_PX, CELL_PX)
    return cells.transpose(0, 2, 4, 1, 3).reshape(-1, height // CELL_PX, width // CELL_PX)


def unfold_cells(cells: np.ndarray) -> np.ndarray:
    """Undo `fold_cells`."""
    _, n_rows, n_columns = cells.shape
    maps = cells.reshape(-1, CELL_PX, CELL_PX, n_rows, n_columns).transpose(0, 3, 1, 4, 2)
    return maps.reshape(-1, n_rows * CELL_PX, n_columns * CELL_PX)


def is_switched_off() -> bool:
    """Return whether the environment asks for detections without the model."""
    return os.environ.get(VARIABLE, "").strip().lower() == NO_MODEL


def load_encoder(device: str = "cpu", folder: str | os.PathLike | None = None) -> Encoder:
    """Return the model from a folder, from the cache of Hugging Face, or else from its server.

    Every source gives the same model, which therefore serves all later calls of a process.

    Raises
    ------
    ValueError
        If the model cannot be fetched, or a file is not that model.
    """
    with _loading:
        if folder is not None or device not in _encoders:
            file = _find_file(folder)
        if device not in _encoders:
            with announce("Loading DINOv2"):
                _encoders[device] = Encoder(file, device)
        return _encoders[device]


def _find_file(folder: str | os.PathLike | None) -> Path:
    """Return a file that is checked to contain the model."""
    from huggingface_hub import hf_hub_download, try_to_load_from_cache

    if folder is None and not is_switched_off():
        folder = os.environ.get(VARIABLE)
    if folder:
        return _check_file(Path(folder).expanduser() / FILE)
    if isinstance(cached := try_to_load_from_cache(MODEL, FILE), str):
        with suppress(MissingModelError):  # a damaged file is fetched again
            return _check_file(Path(cached))
    try:
        file = hf_hub_download(MODEL, FILE, force_download=isinstance(cached, str))
    except Exception as error:  # the hub and its HTTP client each have their own
        reason = str(error).partition("\n")[0]
        fact = f"{MODEL} could not be downloaded ({reason})."
        if isinstance(cached, str):
            fact += " Its copy in the cache of Hugging Face is damaged: delete that."
        raise MissingModelError(f"{fact} {REMEDIES}") from error
    return _check_file(Path(file))


def _check_file(file: Path) -> Path:
    from safetensors import SafetensorError
    from safetensors.numpy import load_file

    try:
        digests = sorted(
            hashlib.sha256(tensor.data).digest() for tensor in load_file(file).values()
        )
    except (OSError, SafetensorError, TypeError) as error:
        raise MissingModelError(f"{file} cannot be read ({error}). {REMEDIES}") from error
    if hashlib.sha256(b"".join(digests)).hexdigest() != CHECKSUM:
        raise MissingModelError(
            f"{file} is damaged or another model: its checksum is not that of {MODEL}. {REMEDIES}"
        )
    return file


def _read_model(file: Path) -> Any:
    from transformers import Dinov2Config, Dinov2Model
    from transformers.utils import logging

    config = Dinov2Config(
        hidden_size=N_FEATURES, num_attention_heads=N_HEADS, image_size=TRAINED_SIDE_PX
    )
    had_progress_bars = logging.is_progress_bar_enabled()
    logging.disable_progress_bar()  # reading takes a fraction of a second
    try:
        return Dinov2Model.from_pretrained(file.parent, config=config, use_safetensors=True)
    finally:
        if had_progress_bars:
            logging.enable_progress_bar()
