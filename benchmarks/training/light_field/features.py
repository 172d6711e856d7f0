"""The engine's `LightField.from_views` and `network_input`, for whole batches on the device.

Views are (B, H, N_VIEWS, W), and images of rows (B, H, N_ROWS, W): blurs are then plain products.
All formulae and factors are those of `engines.light_field.features`, which explains them.
"""

from __future__ import annotations

from functools import cache
from typing import NamedTuple

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional

from benchmarks.training.draws import arange
from benchmarks.training.kernels import empty, on_device
from benchmarks.training.light_field.kernels import MARGIN, launch
from hyperspy_stereo.engines.light_field import features as engine
from hyperspy_stereo.engines.light_field.features import COARSE_SIGMAS, FINE_SIGMAS, NOISE_ENERGY
from hyperspy_stereo.engines.light_field.field import MIN_BACKGROUND, _background_factor
from hyperspy_stereo.scan.light_field import N_COLUMNS, N_ROWS

Y_AXIS, ROW_AXIS, X_AXIS = 1, 2, 3
N_MOMENTS = 7  # three on the plane, and two on each side plane
LANCZOS_RADIUS_PX = 4
PIXELS_PER_THREAD = 4  # along x, in the kernels that expose and shift views


class LightFields(NamedTuple):
    """A batch of the engine's `LightField`."""

    contrast: Tensor  # (B, H, N_VIEWS, W), in half precision
    levels: Tensor  # (B, H, N_ROWS, W)
    inside: Tensor  # (B, H, W)
    weight: Tensor  # (B, N_ROWS, N_COLUMNS)
    incidence: Tensor  # (B, N_ROWS, N_COLUMNS, 2)
    unevenness: Tensor  # (B, N_ROWS)


def transformed(down: Tensor, images: Tensor, right: Tensor) -> Tensor:
    """Multiply images (B, H, n, W) by matrices from both sides; each may be one for each crop."""
    batch, height, n_images, width = images.shape
    rows = torch.bmm(down.expand(batch, -1, -1), images.reshape(batch, height, -1))
    return (rows.view(batch, -1, width) @ right).view(batch, down.shape[-2], n_images, -1)


def light_fields(
    views: Tensor, inside: Tensor, spans: Tensor, counts: Tensor, incidence: Tensor
) -> LightFields:
    """Return the light fields of views in half precision, which are 0 where not `inside`.

    `spans` (B, H, N_VIEWS, 2) are the first and the last x at which each view was scanned.
    `counts` (B, N_ROWS, N_COLUMNS) are the inverse variances at a brightness of 1.
    """
    batch, side = inside.shape[:2]
    factor = on_device(_background_factor(side))
    inside_coefficients = factor @ inside @ factor.T
    coverage = (factor.T @ inside_coefficients @ factor).clamp(min=1e-3)
    coefficients = transformed(factor.half(), views, factor.T.half())
    smooth = transformed(factor.T.half(), coefficients, factor.half())

    # The mean of a background is a linear function of its few coefficients.
    to_mean = factor @ (1 / coverage) @ factor.T / side**2
    brightness = (coefficients * to_mean[:, :, None]).sum(dim=(Y_AXIS, X_AXIS))
    brightness = brightness.abs().view(batch, N_ROWS, N_COLUMNS) + 1e-12
    scanned_fraction = (to_mean * inside_coefficients).sum(dim=(1, 2), keepdim=True)
    weight = counts * brightness / scanned_fraction.clamp(min=1e-3)
    fraction = weight / weight.sum(dim=2, keepdim=True).clamp(min=1e-12)

    terms = torch.stack([MIN_BACKGROUND * brightness, fraction, weight, weight], dim=-1)
    contrast = torch.empty_like(views)
    levels = empty(batch, side, N_ROWS, side)
    inputs = views, smooth, coverage, inside, terms, spans
    launch("contrast", side, levels.numel(), *inputs, contrast, levels)
    is_present = (weight.sum(dim=2) > 0)[:, None, :, None]
    levels -= _sum_rows(levels) / _sum_rows(is_present).clamp(min=1)
    levels *= is_present * inside[:, :, None]

    row_brightness = (fraction * brightness).sum(dim=2, keepdim=True).clamp(min=1e-12)
    deviation = (brightness / row_brightness - 1).clamp(max=10)
    unevenness = (fraction * deviation**2).sum(dim=2).sqrt()
    return LightFields(contrast, levels, inside, weight, incidence, unevenness)


