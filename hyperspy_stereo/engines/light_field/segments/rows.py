"""What the U-Net reads of segments: the rows of a light field, as far as they can be estimated."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
import torch
from scipy import fft
from torch import Tensor

from hyperspy_stereo.engines.light_field.features import (
    N_SETTINGS,
    USUAL_BASELINE,
    Optics,
    network_input,
)
from hyperspy_stereo.engines.light_field.field import LightField
from hyperspy_stereo.engines.light_field.segments.apertures import CELL_CENTRES
from hyperspy_stereo.engines.light_field.segments.field import SegmentField
from hyperspy_stereo.engines.light_field.segments.model import SegmentModel
from hyperspy_stereo.scan.light_field import N_ROWS

N_SEGMENT_SETTINGS = N_SETTINGS + 3 * N_ROWS + 2
# The kernel of the filter grows with the blur by the defocus.
KERNEL_RADII_PX, KERNEL_RADIUS_PER_DEFOCUS = (4, 12), 0.5
SLOPE_GAIN = 2.0  # the filter damps slopes more than means, which would flatten the foil
VIEW_WEIGHT = 500.0  # that of half a row at a usual dose; the true noise is among the settings
# Unequal gains hide the true profile of the band, so a usual one stands in; its depth is relative.
BAND_DEPTH, BAND_SIGMA_MRAD = 0.12, 5.5
LINE_FREQUENCY = 0.08  # cycles per px along x, at which the filter is described to the U-Net
USUAL_NOISE = 0.01  # of the contrast of the whole disc


def segment_input(
    field: SegmentField, depth: float, optics: Optics, margin: int
) -> tuple[Tensor, Tensor]:
    """Return the features and the settings of the plane at `depth`, as `network_input` does."""
    model = replace(field.model, defocus=field.model.defocus + depth)
    optics = replace(optics, defocus=model.defocus, band_width=None)
    features, settings = network_input(estimate_light_field(field, model), 0.0, optics, margin)
    return features, torch.cat([settings, _describe_filter(model)])


def estimate_light_field(field: SegmentField, model: SegmentModel) -> LightField:
    """Return two views of each row, refocused by the defocus of the `model`."""
    means, slopes = _convolve(field.contrast, _wiener_kernels(model, field.model.defocus)).chunk(2)
    along = torch.tensor([-USUAL_BASELINE, USUAL_BASELINE])
    contrast = torch.addcmul(means[:, None], slopes[:, None], SLOPE_GAIN * along[:, None, None])
    across = torch.tensor(model.row_positions).float()
    incidence = torch.stack(torch.meshgrid(along, across, indexing="xy"), dim=-1)

    nearest_cells = np.abs(model.row_positions[:, None] - CELL_CENTRES).argmin(axis=1)
    overlap = model.apertures.sum(axis=2).T[nearest_cells] + 1e-9
    overlap /= overlap.sum(axis=1, keepdims=True)
    levels = torch.tensordot(torch.from_numpy(overlap), field.levels, 1)
    levels += _usual_band_profile(model)[:, None, None] * field.inside
    weight = torch.full((N_ROWS, len(along)), VIEW_WEIGHT)
    return LightField(contrast, levels, field.inside, weight, incidence, torch.zeros(N_ROWS))


def _usual_band_profile(model: SegmentModel) -> Tensor:
    """Return the logarithmic brightness of the rows: dark within the band, and bright beside it."""
    distance = (model.row_positions - model.band_centre) * model.convergence_angle / BAND_SIGMA_MRAD
    profile = BAND_DEPTH * (1.6 * distance**2 - 1) * np.exp(-0.5 * distance**2)
    return torch.tensor(profile - profile.mean()).float()


def _wiener_kernels(model: SegmentModel, refocused_by: float) -> Tensor:
    """Return the kernels (n, n, S, 2 * N_ROWS) for images whose centroids were `refocused_by`."""
    min_radius, max_radius = KERNEL_RADII_PX
    extent = KERNEL_RADIUS_PER_DEFOCUS * (abs(model.defocus) + abs(model.defocus - refocused_by))
    side = 2 * min(min_radius + int(extent), max_radius) + 1
    ky, kx = fft.fftfreq(side), fft.rfftfreq(side)
    of_images, with_rows = map(torch.from_numpy, model.covariances(ky, kx))
    filters = (torch.linalg.inv(of_images) @ with_rows).numpy().conj()
    x, y = refocused_by * model.centroids.T
    filters *= np.exp(2j * np.pi * (ky[:, None, None] * y + kx[:, None] * x))[..., None]
    kernels = fft.irfft2(filters, (side, side), axes=(0, 1))
    return torch.from_numpy(fft.fftshift(kernels, axes=(0, 1)))


def _convolve(images: Tensor, kernels: Tensor) -> Tensor:
    """Return the sums (K, H, W) of images (S, H, W) convolved with kernels (n, n, S, K).

    With a Fourier transform along x alone, that is one product of matrices for each frequency.
    """
    side, width = len(kernels), images.shape[2]
    radius = side // 2
    size = fft.next_fast_len(width + radius, real=True)
    padded = torch.nn.functional.pad(images, (0, size - width, radius, radius))
    neighbours = torch.fft.rfft(padded).permute(2, 1, 0).unfold(1, side, 1).mT.flatten(2)
    phases = torch.outer(torch.fft.rfftfreq(size), torch.arange(-radius, radius + 1.0))
    transform = torch.exp(-2j * torch.pi * phases)
    spectra = torch.tensordot(transform, kernels.flip(0).to(transform.dtype), ([1], [1]))
    sums = neighbours @ spectra.flatten(1, 2)
    return torch.fft.irfft(sums.permute(2, 1, 0).contiguous(), size)[..., :width].contiguous()


def _describe_filter(model: SegmentModel) -> Tensor:
    """Return how well each row's mean and slope are known, how they mix, and the noise."""
    of_images, with_rows = model.covariances(np.zeros(1), np.array([LINE_FREQUENCY]))
    explained = (with_rows[0, 0].conj().T @ np.linalg.solve(of_images, with_rows)[0, 0]).real
    variances = model.row_covariance(model.row_positions, model.row_positions).diagonal()
    of_means, of_slopes = np.sqrt(explained.diagonal().reshape(2, N_ROWS) / variances + 1e-6)
    correlation = explained.diagonal(N_ROWS) / (variances * of_means * of_slopes)
    noise = np.sum(model.noise**-2.0) ** -0.5
    overall = [np.log(max(noise / USUAL_NOISE, 0.1)), np.log(len(model.noise) / 6)]
    return torch.tensor(
        [*(4 * of_means - 2), *(8 * of_slopes - 1), *(2 * correlation), *overall]
    ).float()
