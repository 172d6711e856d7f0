"""DINOv2 (M. Oquab et al., arXiv:2304.07193), which describes each cell of a grey image."""

from __future__ import annotations

import hashlib
import os
from contextlib import suppress
from pathlib import Path
from threading import Lock
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.neural.device import full_precision, working_precision
from hyperspy_stereo.neural.tiles import in_tiles
from hyperspy_stereo.runtime.progress import announce

if TYPE_CHECKING:
    from torch import Tensor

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
TRAINED_SIDE_PATCHES = 37
NORM_EPSILON = 1e-6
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
    """The first layers of DINOv2 on a device.

    They are computed here, because importing ``transformers`` takes longer than a detection.
    """

    def __init__(self, file: Path, device: str) -> None:
        from safetensors.torch import load_file

        self._device = device
        self._dtype = working_precision(device)
        self._weights = {
            name: tensor.to(device, self._dtype) for name, tensor in load_file(file).items()
        }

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
            tokens = self._embed(colours)
            for number in range(N_LAYERS):
                tokens = self._apply_layer(f"encoder.layer.{number}", tokens)
            tokens = functional.layer_norm(tokens, [N_FEATURES])
        patch_tokens = tokens[0, 1:]  # the first token describes the whole tile
        return patch_tokens.T.reshape(N_FEATURES, n_rows, n_columns).float().cpu().numpy()

    def _embed(self, colours: Tensor) -> Tensor:
        """Return the tokens (1, 1 + h w, N_FEATURES) of a tile, with their positions."""
        import torch
        from torch.nn import functional

        projection = self._parameters_of("embeddings.patch_embeddings.projection")
        patches = functional.conv2d(colours, *projection, stride=PATCH_PX)
        positions = self._weights["embeddings.position_embeddings"]
        grid = positions[:, 1:].mT.unflatten(2, (TRAINED_SIDE_PATCHES, TRAINED_SIDE_PATCHES))
        grid = functional.interpolate(grid.float(), patches.shape[2:], mode="bicubic")
        patch_tokens = (patches + grid.to(self._dtype)).flatten(2).mT
        class_token = self._weights["embeddings.cls_token"] + positions[:, :1]
        return torch.cat([class_token, patch_tokens], dim=1)

    def _apply_layer(self, layer: str, tokens: Tensor) -> Tensor:
        """Return the tokens after the self-attention and the perceptron of one layer."""
        from torch.nn import functional

        def linear(name: str, values: Tensor) -> Tensor:
            return functional.linear(values, *self._parameters_of(f"{layer}.{name}"))

        def normalise(name: str, values: Tensor) -> Tensor:
            weight, bias = self._parameters_of(f"{layer}.{name}")
            return functional.layer_norm(values, [N_FEATURES], weight, bias, NORM_EPSILON)

        def project_on_heads(name: str, values: Tensor) -> Tensor:
            heads = linear(f"attention.attention.{name}", values).unflatten(2, (N_HEADS, -1))
            return heads.transpose(1, 2)

        normalised = normalise("norm1", tokens)
        query = project_on_heads("query", normalised)
        key = project_on_heads("key", normalised)
        value = project_on_heads("value", normalised)
        attended = functional.scaled_dot_product_attention(query, key, value)
        attended = attended.transpose(1, 2).flatten(2)
        change = linear("attention.output.dense", attended)
        tokens = tokens + change * self._weights[f"{layer}.layer_scale1.lambda1"]

        hidden = functional.gelu(linear("mlp.fc1", normalise("norm2", tokens)))
        return tokens + linear("mlp.fc2", hidden) * self._weights[f"{layer}.layer_scale2.lambda1"]

    def _parameters_of(self, name: str) -> tuple[Tensor, Tensor]:
        return self._weights[f"{name}.weight"], self._weights[f"{name}.bias"]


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
