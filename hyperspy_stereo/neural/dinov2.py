"""DINOv2 (M. Oquab et al., arXiv:2304.07193), which adapted weights of the formats 3 and 4 ask."""

from __future__ import annotations

import os
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np

from hyperspy_stereo.neural.device import full_precision
from hyperspy_stereo.neural.tiles import fold_cells, in_tiles, unfold_cells

if TYPE_CHECKING:
    from torch import Tensor

MODEL = "facebook/dinov2-small"
FILE = "model.safetensors"
VARIABLE = "HYPERSPY_STEREO_DINOV2"  # of the environment: a folder with the model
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


class Encoder:
    """The first layers of DINOv2 on a device, which describe each cell of a grey image."""

    def __init__(self, file: str | Path, device: str) -> None:
        from safetensors.torch import load_file

        self._device = device
        self._weights = load_file(file, device)

    def encode(self, image: np.ndarray) -> np.ndarray:
        """Return the tokens (N_FEATURES, h, w) of an image whose sides are whole cells."""
        black, white = np.percentile(image, BLACK_AND_WHITE_PERCENTILES)
        grey = np.clip((image - black) / ((white - black) or 1.0), 0, 1)
        values = ((grey - PHOTOGRAPH_MEAN) / PHOTOGRAPH_STD).astype(np.float32)
        cells = fold_cells(values[None], CELL_PX)
        return in_tiles(self._encode_tile, cells, TILE_CELLS, OVERLAP_CELLS, multiple=1)

    def _encode_tile(self, cells: np.ndarray) -> np.ndarray:
        import torch
        from torch.nn import functional

        n_rows, n_columns = cells.shape[1:]
        tile = torch.from_numpy(unfold_cells(cells, CELL_PX))[None]
        shape = (PATCH_PX * n_rows, PATCH_PX * n_columns)
        tile = functional.interpolate(tile, shape, mode="bilinear", antialias=True)
        with torch.inference_mode(), full_precision(self._device):
            colours = tile.to(self._device).expand(1, 3, -1, -1)
            tokens = self._embed(colours)
            for number in range(N_LAYERS):
                tokens = self._apply_layer(f"encoder.layer.{number}", tokens)
            tokens = functional.layer_norm(tokens, [N_FEATURES])
        patch_tokens = tokens[0, 1:]  # the first token describes the whole tile
        return patch_tokens.T.reshape(N_FEATURES, n_rows, n_columns).cpu().numpy()

    def _embed(self, colours: Tensor) -> Tensor:
        """Return the tokens (1, 1 + h w, N_FEATURES) of a tile, with their positions."""
        import torch
        from torch.nn import functional

        projection = self._parameters_of("embeddings.patch_embeddings.projection")
        patches = functional.conv2d(colours, *projection, stride=PATCH_PX)
        positions = self._weights["embeddings.position_embeddings"]
        grid = positions[:, 1:].mT.unflatten(2, (TRAINED_SIDE_PATCHES, TRAINED_SIDE_PATCHES))
        grid = functional.interpolate(grid, patches.shape[2:], mode="bicubic")
        patch_tokens = (patches + grid).flatten(2).mT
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


@cache
def load_encoder(device: str) -> Encoder:
    """Return the model from the folder that the environment names, or else from Hugging Face."""
    from huggingface_hub import hf_hub_download

    try:
        folder = os.environ.get(VARIABLE)
        file = Path(folder).expanduser() / FILE if folder else hf_hub_download(MODEL, FILE)
        return Encoder(file, device)
    except Exception as error:  # the hub, its HTTP client and safetensors each have their own
        raise ValueError(
            f"Weights that version 0.11 or 0.12 has adapted need {MODEL}, which cannot be loaded "
            f"({str(error).partition('\n')[0]}). Repeat adapt(), which needs no download, or set "
            f"{VARIABLE} to a folder with the model's {FILE}."
        ) from error