def network_input(fields: LightFields, plane: Tensor, optics: Tensor) -> tuple[Tensor, Tensor]:
    """Return the features (B, N_FEATURES, h, w) of a `plane` (B,) in each field, and the settings.

    `optics` (B, 6) are the fields of the engine's `Optics`, with 0 for what is unknown.
    """
    row_weight = fields.weight.sum(dim=2, keepdim=True).clamp(min=1e-12)
    fraction = fields.weight / row_weight

    def mean(values: Tensor) -> Tensor:
        return (fraction * values).sum(dim=2, keepdim=True)

    along = fields.incidence[..., 0]
    across = mean(fields.incidence[..., 1])[..., 0]
    offset = along - mean(along)
    baseline = mean(offset**2).sqrt()
    linear = offset / baseline.clamp(min=0.05)
    quadratic = linear**2 - mean(linear**2) - mean(linear**3) * linear
    quadratic /= mean(quadratic**2).sqrt().clamp(min=0.05)
    gain = fraction * (2 / row_weight + engine.CONTRAST_FLOOR**2).rsqrt()
    weights = torch.stack([gain, gain * linear, gain * quadratic, gain], dim=-1)

    moments = _refocused_moments(fields.contrast, weights, plane, along.flatten(1), across)
    channels = _cues(moments, baseline[:, None] / engine.USUAL_BASELINE)
    maps = torch.cat([engine.LEVEL_GAIN * fields.levels, fields.inside[:, :, None]], dim=ROW_AXIS)
    channels.append(_binned(maps[:, MARGIN:-MARGIN, :, MARGIN:-MARGIN]))
    features = torch.cat(channels, dim=ROW_AXIS)
    features *= (1 + features.abs()).rsqrt()
    settings = _settings(row_weight[..., 0].rsqrt(), across, fields.unevenness, plane, optics)
    return features.transpose(Y_AXIS, ROW_AXIS), settings


