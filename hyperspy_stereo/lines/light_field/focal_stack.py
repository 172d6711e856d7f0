"""What the network reads: the rows of a light field refocused on planes, and cues of depth.

In a plane at the depth of a feature all views of a row agree. Off that depth their first moment
along the row is the gradient of their mean times the error of depth, so that the product of the two
says how far the feature is from the plane, and on which side.
"""

from __future__ import annotations

import torch
from torch import Tensor

from hyperspy_stereo.lines.light_field.field import LightField, blur, phase_ramp
from hyperspy_stereo.scan.light_field import N_ROWS

N_FEATURES = 11 * N_ROWS + 6
CONTRAST_FLOOR = 0.02  # rows with less noise than this are not amplified further
USUAL_BASELINE = 0.5  # standard deviation of the incidences within a row, disc radii
# Blurs in px before a gradient is taken, and over which its products are then averaged.
FINE_SIGMAS, COARSE_SIGMAS = (0.7, 1.2), (1.6, 2.2)
LEVEL_GAIN = 5.0


def focal_stack(field: LightField, depths: Tensor, margin: int) -> Tensor:
    """Return the features (P, N_FEATURES, h, w) of planes at `depths`, at half the resolution.

    A `margin` of the views (px, even) is left out on all sides: what is shifted wraps around there.
    """
    row_weight = field.weight.sum(dim=1)
    fraction = field.weight / row_weight.clamp(min=1e-12)[:, None]
    along = field.incidence[..., 0]
    offset = along - (fraction * along).sum(dim=1, keepdim=True)
    baseline = (fraction * offset**2).sum(dim=1).sqrt()
    noise = row_weight.clamp(min=1e-12).rsqrt()
    gain = (2 * noise**2 + CONTRAST_FLOOR**2).rsqrt()
    # Both moments of a row have the same noise.
    moments = torch.stack([fraction, fraction * offset / baseline.clamp(min=0.05)[:, None]])
    across = (fraction * field.incidence[..., 1]).sum(dim=1)
    height, width = field.shape
    inner = ..., slice(margin, height - margin), slice(margin, width - margin)
    mean, moment = _refocused_moments(field, moments * gain[:, None], across, depths)[inner]

    lever = (baseline / USUAL_BASELINE)[:, None, None]
    fine, fine_sum, energy = _parallax_along(mean, moment, lever, FINE_SIGMAS)
    coarse, coarse_sum, _ = _parallax_along(mean, moment, lever, COARSE_SIGMAS)
    sideways, sideways_sum = _parallax_across(mean)
    binned = torch.nn.functional.avg_pool2d
    plane_free = torch.cat(
        [
            LEVEL_GAIN * binned(field.levels[inner], 2),
            binned(field.inside[inner][None], 2),
            (noise / CONTRAST_FLOOR).log().min().expand(1, *energy.shape[2:]),
        ]
    )
    features = torch.cat(
        [
            torch.nn.functional.pixel_unshuffle(mean, 2),
            moment[..., ::2, ::2] + moment[..., 1::2, ::2],
            moment[..., ::2, 1::2] + moment[..., 1::2, 1::2],
            *(fine, coarse, sideways, 2 * energy.sqrt()),
            *(fine_sum, coarse_sum, sideways_sum, energy.sum(dim=1, keepdim=True).sqrt()),
            plane_free.expand(len(depths), -1, -1, -1),
        ],
        dim=1,
    )
    return features.mul_(features.abs().add_(1).rsqrt_())


def _refocused_moments(
    field: LightField, moments: Tensor, across: Tensor, depths: Tensor
) -> Tensor:
    """Return the sums (2, P, R, H, W) of each row's shifted views with the weights `moments`."""
    height, width = field.shape
    ky = torch.fft.fftfreq(height, device=depths.device)
    kx = torch.fft.rfftfreq(width, device=depths.device)
    ramps = phase_ramp(depths[:, None, None] * field.incidence[..., 0], kx)
    spectra = torch.fft.rfft2(field.contrast)
    sums = torch.einsum("mprcx,rcyx->mpryx", moments[:, None, :, :, None] * ramps, spectra)
    sums = sums * phase_ramp(depths[:, None] * across, ky)[..., None]
    return torch.fft.irfft2(sums, s=(height, width))


def _parallax_along(
    mean: Tensor, moment: Tensor, lever: Tensor, sigmas: tuple[float, float]
) -> tuple[Tensor, Tensor, Tensor]:
    """Return the signed cue of depth of each row and of all, and the energy of the gradient."""
    smoothing, window = sigmas
    gradient = _difference(blur(mean, smoothing), -1) * (2 * smoothing * lever)
    product = blur(blur(moment, smoothing) * gradient, window, 2) * (6 * smoothing)
    energy = blur(gradient * gradient, window, 2)
    return *_ratios(product, energy), energy


def _parallax_across(mean: Tensor) -> tuple[Tensor, Tensor]:
    """Return the same cue from the change between neighbouring rows, which is parallax along y."""
    smoothing, window = FINE_SIGMAS
    smooth = blur(mean, smoothing)
    gradient = _difference(smooth, -2)
    product = 6 * blur(_difference(smooth, 1) * gradient, window, 2)
    return _ratios(product, blur(gradient * gradient, window, 2))


def _ratios(product: Tensor, energy: Tensor) -> tuple[Tensor, Tensor]:
    """Divide by the root of the energy: depth error times contrast, for each row and for all."""
    floor = 0.02  # about the energy of noise
    total = product.sum(dim=1, keepdim=True) * (energy.sum(dim=1, keepdim=True) + floor).rsqrt()
    return product * (energy + floor).rsqrt(), total


def _difference(values: Tensor, dim: int) -> Tensor:
    """Return central differences along an axis, 0 at its ends."""
    n = values.shape[dim] - 2
    result = torch.zeros_like(values)
    torch.sub(values.narrow(dim, 2, n), values.narrow(dim, 0, n), out=result.narrow(dim, 1, n))
    return result.mul_(0.5)
