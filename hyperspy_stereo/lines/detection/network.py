"""A U-Net that reads micrographs, on its device, and the two channels that it is given."""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache
from itertools import product
from typing import TYPE_CHECKING

import numpy as np
from scipy import ndimage as ndi

from hyperspy_stereo.image.bad_pixels import LIMIT
from hyperspy_stereo.image.ridge_detector import SMALLEST
from hyperspy_stereo.neural.device import full_precision
from hyperspy_stereo.weights.weight_files import build_network, load_weights

if TYPE_CHECKING:
    from torch import Tensor

    from hyperspy_stereo.neural.unet import ResidualUNet

Maps = tuple[np.ndarray, np.ndarray]  # the probabilities (H, W) of lines and of boundaries

APPEARANCE_TILE_PX = 512
MIN_ACTIVATION = 0.01  # added before the logarithm, so that silent channels do not count


def scale_shape(shape: tuple[int, ...], scale: float) -> tuple[int, int]:
    """Return the shape of an image that is enlarged by a factor, and stays large enough to read."""
    return max(SMALLEST, round(shape[0] * scale)), max(SMALLEST, round(shape[1] * scale))


def normalised(image: np.ndarray) -> np.ndarray:
    """The two input channels of the detector, free of the view's brightness and contrast.

    The first channel shows a line against its local background, which thickness and bend contours
    change; the second keeps what is dark or bright in the whole view, such as an empty or shadowed
    area. Training and detection share this function.

    Parameters
    ----------
    image : (H, W) array of float
        One view, finite; any scale and offset.

    Returns
    -------
    (2, H, W) float32
        Channel 0: (image - mean) / standard deviation over 31 x 31 px, the deviation at least a
        quarter of the whole view's. Channel 1: (image - median) / (95th - 5th percentile). Both
        clipped to -5 ... 5, the second before the first is made of it, so that a hot pixel is no
        more than bright; zeros where the image is constant.

    Raises
    ------
    ValueError
        If the image is not 2D.

    Examples
    --------
    >>> image = np.random.default_rng(0).normal(100, 5, (64, 64))
    >>> channels = normalised(image)
    >>> channels.shape, bool(np.allclose(channels, normalised(3 * image + 7), atol=1e-3))
    ((2, 64, 64), True)
    """
    image = np.asarray(image)
    if image.ndim != 2:
        raise ValueError(
            f"The image has shape {image.shape}; one view (rows, columns) is needed. "
            "Normalise each view of a stack by itself."
        )
    step = max(1, min(image.shape) // 128)
    sample = image[::step, ::step]
    least, low, middle, high, most = np.percentile(sample, (0.1, 5, 50, 95, 99.9))
    # Lines of a drawing lie outside the 5th to 95th percentile and still count; hot pixels do not.
    scale = max(high - low, (most - least) / LIMIT) or np.ptp(image) / LIMIT
    result = np.zeros((2, *image.shape), np.float32)
    if not scale > 1e-7 * abs(middle):
        return result
    # Centred before squares are taken: float32 would lose a faint contrast on a large offset.
    result[1] = np.clip((image - middle) / scale, -LIMIT, LIMIT)
    mean = ndi.uniform_filter(result[1], 31, mode="reflect")
    square = ndi.uniform_filter(result[1] ** 2, 31, mode="reflect")
    floor = 0.25 * float(result[1].std(dtype=np.float64))
    deviation = np.sqrt(np.maximum(square - mean * mean, floor**2))
    result[0] = np.clip((result[1] - mean) / deviation, -LIMIT, LIMIT)
    return result


def average_activations(
    encode: Callable[[Tensor], list[Tensor]], image: np.ndarray, device: str
) -> np.ndarray:
    """Return the logarithm of the mean activation of each channel of an encoder, in an image."""
    import torch

    channels = normalised(image)
    height, width = image.shape
    rows = np.array_split(np.arange(height), -(-height // APPEARANCE_TILE_PX))
    columns = np.array_split(np.arange(width), -(-width // APPEARANCE_TILE_PX))
    means = []
    with torch.inference_mode():
        for y, x in product(rows, columns):
            # An encoder needs even sides.
            tile = channels[:, y[len(y) % 2] : y[-1] + 1, x[len(x) % 2] : x[-1] + 1]
            levels = encode(torch.from_numpy(tile.copy())[None].to(device))
            means.append(torch.cat([level[0].mean((1, 2)) for level in levels]).cpu().numpy())
    return np.log(np.mean(means, axis=0, dtype=float) + MIN_ACTIVATION)


class Network:
    """A network with its weights on a device: channels (2, h, w) -> probabilities (n, h, w)."""

    def __init__(self, module: ResidualUNet, device: str) -> None:
        import torch

        module = module.eval().to(device, torch.float32)
        # torch declares no call with memory_format alone
        self._module = module.to(memory_format=torch.channels_last)  # type: ignore[call-overload]
        self._device = device
        self.multiple = module.multiple

    def activations(self, tile: Tensor) -> list[Tensor]:
        """Return the maps of each level of the encoder, and of the decoder's last block."""
        import torch

        with full_precision(self._device):
            given = tile.to(self._device, torch.float32, memory_format=torch.channels_last)
            levels = self._module.encoder(self._module.stem(given))
            return [*levels, self._module.decoder(levels)]

    def __call__(self, channels: np.ndarray) -> np.ndarray:
        return self._run(channels).sigmoid().cpu().numpy()

    def logits(self, channels: np.ndarray) -> np.ndarray:
        """Return the outputs as they are, without the sigmoid."""
        return self._run(channels).cpu().numpy()

    def _run(self, channels: np.ndarray) -> Tensor:
        import torch

        with torch.inference_mode(), full_precision(self._device):
            given = torch.from_numpy(channels)[None].to(
                self._device, torch.float32, memory_format=torch.channels_last
            )
            return self._module(given)[0]


@lru_cache(maxsize=8)
def load_shipped(name: str, kind: str, device: str) -> Network:
    """Return a U-Net of the package on a device; it is read once in a process."""
    from hyperspy_stereo.neural.unet import ResidualUNet, folded

    module = build_network(ResidualUNet, *load_weights(name, kind))
    return Network(folded(module), device)