def _refocused_moments(
    contrast: Tensor, weights: Tensor, plane: Tensor, along: Tensor, across: Tensor
) -> Tensor:
    """Return the moments (N_MOMENTS, B, h, N_ROWS, w) of the rows, within the margin."""
    batch, side = contrast.shape[:2]
    crop_side = side - 2 * MARGIN
    planes = [plane, plane - engine.SIDE_PLANE_PX, plane + engine.SIDE_PLANE_PX]
    depths = torch.stack(planes, dim=1)[..., None]
    sums = empty(N_MOMENTS, batch, side, N_ROWS, crop_side)
    taps = _lanczos_taps(MARGIN - depths * along[:, None])
    count = sums[0].numel() // PIXELS_PER_THREAD
    launch("shift_along", side, count, batch, contrast, *taps, weights, sums)
    moments = empty(N_MOMENTS, batch, crop_side, N_ROWS, crop_side)
    taps = _lanczos_taps(MARGIN - depths * across[:, None])
    launch("shift_across", side, moments.numel() // PIXELS_PER_THREAD, batch, sums, *taps, moments)
    return moments


def _lanczos_taps(positions: Tensor) -> tuple[Tensor, Tensor]:
    """Return the weights that interpolate at some positions, and the first pixel of each."""
    first = positions.floor() - (LANCZOS_RADIUS_PX - 1)
    distance = (first - positions)[..., None] + arange(2 * LANCZOS_RADIUS_PX)
    taps = distance.sinc() * (distance / LANCZOS_RADIUS_PX).sinc()
    return taps / taps.sum(dim=-1, keepdim=True), first.int()


def _cues(moments: Tensor, lever: Tensor) -> list[Tensor]:
    """Return all channels that depend on the plane."""
    mean, moment, second_moment = moments[:3]
    corners = [mean[:, y::2, :, x::2] for y in (0, 1) for x in (0, 1)]
    blocks = torch.stack(corners, dim=3).flatten(2, 3)
    row_pairs = moment[:, ::2] + moment[:, 1::2]
    smooth = _blur(mean, FINE_SIGMAS[0])
    smoother = _blur(mean, COARSE_SIGMAS[0])
    fine, fine_sum, energy = _parallax_along(smooth, moment, lever, FINE_SIGMAS)
    coarse, coarse_sum, _ = _parallax_along(smoother, moment, lever, COARSE_SIGMAS)
    across, across_sum = _parallax_across(smooth)
    _, sideways_sum, _ = _parallax_along(smooth, moment, lever, FINE_SIGMAS, Y_AXIS)
    channels = [
        *(blocks, row_pairs[..., ::2], row_pairs[..., 1::2]),
        *(fine, coarse, across, 2 * energy.sqrt()),
        *(fine_sum, coarse_sum, across_sum, _sum_rows(energy).sqrt()),
        *(2 * _binned(second_moment), sideways_sum),
    ]
    for mean, moment in (moments[3:5], moments[5:7]):
        smooth = _blur(mean, FINE_SIGMAS[0])
        _, along_sum, energy = _parallax_along(smooth, moment, lever, FINE_SIGMAS)
        _, across_sum = _parallax_across(smooth)
        outer = energy[:, :, :3] + energy[:, :, -3:]
        strengths = [_sum_rows(part).sqrt() for part in (energy, outer)]
        channels += [along_sum, across_sum, *strengths, _binned(_sum_rows(smooth) / N_ROWS)]
    return channels


def _parallax_along(
    smooth: Tensor, moment: Tensor, lever: Tensor, sigmas: tuple[float, float], axis: int = X_AXIS
) -> tuple[Tensor, Tensor, Tensor]:
    smoothing, window = sigmas
    gradient = _difference(smooth, axis)
    scale = smoothing * lever
    product = _blur(_blur(moment, smoothing) * gradient, window, 2) * (6 * smoothing * scale)
    energy = _blur(gradient**2, window, 2) * scale**2
    return *_ratios(product, energy), energy


def _parallax_across(smooth: Tensor) -> tuple[Tensor, Tensor]:
    _, window = FINE_SIGMAS
    gradient = _difference(smooth, Y_AXIS)
    product = 1.5 * _blur(_difference(smooth, ROW_AXIS) * gradient, window, 2)
    return _ratios(product, 0.25 * _blur(gradient**2, window, 2))


def _ratios(product: Tensor, energy: Tensor) -> tuple[Tensor, Tensor]:
    total = _sum_rows(product) * (_sum_rows(energy) + NOISE_ENERGY).rsqrt()
    return product * (energy + NOISE_ENERGY).rsqrt(), total


def _sum_rows(images: Tensor) -> Tensor:
    return images.sum(dim=ROW_AXIS, keepdim=True)


def _binned(images: Tensor) -> Tensor:
    row_pairs = images[:, ::2] + images[:, 1::2]
    return (row_pairs[..., ::2] + row_pairs[..., 1::2]) / 4


def _difference(images: Tensor, axis: int) -> Tensor:
    length = images.shape[axis] - 2
    inner = images.narrow(axis, 2, length) - images.narrow(axis, 0, length)
    return functional.pad(inner, [0, 0] * (X_AXIS - axis) + [1, 1])


def _blur(images: Tensor, sigma: float, binning: int = 1) -> Tensor:
    matrix = _blur_matrix(images.shape[Y_AXIS], sigma, binning)
    return transformed(matrix, images, matrix.T)


@cache
def _blur_matrix(size: int, sigma: float, binning: int) -> Tensor:
    centres = binning * np.arange(size // binning) + (binning - 1) / 2
    distance = np.arange(size) - centres[:, None]
    taps = np.exp(-0.5 * (distance / sigma) ** 2) / (sigma * np.sqrt(2 * np.pi))
    return on_device(taps * (np.abs(distance) <= 4 * sigma))


def _settings(
    noise: Tensor, across: Tensor, unevenness: Tensor, plane: Tensor, optics: Tensor
) -> Tensor:
    """Return the settings (B, N_SETTINGS); the first three arguments are (B, N_ROWS)."""

    def stated(value: Tensor, default: float, factor: float) -> tuple[Tensor, Tensor]:
        is_known = value > 0
        return is_known.float(), factor * torch.where(is_known, value / default, 1).log()

    step, angle, defocus, spherical, voltage, band_width = optics.unbind(dim=1)
    min_noise = noise.amin(dim=1, keepdim=True)
    is_present = noise < 1e3 * min_noise
    return torch.column_stack(
        [
            *stated(step, engine.USUAL_STEP_NM, 2),
            2 * (angle / engine.USUAL_ANGLE_MRAD).log(),
            (defocus + plane) / engine.USUAL_SHIFT_PX,
            spherical / engine.USUAL_SHIFT_PX,
            (min_noise / engine.CONTRAST_FLOOR).clamp(0.2, 1e3).log(),
            2 * (across * is_present).sum(dim=1) / is_present.sum(dim=1),
            2 * across[:, N_ROWS // 2 - 1 : N_ROWS // 2 + 1].sum(dim=1),
            min_noise / noise,
            10 * unevenness.clamp(max=0.4),
            *stated(voltage, engine.USUAL_VOLTAGE_KV, 3),
            *stated(band_width, engine.USUAL_BAND_MRAD, 3),
        ]
    )
