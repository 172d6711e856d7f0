"""What the network reads: the rows of a light field refocused on planes, and cues of depth.

In a plane at the depth of a feature all views of a row agree. Off that depth their first moment
along the row is the gradient of their mean times the error of depth, so that the product of the two
says how far the feature is from the plane, and on which side.
"""

from __future__ import annotations

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional

from hyperspy_stereo.lines.light_field.field import LightField
from hyperspy_stereo.lines.light_field.filters import blur, shifted_sums
from hyperspy_stereo.scan.light_field import N_ROWS
from hyperspy_stereo.threads import in_threads

N_FEATURES = 11 * N_ROWS + 6
CONTRAST_FLOOR = 0.02  # rows with less noise than this are not amplified further
USUAL_BASELINE = 0.5  # standard deviation of the incidences within a row, disc radii
# Blurs in px before a gradient is taken, and over which its products are then averaged.
FINE_SIGMAS, COARSE_SIGMAS = (0.7, 1.2), (1.6, 2.2)
LEVEL_GAIN = 5.0
NOISE_ENERGY = 0.02  # about the squared gradient of noise


def focal_stack(field: LightField, depths: Tensor, margin: int) -> Tensor:
    """Return the features (P, N_FEATURES, h, w) of planes at `depths`, at half the resolution.

    A `margin` of the views (px, even) is left out on all sides.
    """
    weight = field.weight.numpy()
    along, across = np.moveaxis(field.incidence.numpy(), -1, 0)
    row_weight = np.maximum(weight.sum(axis=1), 1e-12)
    fraction = weight / row_weight[:, None]
    offset = along - (fraction * along).sum(axis=1, keepdims=True)
    baseline = np.sqrt((fraction * offset**2).sum(axis=1))
    noise = row_weight**-0.5
    gain = (2 * noise**2 + CONTRAST_FLOOR**2) ** -0.5
    # Both moments of a row have the same noise.
    moments = np.stack([fraction, fraction * offset / np.maximum(baseline, 0.05)[:, None]])
    moments *= gain[:, None]
    row_across = (fraction * across).sum(axis=1)
    lever = (baseline / USUAL_BASELINE)[:, None, None]

    height, width = field.shape
    inner = ..., slice(margin, height - margin), slice(margin, width - margin)
    maps = torch.cat([LEVEL_GAIN * field.levels[inner], field.inside[inner][None]])
    binned = functional.avg_pool2d(maps, 2).numpy()
    least_noise = np.full_like(binned[:1], np.log(noise.min() / CONTRAST_FLOOR))
    contrast = field.contrast.contiguous().numpy()
    features = np.empty((len(depths), N_FEATURES, *binned.shape[1:]), np.float32)

    def fill_plane(number: int) -> None:
        depth, plane = float(depths[number]), features[number]
        mean, moment = shifted_sums(contrast, moments, depth * along, depth * row_across, margin)
        np.concatenate([*_cues(mean, moment, lever), binned, least_noise], out=plane)
        for channels in np.array_split(plane, N_ROWS):  # in parts that fit the cache
            channels /= np.sqrt(1 + np.abs(channels))

    in_threads(fill_plane, range(len(depths)))
    return torch.from_numpy(features)


def _cues(mean: np.ndarray, moment: np.ndarray, lever: np.ndarray) -> list[np.ndarray]:
    """Return the channels that depend on the plane, from both moments (R, H, W) of its rows."""
    n_rows, height, width = mean.shape
    blocks = mean.reshape(n_rows, height // 2, 2, width // 2, 2).transpose(0, 2, 4, 1, 3)
    row_pairs = moment[:, ::2] + moment[:, 1::2]
    smooth = blur(mean, FINE_SIGMAS[0])
    fine, fine_sum, energy = _parallax_along(smooth, moment, lever, FINE_SIGMAS)
    smoother = blur(mean, COARSE_SIGMAS[0])
    coarse, coarse_sum, _ = _parallax_along(smoother, moment, lever, COARSE_SIGMAS)
    sideways, sideways_sum = _parallax_across(smooth)
    return [
        blocks.reshape(-1, height // 2, width // 2),
        *(row_pairs[..., ::2], row_pairs[..., 1::2]),
        *(fine, coarse, sideways, 2 * np.sqrt(energy)),
        *(fine_sum, coarse_sum, sideways_sum, np.sqrt(energy.sum(axis=0, keepdims=True))),
    ]


def _parallax_along(
    smooth: np.ndarray, moment: np.ndarray, lever: np.ndarray, sigmas: tuple[float, float]
) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
    """Return the signed cue of depth of each row and of all, and the energy of the gradient."""
    smoothing, window = sigmas
    gradient, scale = _difference(smooth, 2), smoothing * lever
    product = blur(blur(moment, smoothing) * gradient, window, 2) * (6 * smoothing * scale)
    energy = blur(gradient * gradient, window, 2) * scale**2
    return *_ratios(product, energy), energy


def _parallax_across(smooth: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Return the same cue from the change between neighbouring rows, which is parallax along y."""
    _, window = FINE_SIGMAS
    gradient = _difference(smooth, 1)
    product = 1.5 * blur(_difference(smooth, 0) * gradient, window, 2)
    return _ratios(product, 0.25 * blur(gradient * gradient, window, 2))


def _ratios(product: np.ndarray, energy: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Divide by the root of the energy: depth error times contrast, for each row and for all."""
    total = product.sum(axis=0) / np.sqrt(energy.sum(axis=0) + NOISE_ENERGY)
    return product / np.sqrt(energy + NOISE_ENERGY), total[None]


def _difference(values: np.ndarray, axis: int) -> np.ndarray:
    """Return the differences between both neighbours along an axis, 0 at its ends."""
    result = np.empty_like(values)
    source, target = np.moveaxis(values, axis, 0), np.moveaxis(result, axis, 0)
    np.subtract(source[2:], source[:-2], out=target[1:-1])
    target[[0, -1]] = 0
    return result
