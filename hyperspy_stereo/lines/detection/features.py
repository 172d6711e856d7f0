"""What an image shows besides its lines: things that resemble them, planar defects, and loops.

A second U-Net reads the image at the scale of the detector. It never finds a line. It only says
what else a line of the detector may be, so that a faint line is not held against itself.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import IntEnum
from typing import NamedTuple

import numpy as np
from scipy.special import expit, logit

from hyperspy_stereo.lines.detection.network import Network, load_shipped, normalised
from hyperspy_stereo.neural.device import checked_device
from hyperspy_stereo.neural.tiles import in_tiles

WEIGHTS = "specimen-features-1"
KIND = "features"
MIN_LOOP_STRENGTH = 0.06
PEAK_WINDOW_PX = 5
MAX_LOG_AXIS = 4.5  # of a semi-axis in px


class Origin(IntEnum):
    """What causes a ridge in an image; a `PLANE` is a fault or a boundary with its fringes."""

    DISLOCATION = 0
    PLANE = 1
    CURTAIN = 2
    PARTICLE = 3
    FRINGE = 4


# The outputs of the U-Net. All are logits but the shape, which is that of `encode_shapes`.
ORIGINS = slice(0, len(Origin))
PLANE, LOOP, SHOWN = range(len(Origin), len(Origin) + 3)
SHAPE = slice(SHOWN + 1, SHOWN + 4)
N_OUTPUTS = SHAPE.stop


class Ellipses(NamedTuple):
    """The images of n loops, in px.

    Attributes
    ----------
    centres : (n, 2) ndarray
        x and y of each centre.
    shapes : (n, 2, 2) ndarray
        Symmetric matrices that take the unit circle to each ellipse.
    strengths : (n,) ndarray
        From 0 to 1; how much each looks like a loop.
    shown : (n,) ndarray
        Log odds that g·b is not 0, so that the contrast is more than residual.
    """

    centres: np.ndarray
    shapes: np.ndarray
    strengths: np.ndarray
    shown: np.ndarray

    @property
    def radii(self) -> np.ndarray:
        """The major semi-axes (n,), which are the radii of circular loops."""
        return np.linalg.eigvalsh(self.shapes)[:, 1]


@dataclass(frozen=True, eq=False)
class Features:
    """Maps (H, W) of an image, and its `loops`.

    Attributes
    ----------
    doubt : float16 ndarray
        Log odds that a line at each pixel is no dislocation.
    origin : uint8 ndarray
        The `Origin` that is likeliest in that case.
    plane : float16 ndarray
        Log odds that the pixel is on the image of a fault or a boundary.
    """

    doubt: np.ndarray
    origin: np.ndarray
    plane: np.ndarray
    loops: Ellipses


def read_features(image: np.ndarray, device: str | None = None) -> Features:
    """Return the features of an image whose lines are dark, and about five pixels wide."""
    return decode_outputs(_apply_network(image, device))


def _apply_network(image: np.ndarray, device: str | None) -> np.ndarray:
    network = load_network(checked_device(device))
    return in_tiles(network.logits, normalised(image), multiple=network.multiple)


def load_network(device: str) -> Network:
    """Return the U-Net on a device; it is read once in a process."""
    return load_shipped(WEIGHTS, KIND, device)


def decode_outputs(outputs: np.ndarray) -> Features:
    """Return the features for the outputs (channels, H, W) of the U-Net."""
    import torch

    logits = torch.from_numpy(outputs)  # its half precision is many times quicker than NumPy's
    of_others = logits[1 : len(Origin)]
    highest = of_others.amax(dim=0)
    origin = torch.zeros(highest.shape, dtype=torch.uint8)
    for number, each in enumerate(of_others, start=1):  # faster than argmax across channels
        origin.masked_fill_(each == highest, number)
    doubt = of_others.logsumexp(dim=0) - logits[Origin.DISLOCATION]
    return Features(
        doubt=doubt.half().numpy(),
        origin=origin.numpy(),
        plane=logits[PLANE].half().numpy(),
        loops=_find_ellipses(outputs),
    )


def encode_shapes(shapes: np.ndarray) -> np.ndarray:
    """Return xx, yy and xy (n, 3) of the logarithm of each shape, after it was widened by 1 px."""
    axes, directions = np.linalg.eigh(shapes)
    logarithms = directions * np.log1p(axes.clip(0))[:, None] @ directions.swapaxes(1, 2)
    return logarithms[:, (0, 1, 0), (0, 1, 1)]


def decode_shapes(encoded: np.ndarray) -> np.ndarray:
    """Undo `encode_shapes`."""
    logarithms, directions = np.linalg.eigh(encoded[:, [[0, 2], [2, 1]]].astype(float))
    axes = np.expm1(logarithms.clip(0, MAX_LOG_AXIS))
    return directions * axes[:, None] @ directions.swapaxes(1, 2)


def _find_ellipses(outputs: np.ndarray) -> Ellipses:
    candidates = np.argwhere(outputs[LOOP] > logit(MIN_LOOP_STRENGTH))
    offsets = np.argwhere(np.ones((PEAK_WINDOW_PX, PEAK_WINDOW_PX))) - PEAK_WINDOW_PX // 2
    pixels = (candidates[:, None] + offsets).clip(0, np.subtract(outputs.shape[1:], 1))
    heat = expit(outputs[LOOP, pixels[..., 0], pixels[..., 1]])
    is_peak = heat[:, len(offsets) // 2] == heat.max(axis=1)
    pixels, heat = pixels[is_peak], heat[is_peak]
    rows, columns = np.moveaxis(pixels, 2, 0)
    weights = heat**2
    weights /= weights.sum(axis=1, keepdims=True)
    means = np.sum(outputs[:, rows, columns] * weights, axis=2)
    return Ellipses(
        centres=np.einsum("np,npi->ni", weights, pixels[..., ::-1]),
        shapes=decode_shapes(means[SHAPE].T),
        strengths=heat.max(axis=1),
        shown=means[SHOWN],
    )
